"""Wall clocks that are wrong: a library put before libc shifts what a node reads, on command."""

import pathlib

from cluster import Node
from preload import Preload

# The monotonic clocks stay as they are: no machine's goes wrong by much.
SOURCE = r"""
#include <linux/futex.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <time.h>

static __thread long last_shift __attribute__((tls_model("initial-exec")));

int clock_gettime(clockid_t clock, struct timespec* time) {
  const int result = REAL(clock_gettime)(clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec += last_shift = control(0);
  return result;
}

// gRPC waits until a wall-clock time. The kernel's clock is not shifted, so it needs the true
// deadline; otherwise the threads of a node whose clock is behind would spin.
long syscall(long number, ...) {
  long args[6];
  va_list list;
  va_start(list, number);
  for (int i = 0; i < 6; ++i) args[i] = va_arg(list, long);
  va_end(list);
  struct timespec deadline;
  if (number == SYS_futex && (args[1] & FUTEX_CLOCK_REALTIME) && args[3]) {
    deadline = *(const struct timespec*)args[3];
    deadline.tv_sec -= last_shift;
    args[3] = (long)&deadline;
  }
  return REAL(syscall)(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}
"""


class WallClocks(Preload):
    """The wall clocks of a cluster's nodes; make it before the cluster starts."""

    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__(directory, "wall_clock", SOURCE)

    def shift(self, node: Node, seconds: int) -> None:
        """From now on the wall clock of `node` is so much ahead of the true time."""
        self._set(node, 0, seconds)

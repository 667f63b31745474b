"""Wall clocks that are wrong: a library put before libc shifts what a node reads, on command."""

import pathlib

from cluster import Node
from preload import Preload

# The monotonic clocks stay as they are: no machine's goes wrong by much.
SOURCE = r"""
#include <time.h>

int clock_gettime(clockid_t clock, struct timespec* time) {
  const int result = REAL(clock_gettime)(clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec += control(0);
  return result;
}
"""


class WallClocks(Preload):
    """The wall clocks of a cluster's nodes; make it before the cluster starts."""

    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__(directory, "wall_clock", SOURCE)

    def shift(self, node: Node, seconds: int) -> None:
        """From now on the wall clock of `node` is so much ahead of the true time."""
        self._set(node, 0, seconds)

"""Disks that become slow, hang or report little free space while their nodes run.

No data is changed and no operation fails. For a disk that is really full, see small_disk.py.
"""

import os
import pathlib
import signal
import subprocess
from collections.abc import Callable, Iterable

from cluster import BINARY, Node, wait_until
from preload import Preload

HANG_MS = 1 << 40  # a delay that lasts until heal()
SYNC_MS, READ_MS, FREE_BYTES, UNCACHED_READ_US = CONTROLS = range(4)

SOURCE = r"""
#include <sys/statvfs.h>
#include <sys/uio.h>

enum { SYNC_MS, READ_MS, FREE_BYTES, UNCACHED_READ_US };

// Rereads the control, so that healing also releases the operations that wait.
static void delay(int index) {
  for (long slept_ms = 0, left_ms; (left_ms = control(index) - slept_ms) > 0; slept_ms += 10) {
    usleep(1000 * (left_ms < 10 ? left_ms : 10));
  }
}

int fsync(int file) {
  delay(SYNC_MS);
  return REAL(fsync)(file);
}

int fdatasync(int file) {
  delay(SYNC_MS);
  return REAL(fdatasync)(file);
}

ssize_t pread64(int file, void* buffer, size_t size, off64_t offset) {
  delay(READ_MS);
  if (control(UNCACHED_READ_US) > 0) {
    const struct iovec whole = {buffer, size};
    if (preadv64v2(file, &whole, 1, offset, RWF_NOWAIT) == (ssize_t)size) return size;
    usleep(control(UNCACHED_READ_US));
  }
  return REAL(pread64)(file, buffer, size, offset);
}

ssize_t pread(int file, void* buffer, size_t size, off_t offset) {
  return pread64(file, buffer, size, offset);
}

int statvfs(const char* path, struct statvfs* facts) {
  const int result = REAL(statvfs)(path, facts);
  const long bytes = control(FREE_BYTES);
  if (result == 0 && bytes > 0) facts->f_bfree = facts->f_bavail = bytes / facts->f_frsize;
  return result;
}
"""


class SlowDisks(Preload):
    """The disks of a cluster's nodes; make it before the cluster starts."""

    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__(directory, "slow_disk", SOURCE)

    def slow(self, node: Node, milliseconds: int) -> None:
        """From now on each sync of `node` takes that much longer. HANG_MS blocks it."""
        self._set(node, SYNC_MS, milliseconds)

    def slow_reads(self, node: Node, milliseconds: int) -> None:
        """The same for each pread(), which a node calls only for data outside its own caches."""
        self._set(node, READ_MS, milliseconds)

    def slow_uncached_reads(self, node: Node, microseconds: int) -> None:
        """The same for each pread() that also misses the page cache."""
        self._set(node, UNCACHED_READ_US, microseconds)

    def report_free(self, node: Node, free_bytes: int) -> None:
        """From now on `node` sees so much free space, whatever it writes or deletes."""
        self._set(node, FREE_BYTES, max(1, free_bytes))

    def heal(self, node: Node) -> None:
        """Ends all faults of the disk. A node whose disk hangs cannot stop cleanly before this."""
        for index in CONTROLS:
            self._set(node, index, 0)


def kill_in_the_middle(node: Node, arguments: Iterable[object],
                       has_begun: Callable[[], object]) -> None:
    """kill -9 to a command on the directory of `node` once `has_begun`. The disk is so slow
    meanwhile that the command cannot have ended."""
    disks = SlowDisks(node.directory.parent)
    disks.slow(node, 100)
    process = subprocess.Popen([BINARY, *map(str, arguments)], stdout=subprocess.DEVNULL,
                               stderr=subprocess.DEVNULL,
                               env={**os.environ, **disks.environment(node)})
    try:
        wait_until(lambda: process.poll() is not None or has_begun(), 60, "it begins")
    finally:
        process.kill()
        disks.heal(node)
    assert process.wait() == -signal.SIGKILL

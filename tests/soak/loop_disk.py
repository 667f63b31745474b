"""An ext4 file system in an image file, which can lose power.

A power failure loses whatever the kernel has not yet sent to the device. It does not model a drive
that loses, tears or reorders the writes in its own cache.
"""

import ctypes
import fcntl
import os
import pathlib
import struct
import subprocess

EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2
CLONE_NEWNS = 0x20000
# With auto_da_alloc, ext4 would flush a file that is renamed without an fsync.
MOUNT_OPTIONS = "noauto_da_alloc,noinit_itable"


class DiskError(Exception):
    """The disk cannot be set up, or is not the one that was set up."""


def run_tool(*command: str | pathlib.Path) -> str:
    """Runs in a session of its own, so that Ctrl-C does not interrupt it."""
    result = subprocess.run(command, capture_output=True, text=True, check=False,
                            stdin=subprocess.DEVNULL, start_new_session=True)
    if result.returncode != 0:
        raise DiskError(f"{command[0]} exited with {result.returncode}: {result.stderr.strip()}")
    return result.stdout.strip()


def isolate_mounts() -> None:
    """Enters a new mount namespace. Its mounts end with this process and its children, and no other
    namespace can inherit one and keep it alive. Threads that already run stay outside."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise DiskError(f"cannot create a mount namespace: {os.strerror(ctypes.get_errno())}")
    run_tool("mount", "--make-rprivate", "/")


def backing_file(device: int) -> pathlib.Path | None:
    """None unless the device is an attached loop device."""
    path = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
    return pathlib.Path(path.read_text().removesuffix("\n")) if path.exists() else None


class LoopDisk:
    def __init__(self, image: pathlib.Path, mount_point: pathlib.Path) -> None:
        self.image, self.mount_point = image.resolve(), mount_point
        self.device: int | None = None  # the loop device's number, while mounted

    def create(self, size_bytes: int) -> None:
        with open(self.image, "xb") as file:
            file.truncate(size_bytes)
        run_tool("mkfs.ext4", "-q", "-E", "lazy_journal_init", self.image)
        self.mount_point.mkdir()

    def mount(self) -> None:
        path = run_tool("losetup", "--find", "--show", self.image)
        try:
            run_tool("mount", "-t", "ext4", "-o", MOUNT_OPTIONS, path, self.mount_point)
            self.device = os.stat(path).st_rdev
        finally:
            run_tool("losetup", "--detach", path)  # the kernel defers this until the unmount

    def unmount(self) -> None:
        if self.device is not None:
            run_tool("umount", self.mount_point)
            self.device = None

    def cut_power(self) -> None:
        """Discards unflushed data and journal entries. All I/O fails until the next mount."""
        descriptor = os.open(self.mount_point, os.O_RDONLY | os.O_DIRECTORY)
        try:
            # The ioctl would shut down any ext4, XFS or F2FS, including the machine's own.
            self._require_own_device(os.fstat(descriptor).st_dev)
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN,
                        struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(descriptor)

    def _require_own_device(self, device: int) -> None:
        refusal = f"refusing to shut down {self.mount_point}: its device"
        if device != self.device:
            raise DiskError(f"{refusal} is not the loop device that this test attached")
        if backing_file(device) != self.image:
            raise DiskError(f"{refusal} is not backed by {self.image}")
        for path in "/", str(self.image):
            if device == os.stat(path).st_dev:
                raise DiskError(f"{refusal} holds {path}")

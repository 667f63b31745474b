"""Child cgroups of this process's own cgroup, in version 1 or 2."""

import contextlib
import os
import pathlib
import sys
from collections.abc import Iterator


def own_cgroup(controller: str) -> tuple[pathlib.Path, bool]:
    """This process's cgroup of `controller`, and whether it is of version 1."""
    paths: dict[str, str] = {}
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        paths |= dict.fromkeys(controllers.split(","), path.lstrip("/"))
    if controller in paths:
        return pathlib.Path("/sys/fs/cgroup", controller, paths[controller]), True
    return pathlib.Path("/sys/fs/cgroup", paths.get("", "")), False


@contextlib.contextmanager
def memory_cap(name: str, limit_bytes: int) -> Iterator[tuple[str, ...]]:
    """Yields a command prefix that caps a program's memory, page cache included.

    The prefix is empty if no cgroup can be made. The program must end before the context does.
    """
    parent, is_version_1 = own_cgroup("memory")
    group = parent / f"seshat-bench-{os.getpid()}-{name}"
    limit, swap = (("memory.limit_in_bytes", "memory.swappiness") if is_version_1
                   else ("memory.max", "memory.swap.max"))
    with contextlib.ExitStack() as undo:
        prefix: tuple[str, ...] = ()
        try:
            group.mkdir()
            undo.callback(group.rmdir)
            # "r+" fails, and creates no file, where the controller is not available.
            with (group / limit).open("r+") as file:
                file.write(str(limit_bytes))
            if (group / swap).exists():
                (group / swap).write_text("0")
            prefix = ("sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs"))
        except OSError as error:
            print(f"note: no memory cgroup for {name}: {error}", file=sys.stderr)
        yield prefix


@contextlib.contextmanager
def cpu_group(name: str) -> Iterator[pathlib.Path]:
    """Yields a new cgroup for `limit_cpu`. Its processes must end before the context does."""
    group = own_cgroup("cpu")[0] / f"seshat-bench-{os.getpid()}-{name}"
    group.mkdir()
    try:
        yield group
    finally:
        group.rmdir()


def limit_cpu(group: pathlib.Path, pid: int, cores: float) -> None:
    """Moves a process into `group`, which may use `cores` in each period of 100 ms."""
    quota_file = "cpu.cfs_quota_us" if own_cgroup("cpu")[1] else "cpu.max"
    (group / quota_file).write_text(str(round(cores * 100_000)))
    (group / "cgroup.procs").write_text(str(pid))

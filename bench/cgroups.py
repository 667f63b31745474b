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


def move_if_running(pid: int, group: pathlib.Path) -> None:
    with contextlib.suppress(ProcessLookupError):
        (group / "cgroup.procs").write_text(str(pid))


@contextlib.contextmanager
def quotas(pids: list[int], cores: float, period_us: int = 20_000) -> Iterator[bool]:
    """Holds each process to `cores`. Gives whether that was possible.

    The default period is short, so that a throttled node does not miss heartbeats.
    """
    parent, is_version_1 = own_cgroup("cpu")
    quota_us = int(cores * period_us)
    limits = ({"cpu.cfs_period_us": str(period_us), "cpu.cfs_quota_us": str(quota_us)}
              if is_version_1 else {"cpu.max": f"{quota_us} {period_us}"})
    with contextlib.ExitStack() as undo:
        is_limited = True
        try:
            for pid in pids:
                group = parent / f"seshat-bench-{pid}"
                group.mkdir()
                undo.callback(group.rmdir)
                for name, limit in limits.items():
                    (group / name).write_text(limit)
                (group / "cgroup.procs").write_text(str(pid))
                undo.callback(move_if_running, pid, parent)
        except OSError as error:
            print(f"no CPU quota, so the rate is an estimate: {error}", file=sys.stderr)
            undo.close()
            is_limited = False
        yield is_limited

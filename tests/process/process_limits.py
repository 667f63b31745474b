"""Runs a process under resource limits and reads its memory use."""

import pathlib

MIB = 1 << 20
MEMORY_CAP_BYTES = 2048 * MIB
DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")


def capped(open_files: int | None = None) -> list[str]:
    """A prefix for a node's command. The node also dies with the thread that starts it."""
    files = [f"--nofile={open_files}"] if open_files else []
    return [*DIES_WITH_PARENT, "prlimit", f"--data={MEMORY_CAP_BYTES}", "--core=0", *files]


def memory_bytes(pid: int) -> dict[str, int]:
    """VmRSS, VmHWM, VmData and the other sizes of proc_pid_status(5). Empty for a zombie."""
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return {line.partition(":")[0]: int(line.split()[1]) << 10
            for line in lines if line.startswith("Vm")}

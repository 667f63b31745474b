"""Builds and runs one piece of a row."""

import contextlib
import datetime
import fcntl
import os
import pathlib
import secrets
import shutil
import signal
import string
import subprocess
import time
from collections.abc import Iterator
from typing import IO

import record
from record import CannotRun, Entry
from requirements import Part

WORK = pathlib.Path("build/qualify")
HANG_FACTOR = 8  # a piece fails after this many times the estimate of its part
CLEANUP_TIMEOUT_S = 120
SEED_BLOCK = 1 << 15  # more than the seeds of any piece
SEEDS_END = 1 << 31
EXCERPT_LINES, EXCERPT_COLUMNS = 20, 250


@contextlib.contextmanager
def locked(name: str, wait: bool = False) -> Iterator[None]:
    WORK.mkdir(parents=True, exist_ok=True)
    with (WORK / f"{name}.lock").open("w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        except BlockingIOError:
            raise CannotRun(f"another runner is working on {name}") from None
        yield


def execute(command: str, log: IO[str] | None = None, timeout_s: float | None = None) -> int | None:
    """Returns the exit status, or None after the timeout. Leaves no process of the command."""
    # These variables would change what the nodes and tests do, and the record would not show it.
    environment = {name: value for name, value in os.environ.items() if name == "SESHAT_RELEASES"
                   or not name.startswith(("SESHAT_", "PYTEST_", "ASAN_", "UBSAN_", "LSAN_"))}
    process = subprocess.Popen(["bash", "-c", command], stdin=subprocess.DEVNULL, stdout=log,
                               stderr=log, env=environment, start_new_session=True)
    try:
        return process.wait(timeout_s)
    except subprocess.TimeoutExpired:
        return None
    finally:
        for number in signal.SIGINT, signal.SIGKILL:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, number)
                process.wait(CLEANUP_TIMEOUT_S)


def require_sources_of(commit: str) -> None:
    if changed := record.changes_since(commit):
        raise CannotRun(f"these files differ from commit {commit}: {', '.join(changed)}. "
                        "Commit them, and run again.")


def fresh_seed(row: str) -> int:
    """The start of a random block of seeds that no other piece of the row has."""
    used = {each.seed for each in record.pieces_of(row)}
    return secrets.choice([seed for seed in range(SEED_BLOCK, SEEDS_END, SEED_BLOCK)
                           if seed not in used])


def excerpt(log: str) -> str:
    """The end of a log, for the record, which reaches clones that do not have the log."""
    for directory, name in (pathlib.Path.cwd(), "."), (pathlib.Path.home(), "~"):
        log = log.replace(f"{directory}/", f"{name}/")
    return "".join(f"| {line[:EXCERPT_COLUMNS]}\n" for line in log.splitlines()[-EXCERPT_LINES:])


class Piece:
    """The caller holds the lock of the row."""

    def __init__(self, row: str, part: Part) -> None:
        self._row, self._part = row, part
        self._commit, self._seed = record.head(), fresh_seed(row)
        self._directory = WORK / f"{row}-{self._seed}"
        self._log = self._directory.with_suffix(".log")
        # A copy, because another build may replace the original while nodes restart from it.
        self._binary = WORK / row / pathlib.Path(part.binary).name

    def build(self) -> None:
        require_sources_of(self._commit)
        with locked("build", wait=True):
            if execute(self._part.build) != 0:
                raise CannotRun(f"the build failed: {self._part.build}")
            if self._part.binary:
                shutil.rmtree(self._binary.parent, ignore_errors=True)
                self._binary.parent.mkdir()
                shutil.copy(self._part.binary, self._binary)
        require_sources_of(self._commit)

    def run(self) -> Entry:
        part, began_s = self._part, time.monotonic()
        print(f"{self._row} {part.name}: running; the log is {self._log}", flush=True)
        with self._log.open("w") as log:
            status = execute(self._command(f'"$PWD"/{self._binary}'), log,
                             HANG_FACTOR * 60 * part.minutes)
        output = self._log.read_text(errors="replace")
        if status == 2:
            raise CannotRun(f"{self._row} has no result:\n{output[-1000:].strip()}")

        entry = Entry(self._row, "passed", str(datetime.date.today()), self._commit,
                      record.product_digest(self._commit), part.name,
                      self._seed if "$SEED" in part.command else 0, part.read(output),
                      round(time.monotonic() - began_s))
        if status is None:
            reason = f"it did not end within {entry.took_s} s"
        elif status:
            reason = f"exit status {status}"
        elif missing := [unit for unit in part.goal if not entry.amounts.get(unit)]:
            reason = f"it reported no completed {missing[0]}"
        else:
            shutil.rmtree(self._directory, ignore_errors=True)
            return entry
        entry.verdict = "failed"
        entry.failure = (f"{reason}\n{excerpt(output)}"
                         f"log: {self._log}\nrepeat: {self._command(part.binary)}")
        return entry

    def _command(self, binary: str) -> str:
        return string.Template(self._part.command).safe_substitute(
            BINARY=binary, SEED=self._seed, DIRECTORY=self._directory)

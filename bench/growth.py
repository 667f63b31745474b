"""Checks that no data command's cost grows faster than Redis's documented complexity allows.

Runs each case on a node with data of one size and on a node with ten times as much, and compares
their CPU time and peak memory. Exits with 1 on a violation. See bench/README.md.
"""

import argparse
import contextlib
import dataclasses
import functools
import math
import pathlib
import re
import shutil
import sys
import tempfile

from cases import Case, Complexity
from data_cases import DATA, DATA_CASES, JSON_DATA
from subjects import CaseError, Interface, Round, Subject

import cluster  # subjects.py has set the path
from process_limits import MIB, capped, memory_bytes

ROOT = pathlib.Path(__file__).resolve().parent.parent
FACTOR = 10
# Adjacent complexity classes differ by FACTOR; the limit lies halfway, on a logarithmic scale.
TOLERANCE = math.sqrt(FACTOR)
# Less memory than this counts as this much. Each call may leave a few pages in the memtable.
MEMORY_FLOOR_BYTES, MEMORY_FLOOR_BYTES_PER_CALL = MIB, 8 << 10
ROUNDS, ROUNDS_MAX = 2, 6


@dataclasses.dataclass(frozen=True)
class Cost:
    cpu_us: float  # per call
    memory_bytes: float  # peak resident memory above that before the round

    def least(self, other: "Cost") -> "Cost":
        return Cost(min(self.cpu_us, other.cpu_us), min(self.memory_bytes, other.memory_bytes))


def measure(subject: Subject, each: Round, flush: bool) -> Cost:
    subject.run(each.setup)
    if flush:
        subject.connection.call("SAVE")  # fails only if a snapshot, and so a flush, is under way
    subject.connection.call("MEMORY", "PURGE")
    subject.cpu_ns_when_idle()
    pathlib.Path(f"/proc/{subject.pid}/clear_refs").write_text("5")  # resets VmHWM
    before_bytes = memory_bytes(subject.pid)["VmRSS"]
    cpu_us = subject.cpu_us_per_call(each)
    return Cost(cpu_us, max(memory_bytes(subject.pid)["VmHWM"] - before_bytes, 0))


@dataclasses.dataclass(frozen=True)
class Growth:
    small: Cost
    large: Cost
    limit: float
    memory_floor_bytes: int

    @property
    def cpu(self) -> float:
        return self.large.cpu_us / self.small.cpu_us

    @property
    def memory(self) -> float:
        return self.large.memory_bytes / max(self.small.memory_bytes, self.memory_floor_bytes)

    @property
    def violations(self) -> list[str]:
        return [name for name, ratio in (("CPU", self.cpu), ("memory", self.memory))
                if ratio > self.limit]


def growth_limit(complexity: Complexity, size: int) -> float:
    logarithm = math.log(FACTOR * size) / math.log(size)
    return TOLERANCE * {Complexity.CONSTANT: 1, Complexity.LOG: logarithm,
                        Complexity.LINEAR: FACTOR,
                        Complexity.N_LOG_N: FACTOR * logarithm}[complexity]


def measure_growth(case: Case, small: Subject, large: Subject) -> Growth:
    """Noise only adds cost, so the least of all rounds counts.

    A row is several times cheaper to read from a memtable than from a table file, and the larger
    node flushes more often. So a violation is measured again, with both nodes flushed.
    """
    limit = growth_limit(case.complexity, small.size)
    floor = MEMORY_FLOOR_BYTES + case.calls * MEMORY_FLOOR_BYTES_PER_CALL
    on_small, on_large = (functools.partial(measure, each, each.encode(case, Interface.DIRECT, 1))
                          for each in (small, large))
    for flush, rounds_max in (False, ROUNDS), (True, ROUNDS_MAX):
        growth = Growth(on_small(flush), on_large(flush), limit, floor)
        for done in range(1, rounds_max):
            if done >= ROUNDS and not growth.violations:
                break
            growth = Growth(growth.small.least(on_small(flush)),
                            growth.large.least(on_large(flush)), limit, floor)
        if not growth.violations:
            break
    return growth


def run_cases(cases: list[Case], small: Subject, large: Subject) -> list[str]:
    """Prints the table and returns the failures."""
    print(f"{'':58} {'':10} {'CPU us per call':>21} {'':6} {'peak MiB':>13}\n"
          f"{'case':58} {'Redis':10} {small.size:10,} {large.size:10,} {'ratio':>6} "
          f"{'small':>6} {'large':>6} {'ratio':>6} {'limit':>6}")
    failures = []
    for case in cases:
        try:
            growth = measure_growth(case, small, large)
        except CaseError as error:
            failures.append(f"{case.template}: {error}")
            print(f"{case.template[:58]:58} FAILED {error}", flush=True)
            continue
        except OSError as error:
            return [*failures, f"{case.template}: lost a node: {error}"]
        row = (f"{case.template[:58]:58} {case.complexity.value:10} {growth.small.cpu_us:10,.1f} "
               f"{growth.large.cpu_us:10,.1f} {growth.cpu:6.1f} "
               f"{growth.small.memory_bytes / MIB:6.1f} {growth.large.memory_bytes / MIB:6.1f} "
               f"{growth.memory:6.1f} {growth.limit:6.1f}")
        if growth.violations:
            row += f"  VIOLATION: {', '.join(growth.violations)}"
            failures.append(row)
        print(row, flush=True)
    return failures


def run(arguments: argparse.Namespace, directory: pathlib.Path) -> list[str]:
    with contextlib.ExitStack() as stack:
        subjects = []
        for size in arguments.size, FACTOR * arguments.size:
            (directory / str(size)).mkdir()
            nodes = cluster.Cluster(directory / str(size), count=1, shards=arguments.shards)
            nodes.nodes[0].command = capped()
            stack.enter_context(nodes)
            subjects.append(Subject(nodes.nodes[0].client_port, nodes.nodes[0].process.pid, size))
        for subject in subjects:
            print(f"loading size {subject.size:,}", flush=True)
            subject.load(DATA + JSON_DATA)
        failures = run_cases(
            [case for case in DATA_CASES if re.search(arguments.only, case.template)], *subjects)
    return failures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", type=int, default=20_000,
                        help="the smaller size, 10,000 to 100,000 (default: %(default)s)")
    parser.add_argument("--shards", type=int, default=1)
    parser.add_argument("--only", default="", metavar="REGEX",
                        help="run only the cases that match")
    parser.add_argument("--binary", default=cluster.BINARY)
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="where to create the data directories")
    arguments = parser.parse_args()
    if not 10_000 <= arguments.size <= 100_000:
        parser.error("--size must be from 10,000 to 100,000")
    if not any(re.search(arguments.only, case.template) for case in DATA_CASES):
        parser.error("--only matches no case")
    cluster.BINARY = arguments.binary
    arguments.directory.mkdir(parents=True, exist_ok=True)
    directory = pathlib.Path(tempfile.mkdtemp(prefix="growth-", dir=arguments.directory))
    try:
        failures = run(arguments, directory)
    finally:
        for data in directory.glob("*/node-1/"):
            shutil.rmtree(data)
    if failures:
        print(f"\n{len(failures)} FAILED; node logs are in {directory}", *failures, sep="\n")
        return 1
    shutil.rmtree(directory)
    print("\nno violations")
    return 0


if __name__ == "__main__":
    sys.exit(main())

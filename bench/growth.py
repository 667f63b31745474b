"""Checks that no data command's cost grows faster than Redis's documented complexity allows.

Runs each case on a node with data of one size and on a node with ten times as much, and compares
their CPU time and peak memory. Exits with 1 on a violation, or if a data command has no case.
See bench/README.md.
"""

import argparse
import contextlib
import dataclasses
import math
import pathlib
import random
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator

from growth_cases import CASES, DATA, LUA, Case, Complexity, json_words

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests/process"))

import cluster  # noqa: E402
from process_limits import MIB, capped, memory_bytes  # noqa: E402
from resp_connection import Connection, Reply, encode, first_error  # noqa: E402

FACTOR = 10
# Adjacent complexity classes differ by FACTOR; the limit lies halfway, on a logarithmic scale.
TOLERANCE = math.sqrt(FACTOR)
# Less memory than this counts as this much. Each call may leave a few pages in the memtable.
MEMORY_FLOOR_BYTES, MEMORY_FLOOR_BYTES_PER_CALL = MIB, 8 << 10
ROUNDS, ROUNDS_MAX = 2, 6
PIPELINE_CALLS = 20
VALUE_BYTES_MAX = 16 * MIB
DATA_CATEGORIES = {b"@read", b"@write", b"@keyspace", b"@transaction", b"@hyperloglog"}
SCRIPT_COMMANDS = {"eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"}
# MIGRATE needs a second server; its work here is that of DUMP and DEL.
NOT_DATA = re.compile(r".*\|help|function\|.*|lolwut|migrate|pfselftest")
# Storage maintenance is not part of a command. gRPC's threads exit, which would lower the sum.
BACKGROUND_THREADS = re.compile(r"rocksdb|snapshot|compact|grpc|event_engine|.*-execut|timer_man")
REPEATED = re.compile(r"\[(?:/(\d+) )?([^\[\]]*)\]")


class CaseError(Exception):
    """A case did not run as intended, so it measured nothing."""


@dataclasses.dataclass(frozen=True)
class Cost:
    cpu_us: float  # per call
    memory_bytes: float  # peak resident memory above that before the round

    def least(self, other: "Cost") -> "Cost":
        return Cost(min(self.cpu_us, other.cpu_us), min(self.memory_bytes, other.memory_bytes))


def fill_in(text: str, size: int, numbers: range | list[int]) -> str:
    """Repeats a template without brackets for each j of `numbers`."""
    text = text.replace("{m}", "member-{0:017}").replace("{j}", "{0}")
    text = text.replace("{place}", "{1:.2f} {2:.2f}").replace("{v}", "value-of-twenty-bytes")
    for name, value in ("{n}", size), ("{half}", size // 2), ("{hundredth}", size // 100):
        text = text.replace(name, str(value))
    return " ".join([text.format(j, j % 1000 / 20, j // 1000 / 20) for j in numbers])


def expand(template: str, size: int, j: int, words: dict[str, bytes]) -> list[bytes]:
    """The encoded commands of a template; see growth_cases.py."""
    def repeat(match: re.Match[str]) -> str:
        return fill_in(match[2], size, range(1, size // int(match[1] or 1) + 1))
    text = fill_in(REPEATED.sub(repeat, template), size, [j])
    return [encode([words.get(word) or word.encode() for word in command.split()])
            for command in text.split(";") if command.strip()]


def command_names(template: str) -> Iterator[str]:
    for command in re.sub(r"\[/\d+|[\[\]]", "", template).lower().split(";"):
        yield from ("|".join(command.split()[:length]) for length in (1, 2))


class Subject:
    """A node with data of one size."""

    def __init__(self, node: cluster.Node, size: int, text_bytes: int) -> None:
        self.node, self.size = node, size
        self.connection = Connection(node.client_port, timeout_s=120)
        self.words = {f"@{name}": source.encode() for name, source in LUA.items()}
        self.words["@text"] = random.Random(1).randbytes(text_bytes)
        self.words |= json_words(size)
        self.process = pathlib.Path(f"/proc/{node.process.pid}")
        self._case: Case | None = None  # the case that the next two were encoded for
        self._setup: list[bytes] = []
        self._pipelines: list[list[bytes]] = []

    def load(self) -> None:
        for template in DATA:
            self._run(expand(template, self.size, 1, self.words))

    def data_commands(self) -> set[str]:
        names = [name.decode() for name in self.connection.call("COMMAND", "LIST")]
        infos = self.connection.call("COMMAND", "INFO", *names)
        return {name for name, info in zip(names, infos, strict=True)
                if (name in SCRIPT_COMMANDS or DATA_CATEGORIES & set(info[6]))
                and not NOT_DATA.fullmatch(name)}

    def measure(self, case: Case, flush: bool) -> Cost:
        """One round of a case."""
        batches = self._prepare(case)
        requests = [(b"".join(batch), len(batch)) for batch in batches]
        if flush:
            self.connection.call("SAVE")  # fails only if a snapshot, and so a flush, is under way
        self.connection.call("MEMORY", "PURGE")
        before_ns = self._cpu_ns_when_idle()
        (self.process / "clear_refs").write_text("5")  # resets VmHWM
        before_bytes = memory_bytes(self.node.process.pid)["VmRSS"]
        replies = [self.connection.exchange(*each) for each in requests]
        cpu_ns = self._cpu_ns_when_idle() - before_ns
        peak_bytes = memory_bytes(self.node.process.pid)["VmHWM"]

        error = first_error(replies)
        if error and not (case.error and error.text.startswith(case.error)):
            raise CaseError(f"at size {self.size:,}: {error.text}")
        if not case.returns_nothing and not all(batch[-1] for batch in replies):
            raise CaseError(f"at size {self.size:,}: the reply is nil, 0 or empty")
        return Cost(cpu_ns / 1000 / case.calls, max(peak_bytes - before_bytes, 0))

    def _prepare(self, case: Case) -> list[list[bytes]]:
        """Runs the setup. Returns the commands to measure, in pipelines."""
        if case is self._case:
            self._run(self._setup)
            return self._pipelines
        self._setup = expand(f"DEL tmp out; {case.setup}", self.size, 1, self.words)
        reply = self._run(self._setup)
        words = self.words | ({"@reply": reply} if isinstance(reply, bytes) else {})
        calls = [expand(case.template, self.size, j, words)
                 for j in random.Random(1).sample(range(1, self.size + 1), case.calls)]
        self._pipelines = [sum(calls[i:i + PIPELINE_CALLS], [])
                           for i in range(0, len(calls), PIPELINE_CALLS)]
        self._case = case
        return self._pipelines

    def _run(self, commands: list[bytes]) -> Reply:
        """Returns the last reply."""
        step = 1000 if len(commands) > 10 else 1
        for i in range(0, len(commands), step):
            batch = commands[i:i + step]
            replies = self.connection.exchange(b"".join(batch), len(batch))
            if error := first_error(replies):
                raise CaseError(f"in the setup at size {self.size:,}: {error.text}")
        return replies[-1]

    def _cpu_ns_when_idle(self) -> int:
        """The CPU time of the node without its flushes and compactions, once no other thread is
        runnable. Work that follows a reply, such as freeing memory, is therefore included."""
        deadline = time.monotonic() + 60
        idle_polls = 0
        while idle_polls < 2:
            threads = list(self._threads())
            idle_polls = 0 if any(state in "RD" for state, _ in threads) else idle_polls + 1
            if time.monotonic() > deadline:
                raise CaseError(f"at size {self.size:,}: the node is still busy after 60 s")
            if not idle_polls:
                time.sleep(0.001)
        return sum(cpu_ns for _, cpu_ns in threads)

    def _threads(self) -> Iterator[tuple[str, int]]:
        for task in (self.process / "task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                name, _, fields = (task / "stat").read_text().partition("(")[2].rpartition(") ")
                if not BACKGROUND_THREADS.match(name):
                    yield fields[0], int((task / "schedstat").read_text().split()[0])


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
    for flush, rounds_max in (False, ROUNDS), (True, ROUNDS_MAX):
        growth = Growth(small.measure(case, flush), large.measure(case, flush), limit, floor)
        for done in range(1, rounds_max):
            if done >= ROUNDS and not growth.violations:
                break
            growth = Growth(growth.small.least(small.measure(case, flush)),
                            growth.large.least(large.measure(case, flush)), limit, floor)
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
    bytes_per_element = min(80, VALUE_BYTES_MAX // (FACTOR * arguments.size))
    with contextlib.ExitStack() as stack:
        subjects = []
        for size in arguments.size, FACTOR * arguments.size:
            (directory / str(size)).mkdir()
            nodes = cluster.Cluster(directory / str(size), count=1, shards=arguments.shards)
            nodes.nodes[0].command = capped()
            stack.enter_context(nodes)
            subjects.append(Subject(nodes.nodes[0], size, size * bytes_per_element))
        covered = {name for case in CASES for name in command_names(case.template)}
        if missing := sorted(subjects[0].data_commands() - covered):
            return [f"no case in bench/growth_cases.py for: {' '.join(missing)}"]
        for subject in subjects:
            print(f"loading size {subject.size:,}", flush=True)
            subject.load()
        failures = run_cases([case for case in CASES if re.search(arguments.only, case.template)],
                             *subjects)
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
    if not any(re.search(arguments.only, case.template) for case in CASES):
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

"""The CPU time of every command, relative to Redis or, for JSON, to Kvrocks."""

import contextlib
import dataclasses
import math
import pathlib
import re
import statistics
from collections.abc import Iterator, Sequence

import peers
from cases import Case
from data_cases import DATA, DATA_CASES, DOCUMENTS, JSON_DATA
from server_cases import SERVER_CASES
from subjects import CaseError, Interface, Subject, single_node

MEDIAN_MAX, DATA_COMMAND_MAX, INFO_MAX = 1.3, 4, 5
ROUNDS, ROUNDS_MAX = 2, 5
# A round calls a command that goes through its data often enough to visit this many elements.
ROUND_ELEMENTS = 10_000
SERVER_CASES_SIZE = 100  # they do not depend on the data, and some take a number for a slot
REDIS_SETTINGS = {"auto-aof-rewrite-percentage": "0", "enable-debug-command": "local"}


@dataclasses.dataclass(frozen=True)
class Row:
    case: Case
    size: int
    interface: Interface
    our_us: float
    peer_us: float

    @property
    def ratio(self) -> float:
        return self.our_us / self.peer_us

    @property
    def ceiling(self) -> float:
        if self.case in DATA_CASES:
            return DATA_COMMAND_MAX
        return INFO_MAX if self.case.template.startswith("INFO") else math.inf

    def __str__(self) -> str:
        verdict = f"  over {self.ceiling}" if self.ratio > self.ceiling else ""
        return (f"{self.case.template[:56]:56} {self.size:7,} {self.interface.value:6} "
                f"{self.our_us:10,.1f} {self.peer_us:10,.1f} {self.ratio:6.1f}{verdict}")


def measure(case: Case, interface: Interface, ours: Subject, peer: Subject) -> Row:
    """Noise only adds cost, so the least of the rounds counts."""
    if case.calls > 1:
        copies = 2 * case.calls // ours.calls_per_copy(case)
    else:
        copies = max(2, ROUND_ELEMENTS // ours.size) if case in DATA_CASES else 1
    rounds = [(ours, ours.encode(case, interface, copies)),
              (peer, peer.encode(case.like or case, interface, copies))]
    least = [math.inf, math.inf]
    for done in range(1, ROUNDS_MAX + 1):
        for i, (subject, each) in enumerate(rounds):
            subject.run(each.setup)
            least[i] = min(least[i], subject.cpu_us_per_call(each))
        row = Row(case, ours.size, interface, *least)
        if done >= ROUNDS and row.ratio <= row.ceiling:
            break
    return row


@contextlib.contextmanager
def peer_subject(name: str, directory: pathlib.Path, size: int) -> Iterator[Subject]:
    place, = peers.loopback_places(1)
    settings = REDIS_SETTINGS if name == "redis" else {}
    with peers.server(name, directory / name, place, settings) as process:
        subject = Subject(place.client_port, process.pid, size)
        subject.load(DATA if name == "redis" else JSON_DATA)
        yield subject


def sweep_node(directory: pathlib.Path, size: int, mode: str, cases: Sequence[Case],
               interfaces: Sequence[Interface]) -> Iterator[Row]:
    with (single_node(directory, size, mode) as ours,
          peer_subject("redis", directory, size) as redis,
          peer_subject("kvrocks", directory, size) as kvrocks):
        for case in cases:
            peer = kvrocks if case in DOCUMENTS else redis
            allowed = ours.interfaces_of(case) if case in DATA_CASES else [Interface.DIRECT]
            try:
                yield from (measure(case, each, ours, peer) for each in allowed
                            if each in interfaces)
            except CaseError as error:
                raise CaseError(f"{case.template}: {error}") from None
            ours.remove_scratch_keys()
            peer.remove_scratch_keys()


def sweep_commands(directory: pathlib.Path, sizes: Sequence[int], only: str,
                   interfaces: Sequence[Interface]) -> list[str]:
    """Prints the table, and returns what is over its ceiling."""
    print(f"{'case':56} {'size':>7} {'':6} {'CPU us':>10} {'of peer':>10} {'ratio':>6}")
    nodes = [*((SERVER_CASES_SIZE, mode, cases) for mode, cases in SERVER_CASES.items()),
             *((size, "standalone", DATA_CASES) for size in sizes)]
    rows = []
    for number, (size, mode, cases) in enumerate(nodes):
        if chosen := [case for case in cases if re.search(only, case.template)]:
            for row in sweep_node(directory / str(number), size, mode, chosen, interfaces):
                rows.append(row)
                print(row, flush=True)
    if not rows:
        return [f"no case matches {only}"]
    median = statistics.median(row.ratio for row in rows)
    print(f"\nthe median of {len(rows)} ratios is {median:.2f}")
    rows.sort(key=lambda row: row.ratio)
    misses = [str(row) for row in rows if row.ratio > row.ceiling]
    if median > MEDIAN_MAX and not only:
        misses.append(f"the median is {median:.2f}, over {MEDIAN_MAX}")
    return misses

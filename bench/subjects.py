"""Runs cases on a server that has data of one size, and measures their CPU time."""

import contextlib
import dataclasses
import enum
import hashlib
import itertools
import pathlib
import random
import re
import sys
import time
from collections.abc import Iterable, Iterator

from cases import Case, Command, expand, on_copy
from data_cases import DATA, JSON_DATA, named_words

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/process"))

from cluster import Cluster  # noqa: E402
from resp_connection import Connection, Reply, encode, first_error  # noqa: E402

# Storage maintenance is not part of a command. gRPC's threads exit, which would lower the sum.
BACKGROUND_THREADS = re.compile(r"rocksdb|snapshot|compact|grpc|event_engine|.*-execut|timer_man")
PIPELINE_CALLS = 100
# An application waits for the reply of a command that may block, and for that of WATCH.
AWAITED = re.compile(r"B[LRZ][A-Z]* |WATCH ")
GROUP_CALLS = 10  # in one transaction or script
LUA_WORDS_MAX = 7900  # the stack of Lua 5.1 has room for 8,000
RUN_COMMANDS = b"""
local at = 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end"""


class CaseError(Exception):
    """A case did not run as intended, so it measured nothing."""


class Interface(enum.Enum):
    DIRECT = "direct"
    MULTI = "MULTI"
    LUA = "Lua"

    def wrap(self, commands: list[Command]) -> list[Command]:
        if self is Interface.MULTI:
            return [[b"MULTI"], *commands, [b"EXEC"]]
        if self is Interface.LUA:
            words = (word for command in commands for word in (b"%d" % len(command), *command))
            return [[b"EVALSHA", hashlib.sha1(RUN_COMMANDS).hexdigest().encode(), b"0", *words]]
        return commands


@dataclasses.dataclass(frozen=True)
class Round:
    """A case, encoded for one subject."""

    case: Case
    setup: list[bytes]
    pipelines: list[tuple[bytes, int]]  # the requests, and their number
    calls: int
    checks_replies: bool


def concatenated(lists: Iterable[list[Command]]) -> list[Command]:
    return list(itertools.chain.from_iterable(lists))


class Subject:
    def __init__(self, port: int, pid: int, size: int) -> None:
        self.pid, self.size = pid, size
        self.connection = Connection(port, timeout_s=120)
        self._words = named_words(size)

    def load(self, templates: Iterable[str]) -> None:
        for template in templates:
            self.run([encode(each) for each in expand(template, self.size, 1, self._words)])

    def interfaces_of(self, case: Case) -> list[Interface]:
        infos = self.connection.call("COMMAND", "INFO", *case.command_names())
        flags = {flag for info in infos if info for flag in (*info[2], *info[6])}
        words = max(map(len, expand(case.template, self.size, 1, self._words)))
        is_transaction = b"@transaction" in flags
        allowed = {Interface.DIRECT: True,
                   Interface.MULTI: not is_transaction and b"no_multi" not in flags,
                   Interface.LUA: b"noscript" not in flags and words < LUA_WORDS_MAX}
        return [interface for interface, is_allowed in allowed.items() if is_allowed]

    def encode(self, case: Case, interface: Interface, copies: int) -> Round:
        """Each of the `copies` has scratch keys of its own, so that all find the same data."""
        setup = [encode(command) for copy in range(copies) for command in expand(
            on_copy(f"DEL tmp out; {case.setup}", copy), self.size, 1, self._words)]
        words = self._words
        if "@reply" in case.template:
            words = words | {"@reply": self.run(setup)}
        if interface is Interface.LUA:
            self.connection.call("SCRIPT", "LOAD", RUN_COMMANDS)
        choose = random.Random(1)
        calls = [expand(on_copy(case.template, copy), self.size, j, words)
                 for copy in range(copies)
                 for j in choose.sample(range(1, self.size + 1), self.calls_per_copy(case))]
        size, step = GROUP_CALLS, PIPELINE_CALLS // GROUP_CALLS
        if interface is Interface.DIRECT and AWAITED.match(case.template):
            size = step = 1
        groups = [interface.wrap(concatenated(calls[i:i + size]))
                  for i in range(0, len(calls), size)]
        pipelines = [concatenated(groups[i:i + step]) for i in range(0, len(groups), step)]
        return Round(case, setup, [(b"".join(map(encode, each)), len(each)) for each in pipelines],
                     len(calls), interface is Interface.DIRECT and not case.returns_nothing)

    def calls_per_copy(self, case: Case) -> int:
        """Calls that remove elements leave most of them."""
        return min(case.calls, self.size // 10)

    def send(self, each: Round) -> None:
        """The setup must have run."""
        replies = [self.connection.exchange(*pipeline) for pipeline in each.pipelines]
        error, expected = first_error(replies), each.case.error
        if error and not (expected and error.text.startswith(expected)):
            raise CaseError(f"at size {self.size:,}: {error.text}")
        if each.checks_replies and not all(batch[-1] for batch in replies):
            raise CaseError(f"at size {self.size:,}: the reply is nil, 0 or empty")

    def cpu_us_per_call(self, each: Round) -> float:
        before_ns = self.cpu_ns_when_idle()
        self.send(each)
        return (self.cpu_ns_when_idle() - before_ns) / 1000 / each.calls

    def remove_scratch_keys(self) -> None:
        for pattern in "tmp*", "out*":
            if keys := self.connection.call("KEYS", pattern):
                self.connection.call("DEL", *keys)

    def run(self, requests: list[bytes]) -> Reply:
        """Returns the last reply."""
        for i in range(0, len(requests), 1000):
            batch = requests[i:i + 1000]
            replies = self.connection.exchange(b"".join(batch), len(batch))
            if error := first_error(replies):
                raise CaseError(f"in the setup at size {self.size:,}: {error.text}")
        return replies[-1]

    def cpu_ns_when_idle(self) -> int:
        """The CPU time of the server without its flushes and compactions, once no other thread is
        runnable. Work that follows a reply, such as freeing memory, is therefore included."""
        deadline = time.monotonic() + 60
        idle_polls = 0
        while idle_polls < 2:
            threads = list(self._threads())
            idle_polls = 0 if any(state in "RD" for state, _ in threads) else idle_polls + 1
            if time.monotonic() > deadline:
                raise CaseError(f"at size {self.size:,}: the server is still busy after 60 s")
            if not idle_polls:
                time.sleep(0.001)
        return sum(cpu_ns for _, cpu_ns in threads)

    def _threads(self) -> Iterator[tuple[str, int]]:
        for task in pathlib.Path(f"/proc/{self.pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                name, _, fields = (task / "stat").read_text().partition("(")[2].rpartition(") ")
                if not BACKGROUND_THREADS.match(name):
                    yield fields[0], int((task / "schedstat").read_text().split()[0])


@contextlib.contextmanager
def single_node(directory: pathlib.Path, size: int, mode: str = "standalone") -> Iterator[Subject]:
    """One Seshat node with all data."""
    directory.mkdir(parents=True)
    settings = {"SESHAT_REDIS_MODE": mode, "SESHAT_ENABLE_DEBUG_COMMAND": "local"}
    with Cluster(directory, count=1, environment=settings) as cluster:
        subject = Subject(cluster.nodes[0].client_port, cluster.nodes[0].process.pid, size)
        subject.load(DATA + JSON_DATA)
        yield subject

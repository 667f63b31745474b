"""Workloads whose clients use the same keys through different nodes.

The clients of a workload share a history, but never hold its lock during a request. So a client
that hangs on a sick node does not delay the others.
"""

import collections
import dataclasses
import itertools
import threading
import time

from linearizability import Operation, find_anomaly
from sessions import Outcome, Session, Violation, brief, outcome_of, require_answers
from workload import Run, Workload

DATABASE = 3


class RegisterHistory:
    """Clients move to a new register every few seconds, which keeps each check short."""

    PERIOD_S = 5

    def __init__(self) -> None:
        self.values = itertools.count()
        self._lock = threading.Lock()
        self._operations: dict[int, list[Operation]] = collections.defaultdict(list)
        self._unchecked: set[int] = set()

    def add(self, register: int, operation: Operation) -> None:
        with self._lock:
            self._operations[register].append(operation)
            self._unchecked.add(register)

    def end_write(self, register: int, write: Operation, outcome: Outcome) -> None:
        with self._lock:
            if outcome is Outcome.APPLIED:
                write.end = time.monotonic()
            elif outcome is Outcome.NOT_APPLIED:
                self._operations[register].remove(write)
            self._unchecked.add(register)

    def check(self) -> None:
        with self._lock:
            while self._unchecked:
                if anomaly := find_anomaly(self._operations[self._unchecked.pop()]):
                    raise Violation(f"the history is not linearizable: {anomaly}")


class SharedRegister(Workload):
    """Writes one value to `width` keys, or reads them. They must act as one atomic register."""

    database = DATABASE

    def __init__(self, run: Run, history: RegisterHistory, width: int, interval_s: float) -> None:
        super().__init__(run, "SET/GET" if width == 1 else "MSET/MGET", interval_s)
        self._history, self._width = history, width

    def step(self) -> None:
        session = self.session()
        register = int(self.run.elapsed_s() / self._history.PERIOD_S)
        keys = [f"register:{self._width}:{register}:{i}" for i in range(self._width)]
        (self._read if self.steps % 2 else self._write)(session, register, keys)

    def probe(self, session: Session) -> None:
        self._history.check()

    def verify(self) -> None:
        with self.lock:
            self._history.check()

    def _write(self, session: Session, register: int, keys: list[str]) -> None:
        value = b"%d" % next(self._history.values)
        write = Operation("write", value, time.monotonic(), where=self.name)
        self._history.add(register, write)
        replies = session.send([("SET" if self._width == 1 else "MSET",
                                 *[word for key in keys for word in (key, value.decode())])])
        self._history.end_write(register, write, outcome_of(replies[0]))
        require_answers(replies)

    def _read(self, session: Session, register: int, keys: list[str]) -> None:
        began_s = time.monotonic()
        values = [session.call("GET", *keys)] if self._width == 1 else session.call("MGET", *keys)
        session.expect(("MGET", *keys), values, values[:1] * self._width)
        self._history.add(register,
                          Operation("read", values[0], began_s, time.monotonic(), self.name))


@dataclasses.dataclass
class Turns:
    """The runs of the rotation script."""

    lock: threading.Lock = dataclasses.field(default_factory=threading.Lock)
    possible: int = 0  # sent and not refused
    highest: int = 0
    acknowledged: set[int] = dataclasses.field(default_factory=set)


class Rotation(Workload):
    """A script rotates a list of many pages and counts its runs. The count determines which
    elements a run moves. Each run takes effect at most once, and after all acknowledged ones."""

    database = DATABASE
    LIST, COUNTER = "{rotation}:list", "{rotation}:turns"
    LENGTH, STRIDE = 2003, 100
    FILL = """
        for i = redis.call('LLEN', KEYS[1]), ARGV[1] - 1 do
          redis.call('LPUSH', KEYS[1], i .. string.rep(' ', 200))
        end"""
    ROTATE = """
        local moved = {}
        for i = 1, ARGV[1] do moved[i] = tonumber(redis.call('RPOPLPUSH', KEYS[1], KEYS[1])) end
        return {redis.call('INCR', KEYS[2]), table.concat(moved, ' ')}"""

    def __init__(self, run: Run, turns: Turns) -> None:
        super().__init__(run, "list script", 0.4)
        self._turns = turns

    def load(self) -> None:
        self.run.retry(self.call, "EVAL", self.FILL, 1, self.LIST, self.LENGTH)

    def step(self) -> None:
        self.rotate(self.session())

    def rotate(self, session: Session) -> None:
        """Any thread may call this."""
        turns = self._turns
        with turns.lock:
            turns.possible += 1
            least = turns.highest + 1
        command = ("EVAL", self.ROTATE, 2, self.LIST, self.COUNTER, self.STRIDE)
        replies = session.send([command])
        with turns.lock:
            if outcome_of(replies[0]) is Outcome.NOT_APPLIED:
                turns.possible -= 1
            turn, moved = require_answers(replies)[0]
            if turn in turns.acknowledged or not least <= turn <= turns.possible:
                raise session.wrong(command, f"turn {turn}",
                                    f"a new turn from {least} to {turns.possible}")
            turns.acknowledged.add(turn)
            turns.highest = max(turns.highest, turn)
        first = (turn - 1) * self.STRIDE
        session.expect(command, moved.split(),
                       [b"%d" % (i % self.LENGTH) for i in range(first, first + self.STRIDE)])


@dataclasses.dataclass
class Grant:
    token: int
    owner: str
    granted_s: float  # no earlier than the lock was taken
    held_until_s: float  # no later than it was released or may have expired


class Locker(Workload):
    """Competes for a lock with a TTL. In the order of their fencing tokens, each grant must come
    after the end of the previous one. Some locks are left to expire. A refusal counts as a step."""

    database = DATABASE
    KEY = "lock"
    TTL_S = 3
    EARLY_S = 1  # a move of slots may shorten a TTL by 0.5 s

    def __init__(self, run: Run, grants: list[Grant]) -> None:
        super().__init__(run, "lock", 0.2)
        self._grants = grants
        self._held: Grant | None = None

    def step(self) -> None:
        session, sent_s = self.session(), time.monotonic()
        held, self._held = self._held, None
        if held and self.random.random() < 0.9:
            expires_s, held.held_until_s = held.held_until_s, min(held.held_until_s, sent_s)
            command = ("SESHAT.CAS", self.KEY, held.token, self.name, "PXAT", 1)
            if (reply := session.call(*command)) is None and time.monotonic() < expires_s:
                raise session.wrong(command, brief(reply), "a revision, since the lock is held")
        elif token := session.call("SESHAT.CAS", self.KEY, 0, self.name, "EX", self.TTL_S):
            self._held = Grant(token, self.name, time.monotonic(),
                               sent_s + self.TTL_S - self.EARLY_S)
            self._grants.append(self._held)

    def probe(self, session: Session) -> None:
        self._check()

    def verify(self) -> None:
        self.run.wait_until(self._is_free, lambda: "the expiration of the lock")
        self._check()

    def _is_free(self) -> bool:
        with self.lock:
            return not self.run.retry(self.call, "EXISTS", self.KEY)

    def _check(self) -> None:
        for one, later in itertools.pairwise(sorted(self._grants, key=lambda each: each.token)):
            if later.token == one.token or later.granted_s < one.held_until_s:
                raise Violation(f"the lock had two owners, or its token fell: {one}, {later}")

"""Workloads that replace their data at a fixed rate, and never use a key or an id again."""

import collections
import threading
import time

from applications import Expiry
from resp_connection import Command, Reply
from sessions import Unavailable, require_answers
from workload import Attempt, Run, Workload

# Each workload writes 0.3 MB a second.
STEPS_PER_S, ITEMS_PER_STEP, ITEM_BYTES = 10, 20, 1500

Dialogue = list[tuple[Command, Reply]]  # commands with their expected replies


def items_of(step: int) -> range:
    """Items are numbered from 1. A negative step has none."""
    return range(max(0, step) * ITEMS_PER_STEP + 1, (step + 1) * ITEMS_PER_STEP + 1)


class Paced(Workload):
    """Keeps each item for `lifetime_s`. A step must be safe to repeat."""

    def __init__(self, run: Run, name: str, lifetime_s: int) -> None:
        super().__init__(run, name, 1 / STEPS_PER_S)
        self.lifetime_s, self.live_steps = lifetime_s, lifetime_s * STEPS_PER_S

    def payload(self, item: int) -> bytes:
        return self.run.noise(ITEM_BYTES, self.database, item)

    def work(self, is_enabled: threading.Event) -> None:
        """After a stall it makes up for at most a second, so that the live set stays constant."""
        due_s = time.monotonic()
        while True:
            due_s = max(due_s + self.interval_s, time.monotonic() - 1)
            self.run.pause(due_s - time.monotonic())
            with self.lock:
                if is_enabled.is_set():
                    began_s = time.monotonic()
                    self.run.retry(self._attempt)
                    self.attempts.append(Attempt(began_s, time.monotonic()))
                    self.steps += 1

    def _attempt(self) -> None:
        try:
            self.step()
        except Unavailable:
            self.retries += 1
            raise

    def _expect(self, dialogue: Dialogue) -> None:
        session = self.session()
        replies = session.run([command for command, _ in dialogue])
        for (command, wanted), reply in zip(dialogue, replies, strict=True):
            session.expect(command, reply, wanted)


class WebSessions(Paced):
    """Keys get a new TTL one step after their creation, and then expire. Most are never read."""

    database = 1

    def __init__(self, run: Run, lifetime_s: int) -> None:
        super().__init__(run, "sessions", lifetime_s)
        # A step, with the earliest and the latest time at which its keys may expire.
        self._expiries: collections.deque[tuple[int, float, float]] = collections.deque(
            maxlen=self.live_steps + 2 * Expiry.LATE_S * STEPS_PER_S)

    def step(self) -> None:
        self._expect([(("SET", f"session:{item}", self.payload(item), "EX", 3600), b"OK")
                      for item in items_of(self.steps)])
        if self.steps > 0:
            self._renew(self.steps - 1)
            self._check(*self.random.choice(self._expiries))

    def verify(self) -> None:
        with self.lock:
            self.run.retry(self._renew, self.steps - 1)
            self.run.wait_until(lambda: int(self.run.retry(self.call, "DBSIZE")) == 0,
                                lambda: "the removal of all expired sessions")

    def _renew(self, step: int) -> None:
        if self._expiries and self._expiries[-1][0] == step:
            return
        earliest_s = time.monotonic() + self.lifetime_s - Expiry.EARLY_S
        self._expect([(("EXPIRE", f"session:{item}", self.lifetime_s), 1)
                      for item in items_of(step)])
        latest_s = time.monotonic() + self.lifetime_s + Expiry.LATE_S
        self._expiries.append((step, earliest_s, latest_s))

    def _check(self, step: int, earliest_s: float, latest_s: float) -> None:
        session, items = self.session(), self.random.sample(items_of(step), 5)
        is_expired = time.monotonic() > latest_s
        commands = [("GET", f"session:{item}") for item in items]
        for item, command, reply in zip(items, commands, session.run(commands), strict=True):
            if reply is not None or time.monotonic() < earliest_s:
                session.expect(command, reply, None if is_expired else self.payload(item))


class Transactional(Paced):
    """Each step is one transaction that also counts the steps, so a retry applies it only once."""

    _last_sent = -1

    def changes(self) -> Dialogue:
        raise NotImplementedError

    def content(self, items: range) -> Dialogue:
        """Reads live items."""
        raise NotImplementedError

    def live_count(self) -> int:
        """The number of items before this step."""
        return min(self.steps, self.live_steps) * ITEMS_PER_STEP

    def step(self) -> None:
        session = self.session()
        applied = int(session.run([("WATCH", "steps"), ("GET", "steps")])[1] or 0)
        is_retry = self._last_sent == self.steps
        if is_retry and applied == self.steps + 1:
            session.call("UNWATCH")
            return
        session.expect(("GET", "steps"), applied, self.steps)
        self._last_sent = self.steps
        dialogue = [*self.changes(), (("INCR", "steps"), self.steps + 1)]
        replies = require_answers([session.transact([command for command, _ in dialogue])])[0]
        if replies is None:
            if is_retry:
                raise Unavailable("an earlier attempt was applied late")
            raise session.wrong(("EXEC",), "nil", "an array, since no other client writes the key")
        for (command, wanted), reply in zip(dialogue, replies, strict=True):
            session.expect(command, reply, wanted)

    def verify(self) -> None:
        with self.lock:
            for step in range(self.steps)[-self.live_steps:]:
                self.run.retry(self._expect, self.content(items_of(step)))


class JobQueue(Transactional):
    """A job is a hash, whose key is in a list of waiting jobs and in a sorted set of deadlines."""

    database = 3

    def __init__(self, run: Run, lifetime_s: int) -> None:
        super().__init__(run, "queue", lifetime_s)

    def changes(self) -> Dialogue:
        dialogue: Dialogue = []
        for length, item in enumerate(items_of(self.steps), self.live_count() + 1):
            job = b"job:%d" % item
            dialogue += [(("HSET", job, "data", self.payload(item), "attempts", 0), 2),
                         (("RPUSH", "waiting", job), length), (("ZADD", "deadlines", item, job), 1)]
        for item in items_of(self.steps - self.live_steps):
            job = b"job:%d" % item
            dialogue += [(("LPOP", "waiting"), job), (("HGET", job, "data"), self.payload(item)),
                         (("ZPOPMIN", "deadlines"), [job, b"%d" % item]), (("DEL", job), 1)]
        return dialogue

    def content(self, items: range) -> Dialogue:
        jobs, end = [b"job:%d" % item for item in items], items_of(self.steps).start
        return [(("LRANGE", "waiting", items[0] - end, items[-1] - end), jobs),
                (("ZRANGEBYSCORE", "deadlines", items[0], items[-1]), jobs),
                (("DBSIZE",), self.live_count() + 3),
                *[(("HGET", f"job:{item}", "data"), self.payload(item)) for item in items]]


class EventStream(Transactional):
    """A trimmed stream. One group reads the newest entries, and one is half a lifetime behind. Each
    step's consumer is new; in the next step it acknowledges its entries and is deleted."""

    database = 4

    def __init__(self, run: Run, lifetime_s: int) -> None:
        super().__init__(run, "stream", lifetime_s)

    def changes(self) -> Dialogue:
        dialogue: Dialogue = [(("XADD", "events", entry_id, *fields), entry_id)
                              for entry_id, fields in self._entries(items_of(self.steps))]
        for group, step in ("prompt", self.steps), ("late", self.steps - self.live_steps // 2):
            if step == 0:
                dialogue.append((("XGROUP", "CREATE", "events", group, 0), b"OK"))
            if step >= 0:
                dialogue.append((("XREADGROUP", "GROUP", group, step, "COUNT", ITEMS_PER_STEP,
                                  "STREAMS", "events", ">"),
                                 [[b"events", self._entries(items_of(step))]]))
            if step > 0:
                dialogue += [(("XACK", "events", group, *items_of(step - 1)), ITEMS_PER_STEP),
                             (("XGROUP", "DELCONSUMER", "events", group, step - 1), 0)]
        return [*dialogue, (("XTRIM", "events", "MAXLEN", self.live_steps * ITEMS_PER_STEP),
                            len(items_of(self.steps - self.live_steps)))]

    def content(self, items: range) -> Dialogue:
        return [(("XRANGE", "events", items[0], items[-1]), self._entries(items)),
                (("XLEN", "events"), self.live_count())]

    def _entries(self, items: range) -> list[Reply]:
        return [[b"%d-0" % item, [b"data", self.payload(item)]] for item in items]

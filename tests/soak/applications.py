"""Workloads whose writes are not idempotent, or that block or depend on time."""

import dataclasses
import time

from resp_connection import Command, Reply, Word
from sessions import Outcome, Session, Violation, brief, outcome_of, require_answers
from workload import REST_S_MAX, Run, Workload


class Counters(Workload):
    """INCR counts exactly once if acknowledged, and at most once if its outcome is unknown."""

    def __init__(self, run: Run, count: int) -> None:
        super().__init__(run, "counters", 0.05)
        self._least = {f"counter:{i}": 100 for i in range(count)}
        self._most = dict(self._least)
        self._backup = self._least, self._most
        self._is_restored = False

    def load(self) -> None:
        commands = [("SET", key, value, "NX") for key, value in self._least.items()]
        self.run.retry(lambda: self.session().run(commands))

    def step(self) -> None:
        session, key = self.session(), f"counter:{self.random.randrange(len(self._least))}"
        reply = session.send([("INCR", key)])[0]
        if outcome_of(reply) is not Outcome.NOT_APPLIED:
            self._most[key] += 1
        require_answers([reply])
        self._least[key] += 1
        self._observe(session, ("INCR", key), key, reply)

    def probe(self, session: Session) -> None:
        with self.lock:
            self._check_all(session)

    def verify(self) -> None:
        with self.lock:
            self.run.retry(lambda: self._check_all(self.session()))

    def key_count(self) -> tuple[int, int]:
        return len(self._least), len(self._least)

    def begin_backup(self) -> None:
        with self.lock:
            self._backup = dict(self._least), {}

    def end_backup(self) -> None:
        with self.lock:
            self._backup[1].update(self._most)

    def restore(self) -> None:
        with self.lock:
            self._least, self._most = self._backup
            self._is_restored = True

    def _check_all(self, session: Session) -> None:
        replies = session.run([("GET", key) for key in self._least])
        for key, reply in zip(self._least, replies, strict=True):
            self._observe(session, ("GET", key), key, reply)
        if self._is_restored:  # no INCR of the former cluster can arrive late
            self._most, self._is_restored = dict(self._least), False

    def _observe(self, session: Session, command: Command, key: str, reply: Reply) -> None:
        if reply is None or not self._least[key] <= int(reply) <= self._most[key]:
            raise session.wrong(command, brief(reply), f"{self._least[key]} to {self._most[key]}")
        self._least[key] = int(reply)


LEDGER_LIBRARY = """#!lua name=ledger
-- If keys[1] is args[1], runs the commands that follow, each after its number of words.
redis.register_function('advance', function(keys, args)
  if (redis.call('GET', keys[1]) or '0') ~= args[1] then return nil end
  local at = 2
  while at <= #args do
    local last = at + tonumber(args[at])
    redis.call(unpack(args, at + 1, last))
    at = last + 1
  end
  return 1
end)"""
READ_SCRIPT = "return {redis.call('GET', KEYS[1]), redis.call('LINDEX', KEYS[2], ARGV[1])}"


class Ledger(Workload):
    """A list, a stream and accounts that change together, in transactions and scripts.

    Their content is a function of the position, the number of records so far: the list and the
    stream hold the latest `length` records, and record r adds r to account r mod 8. Each write
    checks the position first, so it is safe to repeat.
    """

    BATCH = 2000

    def __init__(self, run: Run, length: int, prefix: str = "ledger",
                 interval_s: float = 0.1) -> None:
        super().__init__(run, "ledger", interval_s)
        self.counter = f"{prefix}:position"
        self.recent, self.stream = f"{prefix}:list", f"{prefix}:stream"
        self.accounts = [f"{prefix}:account:{i}" for i in range(8)]
        self.length = length
        self.position = 0  # confirmed
        self.target = 0  # of the latest write, which may not be confirmed yet
        self._backup = 0, 0
        self._is_restored = False

    def record(self, number: int) -> bytes:
        return self.run.noise(100, -1, number, 0, 0, 0)

    def entry(self, number: int) -> Reply:
        return [b"%d-0" % number, [b"record", self.record(number)]]

    def load(self) -> None:
        self.run.retry(self.call, "FUNCTION", "LOAD", "REPLACE", LEDGER_LIBRARY)
        while self.position < self.length:
            self.target = min(self.position + self.BATCH, self.length)
            while self.position < self.target:
                self.run.retry(self._advance_in_transaction)

    def step(self) -> None:
        if self.target == self.position:
            self.target += self.random.randint(1, 10)
        if self.random.random() < 0.5:
            self._advance_in_transaction()
        else:
            self._advance_in_script()
        self._check(self.session())

    def probe(self, session: Session) -> None:
        with self.lock:
            self._check(session)

    def verify(self) -> None:
        with self.lock:
            while self.position < self.target:  # so that no late write moves the window
                self.run.retry(self._advance_in_transaction)
            self.run.retry(lambda: self._check(self.session()))
            for first in range(0, self.length, self.BATCH):
                self.run.retry(self._verify_range, first, min(first + self.BATCH, self.length))

    def key_count(self) -> tuple[int, int]:
        return 3 + len(self.accounts), 3 + len(self.accounts)

    def begin_backup(self) -> None:
        with self.lock:
            self._backup = self.position, self.target

    def end_backup(self) -> None:
        with self.lock:
            self._backup = self._backup[0], self.target

    def restore(self) -> None:
        with self.lock:
            self.position, self.target = self._backup
            self._is_restored = True

    def _changes(self) -> list[Command]:
        numbers = range(self.position + 1, self.target + 1)
        return [("RPUSH", self.recent, *map(self.record, numbers)),
                ("LTRIM", self.recent, -self.length, -1),
                *[("XADD", self.stream, f"{n}-0", "record", self.record(n)) for n in numbers],
                ("XTRIM", self.stream, "MAXLEN", self.length),
                *[("INCRBY", self.accounts[n % 8], sum(range(n, numbers.stop, 8)))
                  for n in numbers[:8]],
                ("SET", self.counter, self.target)]

    def _advance_in_transaction(self) -> None:
        session = self.session()
        self._observe(session, session.run([("WATCH", self.counter), ("GET", self.counter)])[1])
        if self.position == self.target:
            session.call("UNWATCH")
        elif require_answers([session.transact(self._changes())])[0] is not None:
            self.position = self.target

    def _advance_in_script(self) -> None:
        words: list[Word] = [word for each in self._changes() for word in (len(each), *each)]
        keys = [self.counter, self.recent, self.stream, *self.accounts]
        if self.session().call("FCALL", "advance", len(keys), *keys, self.position, *words):
            self.position = self.target

    def _observe(self, session: Session, reply: Reply) -> None:
        position = int(reply or 0)
        if self._is_restored and self.position <= position <= self.target:
            self.target, self._is_restored = position, False
        elif position not in (self.position, self.target):
            raise session.wrong(("GET", self.counter), brief(reply),
                                f"{self.position} or {self.target}")
        self.position = position

    def _check(self, session: Session) -> None:
        index = self.random.randrange(self.length)
        script = ("EVAL_RO", READ_SCRIPT, 2, self.counter, self.recent, index)
        position, record = session.call(*script)
        self._observe(session, position)
        session.expect(script, record, self.record(self.position - self.length + 1 + index))

        reads: list[Command] = [
            ("LLEN", self.recent), ("XLEN", self.stream), ("LINDEX", self.recent, -1),
            ("XRANGE", self.stream, "-", "+", "COUNT", 1), ("MGET", *self.accounts)]
        position, *replies = require_answers(
            [session.transact([("GET", self.counter), *reads])])[0]
        self._observe(session, position)
        last = self.position
        terms = [range(account, last + 1, 8) for account in range(8)]
        wanted = [self.length, self.length, self.record(last), [self.entry(last - self.length + 1)],
                  [b"%d" % (len(each) * (each[0] + each[-1]) // 2) for each in terms]]
        for command, reply, value in zip(reads, replies, wanted, strict=True):
            session.expect(command, reply, value)

    def _verify_range(self, first: int, end: int) -> None:
        session, oldest = self.session(), self.position - self.length + 1
        numbers = range(oldest + first, oldest + end)
        command: Command = ("LRANGE", self.recent, first, end - 1)
        session.expect(command, session.call(*command), [self.record(n) for n in numbers])
        command = ("XRANGE", self.stream, numbers[0], numbers[-1])
        session.expect(command, session.call(*command), [self.entry(n) for n in numbers])


class LedgerFollower(Workload):
    """Blocks in XREAD, and must see every record of the ledger in order."""

    def __init__(self, run: Run, ledger: Ledger) -> None:
        super().__init__(run, "ledger follower", 0.01)
        self._ledger = ledger
        self._last = 0

    def step(self) -> None:
        session, ledger = self.session(), self._ledger
        confirmed = ledger.position
        self._last = self._last or confirmed
        command = ("XREAD", "COUNT", 500, "BLOCK", 1000, "STREAMS", ledger.stream, self._last)
        reply = session.call(*command)
        if reply is None:
            if confirmed > self._last:
                raise session.wrong(command, "nil", f"the entries up to {confirmed}")
            return
        entries = reply[0][1]
        first = int(entries[0][0].partition(b"-")[0])
        if not self._last < first <= max(self._last, ledger.target - ledger.length) + 1:
            raise session.wrong(command, f"entries from {first}", f"from {self._last + 1}")
        session.expect(command, entries, [ledger.entry(first + i) for i in range(len(entries))])
        self._last = first + len(entries) - 1

    def restore(self) -> None:
        with self.lock:
            self._last = 0


class Producer(Workload):
    """Pushes numbered jobs, which blocked consumers move to a second list, and removes them there.

    Both lists together must hold each acknowledged job exactly once, in order.
    """

    database = 2
    BACKLOG_MAX = 1000

    def __init__(self, run: Run, tag: str = "queue", interval_s: float = 0.1) -> None:
        super().__init__(run, "producer", interval_s)
        self.jobs, self.done = f"{{{tag}}}:jobs", f"{{{tag}}}:done"
        self.last_job = 0
        self.delivered: set[int] = set()
        self._required: list[int] = []
        self._optional: set[int] = set()  # pushed or removed with an unknown outcome

    def step(self) -> None:
        self.last_job += 1
        reply = self.session().send([("RPUSH", self.jobs, self.last_job)])[0]
        if outcome_of(reply) is Outcome.APPLIED:
            self._required.append(self.last_job)
        elif outcome_of(reply) is Outcome.UNKNOWN:
            self._optional.add(self.last_job)
        require_answers([reply])
        done = self._check(self.session())
        if done:
            self._required = [job for job in self._required if job not in done]
            self._optional.update(done)
            self.session().run([("LREM", self.done, 1, job) for job in done])
            self._optional.difference_update(done)

    def probe(self, session: Session) -> None:
        with self.lock:
            self._check(session)

    def verify(self) -> None:
        with self.lock:
            self.run.retry(lambda: self._check(self.session()))

    def restore(self) -> None:
        with self.lock:
            self._required, self._optional = [], set(range(1, self.last_job + 1))

    def _check(self, session: Session) -> list[int]:
        """Returns the jobs that are done."""
        reads = [("LRANGE", self.done, 0, -1), ("LRANGE", self.jobs, 0, -1)]
        done, waiting = require_answers([session.transact(reads)])[0]
        jobs = [int(job) for job in done + waiting]
        if (len(set(jobs)) < len(jobs)
                or [job for job in jobs if job not in self._optional] != self._required):
            raise session.wrong(reads[0] + reads[1], str(jobs), str(self._required))
        if len(waiting) > self.BACKLOG_MAX:
            raise Violation(f"{len(waiting)} jobs wait although consumers are blocked on them")
        return jobs[:len(done)]


class Consumer(Workload):
    """Blocks in BLMOVE. No job may reach two consumers."""

    database = Producer.database

    def __init__(self, run: Run, producer: Producer, timeout_s: int) -> None:
        super().__init__(run, f"consumer with timeout {timeout_s}", 0.01)
        self._producer, self._timeout_s = producer, timeout_s
        self.blocked_s_max = max(1.5 * producer.interval_s, REST_S_MAX)
        self.usual_rate_max = 1 / producer.interval_s

    def step(self) -> None:
        session, producer = self.session(), self._producer
        command = ("BLMOVE", producer.jobs, producer.done, "LEFT", "RIGHT", self._timeout_s)
        reply = session.call(*command)
        if reply is None and self._timeout_s:
            return
        if reply is None or int(reply) > producer.last_job or int(reply) in producer.delivered:
            raise session.wrong(command, brief(reply), "a job that no consumer has had")
        producer.delivered.add(int(reply))

    def restore(self) -> None:
        with self.lock:
            self._producer.delivered.clear()


@dataclasses.dataclass
class Cohort:
    """Keys that expire at the same time. They are written once."""

    number: int
    count: int
    expires_at_s: float
    is_acknowledged: bool = False


class Expiry(Workload):
    """Keys must exist until their TTL ends, and then go, even if nobody reads them."""

    database = 1
    # How far a shard's clock may be from ours. Each election can set it back a little.
    EARLY_S, LATE_S = 2, 10

    def __init__(self, run: Run, ttl_max_s: float, mass_count: int) -> None:
        super().__init__(run, "expiry", 0.2)
        self._ttl_max_s, self._mass_count = ttl_max_s, mass_count
        self._cohorts: list[Cohort] = []
        self._last_number = 0
        self._last_in_backup = 0

    def step(self) -> None:
        self._last_number += 1
        count = self._mass_count if self._last_number % 500 == 20 else 20
        cohort = Cohort(self._last_number, count,
                        time.time() + self.random.uniform(0.1, self._ttl_max_s))
        self._cohorts.append(cohort)
        for first in range(0, count, 1000):
            self.session().run([
                ("SET", self._key(cohort, i), i, "PXAT", int(cohort.expires_at_s * 1000))
                for i in range(first, min(first + 1000, count))])
        cohort.is_acknowledged = True
        self._check(self.session(), self.random.choice(self._cohorts))
        for old in [each for each in self._cohorts
                    if each.expires_at_s + self.LATE_S < time.time()][:10]:
            self._check(self.session(), old)
            self._cohorts.remove(old)

    def probe(self, session: Session) -> None:
        with self.lock:
            for cohort in self._cohorts[-20:]:
                self._check(session, cohort)

    def verify(self) -> None:
        def remaining() -> int:
            return int(self.run.retry(self.call, "DBSIZE"))

        with self.lock:
            self.run.wait_until(lambda: remaining() == 0,
                                lambda: f"the removal of {remaining()} expired keys")

    def begin_backup(self) -> None:
        with self.lock:
            self._last_in_backup = self._last_number

    def restore(self) -> None:
        with self.lock:
            for cohort in self._cohorts:
                cohort.is_acknowledged &= cohort.number <= self._last_in_backup

    def _key(self, cohort: Cohort, i: int) -> str:
        return f"expiring:{{{cohort.number}}}:{i}"

    def _check(self, session: Session, cohort: Cohort) -> None:
        i = self.random.randrange(cohort.count)
        command = ("GET", self._key(cohort, i))
        late_s = time.time() - cohort.expires_at_s
        reply = session.call(*command)
        early_s = cohort.expires_at_s - time.time()
        if reply is None:
            if cohort.is_acknowledged and early_s > self.EARLY_S:
                raise session.wrong(command, "nil", f"{i} for another {early_s:.1f} s")
        elif late_s > self.LATE_S:
            raise session.wrong(command, brief(reply), f"nil since {late_s:.1f} s ago")
        else:
            session.expect(command, reply, b"%d" % i)

"""Clients of plain job queues, which they share across nodes.

A job exists only in its queue, and no request is repeated, so a lost reply is a lost job.
"""

import contextlib
import time
from collections.abc import Callable, Sequence

from job_count import ID_BYTES, JobCount
from resp_connection import Command, Reply
from sessions import Outcome, Session, Unavailable, outcome_of, require_answers
from workload import Run, Workload

DATABASE = 6
# Workers poll the first queues, and block on the others. Their slots are far apart.
POLLED, AWAITED = ("polled:1", "polled:2", "polled:3"), ("awaited:1", "awaited:2")
# The weight of each size in bytes. Large jobs are rare, because every replica and the archive
# store each one.
SIZES = {100: 400, 1000: 250, 5000: 250, 20_000: 80, 100 << 10: 15, 1 << 20: 5}

POP_SCRIPT = """
    local jobs = {}
    for i = 1, ARGV[1] do jobs[i] = redis.call('RPOP', KEYS[1]) or nil end
    return jobs"""
IDS_SCRIPT = """
    local ids = {}
    for i = 1, redis.call('LLEN', KEYS[1]) do
      ids[i] = string.sub(redis.call('LINDEX', KEYS[1], i - 1), 1, ARGV[1])
    end
    return ids"""


def queued_ids(session: Session) -> set[int]:
    replies = session.run([("EVAL_RO", IDS_SCRIPT, 1, queue, ID_BYTES)
                           for queue in POLLED + AWAITED])
    return {int(each) for reply in replies for each in reply}


def jobs_in(reply: Reply, queues: Sequence[str]) -> list[bytes]:
    """All strings of a reply, except the names of queues."""
    if isinstance(reply, list):
        return [job for item in reply for job in jobs_in(item, queues)]
    return [reply] if isinstance(reply, bytes) and reply not in map(str.encode, queues) else []


class JobClient(Workload):
    """Each of its methods that take jobs returns how many it got."""

    database = DATABASE

    def __init__(self, run: Run, name: str, interval_s: float, count: JobCount) -> None:
        super().__init__(run, name, interval_s)
        self._count = count

    def random_size(self) -> int:
        return self.random.choices(list(SIZES), list(SIZES.values()))[0]

    def push(self, queues_and_sizes: list[tuple[str, int]]) -> None:
        session = self.session()
        jobs = [self._count.begin_push(*each) for each in queues_and_sizes]
        replies = session.send([("LPUSH", job.queue, self._count.content(job)) for job in jobs])
        for job, reply in zip(jobs, replies, strict=True):
            self._count.end_push(job, outcome_of(reply))
        require_answers(replies)

    def pop(self, queue: str, wanted: int) -> int:
        """In a random way."""
        pops: list[Command] = [("RPOP", queue)] * wanted
        way = self.random.choice(["commands", "commands", "count", "script", "transaction"])
        if way == "commands":
            return self.take([queue], 1, lambda session: session.send(pops))
        if way == "transaction":
            return self.take([queue], wanted, lambda session: [session.transact(pops)])
        command: Command = ("RPOP", queue, wanted)
        if way == "script":
            command = ("EVAL", POP_SCRIPT, 1, queue, wanted)
        return self.take([queue], wanted, lambda session: session.send([command]))

    def take(self, queues: Sequence[str], jobs_per_reply: int,
             send: Callable[[Session], list[Reply]]) -> int:
        session = self.session()
        take = self._count.begin_take(queues, session.endpoint.reply_rule)
        replies = send(session)
        jobs = jobs_in(replies, queues)
        unanswered = sum(outcome_of(reply) is Outcome.UNKNOWN for reply in replies)
        self._count.end_take(take, jobs, unanswered * jobs_per_reply)
        require_answers(replies)
        return len(jobs)


class PollingWorker(JobClient):
    """Pushes jobs, and asks for slightly more than it pushed, so that the queues stay short. It
    also supplies the blocked workers."""

    def __init__(self, run: Run, count: JobCount) -> None:
        super().__init__(run, "polling worker", 0.4, count)

    def step(self) -> None:
        queue, wanted = self.random.choice(POLLED), self.random.choice([1, 1, 3, 5])
        queues = [queue] * max(1, wanted - 1) + [self.random.choice(AWAITED)]
        self.push([(each, self.random_size()) for each in queues])
        self.pop(queue, wanted)

    def verify(self) -> None:
        """Empties the queues, which checks the content of the remaining jobs."""
        with self.lock:
            for queue in POLLED + AWAITED:
                while self.run.retry(self.pop, queue, 10):
                    pass


class BusyWorker(JobClient):
    """Pushes many jobs at once, and takes them in several requests, so that a fault usually finds
    it waiting for jobs. Its caller repeats step() without a rest."""

    BATCH = 100
    BYTES_MAX = 8 << 20  # later jobs are small, so that a fast machine does not fill its disk

    def __init__(self, run: Run, count: JobCount, number: int, queue: str) -> None:
        super().__init__(run, f"busy worker {number}", 0, count)
        self._queue = queue
        self._owed = 0  # how many jobs it has yet to ask for
        self._pushed_bytes = 0

    def step(self) -> None:
        if self._owed > 0:
            wanted = min(self.random.choice([1, 3, 10, 30, self.BATCH]), self._owed)
            self.pop(self._queue, wanted)
            self._owed -= wanted
            return
        has_room = self._pushed_bytes < self.BYTES_MAX
        sizes = [self.random_size() if has_room else min(SIZES) for _ in range(self.BATCH)]
        self._owed, self._pushed_bytes = self.BATCH, self._pushed_bytes + sum(sizes)
        self.push([(self._queue, size) for size in sizes])

    def finish(self) -> None:
        """Takes the rest of its batch, if its node still runs."""
        with contextlib.suppress(Unavailable):
            if self._owed:
                self.pop(self._queue, self._owed)
        while self._sessions:
            self._sessions.popitem()[1].close()


class BlockedWorker(JobClient):
    """Is nearly always blocked. A step has a fixed length, so that its rate does not depend on
    the clients of other nodes, which supply most of its jobs."""

    blocked_s_max = 0.5

    def __init__(self, run: Run, count: JobCount) -> None:
        super().__init__(run, "blocked worker", 0.01, count)

    def step(self) -> None:
        ends_s = time.monotonic() + self.blocked_s_max
        self._block(self.blocked_s_max)
        while (left_s := ends_s - time.monotonic()) > self.interval_s:
            self._block(left_s)

    def rest_s(self, busy_s: float) -> float:
        return self.interval_s

    def _block(self, timeout_s: float) -> None:
        timeout = f"{timeout_s:.3f}"
        queues = self.random.sample(AWAITED, self.random.choice([1, 1, 2]))
        command: Command = ("BRPOP", *queues, timeout)
        wanted = self.random.choice([1, 1, 2])
        if wanted > 1:
            command = ("BLMPOP", timeout, len(queues), *queues, "RIGHT", "COUNT", wanted)
        self.take(queues, wanted, lambda session: session.send([command]))

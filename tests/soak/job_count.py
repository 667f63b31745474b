"""Counts jobs as an application sees them: each is delivered exactly once, or is still queued.

The only excuse for a missing job is a request for jobs that got no answer because its node was
killed, frozen or cut off. It excuses no more jobs than it asked for, and only those that it could
have found in its queues. An excuse that is not needed at the next count is dropped.
"""

import collections
import dataclasses
import math
import threading
import time
from collections.abc import Callable, Iterable, Sequence

from reply_rule import ReplyRule
from sessions import Outcome, Violation, brief
from workload import Run

ID_BYTES = 12  # a job begins with its id


@dataclasses.dataclass
class Job:
    id: int
    queue: str
    size: int
    sent_s: float
    queued_s: float = math.inf  # when it was first known to have entered the queue
    is_delivered: bool = False


@dataclasses.dataclass(eq=False)
class Take:
    """A request for jobs, or a pipeline of them."""

    queues: Sequence[str]
    rule: ReplyRule
    sent_s: float
    # Queues are FIFO, so all jobs that were queued before this time had left when it was sent.
    emptied_s: float

    def could_take(self, job: Job) -> bool:
        return job.queue in self.queues and job.queued_s >= self.emptied_s


class JobCount:
    """Thread-safe. No request is made under its lock."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.delivered = self.excused = self.lost = 0
        self._lock = threading.Lock()
        self._last_id = 0
        self._undelivered: dict[int, Job] = {}
        self._takes: set[Take] = set()  # in flight
        self._excuses: list[Take] = []  # once for each job that it may have taken
        self._emptied_s: dict[str, float] = collections.defaultdict(float)

    def __str__(self) -> str:
        return f"{self.delivered:,} delivered, {self.excused:,} excused, {self.lost:,} lost"

    def content(self, job: Job) -> bytes:
        return b"%0*d" % (ID_BYTES, job.id) + self.run.noise(job.size - ID_BYTES, -2, job.id)

    def begin_push(self, queue: str, size: int) -> Job:
        with self._lock:
            self._last_id += 1
            job = self._undelivered[self._last_id] = Job(self._last_id, queue, size,
                                                         time.monotonic())
            return job

    def end_push(self, job: Job, outcome: Outcome) -> None:
        """A job whose outcome is unknown may be delivered once, or never."""
        with self._lock:
            if outcome is Outcome.APPLIED:
                job.queued_s = min(job.queued_s, time.monotonic())
            elif outcome is Outcome.NOT_APPLIED:
                if job.is_delivered:
                    raise Violation(f"job {job.id} was delivered, although its push was refused")
                self._undelivered.pop(job.id, None)

    def begin_take(self, queues: Sequence[str], rule: ReplyRule) -> Take:
        with self._lock:
            take = Take(queues, rule, time.monotonic(),
                        min(self._emptied_s[queue] for queue in queues))
            self._takes.add(take)
            return take

    def end_take(self, take: Take, contents: Iterable[bytes], unanswered: int) -> None:
        """`unanswered` is the most jobs that its commands with an unknown outcome asked for."""
        with self._lock:
            for content in contents:
                self._deliver(take, content)
            if take.rule.excuses(take.sent_s):
                self._excuses += [take] * unanswered
            self._takes.remove(take)

    def count(self, read_queued_ids: Callable[[], set[int]]) -> list[Job]:
        """Returns the jobs that were lost since the previous count. Clients may keep working.

        Pre: all outages have ended.
        """
        with self._lock:
            excusable = {take for take in self._takes if take.rule.excuses(take.sent_s)}
        self.run.wait_until(lambda: not self._in_flight(excusable),
                            lambda: "the end of the requests for jobs that met an outage")
        began_s = time.monotonic()
        queued = read_queued_ids()
        with self._lock:
            takes = set(self._takes)
            for job in filter(None, map(self._undelivered.get, queued)):
                job.queued_s = min(job.queued_s, time.monotonic())
            absent = [job for job in self._undelivered.values()
                      if job.queued_s < began_s and job.id not in queued]
        self.run.wait_until(
            lambda: all(job.is_delivered for job in absent) or not self._in_flight(takes),
            lambda: "the end of the requests for jobs that were in flight at the count")
        with self._lock:
            return self._settle([job for job in absent if not job.is_delivered])

    def _in_flight(self, takes: set[Take]) -> set[Take]:
        with self._lock:
            return takes & self._takes

    def _deliver(self, take: Take, content: bytes) -> None:
        prefix = content[:ID_BYTES]
        job = self._undelivered.pop(int(prefix), None) if prefix.isdigit() else None
        if not job:
            raise Violation(f"the job {brief(content)} was delivered, but it had left its queue "
                            "before, or its push was refused")
        if job.queue not in take.queues or content != self.content(job):
            raise Violation(f"{take.queues} delivered {brief(content)}; expected {job}")
        job.is_delivered = True
        self.delivered += 1
        self._emptied_s[job.queue] = max(self._emptied_s[job.queue], job.sent_s)

    def _settle(self, missing: list[Job]) -> list[Job]:
        """Gives each job, oldest first, the excuse that is of the least use to the others."""
        excuses, self._excuses = sorted(self._excuses, key=lambda take: len(take.queues)), []
        lost = []
        for job in sorted(missing, key=lambda each: each.queued_s):
            del self._undelivered[job.id]
            if excuse := next((take for take in excuses if take.could_take(job)), None):
                excuses.remove(excuse)
            else:
                lost.append(job)
        self.excused += len(missing) - len(lost)
        self.lost += len(lost)
        return lost

"""What all workloads share: the state of the run, generated values, and the worker thread."""

import collections
import math
import random
import threading
import time
import traceback
from collections.abc import Callable
from typing import NamedTuple, TypeVar

from resp_connection import Reply, Word
from sessions import Endpoint, Session, Unavailable, Violation

T = TypeVar("T")

VALUE_BYTES_MAX = 16 << 20
NOISE_OFFSETS = 32 << 20
RETRY_PAUSE_S = 0.2
REST_S_MAX = 1  # after a slow step
ATTEMPTS_KEPT = 10_000


class Aborted(Exception):
    """The run has failed in another thread, or has ended."""


class Attempt(NamedTuple):
    """One call of Workload.step(), timed by time.monotonic()."""

    began_s: float
    ended_s: float
    error: str = ""


class Run:
    """The state that all threads share."""

    def __init__(self, seed: int, timeout_s: float) -> None:
        self.seed, self.timeout_s = seed, timeout_s
        self.endpoints: list[Endpoint] = []  # open to workers; replaced, never changed in place
        self.sick_node_ids: frozenset[int] = frozenset()  # have a fault, or are about to get one
        self.failure = ""
        self.last_error = ""  # a transient one, for the progress report
        self._ended = threading.Event()
        self._began = time.monotonic()
        self._noise = random.Random(seed).randbytes(NOISE_OFFSETS + VALUE_BYTES_MAX)

    def noise(self, size: int, *identity: int) -> bytes:
        """Incompressible bytes that depend only on the seed and the arguments."""
        offset = hash(identity) % NOISE_OFFSETS
        return self._noise[offset:offset + size]

    def elapsed_s(self) -> float:
        return time.monotonic() - self._began

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(self.elapsed_s()), 60)
        print(f"{minutes:3}:{seconds:02} {text}\n", end="", flush=True)

    def guard(self, name: str, work: Callable[[], object]) -> None:
        """Runs `work`. Its exception fails the run; only the first failure is kept."""
        try:
            work()
        except Aborted:
            pass
        except Violation as violation:
            self.fail(f"{name}: {violation}")
        except Exception:
            self.fail(f"{name}: error in the driver\n{traceback.format_exc()}")

    def fail(self, reason: str) -> None:
        self.failure = self.failure or reason
        self.end()

    def end(self) -> None:
        self._ended.set()

    def pause(self, seconds: float) -> None:
        if self._ended.wait(seconds):
            raise Aborted

    def wait_until(self, condition: Callable[[], T | None], what: Callable[[], str]) -> T:
        deadline = time.monotonic() + self.timeout_s
        while not (value := condition()):
            if time.monotonic() > deadline:
                raise Violation(f"not within {self.timeout_s:.0f} s: {what()}")
            self.pause(RETRY_PAUSE_S)
        return value

    def retry(self, attempt: Callable[..., T], *arguments: object) -> T:
        deadline = time.monotonic() + self.timeout_s
        while True:
            self.pause(0)
            try:
                return attempt(*arguments)
            except Unavailable as error:
                self.last_error = str(error)
                if time.monotonic() > deadline:
                    raise Violation(f"no answer for {self.timeout_s:.0f} s: {error}") from None
            self.pause(RETRY_PAUSE_S)


class Workload:
    """Owns some keys, and the model of them.

    `lock` guards the model. A step makes one attempt and raises Unavailable, so no thread holds the
    lock while it waits for the cluster to return.
    """

    database = 0
    node_id: int | None = None  # the only node that it connects to
    jitter = 0.5  # the share by which the interval varies
    blocked_s_max = 0.0  # how long a step may wait for another workload on a healthy cluster
    usual_rate_max = math.inf  # steps per second, if another workload sets the pace

    def __init__(self, run: Run, name: str, interval_s: float) -> None:
        self.run, self.name, self.interval_s = run, name, interval_s
        self.random = random.Random(f"{run.seed} {name}")
        self.lock = threading.Lock()
        self.steps = 0
        self.retries = 0
        self.last_error = ""
        self.attempts: collections.deque[Attempt] = collections.deque(maxlen=ATTEMPTS_KEPT)
        self._sessions: dict[Endpoint, Session] = {}

    def pin(self, node_id: int) -> None:
        """Makes it a client of one node, with a rate that is steady enough to measure."""
        self.jitter = 0.1
        self.node_id, self.name = node_id, f"{self.name} on {node_id}"
        self.random.seed(f"{self.run.seed} {self.name}")

    def move(self, node_id: int) -> None:
        """Makes a pinned workload a client of the node that has replaced its own."""
        self.node_id, self.name = node_id, f"{self.name.rpartition(' on ')[0]} on {node_id}"

    def load(self) -> None:
        """Writes the initial data. No worker runs yet."""

    def step(self) -> None:
        """Writes or reads a little, and checks the replies. Called with the lock held."""
        raise NotImplementedError

    def probe(self, session: Session) -> None:
        """Checks a sample by point reads through a node that has just started or recovered."""

    def verify(self) -> None:
        """Checks all data. The workers are idle."""

    def key_count(self) -> tuple[int, int]:
        """The least and the most keys that it may have in database 0."""
        return 0, 0

    def begin_backup(self) -> None:
        """Until end_backup(), every state of the model is one that the backup may hold."""

    def end_backup(self) -> None:
        pass

    def restore(self) -> None:
        """Resets the model to the states that the backup may hold. All nodes are down."""

    def close(self) -> None:
        """Ends the processes that it started. The run has ended."""

    def session(self) -> Session:
        """A session with its own node, or else with a random one."""
        endpoints = [each for each in self.run.endpoints if self.node_id in (None, each.node_id)]
        for gone in self._sessions.keys() - endpoints:
            self._sessions.pop(gone).close()
        if not endpoints:
            raise Unavailable("no node is running")
        endpoint = self.random.choice(endpoints)
        if endpoint not in self._sessions:
            self._sessions[endpoint] = Session(endpoint, self.database)
        return self._sessions[endpoint]

    def call(self, *command: Word) -> Reply:
        return self.session().call(*command)

    def rest_s(self, busy_s: float) -> float:
        """After a step. It rests at least as long as it works, to leave CPU to the nodes."""
        interval_s = self.interval_s * self.random.uniform(1 - self.jitter, 1 + self.jitter)
        return max(interval_s, min(busy_s, REST_S_MAX))

    def work(self, is_enabled: threading.Event) -> None:
        """The worker thread."""
        self.run.pause(self.interval_s * self.random.random())
        last_success = time.monotonic()
        while True:
            try:
                with self.lock:
                    # After the lock: a probe holds it while it waits for a recovering node.
                    began = time.monotonic()
                    is_idle = not is_enabled.is_set() or not self.run.endpoints
                    if not is_idle:
                        self.step()
                        self.attempts.append(Attempt(began, time.monotonic()))
                        self.steps += 1
            except Unavailable as error:
                self.attempts.append(Attempt(began, time.monotonic(), str(error)))
                self.retries += 1
                self.last_error = str(error)
                self.run.last_error = f"{self.name}: {error}"
                if time.monotonic() - last_success > self.run.timeout_s:
                    raise Violation(f"no step succeeded for {self.run.timeout_s:.0f} s; "
                                    f"the last error: {error}") from None
                self.run.pause(max(RETRY_PAUSE_S, self.interval_s / 4))
                continue
            self.run.pause(RETRY_PAUSE_S if is_idle else self.rest_s(time.monotonic() - began))
            last_success = time.monotonic()

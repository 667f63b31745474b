"""Workloads that send a message or a job and wait for its delivery: pub/sub and BullMQ."""

import dataclasses
import json
import os
import pathlib
import subprocess
import time

from resp_connection import Reply
from sessions import Session, Unavailable, Violation
from workload import Run, Workload

BULLMQ_PROGRAM = pathlib.Path(__file__).resolve().parents[1] / "clients/bullmq_steps.js"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache"))


class Publisher(Workload):
    """Publishes to one subscriber, which moves between the healthy nodes.

    A message that PUBLISH counts must be the next to arrive. One that it does not count is a
    transient error, because a node that cannot be reached may miss messages.

    A move takes two steps, so that the waits for a login, SUBSCRIBE and PUBLISH do not add up to
    one pause. After an error, only a delivered message is a success.
    """

    MESSAGES_PER_SUBSCRIBER = 50

    def __init__(self, run: Run) -> None:
        super().__init__(run, "pub/sub", 0.1)
        self._subscriber: Session | None = None
        self._channel = b""
        self._number = 0

    def step(self) -> None:
        self._number += 1
        try:
            if not self._subscriber:
                self._publish(self.session(), self._subscribe(self._connect()))
            elif (self._subscriber.endpoint.node_id in self.run.sick_node_ids
                  or self._number % self.MESSAGES_PER_SUBSCRIBER == 0):
                self._unsubscribe()
                self._connect()
            elif not self._channel:
                self._subscribe(self._subscriber)
            else:
                self._publish(self.session(), self._subscriber)
        except Unavailable:
            self._unsubscribe()  # the message may still arrive
            raise

    def _publish(self, session: Session, subscriber: Session) -> None:
        command = (b"PUBLISH", self._channel, b"%d" % self._number)
        if not (receivers := session.call(*command)):
            raise Unavailable(f"PUBLISH missed a subscriber on node {subscriber.endpoint.node_id}")
        session.expect(command, receivers, 1)
        subscriber.expect(command, subscriber.receive(), [b"message", *command[1:]])

    def _connect(self) -> Session:
        healthy = [each for each in self.run.endpoints
                   if each.node_id not in self.run.sick_node_ids]
        self._subscriber = Session(self.random.choice(healthy), self.database)
        self._subscriber.call("PING")
        return self._subscriber

    def _subscribe(self, subscriber: Session) -> Session:
        self._channel = f"channel:{self.node_id}:{self._number}".encode()
        subscriber.call("SUBSCRIBE", self._channel)
        return subscriber

    def _unsubscribe(self) -> None:
        if self._subscriber:
            self._subscriber.close()
        self._subscriber, self._channel = None, b""


class BullMq(Workload):
    """A real BullMQ queue and worker in Node.js. A step adds a job and waits for its result.
    In the end the queue must hold every job once, as completed."""

    database = 4
    REQUEST_S_MAX = 30  # its worker sends requests of its own, whose errors a later step reports

    def __init__(self, run: Run, queue: str) -> None:
        super().__init__(run, "BullMQ", 0.5)
        self._queue = queue
        self._completed = 0
        self._process: subprocess.Popen[bytes] | None = None

    def load(self) -> None:
        endpoint = self.session().endpoint
        tls_files = dataclasses.astuple(endpoint.tls) if endpoint.tls else ()
        self._process = subprocess.Popen(
            ["node", BULLMQ_PROGRAM, endpoint.host, str(endpoint.port), str(self.database),
             self._queue, *tls_files], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules")))
        self.run.retry(self.step)

    def step(self) -> None:
        number = self._completed + 1
        if (result := self._ask(str(number))) != 2 * number:
            raise Violation(f"job {number} has the result {result!r}; expected {2 * number}")
        self._completed = number

    def verify(self) -> None:
        with self.lock:
            self.run.retry(self.step)  # completes a job whose outcome is unknown
            counts = self.run.retry(self._ask, "counts")
            if {state: n for state, n in counts.items() if n} != {"completed": self._completed}:
                raise Violation(f"the queue has {counts}; expected {self._completed} completed")

    def close(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    def _ask(self, request: str) -> Reply:
        assert self._process and self._process.stdin and self._process.stdout
        sent_s = time.monotonic() - self.REQUEST_S_MAX
        os.write(self._process.stdin.fileno(), f"{request}\n".encode())
        if not (line := self._process.stdout.readline()):
            raise Violation(f"Node.js exited with status {self._process.wait()}")
        answer = json.loads(line)
        if "error" in answer:
            if "UNKNOWN outcome" in answer["error"]:
                self.session().endpoint.reply_rule.note_unknown(sent_s,
                                                                f"{self.name}: {answer['error']}")
            raise Unavailable(answer["error"])
        return answer["result"]

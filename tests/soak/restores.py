"""Restores random moments from the archive, and checks each against the times of writes."""

import contextlib
import json
import math
import pathlib
import time
from typing import Any, NamedTuple

from faults import Faults
from node_set import NodeSet
from sessions import Session, Violation, require_answers
from workload import Run, Workload

import cluster
from process_limits import DIES_WITH_PARENT

# If the clock of the system group's leader is wrong, it estimates the time from the others.
ESTIMATE_ERROR_MS_MAX = 1000
UNLISTED_GAP_MS_MAX = 15_000  # the archive must list a longer period with writes and no moment
GAP_SHARE_MAX = 0.1
UNTIMED_GAP_SHARE_MAX = 0.5  # a slow failover leaves a gap, and the faults follow without a pause


def wall_ms() -> int:
    return time.time_ns() // 1_000_000


class TimedWrite(NamedTuple):
    keys: list[int]
    sent_ms: int
    acknowledged_ms: float = math.inf


class TimedWriter(Workload):
    """Write n sets bit n of one key, or of three keys in a transaction."""

    database = 5

    def __init__(self, run: Run, prefix: str) -> None:
        super().__init__(run, "timed writer", interval_s=0.1)
        self.writes: list[TimedWrite] = []
        self._names = [f"{prefix}:{i}" for i in range(16)]

    def step(self) -> None:
        session, names = self.session(), self._names
        keys = self.random.sample(range(len(names)), self.random.choice([1, 3]))
        commands = [("SETBIT", names[key], len(self.writes), 1) for key in keys]
        self.writes.append(TimedWrite(keys, wall_ms()))
        require_answers([session.transact(commands)] if len(keys) > 1 else session.send(commands))
        self.writes[-1] = self.writes[-1]._replace(acknowledged_ms=wall_ms())

    def verify(self) -> None:
        with self.lock:
            self.compare(self.session(), wall_ms() + 1, slack_ms=0)

    def compare(self, session: Session, moment_ms: int, slack_ms: int) -> None:
        values = [each or b"" for each in self.run.retry(session.call, "MGET", *self._names)]
        if wrong := find_wrong_write(self.writes, values, moment_ms, slack_ms):
            raise Violation(f"{self.name}: the data at {moment_ms} {wrong}")


def find_wrong_write(writes: list[TimedWrite], values: list[bytes], moment_ms: int,
                     slack_ms: int) -> str:
    """Why `values` are not the state at that moment; empty if they may be."""
    for number, write in enumerate(writes):
        byte, bit = divmod(number, 8)
        found = {byte < len(values[key]) and values[key][byte] & 0x80 >> bit > 0
                 for key in write.keys}
        if len(found) > 1:
            return f"has half of {write}"
        if True in found and write.sent_ms > moment_ms + slack_ms:
            return f"has {write}, which was sent later"
        if False in found and write.acknowledged_ms < moment_ms - slack_ms:
            return f"lacks {write}, which was acknowledged earlier"
    return ""


class Restores(Faults):
    def __init__(self, nodes: NodeSet, workloads: list[Workload], archive: pathlib.Path,
                 clock_jumps_ms: list[range]) -> None:
        super().__init__(nodes.run, nodes, workloads, calm_s=0)
        self._archive, self._clock_jumps_ms = archive, clock_jumps_ms
        self._first_ms = self._last_ms = 0

    def begin(self) -> None:
        """The moments from now until end() must be restorable."""
        self._wait_until_archived(1)
        self._first_ms = wall_ms()

    def end(self) -> None:
        self._last_ms = wall_ms()
        self._wait_until_archived(self._last_ms)

    def check(self, count: int, is_timed: bool) -> None:
        """The cluster is down."""
        listed = self._ask("archive", "list")["clusters"][0]
        gaps = [range(max(each["after_ms"], self._first_ms), min(each["before_ms"], self._last_ms))
                for each in listed["gaps"]]
        share_max = GAP_SHARE_MAX if is_timed else UNTIMED_GAP_SHARE_MAX
        if sum(map(len, gaps)) > share_max * (self._last_ms - self._first_ms):
            raise Violation(f"too much of the run cannot be restored: {listed['gaps']}")
        distances_ms: list[int] = []
        while len(distances_ms) < count:
            time_ms = self.random.randrange(self._first_ms, self._last_ms)
            if not any(time_ms in gap for gap in gaps):
                distances_ms.append(time_ms - self._restore(time_ms))
        self.run.say(f"  {count} restores match, up to {max(distances_ms, default=0)} ms before "
                     f"the requested times; gaps: {listed['gaps']}")

    def _wait_until_archived(self, time_ms: int) -> None:
        def status() -> Any:
            return (self.nodes.members[0].status() or {}).get("archive", {})

        self.run.wait_until(lambda: (status().get("newest_ms") or 0) >= time_ms,
                            lambda: f"an archive that reaches {time_ms}: {status()}")

    def _restore(self, time_ms: int) -> int:
        """Makes a cluster of one node, and checks it. Returns the moment that it has."""
        node = NodeSet.create(self.nodes)  # on loopback, without faults and without an archive
        node.command = DIES_WITH_PARENT
        node.members = f"{node.id}={node.internal_address}"
        moment_ms: int = self._ask("restore", "--at", time_ms, "--data-dir", node.directory,
                                   "--node-id", node.id, "--initial-members",
                                   node.members)["moment_ms"]
        if moment_ms > time_ms:
            raise Violation(f"a restore to {time_ms} chose the later moment {moment_ms}")
        endpoint, = self.nodes.start([node])
        with contextlib.closing(Session(endpoint, TimedWriter.database)) as session:
            self._compare(session, moment_ms)
            self._compare(session, max(moment_ms, time_ms - UNLISTED_GAP_MS_MAX))
            self.nodes.shards()  # open moves must end,
            self._compare(session, moment_ms)
            self.run.retry(session.call, "FLUSHALL")  # and no lock may stay
        self.nodes.stop([node])
        self.nodes.destroy(node)
        return moment_ms

    def _compare(self, session: Session, moment_ms: int) -> None:
        error_ms = ESTIMATE_ERROR_MS_MAX
        is_estimate = any(jump.start - error_ms <= moment_ms <= jump.stop + error_ms
                          for jump in self._clock_jumps_ms)
        for writer in self.workloads:
            if isinstance(writer, TimedWriter):
                writer.compare(session, moment_ms, error_ms if is_estimate else 0)

    def _ask(self, *arguments: object) -> Any:
        words = [cluster.BINARY, *map(str, arguments), "--from", str(self._archive), "--json"]
        with self._spawn(words) as command:
            output = self._finish(command)
        if command.returncode != 0:
            raise Violation(f"{words} exited with {command.returncode}: {output}")
        return json.loads(output)

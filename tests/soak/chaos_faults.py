"""The faults of a chaos run, and nodes that can have them."""

import contextlib
import dataclasses
import functools
import math
import pathlib
import signal
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from availability import PAUSE_S_MAX
from contention import Rotation
from faults import Faults
from messaging import Publisher
from node_set import NodeSet
from restores import wall_ms
from sessions import TRANSIENT, Session
from workload import Run, Workload

from cluster import Node
from network import Network
from process_limits import DIES_WITH_PARENT, MIB
from releases import counter
from slow_disk import HANG_MS, SlowDisks
from wall_clock import WallClocks

DISK_BYTES_MAX = 10 << 30
FROZEN_LEADER_PAUSE_S_MAX = 1.5  # with one shard
STORM_CLIENTS, STORM_TRANSFERS = 12, 10
MOVED_SLOTS_MAX = 1000
LOW_FREE_BYTES = 500 * MIB

Shard = dict[str, Any]


class FaultyNodeSet(NodeSet):
    """Each node has its own network namespace, disk faults and wall clock."""

    count = 5
    resident_bytes_max = math.inf  # sanitizers need more than the soak test's cap
    transient_errors = (*TRANSIENT, "MISCONF")

    def __init__(self, run: Run, directory: pathlib.Path, environment: dict[str, str],
                 network: Network) -> None:
        super().__init__(run, directory, environment, None, DISK_BYTES_MAX)
        self.network, self.disks, self.clocks = network, SlowDisks(directory), WallClocks(directory)
        self._secret = directory / "secret"
        self._secret.write_text("s" * 32)
        self.archive = directory / "archive"
        (directory / "objects").mkdir()
        self.set_archive_available(True)

    def set_archive_available(self, is_available: bool) -> None:
        """The archive is a link. While it leads to a plain file, every request fails."""
        link = self.directory / "next-archive"
        link.symlink_to("objects" if is_available else self._secret)
        link.replace(self.archive)

    def create(self, join: str | None = None) -> Node:
        node = super().create(join)
        self.network.place(node)
        if self._certificates:
            self._certificates.create("--node", f"{node.internal_host},{node.host}")
            node.tls_flags = self._certificates.flags(node.internal_host)
        node.command = [*node.command, *DIES_WITH_PARENT]
        node.extra += ["--cluster-secret-file", str(self._secret), "--protected-mode", "no",
                       "--archive", str(self.archive)]
        self.disks.attach(node)
        self.clocks.attach(node)
        return node


@dataclasses.dataclass
class Injection:
    """A fault in effect."""

    target: str
    pause_s_max: float | None = PAUSE_S_MAX  # None exempts the fault from the 3 s rule
    began_s: float = dataclasses.field(default_factory=time.monotonic)


class ChaosFaults(Faults):
    """Each fault is a generator: it injects the fault, yields, and ends the fault."""

    nodes: FaultyNodeSet

    def __init__(self, nodes: FaultyNodeSet, workloads: list[Workload], shard_count: int) -> None:
        super().__init__(nodes.run, nodes, workloads, calm_s=0)
        self._is_sharded = shard_count > 1
        self.clock_jumps_ms: list[range] = []  # the times at which a clock was wrong

    def cut_link(self) -> Iterator[Injection]:
        """Both ends count as healthy."""
        one = self._leader()
        other = self._other_than(one.id)
        target = f"{self._describe(one)} and {self._describe(other)}"
        self.nodes.network.cut_link(one, other)
        yield Injection(target)
        self.nodes.network.heal(one)

    def isolate_leader(self) -> Iterator[Injection]:
        network = self.nodes.network
        return self._harm(self._leader(), network.cut_off, network.heal)

    def lose_packets(self, percent: int) -> Iterator[Injection]:
        network = self.nodes.network
        return self._harm(self._leader(), lambda node: network.lose_packets(node, percent),
                          network.heal)

    def harm_disk(self, harm: Callable[[SlowDisks, Node, int], None], amount: int,
                  is_new_leader: bool = False) -> Iterator[Injection]:
        disks = self.nodes.disks
        leader = self._transfer(self._shard()) if is_new_leader else self._leader()
        return self._harm(leader, lambda node: harm(disks, node, amount), disks.heal)

    def low_space(self) -> Iterator[Injection]:
        def fill(disks: SlowDisks, node: Node, free_bytes: int) -> None:
            disks.report_free(node, free_bytes)
            self.run.wait_until(lambda: int(counter(node, "storage_disk_free_bytes")) == free_bytes,
                                lambda: f"node {node.id} to notice the low space")

        return self.harm_disk(fill, LOW_FREE_BYTES)

    def freeze_leader(self) -> Iterator[Injection]:
        return self._harm(self._leader(), self._freeze, Node.resume,
                          PAUSE_S_MAX if self._is_sharded else FROZEN_LEADER_PAUSE_S_MAX)

    def freeze_repeatedly(self) -> Iterator[Injection]:
        """For 1.5 s of every 2."""
        node = self._other_than(self._shards()[1]["leader"])

        def freeze_once() -> None:
            self._freeze(node)
            self.run.pause(1.5)
            node.resume()
            self.run.pause(0.5)

        target = self._declare_sick(node)
        with self._repeating([freeze_once]):
            yield Injection(target)

    def kill(self, is_leader: bool) -> Iterator[Injection]:
        def restart(node: Node) -> None:
            self.run.endpoints = [*self.run.endpoints, *self.nodes.start([node])]

        return self._harm(self._leader() if is_leader else self.random.choice(self.nodes.members),
                          lambda node: self.nodes.stop([node], kill=True), restart)

    def jump_clock(self) -> Iterator[Injection]:
        """The node counts as healthy."""
        node = self._leader()
        seconds = self.random.choice([-1, 1]) * self.random.choice([30, 3600, 8 * 3600])
        target = f"{self._describe(node)} by {seconds:+} s"
        began_ms = wall_ms()
        self.nodes.clocks.shift(node, seconds)
        yield Injection(target)
        self.nodes.clocks.shift(node, 0)
        self.clock_jumps_ms.append(range(began_ms, wall_ms()))

    def archive_outage(self) -> Iterator[Injection]:
        self.nodes.set_archive_available(False)
        yield Injection("all nodes")
        node = self.nodes.members[0]
        self.run.wait_until(lambda: bool((node.status() or {}).get("archive", {}).get("problem")),
                            lambda: "a report of the outage in the status")
        self.nodes.set_archive_available(True)

    def transfer_leader(self) -> Iterator[Injection]:
        shard = self._shard()
        injection = Injection(f"shard {shard['shard_id']} from node {shard['leader']}")
        self._transfer(shard)
        yield injection

    def script_storm(self) -> Iterator[Injection]:
        """Leader changes while scripts run without a break, which saturates the CPU."""
        rotation = next(each for each in self.workloads if isinstance(each, Rotation))
        endpoints = self.run.endpoints
        sessions = [Session(endpoints[i % len(endpoints)], rotation.database)
                    for i in range(STORM_CLIENTS)]
        slot = self.run.retry(sessions[0].call, "CLUSTER", "KEYSLOT", rotation.LIST)
        injection = Injection(f"{STORM_TRANSFERS} leader transfers", pause_s_max=None)
        with self._repeating([functools.partial(rotation.rotate, each) for each in sessions]):
            for _ in range(STORM_TRANSFERS):
                self._transfer(next(each for each in self.nodes.shards() if slot in slots_of(each)))
        for session in sessions:
            session.close()
        yield injection

    def split_and_merge(self) -> Iterator[Injection]:
        largest = max(self.nodes.shards(), key=lambda each: int(each["slot_count"]))["shard_id"]
        injection = Injection(f"shard {largest}")
        with self._split(largest):
            yield injection

    def move_slots(self) -> Iterator[Injection]:
        began_s = time.monotonic()
        with self._several_shards():
            source, target = sorted(self.random.sample(self.nodes.shards(), 2),
                                    key=lambda each: -int(each["slot_count"]))
            count = min(MOVED_SLOTS_MAX, source["slot_count"] // 2)
            slots = slots_of(source)[self.random.randint(0, source["slot_count"] - count):][:count]
            self._change(["shard", "move", source["shard_id"], "--slots", ",".join(map(str, slots)),
                          "--to-shard", target["shard_id"]],
                         lambda: slots[0] in slots_of(self._shards()[target["shard_id"]]))
            yield Injection(f"shard {source['shard_id']} to shard {target['shard_id']}",
                            began_s=began_s)

    def move_replica(self) -> Iterator[Injection]:
        began_s = time.monotonic()
        with self._several_shards():
            shard = self.random.choice([each for each in self.nodes.shards()
                                        if len(each["replicas"]) < self.nodes.count])
            shard_id, source = shard["shard_id"], self.random.choice(shard["replicas"])
            target = self._other_than(*shard["replicas"]).id
            self._change(["shard", "move", shard_id, "--from", source, "--to", target],
                         lambda: target in self._shards()[shard_id]["replicas"])
            yield Injection(f"shard {shard_id} from node {source} to node {target}",
                            began_s=began_s)

    def _harm(self, node: Node, begin: Callable[[Node], object], end: Callable[[Node], None],
              pause_s_max: float = PAUSE_S_MAX) -> Iterator[Injection]:
        injection = Injection(self._declare_sick(node), pause_s_max)
        begin(node)
        yield injection
        end(node)

    def _declare_sick(self, node: Node) -> str:
        """Returns its description, once the subscribers have left it."""
        self.run.sick_node_id = node.id
        self.wait_for_progress([each for each in self.workloads if isinstance(each, Publisher)])
        return self._describe(node)

    def _describe(self, node: Node) -> str:
        led = [str(shard_id) for shard_id, each in self._shards().items()
               if each["leader"] == node.id]
        return f"node {node.id} (leads {','.join(led) or 'nothing'})"

    def _freeze(self, node: Node) -> None:
        node.process.send_signal(signal.SIGSTOP)

    def _shards(self) -> dict[int, Shard]:
        return {each["shard_id"]: each for each in self.nodes.shards(with_empty=True)}

    def _shard(self) -> Shard:
        """Prefers shard 1, whose leader also coordinates the writes across shards."""
        if self.random.random() < 0.5:
            return self._shards()[1]
        return self.random.choice(self.nodes.shards())

    def _leader(self) -> Node:
        return self._node(self._shard()["leader"])

    def _node(self, node_id: int) -> Node:
        return next(node for node in self.nodes.members if node.id == node_id)

    def _other_than(self, *node_ids: int) -> Node:
        return self.random.choice([each for each in self.nodes.members if each.id not in node_ids])

    def _change(self, arguments: list[object], is_done: Callable[[], bool]) -> None:
        self._operate(self.random.choice(self.nodes.members), arguments, is_done)

    def _transfer(self, shard: Shard) -> Node:
        """Returns the new leader. A node that was sick a moment ago may decline."""
        others = [each for each in shard["replicas"] if each != shard["leader"]]
        output = ""

        def attempt() -> Node | None:
            nonlocal output
            node = self._node(self.random.choice(others))
            with self._spawn(node.command_to_ask("leader", "transfer", "--group", shard["shard_id"],
                                                 "--to", node.id)) as command:
                output = self._finish(command)
            return None if command.returncode else node

        return self.run.wait_until(attempt, lambda: f"a leader transfer: {output}")

    def _several_shards(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext() if self._is_sharded else self._split(1)

    @contextlib.contextmanager
    def _split(self, shard_id: int) -> Iterator[None]:
        """Splits a shard, and merges it again afterwards."""
        old = {each["shard_id"] for each in self.nodes.shards()}

        def added() -> list[int]:
            return [each["shard_id"] for each in self.nodes.shards() if each["shard_id"] not in old]

        self._change(["shard", "split", shard_id], lambda: bool(added()))
        self.run.wait_until(added, lambda: "the new shard")
        yield
        while before := added():
            self._change(["shard", "merge", before[0], shard_id], lambda: added() != before)

    @contextlib.contextmanager
    def _repeating(self, actions: list[Callable[[], None]]) -> Iterator[None]:
        """Repeats each action in a thread of its own."""
        is_over = threading.Event()

        def repeat(action: Callable[[], None]) -> None:
            while not is_over.is_set():
                self.run.retry(action)

        threads = [threading.Thread(target=self.run.guard, daemon=True,
                                    args=("fault", functools.partial(repeat, action)))
                   for action in actions]
        for thread in threads:
            thread.start()
        yield
        is_over.set()
        self.run.wait_until(lambda: not any(thread.is_alive() for thread in threads),
                            lambda: "the end of the fault's threads")


def slots_of(shard: Shard) -> list[int]:
    ranges = [each.split("-") for each in shard["slots"].split(",")]
    return [slot for ends in ranges for slot in range(int(ends[0]), int(ends[-1]) + 1)]


FAULTS: dict[str, Callable[[ChaosFaults], Iterator[Injection]]] = {
    "cut-link": ChaosFaults.cut_link,
    "isolate-leader": ChaosFaults.isolate_leader,
    "loss-5": lambda faults: faults.lose_packets(5),
    "loss-20": lambda faults: faults.lose_packets(20),
    "hang-reads": lambda faults: faults.harm_disk(SlowDisks.slow_reads, HANG_MS),
    "slow-reads": lambda faults: faults.harm_disk(SlowDisks.slow_reads, 200),
    "hang-syncs": lambda faults: faults.harm_disk(SlowDisks.slow, HANG_MS),
    "hang-syncs-new-leader":
        lambda faults: faults.harm_disk(SlowDisks.slow, HANG_MS, is_new_leader=True),
    "slow-syncs": lambda faults: faults.harm_disk(SlowDisks.slow, 300),
    "low-space": ChaosFaults.low_space,
    "freeze-leader": ChaosFaults.freeze_leader,
    "freeze-repeatedly": ChaosFaults.freeze_repeatedly,
    "kill-leader": lambda faults: faults.kill(is_leader=True),
    "kill-node": lambda faults: faults.kill(is_leader=False),
    "jump-clock": ChaosFaults.jump_clock,
    "transfer-leader": ChaosFaults.transfer_leader,
    "script-storm": ChaosFaults.script_storm,
    "move-slots": ChaosFaults.move_slots,
    "move-replica": ChaosFaults.move_replica,
    "split-merge": ChaosFaults.split_and_merge,
    "archive-outage": ChaosFaults.archive_outage,
}

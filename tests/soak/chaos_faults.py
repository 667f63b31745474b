"""The faults of a chaos run."""

import contextlib
import dataclasses
import functools
import itertools
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from availability import PAUSE_S_MAX
from chaos_nodes import FaultyNodeSet
from contention import Rotation
from faults import Faults
from job_count import JobCount
from jobs import POLLED, BusyWorker
from messaging import Publisher
from restores import wall_ms
from sessions import Endpoint, Session, Unavailable, Violation
from workload import RETRY_PAUSE_S, Workload

from cluster import Node, slot_of
from process_limits import MIB
from releases import counter
from slow_disk import HANG_MS, SlowDisks

FROZEN_LEADER_PAUSE_S_MAX = 1.5  # with one shard
STORM_CLIENTS, STORM_TRANSFERS = 12, 10
BUSY_WORKERS_PER_NODE = 4
SECOND_FAULT_DELAY_S_MAX = 1  # so that it often meets the election that the first one causes
MOVED_SLOTS_MAX = 1000
LOW_FREE_BYTES = 500 * MIB

Shard = dict[str, Any]


@dataclasses.dataclass
class Injection:
    """A fault in effect."""

    target: str
    pause_s_max: float | None = PAUSE_S_MAX  # None exempts the fault from the 3 s rule
    began_s: float = dataclasses.field(default_factory=time.monotonic)
    is_saturating: bool = False


Fault = Iterator[Injection]


class ChaosFaults(Faults):
    """Each fault is a generator: it injects the fault, yields, and ends the fault."""

    nodes: FaultyNodeSet

    def __init__(self, nodes: FaultyNodeSet, workloads: list[Workload], jobs: JobCount,
                 shard_count: int) -> None:
        super().__init__(nodes.run, nodes, workloads, calm_s=0)
        self._jobs, self._is_sharded = jobs, shard_count > 1
        self._worker_numbers = itertools.count(1)
        self.clock_jumps_ms: list[range] = []  # the times at which a clock was wrong

    def recover(self) -> None:
        """After a fault: returns when all nodes have shown that they are healthy."""
        self.wait_for_progress()
        endpoints = self.run.endpoints
        sick = [each for each in endpoints if each.node_id in self.run.sick_node_ids]
        for endpoint in sick or [self.random.choice(endpoints)]:
            self.probe(endpoint)
        for rule in self.nodes.reply_rules:
            rule.end_outage()
        self.run.sick_node_ids = frozenset()

    def leader(self) -> Node:
        return self._node(self._shard()["leader"])

    def any_node(self) -> Node:
        return self.random.choice(self.nodes.members)

    def cut_link(self) -> Fault:
        """Both ends count as healthy."""
        one = self.leader()
        other = self._other_than(one.id)
        target = f"{self._describe(one)} and {self._describe(other)}"
        self.nodes.cut_link(one, other)
        yield Injection(target)
        self.nodes.heal_links(one)

    def isolate(self, node: Node) -> Fault:
        return self._harm(node, self.nodes.cut_off, self.nodes.heal_links, is_outage=True)

    def lose_packets(self, node: Node, percent: int) -> Fault:
        """Heavy loss counts as an outage, because TCP then often stalls for over 5 s."""
        return self._harm(node, lambda _: self.nodes.lose_packets(node, percent),
                          self.nodes.heal_links, is_outage=percent >= 20)

    def harm_disk(self, node: Node, harm: Callable[[SlowDisks, Node, int], None],
                  amount: int) -> Fault:
        return self._harm(node, lambda _: harm(self.nodes.disks, node, amount),
                          self.nodes.disks.heal)

    def hang_syncs_of_new_leader(self) -> Fault:
        return self.harm_disk(self._transfer(self._shard()), SlowDisks.slow, HANG_MS)

    def low_space(self) -> Fault:
        def fill(disks: SlowDisks, node: Node, free_bytes: int) -> None:
            disks.report_free(node, free_bytes)
            self.run.wait_until(lambda: int(counter(node, "storage_disk_free_bytes")) == free_bytes,
                                lambda: f"node {node.id} to notice the low space")

        return self.harm_disk(self.leader(), fill, LOW_FREE_BYTES)

    def freeze(self, node: Node) -> Fault:
        pause_s_max = PAUSE_S_MAX if self._is_sharded else FROZEN_LEADER_PAUSE_S_MAX
        return self._harm(node, self._freeze, Node.resume, is_outage=True, pause_s_max=pause_s_max)

    def freeze_repeatedly(self) -> Fault:
        """For 1.5 s of every 2."""
        node = self._other_than(self._shards()[1]["leader"])

        def freeze_once() -> None:
            self._freeze(node)
            self.run.pause(1.5)
            node.resume()
            self.run.pause(0.5)

        target = self._declare_sick(node)
        self._endpoint(node).reply_rule.begin_outage()
        with self._repeating([freeze_once]):
            yield Injection(target)

    def kill(self, node: Node) -> Fault:
        def restart(_: Node) -> None:
            self.run.endpoints = [*self.run.endpoints, *self.nodes.start([node])]

        return self._harm(node, lambda _: self.nodes.stop([node], kill=True), restart,
                          is_outage=True)

    def remove(self, node: Node) -> Fault:
        """A new node then joins, and gets its clients."""
        injection = Injection(self._declare_sick(node))
        asked, endpoint = self._other_than(node.id), self._endpoint(node)
        endpoint.reply_rule.may_disconnect = True
        self.nodes.expect_exit(node)
        # A removal is refused while too many nodes seem unreachable, as after another fault.
        self._insist([asked], lambda _: ["node", "remove", node.id], lambda: not node.is_running())
        self.run.wait_until(lambda: not node.is_running(), lambda: f"the exit of node {node.id}")
        if node.process.returncode < 0:
            raise Violation(f"node {node.id} died with status {node.process.returncode} when it "
                            f"was removed:\n{node.log_tail(10)}")
        self.run.endpoints = [each for each in self.run.endpoints if each != endpoint]
        self.nodes.destroy(node)
        yield injection
        new = self.nodes.create(join=asked.internal_address)
        self.run.sick_node_ids |= {new.id}
        self.run.endpoints = [*self.run.endpoints, *self.nodes.start([new])]
        self._insist([asked], lambda _: ["node", "add", new.id, "--wait"])
        for workload in self.workloads:
            if workload.node_id == node.id:
                workload.move(new.id)

    def remove_busy_node(self) -> Fault:
        node = self.any_node()
        with contextlib.ExitStack() as stack:
            with self._busy_workers([node], POLLED):
                injection = stack.enter_context(in_effect(self.remove(node)))
            yield dataclasses.replace(injection, pause_s_max=None)

    def saturate(self) -> Fault:
        with self._busy_workers(self.nodes.members, POLLED):
            yield Injection("all nodes", pause_s_max=None, is_saturating=True)

    def saturate_and_kill_leader(self) -> Fault:
        """The leader is that of the one queue which all busy workers use."""
        queue = self.random.choice(POLLED)
        kill = self.kill(self._node(self._shard_of(queue)["leader"]))
        with self._busy_workers(self.nodes.members, [queue]):
            yield dataclasses.replace(next(kill), pause_s_max=None, is_saturating=True)
        next(kill, None)

    def two_faults(self) -> Fault:
        """The first takes a leader out. So does the second with another node, if every shard then
        keeps a quorum. Otherwise it slows a node down that a quorum needs."""
        stopping: dict[str, Callable[[Node], Fault]] = {
            "kill": self.kill, "freeze": self.freeze, "isolate": self.isolate,
            "hang-syncs": lambda node: self.harm_disk(node, SlowDisks.slow, HANG_MS)}
        slowing: dict[str, Callable[[Node], Fault]] = {
            "loss-5": lambda node: self.lose_packets(node, 5),
            "slow-syncs": lambda node: self.harm_disk(node, SlowDisks.slow, 100)}
        one, shards = self.leader(), list(self._shards().values())
        spare = [each for each in self.nodes.members
                 if each is not one and keeps_quorums(shards, {one.id, each.id})]
        other = self.random.choice(spare) if spare else self._other_than(one.id)
        first_name, first = self.random.choice(list(stopping.items()))
        second_name, second = self.random.choice(list((stopping if spare else slowing).items()))
        faults = first(one), second(other)  # both nodes are declared sick before either is harmed
        with in_effect(faults[0]) as began:
            self.run.pause(self.random.uniform(0, SECOND_FAULT_DELAY_S_MAX))
            with in_effect(faults[1]) as added:
                yield Injection(f"{first_name} {began.target} and {second_name} {added.target}",
                                pause_s_max=None, began_s=began.began_s)

    def jump_clock(self) -> Fault:
        """The node counts as healthy."""
        node = self.leader()
        seconds = self.random.choice([-1, 1]) * self.random.choice([30, 3600, 8 * 3600])
        target = f"{self._describe(node)} by {seconds:+} s"
        began_ms = wall_ms()
        self.nodes.clocks.shift(node, seconds)
        yield Injection(target)
        self.nodes.clocks.shift(node, 0)
        self.clock_jumps_ms.append(range(began_ms, wall_ms()))

    def archive_outage(self) -> Fault:
        self.nodes.set_archive_available(False)
        yield Injection("all nodes")
        node = self.nodes.members[0]
        self.run.wait_until(lambda: bool((node.status() or {}).get("archive", {}).get("problem")),
                            lambda: "a report of the outage in the status")
        self.nodes.set_archive_available(True)

    def transfer_leader(self) -> Fault:
        shard = self._shard()
        injection = Injection(f"shard {shard['shard_id']} from node {shard['leader']}")
        self._transfer(shard)
        yield injection

    def script_storm(self) -> Fault:
        """Leader changes while scripts run without a break, which saturates the CPU."""
        rotation = next(each for each in self.workloads if isinstance(each, Rotation))
        endpoints = self.run.endpoints
        sessions = [Session(endpoints[i % len(endpoints)], rotation.database)
                    for i in range(STORM_CLIENTS)]
        injection = Injection(f"{STORM_TRANSFERS} leader transfers", pause_s_max=None)
        with self._repeating([functools.partial(rotation.rotate, each) for each in sessions]):
            for _ in range(STORM_TRANSFERS):
                self._transfer(self._shard_of(rotation.LIST))
        for session in sessions:
            session.close()
        yield injection

    def split_and_merge(self) -> Fault:
        largest = max(self.nodes.shards(), key=lambda each: int(each["slot_count"]))["shard_id"]
        injection = Injection(f"shard {largest}")
        with self._split(largest):
            yield injection

    def move_slots(self) -> Fault:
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

    def move_replica(self) -> Fault:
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
              is_outage: bool = False, pause_s_max: float = PAUSE_S_MAX) -> Fault:
        """Declares the node sick at once. An outage excuses the node from the reply rule."""
        target = self._declare_sick(node)

        def fault() -> Fault:
            injection = Injection(target, pause_s_max)
            if is_outage:
                self._endpoint(node).reply_rule.begin_outage()
            begin(node)
            yield injection
            end(node)

        return fault()

    def _declare_sick(self, node: Node) -> str:
        """Returns its description, once the subscribers have left it."""
        self.run.sick_node_ids |= {node.id}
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

    def _shard_of(self, key: str) -> Shard:
        return next(each for each in self.nodes.shards() if slot_of(key) in slots_of(each))

    def _endpoint(self, node: Node) -> Endpoint:
        return next(each for each in self.run.endpoints if each.node_id == node.id)

    def _node(self, node_id: int) -> Node:
        return next(node for node in self.nodes.members if node.id == node_id)

    def _other_than(self, *node_ids: int) -> Node:
        return self.random.choice([each for each in self.nodes.members if each.id not in node_ids])

    def _change(self, arguments: list[object], is_done: Callable[[], bool]) -> None:
        self._operate(self.random.choice(self.nodes.members), arguments, is_done)

    def _insist(self, nodes: list[Node], arguments: Callable[[Node], list[object]],
                is_done: Callable[[], bool] = lambda: False) -> Node:
        """Gives an operator's command to random ones of `nodes`, until it succeeds or has taken
        effect. Returns the last node."""
        output = ""

        def attempt() -> Node | None:
            nonlocal output
            node = self.random.choice(nodes)
            with self._spawn(node.command_to_ask(*arguments(node))) as command:
                output = self._finish(command)
            return node if command.returncode == 0 or is_done() else None

        return self.run.wait_until(attempt, lambda: f"{arguments(nodes[0])[:2]}: {output}")

    def _transfer(self, shard: Shard) -> Node:
        """Returns the new leader. A node that was sick a moment ago may decline."""
        return self._insist(
            [self._node(each) for each in shard["replicas"] if each != shard["leader"]],
            lambda node: ["leader", "transfer", "--group", shard["shard_id"], "--to", node.id])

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
    def _busy_workers(self, nodes: list[Node], queues: Sequence[str]) -> Iterator[None]:
        """Saturates the CPU with jobs. Enters when every worker has begun to take jobs."""
        workers = []
        for node in nodes * (1 if self.nodes.is_sanitized else BUSY_WORKERS_PER_NODE):
            number = next(self._worker_numbers)
            workers.append(BusyWorker(self.run, self._jobs, number, queues[number % len(queues)]))
            workers[-1].pin(node.id)

        def step(worker: Workload) -> None:
            worker.step()
            worker.steps += 1

        with self._repeating([functools.partial(step, each) for each in workers]):
            self.run.wait_until(lambda: all(each.steps >= 2 for each in workers),
                                lambda: f"progress of the busy workers: {self.run.last_error}")
            yield
        for worker in workers:
            worker.finish()

    @contextlib.contextmanager
    def _repeating(self, actions: list[Callable[[], None]]) -> Iterator[None]:
        """Repeats each action in a thread of its own."""
        is_over = threading.Event()

        def repeat(action: Callable[[], None]) -> None:
            while not is_over.is_set():
                try:
                    self.run.pause(0)
                    action()
                except Unavailable as error:
                    self.run.last_error = str(error)
                    self.run.pause(RETRY_PAUSE_S)

        threads = [threading.Thread(target=self.run.guard, daemon=True,
                                    args=("fault", functools.partial(repeat, action)))
                   for action in actions]
        for thread in threads:
            thread.start()
        yield
        is_over.set()
        self.run.wait_until(lambda: not any(thread.is_alive() for thread in threads),
                            lambda: "the end of the fault's threads")


def in_effect(fault: Fault) -> contextlib.AbstractContextManager[Injection]:
    return contextlib.contextmanager(lambda: fault)()


def keeps_quorums(shards: list[Shard], stopped_ids: set[int]) -> bool:
    return all(2 * len(stopped_ids.intersection(each["replicas"])) < len(each["replicas"])
               for each in shards)


def slots_of(shard: Shard) -> list[int]:
    ranges = [each.split("-") for each in shard["slots"].split(",")]
    return [slot for ends in ranges for slot in range(int(ends[0]), int(ends[-1]) + 1)]


FAULTS: dict[str, Callable[[ChaosFaults], Fault]] = {
    "cut-link": ChaosFaults.cut_link,
    "isolate-leader": lambda faults: faults.isolate(faults.leader()),
    "loss-5": lambda faults: faults.lose_packets(faults.leader(), 5),
    "loss-20": lambda faults: faults.lose_packets(faults.leader(), 20),
    "hang-reads": lambda faults: faults.harm_disk(faults.leader(), SlowDisks.slow_reads, HANG_MS),
    "slow-reads": lambda faults: faults.harm_disk(faults.leader(), SlowDisks.slow_reads, 200),
    "hang-syncs": lambda faults: faults.harm_disk(faults.leader(), SlowDisks.slow, HANG_MS),
    "hang-syncs-new-leader": ChaosFaults.hang_syncs_of_new_leader,
    "slow-syncs": lambda faults: faults.harm_disk(faults.leader(), SlowDisks.slow, 300),
    "low-space": ChaosFaults.low_space,
    "freeze-leader": lambda faults: faults.freeze(faults.leader()),
    "freeze-repeatedly": ChaosFaults.freeze_repeatedly,
    "kill-leader": lambda faults: faults.kill(faults.leader()),
    "kill-node": lambda faults: faults.kill(faults.any_node()),
    "two-faults": ChaosFaults.two_faults,
    "remove-node": lambda faults: faults.remove(faults.any_node()),
    "remove-busy-node": ChaosFaults.remove_busy_node,
    "saturate": ChaosFaults.saturate,
    "saturate-kill-leader": ChaosFaults.saturate_and_kill_leader,
    "jump-clock": ChaosFaults.jump_clock,
    "transfer-leader": ChaosFaults.transfer_leader,
    "script-storm": ChaosFaults.script_storm,
    "move-slots": ChaosFaults.move_slots,
    "move-replica": ChaosFaults.move_replica,
    "split-merge": ChaosFaults.split_and_merge,
    "archive-outage": ChaosFaults.archive_outage,
}

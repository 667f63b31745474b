"""The faults and operations of a soak run. Each returns with three nodes open to the workers."""

import contextlib
import json
import random
import shutil
import subprocess
from collections.abc import Callable, Iterator

from node_set import NodeSet
from sessions import Endpoint, Session, Violation
from workload import Run, Workload

import cluster
from cluster import Node

# An election can interrupt an operator's command, which then asks to be run again.
ATTEMPTS_MAX = 3


class Faults:
    def __init__(self, run: Run, nodes: NodeSet, workloads: list[Workload],
                 calm_s: float) -> None:
        self.run, self.nodes, self.workloads, self.calm_s = run, nodes, workloads, calm_s
        self.random = random.Random(run.seed)

    def clean_restart(self) -> None:
        self.nodes.stop(self.nodes.members)
        self.start(self.nodes.members)

    def kill_leader(self) -> None:
        leader = self.random.choice(self.nodes.shards())["leader"]
        self._kill_and_start(next(node for node in self.nodes.members if node.id == leader))

    def kill_any_node(self) -> None:
        self._kill_and_start(self.random.choice(self.nodes.members))

    def kill_all_nodes(self) -> None:
        self.nodes.stop(self.nodes.members, kill=True)
        self.start(self.nodes.members)

    def rolling_restart(self) -> None:
        for node in self.nodes.members:
            self.nodes.stop([node])
            self.start([node])

    def split(self) -> None:
        before = self.nodes.shards()
        largest = max(before, key=lambda shard: int(shard["slot_count"]))
        self._operate(self.random.choice(self.nodes.members),
                      ["shard", "split", largest["shard_id"]],
                      is_done=lambda: len(self.nodes.shards()) > len(before))
        if len(self.nodes.shards()) <= len(before):
            raise Violation("`shard split` succeeded, but there is no new shard")

    def replace_node(self) -> None:
        old = self.random.choice(self.nodes.members)
        self.nodes.stop([old], kill=True)
        self.nodes.destroy(old)
        asked = self.nodes.members[0]
        new = self.nodes.create(join=asked.internal_address)
        self.run.say(f"  node {new.id} replaces node {old.id}")

        def member_ids() -> set[int]:
            return {each["node_id"] for each in (asked.status() or {}).get("nodes", [])}

        self.wait_for_progress()
        with self._spawn(asked.command_to_ask("node", "replace", old.id, new.id)) as command:
            self.run.wait_until(lambda: new.id in member_ids() or command.poll() is not None,
                                lambda: f"the admission of node {new.id}")
            if command.poll() and new.id not in member_ids():
                raise Violation(f"`node replace` failed: {self._finish(command)}")
            endpoints = self.nodes.start([new])
            output = self._finish(command)  # the change goes on even if the command gave up
        self.run.wait_until(lambda: member_ids() == {node.id for node in self.nodes.members},
                            lambda: f"the departure of node {old.id}: {output}")
        self.nodes.shards()
        self.open(endpoints)

    def back_up_and_restore(self) -> None:
        """The run continues on the restored cluster."""
        target = self.nodes.directory / "backups"
        for workload in self.workloads:
            workload.begin_backup()
        output = self._operate(self.random.choice(self.nodes.members),
                               ["backup", "--to", target, "--json"], is_done=lambda: False)
        for workload in self.workloads:
            workload.end_backup()
        self.run.say("  backed up; destroying the cluster")
        self.wait_for_progress()  # writes that the restored cluster must not have
        self.nodes.stop(self.nodes.members, kill=True)
        for node in list(self.nodes.members):
            self.nodes.destroy(node)
        for workload in self.workloads:
            workload.restore()

        self.nodes.create_cluster()
        with contextlib.ExitStack() as stack:
            commands = [stack.enter_context(self._spawn(
                [*node.command, cluster.BINARY, "snapshot", "restore", "--from",
                 json.loads(output)["folder"], "--data-dir", str(node.directory), "--node-id",
                 str(node.id), "--initial-members", node.members])) for node in self.nodes.members]
            for command in commands:
                output = self._finish(command)
                if command.returncode != 0:
                    raise Violation(f"`restore` exited with {command.returncode}: {output}")
        shutil.rmtree(target)
        self.run.say("  restored")
        self.start(self.nodes.members)

    def start(self, nodes: list[Node]) -> None:
        self.open(self.nodes.start(nodes))

    def open(self, endpoints: list[Endpoint]) -> None:
        """Point reads come first: a scan opens table files, which hides faults of cold reads."""
        for endpoint in endpoints:
            self.probe(endpoint)
        self.run.endpoints = [*self.run.endpoints, *endpoints]

    def probe(self, endpoint: Endpoint) -> None:
        for workload in self.workloads:
            with contextlib.closing(Session(endpoint, workload.database)) as session:
                try:
                    self.run.retry(workload.probe, session)
                except Violation as violation:
                    raise Violation(f"{workload.name}, after the fault: {violation}") from None

    def wait_for_progress(self, among: list[Workload] | None = None) -> None:
        """Until each frequent workload has begun and completed a step."""
        goals = {each: each.steps + 2 for each in among or self.workloads if each.interval_s < 1}

        def stalled() -> dict[str, str]:
            return {each.name: each.last_error for each, goal in goals.items() if each.steps < goal}

        self.run.wait_until(lambda: not stalled(),
                            lambda: f"progress of these workloads (last errors): {stalled()}")

    def _kill_and_start(self, node: Node) -> None:
        self.run.say(f"  killing node {node.id}")
        self.nodes.stop([node], kill=True)
        self.wait_for_progress()
        self.run.pause(self.random.uniform(0, self.calm_s))
        self.start([node])

    def _operate(self, node: Node, arguments: list[object], is_done: Callable[[], bool]) -> str:
        """Runs an operator's command. `is_done` tells whether a failed one took effect."""
        for _ in range(ATTEMPTS_MAX):
            with self._spawn(node.command_to_ask(*arguments)) as command:
                output = self._finish(command)
            if command.returncode == 0:
                return output
            self.run.say(f"  `{arguments[0]}` exited with {command.returncode}: {output[-500:]}")
            self.wait_for_progress()
            if is_done():
                return output
        raise Violation(f"{arguments} failed {ATTEMPTS_MAX} times: {output}")

    @contextlib.contextmanager
    def _spawn(self, arguments: list[str]) -> Iterator["subprocess.Popen[str]"]:
        with subprocess.Popen(arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True) as command:
            try:
                yield command
            finally:
                command.kill()

    def _finish(self, command: "subprocess.Popen[str]") -> str:
        """Returns the command's output, and its error output too if it failed."""
        def outputs() -> tuple[str, str] | None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return command.communicate(timeout=1)
            return None

        output, errors = self.run.wait_until(outputs, lambda: f"the end of {command.args!r}")
        return output + errors if command.returncode else output

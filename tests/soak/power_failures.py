"""Cuts the power of nodes under load, and checks that every acknowledged write survives.

Half of the failures hit a single node, and half hit all three nodes of a cluster at once, so no
surviving replica can hide a loss. Needs root. Exits with 1 if a write is lost, a transaction is
partial, or a node exits or does not recover; the logs and the disk image are then kept.
"""

import argparse
import contextlib
import dataclasses
import os
import pathlib
import random
import shutil
import signal
import stat
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "process"))

from applications import Counters, Ledger  # noqa: E402
from datasets import Datasets  # noqa: E402
from faults import Faults  # noqa: E402
from harness import SHRUNK_SETTINGS, Harness, create_directory, parse_arguments  # noqa: E402
from loop_disk import DiskError, LoopDisk, isolate_mounts  # noqa: E402
from node_set import NodeSet  # noqa: E402
from registers import Dataset, Registers  # noqa: E402
from sessions import Violation  # noqa: E402
from workload import Run, Workload  # noqa: E402

from cluster import Node  # noqa: E402

IMAGE_BYTES = 4 << 30
SHARDS = 3
TIMEOUT_S = 120
LOAD_S_MAX = 1
AIM_S_MAX = 3  # the power then fails even if the awaited activity has not begun
SETTINGS = SHRUNK_SETTINGS | {
    "SESHAT_SHARDS_COUNT_MIN": str(SHARDS),
    "SESHAT_SNAPSHOTS_LOG_BYTES": "2MiB",
    "SESHAT_STATE_COMPARISON_SECONDS": "1",
    "SESHAT_RAFT_HEARTBEAT_MS": "50",
    "SESHAT_RAFT_ELECTION_TIMEOUT_MIN_MS": "250",
    "SESHAT_RAFT_ELECTION_TIMEOUT_MAX_MS": "500",
}


def state_of(task: pathlib.Path) -> tuple[str, str]:
    """The name and state letter of a process or thread in /proc."""
    name, _, rest = (task / "stat").read_text().partition("(")[2].rpartition(") ")
    return name, rest[0]


def files_being_written(node: Node) -> Iterator[str]:
    for link in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir():
        if link.lstat().st_mode & stat.S_IWUSR:
            yield link.readlink().name


def is_flushing(node: Node) -> bool:
    return any(name.startswith("pending-") for name in files_being_written(node))


def is_compacting(node: Node) -> bool:
    """RocksDB compacts in its threads of low priority."""
    threads = map(state_of, pathlib.Path(f"/proc/{node.process.pid}/task").iterdir())
    return (any(name.removesuffix(".sst").isdigit() for name in files_being_written(node))
            and any(name == "rocksdb:low" and state in "RD" for name, state in threads))


def is_taking_snapshot(node: Node) -> bool:
    return any(name.endswith(".partial") for name in os.listdir(node.directory / "snapshots"))


def is_moving_slots(node: Node) -> bool:
    return any(shard["moving_to"] for shard in node.shards())


ACTIVITIES = {"flush": is_flushing, "compaction": is_compacting, "snapshot": is_taking_snapshot}


class SmallDatasets(Datasets):
    """Small enough to read after every failure. The documents fill the write buffers."""

    def all(self) -> list[Dataset]:
        return [dataclasses.replace(dataset, interval_s=0.02) for dataset in (
            self._strings("document", 500, 20_000), self._strings("paged", 50, 100_000),
            self._short_strings(1000), self._hashes("hash", 200, 5, 40),
            self._large_sorted_set(2000))]


class PoweredNodes(NodeSet):
    """Nodes whose data is on one LoopDisk. Their logs are outside it."""

    def __init__(self, run: Run, disk: LoopDisk, count: int) -> None:
        # The files count twice: by themselves, and as part of the image.
        super().__init__(run, disk.image.parent, SETTINGS, None, 2 * IMAGE_BYTES)
        self.disk, self.count = disk, count
        self._disk_lock = threading.Lock()  # keeps check() off a disk without power

    def create(self, join: str | None = None) -> Node:
        node = super().create(join)
        data = self.disk.mount_point / node.directory.name
        data.mkdir()
        node.directory.symlink_to(data)
        return node

    def launch(self) -> None:
        """Starts all nodes, and does not wait for them."""
        with self._lock:
            self._running = [node.start() for node in self.members]

    def cut_power(self) -> None:
        """Returns with the nodes down and the disk mounted again."""
        with self._disk_lock, self._lock:
            self._running = []
            self._freeze()
            self.disk.cut_power()
            self.run.endpoints = []
            for node in self.members:
                node.kill()
                if node.process.returncode != -signal.SIGKILL:
                    raise self._failure(node, f"died with status {node.process.returncode}")
            self.disk.unmount()
            self.disk.mount()

    def check(self) -> None:
        with self._disk_lock:
            super().check()

    def kill_all(self) -> None:
        super().kill_all()
        with self._disk_lock:
            self.disk.unmount()

    def _freeze(self) -> None:
        """The CPU loses power with the disk: no node may act on the result of an fsync that raced
        with the shutdown. Once the main thread has stopped, no other returns from a system call.
        Node.pause() would also wait for those calls to complete."""
        for node in self.members:
            node.process.send_signal(signal.SIGSTOP)
        deadline = time.monotonic() + TIMEOUT_S
        for node in self.members:
            process = pathlib.Path(f"/proc/{node.process.pid}")
            while node.is_running() and state_of(process)[1] != "T":
                if time.monotonic() > deadline:
                    raise Violation(f"node {node.id} still runs {TIMEOUT_S} s after SIGSTOP")
                self.run.pause(0.0001)


class PowerFailures(Harness):
    nodes: PoweredNodes

    def __init__(self, seed: int, disk: LoopDisk, node_count: int, failure_count: int) -> None:
        run = Run(seed, TIMEOUT_S)
        counters = Counters(run, 100)
        counters.interval_s = 0.001  # so that some write was acknowledged just before the failure
        workloads: list[Workload] = [
            counters, Ledger(run, 200, "across-shards", 0.02), Ledger(run, 200, "{ledger}", 0.02),
            *[Registers(run, dataset) for dataset in SmallDatasets(run, 1).all()]]
        super().__init__(PoweredNodes(run, disk, node_count), workloads, SHARDS)
        self._faults = Faults(run, self.nodes, workloads, calm_s=0)
        self._random = random.Random(f"{seed} {node_count}")
        self._failure_count = failure_count

    def set_up_disk(self) -> None:
        for number in signal.SIGINT, signal.SIGTERM:  # or one could leave a loop device attached
            signal.signal(number, self._interrupt)
        if shutil.disk_usage(self.nodes.directory).free < IMAGE_BYTES:
            raise DiskError(f"less than {IMAGE_BYTES >> 30} GiB is free")
        isolate_mounts()
        self.nodes.disk.create(IMAGE_BYTES)
        self.nodes.disk.mount()

    def inject_faults(self) -> None:
        began_s = self.run.elapsed_s()
        while self.counts.total() < self._failure_count:
            self._workers_enabled.set()
            self._faults.wait_for_progress()
            self._fail_under_load()
            self._workers_enabled.clear()  # a new write could replace a lost one
            while self.counts.total() < self._failure_count and self._random.random() < 0.2:
                self._fail_during_recovery()
            self.run.endpoints = self.nodes.start(self.nodes.members)
            self.verify()
        each_s = (self.run.elapsed_s() - began_s) / self._failure_count
        self.run.say(f"{self._failure_count} power failures, {each_s:.1f} s each")

    def _fail_under_load(self) -> None:
        self.run.pause(self._random.uniform(0, LOAD_S_MAX))
        node = self._random.choice(self.nodes.members)
        aim = self._random.choice(["load", "split or merge", *ACTIVITIES])
        if aim == "split or merge":
            self._fail_while_slots_move(node)
        else:
            self._fail(aim if aim in ACTIVITIES and self._await(ACTIVITIES[aim], node) else "load")

    def _fail_while_slots_move(self, node: Node) -> None:
        shards = sorted(self.nodes.shards(), key=lambda shard: int(shard["slot_count"]))
        ids = [shard["shard_id"] for shard in shards]
        change = ["merge", *ids[:2]] if len(ids) > SHARDS else ["split", ids[-1]]
        with (open(self.nodes.directory / "operator.log", "ab") as log,
              subprocess.Popen(node.command_to_ask("shard", *change), stdout=log,
                               stderr=log) as command):
            try:
                has_begun = self._await(is_moving_slots, node)
                self.run.pause(self._short_delay_s())
                self._fail(change[0] if has_begun and command.poll() is None else "load")
            finally:
                command.kill()

    def _fail_during_recovery(self) -> None:
        def has_opened_data(node: Node) -> bool:
            return "LOCK" in files_being_written(node)

        self.nodes.launch()
        self._await(has_opened_data, self._random.choice(self.nodes.members))
        self.run.pause(self._short_delay_s())
        self._fail("recovery")

    def _short_delay_s(self) -> float:
        """Log-uniform, to reach both the first steps and the last on machines of any speed."""
        return 10 ** self._random.uniform(-2.3, 0)

    def _await(self, is_active: Callable[[Node], bool], node: Node) -> bool:
        deadline = time.monotonic() + AIM_S_MAX
        while time.monotonic() < deadline:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # /proc changes
                if is_active(node):
                    return True
            self.run.pause(0.005)
        return False

    def _fail(self, activity: str) -> None:
        self.phase = f"power failure {self.counts.total() + 1} ({activity})"
        self.nodes.cut_power()
        self.counts[activity] += 1
        self.run.say(self.phase)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=500, help="of power failures (default: 500)")
    options = parse_arguments(parser)
    if options.count < 1:
        parser.error("--count must be at least 1")
    for node_count, count in (1, (options.count + 1) // 2), (3, options.count // 2):
        if count == 0:
            continue
        directory = create_directory(options.directory, "power-")
        disk = LoopDisk(directory / "disk.img", directory / "disk")
        test = PowerFailures(options.seed, disk, node_count, count)
        try:
            test.set_up_disk()
        except (DiskError, OSError) as error:
            disk.unmount()
            shutil.rmtree(directory)
            parser.error(f"cannot set up an ext4 on a loop device: {error}")
        test.run.say(f"seed {options.seed}, {count} power failures, in {directory}")
        if not test.execute() or test.is_interrupted:
            return 1
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    print(f"result: power_failures={options.count}")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""The node processes of a soak run, and the watch over their memory, descriptors and disk."""

import contextlib
import dataclasses
import os
import pathlib
import shutil
import subprocess
import threading
from typing import Any

from sessions import TRANSIENT, Endpoint, TlsFiles, Violation
from workload import Run

from cluster import Node, free_ports
from process_limits import MEMORY_CAP_BYTES, MIB, capped, memory_bytes
from releases import counter
from tls_cluster import Certificates, TlsNode

DESCRIPTORS_MAX = 2000
OTHER_DESCRIPTORS_MAX = 250  # all but table files; the driver has about 30 connections to a node
STOP_TIMEOUT_S = 60


@dataclasses.dataclass
class Usage:
    """Of the node that uses most; the disk is that of all nodes and the backup."""

    resident_bytes: int = 0
    mapped_bytes: int = 0  # what the cap counts
    descriptors: int = 0
    other_descriptors: int = 0
    disk_bytes: int = 0

    def include(self, other: "Usage") -> None:
        for name, value in vars(other).items():
            setattr(self, name, max(getattr(self, name), value))

    def __str__(self) -> str:
        return (f"resident {self.resident_bytes // MIB} MiB, "
                f"mapped {self.mapped_bytes // MIB} MiB, descriptors {self.descriptors} "
                f"({self.other_descriptors} not tables), disk {self.disk_bytes / 1e9:.1f} GB")


def disk_bytes(directory: pathlib.Path) -> int:
    """Counts a file with several hard links once."""
    blocks = {}
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                status = os.stat(os.path.join(folder, name))
                blocks[status.st_ino] = status.st_blocks
    return 512 * sum(blocks.values())


def process_usage(pid: int) -> Usage:
    targets = []
    for link in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            targets.append(os.readlink(link))
    memory = memory_bytes(pid)
    return Usage(memory.get("VmHWM", 0), memory.get("VmData", 0), len(targets),
                 sum(".sst" not in target for target in targets))


class NodeSet:
    """Only the main thread starts and stops nodes."""

    count = 3
    resident_bytes_max: float = MEMORY_CAP_BYTES
    transient_errors: tuple[str, ...] = TRANSIENT

    def __init__(self, run: Run, directory: pathlib.Path, environment: dict[str, str],
                 open_files: int | None, disk_bytes_max: int) -> None:
        self.run, self.directory, self.disk_bytes_max = run, directory, disk_bytes_max
        self.members: list[Node] = []
        self.usage, self.peak = Usage(), Usage()
        self._environment, self._open_files = environment, open_files
        self._created: list[Node] = []
        self._lock = threading.Lock()
        self._running: list[Node] = []  # those that must not exit; guarded by _lock
        self._certificates: Certificates | None = None
        self._client_tls: TlsFiles | None = None

    def require_tls(self) -> None:
        """On all ports of all nodes. Call it before the first node is created."""
        self._certificates = Certificates(self.directory / "certificates")
        self._client_tls = TlsFiles(self._certificates.ca, *self._certificates.pair("app"))

    def create(self, join: str | None = None) -> Node:
        node_id = len(self._created) + 1
        node = TlsNode(node_id, self.directory / f"node-{node_id}", free_ports(3), None, join=join)
        if self._certificates:
            node.use_tls(self._certificates)
        node.command = capped(self._open_files)
        # With fewer replicas than nodes, some nodes lack each shard.
        node.environment.update({"SESHAT_SHARDS_REPLICAS": "3", **self._environment})
        self._created.append(node)
        self.members.append(node)
        return node

    def create_cluster(self) -> None:
        nodes = [self.create() for _ in range(self.count)]
        for node in nodes:
            node.members = ",".join(f"{each.id}={each.internal_address}" for each in nodes)

    def destroy(self, node: Node) -> None:
        """Deletes the data of a node that is down."""
        self.members.remove(node)
        shutil.rmtree(node.directory)

    def start(self, nodes: list[Node]) -> list[Endpoint]:
        """Returns when they are ready. The caller opens them to the workers."""
        for node in nodes:
            node.start()
            with self._lock:
                self._running.append(node)
        for node in nodes:
            self._wait_ready(node)
        return [Endpoint(node.id, node.host, node.client_port, node.process.pid,
                         self.transient_errors, self._client_tls) for node in nodes]

    def stop(self, nodes: list[Node], kill: bool = False) -> None:
        """Requests are in flight when the signal arrives."""
        self.check()
        with self._lock:
            self._running = [node for node in self._running if node not in nodes]
        for node in nodes:
            if kill:
                node.process.kill()
            else:
                node.process.terminate()
        ids = {node.id for node in nodes}
        self.run.endpoints = [each for each in self.run.endpoints if each.node_id not in ids]
        for node in nodes:
            try:
                status = node.process.wait(STOP_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                raise self._failure(node, f"still runs {STOP_TIMEOUT_S} s after a signal") from None
            if status != (-9 if kill else 0):
                raise self._failure(node, f"stopped with status {status}")

    def expect_exit(self, node: Node) -> None:
        """From now on check() ignores the node."""
        with self._lock:
            self._running.remove(node)

    def kill_all(self) -> None:
        with self._lock:
            self._running = []
        for node in self._created:
            if node.is_running():
                node.kill()

    def shards(self, with_empty: bool = False) -> list[dict[str, Any]]:
        """The shards, by default those with slots, once each has a leader and nothing moves."""
        shards: list[dict[str, Any]] = []

        def are_settled() -> bool:
            shards[:] = self._running[0].shards()
            return bool(shards) and all(
                each["leader"] and not each["moving_to"] and each["wanted"] == each["replicas"]
                for each in shards)

        self.run.wait_until(are_settled, lambda: f"shards at rest: {shards}")
        return [each for each in shards if each["slot_count"] or with_empty]

    def check(self) -> None:
        """Raises a Violation if a node has exited or a resource exceeds its bound."""
        usage = Usage(disk_bytes=disk_bytes(self.directory))
        with self._lock:
            for node in self._running:
                if not node.is_running():
                    raise self._failure(node, f"died with status {node.process.returncode}")
                with contextlib.suppress(OSError):  # it is exiting; the next check reports that
                    usage.include(process_usage(node.process.pid))
            self.usage = usage
            self.peak.include(usage)
        for what, value, bound in (
                ("bytes of resident memory", usage.resident_bytes, self.resident_bytes_max),
                ("descriptors", usage.descriptors, DESCRIPTORS_MAX),
                ("descriptors besides tables", usage.other_descriptors, OTHER_DESCRIPTORS_MAX),
                ("bytes of disk", usage.disk_bytes, self.disk_bytes_max)):
            if value > bound:
                raise Violation(f"{value:,} {what} in use; the bound is {bound:,}")

    def wait_for_comparison(self) -> None:
        """Until some replicas compare their state again, which takes writes."""
        def count() -> int:
            return sum(int(counter(node, "state_comparisons_total")) for node in self.members)

        before = count()
        self.run.wait_until(lambda: count() > before, lambda: "a comparison of replicas")

    def check_logs(self) -> None:
        """Nodes keep running if no majority of replicas agrees, and a restart resets metrics."""
        for node in self._created:
            for line in node.log_path.read_text(errors="replace").splitlines():
                if "replicas differ in their state" in line:
                    raise Violation(f"{node.log_path}: {line}")

    def _wait_ready(self, node: Node) -> None:
        self.run.wait_until(node.is_ready, lambda: f"node {node.id} ready: {node.admin('/ready')}")

    def _failure(self, node: Node, what: str) -> Violation:
        return Violation(f"node {node.id} {what}; the end of {node.log_path}:\n{node.log_tail(10)}")

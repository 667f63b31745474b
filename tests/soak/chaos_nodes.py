"""The nodes of a chaos run."""

import math
import mmap
import pathlib
import shutil
import types

from node_set import NodeSet
from reply_rule import ReplyRule
from sessions import TRANSIENT, Endpoint
from workload import Run

import cluster
from cluster import Node
from network import Network
from process_limits import DIES_WITH_PARENT
from slow_disk import SlowDisks
from wall_clock import WallClocks

DISK_BYTES_MAX = 10 << 30

Machine = types.SimpleNamespace  # an id, and what Network.place() sets


def has_sanitizer(binary: str) -> bool:
    with (open(shutil.which(binary) or binary, "rb") as file,
          mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content):
        return any(content.find(symbol) >= 0 for symbol in (b"__tsan_init", b"__asan_init"))


class FaultyNodeSet(NodeSet):
    """Each node has its own network namespace, disk faults and wall clock, and 2 GiB of memory.

    A node that joins gets the namespace and the addresses of the one that has left.
    """

    count = 5
    transient_errors = (*TRANSIENT, "MISCONF")

    def __init__(self, run: Run, directory: pathlib.Path, environment: dict[str, str],
                 network: Network) -> None:
        super().__init__(run, directory, environment, None, DISK_BYTES_MAX)
        self.network, self.disks, self.clocks = network, SlowDisks(directory), WallClocks(directory)
        self.reply_rules: list[ReplyRule] = []  # of every process so far
        self._machines: dict[Node, Machine] = {}
        self._spare_machines: list[Machine] = []
        self.is_sanitized = has_sanitizer(cluster.BINARY)
        if self.is_sanitized:  # a sanitizer maps terabytes
            self.resident_bytes_max = math.inf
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
        machine = self._spare_machines.pop() if self._spare_machines else self._add_machine(node.id)
        self._machines[node] = machine
        for name in "host", "internal_host", "client_port", "internal_port", "admin_port":
            setattr(node, name, getattr(machine, name))
        if self._certificates:
            node.tls_flags = self._certificates.flags(node.internal_host)
        node.command = [*machine.command,
                        *(DIES_WITH_PARENT if self.is_sanitized else node.command)]
        node.extra += ["--cluster-secret-file", str(self._secret), "--protected-mode", "no",
                       "--archive", str(self.archive)]
        self.disks.attach(node)
        self.clocks.attach(node)
        return node

    def destroy(self, node: Node) -> None:
        super().destroy(node)
        if node in self._machines:
            self._spare_machines.append(self._machines.pop(node))

    def start(self, nodes: list[Node]) -> list[Endpoint]:
        endpoints = super().start(nodes)
        self.reply_rules += [each.reply_rule for each in endpoints]
        return endpoints

    def cut_off(self, node: Node) -> None:
        self.network.cut_off(self._machines[node])

    def cut_link(self, one: Node, other: Node) -> None:
        self.network.cut_link(self._machines[one], self._machines[other])

    def lose_packets(self, node: Node, percent: int) -> None:
        self.network.lose_packets(self._machines[node], percent)

    def heal_links(self, node: Node) -> None:
        self.network.heal(self._machines[node])

    def _add_machine(self, number: int) -> Machine:
        machine = Machine(id=number)
        self.network.place(machine)
        if self._certificates:
            self._certificates.create("--node", f"{machine.internal_host},{machine.host}")
        return machine

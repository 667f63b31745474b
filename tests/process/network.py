"""A network for each node, so that nodes can be cut off from each other while clients and
operators reach them all. That is what a switch that breaks does, and SIGSTOP does not.

Each node has a network namespace with two links: one to this machine, and one to a bridge over
which the nodes talk. A link that is cut swallows what is sent; nobody is told.
"""

import os
import pathlib
import re
import socket
import subprocess

import pytest

PORTS = (6379, 7379, 9090)  # each node has all ports for itself
NODES_MAX = 9
NETWORKS_MAX = 28  # at a time on this machine


def reserve_number():
    """(a number that no other test on this machine has, the socket that keeps it so)"""
    for number in range(NETWORKS_MAX):
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0seshat-test-network-{number}")
            return number, reservation
        except OSError:
            reservation.close()
    raise AssertionError(f"{NETWORKS_MAX} networks are in use already")


def ip(*arguments):
    subprocess.run(["ip", *map(str, arguments)], check=True, capture_output=True, text=True)


def remove_network(number):
    """Removes the links and namespaces of `number`, which the caller has reserved."""
    ours = re.compile(rf"s\d+x{number}(n\d|-\d|-bridge)").fullmatch
    for link in filter(ours, (name for _, name in socket.if_nameindex())):
        ip("link", "delete", link)  # with a namespace it goes too, but some time later
    for namespace in filter(ours, [path.name for path in pathlib.Path("/run/netns").glob("*")]):
        ip("netns", "delete", namespace)


class Network:
    """A context manager: leaves no namespace and no link behind."""

    def __init__(self):
        self.number, self.reservation = reserve_number()
        self.tag = f"s{os.getpid()}x{self.number}"
        self.bridge = f"{self.tag}-bridge"
        self.drops = {}  # nftables matches on the bridge, by the set of node ids that they concern

    def __enter__(self):
        try:
            remove_network(self.number)  # that of a killed test would keep the addresses
            ip("netns", "add", self.bridge)
            ip("-n", self.bridge, "link", "add", "bridge", "type", "bridge")
            ip("-n", self.bridge, "link", "set", "bridge", "up")
        except (OSError, subprocess.CalledProcessError) as error:
            self.__exit__()
            pytest.skip(f"needs the right to make network namespaces: {error}")
        return self

    def __exit__(self, *_):
        remove_network(self.number)
        self.reservation.close()

    def place(self, node):
        """Gives `node`, which has not been started, a namespace, addresses and ports."""
        assert node.id <= NODES_MAX
        namespace = f"{self.tag}-{node.id}"
        # 198.18.0.0/15 is for tests of networks: nobody has it.
        subnet = f"198.18.{self.number * NODES_MAX + node.id}"
        ip("netns", "add", namespace)
        ip("-n", namespace, "link", "set", "lo", "up")
        link = f"{self.tag}n{node.id}"
        ip("link", "add", link, "type", "veth", "peer", "name", "clients", "netns", namespace)
        ip("address", "add", f"{subnet}.1/30", "dev", link)
        ip("link", "set", link, "up")
        ip("-n", namespace, "address", "add", f"{subnet}.2/30", "dev", "clients")
        ip("-n", namespace, "link", "set", "clients", "up")
        self.connect(node, namespace)
        ip("-n", namespace, "address", "add", f"198.19.0.{node.id}/24", "dev", "nodes")
        ip("-n", namespace, "link", "set", "nodes", "up")
        node.host, node.internal_host = f"{subnet}.2", f"198.19.0.{node.id}"
        node.client_port, node.internal_port, node.admin_port = PORTS
        node.command = ("ip", "netns", "exec", namespace)

    def connect(self, node, namespace):
        """Adds the device `nodes`, which leads to the other nodes, to the namespace of `node`."""
        ip("-n", self.bridge, "link", "add", f"node-{node.id}", "type", "veth",
           "peer", "name", "nodes", "netns", namespace)
        ip("-n", self.bridge, "link", "set", f"node-{node.id}", "master", "bridge", "up")

    def cut_off(self, node):
        """Nothing passes between `node` and the others; clients reach it as before."""
        ip("-n", self.bridge, "link", "set", f"node-{node.id}", "down")

    def cut_link(self, one, other):
        """Nothing passes between these two nodes; both reach the others as before."""
        self.drops[frozenset([one.id, other.id])] = [
            f"iifname node-{one.id} oifname node-{other.id}",
            f"iifname node-{other.id} oifname node-{one.id}"]
        self._install_drops()

    def lose_packets(self, node, percent):
        """Drops 1 to 100 percent of the packets between `node` and the others, each way."""
        self.drops[frozenset([node.id])] = [
            f"{side} node-{node.id} numgen random mod 100 <= {percent - 1}"
            for side in ("iifname", "oifname")]
        self._install_drops()

    def heal(self, node):
        """Ends all faults of `node` and its links."""
        ip("-n", self.bridge, "link", "set", f"node-{node.id}", "up")
        if self.drops:
            self.drops = {ids: each for ids, each in self.drops.items() if node.id not in ids}
            self._install_drops()

    def _install_drops(self):
        """ARP passes, so that a sender gets no error, as with a fault beyond its router."""
        ip("netns", "exec", self.bridge, "nft", "; ".join([
            "add table bridge faults",
            "add chain bridge faults links { type filter hook forward priority 0; }",
            "flush chain bridge faults links",
            *[f"add rule bridge faults links ether type ip {match} drop"
              for matches in self.drops.values() for match in matches]]))

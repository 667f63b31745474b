"""The delays of a deployment in several zones with network volumes, for servers on one machine."""

import contextlib
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterator, Sequence
from typing import Any

import pytest

from servers import native_program

from cluster import Cluster  # servers.py has set the path
from network import NODES_MAX, Network, ip
from slow_disk import SlowDisks

ROUND_TRIP_US = 1000
SYNC_MS = 1
READ_US = 500


class DelayedNetwork(Network):  # type: ignore[misc]
    """Connects the nodes through native/delay_line.cc. The links to clients have no delay."""

    def place(self, node: Any) -> None:
        super().place(node)
        # `ip netns exec` would hide /sys/fs/cgroup, where the node finds its CPU quota.
        node.command = ("nsenter", f"--net=/run/netns/{node.command[-1]}")

    def connect(self, node: Any, namespace: str) -> None:
        # Large packets make up for the segmentation offload that the device lacks.
        ip("-n", self.bridge, "link", "set", f"node-{node.id}", "netns", namespace,
           "name", "nodes", "mtu", 60_000)


@contextlib.contextmanager
def delayed_network() -> Iterator[DelayedNetwork]:
    with contextlib.ExitStack() as stack:
        try:
            network = stack.enter_context(DelayedNetwork())
        except pytest.skip.Exception as error:
            sys.exit(f"this benchmark {error}")
        # With a high priority, busy servers do not lengthen the delay.
        line = stack.enter_context(subprocess.Popen(
            ["ip", "netns", "exec", network.bridge, "nice", "-n", "-10",
             native_program("delay_line"), str(NODES_MAX), str(ROUND_TRIP_US // 2)],
            stdout=subprocess.PIPE))
        stack.callback(line.kill)
        if not line.stdout or line.stdout.readline() != b"ready\n":
            sys.exit("delay_line did not start; its error is above")
        yield network


def volume_environment(directory: pathlib.Path, server: Any) -> dict[str, str]:
    """The variables that delay the disk of a node or peer. Other servers can share them."""
    disks = SlowDisks(directory)
    disks.slow(server, SYNC_MS)
    disks.slow_uncached_reads(server, READ_US)
    return disks.environment(server)


@contextlib.contextmanager
def started_cluster(directory: pathlib.Path, nodes: int = 3, shards: int = 1, *,
                    has_delays: bool = True, flags: Sequence[str] = (),
                    prefix: Sequence[str] = ()) -> Iterator[Any]:
    """Up to three nodes bootstrap, with `prefix` before their commands, and the others join.
    A single node runs on loopback."""
    secret = directory / "secret"
    secret.touch(mode=0o600)
    secret.write_text(os.urandom(16).hex())
    flags = [*flags, "--cluster-secret-file", str(secret), "--protected-mode", "no"]
    with contextlib.ExitStack() as stack:
        network = stack.enter_context(delayed_network()) if has_delays and nodes > 1 else None
        cluster = Cluster(directory, min(nodes, 3), flags, network, shards)
        volume = volume_environment(directory, cluster.node(1)) if has_delays else {}
        for node in cluster.nodes:
            node.environment.update(volume)
            node.command = (*prefix, *node.command)
        stack.enter_context(cluster)
        for node_id in range(4, nodes + 1):
            cluster.wait_ready([cluster.start_joining(node_id, cluster.node(1), volume)])
        yield cluster

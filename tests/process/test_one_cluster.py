"""Only one node at a time can grant a lock, and every other node sees that grant."""

import socket
import time

import pytest

from cluster import PATIENCE, Cluster, wait_until
from preload import Preload

STOPPED_CLOCK = r"""
#include <time.h>

int clock_gettime(clockid_t clock, struct timespec* time) {
  const int result = REAL(clock_gettime)(clock, time);
  if (clock != CLOCK_BOOTTIME) return result;
  const long ns = time->tv_sec * 1000000000L + time->tv_nsec - control(0);
  *time = (struct timespec){ns / 1000000000L, ns % 1000000000L};
  return result;
}
"""


class StoppedClocks(Preload):
    def __init__(self, directory):
        super().__init__(directory, "stopped_clock", STOPPED_CLOCK)

    def hide(self, node, duration_ns):
        self._set(node, 0, duration_ns)


def refusal_of(node):
    assert node.start().process.wait(30 * PATIENCE) == 2
    return node.log_tail()


@pytest.mark.parametrize("setting", ["initial_members", "join"])
def test_a_node_that_ran_alone_does_not_pose_as_a_member(tmp_path, setting):
    node, absent, _ = Cluster(tmp_path).nodes
    members, node.members = node.members, None
    try:
        wait_until(node.start().is_ready, 30, "it runs alone")
        assert node.client().set("key", "value")
        node.kill()
        if setting == "join":
            node.join = absent.internal_address
        else:
            node.members = members

        assert f"belongs to another cluster than {setting}" in refusal_of(node)

        node.members = node.join = None
        wait_until(node.start().is_ready, 30, "it runs alone again")
        assert node.client().get("key") == b"value"
    finally:
        node.stop()


def test_a_member_does_not_start_with_the_address_of_another_cluster(tmp_path, shared_cluster):
    with Cluster(tmp_path) as cluster:
        node = cluster.node(3)
        node.stop()
        node.members, node.join = None, shared_cluster.node(1).internal_address

        assert "belongs to another cluster than join" in refusal_of(node)


def test_a_cluster_that_has_grown_may_list_all_its_members(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        first = cluster.node(1)
        assert first.ask("node", "add", 2).returncode == 0
        second = cluster.start_joining(2, first)
        assert first.ask("node", "add", 2, "--wait").returncode == 0
        first.kill()
        first.members += f",2={second.internal_address}"

        cluster.wait_ready([first.start()])

        assert first.client().set("key", "value")


def test_a_leader_whose_monotonic_clock_stood_still_serves_no_old_value(tmp_path):
    clocks, cluster = StoppedClocks(tmp_path), Cluster(tmp_path)
    for node in cluster.nodes:
        clocks.attach(node)
    with cluster:
        old = cluster.leader()
        assert old.client().set("lock", "old") and old.client().get("lock") == b"old"
        with socket.create_connection((old.host, old.client_port), 30 * PATIENCE) as reader:
            replies = reader.makefile("rb")
            reader.sendall(b"PING\r\n")
            assert replies.readline() == b"+PONG\r\n"
            old.pause()
            paused_ns = time.monotonic_ns()
            others = cluster.others(old)
            assert cluster.leader(among=others).client().set("lock", "new")
            # Else the old leader may hear of its successor before it reads the request.
            for node in others:
                node.kill()
            reader.sendall(b"GET lock\r\n")
            clocks.hide(old, time.monotonic_ns() - paused_ns)

            old.resume()

            assert replies.readline().startswith(b"-CLUSTERDOWN no leader")

"""A lifetime is a length of time, whatever the nodes' wall clocks show."""

import time

import pytest

from cluster import Cluster, wait_until
from wall_clock import WallClocks

HOUR_S = 3600
LOCK_S = 10  # an election and a restart must fit in, also on a busy machine
TOLERANCE_S = 1


@pytest.fixture
def clocks(tmp_path):
    return WallClocks(tmp_path)


@pytest.fixture
def cluster(tmp_path, clocks):
    running = Cluster(tmp_path)
    for node in running.nodes:
        node.environment.update(clocks.environment(node))
    with running:
        yield running


def take_lock(node):
    """Returns when it was taken, by the test's monotonic clock."""
    before = time.monotonic()
    assert node.client().set("lock", "mine", px=LOCK_S * 1000, nx=True)
    return before


def check_lock(cluster, taken_at, until_s):
    """Every node has the lock, with the time that is left, until so long after it was taken."""
    while time.monotonic() < taken_at + until_s:
        for node in cluster.nodes:
            left_s = node.client().pttl("lock") / 1000
            since_s = time.monotonic() - taken_at
            assert abs(left_s + since_s - LOCK_S) < TOLERANCE_S, f"node {node.id}: {left_s} left"
        time.sleep(0.05)


def check_end(cluster, taken_at):
    check_lock(cluster, taken_at, LOCK_S - TOLERANCE_S)
    for node in cluster.nodes:
        client = node.client()
        wait_until(lambda: client.get("lock") is None, LOCK_S, f"the end of the lock on {node.id}")
    assert abs(time.monotonic() - taken_at - LOCK_S) < TOLERANCE_S


@pytest.mark.parametrize("shift_s", [HOUR_S, -HOUR_S])
def test_a_lock_lasts_while_the_leaders_wall_clock_is_wrong(cluster, clocks, shift_s):
    clocks.shift(cluster.leader(), shift_s)
    check_end(cluster, take_lock(cluster.nodes[0]))


@pytest.mark.parametrize("shift_s", [HOUR_S, -HOUR_S])
def test_a_lock_lasts_when_wall_clocks_jump_and_the_leader_dies(cluster, clocks, shift_s):
    leader = cluster.leader()
    survivors = cluster.others(leader)
    taken_at = take_lock(leader)
    clocks.shift(survivors[0], shift_s)
    leader.kill()
    cluster.leader(among=survivors, deadline_s=3)
    leader.start()
    cluster.wait_ready()
    check_end(cluster, taken_at)


def test_after_an_outage_of_all_nodes_a_lock_has_lost_that_time(cluster, clocks):
    """One wall clock is wrong: the two others know how long it took."""
    taken_at = take_lock(cluster.leader())
    for node in cluster.nodes:
        node.process.kill()
    for node in cluster.nodes:
        node.process.wait()
    clocks.shift(cluster.nodes[0], -HOUR_S)
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready()
    check_end(cluster, taken_at)

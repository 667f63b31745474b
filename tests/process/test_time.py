"""A lifetime is a length of time, whatever the nodes' wall clocks show."""

import time

import pytest

from cluster import Cluster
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
    """Returns the earliest and the latest time at which it may end, by the test's clock."""
    before = time.monotonic()
    assert node.client().set("lock", "mine", px=LOCK_S * 1000, nx=True)
    return before + LOCK_S - TOLERANCE_S, time.monotonic() + LOCK_S + TOLERANCE_S


def has_lock(node, earliest, latest):
    """Checks the answer against all times between the request and its reply."""
    before = time.monotonic()
    left_ms = node.client().pttl("lock")
    after = time.monotonic()
    if left_ms == -2:
        assert after > earliest, f"node {node.id}: the lock ended early"
        return False
    assert earliest - after < left_ms / 1000 < latest - before, f"node {node.id}"
    return True


def check_end(cluster, ends):
    while [node for node in cluster.nodes if has_lock(node, *ends)]:
        time.sleep(0.05)


@pytest.mark.parametrize("shift_s", [HOUR_S, -HOUR_S])
def test_a_lock_lasts_while_the_leaders_wall_clock_is_wrong(cluster, clocks, shift_s):
    clocks.shift(cluster.leader(), shift_s)
    check_end(cluster, take_lock(cluster.nodes[0]))


@pytest.mark.parametrize("shift_s", [HOUR_S, -HOUR_S])
def test_a_lock_lasts_when_wall_clocks_jump_and_the_leader_dies(cluster, clocks, shift_s):
    leader = cluster.leader()
    survivors = cluster.others(leader)
    ends = take_lock(leader)
    clocks.shift(survivors[0], shift_s)
    leader.kill()
    cluster.leader(among=survivors)
    leader.start()
    cluster.wait_ready()
    check_end(cluster, ends)


def test_after_an_outage_of_all_nodes_a_lock_has_lost_that_time(cluster, clocks):
    """One wall clock is wrong: the two others know how long it took."""
    ends = take_lock(cluster.leader())
    for node in cluster.nodes:
        node.process.kill()
    for node in cluster.nodes:
        node.process.wait()
    time.sleep(2 * TOLERANCE_S)  # the outage
    wrong, *right = cluster.nodes
    clocks.shift(wrong, -HOUR_S)
    # Two clocks that disagree wait only a second for the third; see group_time_test.cc.
    for node in right:
        node.start()
    cluster.leader(among=right)
    wrong.start()
    cluster.wait_ready()
    check_end(cluster, ends)

"""A job never goes to a blocked client whose node is gone, however the node went."""

import re

import pytest

from cluster import Cluster, seshat, wait_until
from test_backup import ACCEPT, back_up, restored, succeeds
from test_blocking import Waiter, wait_blocked

# With three shards, these are in different ones.
QUEUES = ["b", "c", "a"]


def queued(node):
    """The clients of all nodes that wait in this node's replicas."""
    return int(float(re.search(r"^shard_blocked_clients\S* (\S+)", node.metrics(), re.M)[1]))


def block(node):
    """A client for each queue, and one for all of them."""
    waiters = [Waiter(node, "BLPOP", queue, 0) for queue in QUEUES]
    waiters.append(Waiter(node, "BLPOP", *QUEUES, 0))
    wait_blocked(node, len(waiters))
    return waiters


def assert_jobs_stay(node):
    """Also that nothing is left in front of the next client."""
    client = node.client()
    for queue in QUEUES:
        client.rpush(queue, "job")
        assert client.lpop(queue) == b"job"
        waiter = Waiter(node, "BLPOP", queue, 0)
        wait_blocked(node, 1)
        client.rpush(queue, "next")
        wait_until(waiter.done, 10, f"a client served from {queue}")
        assert waiter.reply == (queue.encode(), b"next")


def wait_for_empty_queues(nodes):
    wait_until(lambda: not any(queued(node) for node in nodes), 20, "no client in any queue")


def block_and_kill(cluster, node):
    """The gauge lags. Once it has risen on three replicas, its return to 0 can be trusted."""
    wait_for_empty_queues(cluster.nodes)
    block(node)
    wait_until(lambda: sum(map(queued, cluster.nodes)) >= 3 * len(QUEUES), 10, "the gauge rises")
    node.kill()


@pytest.mark.parametrize("shards", [1, 3])
def test_a_node_stops_restarts_is_drained_and_dies(tmp_path, shards):
    with Cluster(tmp_path, count=4, shards=shards) as cluster:
        first, _, third, last = cluster.nodes

        block(last)
        assert last.stop() == 0
        assert_jobs_stay(first)
        last.start()
        cluster.wait_ready()

        block_and_kill(cluster, last)
        last.start()
        cluster.wait_ready()
        wait_for_empty_queues(cluster.nodes)
        assert_jobs_stay(first)

        waiters = block(last)
        succeeds(first.ask("node", "drain", last.id))
        assert_jobs_stay(first)
        wait_until(lambda: all(each.done() for each in waiters), 10, "the clients are let go")
        assert all(each.error is not None for each in waiters)
        cluster.forget(last)

        block_and_kill(cluster, third)
        cluster.forget(third)
        wait_for_empty_queues(cluster.nodes)
        assert_jobs_stay(first)


def test_the_only_node_crashes_or_is_restored(tmp_path):
    with Cluster(tmp_path, count=1, shards=2) as cluster:
        node = cluster.node(1)
        block(node)
        backup = back_up(node, tmp_path)
        node.kill()
        node.start()
        cluster.wait_ready()
        assert_jobs_stay(node)

    with restored(backup, tmp_path / "new", 1) as cluster:
        assert_jobs_stay(cluster.node(1))


def test_the_clients_of_nodes_that_a_new_cluster_lacks_are_dropped(tmp_path):
    with Cluster(tmp_path) as cluster:
        survivor = cluster.node(1)
        block(cluster.node(3))
        wait_until(lambda: queued(survivor) == len(QUEUES) + 1, 10, "the clients are replicated")
        backup = back_up(survivor, tmp_path)
        for node in cluster.nodes:
            node.kill()

        succeeds(seshat("recover", "--data-dir", survivor.directory, *ACCEPT))
        survivor.members = None
        survivor.start()
        cluster.wait_ready([survivor])
        assert_jobs_stay(survivor)

    with restored(backup, tmp_path / "new", 1) as cluster:
        assert_jobs_stay(cluster.node(1))

"""Fencing tokens rise through every way in which data reaches another cluster."""

import shutil

import pytest

from cluster import Cluster, Node, free_ports, seshat, wait_until
from test_backup import back_up, restored, succeeds

ACROSS_SHARDS = "redis.call('SET', 'a', 1) redis.call('SET', 'b', 1) return 1"


def next_token(client, lock="lock"):
    client.set(lock, "owner")
    return client.execute_command("SESHAT.GETV", lock)[1]


@pytest.fixture(scope="module")
def lost(tmp_path_factory):
    """A backup and a data directory, and the last token, which is far ahead of both."""
    directory = tmp_path_factory.mktemp("lost")
    with Cluster(directory, shards=2) as cluster:
        client = cluster.node(1).client()
        next_token(client)
        backup = back_up(cluster.node(1), directory / "backups")
        cluster.node(3).stop()
        client.pipeline(transaction=False).mset({"a": 1, "b": 1}).execute()
        return backup, cluster.node(3).directory, max(next_token(client) for _ in range(200))


@pytest.mark.parametrize("count", [1, 3])
def test_after_a_restore_of_a_backup(lost, tmp_path, count):
    backup, _, last = lost
    with restored(backup, tmp_path, count) as cluster:
        client = cluster.node(1).client()
        client.eval(ACROSS_SHARDS, 0)

        assert client.execute_command("SESHAT.GETV", "a")[1] > last
        assert last < next_token(client) < 2 ** 53


def test_after_the_recovery_of_a_node_that_was_behind(lost, tmp_path):
    _, directory, last = lost
    node = Node(3, tmp_path / "survivor", free_ports(3), None)
    shutil.copytree(directory, node.directory)
    succeeds(seshat("recover", "--data-dir", node.directory, "--accept-data-loss",
                    "--accept-partial-transactions"))
    node.start()
    try:
        wait_until(node.is_ready, 30, "the survivor")
        assert next_token(node.client()) > last
    finally:
        node.stop()


@pytest.mark.parametrize("shards", [1, 3])
def test_after_a_restore_of_keys_into_an_older_cluster(tmp_path, tmp_path_factory, shards):
    with Cluster(tmp_path, 1, shards=shards) as cluster:
        node = cluster.node(1)
        locks = [f"lock{i}" for i in range(20)]
        node.client().delete(*locks)
        with Cluster(tmp_path_factory.mktemp("source"), 1) as source:
            source.node(1).client().set("data", 1)
            backup = back_up(source.node(1), tmp_path / "backups")
            last = next_token(source.node(1).client())
        succeeds(seshat("restore", "--from", backup, "--work-dir", tmp_path / "work",
                        "--to", f"redis://{node.host}:{node.client_port}"))

        assert min(next_token(node.client(), lock) for lock in locks) > last

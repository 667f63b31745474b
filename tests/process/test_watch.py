"""WATCH and other commands with very many keys."""

import pytest
import redis

from cluster import Cluster


@pytest.fixture(name="node", scope="module", params=[1, 2], ids=["one shard", "two shards"])
def follower(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("watch"), shards=request.param) as cluster:
        yield cluster.others(cluster.leader())[0]


def watching(node, keys):
    transaction = node.client().pipeline()
    transaction.watch(*keys)
    transaction.multi()
    return transaction.set("ran", "yes")


@pytest.mark.parametrize("count", [257, 40_000])
def test_exec_runs_with_many_absent_keys_beside_other_writes(node, count):
    early = watching(node, ["early"])
    large = watching(node, [f"absent-{i}" for i in range(count)])

    node.client().mset({f"other-{count}-{i}": "v" for i in range(1000)})

    assert large.execute() == [True]
    assert early.execute() == [True]


def test_one_of_many_absent_keys_that_came_and_went_is_a_conflict(node):
    keys = [f"absent-{i}" for i in range(1000)]
    transaction = watching(node, keys)

    node.client().mset({keys[500]: "v", "a": "v", "b": "v"})
    node.client().flushall()
    later = watching(node, keys)

    with pytest.raises(redis.WatchError):
        transaction.execute()
    assert later.execute() == [True]


def test_exec_aborts_after_a_watch_of_too_many_keys(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        client = cluster.nodes[0].client(single_connection_client=True)
        client.execute_command("WATCH", *range(250_000))

        with pytest.raises(redis.ResponseError, match="at most 250000 keys"):
            client.execute_command("WATCH", "one more")
        client.execute_command("MULTI")
        with pytest.raises(redis.exceptions.ExecAbortError):
            client.execute_command("EXEC")


def test_an_overlap_is_found_among_many_tracking_prefixes(node):
    words = [word for i in range(40_000) for word in ("PREFIX", f"{i}:")]

    with pytest.raises(redis.ResponseError, match="'39999:' overlaps with another .* '39999:x'"):
        node.client().execute_command("CLIENT", "TRACKING", "ON", "BCAST", *words,
                                      "PREFIX", "39999:x")

"""Large values and flushed databases are detached at once, and their rows are removed later."""

import itertools
import json
import re

from cluster import Cluster, seshat, wait_until
from snapshots import inspect

# A string that is written this far out counts as a large tree, but has only one page.
CREATE = "for i = 1, ARGV[1] do redis.call('SETRANGE', KEYS[1] .. i, 5242880, 'v') end"
CHURN = ("for i = 1, ARGV[1] do redis.call('SETRANGE', KEYS[1], 5242880, 'v') "
         "redis.call('UNLINK', KEYS[1]) end")
TAGS = ["{a}", "{b}"]  # in the upper and the lower half of the slots


def succeeds(result):
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def flush(node, keys):
    """Leaves one key in each of two databases and halves of the slots, and much garbage."""
    node.client(db=1).mset(dict.fromkeys(TAGS, "kept"))
    for tag in TAGS:
        node.client().eval(CREATE, 1, tag, keys)
    node.client().pipeline().flushdb().mset(dict.fromkeys(TAGS, "new")).execute()


def assert_only_live_keys(node):
    assert sorted(node.client().keys()) == [b"{a}", b"{b}"]
    assert [node.client().get(key) for key in ("{a}", "{a}1", "{b}1")] == [b"new", None, None]
    assert node.client(db=1).mget(TAGS) == [b"kept"] * 2


def collected(node):
    """How many objects the node has removed since it started, once none is left."""
    assert_only_live_keys(node)
    wait_until(lambda: node.client().info("memory")["lazyfree_pending_objects"] == 0, 60,
               "the end of the garbage")
    assert_only_live_keys(node)
    return node.client().info("memory")["lazyfreed_objects"]


def test_collection_survives_a_crash_a_split_and_a_merge(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        node = cluster.node(1)
        flush(node, 300)
        node.kill()
        node.start()
        cluster.wait_ready()
        assert collected(node) == 2 * 600  # each key, and its tree

        for change in ("split", 1), ("merge", 1, 2):
            flush(node, 8000)  # enough to outlast the move
            succeeds(node.ask("shard", *change))
            collected(node)
        assert re.search(r'^storage_garbage_objects\S*shard="1"\S* 0$', node.metrics(), re.M)
        assert node.stop() == 0
        assert inspect(node)["is_sound"]


def test_a_restored_backup_collects_the_garbage_that_it_holds(tmp_path):
    with Cluster(tmp_path, count=1, shards=2) as cluster:
        attempts = itertools.count(1)

        def restores_garbage():
            attempt = next(attempts)
            directory = tmp_path / f"attempt{attempt}"
            directory.mkdir()
            flush(cluster.node(1), 500 << attempt)
            backup = cluster.node(1).ask("backup", "--to", directory, "--json")
            folder = json.loads(succeeds(backup))["folder"]
            restored = Cluster(directory, count=1)
            node = restored.node(1)
            succeeds(seshat("snapshot", "restore", "--from", folder, "--data-dir",
                            node.directory, "--node-id", 1, "--initial-members", node.members))
            with restored:
                return collected(node) > 0

        wait_until(restores_garbage, 120, "a backup that is taken before the collection ends")


def test_collection_keeps_up_with_a_client_of_a_follower(cluster):
    leader = cluster.leader()
    client = cluster.others(leader)[0].client()
    # One round trip leaves garbage for 16 steps, so a step for each would fall behind for good.
    for rounds in range(1, 1000):
        client.eval(CHURN, 1, "key", 500)
        if rounds >= 10 and client.info("memory")["lazyfreed_objects"] >= 350 * rounds:
            return
    raise AssertionError(client.info("memory"))

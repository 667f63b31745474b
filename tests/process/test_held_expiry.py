"""SESHAT.EXPIRY with several shards, and how an import holds and releases expiry."""

import pytest
import redis

from cluster import Cluster, wait_until
from real_redis import REDIS_8
from redis_content import FAR_MS, LIBRARY, run_all
from test_backup import back_up, restored, succeeds
from test_cancel_move import copying
from test_import import Follower, assert_same, plant, run_import, start_source

KEYS = [f"key:{i}" for i in range(40)]
OVERDUE = [f"SET {key} 1 PXAT 5" for key in KEYS]
STILL = {"SESHAT_SHARDS_BALANCE": "no"}


def ask(server, *lines):
    """The reply to the last one."""
    return run_all(server.client(), lines)[-1]


def await_key_count(node, count):
    """DBSIZE expires nothing, so this waits for the leaders' sweeps."""
    wait_until(lambda: node.client().dbsize() == count, 20, "the overdue keys are deleted")


def assert_overdue_keys_live(node):
    assert run_all(node.client(), [f"PTTL {key}" for key in KEYS]) == [0] * len(KEYS)
    assert plant(node, *(f"INCRBY {key} 0" for key in KEYS)) == [1] * len(KEYS)
    assert node.client().mget(KEYS) == [b"1"] * len(KEYS)


@pytest.fixture
def source(tmp_path):
    with start_source(REDIS_8, tmp_path / "source") as server:
        yield server


@pytest.fixture(scope="module")
def sharded_node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("target"), count=1, shards=2) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def target(sharded_node):
    sharded_node.client().flushall()
    return sharded_node


def test_a_hold_covers_commands_across_shards_new_shards_and_restarts(tmp_path):
    with Cluster(tmp_path, count=4, environment=STILL) as cluster:
        node = cluster.nodes[-1]  # it gets no replica of shard 2
        plant(node, "SESHAT.EXPIRY HOLD", *OVERDUE[:20])
        succeeds(node.ask("shard", "split", 1))
        plant(node, *OVERDUE[20:], "HSETEX h PXAT 5 FIELDS 2 a 1 b 2")
        succeeds(node.ask("clock", "correct"))
        for each in cluster.nodes:
            each.kill()
        for each in cluster.nodes:
            each.start()
        cluster.wait_ready()

        assert_overdue_keys_live(node)
        assert node.client().eval("return redis.call('EXISTS', unpack(ARGV))", 0, *KEYS) == 40
        assert node.client().info()["expiry_held"] == 1
        assert "SESHAT.EXPIRY RELEASE" in node.ask("status").stdout
        assert "cluster_expiry_held 1" in node.metrics()

        plant(node, "PERSIST key:0", "HPERSIST h FIELDS 1 a", "SESHAT.EXPIRY RELEASE")
        await_key_count(node, 2)
        assert node.client().hkeys("h") == [b"a"]
        wait_until(lambda: not node.status()["expiry_held"], 10, "the status shows the release")


def test_a_move_under_way_misses_neither_a_hold_nor_a_release(tmp_path):
    slow = {**STILL, "SESHAT_SHARDS_MOVE_BYTES_PER_SECOND_MAX": "1000000"}
    with Cluster(tmp_path, count=1, environment=slow) as cluster:
        node = cluster.nodes[0]
        node.client().mset({f"ballast:{i}": "x" * 10_000 for i in range(300)})
        with copying(node, "split", 1) as split:
            plant(node, "SESHAT.EXPIRY HOLD", *OVERDUE)
            assert split.wait() == 0
        assert_overdue_keys_live(node)

        with copying(node, "split", 1) as split:
            ask(node, "SESHAT.EXPIRY RELEASE")
            assert split.wait() == 0
        await_key_count(node, 300)


def test_a_hold_reaches_shard_1_without_slots_and_is_in_a_backup(tmp_path):
    with Cluster(tmp_path, count=1, environment=STILL) as cluster:
        node = cluster.nodes[0]
        succeeds(node.ask("shard", "split", 1))
        succeeds(node.ask("shard", "merge", 1, 2))
        plant(node, "SESHAT.EXPIRY HOLD", *OVERDUE)
        backup = back_up(node, tmp_path / "backups")
    with restored(backup, tmp_path / "new", 1) as cluster:
        node = cluster.nodes[0]
        assert_overdue_keys_live(node)
        assert node.status()["expiry_held"]
        ask(node, "SESHAT.EXPIRY RELEASE")
        await_key_count(node, 0)


@pytest.mark.parametrize("flush", ["FLUSHALL", "EVAL redis.call('FLUSHALL') 1 k"])
def test_flushall_releases_shard_1_without_slots(flush, tmp_path):
    with Cluster(tmp_path, count=1, environment=STILL) as cluster:
        node = cluster.nodes[0]
        succeeds(node.ask("shard", "split", 1))
        succeeds(node.ask("shard", "merge", 1, 2))

        plant(node, "SESHAT.EXPIRY HOLD", *OVERDUE)
        ask(node, flush, "SET k v", *OVERDUE)

        assert node.client().keys() == [b"k"]
        assert ask(node, "SESHAT.EXPIRY STATUS") == b"active"


def test_a_hold_refuses_the_writes_of_other_clients(target):
    waiter = target.client().connection_pool.get_connection("BLPOP")
    waiter.send_command("BLPOP", "l", 0)
    wait_until(lambda: target.client().info()["blocked_clients"], 10, "the client waits")
    plant(target, "SESHAT.EXPIRY HOLD", "MSET a 1 b 1", "RPUSH l v")

    with pytest.raises(redis.ReadOnlyError):
        waiter.read_response()
    for lines in (["INCR a"], ["INCR b"], ["MSET a 2 b 2"], ["MULTI", "INCR a", "EXEC"],
                  ["MULTI", "SESHAT.ATOMIC", "DEL a b", "EXEC"], ["BLPOP l a b 0"], ["SWAPDB 0 1"],
                  ["EVAL redis.pcall('DEL','a') 1 a"], ["EVAL redis.call('DEL','a','b') 0"],
                  ["XGROUP CREATE s g 0 MKSTREAM"], ["FLUSHDB"], [("FUNCTION", "LOAD", LIBRARY)]):
        with pytest.raises(redis.ResponseError, match="import is in progress"):
            ask(target, *lines)

    assert run_all(target.client(), ["EVAL return(redis.call('MGET','a','b')) 0", "LLEN l",
                                     "PUBLISH c m", "FUNCTION LIST"]) == [[b"1", b"1"], 1, 0, []]


def test_a_cutover_rewrites_no_key_and_the_hold_survives_a_flush_of_the_source(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        ask(source, "FLUSHALL", f"SET far v PXAT {5 * FAR_MS}")  # a shifted time would be here
        follower.catch_up()
        run_import(source, target, "--verify")
    stored = ask(target, "SESHAT.GETV far")
    ask(source, "MULTI", *(f"SET {key} 1 PX 1" for key in KEYS), "PERSIST key:0",
        "HSETEX h PX 1 FIELDS 2 a 1 b 2", "HPERSIST h FIELDS 1 a", "EXEC")

    run_import(source, target, "--cutover")

    await_key_count(target, 3)
    assert ask(target, "SESHAT.GETV far") == stored
    assert_same(source, target)


def test_an_import_does_not_continue_after_a_release_by_hand(source, target):
    source.client().set("k", "v", pxat=FAR_MS)
    with Follower(source, target) as follower:
        follower.catch_up()
    ask(target, "SESHAT.EXPIRY RELEASE")

    for mode in "--follow", "--cutover":
        assert "may have expired early" in run_import(source, target, mode, status=2)
    with Follower(source, target, "--resync") as follower:
        follower.wait_for_output("following")
        assert ask(target, "SESHAT.EXPIRY STATUS") == b"held"
        run_import(source, target, "--cutover")
    assert_same(source, target)


def test_a_follower_that_cannot_begin_or_is_flushed_leaves_no_hold(source, target):
    ask(source, "ACL SETUSER default -psync")
    assert "refused PSYNC" in run_import(source, target, "--follow", status=2)
    assert ask(target, *OVERDUE, "DBSIZE") == 0

    ask(source, "ACL SETUSER default +psync")
    with Follower(source, target) as follower:
        follower.catch_up()
        target.client().flushall()
        source.client().flushall()  # a follower would hold again after it
        follower.result()
    for key in KEYS:
        target.client().set(key, 1, pxat=5)
    assert target.client().dbsize() == 0

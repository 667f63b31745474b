"""One client's pipeline of slow commands lets the commands of other clients in.

Nothing is timed: the pipeline counts its progress in a key, and another client must see several of
the counts in between. bench/fairness.py measures the waits.
"""

import contextlib
import json
import threading

import pytest

from cluster import PATIENCE, Cluster, wait_until
from resp_connection import Connection, encode, first_error

CALLS = 60
SLOW_SCRIPT = "for i = 1, 3e6 do end return 1"
READ_PROGRESS = "return redis.call('INCRBY', KEYS[1], 0)"
MEMBERS = 100_000


@pytest.fixture(scope="module", params=[1, 4], ids=["one_shard", "shards"])
def nodes(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("fair"), shards=request.param) as cluster:
        client = cluster.nodes[0].client()
        client.execute_command("JSON.SET", "{a}doc", "$", json.dumps(list(range(MEMBERS))))
        client.rpush("{a}list", *range(MEMBERS))
        for key in "{a}set", "{a}other", "{b}set":
            client.sadd(key, *range(MEMBERS))
        yield cluster


def connect(node):
    return contextlib.closing(Connection(node.client_port, 60 * PATIENCE))


def counts_seen(node, slow, counter, probe):
    """What `probe` replies while another connection runs the pipeline."""
    replies, seen = [], set()
    with connect(node) as heavy, connect(node) as light:
        light.call("SET", counter, 0)
        sender = threading.Thread(
            target=lambda: replies.extend(heavy.pipeline([slow, ["INCR", counter]] * CALLS)))
        sender.start()
        while sender.is_alive():
            reply = light.call(*probe)
            assert not first_error(reply)
            seen.add(reply)
    assert not first_error(replies) and replies[1::2] == list(range(1, CALLS + 1))
    return seen - {0, CALLS}


@pytest.mark.parametrize("replica", [0, 1], ids=["leader", "follower"])
@pytest.mark.parametrize("slow", [
    ["JSON.NUMMULTBY", "{a}doc", "$[?(@<0)]", 1], ["LREM", "{a}list", 0, "absent"],
    ["EVAL", SLOW_SCRIPT, 1, "{a}key"]], ids=lambda command: command[0])
# With several shards, the second counter makes the pipeline span them.
@pytest.mark.parametrize("counter", ["{a}count", "{b}count"])
def test_writes_and_scripts_of_others_run_within_a_pipeline(nodes, replica, slow, counter):
    node = nodes.replicas_of("{a}")[replica]
    runs_script = slow[0] == "EVAL" and counter == "{a}count"
    probe = ["EVAL", READ_PROGRESS, 1, counter] if runs_script else ["INCRBY", counter, 0]

    assert len(counts_seen(node, slow, counter, probe)) >= 3


@pytest.mark.parametrize("other", ["{a}other", "{b}set"])
def test_the_reads_of_a_client_that_has_left_are_dropped(nodes, other):
    node = nodes.replicas_of("{a}")[0]
    read = ["SINTERCARD", 2, "{a}set", other]
    client = node.client()
    before = client.info()["keyspace_hits"]

    def reads_done():
        return (client.info()["keyspace_hits"] - before) // 2
    with connect(node) as leaving:
        leaving.call("CLIENT", "SETNAME", "leaving")
        leaving.exchange(encode(read) * 1000, 0)
        wait_until(reads_done, 30, "the first read has run")
        client.client_kill_filter(_id=next(each["id"] for each in client.client_list()
                                           if each["name"] == "leaving"))
    at_close = reads_done()
    for _ in range(16):  # one behind the stage on each thread of the read pool
        client.execute_command(*read)

    assert reads_done() - at_close - 16 < 32


def test_no_command_matches_a_quadratic_pattern_without_a_limit(nodes):
    pattern = "*" + "a?" * 10_000 + "b*"
    with connect(nodes.nodes[0]) as connection:
        connection.call("SET", "a" * 60_000, 1)
        assert "needs more than" in connection.call("KEYS", pattern).text
        for command in (["PSUBSCRIBE", "a*", pattern], ["PUBSUB", "CHANNELS", pattern],
                        ["PUBSUB", "SHARDCHANNELS", pattern], ["CONFIG", "GET", pattern],
                        *(["ACL", "SETUSER", "u", kind + pattern] for kind in "~&"),
                        ["FUNCTION", "LIST", "LIBRARYNAME", pattern],
                        ["COMMAND", "LIST", "FILTERBY", "PATTERN", pattern]):
            assert "at most 512 bytes" in connection.call(*command).text, command[:2]
        assert not first_error(connection.call("ACL", "SETUSER", "u", "~" + "a" * 1000 + "*"))

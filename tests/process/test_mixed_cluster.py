"""Nodes of two builds give the same replies and store the same bytes, whichever of them leads.

scripts/check-arm64 sets SESHAT_OTHER_BINARY to the arm64 build. By default there is only one build.
"""

import contextlib
import json
import os
import random

from cluster import BINARY, Cluster, wait_until
from random_commands import RandomCommands
from releases import assert_replicas_agree, counter
from resp_connection import Connection, ErrorReply, first_error
from snapshots import assert_all_agree, snapshot_and_cut

OTHER_BINARY = os.environ.get("SESHAT_OTHER_BINARY", BINARY)
COMMANDS = int(os.environ.get("SESHAT_MIXED_COMMANDS", "200"))
SETTINGS = {"SESHAT_STATE_COMPARISON_SECONDS": "1", "SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0"}
ALMOST_SUBNORMAL = "2.2250738585072013e-308"
SCRIPT = "return redis.call('INCRBYFLOAT', KEYS[1], ARGV[1] * ARGV[1] / 3 + 0.1)"


def numeric_commands():
    """Always the same commands, in a database that RandomCommands does not use."""
    chance = random.Random(1)
    commands = [("SELECT", 3), ("FLUSHDB",), ("RPUSH", "numbers", ALMOST_SUBNORMAL)]
    for i in range(COMMANDS // 10):
        number = chance.uniform(-1, 1) * 10 ** chance.randrange(-12, 12)
        member = chance.randbytes(5)
        commands += [
            ("INCRBYFLOAT", f"float:{i // 3}", number),
            ("HINCRBYFLOAT", "floats", i // 3, number.hex()),
            ("EVAL", SCRIPT, 1, f"script:{i}", number),
            ("GEOADD", "places", chance.uniform(-180, 180), chance.uniform(-85, 85), member),
            ("GEOPOS", "places", member),
            ("JSON.SET", f"json:{i}", "$", json.dumps([abs(number), i + 1])),
            ("JSON.NUMPOWBY", f"json:{i}", "$[*]", chance.uniform(-9, 9)),
            ("JSON.NUMMULTBY", f"json:{i}", "$[*]", number),
            ("PFADD", "visitors", *(chance.randbytes(11) for _ in range(20))),
            ("PFCOUNT", "visitors"),
            ("RPUSH", "numbers", number)]
        if i % 10 == 9:
            commands += [
                ("GEOSEARCHSTORE", f"distances:{i}", "places", "FROMMEMBER", member,
                 "BYRADIUS", 21_000, "km", "STOREDIST"),
                ("ZUNIONSTORE", "sums", 2, "sums", f"distances:{i}", "WEIGHTS", 0.1, number),
                ("ZRANGE", "sums", 0, -1, "WITHSCORES"),
                ("SORT", "numbers", "STORE", f"by-value:{i}"),
                ("SORT", "places", "ALPHA", "STORE", f"by-name:{i}")]
    return commands


def send(node, commands):
    with contextlib.closing(Connection(node.client_port, 120)) as connection:
        return [connection.call(*command) for command in commands]


def make_leader(cluster, node):
    def leads():
        node.ask("leader", "transfer", "--group", "data", "--to", node.id)
        return cluster.leader() is node
    wait_until(leads, 30, f"node {node.id} as the leader")


def catch_up_by_snapshot(cluster, node):
    assert node.stop() == 0
    leader = cluster.leader()
    assert leader.client().set("missed", "x" * 20_000)
    snapshot_and_cut(cluster.others(node))
    cluster.wait_ready([node.start()])
    wait_until(lambda: counter(node, "raft_snapshots_installed_total"), 30, "a snapshot transfer")


def test_both_builds_lead_in_turn_and_their_digests_agree(tmp_path):
    cluster = Cluster(tmp_path, environment=SETTINGS)
    native, other, _ = cluster.nodes
    other.binary = OTHER_BINARY
    replies = {}
    with cluster:
        for leader, follower in [(native, other), (other, native)]:
            make_leader(cluster, leader)
            replies[leader] = send(leader, numeric_commands())
            assert first_error(replies[leader]) is None
            outcomes = send(leader, RandomCommands(leader.id).batch(COMMANDS))
            assert sum(isinstance(each, ErrorReply) for each in outcomes) < COMMANDS / 2

            # The follower compares first, because the snapshot would erase a difference.
            assert_replicas_agree([follower, *cluster.others(follower)])
            catch_up_by_snapshot(cluster, follower)
            assert cluster.leader() is leader

        assert replies[native] == replies[other]
        assert_all_agree(cluster)

"""`seshat top`, OBJECT FREQ and CLUSTER SLOT-STATS."""

import collections
import contextlib
import json
import re
import subprocess

import pytest
from redis.crc import key_slot

from cluster import Cluster, reserve_port, run, wait_until
from console_client import read
from real_redis import RealRedis
from resp_connection import Connection, first_error
from test_shards import done, settings

pytestmark = pytest.mark.usefixtures("hybrid_mode")

SAMPLES = "traffic-samples-per-second"


@pytest.fixture(scope="module")
def sharded(tmp_path_factory):
    """Only shard 1 is on every node."""
    with Cluster(tmp_path_factory.mktemp("top"), shards=3,
                 environment=settings(balance="no", replicas=1)) as cluster:
        cluster.wait_shards(3)
        yield cluster


@pytest.fixture
def nodes(sharded):
    apply(sharded.nodes[0], [["FLUSHALL"]])
    return sharded.nodes


def send(port, commands):
    with contextlib.closing(Connection(port, 60)) as connection:
        return connection.pipeline(commands)


def call(node, *command):
    return send(node.client_port, [command])[0]


def apply(node, commands):
    replies = send(node.client_port, commands)
    assert first_error(replies) is None
    return replies


def set_all(keys, value="v"):
    return ["MSET", *(word for key in keys for word in (key, value))]


def top(node, *flags):
    return json.loads(done(node, "top", "--json", *flags).stdout)


def fullest_slots(node, limit):
    rows = call(node, "CLUSTER", "SLOT-STATS", "ORDERBY", "key-count", "LIMIT", limit)
    return collections.Counter({slot: stats[1] for slot, stats in rows})


def hot_keys(node):
    result = run(["redis-cli", "-p", str(node.client_port), "--hotkeys"])
    assert result.returncode == 0, result.stderr
    return re.findall(r'keyname: "?(\w+)', result.stdout)


def test_traffic_of_all_nodes_and_of_short_connections_adds_up(nodes):
    def report_of_fresh_traffic():
        for node in nodes * 2:
            apply(node, [["CLIENT", "SETNAME", "worker"], ["SELECT", 3],
                         *[["STRLEN", "everywhere"]] * 20, *[["INCR", "everywhere"]] * 5,
                         *[["STRLEN", f"only:{node.id}"]] * 40])
        report = top(nodes[2])
        leaders = [report[table][0][column] for table, column in
                   [("keys", "key"), ("commands", "command"), ("clients", "name")] if report[table]]
        return leaders == ["everywhere", "strlen", "worker"] and report

    report = wait_until(report_of_fresh_traffic, 30, "the busiest key, command and client")

    key = report["keys"][0]
    assert (key["database"], key["slot"]) == (3, key_slot(b"everywhere"))
    assert 0 < key["writes"] < key["calls"] / 2
    assert [(client["host"], client["user"]) for client in report["clients"]
            if client["name"] == "worker"] == [("127.0.0.1", "default")]
    assert sum(node["calls"] for node in report["nodes"]) == report["calls"]
    assert [node["node_id"] for node in report["nodes"]] == [1, 2, 3]


def test_names_are_escaped_and_long_keys_stay_apart(nodes):
    keys = [b"\x1b[2J\n\xff:\xc3\xa9\xc2\xa0", b"x" * 5000 + b"1", b"x" * 5000 + b"2"]
    apply(nodes[0], [set_all(keys)])

    def shows_all(*flags):
        apply(nodes[0], [["MGET", *keys]] * 50)
        table = done(nodes[1], "top", *flags).stdout
        assert "\x1b" not in table
        return r"\x1b[2J\n\xff:é\u00a0" in table and table.count(" " + "x" * 256 + "...\n") == 2

    wait_until(shows_all, 30, "the keys in the table")
    assert shows_all("--big")


def test_a_node_without_sampling_says_so(nodes):
    apply(nodes[1], [["SET", "k", "v"], ["CONFIG", "SET", SAMPLES, 0]])
    try:
        result = nodes[0].ask("top")
        assert result.returncode == 1
        assert f"2 (figures missing: {SAMPLES} is 0)" in result.stdout
        assert {"node_id": 2, "reason": f"{SAMPLES} is 0"} in read(nodes[0], "top")["missing"]
        assert SAMPLES in call(nodes[1], "OBJECT", "FREQ", "k").text
    finally:
        apply(nodes[1], [["CONFIG", "SET", SAMPLES, 1000]])


def test_redis_cli_finds_hot_keys_through_every_node(nodes):
    apply(nodes[0], [set_all(["hot", "warm", *(f"cold{i}" for i in range(30))]),
                     *[["GET", "hot"]] * 1000])
    apply(nodes[1], [["GET", "warm"]] * 150)

    for node in nodes:
        wait_until(lambda node=node: hot_keys(node)[:2] == ["hot", "warm"], 10, "the hot keys")
    assert call(nodes[2], "OBJECT", "FREQ", "absent") is None
    in_database_1 = apply(nodes[2], [["SELECT", 1], ["SET", "hot", 1], ["OBJECT", "FREQ", "hot"]])
    assert in_database_1[2] < 50 < call(nodes[2], "OBJECT", "FREQ", "hot")


def test_asking_about_a_key_does_not_make_it_busy(nodes):
    def busy_keys():
        apply(nodes[0], [["OBJECT", "FREQ", "asked"], ["OBJECT", "IDLETIME", "asked"],
                         ["GET", "used"]] * 20)
        keys = [row["key"] for row in top(nodes[0], "--limit", "100")["keys"]]
        return "used" in keys and keys

    assert "asked" not in wait_until(busy_keys, 10, "the used key")


def test_a_frequency_never_comes_from_the_log(nodes):
    write, frequency = ["INCR", "n"], ["OBJECT", "FREQ", "n"]
    for node in nodes:
        assert apply(node, [write, frequency, write])[1] >= 0
        replies = send(node.client_port, [["MULTI"], frequency, write, ["EXEC"]])
        assert "not tracked" in replies[-1][0].text
        script = "return redis.call('OBJECT', 'FREQ', KEYS[1])"
        assert "not tracked" in call(node, "EVAL", script, 1, "n").text


def test_a_scan_measures_every_type(nodes):
    items = [b"%0200d" % i for i in range(1500)]
    pairs = [word for i, item in enumerate(items) for word in (i, item)]
    apply(nodes[0], [
        ["SET", "string", "s" * 900_000], ["HSET", "hash", *pairs], ["ZADD", "zset", *pairs],
        ["SADD", "set", *items], *[["RPUSH", "list", *items], ["LTRIM", "list", -300, -1]] * 3,
        *(["XADD", "stream", "*", "f", item] for item in items[:200]),
        ["XGROUP", "CREATE", "stream", "g", 0],
        ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">"]])

    keys = top(nodes[1], "--big")["largest_keys"]

    assert {key["type"]: key["elements"] for key in keys} == {
        "string": 1, "hash": 1500, "zset": 1500, "set": 1500, "list": 300, "stream": 200}
    assert [key["key"] for key in keys[:2]] == ["string", "zset"]
    for key in keys:
        exact = call(nodes[0], "MEMORY", "USAGE", key["key"], "SAMPLES", 0)
        assert key["bytes"] == pytest.approx(exact, rel=0.25), key
        usage = ["MEMORY", "USAGE", key["key"]]
        assert call(nodes[0], *usage, "SAMPLES", 2**63 - 1) == pytest.approx(exact, rel=0.01)
        for node in nodes:
            assert read(node, "key", key=key["key"])["bytes"] == call(node, *usage) == key["bytes"]
        for written in ([f"{{{key['key']}}}"], "abc"):  # in the shard's log, and across shards
            replies = apply(nodes[0], [["MULTI"], set_all(written), usage, ["EXEC"]])
            assert replies[-1][1] == key["bytes"]


def test_a_scan_counts_each_key_once_while_slots_move(nodes):
    apply(nodes[0], [set_all((f"user:{i % 2}:{i}" for i in range(2000)), "v" * 2000),
                     set_all((f"{{one slot}}:{i}" for i in range(1000)), "v" * 2500),
                     ["SELECT", 15], ["SET", "a--b", "v"], ["SET", "expired", "v", "PX", 1]])

    def prefixes(*flags):
        return [(row["database"], row["prefix"], row["keys"])
                for row in top(nodes[2], "--big", *flags)["prefixes"]]

    assert sorted(prefixes("--depth", "2")) == [
        (0, "user:0:", 1000), (0, "user:1:", 1000), (0, "{one slot}:", 1000), (15, "", 1)]
    assert prefixes("--delimiter=--") == [(0, "", 3000), (15, "a--", 1)]
    with subprocess.Popen(nodes[0].command_to_ask("shard", "split", "2")) as split:
        while split.returncode is None:
            split.poll()
            assert prefixes() == [(0, "user:", 2000), (0, "{one slot}:", 1000), (15, "", 1)]
            assert fullest_slots(nodes[1], 2001).total() == 3000
    assert split.returncode == 0


def test_the_largest_of_too_many_prefixes_is_found(nodes):
    apply(nodes[0], [set_all(f"{i}:{{t}}" for i in range(9000)),
                     set_all(f"common:{{t}}{i}" for i in range(500))])

    scan = top(nodes[0], "--big", "--limit", "1")

    assert (scan["keys"], scan["prefixes_overflowed"]) == (9500, True)
    assert [row["prefix"] for row in scan["prefixes"]] == ["common:"]


def test_slot_stats_agree_with_redis(nodes, tmp_path):
    fill = [["SET", f"{{{tag}}}{i}", "v"] for tag in range(30) for i in range(1 + tag % 4)]
    calls = [["CLUSTER", "SLOT-STATS", *words.split()] for words in [
        "SLOTSRANGE 0 16383", "slotsrange 9842 9842", "ORDERBY key-count",
        "ORDERBY KEY-COUNT LIMIT 9 DESC", "orderby key-count asc limit 3", "SLOTSRANGE 2 1",
        "SLOTSRANGE 0 16384", "SLOTSRANGE -1 1", "SLOTSRANGE x 1", "SLOTSRANGE 1", "x y", "ORDERBY",
        "ORDERBY cpu-usec", "ORDERBY key-count LIMIT", "ORDERBY key-count LIMIT 0",
        "ORDERBY key-count LIMIT x", "ORDERBY key-count ASC DESC", "ORDERBY key-count x"]]
    apply(nodes[0], fill)

    with RealRedis("redis-8", tmp_path, "--cluster-enabled", "yes",
                   "--cluster-port", str(reserve_port())) as redis:
        send(redis.port, [["CLUSTER", "ADDSLOTSRANGE", 0, 16383]])
        wait_until(lambda: first_error(send(redis.port, fill)) is None, 20, "Redis is ready")
        for words, expected in zip(calls, send(redis.port, calls), strict=True):
            assert call(nodes[1], *words) == expected, words


def test_cluster_mode_and_a_lost_quorum(tmp_path):
    with Cluster(tmp_path, shards=2, extra=["--redis-mode", "cluster"]) as cluster:
        cluster.wait_shards(2)
        first, second, third = cluster.nodes
        keys = [b"key%d" % i for i in range(8)]
        apply(first, [["CLIENT", "REDIRECT", "OFF"], set_all(keys)])

        def covers_own_keys(node):
            own = call(node, "KEYS", "*")
            return (own and fullest_slots(node, 9) == collections.Counter(map(key_slot, own))
                    and sorted(hot_keys(node)) == sorted(key.decode() for key in own))

        wait_until(lambda: all(map(covers_own_keys, cluster.nodes)), 20, "each node's own keys")

        second.kill()
        third.kill()
        result = first.ask("top", "--json")
        assert result.returncode == 1
        assert [bool(node["missing"]) for node in json.loads(result.stdout)["nodes"]] == [
            False, True, True]


@pytest.mark.parametrize("flags", [["--limit", "0"], ["--limit", "101"], ["--depth", "2"],
                                   ["--depth", "-1", "--big"], ["--delimiter", "", "--big"]])
def test_a_bad_flag_is_named(sharded, flags):
    result = sharded.nodes[0].ask("top", *flags)

    assert result.returncode == 2
    assert flags[0] in result.stderr

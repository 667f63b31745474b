"""The console's routes that cover the whole cluster: keys, nodes, slow commands, events and top."""

import json
import random
import re

import pytest

from cluster import Cluster, wait_until
from console_client import add_user, ask, get, read


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("console"), count=3, shards=2) as running:
        yield running


@pytest.fixture
def node(cluster):
    cluster.node(2).client().flushall()
    return cluster.node(2)


def pages(node, route, login=None, **query):
    found = [read(node, route, login, **query)]
    while found[-1]["next"] is not None:
        found.append(read(node, route, login, **query, cursor=found[-1]["next"]))
    return found


def names(keys):
    return sorted(key["name"]["text"] for key in keys)


def search(node, login=None, **query):
    return names(key for page in pages(node, "keys", login, **query) for key in page["keys"])


def test_a_search_finds_each_key_once_in_bounded_pages(node):
    client = node.client()
    spread, adjacent = [f"user:{i}" for i in range(600)], [f"{{a}}:{i}" for i in range(600)]
    client.mset(dict.fromkeys(spread + adjacent, "v"))
    client.sadd("user:set", "member")
    node.client(db=5).set("user:other", "v")

    assert search(node, pattern="user:1*") == sorted(k for k in spread if k.startswith("user:1"))
    assert search(node, type="set") == search(node, pattern="user:set") == ["user:set"]
    assert search(node, pattern="absent") == search(node, pattern="user:1", type="set") == []
    assert search(node, db=5) == ["user:other"]
    found = [page["keys"] for page in pages(node, "keys", pattern="{a}*")]
    assert names(key for keys in found for key in keys) == sorted(adjacent)
    assert max(map(len, found)) <= 150


def test_in_cluster_mode_every_node_shows_all_keys(tmp_path):
    with Cluster(tmp_path, count=3, shards=2, extra=["--redis-mode", "cluster"]) as cluster:
        client = cluster.node(1).client()
        client.execute_command("CLIENT", "REDIRECT", "OFF")
        for key in "ab":
            client.set(key, key)
        for node in cluster.nodes:
            assert search(node) == [read(node, "key", key=k)["text"] for k in "ab"] == ["a", "b"]


def test_a_key_has_its_ttl_size_and_shard(node):
    client = node.client()
    client.set("a", "v" * 500, ex=1000)
    client.set("b", "")

    a, b = read(node, "key", key="a"), read(node, "key", key="b")

    assert 0 < a["ttl_ms"] <= 1_000_000 and b["ttl_ms"] == -1
    assert (a["bytes"], a["length"], a["slot"]) == (client.memory_usage("a"), 500, 15495)
    owners = {shard["slots"]: shard["shard_id"] for shard in node.shards()}
    assert (b["shard_id"], a["shard_id"]) == (owners["0-8191"], owners["8192-16383"])


def test_the_pages_of_a_collection_have_each_element_once(node):
    client, numbers = node.client(), [str(i) for i in range(600)]
    client.hset("hash", mapping={i: f"v{i}" for i in numbers})
    client.sadd("set", *(f"v{i}" for i in numbers))
    client.rpush("list", *(f"v{i}" for i in numbers))
    client.zadd("zset", {f"v{i}": f"{i}.5" for i in numbers})
    pipeline = client.pipeline()
    for i in numbers:
        pipeline.xadd("stream", {"a": i, "b": "c"}, id=f"{i}-1")
    pipeline.execute()

    for key, row in {"hash": ["#", "v#"], "set": ["v#"], "list": ["#", "v#"],
                     "zset": ["#", "v#", "#.5"], "stream": ["#-1", "a: #, b: c"]}.items():
        found = pages(node, "key", key=key)
        rows = [[cell["text"] for cell in cells] for page in found for cells in page["rows"]]
        assert sorted(rows) == sorted([cell.replace("#", i) for cell in row] for i in numbers)
        assert {(page["type"], page["length"]) for page in found} == {(key, 600)}
        assert all(0 < len(page["rows"]) <= 110 for page in found)


def test_the_pages_of_a_text_do_not_split_characters(node):
    text = '"€😀' * 5000 + "€" * 9000
    document = {"text": text + "\n\\", "list": [1, 2]}
    node.client().set("string", text)
    node.client().execute_command("JSON.SET", "json", "$", json.dumps(document))

    parts = [page["text"] for page in pages(node, "key", key="string")]
    assert "".join(parts) == text and len(parts) == 5
    assert json.loads("".join(page["text"] for page in pages(node, "key", key="json"))) == document
    assert json.loads(read(node, "key", key="json", path="$.list[1]")["text"]) == [2]
    assert ask(node, "key", key="json", path="$[")[0] == 400
    assert search(node, type="ReJSON-RL") == ["json"]


def test_binary_data_is_escaped_and_large_data_is_cut(node):
    client = node.client()
    binary = bytes(random.Random(1).choices(b"\x00\x1bA\x80\xc0\xe0\xf8\xff", k=5000))
    client.mset({b"": binary, bytes(range(256)): binary, b"k" * 10_000: "v"})
    client.rpush("list", *["x" * 300_000] * 10)

    empty, all_bytes, long = sorted(
        (key for page in pages(node, "keys", type="string") for key in page["keys"]),
        key=lambda key: key["name"]["text"])
    escaped = re.sub(b"[^A]", lambda byte: b"\\x%02x" % byte[0][0], binary).decode()
    for key in empty, all_bytes:
        assert get(node, f"/console/key?key={key['id']}")[1]["text"] == escaped
    assert (long["id"], long["name"]["omitted_bytes"]) == (None, 10_000 - 1024)
    page = read(node, "key", key="list")
    assert page["rows"][0][1] == {"text": "x" * 1024, "omitted_bytes": 300_000 - 1024}
    assert page["next"] == "5"


def test_bad_parameters_are_refused(node):
    client = node.client()
    client.set("string", "v")
    client.rpush("list", "v")
    client.hset("hash", "f", "v")
    client.xadd("stream", {"f": "v"})

    for key in ["string", "list", "hash", "stream"]:
        for cursor in ["x", "9" * 30]:
            assert ask(node, "key", key=key, cursor=cursor)[0] == 400
    for query in [{"db": "x"}, {"db": -1}, {"db": 99999}, {"cursor": "x"}]:
        assert ask(node, "keys", **query)[0] == 400
    assert (ask(node, "key")[0], ask(node, "key", key="absent")[0]) == (400, 404)


def test_the_key_browser_has_the_rights_of_its_user(node):
    client = node.client()
    client.mset({"app:1": "v", "inbox:1": "v", "private:1": "v"})
    reader = add_user(node, "reader", "+@read ~app:* %W~inbox:*")
    minimal = add_user(node, "minimal", "+type +getrange ~*")
    client.acl_log_reset()

    assert search(node, reader) == ["app:1", "inbox:1"]
    page = read(node, "key", minimal, key="app:1")
    assert [page[name] for name in ["text", "ttl_ms", "bytes", "length"]] == ["v", None, None, None]
    assert client.acl_log() == []
    for key in ["inbox:1", "private:1", "private:absent"]:
        assert ask(node, "key", reader, key=key)[0] == 403
    assert ask(node, "keys", reader, pattern="private:1")[0] == 403
    assert ask(node, "keys", reader, db=1)[0] == ask(node, "keys", minimal)[0] == 403
    assert ask(node, "keys", add_user(node, "scanner", "+scan ~*"))[0] == 403


def test_top_has_the_rights_of_its_user(cluster, node):
    reader = add_user(node, "reader", "+@read ~app:*1")
    cut = "app:" + "1" * 300 + "2"  # only its beginning matches the pattern
    clients = [cluster.node(3).client(db=db, client_name="worker") for db in (0, 1)]

    def is_ranked():
        for client in clients:
            pipeline = client.pipeline(transaction=False)
            for key in ["app:1", "private:1", cut]:
                for _ in range(200):
                    pipeline.get(key)
            pipeline.execute()
        ranked = names(read(node, "top")["keys"])
        return all(ranked.count(key) == 2 for key in ["app:1", "private:1", cut[:256]])
    wait_until(is_ranked, 15, "all keys of both databases")

    limited, full = read(node, "top", reader), read(node, "top")
    assert (names(limited["keys"]), limited["commands"], limited["clients"]) == \
        (["app:1"], None, None)
    assert "worker" in [row["name"] for row in full["clients"]]
    assert "get" in [row["command"] for row in full["commands"]]
    assert read(node, "top", add_user(node, "getter", "+get ~*"))["keys"] is None


def test_the_scan_for_big_keys_needs_access_to_all_keys(node):
    node.client().mset({"a:small": "v", "b:large": "v" * 50_000})
    for rules in ["+@all ~a*", "+@read ~* +select|1", "+@all ~a* (+get ~*)"]:
        assert ask(node, "bigkeys", add_user(node, "partial", rules), start=1)[0] == 403
    login = add_user(node, "whole", "+@read +select %R~*")
    assert read(node, "bigkeys", login)["started_ms"] == 0

    read(node, "bigkeys", login, start=1)

    wait_until(lambda: not read(node, "bigkeys", login)["running"], 20, "the end of the scan")
    scan = read(node, "bigkeys", login)
    assert [key["id"] for key in scan["largest_keys"]] == ["b:large", "a:small"]
    assert [row["prefix"]["text"] for row in scan["prefixes"]] == ["b:", "a:"]


def test_slow_commands_and_audit_events_come_from_all_nodes(cluster, node):
    reader, admin = add_user(node, "reader", "+@all -@admin ~*"), add_user(node, "ops", "+@admin")
    for each in cluster.nodes:
        client = each.client()
        client.config_set("slowlog-log-slower-than", 0)
        client.get(f"slow-{each.id}")
        client.config_set("slowlog-log-slower-than", 10_000)
        add_user(each, "audited", "")

    def slow(route):
        return [(entry.get("node_id"), entry["arguments"][1])
                for entry in read(node, route, admin)["entries"]
                if entry["arguments"][-1].startswith("slow-")]
    assert sorted(slow("cluster-slowlog")) == [(1, "slow-1"), (2, "slow-2"), (3, "slow-3")]
    assert slow("slowlog") == [(None, "slow-2")]
    events = read(node, "audit", admin)["events"]
    assert {event["node_id"] for event in events if "audited" in event["text"]} == {1, 2, 3}
    assert events == sorted(events, key=lambda event: -event["time_ms"])
    assert ask(node, "audit", reader)[0] == ask(node, "cluster-slowlog", reader)[0] == 403
    kinds = {event["kind"] for event in read(node, "events")["events"]}
    assert "election" in kinds and "audit" not in kinds


def test_nodes_and_events_are_reported_without_a_quorum(tmp_path):
    with Cluster(tmp_path, count=3, extra=["--redis-mode", "sentinel"]) as cluster:
        leader = cluster.leader()
        dead, frozen = cluster.others(leader)
        client = dead.client()

        def has_figures():
            client.set("key", "value")
            nodes = read(leader, "nodes")["nodes"]
            return len(nodes) == 3 and nodes[dead.id - 1]["write_p99_ms"] and nodes[dead.id - 1]
        figures = wait_until(has_figures, 15, "another node's latency")
        assert figures["cpu_cores"] > 0 and figures["version"] == dead.status()["version"]
        assert 0 < figures["memory_bytes"] < figures["memory_total_bytes"]
        assert 0 < figures["disk_free_bytes"] <= figures["disk_total_bytes"]

        dead.kill()
        frozen.pause()

        nodes, events = read(leader, "nodes"), read(leader, "events")
        wait_until(lambda: not leader.is_ready(), 20, "the loss of the quorum")
        assert ask(leader, "clients")[0] == ask(leader, "cluster-slowlog")[0] == 200
        frozen.resume()
        assert [each["node_id"] for each in nodes["nodes"]] == [leader.id]
        assert f"node {leader.id} became leader" in str(events["events"])
        for body in nodes, events:
            assert [each["node_id"] for each in body["missing"]] == [dead.id, frozen.id]

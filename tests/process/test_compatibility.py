"""Replies that client programs rely on.

A test with the fixture `port` runs against Redis 7.4, and against a node that does not lead shard 1
of four.
"""

import contextlib

import pytest

from cluster import PATIENCE, Cluster
from real_redis import REDIS_7_4, RealRedis
from resp_connection import Connection

LARGE = "x" * 5000


@pytest.fixture(scope="module")
def sharded(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), shards=4) as running:
        yield running


@pytest.fixture(scope="module", params=["redis", "seshat"])
def port(request, tmp_path_factory):
    if request.param == "seshat":
        cluster = request.getfixturevalue("sharded")
        yield cluster.others(cluster.leader())[0].client_port
    else:
        with RealRedis(REDIS_7_4, tmp_path_factory.mktemp("redis")) as server:
            yield server.port


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda port: stack.enter_context(contextlib.closing(Connection(port, 20 * PATIENCE)))


@pytest.fixture
def client(port, connect):
    connection = connect(port)
    assert connection.call("FLUSHALL") == b"OK"
    return connection


def as_map(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2], strict=True)}


def add_entries(client, count, value, *options):
    client.pipeline([("XADD", "s", *options, f"{i + 1}-0", "f", value) for i in range(count)])


def radix_tree(client):
    info = as_map(client.call("XINFO", "STREAM", "s"))
    return info["radix-tree-keys"], info["radix-tree-nodes"]


@pytest.mark.parametrize("size, length", [(5000, 5), (3000, 5), (900, 7), (1, 99)])
def test_xadd_trims_in_blocks_of_limited_bytes(client, size, length):
    add_entries(client, 99, "x" * size, "MAXLEN", "~", 5)

    assert client.call("XLEN", "s") == length


def test_xtrim_trims_in_blocks_of_limited_bytes(client):
    add_entries(client, 150, LARGE)
    client.call("XGROUP", "CREATE", "s", "g", 0)

    assert client.call("XTRIM", "s", "MAXLEN", "~", 5, "LIMIT", 3) == 3
    assert client.call("XTRIM", "s", "MINID", "~", 121) == 117
    assert client.call("XTRIM", "s", "MAXLEN", "~", 5) == 25
    assert client.call("XTRIM", "s", "MAXLEN", "~", 0) == 5


def test_xinfo_counts_the_root_of_the_radix_tree(client):
    add_entries(client, 1, "v")
    assert radix_tree(client) == (1, 2)

    client.call("XTRIM", "s", "MAXLEN", 0)
    assert radix_tree(client) == (0, 1)


@pytest.mark.parametrize("count", [65, 128, 600])
@pytest.mark.parametrize("add, scan, element", [
    ("SADD", "SSCAN", "m{}"), ("SADD", "SSCAN", "{}"), ("HSET", "HSCAN", "f{} v"),
    ("ZADD", "ZSCAN", "1 m{}")])
def test_only_a_compact_collection_is_scanned_in_one_call(client, add, scan, element, count):
    words = [word for i in range(count) for word in element.format(i).split()]
    client.call(add, "c", *words)

    cursor, items = client.call(scan, "c", 0, "COUNT", 50)

    assert (cursor == b"0") == (len(items) == len(words)) == (count <= 128)


def test_feature_level_3_keeps_its_results(tmp_path, connect):
    with Cluster(tmp_path, count=1, extra=["--feature-level-max", "3"]) as cluster:
        client = connect(cluster.node(1).client_port)
        client.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
        assert radix_tree(client) == (1, 1)
        add_entries(client, 99, LARGE, "MAXLEN", "~", 5)
        assert client.call("XLEN", "s") == 99
        client.call("SADD", "c", *[f"m{i}" for i in range(65)])
        assert len(client.call("SSCAN", "c", 0, "COUNT", 50)[1]) == 50

"""The edges of JSON: costly paths, slices, encodings, and documents that shrink."""

import contextlib
import itertools
import json
import pathlib

import pytest

from cluster import PATIENCE, Cluster, seshat
from resp_connection import Connection
from test_backup import STILL, succeeds

# Invalid patterns count much work in little time. The path takes most of one command's limit.
PATTERNS = json.dumps(["*"] * 8000)
COSTLY = "$[?@=~@]"
REFUSAL = "JSON commands of a transaction or script need more than"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """The keys `a` and `b` are in different shards."""
    with Cluster(tmp_path_factory.mktemp("node"), count=1, shards=2, environment=STILL) as cluster:
        yield cluster.node(1)


def connect(node):
    return contextlib.closing(Connection(node.client_port, 30 * PATIENCE))


@pytest.fixture
def link(node):
    with connect(node) as link:
        link.call("FLUSHALL")
        assert link.call("JSON.SET", "a", "$", PATTERNS) == b"OK"
        yield link


def execute(link, *commands):
    return link.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]


@pytest.mark.parametrize("key", ["{a}n", "b"])
@pytest.mark.parametrize("first, costly", [("INCR", "JSON.DEL"), ("GET", "JSON.GET")])
def test_a_transaction_has_one_limit(link, key, first, costly):
    assert REFUSAL in str(execute(link, [first, key], *[[costly, "a", COSTLY]] * 5))
    assert link.call("GET", key) is None


@pytest.mark.parametrize("key", ["{a}n", "b"])
@pytest.mark.parametrize("costly", ["JSON.DEL", "JSON.GET"])
def test_each_script_has_one_limit(link, key, costly):
    script = """local count = redis.call('INCR', KEYS[2])
                for i = 1, ARGV[3] do redis.pcall(ARGV[1], KEYS[1], ARGV[2]) end
                return count"""
    call = ["EVAL", script, 2, "a", key, costly, COSTLY]
    first, refused, last = link.pipeline([[*call, 3], [*call, 5], [*call, 2]])
    assert REFUSAL in str(refused)
    assert (first, last) == (1, 2)


def cpu_ticks(node, prefix):
    ticks = 0
    for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/stat"):
        with contextlib.suppress(OSError):  # the thread has ended
            name, fields = path.read_text().rsplit(")", 1)
            if f"({prefix}" in name:
                ticks += sum(map(int, fields.split()[11:13]))
    return ticks


@pytest.mark.parametrize("keys", ["a", "ab"])
def test_a_costly_read_leaves_the_thread_that_serves_clients(node, link, keys):
    io, pool = cpu_ticks(node, "io-"), cpu_ticks(node, "read-")
    for _ in range(10):
        assert link.call("JSON.MGET", *keys, COSTLY)[0] == b"[]"
    assert cpu_ticks(node, "io-") - io < cpu_ticks(node, "read-") - pool


def test_the_strings_of_a_reply_count_as_work(link):
    link.call("JSON.SET", "a", "$", json.dumps({"p": ["*"] * 8200, "s": "x" * 1_000_000}))
    path = "$[?@[?@=~@]" + ",'s'" * 16 + "]"
    assert link.call("JSON.TYPE", "a", path) == [b"string"] * 16
    assert "too many steps" in str(link.call("JSON.RESP", "a", path))[:100]


def test_powers_of_doubles_count_as_more_work_than_those_of_integers(link):
    link.call("JSON.SET", "a", "$", json.dumps([0] * 100_000))
    assert link.call("JSON.NUMPOWBY", "a", "$[*]", "2").startswith(b"[0,0,")
    assert "too many steps" in str(link.call("JSON.NUMPOWBY", "a", "$[*]", "2.5"))[:100]


def test_slices_agree_with_python(link):
    array, most = list(range(7)), 2**63 - 1
    link.call("JSON.SET", "a", "$", json.dumps(array))
    bounds = [None, 0, 1, 5, 7, -1, -8, most, -most]
    slices = list(itertools.product(bounds, bounds, [1, 2, 3, most, -1, -2, -3, -most]))
    replies = link.pipeline(
        [["JSON.GET", "a", f"$[{a}:{b}:{c}]".replace("None", "")] for a, b, c in slices])
    assert list(map(json.loads, replies)) == [array[a:b:c] for a, b, c in slices]


def test_a_byte_order_mark_is_skipped_and_utf16_is_named(link):
    assert link.call("JSON.SET", "a", "$", "[1]\r\n".encode("utf-8-sig")) == b"OK"
    assert "UTF-16" in link.call("JSON.SET", "a", "$", "[2]".encode("utf-16")).text
    assert link.call("JSON.GET", "a") == b"[1]"


def test_a_document_can_shrink_and_go_in_one_batch(tmp_path):
    with Cluster(tmp_path, count=1) as cluster, connect(cluster.node(1)) as link:
        for last in ["DEL", "a"], ["JSON.SET", "b", "$", 1], ["MOVE", "c", 1], ["TOUCH", "d"]:
            link.call("JSON.SET", last[1], "$", json.dumps(["x" * 100_000] * 5))
            assert execute(link, ["JSON.ARRTRIM", last[1], ".", 0, 0], last)[0] == 1
        assert 100_000 < link.call("MEMORY", "USAGE", "d") < 120_000
        assert cluster.node(1).stop() == 0
        succeeds(seshat("inspect", "--data-dir", cluster.node(1).directory))

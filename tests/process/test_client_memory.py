"""Many large requests and replies stay within a node's memory, and small clients are served."""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import socket

import grpc
import pytest

from cluster import PATIENCE, Cluster, wait_until

MAXMEMORY = 500 << 20
CLIENTS = 150
VALUE = b"v" * (10 << 20)


def encode(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def status_bytes(node, field):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(status.split(f"{field}:")[1].split()[0]) << 10


def connect(node):
    return socket.create_connection((node.host, node.client_port), timeout=60 * PATIENCE)


@pytest.fixture(name="capped")
def capped_cluster(shared_cluster):
    """Fails the test if the peak RSS of a node was not near maxmemory."""
    for node in shared_cluster.nodes:
        node.client().config_set("maxmemory", MAXMEMORY)
        node.client().memory_purge()
        pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # resets the peak
    shared_cluster.leader().client().mset({"large": VALUE, "medium": VALUE[:200_000]})
    yield shared_cluster
    peaks = [status_bytes(node, "VmHWM") for node in shared_cluster.nodes]
    print("peak MiB:", [peak >> 20 for peak in peaks])
    assert max(peaks) < 1.4 * MAXMEMORY
    wait_until(lambda: all(node.client().info()["mem_clients_normal"] == 0
                           for node in shared_cluster.nodes), 30, "clients hold nothing")


@pytest.fixture(name="node", params=["leader", "follower"])
def leader_or_follower(capped, request):
    leader = capped.leader()
    return leader if request.param == "leader" else capped.others(leader)[0]


@contextlib.contextmanager
def silent_clients(node, request):
    """Each sends `request` and never reads. Ends when the node has evicted some."""
    small = node.client(single_connection_client=True)
    identity = small.client_id()
    before = small.info()["evicted_clients"]

    def has_evicted():
        assert small.set("small", "v")
        assert len(small.get("medium")) == 200_000
        return small.info()["evicted_clients"] > before

    with contextlib.ExitStack() as stack:
        for _ in range(CLIENTS):
            stack.enter_context(connect(node)).sendall(request)
        yield small
        wait_until(has_evicted, 30, "an eviction")
        assert small.client_id() == identity


def ask_all(node, request, expected, clients=CLIENTS):
    def ask(_):
        with connect(node) as connection, connection.makefile("rb") as replies:
            connection.sendall(request)
            if replies.peek(1).startswith(b"-"):
                return replies.readline()
            for start in range(0, len(expected), 1 << 20):
                part = expected[start:start + (1 << 20)]
                if (got := replies.read(len(part))) != part:
                    return got[-100:]
            return None

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        assert set(pool.map(ask, range(clients))) == {None}


def test_slow_readers_wait_and_are_evicted(node):
    with silent_clients(node, encode(b"GET", b"large")) as small:
        wait_until(lambda: small.info()["throttled_clients"] > 0, 30, "clients wait")
        wait_until(lambda: re.search(r'"client_output".* [1-9]', node.metrics()), 30, "a gauge")
    wait_until(lambda: re.search(r"client_evictions_total{.* [1-9]", node.metrics()), 30, "a count")


def test_an_unread_status_of_a_write_does_not_protect_a_slow_reader(capped):
    with silent_clients(capped.leader(), encode(b"SET", b"a", b"1") + encode(b"GET", b"large")):
        pass


def test_the_pages_that_a_burst_of_large_reads_frees_are_returned(node):
    small = node.client()
    clients = 400
    for _ in range(3):
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(connect(node)) for _ in range(clients)]
            for connection in connections:
                connection.sendall(encode(b"GET", b"large"))
            wait_until(lambda: small.info()["throttled_clients"] > 0.8 * clients, 30, "most wait")
        wait_until(lambda: small.info()["mem_clients_normal"] == 0, 30, "clients hold nothing")

    assert status_bytes(node, "VmHWM") < MAXMEMORY


def test_clients_that_read_all_get_their_replies(node):
    ask_all(node, encode(b"GET", b"large"), b"$%d\r\n%s\r\n" % (len(VALUE), VALUE), 60)


def test_large_requests_all_succeed(node):
    ask_all(node, encode(b"SET", b"upload", VALUE[:4 << 20]), b"+OK\r\n")


def test_large_transactions_do_not_block_each_other(capped):
    request = b"MULTI\r\n" + 20 * encode(b"SET", b"k", VALUE[:200_000]) + b"DISCARD\r\n"
    ask_all(capped.leader(), request, b"+OK\r\n" + 20 * b"+QUEUED\r\n" + b"+OK\r\n")


def test_unfinished_requests_are_evicted(capped):
    with silent_clients(capped.leader(), encode(b"SET", b"unfinished", VALUE)[:200_000]) as small:
        assert not small.exists("unfinished")


def test_slow_subscribers_are_evicted(capped):
    with silent_clients(capped.leader(), encode(b"SUBSCRIBE", b"news")) as small:
        wait_until(lambda: small.pubsub_numsub("news")[0][1] == CLIENTS, 30, "all subscribed")
        assert small.publish("news", VALUE) == CLIENTS


@pytest.mark.parametrize("first", [("SET", "k", "v"), ("EVAL", "return 1", 0)], ids=["set", "eval"])
@pytest.mark.parametrize("command", ["GETEX", "GET"])
def test_large_replies_behind_a_write_all_arrive(node, first, command):
    pipeline = node.client().pipeline(transaction=False).execute_command(*first)
    for _ in range(20):
        pipeline.execute_command(command, "large")

    replies = pipeline.execute(raise_on_error=False)

    assert [reply == VALUE for reply in replies[1:]] == [True] * 20


def test_slow_grpc_readers_are_evicted(capped):
    node = capped.leader()
    client = node.client()
    before = client.info()["evicted_clients"]
    options = [("grpc.http2.bdp_probe", 0)]  # or the client library buffers the replies
    with grpc.insecure_channel(node.internal_address, options) as channel:
        scan = channel.unary_stream("/seshat.v1.KeyValue/Range")
        calls = [scan(b"\x0a\x05large") for _ in range(CLIENTS)]
        wait_until(lambda: client.info()["evicted_clients"] > before, 30, "an eviction")
        for call in calls:
            call.cancel()


@pytest.mark.parametrize("resource", ["data", "as"])
def test_a_node_with_default_settings_stays_within_its_rlimit(tmp_path, resource):
    limit = 640 << 20
    cluster = Cluster(tmp_path, count=1)
    node = cluster.nodes[0]
    node.command = ("prlimit", f"--{resource}={limit}")
    values = [os.urandom(8000) for _ in range(250)]
    with cluster:
        client = node.client()
        for batch in range(200):
            keys = [f"{batch}-{i}" for i in range(len(values))]
            client.mset(dict(zip(keys, values, strict=True)))
            assert client.mget(keys) == values
        assert client.info()["total_system_memory"] == limit

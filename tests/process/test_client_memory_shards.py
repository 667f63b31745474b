"""Large reads across shards stay within a node's memory, wherever the shards are."""

import concurrent.futures
import contextlib
import pathlib

import pytest

from cluster import PATIENCE, Cluster, has_slot, slot_of, wait_until
from test_client_memory import MAXMEMORY, ask_all, connect, encode, status_bytes

CLIENTS = 100
VALUE = b"v" * (1 << 20)
KEYS = [b"value-%d" % i for i in range(60)]


@pytest.fixture(name="cluster", scope="module")
def five_nodes(tmp_path_factory):
    # Clients wait in turn for memory, which takes longer on a busy machine.
    patient = {"SESHAT_LIMITS_REQUEST_MS_MAX": str(30_000 * PATIENCE)}
    with Cluster(tmp_path_factory.mktemp("cluster"), count=5, shards=4,
                 environment=patient) as running:
        pipeline = running.nodes[0].client().pipeline(transaction=False)
        for key in KEYS:
            running.nodes[0].client().set(key, VALUE)
        for i in range(10_000):
            pipeline.set(b"%01000d" % i, "")
        pipeline.execute()
        for node in running.nodes:
            node.client().config_set("maxmemory", MAXMEMORY)
        yield running


def has_no_large_clients(node):
    info = node.client().info()
    return info["mem_clients_normal"] == 0 and info["throttled_clients"] == 0


@pytest.fixture(name="node")
def node_that_gathers(cluster):
    """It has a replica of shard 1, so it reads across shards itself, but not of every shard."""
    first, *others = cluster.wait_shards(4)
    node = next(node for node in cluster.nodes if node.id in first["replicas"]
                and any(node.id not in shard["replicas"] for shard in others))
    node.client().memory_purge()
    pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # resets the peak
    yield node
    wait_until(lambda: has_no_large_clients(node), 60, "clients hold nothing and none waits")
    peak = status_bytes(node, "VmHWM")
    print("peak MiB:", peak >> 20)
    assert peak < 1.4 * MAXMEMORY


def choose_keys(node, local, remote):
    """So many keys of which the node has a replica, and then so many of which it has none."""
    shards = [shard for shard in node.shards() if node.id in shard["replicas"]]
    found = {True: [], False: []}
    for key in KEYS:
        found[any(has_slot(shard, slot_of(key)) for shard in shards)].append(key)
    keys = found[True][:local] + found[False][:remote]
    assert len(keys) == local + remote
    return keys


def send_and_never_read(node, request):
    small = node.client()
    with contextlib.ExitStack() as stack:
        for connection in [stack.enter_context(connect(node)) for _ in range(CLIENTS)]:
            connection.sendall(request)
        wait_until(lambda: small.info()["throttled_clients"] > CLIENTS / 2, 30, "most wait")
        assert small.exists(*KEYS[:10]) == 10


@pytest.mark.parametrize(("local", "remote"), [(10, 0), (9, 1), (1, 9)])
def test_slow_readers_of_many_keys_wait(node, local, remote):
    send_and_never_read(node, encode(b"MGET", *choose_keys(node, local, remote)))


@pytest.mark.parametrize("words", ["KEYS *", "SCAN 0 COUNT 20000"])
def test_slow_readers_of_all_key_names_wait(node, words):
    send_and_never_read(node, encode(*words.encode().split()))


def test_rows_that_a_read_only_passes_over_are_not_charged(node):
    local, remote = choose_keys(node, 1, 1)
    client = node.client()
    pipeline = node.client().pipeline(transaction=False)
    # Local reads that came first could be answered at once, and the others forwarded.
    for key in 60 * [remote, local]:
        pipeline.bitcount(key)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        counts = pool.submit(pipeline.execute)
        while not counts.done():
            assert client.info()["mem_clients_normal"] < 10 * len(VALUE)

    assert counts.result() == 120 * [5 * len(VALUE)]


def test_clients_that_read_all_get_their_replies(node):
    expected = b"*10\r\n" + 10 * (b"$%d\r\n%s\r\n" % (len(VALUE), VALUE))
    ask_all(node, encode(b"MGET", *choose_keys(node, 5, 5)), expected, 40)


def test_scripts_across_shards_do_not_keep_replies_that_have_no_room(node):
    size = 16 * len(VALUE)
    script = b"return string.rep(redis.call('get', KEYS[1]), 16)"
    request = encode(b"EVAL", script, b"2", *choose_keys(node, 1, 1))
    ask_all(node, request, b"$%d\r\n%s\r\n" % (size, 16 * VALUE), 60)

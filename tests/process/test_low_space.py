"""Below the free-space limit, removals are accepted, and their space comes back."""

import contextlib
import os
import re
import shutil

import pytest

from cluster import Cluster, wait_until
from resp_connection import Connection, ErrorReply
from small_disk import make_room, small_disk, use_up
from snapshots import save

MIB = 1 << 20
FREE_BYTES_MIN = 48 * MIB
SETTINGS = {"SESHAT_STORAGE_WRITE_BUFFER_BYTES": str(8 * MIB),
            "SESHAT_LIMITS_FREE_DISK_BYTES_MIN": str(FREE_BYTES_MIN),
            "SESHAT_LIMITS_FREE_DISK_PERCENT_MIN": "0"}
REFUSED = "refused"


@contextlib.contextmanager
def on_small_disks(directory, **options):
    cluster = Cluster(directory, environment=SETTINGS, **options)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            stack.enter_context(small_disk(node.directory))
        yield stack.enter_context(cluster)


def is_low(node):
    return f"disk almost full on node {node.id}" in str(node.status()["problems"])


def run_low(nodes, missing_bytes):
    for node in nodes:
        use_up(node, leave=FREE_BYTES_MIN - missing_bytes)
    wait_until(lambda: all(member["problem"] == "its disk is almost full"
                           for node in nodes for member in node.status()["nodes"]), 10,
               "all nodes know that all are low on space")


def send(node, *lines):
    """The replies to a pipeline."""
    with contextlib.closing(Connection(node.client_port, 120)) as connection:
        replies = connection.pipeline([line.split() for line in lines])
    refusal = re.compile(r"MISCONF disk almost full on node \d: .*; not applied")
    return [REFUSED if isinstance(reply, ErrorReply) and refusal.fullmatch(reply.text) else reply
            for reply in replies]


@pytest.mark.parametrize("shards", [1, 3])
def test_only_what_adds_data_is_refused_and_only_by_leaders(tmp_path, shards):
    with on_small_disks(tmp_path, shards=shards) as cluster:
        for n in range(3):
            send(cluster.nodes[0], *(f"SET {key}{n} v" for key in "abcdefghij"),
                 f"RPUSH list{n} 1 2 3 4", f"HSET hash{n} f v g v", f"XADD stream{n} 1 f v")
        run_low(cluster.nodes, 16 * MIB)

        for n, node in enumerate(cluster.nodes):
            assert send(node, f"SET a{n} w", f"EXPIRE a{n} 1000", f"APPEND a{n} w", f"GETDEL a{n}",
                        f"SET a{n} w") == [REFUSED, 1, REFUSED, b"v", REFUSED]
            assert send(node, f"DEL b{n} c{n} d{n} e{n}", f"MSET b{n} w c{n} w d{n} w",
                        f"LPOP list{n}", f"HEXPIRE hash{n} 1000 FIELDS 1 f", f"HDEL hash{n} g",
                        f"XTRIM stream{n} MAXLEN 0") == [4, REFUSED, b"1", [1], 1, 1]
            assert send(node, f"BLPOP b{n} c{n} list{n} 0") == [[b"list%d" % n, b"2"]]
            assert send(node, "MULTI", f"DEL f{n}", f"SET g{n} w", "EXEC")[-1] == REFUSED
            assert send(node, "WATCH absent", "MULTI", f"GET g{n}", f"UNLINK f{n} g{n} h{n} i{n}",
                        "EXEC")[-1] == [b"v", 4]
            assert send(node, "EVAL return(1) 0", "EVAL_RO return(1) 0") == [REFUSED, 1]
        assert send(cluster.nodes[0], "FLUSHALL", "DBSIZE") == [b"OK", 0]

        low = cluster.nodes[0]
        for node in cluster.others(low):
            make_room(node)
        wait_until(lambda: send(low, "MSET a 1 b 1 c 1") + send(low, "SET a 2") == [b"OK"] * 2, 30,
                   "writes through the node that is still low")
        assert is_low(low)


@pytest.mark.parametrize("removal", ["UNLINK list", "FLUSHDB"])
def test_writes_resume_when_the_garbage_is_collected(tmp_path, removal):
    with on_small_disks(tmp_path, count=1) as cluster:
        node = cluster.nodes[0]
        node.client(db=1).set("kept", "v")
        for _ in range(80):
            node.client().rpush("list", *(os.urandom(MIB // 50) for _ in range(10)))
        save(node)
        run_low([node], 17 * MIB)  # more than either the data or the log

        assert send(node, "SET k v", removal, "DBSIZE")[::2] == [REFUSED, 0]

        wait_until(lambda: send(node, "SET k v") == [b"OK"], 30, "writes are accepted")
        assert node.client().info("memory")["lazyfreed_objects"] > 0


@pytest.mark.parametrize("flushes", [False, True], ids=["DEL", "FLUSHALL"])
def test_writes_resume_when_the_removed_data_and_its_log_are_gone(tmp_path, flushes):
    with on_small_disks(tmp_path, count=1) as cluster:
        node = cluster.nodes[0]
        client = node.client()
        rows = {f"key{i}": os.urandom(MIB // 50) for i in range(800)}
        for key, value in rows.items():
            client.set(key, value)
        save(node)
        run_low([node], 17 * MIB)  # more than either the data or the log
        assert send(node, "SET k v") == [REFUSED]

        kept = [] if flushes else list(rows)[::8]
        assert client.flushall() if flushes else client.delete(*rows.keys() - kept) == 700

        wait_until(lambda: send(node, "SET k v") == [b"OK"], 20, "writes are accepted")
        node.kill()
        node.start()
        cluster.wait_ready()
        assert node.client().dbsize() == len(kept) + 1
        assert all(node.client().get(key) == rows[key] for key in kept)


def test_space_comes_back_when_almost_none_is_left(tmp_path):
    with on_small_disks(tmp_path, count=1) as cluster:
        node = cluster.nodes[0]
        for i in range(16):
            node.client().set(f"key{i}", os.urandom(MIB))
        save(node)
        run_low([node], FREE_BYTES_MIN - 12 * MIB)

        assert node.client().flushall()

        wait_until(lambda: shutil.disk_usage(node.directory).free > 24 * MIB, 20,
                   "the snapshots have released the data")

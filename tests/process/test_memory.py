"""What a node keeps in memory makes room when it has to."""

import pytest
import redis

from cluster import Node, free_ports, wait_until
from small_disk import small_disk
from snapshots import create

KEYS = 200_000
VALUE = "v" * 1000
MAXMEMORY = 300 << 20


@pytest.fixture(name="node")
def one_node(tmp_path):
    node = Node(1, tmp_path / "node-1", free_ports(3), None)
    yield node
    node.stop()


def start(node):
    node.start()
    wait_until(node.is_ready, 30, f"ready; {node.log_tail()}")


def test_rows_in_memory_make_room_for_maxmemory(node):
    start(node)
    client = node.client(socket_timeout=60)
    for first in range(0, KEYS, 10_000):
        keys = [f"key-{i}" for i in range(first, first + 10_000)]
        client.mset({key: VALUE for key in keys})
        client.mget(keys)
    assert client.info("memory")["used_memory"] > MAXMEMORY

    client.config_set("maxmemory", MAXMEMORY)

    def is_written():
        try:
            return client.set("k", "v")
        except redis.ResponseError:
            return False
    wait_until(is_written, 30, "writes are accepted")


def test_status_reports_a_node_above_maxmemory(node):
    start(node)
    node.client().config_set("maxmemory", 4)
    wait_until(lambda: "node 1 is above maxmemory" in node.ask("status").stdout, 10, "the problem")
    assert node.is_ready()

    node.client().config_set("maxmemory", 0)
    wait_until(lambda: "\nhealthy\n" in node.ask("status").stdout, 10, "a healthy status")


def test_the_exported_limit_does_not_exceed_the_available_memory(node):
    def limit():
        return next(float(line.split()[1]) for line in node.metrics().splitlines()
                    if line.startswith("memory_limit_bytes{"))
    start(node)
    available = limit()
    node.client().config_set("maxmemory", MAXMEMORY)
    wait_until(lambda: limit() == MAXMEMORY, 10, "the lower limit")

    node.client().config_set("maxmemory", 2 * int(available))

    wait_until(lambda: limit() != MAXMEMORY, 10, "the higher limit")
    assert limit() == available


def test_a_snapshot_needs_room_for_the_buffers_that_the_node_has_chosen(node):
    node.environment["SESHAT_LIMITS_FREE_DISK_BYTES_MIN"] = "0"
    with small_disk(node.directory):
        try:
            start(node)
            refused = create(node)
        finally:
            node.stop()
    assert refused.returncode == 1
    assert "a snapshot needs" in refused.stderr

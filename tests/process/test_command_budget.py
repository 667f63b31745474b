"""Commands that ask for more memory than a node has get an error, and no node dies."""

import pathlib

import pytest
import redis

from cluster import PATIENCE, Cluster

MEMORY_CAP = 2 << 30
# These commands touch hundreds of megabytes, which takes a loaded machine longer than the default
# timeouts allow.
TIMEOUT_S = 60 * PATIENCE
SETTINGS = f"""
[redis]
maxmemory = '1gb'
busy-reply-threshold = {1000 * TIMEOUT_S}
[limits]
request_ms_max = {1000 * TIMEOUT_S}
"""
OVER_BUDGET = r"more than \d+ bytes of memory \(limits.command_bytes_max\); not applied"


def capped_cluster(directory, **options):
    config = directory / "seshat.toml"
    config.write_text(SETTINGS)
    cluster = Cluster(directory, extra=["--config", str(config)], **options)
    for node in cluster.nodes:
        node.command = ("prlimit", f"--data={MEMORY_CAP}")
    return cluster


def peak_bytes(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) << 10


def connect(node):
    return node.client(socket_timeout=TIMEOUT_S)


@pytest.fixture(name="capped", scope="module")
def three_capped_nodes(tmp_path_factory):
    with capped_cluster(tmp_path_factory.mktemp("budget")) as cluster:
        connect(cluster.leader()).setbit("day", 4_000_000_000, 1)
        yield cluster


@pytest.fixture(name="client")
def client_of_a_follower(capped):
    yield connect(capped.others(capped.leader())[0])
    for node in capped.nodes:
        assert connect(node).getbit("day", 4_000_000_000) == 1
        assert peak_bytes(node) < MEMORY_CAP * 3 // 4


def test_a_refused_command_changes_nothing_and_is_replayed_after_a_crash(capped, client):
    client.set("out", "old")
    with pytest.raises(redis.ResponseError, match=OVER_BUDGET):
        client.bitop("NOT", "out", "day")

    for node in capped.nodes:
        node.kill()
    for node in capped.nodes:
        node.start()
    capped.wait_ready()
    assert [connect(node).get("out") for node in capped.nodes] == [b"old"] * 3


def test_a_transaction_with_gigabytes_of_replies_is_rolled_back(client):
    client.set("large", b"v" * (10 << 20))
    transaction = client.pipeline().incr("n")
    for _ in range(400):
        transaction.get("large")

    with pytest.raises(redis.ResponseError, match=r"may have \d+ bytes; not applied"):
        transaction.execute()
    assert client.get("n") is None


@pytest.mark.parametrize("call", ["call", "pcall"])
def test_a_script_over_its_budget_writes_nothing(client, call):
    script = f"redis.call('incr', 'runs') redis.{call}('bitop', 'not', 'x', 'day') return 1"
    pipeline = client.pipeline(transaction=False).eval("return 7", 0).eval(script, 0)

    before, refused, after = pipeline.exists("runs", "x").execute(raise_on_error=False)

    assert (before, after) == (7, 0)
    assert "limits.command_bytes_max" in str(refused)


def test_one_entry_may_write_more_than_a_node_has(tmp_path):
    with capped_cluster(tmp_path, count=1) as cluster:
        node = cluster.node(1)
        pipeline = connect(node).pipeline(transaction=False).setbit("day", 8 * (20 << 20) - 1, 1)
        for i in range(40):
            pipeline.bitop("NOT", f"copy-{i}", "day")

        assert pipeline.execute()[1:] == [20 << 20] * 40
        assert peak_bytes(node) < 1 << 30


def test_a_result_that_is_too_large_across_shards_is_refused(tmp_path):
    with capped_cluster(tmp_path, count=1, shards=2) as cluster:
        client = connect(cluster.node(1))
        client.setbit("{a}day", 4_000_000_000, 1)

        with pytest.raises(redis.ResponseError, match="command_bytes_max"):
            client.bitop("NOT", "{b}out", "{a}day")
        assert client.exists("{b}out") == 0
        assert peak_bytes(cluster.node(1)) < 1 << 30

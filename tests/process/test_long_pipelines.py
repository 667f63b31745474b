"""A limit slows a client down, and drops nothing: a client that reads gets every reply."""

import concurrent.futures
import contextlib
import pathlib
import resource
import socket
import time

import pytest

from cluster import Cluster
from job_queues import TIMEOUT_S, connect, expect, make_job, place, push, tag_of_each_shard
from process_limits import MIB, memory_bytes
from resp_connection import encode

SOFT_LIMIT_S = 2


@pytest.fixture(scope="module")
def low_limits(tmp_path_factory):
    settings = {"SESHAT_LIMITS_PROPOSALS_MAX": "100",
                "SESHAT_LIMITS_CLIENT_OUTPUT_SOFT_SECONDS": str(SOFT_LIMIT_S)}
    with Cluster(tmp_path_factory.mktemp("low-limits"), environment=settings) as running:
        yield running


@pytest.fixture(name="target")
def node_and_tags(request, route):
    """The client's node and the hash tags of its keys, for the test's parameter `route`."""
    cluster = request.getfixturevalue(
        "one shard" if route in ("leader", "follower") else "four shards")
    if route == "several shards":
        return cluster.nodes[-1], list(tag_of_each_shard(cluster).values())
    placement = place(cluster)
    return placement.node(route), [placement.tag]


on_every_route = pytest.mark.parametrize(
    "route", ["leader", "follower", "no replica", "several shards"])


@on_every_route
def test_redis_py_sends_a_long_pipeline_before_it_reads(target):
    node, tags = target
    values = [make_job(i, 1000) for i in range(30_000)]
    pipeline = node.client().pipeline(transaction=False)
    for i, value in enumerate(values):
        key = f"{tags[i % len(tags)]}pair:{i}"
        pipeline.set(key, value).get(key)

    replies = pipeline.execute()

    expect(replies[0::2], [True] * len(values))
    expect(replies[1::2], values)


@on_every_route
@pytest.mark.parametrize("with_writes", [False, True], ids=["GET", "GET and EXPIRE"])
@pytest.mark.parametrize("length", [100, 400])
def test_pipelined_large_reads_all_get_their_replies(target, length, with_writes):
    node, tags = target
    keys = [f"{tags[i % len(tags)]}large:{i}" for i in range(4)]
    values = {key: make_job(key, MIB) for key in keys}
    steps = []
    for i in range(length):
        key = keys[i % len(keys)]
        steps.append((["GET", key], values[key]))
        if with_writes:
            steps.append((["EXPIRE", key, 1000 + i], 1))

    with connect(node) as connection:
        for key, value in values.items():
            expect(connection.call("SET", key, value), b"OK")
        connection.exchange(b"".join(encode(command) for command, _ in steps), 0)
        for _, expected in steps:
            expect(connection.receive(), expected)
        expect(connection.call("PING"), b"PONG")


def test_a_client_that_reads_a_large_popped_reply_slowly_stays_connected(low_limits):
    """More than the soft limit of 16 MiB stays unread for twice the time that the limit allows."""
    node = place(low_limits).node("follower")
    jobs = [make_job(i, MIB) for i in range(48)]
    push(node, "slow", jobs)
    expected = encode(jobs) + b"+PONG\r\n"

    with (socket.create_connection((node.host, node.client_port), TIMEOUT_S) as connection,
          connection.makefile("rb") as replies):
        connection.sendall(encode(["LPOP", "slow", len(jobs)]) + encode(["PING"]))
        parts = []
        for _ in range(2 * SOFT_LIMIT_S * 20):
            parts.append(replies.read(200_000))
            time.sleep(1 / 20)
        parts.append(replies.read(len(expected) - sum(map(len, parts))))

    expect(b"".join(parts), expected)


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_large_replies_of_writes_stay_within_maxmemory(shared_cluster, role):
    maxmemory, clients = 500 * MIB, 40
    value = make_job("large", 16 * MIB)
    placement = place(shared_cluster)
    placement.leader.client().set("large", value)
    for node in shared_cluster.nodes:
        node.client().config_set("maxmemory", maxmemory)
        node.client().memory_purge()
        pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # resets the peak

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(clients) as pool:
        connections = [stack.enter_context(connect(placement.node(role))) for _ in range(clients)]
        for connection in connections:
            connection.exchange(encode(["GETEX", "large"]), 0)
        runs = [pool.submit(lambda each: expect(each.receive(), value), connection)
                for connection in connections]

    peaks = [memory_bytes(node.process.pid)["VmHWM"] for node in shared_cluster.nodes]
    failures = [repr(run.exception()) for run in runs if run.exception()]
    summary = f"peaks of {[peak // MIB for peak in peaks]} MiB, {len(failures)} clients failed"
    assert not failures, f"{summary}: {set(failures)}"
    assert max(peaks) < maxmemory, summary


def test_more_writes_than_may_be_in_flight_are_all_applied_once(low_limits):
    clients, length = 1500, 100
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    placement = place(low_limits)
    nodes = [placement.leader, placement.node("follower")]
    keys = [f"counter:{i}" for i in range(clients)]

    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(nodes[i % 2])) for i in range(clients)]
        for connection, key in zip(connections, keys, strict=True):
            connection.exchange(encode(["INCR", key]) * length, 0)
        for connection in connections:
            for count in range(1, length + 1):
                expect(connection.receive(), count)

    expect(placement.leader.client().mget(keys), [b"%d" % length] * clients)

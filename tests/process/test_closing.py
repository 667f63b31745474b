"""A connection that the node closes first delivers the replies of its writes."""

import concurrent.futures
import socket
import time

import pytest
import redis

from cluster import PATIENCE, Cluster, wait_until
from test_blocking import wait_blocked

MIB = 1 << 20


@pytest.fixture
def node(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        yield cluster.node(1)


def test_a_request_over_the_limit_costs_no_earlier_reply(node):
    client = node.client(socket_timeout=30 * PATIENCE)
    client.rpush("jobs", "job")
    pipeline = client.pipeline(transaction=False).lpop("jobs").rpush("large", b"x" * 70 * MIB)

    job, error = pipeline.execute(raise_on_error=False)

    assert job == b"job"
    assert isinstance(error, redis.ResponseError) and "limits.request_bytes_max" in str(error)
    wait_until(lambda: "limits.request_bytes_max" in node.log_tail(), 10, "the reason in the log")


def test_a_stopping_node_finishes_a_pipeline_that_blocks(node):
    client = node.client(socket_timeout=30 * PATIENCE)
    client.rpush("jobs", "job")
    pipeline = client.pipeline(transaction=False).lpop("jobs").brpop("empty", 0)
    for _ in range(5000):
        pipeline.echo("x" * 100)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        replies = pool.submit(pipeline.execute)
        wait_blocked(node, 1)
        assert node.stop() == 0

    assert replies.result() == [b"job", None, *[b"x" * 100] * 5000]


def test_a_stopping_node_waits_for_a_client_that_reads_its_jobs(node):
    client, job = node.client(socket_timeout=30 * PATIENCE), b"x" * MIB
    client.rpush("jobs", *[job] * 30)
    with socket.create_connection((node.host, node.client_port), 30 * PATIENCE) as worker:
        replies = worker.makefile("rb")
        worker.sendall(b"LPOP jobs 30\r\n")
        assert replies.readline() == b"*30\r\n"
        node.process.terminate()

        for _ in range(30):
            time.sleep(0.5)  # a slow link: this takes longer than a node waits for idle clients
            assert replies.readline() == b"$%d\r\n" % MIB
            assert replies.read(MIB + 2) == job + b"\r\n"

"""What an OpenTelemetry collector gets: metrics, traces over several nodes, and logs."""

import socket
import time

import pytest
import redis

from cluster import PATIENCE, Cluster, wait_until
from otlp_collector import Collector


@pytest.fixture
def watched(tmp_path, monkeypatch):
    """Makes a cluster whose nodes send everything to a collector."""
    opened = []

    def start(protocol, count):
        collector = Collector(protocol)
        opened.append(collector)
        monkeypatch.setenv("SESHAT_TELEMETRY_OTLP_ENDPOINT", collector.endpoint)
        monkeypatch.setenv("SESHAT_TELEMETRY_OTLP_PROTOCOL", protocol)
        monkeypatch.setenv("SESHAT_TELEMETRY_METRICS_INTERVAL_SECONDS", "1")
        monkeypatch.setenv("SESHAT_TELEMETRY_TRACE_ONE_IN", "1")
        cluster = Cluster(tmp_path, count)
        opened.append(cluster.__enter__())
        return collector, cluster

    yield start
    for each in reversed(opened):
        each.__exit__(None, None, None)


def test_a_write_through_a_follower_is_one_trace_over_all_nodes(watched):
    collector, cluster = watched("grpc", 3)
    leader = cluster.leader()
    follower, other = cluster.others(leader)
    assert follower.client().set("key", "value")
    disks = [f"{part} on node {node.id}"
             for node in (leader, follower, other) for part in ("write", "sync")]
    names = ["set", "parse", "forward", "propose", "queue", "quorum", "apply", "reply", *disks]

    def find():
        requests = [span for span in collector.spans if span.name == "set"]
        trace = collector.trace_of(requests[0]) if requests else []
        # The spans of one node may come in several batches.
        return len(trace) >= len(names) and {span.node for span in trace} == {1, 2, 3} and trace

    trace = wait_until(find, 30 * PATIENCE, "the spans of all nodes")
    assert sorted(span.name for span in trace) == sorted(names)
    by_id = {span.id: span for span in trace}
    for span in trace:
        assert span.name == "set" or span.parent in by_id, span
        assert span.end >= span.start
    where = {span.name: span.node for span in trace}
    assert where["set"] == follower.id
    assert where["propose"] == leader.id
    assert where[f"sync on node {other.id}"] == other.id


@pytest.mark.parametrize("protocol", ["grpc", "http"])
def test_metrics_traces_and_logs_arrive(watched, protocol):
    collector, cluster = watched(protocol, 1)
    client = cluster.nodes[0].client()
    client.set("key", "value")
    client.get("key")

    def sets():
        counted = collector.metrics[1].get("requests_total")
        return counted and sum(
            point.as_double for point in counted.sum.data_points
            if any(each.value.string_value == "SET" for each in point.attributes))

    wait_until(lambda: sets() == 1, 30 * PATIENCE, "the count of SET")
    durations = collector.metrics[1]["request_duration_seconds"]
    assert durations.unit == "s" and sum(p.count for p in durations.histogram.data_points) >= 2
    wait_until(lambda: {"set", "get"} <= {span.name for span in collector.spans}, 30 * PATIENCE,
               "the traces")
    wait_until(lambda: "started" in collector.logs[1], 30 * PATIENCE, "the log")


def test_headers_for_the_collector_are_sent_or_left_out_with_a_warning(watched, monkeypatch):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", "Authorization=Bearer x,no name=1")
    collector, cluster = watched("grpc", 1)
    wait_until(lambda: collector.headers, 30, "a request")
    assert collector.headers["authorization"] == "Bearer x"
    assert "left out a header" in cluster.nodes[0].log_tail()


def test_what_ends_a_node_arrives_as_fatal(watched):
    collector, cluster = watched("grpc", 1)
    cluster.start_joining(4, cluster.nodes[0])  # nobody has added it

    def last_words():
        return [text for text in collector.logs[4] if text.startswith("cannot go on")]

    (text,) = wait_until(last_words, 30 * PATIENCE, "why the node ended")
    assert collector.severities[text] == "FATAL"
    cluster.node(4).process.wait(30)


def test_texts_of_clients_that_are_not_utf_8_or_too_long_do_not_spoil_what_is_sent(watched):
    collector, cluster = watched("grpc", 1)
    client = cluster.nodes[0].client()
    client.eval("redis.log(redis.LOG_WARNING, 'log \\255' .. string.rep('x', 1e6))", 0)
    with pytest.raises(redis.ResponseError):
        client.eval("return redis.error_reply('error \\255' .. string.rep('x', 1e6))", 0)

    def log():
        return next((text for text in collector.logs[1] if text.startswith("log")), None)

    assert len(wait_until(log, 30 * PATIENCE, "the log line")) < 1100
    assert "\\xff" in log()
    wait_until(lambda: [s for s in collector.spans if s.name == "eval"], 30 * PATIENCE, "the span")


@pytest.mark.parametrize("protocol", ["grpc", "http"])
def test_a_collector_that_never_answers_does_not_keep_a_node_from_stopping(
        tmp_path, monkeypatch, protocol):
    with socket.create_server(("127.0.0.1", 0)) as nobody_reads:
        endpoint = f"http://127.0.0.1:{nobody_reads.getsockname()[1]}"
        monkeypatch.setenv("SESHAT_TELEMETRY_OTLP_ENDPOINT", endpoint)
        monkeypatch.setenv("SESHAT_TELEMETRY_OTLP_PROTOCOL", protocol)
        monkeypatch.setenv("SESHAT_TELEMETRY_TRACE_ONE_IN", "1")
        with Cluster(tmp_path, 1) as cluster:
            node = cluster.nodes[0]
            with node.client() as client:
                for _ in range(3000):  # spans for many requests to the collector, 2 s each
                    client.set("key", "value")
            began = time.monotonic()
            assert node.stop() == 0
            # All that waits would take four requests, so 8 s.
            assert time.monotonic() - began < 7

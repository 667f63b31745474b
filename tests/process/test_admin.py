"""Health, readiness and metrics of real nodes."""

import json
import re

from cluster import wait_until
from test_grpc import raw_call

METRICS = {  # and their labels
    "raft_term": "node_id raft_group",
    "raft_is_leader": "node_id raft_group",
    "raft_commit_index": "node_id raft_group",
    "raft_log_size_bytes": "node_id raft_group",
    "storage_db_size_bytes": "node_id",
    "storage_num_keys": "node_id shard",
    "storage_snapshot_duration_seconds_count": "node_id",
    "requests_total": "node_id command status",
    "request_duration_seconds_count": "node_id command",
    "requests_in_flight": "node_id",
    "cluster_nodes_healthy": "",
    "cluster_shards_healthy": "",
}


def metric(text, name, **labels):
    """The value of the first sample of `name` that has all `labels`."""
    for line in text.splitlines():
        if re.match(rf"{name}[{{ ]", line) and all(f'{k}="{v}"' in line for k, v in labels.items()):
            return float(line.rsplit(" ", 1)[1])
    raise AssertionError(f"no {name} with {labels} in:\n{text}")


def test_health_pages_answer_json(shared_cluster):
    for node in shared_cluster.nodes:
        for path in ("/health", "/ready", "/live"):
            def answers(path=path, node=node):
                status, body = node.admin(path)
                return status == 200 and body
            assert isinstance(json.loads(wait_until(answers, 10, f"200 from {path}")), dict)
        wait_until(lambda node=node: node.admin("/no-such-page")[0] == 404, 10, "a 404")


def test_metrics_have_the_specified_names_and_labels(shared_cluster):
    node = shared_cluster.node(1)
    node.client().set("m", 1)
    node.client().get("m")
    assert node.ask("snapshot", "create").returncode == 0
    text = node.metrics()
    for name, labels in METRICS.items():
        sample = re.search(rf"^{name}(?:{{(.*)}})? ", text, re.MULTILINE)
        assert sample, name
        assert sorted(re.findall(r'(\w+)="', sample[1] or "")) == sorted(labels.split()), name
    assert metric(text, "requests_total", node_id=1, command="GET", status="ok") >= 1
    assert metric(text, "raft_term", node_id=1, raft_group="data") >= 1
    for name, healthy in (("cluster_nodes_healthy", 3), ("cluster_shards_healthy", 1)):
        wait_until(lambda name=name, healthy=healthy: metric(node.metrics(), name) == healthy, 10,
                   f"{name} = {healthy}")


def test_exactly_one_leader_a_group(shared_cluster):
    for group in ("system", "data"):
        def leaders(group=group):
            return sum(metric(node.metrics(), "raft_is_leader", node_id=node.id,
                              raft_group=group) for node in shared_cluster.nodes)
        wait_until(lambda: leaders() == 1, 10, f"one leader of {group}")


def test_a_node_without_quorum_says_why(cluster):
    node = cluster.node(1)
    cluster.node(2).kill()
    cluster.node(3).kill()

    def names_both():
        status, reasons = node.admin("/health")
        return status == 503 and "node 2" in reasons and "node 3" in reasons
    wait_until(names_both, 10, "unhealthy, and why")
    assert node.admin("/ready")[0] == 503
    wait_until(lambda: raw_call(node, "/grpc.health.v1.Health/Check", b"") == b"\x08\x02", 10,
               "gRPC's health says the same")
    wait_until(lambda: node.admin("/live")[0] == 200, 10, "alive")


def test_key_count_is_exact(cluster):
    client = cluster.node(1).client()
    for i in range(50):
        client.set(f"k:{i}", i)
    client.delete("k:0", "k:1", "nothing")

    def counts():
        return [metric(node.metrics(), "storage_num_keys", node_id=node.id)
                for node in cluster.nodes]
    wait_until(lambda: counts() == [48, 48, 48], 10, f"48 keys everywhere, not {counts()}")


def test_an_idle_node_stays_under_100_mb(cluster):
    def resident_kb(node):
        with open(f"/proc/{node.process.pid}/status") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmRSS"))
    for node in cluster.nodes:
        wait_until(lambda node=node: resident_kb(node) < 100_000, 10,
                   f"node {node.id} under 100 MB; it held {resident_kb(node)} kB at first")


def log_events(node, target):
    """What that part of the node has logged."""
    lines = node.log_path.read_text().splitlines()
    return [json.loads(line) for line in lines if f'"target":"{target}"' in line]


def test_a_log_line_names_its_node_group_and_term(shared_cluster):
    for node in shared_cluster.nodes:
        assert {event["node"] for event in log_events(node, "node")} == {node.id}
    leading = [event for node in shared_cluster.nodes for event in log_events(node, "raft")
               if event["message"] == "leads a group"]
    assert {event["group"] for event in leading} == {0, 1}
    assert all(event["term"] >= 1 for event in leading)


def test_the_log_level_changes_while_the_node_runs(shared_cluster):
    leader = shared_cluster.leader()  # it runs the scripts
    client = leader.client()
    for wanted in ("warning", "debug"):
        client.config_set("loglevel", wanted)
        assert client.config_get("loglevel") == {"loglevel": wanted}
        for level in ("DEBUG", "NOTICE", "WARNING"):
            client.eval(f"redis.log(redis.LOG_{level}, 'at {wanted}')", 0)
    client.config_set("loglevel", "notice")
    assert [(event["message"], event["level"]) for event in log_events(leader, "client")] == [
        ("at warning", "warn"), ("at debug", "debug"), ("at debug", "info"), ("at debug", "warn")]


def test_the_status_command_and_the_status_page_agree(shared_cluster):
    node = shared_cluster.nodes[0]

    printed, page = json.loads(node.ask("status", "--json").stdout), node.status()

    assert printed.keys() == page.keys()
    assert (printed["store_id"], printed["pid"]) == (page["store_id"], node.process.pid)

"""monitoring/ on real nodes and the real Prometheus: every panel has data, every alert fires."""

import contextlib
import itertools
import json
import re
import shutil
import socket

import pytest
import redis

from cluster import Cluster, wait_until
from prometheus import MONITORING, Prometheus, promtool
from slow_disk import SlowDisks
from wall_clock import WallClocks

MANUAL = MONITORING.parent / "docs/monitoring.md"
ALERTS = set(re.findall(r"alert: (\w+)", (MONITORING / "alerts.yml").read_text()))
CLIENTS_MAX = 40
SLOW_MS = 300
DAY_S = 86400


def voters_seen_by(instance, group, live, voters="3x200"):
    labels = f'{{instance="{instance}",raft_group="{group}"}}'
    return {f"cluster_voters{labels}": voters, f"cluster_voters_live{labels}": live}


def expiry_in(days):
    """The time of a test begins at 0. A renewal is due from its 10th minute on."""
    return {'tls_certificate_expiry_timestamp_seconds{certificate="node"}':
            f"{days * DAY_S + 600}x200"}


# Faults that real nodes do not show quickly: an alert and its series, with a value every 15 s.
# The fault begins after 10 minutes.
SIMULATED = {
    "SeshatReplicaBehind": {'raft_lag_entries{node_id="3",raft_group="data"}': "0x40 5000x160"},
    "SeshatNodeUnfit": {'cluster_node_unfit{member="2",reason="packet_loss"}': "0x40 1x160"},
    "SeshatWritesStall": {'storage_write_stall_seconds_total{node_id="1"}': "0x40 0+3x160"},
    # Nobody has the series before replicas differ.
    "SeshatReplicasDiffer": {
        'state_mismatches_total{node_id="1",shard="1",replica="3"}': "_x40 1x160"},
    # One node of many is down. A node that is cut off from all others does not count.
    "SeshatFewNodesHealthy": {**voters_seen_by(1, "system", "7x40 6x160", "7x200"),
                              **voters_seen_by(1, "shard_2", "3x40 2x160"),
                              **voters_seen_by(9, "shard_2", "2x200"),
                              **voters_seen_by(1, "shard_3", "1x200", "1x200")},
    # A shard loses all its nodes, and with them its raft_* series.
    "SeshatNoLeader": {'raft_is_leader{node_id="1",raft_group="system"}': "1x200",
                       'raft_is_leader{node_id="7",raft_group="shard_2"}': "1x40 stale",
                       **voters_seen_by(1, "shard_2", "3x40 0x160"),
                       **voters_seen_by(9, "shard_2", "0x200")},
    "SeshatZoneLossNotTolerated": {'cluster_zones{instance="1"}': "2x40 3x160",
                                   'cluster_fault_tolerance{kind="zones"}': "0x200"},
    "SeshatArchiveBehind": {'archive_age_seconds{node_id="1"}': "5x40 20+15x160",
                            'archive_age_seconds{node_id="2"}': "5x40 20+15x130 0+15x29"},
    "SeshatArchiveProblem": {'archive_problem{node_id="1"}': "0x40 1x160"},
    "SeshatLinkDown": {'transport_peer_relay{node_id="1",peer="2"}': "0x40 3x160"},
    "SeshatClockSkew": {'cluster_clock_skew_seconds{node_id="1"}': "1x40 -28800x160"},
    "SeshatCertificateExpiresSoon": expiry_in(14),
    "SeshatCertificateExpiryImminent": expiry_in(2),
    "SeshatSecretReloadFailed": {'cluster_secret_reload_failed{node_id="1"}': "0x40 1x160"},
    "SeshatCertificateReloadFailed": {'tls_reload_failed{node_id="1"}': "0x40 1x160"},
}


def test_prometheus_accepts_the_files_and_each_alert_says_where_to_read_on():
    promtool("check", "config", str(MONITORING / "prometheus.yml"))  # and the rules that it names
    sections = {heading.lower().replace(" ", "-"): text for heading, text in re.findall(
        r"^### (.*)\n((?:(?!#).*\n)*)", MANUAL.read_text(), re.MULTILINE)}
    runbooks = dict(re.findall(r"alert: (\w+)\n.*?runbook: docs/monitoring.md#(\S+)",
                               (MONITORING / "alerts.yml").read_text(), re.DOTALL))
    assert set(runbooks) == ALERTS
    for alert, anchor in runbooks.items():
        assert f"`{alert}`" in sections[anchor]


@pytest.mark.parametrize("alert", SIMULATED)
def test_an_alert_fires_on_series_like_those_of_its_fault_and_only_for_our_job(tmp_path, alert):
    count = f'count(ALERTS{{alertname="{alert}",alertstate="firing"}})'
    tests = {
        "rule_files": [str(MONITORING / "alerts.yml")],
        "evaluation_interval": "1m",
        "tests": [{
            "interval": "15s",
            "input_series": [{"series": series.replace("{", f'{{job="{job}",'), "values": values}
                             for series, values in SIMULATED[alert].items()],
            "promql_expr_test": [
                {"expr": count, "eval_time": "9m", "exp_samples": []},
                {"expr": count, "eval_time": "45m", "exp_samples": at_the_end},
            ]} for job, at_the_end in [("seshat", [{"labels": "{}", "value": 1}]), ("other", [])]]}
    path = tmp_path / "tests.yml"
    path.write_text(json.dumps(tests))  # which is YAML, too
    promtool("test", "rules", str(path))


def test_every_rule_and_query_selects_the_job():
    rules = re.findall(r"expr: (.*?)\n +(?:for|labels):", (MONITORING / "alerts.yml").read_text(),
                       re.DOTALL)
    assert len(rules) == len(ALERTS)
    first_column = re.findall(r"^\| (`.*?) \|", MANUAL.read_text().partition("\n## Metrics\n")[2],
                              re.MULTILINE)
    metrics = set(re.findall(r"\w+", " ".join(first_column)))
    for expression in [*rules, *(expression for _, expression in queries())]:
        selected = re.sub(r'\w+\{job="seshat"[^}]*\}', "", expression)
        assert selected != expression and "{" not in selected, expression
        assert not metrics & set(re.findall(r"\w+", selected)), expression


def test_prometheus_accepts_the_variant_for_https(tmp_path):
    config = re.sub(r"# (scheme:|tls_config:|  ca_file:)", r"\1",
                    (MONITORING / "prometheus.yml").read_text())
    assert "\n    scheme: https\n" in config
    (tmp_path / "prometheus.yml").write_text(config)
    promtool("check", "config", "--syntax-only", str(tmp_path / "prometheus.yml"))


@pytest.fixture(name="disks")
def slow_disks(tmp_path):
    return SlowDisks(tmp_path)


@pytest.fixture(name="clocks")
def wall_clocks(tmp_path):
    return WallClocks(tmp_path)


@pytest.fixture(name="cluster")
def cluster_to_harm(tmp_path, disks, clocks, monkeypatch):
    monkeypatch.setenv("SESHAT_LIMITS_CLIENTS_MAX", str(CLIENTS_MAX))
    monkeypatch.setenv("SESHAT_SLOW_DISK_SUSTAINED_MS", "1000")
    # The disk of the machine that runs the tests may have little room.
    monkeypatch.setenv("SESHAT_LIMITS_FREE_DISK_BYTES_MIN", "1")
    monkeypatch.setenv("SESHAT_LIMITS_FREE_DISK_PERCENT_MIN", "0")
    cluster = Cluster(tmp_path)
    for node in cluster.nodes:
        slow, wrong = disks.environment(node), clocks.environment(node)
        both = f"{slow['LD_PRELOAD']}:{wrong['LD_PRELOAD']}"
        node.environment = {**slow, **wrong, "LD_PRELOAD": both}
    return cluster


def use(nodes):
    """Some of everything: writes, reads and an error through each node."""
    for node in nodes:
        with node.client() as client, contextlib.suppress(redis.ResponseError):
            client.set(f"key:{node.id}", "value")
            client.get(f"key:{node.id}")
            client.incr(f"key:{node.id}")


def queries():
    """(panel, expression) of the dashboard, with values for Grafana's variables."""
    dashboard = json.loads((MONITORING / "dashboard.json").read_text())
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            expression = target["expr"].replace("$node_id", "1|2|3").replace("$job", "seshat")
            yield panel["title"], expression.replace("$__rate_interval", "10s")


def check_panels(prometheus, cluster):
    for panel, expression in queries():
        def has_data(expression=expression):
            return prometheus.values(expression) or use(cluster.nodes)
        wait_until(has_data, 20, f"data for {panel}: {expression}")


def check_page(node):
    page = node.metrics()
    promtool("check", "metrics", text=page)
    described = MANUAL.read_text()
    names = re.findall(r"^# TYPE (\S+)", page, re.MULTILINE)
    assert [name for name in names if f"`{name}`" not in described] == []
    for owner in ("block_cache", "memtables"):
        assert re.search(rf'^memory_bytes{{.*owner="{owner}"}} [1-9]', page, re.MULTILINE), owner


def wait_for_alerts(prometheus, wanted, meanwhile=lambda: None):
    def all_fire():
        meanwhile()
        return wanted <= prometheus.firing()
    wait_until(all_fire, 20, f"{wanted} fire")
    return wanted


def harm_what_runs(prometheus, cluster, disks, clocks):
    """Faults that do not keep a majority from working; those of node 3 are that it is dead."""
    one, two, three = cluster.nodes
    three.kill()
    disks.slow(one, SLOW_MS)
    seconds = itertools.count(10, 10)

    def go_on():
        clocks.shift(one, next(seconds))
        use([one])
    with contextlib.ExitStack() as connections, two.client() as client:
        wrong = client.pipeline(transaction=False)
        for _ in range(1000):
            wrong.execute_command("GET")
        wrong.execute(raise_on_error=False)
        client.config_set("maxmemory", "1mb")
        for _ in range(CLIENTS_MAX + 1):
            address = (two.host, two.client_port)
            connections.enter_context(socket.create_connection(address))
        fired = wait_for_alerts(prometheus, {
            "SeshatNodeDown", "SeshatFewNodesHealthy", "SeshatSlowDisk", "SeshatClockJumps",
            "SeshatManyErrors", "SeshatMemoryNearLimit", "SeshatClientsRefused"}, go_on)
        client.config_set("maxmemory", "0")
    disks.heal(one)
    return fired


def run_out_of_disk(prometheus, node, disks):
    """Starts it below its limit, and then leaves it no room for a snapshot."""
    nearly_all = shutil.disk_usage(node.directory.parent).total - 1
    node.environment["SESHAT_LIMITS_FREE_DISK_BYTES_MIN"] = str(nearly_all)
    node.start()
    wait_until(node.is_ready, 30, f"node {node.id} ready")
    disks.report_free(node, 1 << 20)
    node.ask("snapshot", "create")
    return wait_for_alerts(prometheus,
                           {"SeshatDiskFillsUp", "SeshatDiskFull", "SeshatSnapshotsFail"})


def test_every_panel_has_data_and_every_alert_fires(tmp_path, cluster, disks, clocks):
    # It looks at its targets 5 s after its start: the nodes start meanwhile.
    with Prometheus(tmp_path / "prometheus", cluster.nodes) as prometheus, cluster:
        check_panels(prometheus, cluster)
        check_page(cluster.node(2))
        wait_until(lambda: not prometheus.firing(), 10, "no alert while all is well")

        fired = harm_what_runs(prometheus, cluster, disks, clocks)
        fired |= run_out_of_disk(prometheus, cluster.node(3), disks)
        cluster.node(2).kill()
        cluster.node(3).kill()
        fired |= wait_for_alerts(prometheus, {"SeshatNoLeader", "SeshatNoQuorum"})

    assert fired | set(SIMULATED) == ALERTS

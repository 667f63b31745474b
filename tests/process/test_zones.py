"""Zones on real nodes: placement, the loss of a whole zone, and what status and metrics say."""

import itertools
import json
import re
import threading

import redis

from cluster import Cluster, wait_until
from history import Load, let_it_run

SURVIVES_A_ZONE = {"summary": "Survives the loss of any 1 node or any 1 zone.",
                   "nodes": 1, "zones": 1}


def in_zones(directory, zones, **options):
    cluster = Cluster(directory, count=len(zones), **options)
    for node, zone in zip(cluster.nodes, zones, strict=True):
        node.extra += ["--zone", zone]
    return cluster


def status_of(node):
    def page():
        code, body = node.admin("/status")
        return code == 200 and json.loads(body)
    return wait_until(page, 10, f"the status of node {node.id}")


def spreads(node):
    """The zones of each shard with slots, such as "abc"; None while its replicas move."""
    status = status_of(node)
    zones = {member["node_id"]: member["zone"] for member in status["nodes"]}
    return {"".join(sorted(zones[replica] for replica in shard["replicas"]))
            if shard["replicas"] == shard["wanted"] else None
            for shard in status["shards"] if shard["slot_count"]}


def wait_for_tolerance(node, expected):
    wait_until(lambda: status_of(node)["fault_tolerance"].items() >= expected.items(), 30,
               f"{expected} on node {node.id}")


def gauges(node, name):
    return {group: float(value) for group, value in re.findall(
        rf'^{name}{{raft_group="(\w+)"}} (\S+)$', node.metrics(), re.MULTILINE)}


class Inserts(threading.Thread):
    """Writes each key once, so that no later write hides a lost one. A context manager."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.clients = [node.client(socket_timeout=3) for node in nodes]
        self.acknowledged = []
        self.is_done = threading.Event()

    def run(self):
        for number, client in enumerate(itertools.cycle(self.clients)):
            if self.is_done.wait(0.005):
                return
            try:
                client.set(f"once:{number}", number)
            except redis.RedisError:
                continue
            self.acknowledged.append(number)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.is_done.set()
        self.join(timeout=60)

    def check_on(self, node):
        numbers = list(self.acknowledged)
        assert numbers
        assert node.client().mget([f"once:{each}" for each in numbers]) == [
            str(each).encode() for each in numbers]


def test_six_nodes_lose_a_zone_under_load_and_no_acknowledged_write(tmp_path):
    environment = {"SESHAT_SHARDS_DEAD_NODE_SECONDS": "5"}
    with in_zones(tmp_path, "aabbcc", shards=4, environment=environment) as cluster:
        lost, survivors = cluster.nodes[:2], cluster.nodes[2:]
        witness = survivors[0]
        assert spreads(witness) == {"abc"}
        for node in cluster.nodes:
            wait_for_tolerance(node, SURVIVES_A_ZONE)
        text = witness.ask("status").stdout
        assert SURVIVES_A_ZONE["summary"] in text and re.search(r"this node +b\n", text), text
        shard = next(each for each in status_of(witness)["shards"] if each["slot_count"])
        in_a, in_b, _ = shard["replicas"]
        refused = witness.ask("shard", "move", shard["shard_id"], "--from", in_a, "--to", 7 - in_b)
        assert refused.returncode == 1 and "2 of its 3 replicas in zone b" in refused.stderr

        with Load(cluster.nodes, writers=4) as load, Inserts(cluster.nodes) as inserts:
            let_it_run(load, 100)
            for node in lost:
                node.process.kill()
            for node in lost:
                node.process.wait()

            wait_for_tolerance(witness, {
                "summary": "Cannot afford to lose a node: "
                           "shard 1 has 4 of 6 voters up and needs 4.",
                "nodes": 0, "zones": 0})
            live = gauges(witness, "cluster_voters_live")
            assert len(live) == 6 and live["system"] == live["data"] == 4, live
            wait_until(lambda: spreads(witness) <= {"bbc", "bcc"}, 60, "the shards rebuilt")
            let_it_run(load, 100)
            inserts.check_on(witness)

            for node in lost:
                node.start()
            wait_until(lambda: spreads(witness) == {"abc"}, 60, "the spread restored")
            for node in cluster.nodes:
                wait_for_tolerance(node, SURVIVES_A_ZONE)
            let_it_run(load, 100)

        cluster.wait_ready()
        for node in (lost[0], witness):
            load.check_on(node)
            inserts.check_on(node)


def test_a_zone_with_three_of_five_nodes_may_fail_once_a_restart_has_named_a_third_zone(tmp_path):
    with in_zones(tmp_path, "aaabb", replicas=None) as cluster:
        fourth, fifth = cluster.nodes[3:]
        wait_for_tolerance(fourth, {
            "summary": "Survives the loss of any 2 nodes, but not of zone a: shard 1 would have 2 "
                       "of 5 voters up and needs 3.", "nodes": 2, "zones": 0})

        fifth.stop()
        fifth.extra[-1] = "c"
        fifth.start()
        for node in (fourth, fifth):
            wait_for_tolerance(node, SURVIVES_A_ZONE)
        wait_until(lambda: [each["state"] for each in status_of(fourth)["nodes"]] == [
            "voter", "learner", "learner", "voter", "voter"], 10, "two learners")
        cluster.wait_ready()
        cluster.node(2).client().set("key", "through a learner")
        for node in cluster.nodes[:3]:
            node.kill()

        with Load([fourth, fifth], writers=1) as load:
            let_it_run(load, 10)
        assert fifth.client().get("key") == b"through a learner"


def test_every_node_reports_a_shard_that_has_lost_all_its_nodes_and_none_that_has_ended(tmp_path):
    environment = {"SESHAT_SHARDS_BALANCE": "no", "SESHAT_SHARDS_REPLICAS": "1",
                   "SESHAT_LIMITS_REQUEST_MS_MAX": "1000"}
    with Cluster(tmp_path, environment=environment) as cluster:
        first, *others = cluster.nodes
        for _ in range(2):
            assert first.ask("shard", "split", 1).returncode == 0
        wait_until(lambda: "shard_3" in gauges(others[0], "cluster_voters"), 10, "shard 3")
        assert first.ask("shard", "merge", 3, 1).returncode == 0

        first.kill()

        for node in others:
            wait_until(lambda node=node: gauges(node, "cluster_voters_live") == {
                "system": 2, "data": 2, "shard_2": 0}, 10, "shard 2 without a live voter")
            assert gauges(node, "cluster_voters") == {"system": 3, "data": 3, "shard_2": 1}
            assert status_of(node)["fault_tolerance"]["summary"] == (
                "A majority is lost: shard 2 has 0 of 1 voters up and needs 1.")

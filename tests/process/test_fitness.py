"""A node that half works gives up its leaderships, is named by all nodes, and comes back."""

import contextlib
import itertools
import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from cluster import Cluster, wait_until
from network import Network
from slow_disk import HANG_MS, SlowDisks

COLD_KEYS = 4000
SMALL_CACHES = {"SESHAT_STORAGE_BLOCK_CACHE_BYTES": "1mb", "SESHAT_STORAGE_ROW_CACHE_BYTES": "1mb"}

# The fault, and how status describes it.
DISK_FAULTS = {
    "reads hang": (lambda disks, node: disks.slow_reads(node, HANG_MS), "does not respond"),
    "syncs hang": (lambda disks, node: disks.slow(node, HANG_MS), "does not respond"),
    "slow reads": (lambda disks, node: disks.slow_reads(node, 200), "is slow: a read"),
}


@contextlib.contextmanager
def cluster_with_cold_keys(directory, shards):
    disks = SlowDisks(directory)
    cluster = Cluster(directory, shards=shards, environment=SMALL_CACHES)
    for node in cluster.nodes:
        node.environment.update(disks.environment(node))
    with cluster:
        try:
            for first in range(0, COLD_KEYS, 500):
                cluster.node(1).client().mset(
                    {f"cold:{i}": os.urandom(2000) for i in range(first, first + 500)})
            for node in cluster.nodes:
                assert node.ask("snapshot", "create").returncode == 0
            yield cluster, disks
        finally:
            for node in cluster.nodes:
                disks.heal(node)


def status_of(node):
    return json.loads(node.admin("/status")[1])


def problem_of(sick, asked):
    return next(each["problem"] for each in status_of(asked)["nodes"] if each["node_id"] == sick.id)


def leads_nothing(node):
    return all(group["role"] != "leader" for group in status_of(node)["groups"])


def refusal_by(node):
    try:
        node.client().set("k", "v")
    except redis.ResponseError as error:
        assert str(error).startswith("MISCONF")
        return str(error)
    return ""


def wait_until_healthy(cluster):
    wait_until(lambda: all(status_of(node)["healthy"] for node in cluster.nodes), 20, "health")


@contextlib.contextmanager
def transactions_through(nodes, numbers):
    """Each node has a client that touches cold keys and counts. None may get an error."""
    running = True

    def work(client, counter):
        count = int(client.get(counter) or 0)
        while running:
            count += 1
            cold = f"cold:{next(numbers) * 37 % COLD_KEYS}"
            assert client.pipeline().append(cold, "x").incr(counter).execute()[1] == count

    with ThreadPoolExecutor() as pool:
        workers = [pool.submit(work, node.client(), f"count:{node.id}") for node in nodes]
        try:
            yield
        finally:
            running = False
        for worker in workers:
            worker.result()


@pytest.mark.parametrize("shards", [1, 3])
def test_all_clients_are_served_while_the_leaders_disk_is_bad(tmp_path, shards):
    numbers = itertools.count()
    with cluster_with_cold_keys(tmp_path, shards) as (cluster, disks):
        for name, (harm, problem) in DISK_FAULTS.items():
            sick = cluster.leader()
            own_client = sick.client()
            own_client.set("a", "before")

            with transactions_through(cluster.nodes, numbers):
                harm(disks, sick)
                wait_until(lambda s=sick, p=problem: leads_nothing(s) and all(
                    p in problem_of(s, node) for node in cluster.nodes), 10, name)

            cluster.others(sick)[0].client().mset({"a": name, "b": name})
            assert own_client.get("a") == name.encode()
            assert own_client.mget("a", "b") == [name.encode()] * 2
            assert own_client.keys("a") == [b"a"]
            assert own_client.dbsize() > COLD_KEYS
            if "hang" in name:
                assert "the disk does not respond" in sick.admin("/ready")[1]
            disks.heal(sick)
            wait_until_healthy(cluster)


def test_a_node_that_is_low_on_space_neither_keeps_nor_gets_a_leadership(tmp_path):
    with cluster_with_cold_keys(tmp_path, 1) as (cluster, disks):
        sick = cluster.leader()
        healthy = cluster.others(sick)[0]

        disks.report_free(sick, 500 << 20)
        wait_until(lambda: leads_nothing(sick) and problem_of(sick, healthy), 10, "a new leader")

        assert healthy.client().set("k", "v")
        status = healthy.ask("status")
        assert status.returncode == 1
        assert f"node {sick.id}: its disk is almost full" in status.stdout
        assert f'cluster_node_unfit{{member="{sick.id}",reason="low_space"}} 1' in healthy.metrics()
        transfer = ("leader", "transfer", "--group", "data", "--to", sick.id)
        refused = healthy.ask(*transfer)
        assert refused.returncode != 0
        assert f"node {sick.id} is unfit to lead" in refused.stderr

        # Further writes would fill both disks, and cost the majority.
        disks.report_free(healthy, 500 << 20)
        last = cluster.others(sick)[1]
        wait_until(lambda: leads_nothing(healthy) and refusal_by(last), 10, "a refusal")
        assert all(f"node {node.id}" in refusal_by(last) for node in (sick, healthy))
        assert last.client().delete("k") == 1

        disks.heal(sick)
        disks.heal(healthy)
        wait_until_healthy(cluster)
        assert not refusal_by(last)
        assert healthy.ask(*transfer).returncode == 0


def test_slow_reads_on_all_nodes_move_nothing_although_only_the_leader_reads(tmp_path):
    with cluster_with_cold_keys(tmp_path, 1) as (cluster, disks):
        leader = cluster.leader()
        for node in cluster.nodes:
            disks.slow_reads(node, 100)

        for i in range(0, COLD_KEYS, 80):
            assert leader.client().strlen(f"cold:{i}") == 2000

        assert "a read takes" not in leader.log_path.read_text()


def test_a_leader_that_loses_packets_hands_over(tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("s" * 32)
    extra = ["--cluster-secret-file", str(secret), "--protected-mode", "no"]
    with Network() as network, Cluster(tmp_path, extra=extra, network=network) as cluster:
        sick = cluster.leader()

        with transactions_through(cluster.others(sick), itertools.count()):
            network.lose_packets(sick, 5)
            wait_until(lambda: leads_nothing(sick) and all(
                "loses packets" in problem_of(sick, node) for node in cluster.nodes), 10, "a move")

        network.heal(sick)
        wait_until_healthy(cluster)


def test_a_node_whose_disk_hangs_stops_serving_changed_users(tmp_path):
    disks = SlowDisks(tmp_path)
    cluster = Cluster(tmp_path)
    for node in cluster.nodes:
        node.environment.update(disks.environment(node))
    with cluster, contextlib.ExitStack() as cleanup:
        leader = cluster.leader()
        sick, admin, clients = cluster.others(leader)[0], leader.client(), {}
        for name in "deleted", "changed", "kept":
            admin.execute_command("ACL", "SETUSER", name, "on", ">p", "+@all", "~*", "&*")
            clients[name] = sick.client(username=name, password="p", single_connection_client=True)
        subscriber = clients["deleted"].connection_pool.get_connection("SUBSCRIBE")
        subscriber.send_command("SUBSCRIBE", "channel")
        subscriber.read_response()
        cleanup.callback(disks.heal, sick)
        disks.slow(sick, HANG_MS)
        admin.set("k", "v")
        wait_until(lambda: "does not respond" in problem_of(sick, leader), 10, "a stall")

        admin.execute_command("ACL", "SETUSER", "changed", "-set")
        admin.execute_command("ACL", "DELUSER", "deleted")

        with pytest.raises(redis.ConnectionError):
            subscriber.read_response()
        with pytest.raises(redis.ResponseError, match="the user has changed"):
            clients["deleted"].flushall()
        assert clients["kept"].get("k") == b"v"
        assert status_of(leader)["fault_tolerance"]["nodes"] == 0
        disks.heal(sick)
        wait_until_healthy(cluster)
        assert clients["changed"].get("k") == b"v"

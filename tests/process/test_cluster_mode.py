"""--redis-mode cluster: what clients send to all masters adds up, whoever leads the shards."""

import subprocess

import pytest
import redis
from redis.cluster import RedisCluster

from cluster import PATIENCE, Cluster, run, wait_until
from failover_clients import (CLIENTS, NODE_ENVIRONMENT, check_nothing_is_lost, wait_for_writes,
                              writing)
from test_cluster_clients import KEYS, heard_until_now
from test_messages import subscribe
from tls_cluster import Certificates, TlsCluster

LIBRARY = "#!lua name=py\nredis.register_function('seven', function() return 7 end)"
# Nodes, shards, and the masters that follow from them.
SHAPES = [(3, 1, 1), (3, 5, 3)]


@pytest.fixture(scope="module", params=SHAPES, ids=str)
def started(request, tmp_path_factory):
    count, shards, master_count = request.param
    with Cluster(tmp_path_factory.mktemp("cluster"), count=count, shards=shards,
                 extra=["--redis-mode", "cluster"]) as running:
        running.master_count = master_count
        yield running


@pytest.fixture
def cluster(started):
    """With KEYS, and no others."""
    wait_until(lambda: all(len(masters_of(started, node)) == started.master_count
                           and b"fail" not in node.client().execute_command("CLUSTER", "NODES")
                           for node in started.nodes), 10, "all nodes answer")
    whole(started.nodes[0]).flushall()
    whole(started.nodes[0]).mset(dict.fromkeys(KEYS, 1))
    return started


def whole(node):
    client = node.client(single_connection_client=True)
    client.execute_command("CLIENT", "REDIRECT", "OFF")
    return client


def masters_of(cluster, asked):
    ports = {master[1] for _, _, master, *_ in asked.client().execute_command("CLUSTER", "SLOTS")}
    return [node for node in cluster.nodes if node.client_port in ports]


def take_over(node):
    """Makes it the leader of all shards."""
    def leads():
        try:
            return node.client().execute_command("CLUSTER", "FAILOVER")
        except redis.ResponseError as error:
            return "to a replica" in str(error)
    wait_until(leads, 10, f"node {node.id} leads")


def check_each_key_is_listed_once(masters, keys):
    clients = [node.client() for node in masters]
    shares = [client.keys() for client in clients]
    assert sorted(key for share in shares for key in share) == sorted(keys)
    for client, share in zip(clients, shares, strict=True):
        assert client.dbsize() == len(share)
        assert sorted(client.scan_iter(count=7)) == sorted(share)
        assert client.randomkey() in share


def test_redis_py_sees_every_master(cluster):
    client = RedisCluster(host="127.0.0.1", port=cluster.nodes[0].client_port)
    masters = masters_of(cluster, cluster.nodes[0])

    assert {each.port for each in client.get_primaries()} == {each.client_port for each in masters}
    assert len(client.get_replicas()) == len(cluster.nodes) - len(masters)
    assert [node for node in cluster.nodes if node.client().role()[0] == b"master"] == masters
    assert sorted(client.scan_iter()) == sorted(KEYS)
    assert client.dbsize(target_nodes=client.PRIMARIES) == len(KEYS)
    assert client.evalsha(client.script_load("return 7"), 1, "key") == 7
    assert client.flushall()
    assert run(["redis-cli", "--cluster", "check", f"127.0.0.1:{masters[0].client_port}"]
               ).returncode == 0
    client.close()


def test_glide_and_ioredis_send_commands_to_every_master(cluster):
    result = subprocess.run(
        ["node", str(CLIENTS / "all_masters.js"), str(cluster.master_count),
         str(cluster.nodes[0].client_port)],
        env=NODE_ENVIRONMENT, capture_output=True, text=True, timeout=60 * PATIENCE, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def test_a_library_with_other_code_still_needs_replace(cluster):
    for node in masters_of(cluster, cluster.nodes[0]):
        assert node.client().function_load(LIBRARY) == b"py"
    with pytest.raises(redis.ResponseError, match="already exists"):
        cluster.nodes[0].client().function_load(LIBRARY.replace("7", "8"))


def test_masters_list_each_key_once_while_leaders_change(cluster):
    masters = masters_of(cluster, cluster.nodes[0])
    wait_until(lambda: len(KEYS) == sum(node.client().info("keyspace").get("db0", {}).get("keys", 0)
                                        for node in masters), 10, "INFO counts the keys")
    assert whole(masters[0]).dbsize() == len(KEYS)
    with pytest.raises(redis.ResponseError, match="invalid cursor"):
        masters[-1].client().scan("x")

    scanned = []
    for master, next_leader in zip(masters, reversed(cluster.nodes), strict=False):
        for key in master.client().scan_iter(count=20):
            if len(scanned) % 25 == 0:
                take_over(next_leader)
            scanned.append(key)
        check_each_key_is_listed_once(masters, KEYS)
    assert sorted(scanned) == sorted(KEYS)


def test_listeners_on_all_masters_hear_each_event_once_while_leaders_change(cluster):
    masters = masters_of(cluster, cluster.nodes[0])
    for node in masters:
        node.client().config_set("notify-keyspace-events", "E$")
    listeners = [subscribe(node, "__keyevent@0__:set", "end") for node in masters]
    assert sum(node.client().pubsub_numsub("end")[0][1] for node in cluster.nodes) == len(masters)
    writer = whole(cluster.nodes[0])

    for i, key in enumerate(KEYS):
        if i % 25 == 0:
            take_over(cluster.nodes[i % 3])
        writer.set(key, 2)

    for node in masters:
        node.client().keys()  # then it has applied all writes to its slots
    heard = []
    wait_until(lambda: heard.extend(key for each in listeners for key in heard_until_now(each))
               or len(heard) >= len(KEYS), 10, "all events")
    assert sorted(heard) == sorted(KEYS)
    for listener in listeners:
        listener.close()


def test_clients_go_on_when_a_master_is_killed(cluster, tmp_path):
    victim = masters_of(cluster, cluster.nodes[0])[0]
    survivor = cluster.others(victim)[0]
    with writing(["ioredis", "node-redis", "glide", "redis-py"], "cluster",
                 [victim, *cluster.others(victim)], tmp_path) as writers:
        victim.kill()
        wait_for_writes(writers)
    check_nothing_is_lost(writers, whole(survivor))
    masters = masters_of(cluster, survivor)
    assert victim not in masters
    check_each_key_is_listed_once(masters, whole(survivor).keys())
    victim.start()
    cluster.wait_ready()


def test_a_client_reaches_all_masters_over_tls(tmp_path):
    certificates = Certificates(tmp_path)
    with TlsCluster(tmp_path, certificates, shards=3, extra=["--redis-mode", "cluster"]) as secured:
        first = secured.nodes[0]
        client = RedisCluster(first.host, first.client_port, **certificates.client_options())

        for key in KEYS:
            client.set(key, 1)

        assert len(client.keys(target_nodes=RedisCluster.PRIMARIES)) == len(KEYS)

"""--redis-mode standalone, and the server commands of Redis 7.4, compared with that server."""

import pytest
import redis

from cluster import Cluster
from failover_clients import check_nothing_is_lost, wait_for_writes, writing
from load_balancer import LoadBalancer
from real_redis import REDIS_7_4, RealRedis
from resp_connection import Connection, ErrorReply

COMMANDS = [
    "CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER MYID",
    "CLUSTER MYSHARDID", "CLUSTER KEYSLOT k", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER REPLICAS x",
    "CLUSTER GETKEYSINSLOT 1 1", "CLUSTER FAILOVER", "CLUSTER HELP", "CLUSTER NONSENSE",
    "READONLY", "READWRITE", "ASKING", "INFO cluster", "CONFIG GET cluster-enabled",
    "WAITAOF 2 0 0", "WAITAOF -1 0 0", "WAITAOF x 0 0", "WAITAOF 0 -1 0", "WAITAOF 0 x 0",
    "WAITAOF 0 0 -1", "WAITAOF 0 0 x", "WAITAOF 0 0",
    "CLIENT NO-TOUCH ON", "CLIENT NO-TOUCH x", "CLIENT NO-EVICT ON", "CLIENT KILL MAXAGE 0",
    "CLIENT KILL MAXAGE x", "CLIENT KILL MAXAGE 9223372036854775807", "CLIENT SETINFO LIB-VER 1",
    "CONFIG GET set-max-listpack-entries", "CONFIG SET set-max-listpack-value 32",
    "CONFIG GET set-max-listpack-value", "CONFIG GET max-new-connections-per-cycle",
    "SELECT 3", "WATCH a b a",
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster")) as nodes:
        yield nodes


def what_clients_see(port):
    connection = Connection(port, 60)
    seen = {command: connection.call(*command.split()) for command in COMMANDS}
    seen = {command: reply.text.partition(";")[0] if isinstance(reply, ErrorReply) else reply
            for command, reply in seen.items()}  # without the advice that Seshat adds
    client = dict(field.split(b"=") for field in connection.call("CLIENT", "INFO").split())
    seen.update(fields=list(client), flags=client[b"flags"], watch=client[b"watch"])
    seen["HELLO"] = connection.call("HELLO")[8:]  # behind the version and the id
    seen["ROLE"] = connection.call("ROLE")[::2]  # without the offset
    info = dict(line.split(b":", 1) for line in connection.call("INFO").split() if b":" in line)
    seen["version"] = info[b"redis_version"].split(b".")[:2]
    for name in ("redis_mode", "role", "connected_slaves", "watching_clients", "pubsub_clients"):
        seen[name] = info[name.encode()]
    connection.close()
    return seen


def test_every_node_answers_as_a_single_redis_does(cluster, tmp_path):
    with RealRedis(REDIS_7_4, tmp_path) as real:
        expected = what_clients_see(real.port)
    for node in cluster.nodes:
        assert what_clients_see(node.client_port) == expected


def test_a_cluster_client_is_told_the_setting_that_it_needs(cluster):
    with pytest.raises(redis.ResponseError, match="cluster support disabled.*redis_mode"):
        cluster.node(1).client().execute_command("CLUSTER", "SLOTS")


def test_clients_fail_over_behind_a_load_balancer(cluster, tmp_path):
    with LoadBalancer(cluster.nodes) as balancer, writing(
            ["ioredis", "node-redis", "glide", "redis-py"], "standalone", [balancer],
            tmp_path) as writers:
        for node in cluster.nodes:
            node.kill()
            wait_for_writes(writers)
            node.start()
            cluster.wait_ready()
        wait_for_writes(writers)
        check_nothing_is_lost(writers, cluster.node(1).client())


def test_waitaof_counts_the_replicas_on_every_node(cluster):
    for node in cluster.nodes:
        node.client().set("key", "value")
        assert node.client().execute_command("WAITAOF", 1, 2, 0) == [1, 2]


def test_clients_outlive_the_leader_and_reconnect_to_their_own_node(cluster, tmp_path):
    leader = cluster.leader()
    own = cluster.others(leader)[0]
    with writing(["ioredis", "node-redis", "glide", "redis-py"], "standalone", [own],
                 tmp_path) as writers:
        leader.kill()
        wait_for_writes(writers)
        assert [writer.errors() for writer in writers] == [[]] * len(writers)
        leader.start()
        own.kill()
        own.start()
        cluster.wait_ready()
        wait_for_writes(writers)
        check_nothing_is_lost(writers, leader.client())

"""What works with one shard works with many, also where the coordinator has no replica of a key."""

import concurrent.futures
import itertools
import os
import re

import pytest
import redis

from cluster import Cluster, slot_of, wait_until
from resp_connection import Connection, ErrorReply, encode

SHARDS = 8


@pytest.fixture(scope="module", params=[3, 5], ids=["all replicas here", "some elsewhere"])
def running(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("shards"), count=request.param, shards=SHARDS) as cluster:
        yield cluster


@pytest.fixture
def cluster(running):
    running.nodes[0].client().flushall()
    return running


def counted(cluster, name):
    return sum(float(value) for node in cluster.nodes
               for value in re.findall(rf"^{name}{{.*}} (.*)$", node.metrics(), re.MULTILINE))


def key_of_each_shard(node):
    keys = {}
    ranges = [(int(first), int(last or first), shard["shard_id"]) for shard in node.shards()
              if shard["slot_count"]
              for first, _, last in (part.partition("-") for part in shard["slots"].split(","))]
    for number in itertools.count():
        slot = slot_of(f"key{number}")
        keys.setdefault(next(shard for first, last, shard in ranges if first <= slot <= last),
                        f"key{number}")
        if len(keys) == len({shard for _, _, shard in ranges}):
            return keys


def add_members(client, key, count):
    for first in range(0, count, 20_000):
        client.zadd(key, {f"{i:0100}": i for i in range(first, min(count, first + 20_000))})


def test_a_script_follows_thousands_of_keys_that_it_finds(cluster):
    client = cluster.nodes[-1].client()
    client.zadd("due", {f"job:{i}": i for i in range(2000)})
    client.mset({f"job:{i}": f"queue:{i % 50}" for i in range(2000)})

    assert client.eval("""local ids = redis.call('ZRANGE', KEYS[1], 0, -1)
        for _, id in ipairs(ids) do redis.call('RPUSH', redis.call('GET', id), id) end
        return #ids""", 1, "due") == 2000

    assert client.lrange("queue:7", 0, -1) == [b"job:%d" % i for i in range(7, 2000, 50)]


def test_a_script_lists_a_few_keys_beside_many_bytes(cluster):
    client = cluster.nodes[-1].client()
    for first in range(0, 60_000, 5000):
        client.mset({f"other:{i}": os.urandom(1000) for i in range(first, first + 5000)})
    client.mset({f"view:{i}": i for i in range(10)})

    assert client.eval("return redis.call('DEL', unpack(redis.call('KEYS', 'view:*')))", 0) == 10

    assert client.dbsize() == 60_000


def test_a_value_larger_than_a_decision_is_renamed_from_shard_to_shard(cluster):
    client = cluster.nodes[-1].client()
    keys = list(key_of_each_shard(cluster.nodes[0]).values())[:3]
    add_members(client, keys[0], 250_000)  # 55 MB in its two trees

    for old, new in itertools.pairwise(keys):
        assert client.rename(old, new)

    assert client.dbsize() == 1
    assert client.zcard(keys[-1]) == 250_000
    assert client.zrank(keys[-1], f"{123_456:0100}") == 123_456


def test_pipelines_and_reads_use_large_values_of_every_shard(cluster):
    keys = list(key_of_each_shard(cluster.nodes[0]).values())
    for key in keys:
        add_members(cluster.nodes[0].client(), key, 5000)

    for node in cluster.nodes:
        writes, reads = (node.client().pipeline(transaction=False) for _ in range(2))
        for key in keys:
            writes.zincrby(key, 10_000, f"{node.id:0100}")
            reads.zrank(key, f"{node.id:0100}")
        assert writes.execute() == [10_000 + node.id] * len(keys)
        assert reads.execute() == [4999] * len(keys)
        assert node.client().execute_command("ZINTERCARD", len(keys), *keys) == 5000


def test_reads_across_shards_need_no_batch(cluster):
    values = {f"key:{i}": b"%d" % i for i in range(100)}
    cluster.nodes[0].client().mset(values)
    before = counted(cluster, "cross_shard_batches_total")

    for node in cluster.nodes:
        assert node.client().mget(list(values)) == list(values.values())

    assert counted(cluster, "cross_shard_batches_total") == before > 0


def test_pipelines_of_all_nodes_take_one_order_without_the_coordinator(cluster):
    keys = list(key_of_each_shard(cluster.nodes[0]).values())
    before = counted(cluster, "bundled_commands_total")

    def increment(node):
        client, counts = node.client(), []
        for _ in range(30):
            transaction = client.pipeline()
            for key in keys:
                transaction.incr(key)
            count, = set(transaction.execute())
            counts.append(count)
        return counts

    with concurrent.futures.ThreadPoolExecutor(2 * len(cluster.nodes)) as pool:
        counts = sorted(itertools.chain.from_iterable(pool.map(increment, 2 * cluster.nodes)))

    assert counts == list(range(1, len(counts) + 1))
    assert counted(cluster, "bundled_commands_total") - before > len(counts) / 2


def test_each_push_wakes_one_of_many_clients_that_wait_across_shards(cluster):
    queues = ["{b}q", "{c}q", "{d}q"]
    nodes = itertools.cycle(cluster.nodes)
    waiting = [Connection(next(nodes).client_port, 60) for _ in range(300)]

    def blocked():
        return sum(node.client().info("clients")["blocked_clients"] for node in cluster.nodes)

    with concurrent.futures.ThreadPoolExecutor(len(waiting)) as pool:
        jobs = [pool.submit(each.exchange, encode(["BRPOP", *queues, 0]), 1) for each in waiting]
        wait_until(lambda: blocked() == len(waiting), 30, "all clients wait")
        client = cluster.nodes[0].client()
        for number in range(len(waiting)):
            client.lpush(queues[number % 3], number)
        replies = [job.result()[0] for job in jobs]
    for each in waiting:
        each.close()

    assert not any(isinstance(reply, ErrorReply) for reply in replies)
    assert sorted(int(reply[1]) for reply in replies) == list(range(len(waiting)))


def test_a_shard_without_a_quorum_fails_only_the_commands_that_need_it(tmp_path):
    environment = {"SESHAT_LIMITS_LEADER_WAIT_MS_MAX": "20000"}
    with Cluster(tmp_path, count=5, shards=SHARDS, environment=environment) as cluster:
        keys = key_of_each_shard(cluster.nodes[0])
        replicas = {each["shard_id"]: set(each["replicas"]) for each in cluster.nodes[0].shards()}
        down = max(keys)
        lost = set(sorted(replicas[down])[:2])
        healthy = [key for shard, key in keys.items() if len(replicas[shard] - lost) >= 2]
        for node_id in lost:
            cluster.node(node_id).kill()
        node = next(each for each in cluster.nodes if each.id not in lost)
        client = node.client()

        def is_written():
            try:
                return client.mset(dict.fromkeys(healthy, 0))
            except redis.RedisError:
                return False
        wait_until(is_written, 30, "new leaders")

        commands = [["MGET", healthy[0], keys[down]],
                    ["MSET", healthy[0], "never", keys[down], 1]] * 4
        waiting = [Connection(node.client_port, 60) for _ in commands]
        for connection, command in zip(waiting, commands, strict=True):
            connection.exchange(encode(command), 0)
        with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            failing = [pool.submit(each.receive) for each in waiting]
            for count in range(1, 12):
                client.mset(dict.fromkeys(healthy, count))
                assert client.get(healthy[0]) == b"%d" % count
            assert not any(each.done() for each in failing)

        assert all("CLUSTERDOWN" in str(each.result()) for each in failing)
        assert client.get(healthy[0]) == b"%d" % count

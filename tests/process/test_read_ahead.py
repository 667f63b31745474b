"""Commands on data that is not in memory have several disk reads in flight, on every replica."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import struct

import pytest
from cluster import Cluster, wait_until
from preload import Preload
from slow_disk import HANG_MS, SlowDisks
from snapshots import take
from test_import import plant

COUNT = 80  # of keys or members in each case
COUNTER = struct.Struct("l")

# Counts the reads that are in flight with five others. Each waits a while for them.
SOURCE = r"""
#include <stdatomic.h>

enum { GROUP = 6 };
static atomic_long* counter;
static atomic_long waiting, groups;

__attribute__((constructor)) static void map_counter(void) {
  const int file = open(getenv("READ_COUNTER"), O_RDWR | O_CLOEXEC);
  counter = mmap(NULL, getpagesize(), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
}

static void meet_others(void) {
  if (!control(0)) return;
  const long group = groups;
  if (++waiting >= GROUP) ++groups;
  int tries = 0;
  do usleep(2000); while (groups == group && ++tries < 15);
  --waiting;
  if (groups != group) ++*counter;
}

ssize_t pread(int file, void* buffer, size_t size, off_t offset) {
  meet_others();
  return REAL(pread)(file, buffer, size, offset);
}

ssize_t pread64(int file, void* buffer, size_t size, off64_t offset) {
  meet_others();
  return REAL(pread64)(file, buffer, size, offset);
}
"""


class CountedDisks(Preload):
    def __init__(self, directory, nodes):
        super().__init__(directory, "counted_disk", SOURCE)
        self._counters = {node: directory / f"reads-{node.id}" for node in nodes}
        for node, path in self._counters.items():
            path.write_bytes(bytes(COUNTER.size))
            node.environment["READ_COUNTER"] = str(path)
            self.attach(node)

    @contextlib.contextmanager
    def expect_reads_together(self, nodes, what):
        def count(node):
            return COUNTER.unpack(self._counters[node].read_bytes())[0]

        before = [count(node) for node in nodes]
        for node in nodes:
            self._set(node, 0, 1)
        yield
        for node, together in zip(nodes, before, strict=True):
            wait_until(lambda n=node, t=together: count(n) - t >= COUNT // 3, 10,
                       f"{what}: parallel reads on node {node.id}")
        for node in nodes:
            self._set(node, 0, 0)


def value_of(name):
    return random.Random(name).randbytes(4200)  # a page and a block of its own


def keys_of(case):
    return [f"{case}:{i}" for i in range(COUNT)]


def values_of(case):
    return [value_of(key) for key in keys_of(case)]


def rows_of(case):
    return {key: value_of(key) for key in keys_of(case)}


def pipelined(client, commands, transaction=False):
    pipeline = client.pipeline(transaction=transaction)
    for command in commands:
        pipeline.execute_command(*command)
    return pipeline.execute()


def get_by_many_clients(client, keys):
    connections = [client.connection_pool.get_connection("GET") for _ in keys]
    for connection, key in zip(connections, keys, strict=True):
        connection.send_command("GET", key)
    return [connection.read_response() for connection in connections]


APPEND = "return redis.call('APPEND', KEYS[1], 'x')"
# Each case gets a client and its own keys, which are also the fields of its hash.
READS = {
    "mget": lambda c, keys: c.mget(keys),
    "gets": lambda c, keys: pipelined(c, [("GET", key) for key in keys]),
    "exec": lambda c, keys: pipelined(c, [("GET", key) for key in keys], transaction=True),
    "clients": get_by_many_clients,
    "hmget": lambda c, keys: c.hmget("hmget", keys),
    "hgetall": lambda c, keys: list(map(c.hgetall("hgetall").get, map(str.encode, keys))),
}
WRITES = {
    "append": lambda c, keys: set(pipelined(c, [("APPEND", key, "x") for key in keys])) == {4201},
    "del": lambda c, keys: c.delete(*keys) == COUNT,
    "eval": lambda c, keys: set(pipelined(c, [("EVAL", APPEND, 1, key) for key in keys])) == {4201},
    "hset": lambda c, keys: not any(pipelined(c, [("HSET", "hset", k, value_of(0)) for k in keys])),
}


def restart(cluster):
    for node in cluster.nodes:
        node.client().dbsize()  # what a follower has not applied would be replayed into its memory
        take(node)
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready()


@pytest.mark.parametrize("shards", [1, 2])
def test_reads_and_writes_of_cold_data_wait_for_the_disk_together(tmp_path, shards):
    cluster = Cluster(tmp_path, shards=shards, environment={"SESHAT_THREADS_READ": "1"})
    disks = CountedDisks(tmp_path, cluster.nodes)
    with cluster:
        client = cluster.node(1).client()
        for case in [*READS, *WRITES]:
            if case.startswith("h"):
                client.hset(case, mapping=rows_of(case))
            else:
                client.mset(rows_of(case))
        long_string = value_of("long") * 4 * COUNT
        client.set("long", long_string)
        restart(cluster)

        leader = cluster.leader()
        for node, case in itertools.product([leader, cluster.others(leader)[0]], READS):
            with disks.expect_reads_together([node], case):
                assert READS[case](node.client(), keys_of(case)) == values_of(case)
        with disks.expect_reads_together([leader], "a long string"):
            assert leader.client().get("long") == long_string
        for case, write in WRITES.items():
            with disks.expect_reads_together(cluster.nodes, case):
                assert write(leader.client(), keys_of(case))


def test_a_leader_reads_ahead_during_the_commit(tmp_path):
    cluster = Cluster(tmp_path)
    disks = CountedDisks(tmp_path, cluster.nodes)
    syncs = SlowDisks(tmp_path)
    for node in cluster.nodes:
        syncs.attach(node)
    with cluster:
        cluster.node(1).client().mset(rows_of("first") | rows_of("second"))
        restart(cluster)
        leader = cluster.leader()
        connection = leader.client().connection_pool.get_connection("DEL")
        with disks.expect_reads_together([leader], "a committed entry"):
            assert leader.client().delete(*keys_of("first")) == COUNT

        # The followers still answer heartbeats, or the leader might step down before the DEL.
        with contextlib.ExitStack() as stack:
            for node in cluster.others(leader):
                syncs.slow(node, HANG_MS)
                stack.callback(syncs.heal, node)
            with disks.expect_reads_together([leader], "an entry that cannot be committed"):
                connection.send_command("DEL", *keys_of("second"))

        assert connection.read_response() == COUNT


def test_a_new_shard_reads_ahead_the_keys_that_changed_during_the_split(tmp_path):
    cluster = Cluster(tmp_path, count=1,
                      environment={"SESHAT_SHARDS_MOVE_BYTES_PER_SECOND_MAX": "1MiB"})
    disks = CountedDisks(tmp_path, cluster.nodes)
    with cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        node = cluster.node(1)
        node.client().mset(rows_of("changed") | {"ballast": os.urandom(2 << 20)})

        with disks.expect_reads_together([node], "changed keys"):
            split = pool.submit(node.ask, "shard", "split", 1, "--slots", "0-16383")
            wait_until(lambda: any((node.directory / "incoming").iterdir()), 30, "the copy begins")
            node.client().mset(dict.fromkeys(keys_of("changed"), "new"))
            assert split.result().returncode == 0

        assert set(node.client().mget(keys_of("changed"))) == {b"new"}


def test_replay_and_expiry_read_ahead(tmp_path):
    cluster = Cluster(tmp_path, count=1)
    disks = CountedDisks(tmp_path, cluster.nodes)
    with cluster:
        node = cluster.node(1)
        node.client().mset(rows_of("replay") | rows_of("ttl"))
        assert node.ask("snapshot", "create").returncode == 0
        for key in keys_of("replay"):
            node.client().append(key, "x")
        node.kill()

        with disks.expect_reads_together([node], "replay"):
            node.start()
            cluster.wait_ready()

        node.client().execute_command("SESHAT.EXPIRY", "HOLD")
        plant(node, *(f"PEXPIRE {key} 1" for key in keys_of("ttl")))
        restart(cluster)
        with disks.expect_reads_together([node], "expiry"):
            node.client().execute_command("SESHAT.EXPIRY", "RELEASE")

        assert node.client().mget(keys_of("replay")) == [v + b"x" for v in values_of("replay")]
        wait_until(lambda: node.client().dbsize() == COUNT, 10, "the keys have expired")

"""A slow commit across shards must not multiply its own load."""

import random
import re

from cluster import Cluster
from slow_disk import SlowDisks

SYNC_MS = 700  # longer than the age at which a decision counts as abandoned
VALUE_BYTES = 4000
KEYS = [f"{{a}}{i}" for i in range(50)]  # in shard 2; the key b is in shard 1
# A script that publishes needs the coordinator.
STORE = ("redis.call('publish', 'news', 1) "
         "for i, key in ipairs(KEYS) do redis.call('set', key, ARGV[i]) end return 1")


def logged_bytes(node):
    return float(re.search(r'^raft_log_size_bytes{.*"shard_2".*} (\S+)', node.metrics(), re.M)[1])


def test_slow_disks_do_not_make_every_replica_deliver_a_decision_again(tmp_path):
    disks = SlowDisks(tmp_path)
    # No disk may count as stalled, since a new coordinator rightly delivers again.
    cluster = Cluster(tmp_path, shards=2, environment={
        "SESHAT_RAFT_ELECTION_TIMEOUT_MIN_MS": "2000",
        "SESHAT_RAFT_ELECTION_TIMEOUT_MAX_MS": "3000"})
    for node in cluster.nodes:
        node.environment.update(disks.environment(node))
    values = {key: random.Random(key).randbytes(VALUE_BYTES) for key in [*KEYS, "b"]}

    def logged_copies(node):
        client, before = node.client(socket_timeout=60), logged_bytes(node)
        assert client.eval(STORE, len(values), *values, *values.values())
        # These follow the delivery, the removal of the decision, and any repeated delivery.
        for key in "{a}count", "{b}count", "{a}count":
            client.incr(key)
        assert client.mget(values) == list(values.values())
        return (logged_bytes(node) - before) // (len(KEYS) * VALUE_BYTES)

    with cluster:
        leader = cluster.leader()
        for node in cluster.nodes:
            disks.slow(node, SYNC_MS)

        # Followers rightly step in if a busy machine delays the coordinator's answer to them.
        is_bounded = any(logged_copies(leader) in (1, 2) for _ in range(3))

        for node in cluster.nodes:
            disks.heal(node)
        assert is_bounded

"""Where shards and their replicas end up."""

import re

from cluster import Cluster, wait_until
from snapshots import save

BY_HAND = {"SESHAT_SHARDS_BALANCE": "no", "SESHAT_SHARDS_REPLICAS": "1",
           "SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0"}
REPLICA_METRIC = re.compile(r'^raft_.*raft_group="shard_2"', re.MULTILINE)


def ask(node, *arguments):
    done = node.ask(*arguments)
    assert done.returncode == 0, done.stderr


def test_the_only_replica_comes_back_to_a_node_that_has_an_old_snapshot_of_it(tmp_path):
    with Cluster(tmp_path, environment=BY_HAND) as cluster:
        ask(cluster.nodes[0], "shard", "split", 1)
        source = cluster.node(cluster.wait_shards(2)[1]["replicas"][0])
        target, other = cluster.others(source)
        keys = [f"key:{number}" for number in range(20)]

        for count in (1, 2):
            assert [other.client().incr(key) for key in keys] == [count] * len(keys)
            save(source)

            ask(other, "shard", "move", 2, "--from", source.id, "--to", target.id)

            wait_until(lambda: "dropped this node's replica" in source.log_tail(), 30, "the drop")
            wait_until(lambda: not REPLICA_METRIC.search(source.metrics()), 10, "no metrics")
            for node in (source, target):
                node.kill()
                node.start()
            cluster.wait_ready()
            source, target = target, source

        for node in cluster.nodes:
            assert [int(value) for value in node.client().mget(keys)] == [2] * len(keys)


def test_cold_shards_merge_into_the_first_and_keep_their_keys(tmp_path):
    environment = {"SESHAT_SHARDS_REST_SECONDS": "1", "SESHAT_SHARDS_MERGE_SECONDS": "1"}
    with Cluster(tmp_path, environment=environment) as cluster:
        node = cluster.nodes[0]
        values = {f"key:{number}": b"%d" % number for number in range(200)}
        node.client().mset(values)

        ask(node, "shard", "split", 1)

        wait_until(lambda: any('balancer_steps_total{reason="cold_shard"} 1' in each.metrics()
                               for each in cluster.nodes), 30, "a merge")
        assert [shard["slot_count"] for shard in cluster.wait_shards(1)] == [16_384]
        assert node.shards()[0]["slot_count"] == 16_384
        assert node.client().mget(values) == list(values.values())

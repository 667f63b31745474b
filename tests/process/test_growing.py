"""What the balancer measures, what `seshat status` says of it, and its cluster settings."""

import json
import os

from cluster import Cluster, wait_until


def ask(node, *arguments):
    result = node.ask(*arguments)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_a_split_speeds_up_as_soon_as_its_limit_is_lifted(tmp_path):
    with Cluster(tmp_path) as cluster:
        node = cluster.node(1)
        node.client().mset({f"key:{number}": os.urandom(1000) for number in range(5000)})
        ask(node, "config", "set", "shards.move_bytes_per_second_max", "1KiB")
        ask(node, "config", "set", "shards.count_min", 2)
        wait_until(lambda: node.shards()[0]["keys_moved"], 30, "the first chunk")

        ask(node, "config", "unset", "shards.move_bytes_per_second_max")

        cluster.wait_shards(2, deadline_s=15)


def test_a_cluster_setting_splits_and_the_status_counts_pipelines_and_names_prefixes(tmp_path):
    with Cluster(tmp_path) as cluster:
        node, other, _ = cluster.nodes
        client = node.client()
        refused = node.ask("config", "set", "shards.count_min", 0)
        assert refused.returncode != 0 and "allowed" in refused.stderr
        refused = node.ask("config", "set", "shards.replicas", 2)
        assert refused.returncode != 0 and "survive no failure" in refused.stderr

        assert "cluster  1,2,3" in ask(node, "config", "set", "shards.count_min", 2)
        assert "5120" in ask(node, "config", "set", "shards.move_bytes_per_second_max", "5KiB")
        ask(node, "config", "unset", "shards.move_bytes_per_second_max")
        cluster.wait_shards(2)

        def is_counted():
            pipeline = client.pipeline(transaction=False)
            for number in range(200):
                pipeline.set(f"key:{number}", number)
            for _ in range(50):
                pipeline.rpoplpush(b"\x1b[2J\xff:wait", b"\x1b[2J\xff:active")
            pipeline.execute()
            return (min(shard["commands_per_second"] for shard in other.shards()) > 100
                    and other.status()["limit"]["spanning_percent"] > 10)
        wait_until(is_counted, 30, "the commands of both shards on another node")

        assert r'Prefixes that need a hash tag: "\x1b[2J\xff:"' in ask(other, "status")
        limit = json.loads(ask(other, "status", "--json"))["limit"]
        assert limit["spanning_prefixes"] == [r"\x1b[2J\xff:"]
        assert "[2J" not in other.admin("/status")[1]

"""Pipelines that mix reads and messages with writes, through every node."""
import pytest

from cluster import Cluster, wait_until


def flush_and_read_commit(cluster):
    """Flushes, and returns the first shard's commit index from a status made after the call."""
    leader = cluster.leader()
    shown = leader.group()["commit"]
    leader.client().flushall()
    return wait_until(lambda: (commit := leader.group()["commit"]) > shown and commit, 10,
                      "a newer status")


@pytest.mark.parametrize("shards", [1, 3])
def test_a_mixed_pipeline_takes_few_entries_and_keeps_its_order(tmp_path, shards):
    with Cluster(tmp_path, shards=shards) as cluster:
        subscribers = [node.client().pubsub() for node in cluster.nodes]
        for subscriber in subscribers:
            subscriber.subscribe("news")
            assert subscriber.get_message(timeout=10)["type"] == "subscribe"

        for node in cluster.nodes:
            pipeline, replies = node.client().pipeline(transaction=False), []
            for i in range(100):
                key, value = "abc"[i % 3], b"%d" % i * (3000 if i == 90 else 1)
                pipeline.rpush(key, value).lrange(key, -1, -1).publish("news", i)
                pipeline.eval("redis.call('publish', 'news', ARGV[1])", 1, "b", 100 + i)
                replies += [i // 3 + 1, [value], 3, None]
            before = flush_and_read_commit(cluster)

            assert pipeline.execute() == replies

            assert flush_and_read_commit(cluster) - before < 40
            for subscriber in subscribers:
                heard = [int(subscriber.get_message(timeout=10)["data"]) for _ in range(200)]
                assert [i for i in heard if i < 100] == list(range(100))
                assert all(heard.index(i) < heard.index(100 + i) for i in range(100))


def test_a_message_keeps_its_place_among_keyspace_events(cluster):
    script = "redis.call('set', 'e', 1) redis.call('publish', 'news', 'f')"
    for node in cluster.nodes:
        node.client().get("j")  # waits until the node has applied the previous pipeline
        node.client().config_set("notify-keyspace-events", "E$")
        subscriber = node.client().pubsub()
        subscriber.subscribe("news", "__keyevent@0__:set")
        assert [subscriber.get_message(timeout=10)["data"] for _ in range(2)] == [1, 2]
        pipeline = node.client().pipeline(transaction=False)
        pipeline.publish("news", "a").set("b", 1).publish("news", "c").set("d", 1).eval(script, 0)
        pipeline.execute_command("MULTI").set("g", 1).publish("news", "h").set("i", 1)
        pipeline.execute_command("EXEC").set("j", 1)

        pipeline.execute()

        heard = [subscriber.get_message(timeout=10)["data"] for _ in range(10)]
        assert b"".join(heard) == b"abcdefghij"

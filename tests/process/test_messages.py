"""Messages: published at any node, they reach the subscribers of all nodes once, in order."""

from cluster import wait_until


def subscribe(node, *channels, patterns=()):
    pubsub = node.client().pubsub(ignore_subscribe_messages=True)
    if channels:
        pubsub.subscribe(*channels)
    if patterns:
        pubsub.psubscribe(*patterns)
    expected = len(channels) + len(patterns)
    for _ in range(expected):
        pubsub.get_message(timeout=10)
    return pubsub


def receive(pubsub, count):
    messages = []

    def has_all():
        message = pubsub.get_message(timeout=1)
        if message:
            messages.append(message["data"])
        return len(messages) >= count
    wait_until(has_all, 10, f"{count} messages; has {len(messages)}")
    return messages


def test_subscribers_of_all_nodes_get_each_message_once(cluster):
    listeners = [subscribe(node, "news") for node in cluster.nodes]
    by_pattern = subscribe(cluster.nodes[0], patterns=["n?ws"])

    for i in range(50):
        assert cluster.nodes[i % 3].client().publish("news", i) == len(listeners) + 1
    for listener in [*listeners, by_pattern]:
        assert receive(listener, 50) == [str(i).encode() for i in range(50)]
    client = cluster.nodes[1].client()
    assert client.pubsub_channels() == [b"news"]
    assert client.pubsub_numsub("news", "none") == [(b"news", len(listeners)), (b"none", 0)]
    assert client.pubsub_numpat() == 1


def test_who_gets_a_message_sees_what_its_publisher_wrote_before(cluster):
    writer, reader, *_ = cluster.others(cluster.leader())
    listener = subscribe(reader, "written")
    for i in range(50):
        pipeline = writer.client().pipeline(transaction=False)
        pipeline.set("k", i).publish("written", i).execute()
        assert receive(listener, 1) == [reader.client().get("k")]


def test_subscribers_of_nodes_that_live_are_not_cut_off(cluster):
    leader = cluster.leader()
    publisher, node, *_ = cluster.others(leader)
    listener = subscribe(node, "c")
    leader.kill()
    assert publisher.client().publish("c", "still here") == 1
    assert receive(listener, 1) == [b"still here"]


def test_new_subscribers_miss_nothing_beside_or_on_a_node_that_freezes(cluster):
    leader = cluster.leader()
    frozen, healthy = cluster.others(leader)
    publisher = leader.client()
    assert publisher.publish("other", "to nobody") == 0
    frozen.pause()
    beside = subscribe(healthy, "c")
    assert publisher.publish("c", "first") == 1
    assert receive(beside, 1) == [b"first"]

    frozen.resume()
    thawed = subscribe(frozen, "d")
    wait_until(lambda: publisher.pubsub_numsub("d") == [(b"d", 1)], 10, "a connection to the node")
    assert publisher.publish("d", "second") == 1
    assert receive(thawed, 1) == [b"second"]

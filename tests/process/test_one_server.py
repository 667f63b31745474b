"""Several nodes look like one Redis. Where Redis has the behavior, Redis 8 runs the same test."""

import concurrent.futures
import contextlib
import itertools
import time
import types

import pytest
import redis

from cluster import PATIENCE, Cluster, wait_until
from job_queues import tag_of_each_shard
from real_redis import REDIS_8, RealRedis
from resp_connection import Connection, ErrorReply, encode

PUBLISH = "redis.call('SET', KEYS[1], 1) return redis.call('PUBLISH', 'order', ARGV[1])"


@pytest.fixture(scope="module")
def sharded(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), 5, shards=4) as cluster:
        yield cluster


@pytest.fixture(scope="module", params=["seshat", "redis"])
def servers(request, tmp_path_factory):
    """Ports of one deployment, and hash tags of different shards."""
    if request.param == "seshat":
        cluster = request.getfixturevalue("sharded")
        yield types.SimpleNamespace(ports=[node.client_port for node in cluster.nodes],
                                    tags=list(tag_of_each_shard(cluster).values()))
    else:
        with RealRedis(REDIS_8, tmp_path_factory.mktemp("redis")) as real:
            yield types.SimpleNamespace(ports=[real.port] * 5, tags=["{a}", "{b}", "{c}", "{d}"])


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda port: stack.enter_context(contextlib.closing(Connection(port, 5 * PATIENCE)))


def is_closed(connection):
    try:
        return isinstance(connection.call("PING"), ErrorReply)
    except ConnectionError:
        return True


def is_writable(port):
    with redis.Redis(port=port, socket_timeout=0.3, retry=None) as client:
        assert client.exists("paused") >= 0
        with contextlib.suppress(redis.TimeoutError):
            return client.set("paused", 1)
    return False


def tracking_pair(connect, reading_port, listening_port):
    listener, reader = connect(listening_port), connect(reading_port)
    redirect = listener.call("CLIENT", "ID")
    listener.call("SUBSCRIBE", "__redis__:invalidate")
    assert reader.call("CLIENT", "TRACKING", "ON", "REDIRECT", redirect) == b"OK"
    return reader, listener


def test_killing_a_user_reaches_all_nodes(servers, connect):
    admin = connect(servers.ports[0])
    admin.call("ACL", "SETUSER", "app", "on", ">password", "~*", "+@all")
    clients = [connect(port) for port in servers.ports]
    assert {client.call("AUTH", "app", "password") for client in clients} == {b"OK"}

    admin.call("ACL", "SETUSER", "app", "off")

    assert admin.call("CLIENT", "KILL", "USER", "app") == len(clients)
    wait_until(lambda: all(map(is_closed, clients)), 5, "all are disconnected")


def test_pausing_writes_reaches_all_nodes(servers, connect):
    assert connect(servers.ports[0]).call("CLIENT", "PAUSE", 60_000, "WRITE") == b"OK"
    try:
        assert not any(map(is_writable, servers.ports))
    finally:
        assert connect(servers.ports[1]).call("CLIENT", "UNPAUSE") == b"OK"
    assert {connect(port).call("SET", "paused", 1) for port in servers.ports} == {b"OK"}


def test_a_client_id_works_through_any_node(servers, connect):
    first, second, third = (connect(port) for port in servers.ports[:3])
    ids = [client.call("CLIENT", "ID") for client in (first, second, third)]
    assert len(set(ids)) == 3 and max(ids) < 2 ** 53
    assert all(b"id=%d " % each in first.call("CLIENT", "LIST") for each in ids)
    assert first.call("CLIENT", "LIST", "ID", ids[1]).count(b"\n") == 1

    second.exchange(encode(["BLPOP", "nothing", 0]), 0)
    wait_until(lambda: first.call("CLIENT", "UNBLOCK", ids[1]), 5, "the client is unblocked")
    assert second.receive() is None

    assert first.call("CLIENT", "KILL", "ID", ids[2]) == 1
    wait_until(lambda: isinstance(first.call("CLIENT", "TRACKING", "ON", "REDIRECT", ids[2]),
                                  ErrorReply), 5, "the id is unknown")


def test_invalidations_are_redirected_to_another_node(servers, connect):
    reader, listener = tracking_pair(connect, *servers.ports[:2])
    reader.call("GET", "tracked")

    connect(servers.ports[2]).call("SET", "tracked", 1)

    assert listener.receive()[2] == [b"tracked"]


@pytest.mark.parametrize("shards", [1, 3])
def test_tracking_covers_what_a_pipeline_of_scripts_has_read(servers, connect, shards):
    reader, listener = tracking_pair(connect, servers.ports[0], servers.ports[0])
    groups = [[f"{tag}read{i}" for tag in servers.tags[:shards]] for i in range(100)]
    script = "return redis.call('MGET', unpack(ARGV))"
    reader.pipeline([["EVAL", script, 1, servers.tags[0], *keys] for keys in groups])

    writer = connect(servers.ports[1])
    for key in (groups[0][-1], groups[-1][0]):
        writer.call("SET", key, 1)
        assert listener.receive()[2] == [key.encode()]


def test_the_messages_of_a_connection_keep_their_order(servers, connect):
    subscribers = [connect(port) for port in servers.ports]
    for subscriber in subscribers:
        subscriber.call("SUBSCRIBE", "order")
    publisher, numbers = connect(servers.ports[0]), itertools.count()

    def script(tag):
        return ["EVAL", PUBLISH, 1, tag, next(numbers)]

    def publish():
        return ["PUBLISH", "order", next(numbers)]

    for tag, other in list(itertools.pairwise(servers.tags)) * 10:
        for commands in ([script(tag)], [publish()], [script(tag)], [script(other)],
                         [script(tag), publish(), script(other), publish(), ["SET", tag, 1]],
                         [["MULTI"], publish(), script(tag), publish(), ["EXEC"]],
                         [["MULTI"], publish(), ["EXEC"]]):
            publisher.pipeline(commands)

    count = next(numbers)
    for subscriber in subscribers:
        assert [int(subscriber.receive()[2]) for _ in range(count)] == list(range(count))


@pytest.mark.parametrize("count_keys", [
    lambda client: len(client.call("KEYS", "moving*")),
    lambda client: client.call("DBSIZE"),
    lambda client: int(client.call("RANDOMKEY") is not None)], ids=["KEYS", "DBSIZE", "RANDOMKEY"])
def test_a_read_of_all_keys_shows_one_instant(servers, connect, count_keys):
    connect(servers.ports[0]).call("FLUSHALL")
    names = [f"moving{tag}" for tag in servers.tags]
    connect(servers.ports[0]).call("SET", names[0], 1)

    def rename():
        client = connect(servers.ports[0])
        for old, new in list(itertools.pairwise([*names, names[0]])) * 40:
            assert client.call("RENAME", old, new) == b"OK"

    readers = [connect(port) for port in servers.ports]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        renaming, counts = pool.submit(rename), set()
        while not renaming.done():
            counts |= {count_keys(reader) for reader in readers}
        renaming.result()

    assert counts == {1}
    assert readers[0].call("KEYS", "moving*") == [names[0].encode()]


@pytest.mark.parametrize("mode", ["standalone", "hybrid", "cluster"])
def test_keyspace_events_are_enabled_on_all_nodes(tmp_path, connect, mode):
    with Cluster(tmp_path, extra=["--redis-mode", mode]) as cluster:
        connect(cluster.node(1).client_port).call("CONFIG", "SET", "notify-keyspace-events", "E$")
        subscriber = connect(cluster.node(2).client_port)
        subscriber.call("SUBSCRIBE", "__keyevent@0__:set")

        cluster.leader().client().set("key", 1)

        assert subscriber.receive()[2] == b"key"


def test_wait_reaches_the_replicas_that_info_lists(tmp_path):
    with Cluster(tmp_path, 5, ["--redis-mode", "sentinel"], shards=4) as cluster:
        client = cluster.leader().client()
        client.set("key", 1)

        listed = client.info("replication")["connected_slaves"]

        assert listed == 2 and client.wait(listed, 5000 * PATIENCE) == listed


def test_a_node_that_was_away_catches_up_with_orders_and_drops_its_subscribers(tmp_path, connect):
    with Cluster(tmp_path) as cluster:
        leader = cluster.leader()
        away, other = cluster.others(leader)
        admin, app = connect(leader.client_port), connect(away.client_port)
        admin.call("ACL", "SETUSER", "app", "on", ">password", "~*", "+@all")
        app.call("AUTH", "app", "password")
        missing, complete = connect(away.client_port), connect(other.client_port)
        for subscriber in (missing, complete):
            subscriber.call("SUBSCRIBE", "news")

        away.pause()
        wait_until(lambda: not all(each["is_connected"] for each in leader.status()["nodes"]), 10,
                   "the link breaks")
        admin.call("PUBLISH", "news", "lost")
        admin.call("CLIENT", "KILL", "USER", "app")
        time.sleep(1)  # the time for which a message waits for a link
        away.resume()
        wait_until(lambda: is_closed(app), 5, "the user's client is disconnected")
        admin.call("PUBLISH", "news", "later")

        assert "missed messages" in missing.receive().text
        assert [complete.receive()[2] for _ in range(2)] == [b"lost", b"later"]

        admin.call("CLIENT", "PAUSE", 60_000, "WRITE")
        away.kill()
        cluster.wait_ready([away.start()])
        assert not is_writable(away.client_port)


def test_a_subscriber_is_dropped_if_the_sender_of_a_lost_message_has_died(tmp_path, connect):
    with Cluster(tmp_path) as cluster:
        away, sender = cluster.others(cluster.leader())
        subscriber = connect(away.client_port)
        subscriber.call("SUBSCRIBE", "news")
        away.pause()
        wait_until(lambda: not all(each["is_connected"] for each in sender.status()["nodes"]), 10,
                   "the link breaks")
        connect(sender.client_port).call("PUBLISH", "news", "lost")

        sender.kill()
        away.resume()

        assert "missed messages" in subscriber.receive().text


def test_a_tracker_is_dropped_if_its_invalidations_cannot_be_redirected(tmp_path, connect):
    with Cluster(tmp_path) as cluster:
        leader = cluster.leader()
        away = cluster.others(leader)[0]
        reader, _ = tracking_pair(connect, leader.client_port, away.client_port)
        reader.call("GET", "tracked")

        away.pause()
        leader.client().set("tracked", 1)

        wait_until(lambda: is_closed(reader), 15, "the tracker is disconnected")


def test_messages_keep_their_order_while_shards_split(tmp_path, connect):
    with Cluster(tmp_path, 4, shards=2) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        subscribers = [connect(node.client_port) for node in cluster.nodes]
        for subscriber in subscribers:
            subscriber.call("SUBSCRIBE", "order")
        publisher, sent = connect(cluster.node(1).client_port), 0

        splits = pool.submit(lambda: [cluster.node(1).ask("shard", "split", shard).returncode
                                      for shard in (2, 3, 4, 5)])
        while not splits.done():
            publisher.call("EVAL", PUBLISH, 1, sent, sent)
            publisher.call("PUBLISH", "order", sent + 1)
            for subscriber in subscribers:
                assert [int(subscriber.receive()[2]) for _ in range(2)] == [sent, sent + 1]
            sent += 2
        assert splits.result() == [0] * 4


def test_a_node_that_is_cut_off_drops_its_subscribers(tmp_path):
    with Cluster(tmp_path) as cluster:
        node = cluster.node(1)
        with contextlib.closing(Connection(node.client_port, 15 * PATIENCE)) as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            for other in cluster.others(node):
                other.pause()

            assert "missed messages" in subscriber.receive().text

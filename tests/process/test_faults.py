"""Kill and pause under load: no acknowledged write is lost, no read is stale."""

import threading
import time

import pytest
import redis

from cluster import Cluster, connections_with_unread_bytes, error_text, wait_until
from history import Load, let_it_run

NEW_LEADER_DEADLINE_S = 2


def wait_for_write(nodes, key, deadline_s):
    """Polls until some node of `nodes` acknowledges a write; returns how long that took."""
    start = time.monotonic()

    def try_once():
        for node in nodes:
            try:
                client = node.client(socket_timeout=3, socket_connect_timeout=1)
                return client.set(key, "x")
            except redis.RedisError:
                continue
        return None
    wait_until(try_once, deadline_s, f"a write to {key}")
    return time.monotonic() - start


def test_leader_killed_under_load(cluster):
    with Load(cluster.nodes) as load:
        let_it_run(load)
        leader = cluster.leader()
        survivors = cluster.others(leader)
        leader.kill()
        assert cluster.leader(among=survivors, deadline_s=NEW_LEADER_DEADLINE_S) is not leader
        let_it_run(load)
        leader.start()
        cluster.wait_ready()
        let_it_run(load)
        load.stop()
        for node in cluster.nodes:
            load.check_on(node)


def test_follower_killed_under_load(cluster):
    with Load(cluster.nodes) as load:
        let_it_run(load)
        follower = cluster.others(cluster.leader())[0]
        follower.kill()
        let_it_run(load)
        follower.start()
        cluster.wait_ready()
        let_it_run(load)
        load.stop()
        for node in cluster.nodes:
            load.check_on(node)


def test_all_nodes_killed_at_once(cluster):
    with Load(cluster.nodes) as load:
        let_it_run(load)
        for node in cluster.nodes:
            node.process.kill()
        for node in cluster.nodes:
            node.process.wait()
        load.stop()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready()
    for node in cluster.nodes:
        load.check_on(node)


def test_in_quorum_mode_a_read_waits_for_a_quorum(tmp_path, monkeypatch):
    """Whoever chooses it does not trust clocks: no lease may answer."""
    monkeypatch.setenv("SESHAT_READ_MODE", "quorum")
    with Cluster(tmp_path) as cluster:
        leader = cluster.leader()
        leader.client().set("k", "v")
        client = leader.client(socket_timeout=1)
        followers = cluster.others(leader)
        for node in followers:
            node.pause()

        with pytest.raises(redis.TimeoutError):
            client.get("k")

        for node in followers:
            node.resume()
        assert followers[0].client().get("k") == b"v"


def test_paused_leader_serves_no_stale_read(cluster):
    """SIGSTOP past the lease: what the old leader answers on waking is never the old value."""
    leader = cluster.leader()
    survivors = cluster.others(leader)
    survivors[0].client().set("k", "before")
    waiting = leader.client(socket_timeout=30)
    assert waiting.get("k") == b"before"
    leader.pause()
    try:
        wait_for_write(survivors, "other", 10)
        survivors[0].client().set("k", "after")
        answers = []
        # The requests reach the paused process's socket; it answers them when it wakes.
        readers = [threading.Thread(target=lambda: answers.append(
            leader.client(socket_timeout=30).get("k"))) for _ in range(4)]
        for reader in readers:
            reader.start()
        wait_until(lambda: connections_with_unread_bytes(leader.client_port) >= 4, 10,
                   "four requests waiting in the paused leader's sockets")
    finally:
        leader.resume()
    for reader in readers:
        reader.join(timeout=30)
    assert answers == [b"after"] * 4
    assert waiting.get("k") == b"after"


def test_paused_leader_under_load_loses_nothing(cluster):
    with Load(cluster.nodes) as load:
        let_it_run(load)
        leader = cluster.leader()
        survivors = cluster.others(leader)
        leader.pause()
        try:
            cluster.leader(among=survivors, deadline_s=NEW_LEADER_DEADLINE_S)
            wait_for_write(survivors, "while-paused", 10)
        finally:
            leader.resume()
        let_it_run(load)
        load.stop()
        for node in cluster.nodes:
            load.check_on(node)


def test_no_quorum_is_a_clear_error_and_loses_nothing(cluster):
    cluster.node(1).client().set("k", "kept")
    cluster.node(2).kill()
    cluster.node(3).kill()
    wait_until(lambda: cluster.node(1).admin("/health")[0] == 503, 10, "node 1 unhealthy")
    client = cluster.node(1).client(socket_timeout=40)
    with pytest.raises(redis.ResponseError) as refused:
        client.set("k", "lost")
    message = error_text(refused.value)
    assert message.startswith("CLUSTERDOWN") or message.startswith("UNKNOWN outcome"), message
    assert client.ping()
    cluster.node(2).start()
    cluster.node(3).start()
    cluster.wait_ready()
    value = cluster.node(3).client().get("k")
    assert value == b"kept" if "not applied" in message else value in (b"kept", b"lost")


@pytest.mark.parametrize("counter_writers", [6])
def test_increments_are_applied_at_most_once(cluster, counter_writers):
    """INCR is not idempotent: a retry of ours after an unknown outcome would show here."""
    acknowledged, unknown = [], []
    lock = threading.Lock()
    stop = threading.Event()

    def increment(node):
        client = None
        while not stop.is_set():
            try:
                client = client or node.client(socket_timeout=10, socket_connect_timeout=0.5)
                client.incr("counter")
                with lock:
                    acknowledged.append(1)
            except redis.ResponseError as error:
                if "not applied" not in str(error):
                    with lock:
                        unknown.append(str(error))
            except redis.ConnectionError as error:
                # Refused before anything was sent is certain; a broken connection is not.
                if "refused" not in str(error):
                    with lock:
                        unknown.append(str(error))
                client = None
                stop.wait(0.02)
            except redis.RedisError as error:
                with lock:
                    unknown.append(str(error))
                client = None

    threads = [threading.Thread(target=increment, args=(cluster.nodes[i % 3],))
               for i in range(counter_writers)]
    for thread in threads:
        thread.start()
    wait_until(lambda: len(acknowledged) > 300, 20, "300 increments")
    leader = cluster.leader()
    leader.kill()
    target = len(acknowledged) + 300
    wait_until(lambda: len(acknowledged) > target, 20, "300 increments after the kill")
    stop.set()
    for thread in threads:
        thread.join(timeout=30)
    leader.start()
    cluster.wait_ready()

    value = int(cluster.node(1).client().get("counter"))
    assert len(acknowledged) <= value <= len(acknowledged) + len(unknown)

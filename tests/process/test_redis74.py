"""What Redis 7.4 and later added: the TTLs of hash fields on a cluster."""

import pytest
import redis

from cluster import Cluster, seshat, wait_until
from real_redis import REDIS_7_4, RealRedis
from test_backup import back_up, restored

FUTURE_MS = 4_000_000_000_000
FIELDS = [f"f{i}" for i in range(3000)]


def fill(client, key):
    """A hash of many pages. Every other field has an expiry of its own. Returns all expiries."""
    client.hset(key, mapping=dict.fromkeys(FIELDS, "v"))
    with client.pipeline(transaction=False) as pipeline:
        for i in range(0, len(FIELDS), 100):
            pipeline.execute_command("HPEXPIREAT", key, FUTURE_MS + i, "FIELDS", 50,
                                     *FIELDS[i:i + 100:2])
        pipeline.execute()
    return [-1 if i % 2 else FUTURE_MS + i // 100 * 100 for i in range(len(FIELDS))]


def expiries(client, key):
    return client.execute_command("HPEXPIRETIME", key, "FIELDS", len(FIELDS), *FIELDS)


def test_field_ttls_survive_a_split_other_shards_and_a_crash(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        node = cluster.node(1)
        client = node.client()
        wanted = fill(client, "a")  # a and b are in different halves of the slots
        for key in "{a}soon", "{b}soon":
            client.execute_command("HSETEX", key, "PX", 3000, "FIELDS", 1, "f", "v")

        split = node.ask("shard", "split", 1)
        assert split.returncode == 0, split
        assert expiries(client, "a") == wanted
        assert client.rename("a", "b")
        assert client.copy("b", "a")
        with client.pipeline() as across:
            across.execute_command("HPERSIST", "a", "FIELDS", 1, "f0")
            across.execute_command("HPEXPIREAT", "b", FUTURE_MS, "FIELDS", 1, "f1")
            assert across.execute() == [[1], [1]]
        node.kill()
        node.start()
        cluster.wait_ready()

        assert expiries(client, "a") == [-1, *wanted[1:]]
        assert expiries(client, "b") == [wanted[0], FUTURE_MS, *wanted[2:]]
        wait_until(lambda: client.dbsize() == 2, 20, "both shards expire fields unasked")
        assert node.stop() == 0
        inspection = seshat("inspect", "--data-dir", node.directory)
        assert inspection.returncode == 0, inspection


def test_a_backup_has_the_field_ttls(shared_cluster, tmp_path):
    node = shared_cluster.node(1)
    wanted = fill(node.client(), "kept")

    with restored(back_up(node, tmp_path / "backups"), tmp_path, 1) as copy:
        assert expiries(copy.node(1).client(), "kept") == wanted


def test_no_node_shows_a_field_after_its_time(shared_cluster):
    clients = [node.client() for node in shared_cluster.nodes]
    for key in "a", "b":
        clients[0].hset(key, "stays", "v")
    for turn in range(30):
        client = clients[turn % len(clients)]
        with client.pipeline() as both:
            for key in "a", "b":
                both.execute_command("HSETEX", key, "PX", 5, "FIELDS", 1, "f", "v")
            both.execute()
        wait_until(lambda client=client: not any(client.hexists(key, "f") for key in "ab"), 10,
                   "the fields expire")

        for other in clients:
            assert other.pipeline().hlen("a").hkeys("b").execute() == [1, [b"stays"]]
            assert other.eval("return redis.call('HLEN', KEYS[1])", 1, "a") == 1


def test_a_script_sees_no_due_field(shared_cluster):
    client = shared_cluster.node(1).client()
    script = """return {redis.call('EXISTS', KEYS[1]), redis.call('HLEN', KEYS[1]),
                        #redis.call('HKEYS', KEYS[1]), redis.call('HEXISTS', KEYS[1], 'f')}"""
    for _ in range(50):
        client.execute_command("HSETEX", "due", "PX", 2, "FIELDS", 1, "f", "v")
        while (seen := client.eval(script, 1, "due")) != [0, 0, 0, 0]:
            assert seen == [1, 1, 1, 1]


def test_expiring_fields_notify_subscribers_trackers_and_watchers(shared_cluster):
    node = shared_cluster.node(2)
    client = node.client()
    client.config_set("notify-keyspace-events", "Khg")
    events = client.pubsub(ignore_subscribe_messages=True)
    events.execute_command("CLIENT", "ID")
    listener = events.parse_response()
    events.subscribe("__keyspace@0__:session", "__redis__:invalidate")
    seen = []

    def has_seen(event):
        while message := events.get_message(timeout=0.05):
            seen.append(message["data"])
        return event in seen

    wait_until(lambda: has_seen(None) or client.pubsub_numsub("__redis__:invalidate")[0][1], 10,
               "subscribed")
    client.hset("session", "user", "u")
    client.execute_command("HSETEX", "session", "PX", 1500, "FIELDS", 1, "token", "t")
    tracker = node.client(single_connection_client=True)
    tracker.execute_command("CLIENT", "TRACKING", "ON", "REDIRECT", listener)
    with client.pipeline() as watcher:
        watcher.watch("session")
        assert tracker.hget("session", "token") == b"t"

        wait_until(lambda: has_seen(b"hexpired") and has_seen([b"session"]), 10, "notifications")

        watcher.multi()
        with pytest.raises(redis.WatchError):
            watcher.set("never", 1).execute()
    client.execute_command("HPEXPIRE", "session", 1, "FIELDS", 1, "user")
    wait_until(lambda: has_seen(b"del"), 10, "the key is gone")
    seen.remove([b"session"])
    assert seen == [b"hset", b"hset", b"hexpire", b"hexpired", b"hexpire", b"hexpired", b"del"]


def test_info_counts_field_ttls_and_expired_fields(tmp_path):
    with Cluster(tmp_path, count=1, shards=2) as cluster:
        client = cluster.node(1).client()
        fill(client, "a")
        fill(client, "b")
        client.execute_command("HSETEX", "c", "PX", 1, "FIELDS", 2, "f", "v", "g", "v")
        client.execute_command("HPEXPIRE", "a", 1, "FIELDS", 2000, *FIELDS[:2000])

        wait_until(lambda: client.info()["db0"]["keys"] == 2 and client.hlen("a") == 1000, 10,
                   "the fields have expired")

        assert client.info()["db0"]["subexpiry"] == 2
        wait_until(lambda: client.info()["expired_subkeys"] == 2002, 10, "all are counted")
        client.config_resetstat()
        client.hset("a", "f", "v")
        assert client.info()["expired_subkeys"] == 0


def test_a_script_tracks_the_keys_that_it_reads(shared_cluster):
    many = "for i = 1, 2000 do redis.call('GET', string.rep('k', 1000) .. i) end"
    for node in shared_cluster.nodes:
        for script, tracked in [("redis.call('GET', 'read')", [b"read"]), (many, None)]:
            reader = node.client().connection_pool.get_connection("EVAL")
            listener = node.client().pubsub()
            listener.execute_command("CLIENT", "ID")
            reader.send_command("CLIENT", "TRACKING", "ON", "REDIRECT", listener.parse_response())
            assert reader.read_response() == b"OK"
            listener.subscribe("__redis__:invalidate")
            assert listener.get_message(timeout=10)["type"] == "subscribe"
            reader.send_command("EVAL", script, 1, "declared")
            assert reader.read_response() is None

            for key in ("declared", "read"):
                node.client().set(key, 1)

            assert listener.get_message(timeout=10)["data"] == tracked
            reader.disconnect()
            listener.close()


def test_redis_restores_a_hash_with_field_ttls(shared_cluster, tmp_path):
    client = shared_cluster.node(1).client()
    wanted = fill(client, "dumped")

    with RealRedis(REDIS_7_4, tmp_path) as real:
        real.client().restore("dumped", 0, client.dump("dumped"))

        assert expiries(real.client(), "dumped") == wanted


def test_waiting_consumers_are_listed(shared_cluster):
    client = shared_cluster.node(1).client()
    streams = {"{a}stream": ">", "{b}stream": ">"}
    for key in streams:
        client.xgroup_create(key, "g", mkstream=True)

    assert client.xreadgroup("g", "c", streams, block=50) == []

    for key in streams:
        assert [(each["name"], each["inactive"]) for each in client.xinfo_consumers(key, "g")] == [
            (b"c", -1)]

"""Five nodes with 16 shards as clients see them: topology, redirection, events from other nodes.

The tests share one cluster. SESHAT_TEST_SHARDS runs those of other files on such a cluster.
"""

import itertools

import pytest
import redis
from redis.cluster import RedisCluster

import test_blocking
import test_javascript_clients
import test_programs
from cluster import Cluster, error_text, run, wait_until
from test_messages import receive, subscribe

pytestmark = pytest.mark.usefixtures("hybrid_mode")

KEYS = [b"key:%d" % i for i in range(100)]


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), count=5, shards=16) as running:
        yield running


@pytest.fixture
def cluster(started):
    """All nodes run, and have no keys."""
    for node in started.nodes:
        if not node.is_running():
            node.start()
            started.wait_ready()
            started.wait_shards(16)
        node.client().config_set("cluster-redirect", "no", "notify-keyspace-events", "",
                                 "maxmemory", 0)
    started.nodes[0].client().flushall()
    return started


def key_elsewhere(cluster, node):
    return next(key for key in KEYS if node not in cluster.replicas_of(key))


def test_every_node_tells_the_true_topology(cluster):
    def slots_by_leader(node):
        counts = dict.fromkeys((each.client_port for each in cluster.nodes), 0)
        for first, last, master, *_ in node.client().execute_command("CLUSTER", "SLOTS"):
            counts[master[1]] += last - first + 1
        return counts

    def agree():
        shards = cluster.nodes[0].shards()
        true = {node.client_port: sum(each["slot_count"] for each in shards
                                      if each["leader"] == node.id) for node in cluster.nodes}
        return all(slots_by_leader(node) == true for node in cluster.nodes)
    wait_until(agree, 10, "CLUSTER SLOTS shows the leaders")
    check = ["redis-cli", "--cluster", "check", f"127.0.0.1:{cluster.nodes[0].client_port}"]
    wait_until(lambda: run(check).returncode == 0, 10, "redis-cli finds all slots covered")


def test_every_node_counts_the_keys_of_all_shards(cluster):
    first = cluster.nodes[0].client()
    tagged = [b"{%s}%d" % (key_elsewhere(cluster, cluster.nodes[0]), i) for i in range(3)]
    first.mset(dict.fromkeys(KEYS + tagged, 1))
    first.delete(tagged[0][1:-2])
    slot = first.execute_command("CLUSTER", "KEYSLOT", tagged[0])
    for node in cluster.nodes:
        client = node.client()
        wait_until(lambda each=client: each.info("keyspace")["db0"]["keys"] == 102, 10,
                   "all shards have applied the MSET")
        assert client.execute_command("CLUSTER", "COUNTKEYSINSLOT", slot) == 3
        assert sorted(client.execute_command("CLUSTER", "GETKEYSINSLOT", slot, 9)) == tagged
        assert len(client.execute_command("CLUSTER", "GETKEYSINSLOT", slot, 2)) == 2
        assert client.wait(2, 0) == 2
    for wrong in (["COUNTKEYSINSLOT", 16384], ["COUNTKEYSINSLOT", -1], ["GETKEYSINSLOT", 0, -1]):
        with pytest.raises(redis.ResponseError, match="Invalid slot"):
            first.execute_command("CLUSTER", *wrong)


def test_cluster_clients_follow_redirections(cluster):
    for node in cluster.nodes:
        node.client().config_set("cluster-redirect", "yes")
    node = cluster.nodes[0]
    key = key_elsewhere(cluster, node)
    with pytest.raises(redis.ResponseError, match=r"\d+ 127.0.0.1:\d+") as moved:
        node.client().get(key)
    assert error_text(moved.value).startswith("MOVED")
    assert run(["redis-cli", "-c", "-p", str(node.client_port), "SET", key, "v"]).stdout == "OK\n"

    client = RedisCluster(host=node.host, port=node.client_port)
    assert client.get(key) == b"v"
    assert node.client().execute_command("CLUSTER", "FAILOVER") == b"OK"  # its map is old now
    assert all(client.set(each, each) for each in KEYS)
    assert [client.get(each) for each in KEYS] == KEYS
    assert set(client.scan_iter(count=1000)) == set(KEYS)
    client.close()
    cluster.wait_shards(16)


def test_events_reach_a_node_without_a_replica_through_the_death_of_a_leader(cluster):
    node = cluster.nodes[0]
    key = key_elsewhere(cluster, node)
    client = node.client()
    client.config_set("notify-keyspace-events", "E$")
    events, messages = subscribe(node, "__keyevent@0__:set"), subscribe(node, "news")
    waiter = test_blocking.Waiter(node, "BLPOP", b"{%s}queue" % key, 0)
    test_blocking.wait_blocked(node, 1)
    names = [b"{%s}%d" % (key, i) for i in range(40)]

    for name in names:
        if name == names[20]:
            cluster.leader_of(key).kill()
        client.eval("redis.call('set', KEYS[1], 1) redis.call('publish', 'news', KEYS[1])", 1, name)
    client.rpush(b"{%s}queue" % key, "job")

    assert receive(events, 40) == names
    assert receive(messages, 40) == names
    wait_until(waiter.done, 10, "the client that waits is served")
    assert waiter.reply[1] == b"job"


def test_a_tracking_client_hears_of_the_keys_of_all_shards(cluster):
    node = cluster.nodes[0]
    listener = subscribe(node, "__redis__:invalidate")
    reader = node.client(single_connection_client=True)
    reader.client_tracking_on(max(int(each["id"]) for each in reader.client_list("pubsub")))

    def hears_of_each_key():
        reader.mget(KEYS)
        cluster.nodes[1].client().mset(dict.fromkeys(KEYS, 1))
        missing = set(KEYS)
        while missing:
            keys, = receive(listener, 1)
            if keys is None:  # all at once: a shard was applying a write as tracking began
                return False
            missing -= set(keys)
        return True
    wait_until(hears_of_each_key, 10, "a message for each key")


def heard_until_now(listener):
    listener.ping()
    messages = iter(lambda: listener.get_message(timeout=60), None)
    return [each["data"] for each in itertools.takewhile(lambda m: m["type"] != "pong", messages)]


def test_a_node_tells_of_a_write_once_before_its_reply_and_not_the_writer(cluster):
    node = cluster.nodes[0]
    listener = subscribe(node, "__redis__:invalidate")
    own, other = node.client(single_connection_client=True), node.client()
    own.client_tracking_on(max(int(each["id"]) for each in own.client_list("pubsub")),
                           bcast=True, noloop=True)

    def is_exact():
        heard = []
        for key in KEYS[:20]:
            other.set(key, 1)
            heard.append(heard_until_now(listener))
        own.mset(dict.fromkeys(KEYS, 2))
        other.flushall()
        return heard == [[[key]] for key in KEYS[:20]] and heard_until_now(listener) == [None]
    # A reply does not wait for ever, and a busy machine may take longer.
    wait_until(lambda: heard_until_now(listener) == [] and is_exact(), 10, "exact messages")


def test_what_a_script_calls_is_shown_once_on_the_node_of_its_client(cluster):
    node = cluster.nodes[0]
    key, client = key_elsewhere(cluster, node), node.client()
    client.config_resetstat()
    with node.client().monitor() as monitor:
        client.eval("redis.call('INCR', KEYS[1])", 1, key)
        client.eval("for i = 1, 9 do redis.call('INCR', 'made-up:' .. i) end", 0)
        client.echo("end")
        shown = itertools.takewhile(lambda each: each["command"] != "ECHO end", monitor.listen())
        assert [each["command"] for each in shown if each["client_type"] == "lua"] == [
            f"INCR {key.decode()}", *(f"INCR made-up:{i}" for i in range(1, 10))]
    assert client.info("commandstats")["cmdstat_incr"]["calls"] == 10


def test_a_script_obeys_maxmemory_of_the_node_of_its_client(cluster):
    node = cluster.nodes[0]
    key, client = key_elsewhere(cluster, node), node.client()
    client.config_set("maxmemory", 1)
    with pytest.raises(redis.ResponseError, match="maxmemory"):
        client.eval("redis.call('SET', KEYS[1], 1)", 1, key)


@pytest.mark.parametrize("script", ["ioredis_test.js", "node_redis_test.js"])
def test_javascript_client(cluster, script):
    test_javascript_clients.test_client(cluster, script)


def test_programs_go_on_when_a_leader_dies(cluster):
    test_programs.test_programs_go_on_when_the_leader_dies(cluster)

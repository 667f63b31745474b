"""Long scripts look the same through a leader and a follower, with one shard and with several."""

import time

import pytest
import redis

from cluster import Cluster, wait_until

FOREVER = "while true do end"
WRITE_FOREVER = "redis.call('incr', KEYS[1]) " + FOREVER
# It takes few instructions, so it is killed before guards would leave it to the coordinator.
WRITE_SLOWLY = "redis.call('incr', KEYS[1]) while true do string.rep('x', 1e6) end"
LIBRARY = f"#!lua name=lib\nredis.register_function('spin', function(KEYS) {WRITE_FOREVER} end)"


class Connection(redis.Connection):
    """Returns errors as text, and replies as they are on the wire."""

    def __init__(self, node):
        super().__init__(host="127.0.0.1", port=node.client_port, socket_timeout=60,
                         decode_responses=True)
        self.connect()

    def read(self):
        try:
            return self.read_response()
        except redis.ResponseError as error:
            return str(error)

    def run(self, *command):
        self.send_command(*command)
        return self.read()

    def wait_busy(self):
        wait_until(lambda: self.run("FUNCTION", "STATS")[1], 20, "a script is over its time limit")


@pytest.fixture(scope="module", params=[1, 4], ids=["one_shard", "shards"])
def nodes(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("busy"), shards=request.param) as cluster:
        cluster.nodes[0].client().function_load(LIBRARY)
        yield cluster


@pytest.fixture(params=[0, 1], ids=["leader", "follower"])
def node(request, nodes):
    chosen = nodes.replicas_of("k")[request.param]
    chosen.client().set("k", 0)
    for each in nodes.nodes:
        each.client().config_set("lua-time-limit", 50)
    return chosen


@pytest.mark.parametrize("keys", [["k"], ["k", "a", "b", "c"]], ids=["one_key", "many_keys"])
@pytest.mark.parametrize("call, kind, other_kind", [
    (["EVAL", WRITE_FOREVER], "SCRIPT", "FUNCTION"), (["FCALL", "spin"], "FUNCTION", "SCRIPT"),
    (["EVAL", WRITE_SLOWLY], "SCRIPT", "FUNCTION"),
])
def test_busy_until_killed(node, keys, call, kind, other_kind):
    runner, client, transaction = Connection(node), Connection(node), Connection(node)
    transaction.run("MULTI")
    transaction.run("INCR", "k")
    command = [*call, str(len(keys)), *keys]
    runner.send_command(*command)
    client.wait_busy()

    if len(keys) == 1:  # across shards, a script holds no locks at first
        assert f"You can only call {kind} KILL" in client.run("INCR", "k")
        assert "discarded because of: BUSY" in transaction.run("EXEC")
    assert f"You can only call {kind} KILL" in client.run(other_kind, "KILL")
    assert (client.run("PING"), client.run("GET", "k")) == ("PONG", "0")
    assert client.run("FUNCTION", "STATS")[1][3] == command
    assert client.run(kind, "KILL") == "OK"

    assert "killed by user" in runner.read()
    assert runner.run("GET", "k") == "0"
    assert client.run(kind, "KILL").startswith("NOTBUSY")


def test_a_killed_script_does_not_run_again_with_its_pipeline(node):
    """The kill repeats the round, in which the read may then exceed its bound."""
    runner, client = Connection(node), Connection(node)
    members = ["small", "large" * 1000]
    for _ in range(12):
        runner.send_packed_command(runner.pack_commands([
            ["SADD", "{k}s", *members], ["SRANDMEMBER", "{k}s"], ["EVAL", WRITE_FOREVER, 1, "k"],
            ["DEL", "{k}s"]]))
        client.wait_busy()
        assert client.run("SCRIPT", "KILL") == "OK"

        assert runner.read() == 2 and runner.read() in members
        assert "killed by user" in runner.read()
        assert runner.read() == 1


def kill_in_transaction(node, script):
    runner, client = Connection(node), Connection(node)
    for command in (["MULTI"], ["INCR", "k"], ["EVAL", script, 1, "k"], ["INCR", "k"]):
        runner.run(*command)
    runner.send_command("EXEC")
    client.wait_busy()
    assert client.run("SCRIPT", "KILL") == "OK"
    return runner.read(), runner.run("GET", "k")


def test_a_transaction_continues_after_a_killed_script_without_writes(node):
    (first, killed, second), value = kill_in_transaction(node, FOREVER)
    assert (first, second, value) == (1, 2, "2")
    assert "killed by user" in str(killed)


def test_a_transaction_is_discarded_with_a_killed_script_that_has_written(node):
    reply, value = kill_in_transaction(node, WRITE_FOREVER)
    assert "discarded because of: ERR Script killed" in reply
    assert value == "0"


def test_another_node_serves_reads_and_refuses_writes(nodes):
    leader, follower, _ = nodes.replicas_of("k")
    runner, probe, client = Connection(leader), Connection(leader), Connection(follower)
    runner.run("SET", "k", 0)
    runner.run("CONFIG", "SET", "lua-time-limit", 50)
    runner.send_command("EVAL", FOREVER, 1, "k")
    probe.wait_busy()

    assert client.run("INCR", "k").startswith("BUSY")
    client.run("MULTI")
    client.run("INCR", "k")
    assert "discarded because of: BUSY" in client.run("EXEC")
    assert client.run("GET", "k") == "0"
    assert client.run("FUNCTION", "KILL").startswith("BUSY")
    assert client.run("SCRIPT", "KILL") == "OK"
    assert "killed by user" in runner.read()


def test_a_busy_script_does_not_stop_the_other_shards_of_its_node(tmp_path):
    with Cluster(tmp_path, count=1, shards=4) as cluster:
        runner, client = Connection(cluster.nodes[0]), Connection(cluster.nodes[0])
        client.run("CONFIG", "SET", "lua-time-limit", 50)
        runner.send_command("EVAL", WRITE_FOREVER, 1, "k")
        client.wait_busy()

        # "k" is in the second quarter of the slots, "a" in the fourth and "b" in the first.
        assert client.run("INCR", "a") == 1
        assert client.run("MSET", "a", 2, "b", 2) == "OK"
        assert client.run("INCR", "k").startswith("BUSY")
        assert client.run("EVAL", "return 1", 1, "a").startswith("BUSY")
        assert client.run("SCRIPT", "KILL") == "OK"


def test_a_client_that_connects_during_a_busy_script_gets_its_database(node):
    """ioredis goes on after a refused SELECT, and would use database 0."""
    runner, client = Connection(node), Connection(node)
    runner.send_command("EVAL", WRITE_FOREVER, 1, "k")
    client.wait_busy()

    newcomer = Connection(node)
    selected = newcomer.run("SELECT", 4)
    assert client.run("SCRIPT", "KILL") == "OK"
    assert "killed by user" in runner.read()

    assert selected == "OK"
    assert " db=4 " in newcomer.run("CLIENT", "INFO")


def test_subscribe_inside_multi(node):
    client = Connection(node)
    client.run("MULTI")
    for command in (["SUBSCRIBE", "a", "b"], ["SSUBSCRIBE", "c"], ["INCR", "k"],
                    ["UNSUBSCRIBE", "a"]):
        assert client.run(*command) == "QUEUED"

    first, second, refused, count = client.run("EXEC")

    assert (first, second, count) == (["subscribe", "a", 1], ["subscribe", "b", 2], 1)
    assert "SSUBSCRIBE isn't allowed" in str(refused)
    assert client.read() == ["unsubscribe", "a", 1]
    node.client().eval("redis.call('publish', 'b', 'hello')", 1, "k")
    assert client.read() == ["message", "b", "hello"]


def test_a_script_finishes_while_keys_keep_expiring(nodes):
    client = nodes.replicas_of("k")[1].client(socket_timeout=60)
    client.set("k", 0)
    now_ms = int(time.time() * 1000)
    pipeline = client.pipeline(transaction=False)
    for i in range(8000):
        pipeline.set(f"{{k}}{i}", 1, pxat=now_ms + 5 * i)
    pipeline.execute()

    assert client.eval("for i = 1, 2e7 do end return redis.call('incr', KEYS[1])", 1, "k") == 1
    assert client.exists("{k}7999")


def test_a_script_that_runs_too_long_is_undone_and_names_the_limit(tmp_path):
    settings = {"SESHAT_LIMITS_REQUEST_MS_MAX": "2000"}
    with Cluster(tmp_path, count=1, environment=settings) as cluster:
        client = Connection(cluster.nodes[0])

        reply = client.run("EVAL", WRITE_FOREVER, 1, "k")

        assert reply == "Script killed after limits.request_ms_max; not applied"
        assert client.run("GET", "k") is None

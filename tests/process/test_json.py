"""JSON documents as a type like any other, on three nodes with several shards."""

import contextlib
import pathlib
import subprocess

import pytest
import redis

from cluster import PATIENCE, Cluster, seshat, wait_until
from failover_clients import NODE_ENVIRONMENT
from resp_connection import Connection
from test_backup import STILL, succeeds

DOCUMENT = {"z": 1, "text": "é\n", "list": [1, 2.0, None], "a": {"on": True}}
LARGE = {"n": 0, "rows": [{"id": i, "text": f"{i:0200}"} for i in range(1000)]}
SCRIPT = pathlib.Path(__file__).parent.parent / "clients/json_documents.js"


@pytest.fixture(scope="module")
def sharded(tmp_path_factory):
    """The keys `a` and `b` are in different shards."""
    with Cluster(tmp_path_factory.mktemp("cluster"), shards=2, environment=STILL) as cluster:
        yield cluster


@pytest.fixture
def node(sharded):
    return sharded.replicas_of("a")[1]


@pytest.fixture
def client(node):
    client = node.client(decode_responses=True)
    client.flushall()
    client.json().set("a", "$", DOCUMENT)
    client.json().set("b", "$", LARGE)
    return client


@pytest.fixture
def connect(node, client):
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(
            contextlib.closing(Connection(node.client_port, 15 * PATIENCE)))


def test_updates_keep_the_ttl_and_an_expired_document_is_gone(client):
    client.expire("a", 1000)
    for path, value in ("$.z", 2), ("$", LARGE), ("$.n", 1), ("$", {}):
        assert client.json().set("a", path, value)
        assert client.ttl("a") > 0
    client.pexpire("a", 1)
    wait_until(lambda: client.json().get("a") is None, 5, "the document expires")
    assert client.json().set("a", "$", 1, nx=True) and client.ttl("a") == -1


@pytest.mark.parametrize("command, aborts", [
    ("JSON.SET b $.rows[500].id 7", True), ("JSON.TOGGLE a $.a.on", True), ("JSON.DEL b", True),
    ("JSON.SET a $.z 2 NX", False), ("JSON.DEL a $.absent", False), ("JSON.SET a $.z {", False)])
def test_only_a_change_aborts_a_watcher(connect, command, aborts):
    watcher = connect()
    watcher.call("WATCH", "a", "b")
    connect().call(*command.split())
    replies = watcher.pipeline([["MULTI"], ["JSON.GET", "a", "z"], ["EXEC"]])
    assert replies[-1] == (None if aborts else [b"1"])


def test_transactions_scripts_and_mset_span_shards(connect):
    link = connect()
    assert link.pipeline([["MULTI"], ["JSON.NUMINCRBY", "a", "z", 4], ["JSON.SET", "b", "z", 3],
                          ["JSON.MGET", "a", "b", "z"], ["EXEC"]])[-1][-1] == [b"5", b"3"]
    script = "return redis.call('JSON.NUMMULTBY', 'b', 'z', redis.call('JSON.GET', KEYS[1], 'z'))"
    assert link.call("EVAL", script, 1, "a") == b"15"
    assert "read-only" in link.call("EVAL_RO", script, 1, "a").text
    assert link.call("JSON.MSET", "a", "z", 8, "b", "z", 9) == b"OK"
    assert "root" in link.call("JSON.MSET", "a", "z", 0, "b", "z", 0, "absent", "z", 0).text
    assert link.call("JSON.MGET", "a", "absent", "b", "$.z") == [b"[8]", None, b"[9]"]


def test_mset_skips_only_a_path_that_it_has_removed(connect):
    link = connect()
    assert "out of range" in link.call("JSON.MSET", "a", "$", "{}", "a", "$.list[9]", 5).text
    assert "out of range" in link.call("JSON.MSET", "a", "$", "{}", "a", "$.list[1]", 5).text
    assert "no parent" in link.call("JSON.MSET", "a", "$.z", 1, "b", "$.no.such", 2).text
    assert link.call("JSON.MSET", "a", "$", "{}", "a", "$.z", 2) == b"OK"
    assert link.call("JSON.GET", "a") == b'{"z":2}'


def test_changes_are_keyspace_events_of_the_module_class(sharded, connect):
    for each in sharded.nodes:
        each.client().config_set("notify-keyspace-events", "Kd")
    listener, writer = connect(), connect()
    listener.call("SUBSCRIBE", "__keyspace@0__:a")
    for command in ["json.set a $.z 2", "json.arrappend a $.list 1", "json.merge a $.z 3",
                    "json.mset a z 1 b z 1", "json.del a $.z", "json.del a"]:
        writer.call("JSON.DEL", "a", "$.absent")
        writer.call(*command.split())
        assert listener.receive()[2].decode() == command.split()[0]


def test_a_change_invalidates_a_tracked_document(client, connect):
    listener, reader = connect(), connect()
    identity = listener.call("CLIENT", "ID")
    listener.call("SUBSCRIBE", "__redis__:invalidate")
    assert reader.call("CLIENT", "TRACKING", "ON", "REDIRECT", identity) == b"OK"
    reader.call("JSON.MGET", "a", "b", "$.z")
    for key in "ab":
        client.json().set(key, "$.z", 2)
        assert listener.receive()[2] == [key.encode()]


def test_the_acl_category_and_key_patterns_apply(connect):
    link = connect()
    assert link.call("ACL", "SETUSER", "ann", "on", ">word", "~a", "%R~b", "+@json") == b"OK"
    assert link.call("AUTH", "ann", "word") == b"OK"
    assert link.call("JSON.MSET", "a", "$.z", 2) == b"OK"
    assert link.call("JSON.MGET", "a", "b", "$.z") == [b"[2]", b"[]"]
    for command in ["DEL a", "JSON.MSET a $ 1 b $ 1", "JSON.MGET a c $", "JSON.ARRPOP b rows",
                    "JSON.DEBUG MEMORY c"]:
        assert link.call(*command.split()).text.startswith("NOPERM"), command


@pytest.mark.parametrize("key, other", ["ab", "ba"])
def test_commands_on_keys_take_documents(client, connect, key, other):
    link = connect()
    text = link.call("JSON.GET", key)
    client.set("string", "{}")
    assert sorted(client.scan_iter(_type="ReJSON-RL")) == ["a", "b"]
    with pytest.raises(redis.ResponseError, match="WRONGTYPE"):
        client.get(key)

    assert client.copy(key, other, replace=True)
    client.json().clear(key)
    assert link.call("RESTORE", "restored", 0, link.call("DUMP", other)) == b"OK"
    assert client.rename(other, key) and client.move(key, 1)
    assert link.call("JSON.GET", "restored") == text
    assert link.pipeline([["SELECT", 1], ["JSON.GET", key]])[1] == text


def exercise_redis_py(json, key):
    assert json.set(key, ".", DOCUMENT) and json.set(key, ".z", 0, nx=True) is None
    assert json.get(key) == DOCUMENT and json.objkeys(key) == list(DOCUMENT)
    assert json.get(key, "$.z", "$..on") == {"$.z": [1], "$..on": [True]}
    assert json.mget([key, "absent"], ".z") == [1, None]
    assert json.type(key, "$.list[*]") == ["integer", "number", "null"]
    assert json.numincrby(key, ".z", 2) == 3 and json.toggle(key, ".a.on") is False
    assert json.strappend(key, "x", ".text") == json.strlen(key, ".text") == 4
    assert json.arrappend(key, "$.list", "x") == [4] and json.arrinsert(key, ".list", 0, {}) == 5
    assert json.arrindex(key, ".list", 1) == 1 and json.arrpop(key, ".list") == "x"
    assert json.arrtrim(key, ".list", 1, 2) == json.arrlen(key, ".list") == 2
    assert json.resp(key, ".z") == 3 and json.debug("MEMORY", key) > 0
    assert json.clear(key, "$.a") == 1 and json.objlen(key, "$.a") == [0]
    assert json.pipeline().forget(key, ".z").delete(key).execute() == [1, 1]


def test_client_libraries_work_through_the_death_of_the_leader(sharded, node, client):
    leader = sharded.leader_of("a")
    client.json().set("a", "$.log", [])
    with contextlib.ExitStack() as stack:
        programs = [stack.enter_context(subprocess.Popen(
            ["node", SCRIPT, version, str(node.client_port), "a"], env=NODE_ENVIRONMENT, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)) for version in ("2", "3")]

        def exercise(phase):
            for program in programs:
                print(phase, file=program.stdin, flush=True)
            client.json().arrappend("a", "$.log", phase)
            exercise_redis_py(client.json(), "{a}:python")
            assert [program.stdout.readline() for program in programs] == ["ok\n"] * 2

        exercise("before")
        leader.kill()
        stack.callback(sharded.wait_ready)
        stack.callback(leader.start)
        exercise("after")
    assert leader.client().json().get("a", ".log") == ["before"] * 3 + ["after"] * 3


def test_documents_survive_a_move_of_slots_and_a_crash(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        node = cluster.node(1)
        documents = {"a": LARGE, "b": LARGE, "{a}small": DOCUMENT, "{b}small": DOCUMENT}
        for key, document in documents.items():
            node.client().json().set(key, "$", document)
        succeeds(node.ask("shard", "split", 1))
        for key in documents:
            node.client().json().set(key, "$.moved", True)
        node.kill()
        node.start()
        cluster.wait_ready()

        for key, document in documents.items():
            assert node.client().json().get(key) == {**document, "moved": True}
        assert node.stop() == 0
        succeeds(seshat("inspect", "--data-dir", node.directory))

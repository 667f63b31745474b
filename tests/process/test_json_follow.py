"""Following a source whose JSON commands have other effects than Seshat's.

No packaged Redis has the JSON module. The one here stores documents and replicates the commands,
but does not run them: each test states their effect with `unreplicated`.
"""

import subprocess

import pytest

from cluster import PATIENCE, Cluster
from import_faults import Gate
from real_redis import REDIS_8
from redis_content import FAR_MS, run_all
from test_import import Follower, command, run_import, start_source, url_of
from test_json_import import ARGUMENT_BYTES, LARGE, aof, documents, module_id, string

CUT_OVER = "--cutover", "--pause-source"
MODULE = r"""
static int (*find)(const char*, void*);
#define CALL(name, ...) ({ void* (*f)(); find("RedisModule_" #name, &f); f(__VA_ARGS__); })

static void* load(void* io) { return CALL(LoadString, io); }
static void save(void* io, void* text) { CALL(SaveString, io, text); }
static void release(void* text) { CALL(FreeString, (void*)0, text); }

static int replicate(void* context) {
  CALL(ReplicateVerbatim, context);
  CALL(ReplyWithNull, context);
  return 0;
}

int RedisModule_OnLoad(void** context) {
  void* methods[] = {(void*)1, load, save, 0, 0, 0, release};
  const char* names[] = {"JSON.SET", "JSON.DEL", "JSON.ARRINSERT", "JSON.TOGGLE", 0};
  find = context[0];
  CALL(SetModuleAttribs, context, "documents", 1, 1);
  CALL(CreateDataType, context, "ReJSON-RL", 3, methods);
  for (int i = 0; names[i]; ++i)
    CALL(CreateCommand, context, names[i], replicate, "write", 1, 1, 1);
  return 0;
}
"""


def unreplicated(*words):
    return "EVAL", "redis.set_repl(redis.REPL_NONE) return redis.call(unpack(ARGV))", 0, *words


def stored(key, text, expires_at=0):
    payload = b"\7" + module_id("ReJSON-RL", 3) + b"\5" + string(text) + b"\0\x0a\0" + bytes(8)
    return unreplicated("RESTORE", key, expires_at, payload, "REPLACE", "ABSTTL")


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    path = tmp_path_factory.mktemp("module") / "documents.so"
    subprocess.run(["cc", "-std=gnu17", "-shared", "-fPIC", "-xc", "-", "-o", path],
                   input=MODULE, text=True, check=True)
    return path


@pytest.fixture
def source(library, tmp_path):
    with start_source(REDIS_8, tmp_path, "--loadmodule", library,
                      "--enable-debug-command", "yes") as server:
        run_all(server.client(), ["DEBUG SET-SKIP-CHECKSUM-VALIDATION 1"])
        yield server


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("target"), 1, shards=2,
                 environment={"SESHAT_LIMITS_VALUE_BYTES_MAX": str(ARGUMENT_BYTES)}) as cluster:
        yield cluster.node(1)


@pytest.fixture
def target(node):
    node.client().flushall()
    return node


@pytest.fixture
def follower(source, target):
    with Follower(source, target) as running:
        running.catch_up()
        yield running


HISTORIES = {
    "value and TTL": ["JSON.SET a $ 1", stored("a", b"2", FAR_MS), stored("b", b"1"),
                      "JSON.SET b $ 1", f"PEXPIREAT b {FAR_MS}", unreplicated("PERSIST", "b")],
    "only key of a database": ["SELECT 3", "JSON.SET a $ [1]", "JSON.DEL a $[0]",
                               stored("a", b"[]")],
    "one missing and one surplus": ["JSON.SET a $ [1]", "JSON.DEL a $[0]", stored("a", b"[]"),
                                    "JSON.SET b $ [1]"],
    "another type": ["JSON.SET a $ [1]", "SETNX a text"],
    "renamed when empty": ["JSON.SET a $ [1]", "JSON.DEL a $[0]", stored("a", b"[]"), "SET b 1",
                           "RENAME a b"],
    "other syntax": ["JSON.SET a $ [0.1] FPHA FP16", stored("a", b"[0.0999755859375]"),
                     "JSON.SET b $ true", "JSON.TOGGLE b", stored("b", b"false")],
    "long argument": ["JSON.SET a $ 1", ("JSON.SET", "a", "$", LARGE), stored("a", LARGE)],
}


@pytest.mark.parametrize("history", HISTORIES)
def test_the_cutover_repairs_documents(history, source, target, follower):
    run_all(source.client(), HISTORIES[history])
    follower.catch_up()
    assert "again" in run_import(source, target, *CUT_OVER)
    run_import(source, target, "--verify")


def test_a_follower_applies_each_command_once_across_a_restart(source, target):
    for lines in (["JSON.SET a $ []", "JSON.ARRINSERT a $ 0 2"], ["JSON.ARRINSERT a $ 0 1"],
                  [stored("a", b"[1,2]")]):
        with Follower(source, target) as follower:
            follower.catch_up()
            run_all(source.client(), lines)
            follower.catch_up()
    assert documents(target) == {"a": b"[1,2]"}
    output = run_import(source, target, *CUT_OVER)
    assert "scanning the source" in output and 'copying key "a"' not in output


def test_only_the_refused_commands_of_a_transaction_are_skipped(source, target, follower):
    run_all(source.client(), [
        "JSON.SET a $ []", "MULTI", "SELECT 2", "INCR n", "SELECT 0", "JSON.ARRINSERT a $ 5 1",
        "INCR b", "JSON.ARRINSERT a $ 5 2", "JSON.ARRINSERT a $ 0 3", "EXEC", stored("a", b"[7]")])
    follower.catch_up()
    assert follower.log.read_text().count('skipped until the cutover: JSON.ARRINSERT "a"') == 2
    assert documents(target) == {"a": b"[3]"}
    run_import(source, target, *CUT_OVER)
    run_import(source, target, "--verify")


def test_a_document_that_changes_after_the_scan_is_repaired(source, target, follower):
    run_all(source.client(), ["JSON.SET a $ []", stored("a", b"[]")])
    follower.catch_up()
    with Gate(target, rb"DUMP.*seshat:import") as gate, subprocess.Popen(
            command(source, gate.url, "--to", url_of(target), *CUT_OVER)) as cutover:
        gate.wait()
        run_all(source.client(), ["JSON.ARRINSERT a $ 5 1", stored("a", b"[1]")])
        gate.open()
        assert cutover.wait(30 * PATIENCE) == 0
    assert documents(target) == {"a": b"[1]"}


def test_other_failures_stop_the_follower_and_a_forced_cutover_warns(source, target, follower):
    run_all(source.client(), ["JSON.SET a $ 1", "RPUSH a 1"])
    status, output = follower.result()
    assert status == 1 and 'RPUSH "a" failed' in output
    assert "were not compared" in run_import(source, target, "--cutover", "--force")


def test_no_command_of_an_aof_is_skipped(target, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    file = aof("JSON.SET a $ []", "JSON.ARRINSERT a $ 5 1")
    assert 'JSON.ARRINSERT "a" failed' in run_import(file, target, status=1)

"""`seshat import` from real Redis and Valkey and their files, and RESTORE of their dumps."""

import concurrent.futures
import contextlib
import itertools
import os
import re
import select
import socket
import subprocess
import threading

import pytest
import redis

from cluster import BINARY, PATIENCE, Cluster, reserve_port, wait_until
from real_redis import REDIS_7_4, REDIS_8, VALKEY_9, RealRedis, program
from redis_content import FAR_MS, LIBRARY, content, differences, fill, run_all
from tls_cluster import Certificates, TlsCluster

RELEASES = [REDIS_7_4, REDIS_8, VALKEY_9]
CHECKPOINT = "seshat:import"
FIELD_TTLS = ["HSET small a 1 b 2 c 3", f"HPEXPIREAT small {FAR_MS} FIELDS 1 a",
              f"HPEXPIREAT small {FAR_MS + 9000} FIELDS 1 c",
              ("HSET", "large", "x", "y" * 2_000_000, "a", 1, "b", 2),
              f"HPEXPIREAT large {FAR_MS} FIELDS 1 x", f"HPEXPIREAT large {FAR_MS + 9} FIELDS 1 b"]


def start_source(release, directory, *options):
    return RealRedis(release, directory, "--repl-diskless-sync-delay", 0, *options)


def url_of(server):
    return server.url if isinstance(server, RealRedis) else \
        f"redis://{server.host}:{server.client_port}"


def command(source, target, *flags):
    return [BINARY, "import", url_of(source) if isinstance(source, RealRedis) else str(source),
            "--to", target if isinstance(target, str) else url_of(target), *map(str, flags)]


def run_import(source, target, *flags, status=0, environment=None):
    """All that it has printed."""
    result = subprocess.run(command(source, target, *flags), stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True, timeout=60 * PATIENCE, check=False,
                            env={**os.environ, **(environment or {})})
    assert result.returncode == status, result.stdout
    return result.stdout


def plant(target, *lines):
    """Writes as the importer does, which works while expiry is held. Gives the replies."""
    while True:  # a move of slots aborts it; redis-py would intercept an upper-case WATCH
        replies = run_all(target.client(), [f"watch {CHECKPOINT}:test", "MULTI", *lines, "EXEC"])
        if replies[-1] is not None:
            return replies[-1]


def saved(source):
    source.client().save()
    return source.directory / "dump.rdb"


def assert_same(source, target):
    assert differences(content(source.client()), content(target.client())) == []


class Follower:
    """`seshat import --follow` in the background, within a `with` block."""

    def __init__(self, source, target, *flags):
        self.source = source
        self.log = source.directory / f"follower-{reserve_port()}.log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command(source, target, "--follow", *flags),
                                            stdout=log, stderr=log)

    def wait_for(self, condition, what):
        def holds():
            assert self.process.poll() is None, self.log.read_text()
            return condition()
        return wait_until(holds, 30, what)

    def wait_for_output(self, text):
        self.wait_for(lambda: text in self.log.read_text(), text)

    def catch_up(self, source=None):
        """WAIT counts the importer once the target has the write before it."""
        client = (source or self.source).client()
        self.wait_for(lambda: client.info()["connected_slaves"], "the source has a replica")
        client.publish("mark", "")
        self.wait_for(lambda: client.wait(1, 200), "the target has caught up")

    def result(self):
        return self.process.wait(30 * PATIENCE), self.log.read_text()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def writing(source):
    """Writes that give another result if one of them is lost or applied twice."""
    stop = threading.Event()

    def write():
        turn = 0
        while not stop.wait(0.005):
            turn += 1
            run_all(source.client(), [f"INCR counter:{turn % 50}", "MULTI", f"RPUSH log {turn}",
                                      f"HINCRBY totals {turn % 7} 1", "EXEC"])
    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("target"), count=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def target(shared_node):
    run_all(shared_node.client(), ["FLUSHALL", "FUNCTION FLUSH"])
    return shared_node


@pytest.fixture
def source(tmp_path):
    with start_source(REDIS_8, tmp_path / "source") as server:
        yield server


# --- One copy.

@pytest.mark.parametrize("release, way", [
    (REDIS_7_4, "file"), (REDIS_8, "file"), (VALKEY_9, "file"), (REDIS_8, "psync"),
    (VALKEY_9, "psync from disk"), (REDIS_8, "scan")])
def test_every_type_arrives_and_verifies(release, way, target, tmp_path):
    options = {"psync from disk": ["--repl-diskless-sync", "no"],
               "scan": ["--rename-command", "PSYNC", ""]}.get(way, [])
    with start_source(release, tmp_path, *options) as source:
        fill(source.client())
        origin = saved(source) if way == "file" else source
        output = run_import(origin, target)
        assert "Imported 25 keys" in output
        assert ("read with SCAN" in output) == (way == "scan")
        assert_same(source, target)
        assert "no difference" in run_import(origin, target, "--verify")


@pytest.mark.parametrize("renamed, flags, status", [
    ("{}", [], 1), ("{}", ["--match", "*"], 1), ("other:{}", ["--match", "[ab]*"], 0)])
def test_scan_fails_if_the_selected_keys_change(source, target, renamed, flags, status):
    client, is_done = source.client(), threading.Event()
    client.mset({name: 1 for i in range(5000) for name in (f"a{i}", f"other:a{i}")})

    def rename():
        for turn, i in enumerate(itertools.cycle(range(5000))):
            if is_done.is_set():
                return
            client.rename(*(renamed.format(f"{'ab'[(turn // 5000 + k) % 2]}{i}") for k in (0, 1)))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        renaming = pool.submit(rename)
        try:
            output = run_import(source, target, "--scan", *flags, status=status)
        finally:
            is_done.set()
    renaming.result()
    assert ("changed while it was read" in output) == bool(status)


def test_scan_needs_neither_dump_nor_memory(source, target):
    fill(source.client(), large=100)
    run_all(source.client(), ["ACL SETUSER reader on >secret ~* +@all -psync -dump -memory"])
    run_import(source.url.replace("//", "//reader:secret@"), target)
    assert_same(source, target)


@pytest.mark.parametrize("release", RELEASES)
def test_field_ttls_arrive(release, target, tmp_path):
    with start_source(release, tmp_path) as source:
        run_all(source.client(), FIELD_TTLS)
        for origin, flags in [(saved(source), []), (source, []), (source, ["--scan"])]:
            target.client().flushall()
            run_import(origin, target, *flags)
            assert_same(source, target)
        run_all(target.client(), [f"HPEXPIREAT small {FAR_MS + 1} FIELDS 1 a"])
        assert '"small" has other field TTLs' in run_import(source, target, "--verify", status=1)


def test_the_output_of_redis_cli_is_an_rdb_file(source, target, tmp_path):
    source.client().set("k", "v")
    with (tmp_path / "piped").open("wb") as file:
        subprocess.run([program(REDIS_8, "redis-cli"), "-p", str(source.port), "--rdb", "-"],
                       stdout=file, check=True, timeout=30 * PATIENCE)
    run_import(tmp_path / "piped", target)
    assert_same(source, target)


def test_keys_that_have_expired_in_a_file_are_counted(source, target):
    run_all(source.client(), ["SET kept v", "SET gone v PX 300"])
    file = saved(source)
    wait_until(lambda: not source.client().exists("gone"), 5, "the key expires")
    assert "1 key (and not 1 that had expired)" in run_import(file, target)
    assert target.client().keys() == [b"kept"]


def test_a_damaged_file_is_named_and_nothing_is_written(source, target, tmp_path):
    run_all(source.client(), ["CONFIG SET rdbcompression no", ("SET", "victim", "x" * 3_000_000)])
    whole = saved(source).read_bytes()
    for name, data, error in [
            ("cut.rdb", whole[:2_500_000], 'truncated at byte 2500000, in key "victim"'),
            ("changed.rdb", whole.replace(b"xx", b"xy", 1), "wrong checksum"),
            ("future.rdb", b"REDIS0099" + whole[9:], "unsupported RDB version 99"),
            ("text.rdb", b"hello\n", "neither an RDB file nor an AOF"),
            ("empty.rdb", b"", "the file is empty")]:
        (tmp_path / name).write_bytes(data)
        assert f"{name}: {error}" in run_import(tmp_path / name, target, status=1)
    assert "absent.rdb: No such file" in run_import(tmp_path / "absent.rdb", target, status=2)
    assert content(target.client()) == {}


def test_an_existing_key_is_named_and_kept_unless_replaced(source, target):
    run_all(source.client(), ["SET other v", ("SADD", "mine\x1b", "new"),
                              ("FUNCTION", "LOAD", LIBRARY)])
    run_all(target.client(), [("RPUSH", "mine\x1b", "old"), "SET unrelated v"])
    before = content(target.client())
    for origin, flags in [(saved(source), []), (source, []), (source, ["--dry-run"])]:
        assert r'key "mine\x1b" exists' in run_import(origin, target, *flags, status=1)
        assert content(target.client()) == before
    run_all(target.client(), [("FUNCTION", "LOAD", LIBRARY + " -- mine")])
    assert 'library "lib" exists' in run_import(source, target, status=1)
    run_import(source, target, "--replace")
    assert differences(content(source.client()), content(target.client())) == [(0, b"unrelated")]


def test_a_dry_run_lists_all_that_cannot_be_taken(target, tmp_path):
    with start_source(REDIS_8, tmp_path, "--databases", 20) as source:
        run_all(source.client(), [
            "SET fine v", "ARSET sparse 0 text 1 3.5 " + "long" * 9, "VADD vectors VALUES 2 1 2 a",
            ("RPUSH", "wide", "x" * (17 << 20)), ("SET", "k" * 70_000, "v"),
            f"SET {CHECKPOINT} v", "SELECT 17", "SET far v"])
        for origin, flags in [(source, ["--dry-run"]), (saved(source), [])]:
            output = run_import(origin, target, *flags, status=1)
            for text in ['"sparse" has the type array', '"vectors" has the module type vectorset',
                         '"wide" has an element of 17825792 bytes', "(70000 bytes)\" has a name",
                         '"far" in database 17', "checkpoint", "6 problems"]:
                assert text in output
    assert content(target.client()) == {}


def test_verify_names_each_planted_difference(source, target):
    fill(source.client())
    file = saved(source)
    run_import(file, target)
    run_all(target.client(), [
        "DEL int", "SET extra v", "SETRANGE noise 1000000 planted", "HSET large-hash 77 planted",
        f"PEXPIREAT expiring {FAR_MS + 1}", "LMOVE list list LEFT RIGHT",
        "ZINCRBY zset 1e-9 a", "XACK stream g 1-1",
        "SET ints v", "PFADD hll d", "FUNCTION DELETE lib"])
    for origin in [source, file]:
        output = run_import(origin, target, "--verify", status=1)
        assert dict(re.findall(r'^\w+ "(.*)" \w+ (\w+ \w+)', output, re.MULTILINE)) == {
            "int": "missing from", "extra": "only in", "noise": "another value",
            "large-hash": "another value", "expiring": "another TTL", "list": "another value",
            "zset": "another value", "stream": "another value", "ints": "another type",
            "hll": "another value", "lib": "missing from"}


def test_tls_users_and_passwords_work_on_both_sides(tmp_path):
    certificates = Certificates(tmp_path / "certs")
    cert, key = certificates.pair("localhost")
    port = reserve_port()
    with start_source(REDIS_8, tmp_path / "source", "--tls-port", port, "--tls-cert-file", cert,
                      "--tls-key-file", key, "--tls-ca-cert-file", certificates.ca) as source, \
            TlsCluster(tmp_path, certificates, count=1) as cluster:
        node = cluster.nodes[0]
        run_all(source.client(), ["SET k v", "CONFIG SET requirepass p@ss/1"])
        node.client().execute_command("ACL", "SETUSER", "mover", "on", ">hidden", "~*", "+@all")
        (tmp_path / "password").write_text("hidden\n")
        flags = [flag.replace("--tls", f"--{side}-tls")
                 for side in ("source", "target") for flag in certificates.flags("app")]
        origin, to = f"rediss://localhost:{port}", f"rediss://mover@localhost:{node.client_port}"
        login = [*flags, "--target-password-file", tmp_path / "password"]

        assert "needs a password" in run_import(origin, to, *login, status=1)
        output = run_import(origin, to, *flags, status=2,
                            environment={"SESHAT_TARGET_PASSWORD": "mistyped"})
        assert "WRONGPASS" in output and "mistyped" not in output
        run_import(origin, to, *login, environment={"SESHAT_SOURCE_PASSWORD": "p@ss/1"})
        run_import(origin.replace("//", "//:p%40ss%2F1@"), to, *login, "--verify")
        assert node.client().get("k") == b"v"


def test_bad_usage_is_refused_without_showing_a_password(source, target):
    for origin, flags in [("redis://:hidden@127.0.0.1:0", []), ("http://:hidden@127.0.0.1", []),
                          (source.url + "/x", []), ("dump.rdb", ["--follow"]),
                          (source, ["--force"]), (source, ["--verify", "--replace"]),
                          (source, ["--resync"]), (source, ["--cutover"])]:
        assert "hidden" not in run_import(origin, target, *flags, status=2)


def test_a_wrong_address_gets_a_hint(source, target):
    output = run_import(":hidden@127.0.0.1:6379", target, status=2)
    assert "redis://HOST:PORT" in output and "hidden" not in output
    for port in reserve_port(), target.admin_port, target.internal_port:
        assert "--to is its client address" in run_import(source, f"redis://127.0.0.1:{port}",
                                                          status=2)


# --- Commands.

COMMANDS = [
    "SET a 1 EX 1000", "SETEX b 1000 v", "SET a 2 XX GET KEEPTTL", "GETEX b PERSIST", "INCR a",
    "INCRBYFLOAT f 0.1", "EXPIRE f 2000 NX", "EXPIRE f 3000 GT", "SADD s a b c d", "SPOP s",
    "MULTI", "SELECT 3", "RPUSH l c a b", "SORT l ALPHA STORE sorted", "SELECT 4", "SET gone v",
    "FLUSHDB", "SELECT 0", "EXEC", "COPY s copied DB 5", "SWAPDB 0 5", "SET c v", "SWAPDB 5 0",
    "PUBLISH channel message", "PFADD hll x y", "PFCOUNT hll", "BITOP NOT inverse b",
    ("EVAL", "redis.call('SET', 'lua', math.random(), 'PX', 900000)", 0),
    *(f"XADD x MAXLEN ~ 20 LIMIT 500 {i} f v" for i in range(1, 250)), "XGROUP CREATE x g 0",
    "XREADGROUP GROUP g ann COUNT 5 STREAMS x >", "XAUTOCLAIM x g bob 0 0 COUNT 2",
    "XTRIM x MINID ~ 1", "XADD x * f v", ("FUNCTION", "LOAD", "REPLACE", LIBRARY + " -- new")]


def run_commands(source):
    client = source.client()
    run_all(client, COMMANDS)
    client.restore("restored", 500_000, client.dump("x"))


@pytest.mark.parametrize("release, preamble", [(REDIS_8, "yes"), (VALKEY_9, "no")])
def test_an_aof_is_replayed_without_expiring_keys_early(release, preamble, target, tmp_path):
    with start_source(release, tmp_path, "--aof-use-rdb-preamble", preamble, "--appendfsync",
                      "always", "--aof-timestamp-enabled", "yes") as source:
        client = source.client()
        fill(client, large=100)
        if preamble == "no":  # such a base cannot hold pending entries that were deleted
            run_all(client, [f"XACK {key} g 1-1 2-1 6-1" for key in ("stream", "long-stream")])
        client.config_set("appendonly", "yes")
        wait_until(lambda: not client.info()["aof_rewrite_in_progress"], 10, "the base is written")
        run_commands(source)
        run_all(client, ["MULTI", "SET saved v PX 20", "PERSIST saved", "SET late v PX 20", "EXEC"])
        wait_until(lambda: not client.exists("late"), 5, "the key expires")
        directory = tmp_path / "appendonlydir"
        run_import(directory, target)
        assert_same(source, target)
        assert "must be empty" in run_import(directory, target, "--replace", status=2)


def test_an_aof_that_is_truncated_or_has_unknown_commands_writes_nothing(target, tmp_path):
    def encoded(*lines):
        return b"".join(part for line in lines
                        for part in redis.Connection().pack_command(*line.split()))
    file = tmp_path / "appendonly.aof"
    for data, error in [(encoded("SET a 1", "SET b 2")[:-3], "aof: truncated at byte 51"),
                        (encoded("SET a 1", "MULTI", "SET b 2"), "aof: truncated within MULTI"),
                        (encoded("SET a 1", "BF.ADD seen 1"), 'BF.ADD "seen" is not supported'),
                        (encoded("BITOP DIFF d a b"), 'BITOP DIFF "d" is not supported')]:
        file.write_bytes(data)
        assert error in run_import(file, target, status=1)
        assert content(target.client()) == {}


# --- Following.

@pytest.mark.parametrize("release", RELEASES)
def test_a_follower_applies_every_write_until_the_cutover(release, target, tmp_path):
    with start_source(release, tmp_path) as source:
        source.client().set("flushed", "v")
        with Follower(source, target) as follower:
            follower.catch_up()
            source.client().flushall()
            fill(source.client(), large=100)
            run_commands(source)
            source.client().set("huge", b"x" * (17 << 20))
            follower.catch_up()
            run_import(source, target, "--verify")
            follower.wait_for_output("lag 0 bytes")
            run_import(source, target, "--cutover")
            assert follower.result()[0] == 0
        assert_same(source, target)


@pytest.mark.parametrize("release", [REDIS_8, VALKEY_9])
def test_field_ttls_are_followed(release, target, tmp_path):
    with start_source(release, tmp_path) as source:
        run_all(source.client(), FIELD_TTLS)
        with Follower(source, target) as follower:
            follower.catch_up()
            run_all(source.client(), [
                "HSETEX h FNX EX 900 FIELDS 2 a 1 b 2", "HEXPIRE h 2000 GT FIELDS 1 a",
                "HINCRBYFLOAT h a 0.5", "HGETEX small PERSIST FIELDS 1 a", "MSETEX 1 k v EX 900",
                "SET k w IFEQ v KEEPTTL"])
            follower.catch_up()
            assert 0 < run_all(target.client(), ["HTTL h FIELDS 1 b"])[0][0] <= 900
            run_import(source, target, "--cutover")
        assert_same(source, target)


def test_a_target_in_cluster_mode_gets_all_keys_and_ttls(source, tmp_path):
    run_all(source.client(), [f"SET key:{i} {i} PXAT {FAR_MS}" for i in range(60)])
    with Cluster(tmp_path, shards=3, environment={"SESHAT_REDIS_MODE": "cluster"}) as cluster:
        target = cluster.nodes[0]
        with Follower(source, target) as follower:
            follower.catch_up()
            run_import(source, target, "--cutover")
        run_import(source, target, "--verify")
        times = run_all(target.client(), ["CLIENT REDIRECT OFF",
                                          *(f"PEXPIRETIME key:{i}" for i in range(60))])
    assert times[1:] == [FAR_MS] * 60


def test_only_the_source_expires_keys_until_the_cutover(source, target):
    client = source.client()
    with Follower(source, target) as follower:
        follower.catch_up()
        run_all(client, ["SET saved v PX 1500", "SET late v PX 1500", "SET lasting v EX 900"])
        follower.catch_up()
    assert client.persist("saved")
    wait_until(lambda: not client.exists("late"), 5, "the key expires")
    assert target.client().exists("saved", "late") == 2
    run_import(source, target, "--cutover")
    assert_same(source, target)


def test_following_continues_on_a_promoted_replica(source, target, tmp_path):
    run_all(source.client(), ["SELECT 2", "INCR n"])
    with start_source(REDIS_8, tmp_path, "--replicaof", "127.0.0.1", source.port) as replica:
        wait_until(lambda: replica.client().info()["master_link_status"] == "up", 10, "it syncs")
        run_all(source.client(), ["SELECT 2", "INCR n", "WAIT 1 0"])
        with Follower(replica, target) as follower:
            follower.wait_for_output("following")
            source.client(db=2).incr("n")  # the stream does not repeat its SELECT
            follower.wait_for(lambda: target.client(db=2).get("n") == b"3", "the write arrives")
        run_all(replica.client(), ["REPLICAOF NO ONE", "SELECT 2", "INCR n"])
        run_import(replica, target, "--cutover")
    assert content(target.client()) == {(2, b"n"): (b"4", -1)}


def test_a_forced_cutover_needs_no_source(source, target):
    source.client().set("k", "v", pxat=FAR_MS)
    with Follower(source, target) as follower:
        follower.catch_up()
        source.kill()
        follower.wait_for_output("lag unknown")
        assert "refused" in run_import(source, target, "--cutover", status=1)
        run_import(source, target, "--cutover", "--force")
        assert follower.result()[0] == 0
    assert content(target.client()) == {(0, b"k"): (b"v", FAR_MS)}


def test_a_lost_backlog_asks_for_a_resync(source, target):
    client = source.client()
    target.client().set("foreign", "v")
    assert '"foreign" exists' in run_import(source, target, "--follow", "--resync", status=2)
    target.client().delete("foreign")
    client.set("old", "v")
    with Follower(source, target) as follower:
        follower.catch_up()
    wait_until(lambda: not client.info()["connected_slaves"], 5, "the source drops its replica")
    run_all(client, ["DEL old", *(("SET", "new", "x" * 100_000) for _ in range(40))])
    for mode in ["--follow", "--cutover"]:
        assert "--resync" in run_import(source, target, mode, status=1)
    assert target.client().exists("old")
    with Follower(source, target, "--resync") as follower:
        follower.catch_up()
        run_import(source, target, "--cutover")
    assert_same(source, target)


def test_a_follower_never_passes_a_command_that_the_target_lacks_or_fails(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        run_all(source.client(), ["MULTI", "SET half v", "ARSET sparse 0 v", "EXEC"])
        assert follower.result()[0] == 1
    assert 'ARSET "sparse" is not supported' in run_import(source, target, "--follow", status=1)
    assert not target.client().exists("half")

    source.client().flushall()
    with Follower(source, target, "--resync") as follower:
        follower.catch_up()
        plant(target, "SET list planted")
        source.client().rpush("list", "v")
        status, output = follower.result()
        assert status == 1 and 'RPUSH "list" failed in the target: WRONGTYPE' in output
    for mode in ["--follow", "--cutover"]:
        assert "WRONGTYPE" in run_import(source, target, mode, status=1)


def test_nothing_is_applied_twice_when_the_importer_and_leaders_die(tmp_path):
    with start_source(REDIS_8, tmp_path / "source", "--repl-backlog-size", "64mb") as source, \
            Cluster(tmp_path, shards=4) as cluster:
        client = source.client()
        run_all(client, [*(("RPUSH", f"list:{i}", *range(2000)) for i in range(100)),
                         ("RPUSH", "long", *range(100_000)), "CONFIG SET rdb-key-save-delay 10000"])
        first = cluster.leader()
        other = cluster.others(first)[0]
        with writing(source):
            with Follower(source, first) as follower:  # is killed within the snapshot
                follower.wait_for(lambda: other.client().dbsize() > 3, "the copy has begun")
            with Follower(source, first) as follower:
                follower.wait_for_output("starting again")
                follower.wait_for(lambda: other.client().dbsize() > 10, "the copy has begun")
                first.kill()
                follower.catch_up()
                first.start()
                cluster.wait_ready()
                client.client_kill_filter(_type="slave")
                follower.wait_for_output("resumed following")
            with Follower(source, other) as follower:
                follower.catch_up()
                leader = cluster.leader()
                leader.kill()
                follower.catch_up()
        survivor = cluster.others(leader)[0]
        run_import(source, survivor, "--cutover")
        assert client.info()["sync_full"] == 2
        assert_same(source, survivor)


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("cut_at", [2, 3])  # with the checkpoint, and within one large key
def test_a_transaction_without_a_reply_is_applied_once(cut_at, is_late, source, target):
    """A proxy breaks the connection at an EXEC. That arrives at once, or after its retry."""
    source.client().rpush("list", *range(20_000))
    with socket.create_server(("127.0.0.1", 0)) as proxy, \
            socket.create_connection((target.host, target.client_port)) as server, \
            subprocess.Popen(command(saved(source), f"redis://127.0.0.1:{proxy.getsockname()[1]}"),
                             stderr=subprocess.PIPE, text=True) as importer:
        with proxy.accept()[0] as client:
            proxy.close()
            sent = b""
            while True:
                sender = select.select([client, server], [], [])[0][0]
                data = sender.recv(1 << 20)
                assert data
                sent += data if sender is client else b""
                if sent.count(b"\r\nEXEC\r\n") == cut_at:
                    break
                (server if sender is client else client).sendall(data)

            def deliver():
                server.sendall(data + b"PING\r\n")
                return b"".join(iter(server.makefile("rb").readline, b"+PONG\r\n"))
            if not is_late:
                assert not deliver().endswith(b"*-1\r\n")
        output = importer.communicate(timeout=30 * PATIENCE)[1]
        assert importer.returncode == 0, output
        assert "retrying" in output and "--verify" not in output
        if is_late:
            assert deliver().endswith(b"*-1\r\n")
    assert_same(source, target)


@contextlib.contextmanager
def redis_cluster(tmp_path):
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(start_source(
            REDIS_8, tmp_path / str(i), "--cluster-enabled", "yes", "--cluster-port",
            reserve_port())) for i in range(2)]
        bus = nodes[1].client().config_get("cluster-port")["cluster-port"]
        run_all(nodes[1].client(), ["CLUSTER ADDSLOTSRANGE 8192 16383",
                                    "CLUSTER SET-CONFIG-EPOCH 2"])
        run_all(nodes[0].client(), ["CLUSTER ADDSLOTSRANGE 0 8191", "CLUSTER SET-CONFIG-EPOCH 1",
                                    f"CLUSTER MEET 127.0.0.1 {nodes[1].port} {bus}"])
        wait_until(lambda: all(b"state:ok" in run_all(node.client(), ["CLUSTER INFO"])[0]
                               for node in nodes), 10, "the cluster is up")
        yield nodes


def test_a_redis_cluster_is_copied_and_followed(target, tmp_path):
    with redis_cluster(tmp_path) as nodes:
        def write():
            for node, tag in zip(nodes, "ba", strict=True):
                run_all(node.client(), [f"INCR {{{tag}}}", f"EXPIRE {{{tag}}} 900",
                                        "FUNCTION FLUSH", ("FUNCTION", "LOAD", LIBRARY)])
            return content(nodes[0].client(), 1) | content(nodes[1].client(), 1)

        expected = write()
        for flags in [[], ["--scan", "--replace"], ["--verify"]]:
            assert "2 keys" in run_import(nodes[0], target, *flags)
            assert content(target.client()) == expected
        run_all(target.client(), ["FLUSHALL", "FUNCTION FLUSH"])
        with Follower(nodes[0], target) as follower:
            for node in nodes:
                follower.catch_up(node)
            expected = write()
            run_import(nodes[1], target, "--cutover")
        assert content(target.client()) == expected

        other_id = run_all(nodes[1].client(), ["CLUSTER MYID"])[0]
        run_all(nodes[0].client(), [("CLUSTER", "SETSLOT", 0, "MIGRATING", other_id)])
        assert "migrating a slot" in run_import(nodes[0], target, "--replace", status=1)


# --- RESTORE.

@pytest.mark.parametrize("release", RELEASES)
def test_restore_takes_the_dumps_of_later_servers(release, target, tmp_path):
    with RealRedis(release, tmp_path) as source:
        client = source.client()
        fill(client, large=600)
        run_all(client, ["SELECT 15", "FLUSHDB"])
        for key in client.keys():
            time = max(run_all(client, [("PEXPIRETIME", key)])[0], 0)
            target.client().restore(key, time, client.dump(key), absttl=True)
        run_all(target.client(), [("FUNCTION", "RESTORE", *run_all(client, ["FUNCTION DUMP"]))])
        assert_same(source, target)


def test_what_redis_8_adds_to_streams_and_types(source, target):
    client = source.client()
    run_all(client, ["XADD s IDMP producer id * f v", "XGROUP CREATE s g 0",
                     "XREADGROUP GROUP g ann STREAMS s >", "VADD vectors VALUES 2 1 2 a"])
    entry = client.xrange("s")[0][0]
    run_all(client, [("XNACK", "s", "g", "FAIL", "IDS", 1, entry)])
    with pytest.raises(redis.ResponseError, match='"copy" has the module type vectorset'):
        target.client().restore("copy", 0, client.dump("vectors"))
    client.delete("vectors")
    assert "not copied: the recent ids of XADD IDMP" in run_import(source, target)
    run_import(source, target, "--verify")
    target.client().restore("copy", 0, client.dump("s"))
    for key in ["s", "copy"]:
        _, claimed, _ = run_all(target.client(), [f"XAUTOCLAIM {key} g bob 3600000 0 JUSTID"])[0]
        assert claimed == [entry]

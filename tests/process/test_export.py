"""The ways out: `seshat export`, `redis-cli --rdb` and MIGRATE, against real Redis and Valkey."""

import concurrent.futures
import json
import random
import socket
import subprocess
import threading

import pytest
import redis

from cluster import Cluster, reserve_port, run, wait_until
from real_redis import REDIS_7_4, REDIS_8, VALKEY_9, RealRedis, program

LIBRARY = "#!lua name=tools\nredis.register_function('answer', function() return 42 end)"
FAR = 4_000_000_000_000
ACCOUNTS = [f"account:{i}" for i in range(32)]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """No node has all shards, so an export joins the parts of several."""
    with Cluster(tmp_path_factory.mktemp("cluster"), 4, shards=6) as running:
        yield running.nodes


@pytest.fixture
def client(nodes):
    client = nodes[0].client()
    client.flushall()
    client.function_flush()
    return client


@pytest.fixture
def target(tmp_path):
    with RealRedis(REDIS_7_4, tmp_path / "target") as server:
        yield server


def fill(client):
    noise = random.Random(1)
    client.mset({f"key:{i}": i for i in range(3000)})
    client.mset({b"": b"", b"\xff\r\n\0": b"\0", "long": noise.randbytes(3 << 20)})
    client.setbit("sparse", 1 << 24, 1)
    client.set("volatile", "v", pxat=FAR)
    client.rpush("list", *range(20_000))
    client.sadd("set", *(f"member {i}" for i in range(5000)))
    client.zadd("zset", {**{f"m{i}": i / 7 for i in range(5000)}, "top": float("inf")})
    client.hset("hash", mapping={f"f{i}": noise.randbytes(200) for i in range(5000)})
    client.pexpireat("hash", FAR + 1)
    entries = client.pipeline(transaction=False)
    for i in range(1, 351):
        entries.xadd("stream", {f"field{i % 3}": i}, id=f"{i}-1")
    entries.execute()
    client.xgroup_create("stream", "workers", "0")
    client.xreadgroup("workers", "one", {"stream": ">"}, count=120)
    client.xdel("stream", "200-1")
    client.xgroup_create("empty stream", "idle", "$", mkstream=True)
    client.function_load(LIBRARY)


def value_of(client, key):
    kind = client.type(key)
    if kind == b"stream":
        groups = [(group["name"], group["last-delivered-id"],
                   [(each["message_id"], each["consumer"], each["times_delivered"])
                    for each in client.xpending_range(key, group["name"], "-", "+", 1000)])
                  for group in client.xinfo_groups(key)]
        return client.xrange(key), groups
    return {b"list": lambda: client.lrange(key, 0, -1), b"set": lambda: client.smembers(key),
            b"zset": lambda: client.zrange(key, 0, -1, withscores=True),
            b"hash": lambda: client.hgetall(key), b"string": lambda: client.get(key)}[kind]()


def content(server):
    found = {}
    for database in (0, 3, 9):
        client = server.client(db=database)
        plain = sorted(client.keys("key:*"))
        found[database] = dict(zip(plain, client.mget(plain) if plain else [], strict=True))
        for key in set(client.keys()) - set(plain):
            expiry = client.execute_command("PEXPIRETIME", key)
            found[database][key] = (value_of(client, key), expiry)
    return found


def export(node, file, *options):
    file.parent.mkdir(exist_ok=True)
    result = node.ask("export", "--to", file, "--json", *options)
    assert result.returncode == 0, result.stderr
    return json.loads(result.stdout)


def fetch(node, release, option, file):
    file.parent.mkdir(exist_ok=True)
    result = run([program(release, "redis-cli"), "-p", str(node.client_port), option, str(file)])
    assert result.returncode == 0, result.stdout + result.stderr


def test_redis_and_valkey_load_an_export_with_equal_content(nodes, client, tmp_path):
    fill(client)
    nodes[0].client(db=3).set("in 3", "swapped")
    client.swapdb(3, 9)
    client.rpush("moved", *(b"x" * 4000 for _ in range(600)))
    client.move("moved", 3)
    expected = content(nodes[0])

    report = export(nodes[1], tmp_path / "file/dump.rdb")
    fetch(nodes[2], REDIS_8, "--rdb", tmp_path / "sync/dump.rdb")

    assert report["keys"] == sum(map(len, expected.values()))
    assert report["size_bytes"] == (tmp_path / "file/dump.rdb").stat().st_size
    for release, folder in (REDIS_7_4, "file"), (VALKEY_9, "file"), (REDIS_8, "sync"):
        with RealRedis(release, tmp_path / folder, "--sanitize-dump-payload", "yes") as server:
            assert content(server) == expected
            assert server.client().fcall("answer", 0) == 42


def test_field_ttls_go_to_redis_and_valkey_and_come_back(nodes, client, tmp_path):
    client.hset("hash", mapping={"first": 1, "second": 2, "lasting": 3})
    client.execute_command("HPEXPIREAT", "hash", FAR, "FIELDS", 1, "first")
    client.execute_command("HPEXPIREAT", "hash", FAR + 5, "FIELDS", 1, "second")

    def fields(server, key):
        return server.hgetall(key), server.execute_command(
            "HPEXPIRETIME", key, "FIELDS", 3, "first", "second", "lasting")
    expected = {b"first": b"1", b"second": b"2", b"lasting": b"3"}, [FAR, FAR + 5, -1]

    for release, form in (REDIS_7_4, "redis"), (REDIS_8, "redis"), (VALKEY_9, "valkey"):
        export(nodes[1], tmp_path / release / "dump.rdb", "--format", form)
        with RealRedis(release, tmp_path / release) as server:
            assert fields(server.client(), "hash") == expected
            client.execute_command("RESTORE-ASKING", release, 0, server.client().dump("hash"))
        assert fields(client, release) == expected
    client.restore("own", 0, client.dump("hash"))
    assert fields(client, "own") == expected


def test_a_payload_whose_fields_have_all_expired_restores_no_key(client, target):
    other = target.client()
    payload = other.eval("redis.call('HSET', KEYS[1], 'field', 1) "
                         "redis.call('HPEXPIRE', KEYS[1], 1, 'FIELDS', 1, 'field') "
                         "return redis.call('DUMP', KEYS[1])", 1, "hash")

    def is_absent():
        client.restore("hash", 600_000, payload, replace=True)
        return not client.exists("hash")
    wait_until(is_absent, 10, "the field's time has passed on this shard's clock")
    assert client.dbsize() == 0


def test_restore_takes_a_dump_that_exceeds_the_limit_of_an_argument(client, target):
    part = random.Random(1).randbytes(6 << 20)
    for i in range(3):
        client.append("string", part[i:])
        client.hset("hash", i, part[i:])
    for key in "string", "hash":
        client.restore(f"copy of {key}", 0, client.dump(key))
    assert client.get("copy of string") == part + part[1:] + part[2:]
    assert client.hgetall("copy of hash") == {b"%d" % i: part[i:] for i in range(3)}

    target.client().rpush("list", 3 * part)
    with pytest.raises(redis.ResponseError, match="exceeds the limit of 16777216 bytes"):
        client.restore("list", 0, target.client().dump("list"))
    assert not client.exists("list")


def test_functions_can_be_fetched_without_keys(nodes, client, tmp_path):
    client.set("key", 1)
    client.function_load(LIBRARY)

    fetch(nodes[3], REDIS_7_4, "--functions-rdb", tmp_path / "dump.rdb")

    with RealRedis(REDIS_7_4, tmp_path) as server:
        assert (server.client().dbsize(), server.client().fcall("answer", 0)) == (0, 42)


def test_an_export_shows_one_moment_of_all_shards(nodes, client, tmp_path):
    client.mset(dict.fromkeys(ACCOUNTS, 100))
    done = threading.Event()

    def transfer():
        choice = random.Random(2)
        while not done.is_set():
            source, sink = choice.sample(ACCOUNTS, 2)
            client.pipeline().decr(source).incr(sink).incr("transfers").execute()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        transfers = pool.submit(transfer)
        try:
            for node in nodes:
                before = int(wait_until(lambda: client.get("transfers"), 10, "a transfer"))
                export(node, tmp_path / "dump.rdb", "--replace")
                with RealRedis(REDIS_8, tmp_path) as server:
                    assert sum(map(int, server.client().mget(ACCOUNTS))) == 100 * len(ACCOUNTS)
                    assert int(server.client().get("transfers")) >= before
        finally:
            done.set()
        transfers.result()


def test_an_export_overwrites_nothing_unasked_and_leaves_no_part(nodes, client, tmp_path):
    file = tmp_path / "dump.rdb"
    file.write_text("precious")

    exists = nodes[0].ask("export", "--to", file)
    unanswered = run([nodes[0].binary, "export", "--to", str(file), "--replace",
                      "--addr", f"127.0.0.1:{reserve_port()}"])
    no_folder = nodes[0].ask("export", "--to", tmp_path / "missing/dump.rdb")

    assert (exists.returncode, unanswered.returncode, no_folder.returncode) == (1, 2, 1)
    assert "--replace" in exists.stderr and "missing/dump.rdb" in no_folder.stderr
    assert list(tmp_path.iterdir()) == [file] and file.read_text() == "precious"


def test_an_unfinished_import_is_not_exported_with_its_held_ttls(nodes, client, target, tmp_path):
    target.client().set("key", "value", pxat=FAR)
    command = [nodes[0].binary, "import", target.url, "--to",
               f"redis://127.0.0.1:{nodes[0].client_port}"]
    target.client().config_set("repl-diskless-sync-delay", 0)

    with subprocess.Popen([*command, "--follow"]) as follower:
        try:
            wait_until(lambda: client.exists("key"), 30, "the copy")
            refused = nodes[1].ask("export", "--to", tmp_path / "dump.rdb")
        finally:
            follower.kill()

    assert refused.returncode == 1 and "--cutover" in refused.stderr
    assert not list(tmp_path.glob("dump.rdb*"))


def test_an_interrupted_export_leaves_no_file(nodes, client, tmp_path):
    nodes[0].pause()
    try:
        export = subprocess.Popen(nodes[0].command_to_ask("export", "--to", tmp_path / "dump.rdb"))
        wait_until(lambda: list(tmp_path.iterdir()), 10, "the partial file")
        export.terminate()
    finally:
        nodes[0].resume()

    assert (export.wait(), list(tmp_path.iterdir())) == (1, [])


def test_a_client_that_does_not_read_holds_little_and_stops_nothing(nodes, client, tmp_path):
    for i in range(48):
        client.set(f"large:{i}", bytes(1 << 20))

    with socket.create_connection(("127.0.0.1", nodes[0].client_port)) as slow:
        slow.sendall(b"CLIENT SETNAME slow\r\nREPLCONF capa eof rdb-only 1\r\nSYNC\r\n")
        assert slow.makefile("rb").read(15) == b"+OK\r\n+OK\r\n$EOF:"
        assert export(nodes[0], tmp_path / "dump.rdb")["keys"] == 48
        assert nodes[0].ask("backup", "--to", tmp_path).returncode == 0
        assert client.info("memory")["mem_clients_normal"] < 8 << 20

    fetch(nodes[0], REDIS_8, "--rdb", tmp_path / "next.rdb")
    assert (tmp_path / "next.rdb").stat().st_size > 48 << 20


def test_a_redis_replica_is_refused(client):
    with pytest.raises(redis.ResponseError, match="cannot have Redis replicas"):
        client.execute_command("SYNC")


def migrate(client, port, *options, key="", database=0, timeout_ms=20_000):
    return client.execute_command("MIGRATE", "127.0.0.1", port, key, database, timeout_ms, *options)


def test_migrate_moves_keys_of_all_types_and_shards(nodes, client, target):
    fill(client)
    client.delete(*(f"key:{i}" for i in range(50, 3000)), "volatile")
    client.persist("hash")
    expected = content(nodes[0])
    keys = client.keys()

    assert migrate(client, target.port, "COPY", key="list", database=5)
    assert migrate(client, target.port, "KEYS", *keys, "absent", keys[0])

    assert content(target) == expected
    assert (client.dbsize(), target.client(db=5).llen("list")) == (0, 20_000)
    assert migrate(client, target.port, key="list") == b"NOKEY"


def test_migrate_keeps_what_the_target_refuses(client, target):
    client.mset({"taken": "ours", "free": "ours"})
    client.pexpire("free", 600_000)
    other = target.client()
    other.set("taken", "theirs")
    other.config_set("requirepass", "secret")

    for options, error in [((), "NOAUTH"), (("AUTH", "wrong"), "WRONGPASS"),
                           (("AUTH2", "default", "secret"), "BUSYKEY")]:
        with pytest.raises(redis.ResponseError, match=f"instance replied with error: {error}"):
            migrate(client, target.port, *options, "KEYS", "taken", "free")

    other = target.client(password="secret")
    assert (client.mget("taken", "free"), other.mget("taken", "free")) == (
        [b"ours", None], [b"theirs", b"ours"])
    assert 0 < other.pttl("free") <= 600_000
    with pytest.raises(redis.ResponseError, match="DB index is out of range"):
        migrate(client, target.port, "AUTH", "secret", "REPLACE", key="taken", database=99)
    assert other.get("taken") == b"theirs"
    assert migrate(client, target.port, "AUTH", "secret", "REPLACE", key="taken")
    assert (client.dbsize(), other.get("taken")) == (0, b"ours")


def test_migrate_keeps_a_key_when_the_target_is_absent_or_silent(client):
    client.set("key", "value")

    with socket.create_server(("127.0.0.1", 0)) as silent:
        for port in reserve_port(), silent.getsockname()[1]:
            with pytest.raises(redis.ResponseError, match="^IOERR"):
                migrate(client, port, key="key", timeout_ms=200)

    assert client.get("key") == b"value"


def test_migrate_loses_no_write_that_comes_while_the_target_is_slow(client, target):
    client.mset({"changed": "old", "deleted": "old"})
    other = target.client()
    other.execute_command("CLIENT", "PAUSE", 600_000, "WRITE")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        migration = pool.submit(migrate, client, target.port, "KEYS", "changed", "deleted")
        wait_until(lambda: other.info("clients")["blocked_clients"], 10, "RESTORE waits")
        client.set("changed", "new")
        client.delete("deleted")
        other.execute_command("CLIENT", "UNPAUSE")
        assert migration.result()

    assert (client.dbsize(), other.mget("changed", "deleted")) == (0, [b"new", None])


def test_migrate_into_the_same_cluster_loses_nothing(nodes, client):
    client.set("key", "value")

    with pytest.raises(redis.ResponseError, match="kept changing"):
        migrate(client, nodes[1].client_port, "REPLACE", key="key")

    assert client.get("key") == b"value"


def test_migrate_needs_the_permission_for_its_keys_and_hides_passwords(nodes, client, target):
    client.mset({"mine": 1, "theirs": 2})
    client.execute_command("ACL", "SETUSER", "mover", "on", ">pw", "+migrate", "~mine")
    mover = nodes[0].client(username="mover", password="pw")

    with pytest.raises(redis.exceptions.NoPermissionError):
        migrate(mover, target.port, "KEYS", "mine", "theirs")
    with client.monitor() as monitor:
        assert migrate(mover, target.port, "AUTH2", "default", "7654321", "KEYS", "mine")
        shown = monitor.next_command()["command"]

    assert "MIGRATE" in shown and "7654321" not in shown and shown.endswith("KEYS mine")
    assert client.keys() == [b"theirs"]

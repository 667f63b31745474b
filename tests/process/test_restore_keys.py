"""`seshat restore --to` while clients use the target. The source is a backup."""

import contextlib
import subprocess
import types

import pytest
import redis_content
from cluster import BINARY, PATIENCE, Cluster
from import_faults import Gate
from test_archive_restore import restore_keys
from test_backup import STILL, back_up, succeeds

LONG = [b"%d" % i for i in range(15_000)]
SECOND_PIECE = rb":1\r\n\$3\r\n600\r\n.*EXEC\r\n"
LAST_PIECE = rb"RENAMENX.*EXEC\r\n"
SMALL_KEYS = rb"\nNX\r.*EXEC\r\n"


@pytest.fixture(scope="module")
def backed_up(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    with Cluster(directory, 1, shards=2, environment=STILL) as cluster:
        node = cluster.node(1)
        client = node.client()
        redis_content.fill(node.client())
        client.rpush("own:long", *LONG)
        client.rpush("own:short", 1)
        client.set("own:string", 1)
        yield types.SimpleNamespace(node=node, client=client,
                                    content=redis_content.content(node.client()),
                                    backup=back_up(node, directory / "backups"))


@pytest.fixture
def flushed(backed_up, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    backed_up.client.flushall()
    return backed_up


@contextlib.contextmanager
def held_at(pattern, flushed, key, *flags):
    with Gate(flushed.node, pattern) as gate, subprocess.Popen(
            [BINARY, "restore", "--from", flushed.backup, "--to", gate.url, "--match", key, *flags],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            gate.wait()
            yield gate, process
        finally:
            process.kill()


def output_of(process, status=0):
    output = process.communicate(timeout=30 * PATIENCE)[0]
    assert process.returncode == status, output
    return output


def test_all_types_come_back(flushed):
    for flags in ([], ["--replace"]):
        succeeds(restore_keys(flushed.backup, flushed.node, *flags))
        assert not redis_content.differences(redis_content.content(flushed.client), flushed.content)


def test_small_keys_fit_into_the_smallest_command_budget(tmp_path):
    settings = {**STILL, "SESHAT_LIMITS_COMMAND_BYTES_MAX": str(1 << 20)}
    with Cluster(tmp_path, 1, environment=settings) as cluster:
        node = cluster.node(1)
        client = node.client()
        with client.pipeline(transaction=False) as pipeline:
            for i in range(1000):
                pipeline.rpush(f"list:{i}", "x" * 2000)
            pipeline.execute()
        backup = back_up(node, tmp_path / "backups")
        client.flushall()
        client.set("list:7", "newer")

        result = restore_keys(backup, node)

        succeeds(result)
        assert "Restored 999 keys" in result.stdout and client.dbsize() == 1000
        assert client.get("list:7") == b"newer"


@pytest.mark.parametrize("key, pattern", [
    ("own:string", SMALL_KEYS), ("own:short", SMALL_KEYS), ("own:long", LAST_PIECE)])
def test_a_key_that_a_client_creates_at_the_last_moment_is_kept(flushed, key, pattern):
    with held_at(pattern, flushed, key) as (gate, process):
        assert flushed.client.set(key, "newer", nx=True)
        gate.open()
        assert f'kept: key "{key}"\nRestored 0 keys' in output_of(process)

    assert flushed.client.get(key) == b"newer" and flushed.client.dbsize() == 1


def test_such_a_key_does_not_keep_out_the_others_of_its_transaction(flushed):
    with held_at(SMALL_KEYS, flushed, "own:s*") as (gate, process):
        flushed.client.set("own:short", "newer")
        gate.open()
        assert 'kept: key "own:short"\nRestored 1 key' in output_of(process)

    assert flushed.client.mget("own:short", "own:string") == [b"newer", b"1"]


@pytest.mark.parametrize("pattern", [rb"\n600\r\n.*EXEC\r\n", SECOND_PIECE, LAST_PIECE])
def test_a_piece_whose_reply_is_lost_is_applied_once(flushed, pattern):
    with held_at(pattern, flushed, "own:long") as (gate, process):
        gate.open(drops_replies=True)
        assert "retrying" in output_of(process)

    assert flushed.client.lrange("own:long", 0, -1) == LONG and flushed.client.dbsize() == 1


@pytest.mark.parametrize("pattern", [SECOND_PIECE, LAST_PIECE])
def test_a_value_that_loses_its_first_pieces_is_not_published(flushed, pattern):
    with held_at(pattern, flushed, "own:long") as (gate, process):
        flushed.client.flushall()
        gate.open()
        assert "was deleted" in output_of(process, status=1)

    assert flushed.client.dbsize() == 0


def test_an_interrupted_replacement_leaves_the_old_value_and_blocks_nothing(flushed):
    client = flushed.client
    client.rpush("own:long", "old")
    with held_at(SECOND_PIECE, flushed, "own:long", "--replace"):
        [leftover] = client.keys("seshat:*")
        assert client.ttl(leftover) > 0

    assert client.lrange("own:long", 0, -1) == [b"old"]
    succeeds(flushed.node.ask("export", "--to", "dump.rdb"))
    succeeds(restore_keys(flushed.backup, flushed.node, "--match", "own:long", "--replace"))
    assert client.lrange("own:long", 0, -1) == LONG and client.ttl("own:long") == -1

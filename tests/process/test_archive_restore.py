"""`seshat restore` and `seshat archive`, on archives that real clusters wrote."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import time
import types

import pytest

from cluster import BINARY, PATIENCE, Cluster, seshat, wait_until
from test_backup import ACCOUNTS, BALANCE, STILL, back_up, shards_in, succeeds, total, transfers


def archiving(archive, **more):
    return {**STILL, "SESHAT_ARCHIVE_URL": str(archive), "SESHAT_ARCHIVE_INTERVAL_MS": "200",
            **more}


def now_ms():
    return time.time_ns() // 1_000_000


def archived_moment(node, archive, *flags):
    """A restorable moment that has all writes so far."""
    start = now_ms()

    def newest():
        node.client().delete("absent")  # an idle cluster rarely uploads
        listed = seshat("archive", "list", "--from", archive, "--json", *flags)
        moment = listed.returncode == 0 and json.loads(listed.stdout)["clusters"][0]["newest_ms"]
        time.sleep(0.1)
        return moment > start and moment
    return wait_until(newest, 30, "an upload")


def member_flags(node):
    return ["--data-dir", node.directory, "--node-id", node.id, "--initial-members", node.members]


def restore(archive, at, node, *flags):
    return seshat("restore", "--from", archive, "--at", at, *member_flags(node), *flags)


def restore_keys(source, node, *flags):
    return seshat("restore", "--from", source, "--to", f"redis://{node.host}:{node.client_port}",
                  *flags)


def fails(result, text):
    assert result.returncode in (1, 2) and text in result.stderr, result.stdout + result.stderr


def assert_refuses_to_start(node):
    try:
        assert node.start().process.wait(timeout=30 * PATIENCE) == 2
    finally:
        node.process.kill()
    assert "`seshat restore` was interrupted" in node.log_tail()


@pytest.fixture(autouse=True)
def no_temporary_files_remain(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    yield
    assert not list(tmp_path.rglob("seshat-restore.partial"))


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    """The archive of a lost cluster. Transfers ran during a split; then came a FLUSHALL."""
    directory = tmp_path_factory.mktemp("old")
    archive = directory / "archive"
    with Cluster(directory, 3, shards=3, environment=archiving(archive)) as cluster:
        node = cluster.node(1)
        client = node.client()
        archived_moment(node, archive)
        client.mset(dict.fromkeys(ACCOUNTS, BALANCE))
        client.hset("cart:1", mapping={"apples": 3, "pears": 1})
        client.execute_command("HEXPIRE", "cart:1", 3600, "FIELDS", 1, "pears")
        client.set("cart:2", "milk", ex=3600)
        node.client(db=3).rpush("cart:3", *range(5000))
        client.execute_command("ACL", "SETUSER", "alice", "on", ">secret", "~*", "+@all")
        blocked = client.connection_pool.get_connection("BLPOP")
        blocked.send_command("BLPOP", "jobs", 0)
        busy = {}
        with transfers(cluster.nodes) as counts:
            for step in range(6):
                acknowledged = dict(counts)
                busy[archived_moment(node, archive)] = acknowledged
                if step == 2:
                    succeeds(node.ask("shard", "split", 2))
        backup = back_up(node, directory / "backups")
        quiet = archived_moment(node, archive)
        client.flushall()
        client.set("later", 1)
        revision = client.execute_command("SESHAT.GETV", "later")[1]
        archived_moment(node, archive)
    return types.SimpleNamespace(archive=archive, backup=backup, busy=busy, quiet=quiet,
                                 counts=counts, revision=revision)


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("running"), 1) as cluster:
        yield cluster.node(1)


@pytest.fixture
def target(running):
    running.client().flushall()
    return running


def assert_has_transfers(client, acknowledged):
    assert total(client) == BALANCE * len(ACCOUNTS)
    assert all(int(client.get(f"count:{node}")) >= count for node, count in acknowledged.items())


@pytest.mark.parametrize("count", [1, 8])
def test_a_moment_during_transfers_restores_to_a_cluster_of_any_size(old, tmp_path, count):
    moment = list(old.busy)[1 if count == 1 else -1]
    new = Cluster(tmp_path, count, environment=STILL)
    for node in new.nodes:
        succeeds(restore(old.archive, moment, node))
        node.members = None
    assert sum(2 in shards_in(node) for node in new.nodes) == min(7, count)

    with new:
        client = new.nodes[-1].client(username="alice", password="secret")
        assert_has_transfers(client, old.busy[moment])
        assert client.set("later", 2, nx=True)
        assert client.execute_command("SESHAT.GETV", "later")[1] > old.revision
        client.rpush("jobs", "not for the old cluster's client")
        assert client.llen("jobs") == 1


def test_keys_have_no_part_of_a_transaction_in_any_order_of_moments(old, target, tmp_path):
    for moment in [*old.busy, min(old.busy)]:
        succeeds(restore_keys(old.archive, target, "--at", moment, "--replace",
                              "--work-dir", tmp_path / "work"))
        assert_has_transfers(target.client(), old.busy[moment])
    assert int(target.client().get("count:1")) < old.counts[1]


def test_a_flush_is_listed_and_undone(old, target, monkeypatch):
    monkeypatch.setenv("TZ", "Asia/Kolkata")
    listed = succeeds(seshat("archive", "list", "--from", old.archive))
    [before] = re.findall(r"flush +(.* \+05:30)  to", listed)

    # The cluster may have run on without its archive, and flushed again.
    fails(restore_keys(old.archive, target, "--at", "before-flush"), f'--at "{before}"')
    assert f"Restoring to {before}\n" in succeeds(restore_keys(old.archive, target, "--at", before))
    assert_has_transfers(target.client(), old.counts)
    assert not target.client().exists("later")


@pytest.mark.parametrize("kind", ["archive", "backup"])
def test_chosen_keys_overwrite_only_with_replace(old, target, kind):
    at = ["--at", old.quiet] if kind == "archive" else []
    arguments = (getattr(old, kind), target, *at, "--match", "cart:*")
    client = target.client()
    assert "3 keys" in succeeds(restore_keys(*arguments, "--dry-run"))
    assert client.dbsize() == 0
    client.set("cart:2", "newer")
    output = succeeds(restore_keys(*arguments))
    assert 'kept: key "cart:2"\nRestored 2 keys, and kept 1 existing key' in output
    assert client.get("cart:2") == b"newer"
    client.hset("cart:1", "plums", 1)
    target.client(db=3).rpush("cart:3", "newer")
    assert "kept 3 existing keys" in succeeds(restore_keys(*arguments))
    assert client.hlen("cart:1") == 3 and target.client(db=3).llen("cart:3") == 5001
    fails(restore_keys(*arguments, "--database", 5), "no key of that moment matches")

    succeeds(restore_keys(*arguments, "--replace"))

    assert sorted(client.keys()) == [b"cart:1", b"cart:2"]
    assert client.get("cart:2") == b"milk" and client.ttl("cart:2") > 0
    assert client.execute_command("HTTL", "cart:1", "FIELDS", 1, "pears")[0] > 0
    assert target.client(db=3).llen("cart:3") == 5000
    assert target.client(db=3).ttl("cart:3") == -1 and client.hlen("cart:1") == 2


def test_members_of_different_moments_refuse_each_other(old, tmp_path):
    new = Cluster(tmp_path, 2)
    succeeds(restore(old.archive, old.quiet, new.node(1)))
    succeeds(restore(old.archive, "latest", new.node(2)))
    with contextlib.ExitStack() as stack:
        for node in new.nodes:
            stack.callback(node.start().stop)
        wait_until(lambda: "another cluster" in new.node(1).log_path.read_text(), 30, "a refusal")
        assert not any(node.is_ready() for node in new.nodes)


@pytest.mark.parametrize("fault", ["missing", "damaged", "foreign"])
@pytest.mark.parametrize("kind", ["base", "segment"])
def test_a_bad_object_is_named_and_the_restore_resumes_after_its_repair(old, tmp_path, kind, fault):
    archive = shutil.copytree(old.archive, tmp_path / "archive")
    *_, other, victim = sorted(archive.glob(f"*/{kind}*/*"), key=lambda path: path.stat().st_size)
    intact = victim.read_bytes()
    victim.unlink()
    if fault != "missing":
        victim.write_bytes(intact[:-1] if fault == "damaged" else other.read_bytes())
    node = Cluster(tmp_path, 1).node(1)

    fails(seshat("archive", "verify", "--from", archive), victim.name)
    fails(restore(archive, old.quiet, node), victim.name)
    assert_refuses_to_start(node)

    victim.write_bytes(intact)
    resumed = restore(archive, old.quiet, node)
    assert resumed.returncode == 0 and "Resuming" in resumed.stderr, resumed.stderr


def test_an_intact_archive_verifies(old):
    assert "Verified" in succeeds(seshat("archive", "verify", "--from", old.archive))
    succeeds(seshat("archive", "verify", "--from", old.archive, "--since", old.quiet))


def test_mistakes_are_refused_and_leave_no_empty_node(old, running, tmp_path):
    node = Cluster(tmp_path, 1).node(1)
    fails(restore(old.archive, "teatime", node), "10 minutes ago")
    fails(restore(old.archive, "2001-01-01 UTC", node), "2001-01-01")
    fails(restore(old.archive, "2999-01-01", node), "in the future")
    fails(restore(tmp_path / "nowhere", "latest", node), "holds no archive")
    fails(restore(old.backup.parent, "latest", node), f'such as "{old.backup.name}"')
    fails(restore(old.backup / "METADATA", "latest", node), "seshat import")
    fails(restore(old.backup, "1 hour ago", node), "is a backup")
    fails(restore(old.archive, "latest", node, "--match", "cart:*"), "--to")
    fails(restore(old.archive, "latest", running), "holds the data of node 1")
    fails(seshat("restore", "--from", old.archive, *member_flags(node)), "--at is required")
    fails(restore_keys(old.archive, node, "--at", "latest"), "Is a node running there?")
    fails(restore_keys(old.archive, node, "--at", "latest"), "rediss:// and the --target-tls")
    fails(seshat("archive", "promote", "--from", old.archive), "no standby")
    assert list(tmp_path.iterdir()) == [node.directory]
    assert_refuses_to_start(node)
    succeeds(restore(old.backup, "latest", node))


@pytest.mark.parametrize("flag", ["--at=latest", "--follow"])
def test_no_node_starts_after_a_restore_was_killed_while_its_store_hung(old, tmp_path, flag):
    archive = shutil.copytree(old.archive, tmp_path / "archive")
    node = Cluster(tmp_path, 1).node(1)
    for path in sorted(archive.glob("*/manifests/*"))[:-1] + list(archive.glob("*/bases/*")):
        path.unlink()
        os.mkfifo(path)  # opening it blocks
    arguments = [BINARY, "restore", "--from", archive, flag, *member_flags(node)]
    with subprocess.Popen(list(map(str, arguments))) as restoring:
        try:
            wait_until((node.directory / "IDENTITY").exists, 10, "the mark")
        finally:
            restoring.kill()

    assert_refuses_to_start(node)
    succeeds(restore(old.archive, "latest", node))


def test_a_restored_cluster_archives_beside_its_source(old, tmp_path):
    archive = shutil.copytree(old.archive, tmp_path / "archive")
    [source] = (path.name for path in archive.glob("[0-9a-f]*"))

    def source_objects():
        return {path: path.read_bytes() for path in (archive / source).rglob("*") if path.is_file()}
    before = source_objects()
    new = Cluster(tmp_path, 2, environment=archiving(archive))
    [child] = {json.loads(succeeds(restore(archive, old.quiet, node, "--json")))["cluster_id"]
               for node in new.nodes}
    with new:
        archived_moment(new.node(1), archive, "--source-cluster", child)

    assert source_objects() == before
    succeeds(seshat("archive", "verify", "--from", archive, "--source-cluster", child[:8]))
    shutil.rmtree(new.node(1).directory)
    fails(restore(archive, old.quiet, new.node(1)), "--source-cluster")
    fails(restore(archive, old.quiet, new.node(1), "--source-cluster", source), "--cluster-name")


def test_a_move_that_is_open_at_the_moment_is_finished_by_the_new_cluster(tmp_path):
    archive = tmp_path / "archive"
    slow = archiving(archive, SESHAT_SHARDS_MOVE_BYTES_PER_SECOND_MAX="10000")
    values = {f"key:{i}": b"v" * 30_000 for i in range(200)}
    with Cluster(tmp_path, 1, shards=3, environment=slow) as cluster:
        node = cluster.node(1)
        node.client().mset(values)
        with subprocess.Popen(node.command_to_ask("shard", "merge", 3, 2)) as merging:
            try:
                wait_until(lambda: node.shards()[2]["moving_to"], 30, "the move")
                moment = archived_moment(node, archive)
            finally:
                merging.kill()
    new = Cluster(tmp_path / "new", 1, environment=STILL)
    succeeds(restore(archive, moment, new.node(1)))

    with new:
        node = new.node(1)
        wait_until(lambda: sum(each["slot_count"] > 0 for each in node.shards()) == 2, 30,
                   "the end of the merge")
        assert node.client().mget(values) == list(values.values())
        assert node.client().dbsize() == len(values)


def test_a_standby_follows_an_encrypted_archive_through_a_split_and_a_crash(tmp_path):
    archive = tmp_path / "archive"
    for name, digit in (("key", "1"), ("wrong", "2")):
        (tmp_path / name).write_text(digit * 64)
        (tmp_path / name).chmod(0o600)
    key = ["--archive-key-file", str(tmp_path / "key")]
    standby = ["--from", archive, "--cluster-name", "west", *key]
    new = Cluster(tmp_path / "new", 2, environment=STILL)
    new.directory.mkdir()
    (tmp_path / "drill").mkdir()

    with contextlib.ExitStack() as stack:
        def follow(node):
            arguments = ["restore", "--follow", *standby, *member_flags(node), "--replicas", 1]
            with node.log_path.open("w") as log:
                process = stack.enter_context(
                    subprocess.Popen([BINARY, *map(str, arguments)], stdout=log, stderr=log))
            stack.callback(process.kill)
            wait_until(lambda: "standby at" in node.log_tail(), 30, "a replay")
            return process

        with Cluster(tmp_path, 1, key, shards=2, environment=archiving(archive)) as cluster:
            node = cluster.node(1)
            node.client().mset(dict.fromkeys(ACCOUNTS, BALANCE))
            archived_moment(node, archive, *key)
            followers = [follow(each) for each in new.nodes]
            with transfers(cluster.nodes) as counts:
                succeeds(node.ask("shard", "split", 2))
                archived_moment(node, archive, *key)
                followers[0].kill()
                followers[0].wait()
                # As in a drill, another cluster now writes to the same URL.
                with Cluster(tmp_path / "drill", 1, key, environment=archiving(archive)) as drill:
                    wait_until(lambda: drill.node(1).status()["archive"]["newest_ms"], 30, "a cut")
                    drill_id = drill.node(1).status()["cluster_id"]
                followers[0] = follow(new.node(1))
            promoted = succeeds(seshat("archive", "promote", *standby))
        assert succeeds(seshat("archive", "promote", *standby)) == promoted
        assert [each.wait(timeout=30 * PATIENCE) for each in followers] == [0, 0]
    shutil.rmtree(archive / drill_id)

    with new:
        assert_has_transfers(new.node(2).client(), counts)
    fails(seshat("restore", "--follow", *standby, "--data-dir", "again"), "already promoted")
    fails(seshat("restore", "--follow", *standby, *member_flags(new.node(1))), "`seshat serve`")
    for flags in ([], ["--archive-key-file", "wrong"]):
        fails(restore(archive, "latest", Cluster(tmp_path / "x", 1).node(1), *flags), " key")

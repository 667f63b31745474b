"""Snapshots of real nodes: BGSAVE, LASTSAVE, INFO, and `seshat snapshot create`."""

import contextlib
import json
import os
import resource
import signal
import subprocess
import time

import pytest
import redis

from cluster import BINARY, Cluster, Node, free_ports, seshat, wait_until
from resp_connection import Connection, first_error
from snapshots import create, data_group, kept_snapshots, metric, take


@pytest.fixture
def keeping_no_tail(tmp_path, monkeypatch):
    """Three nodes that take no snapshot by themselves and keep no log behind one."""
    monkeypatch.setenv("SESHAT_SNAPSHOTS_ENTRIES", "1000000000")
    monkeypatch.setenv("SESHAT_SNAPSHOTS_LOG_TAIL_BYTES", "0")
    with Cluster(tmp_path) as running:
        yield running


@pytest.fixture
def fresh_node(tmp_path):
    """A cluster of one that has never taken a snapshot."""
    with Cluster(tmp_path, count=1) as running:
        yield running.node(1)


def persistence(node):
    return node.client().info("persistence")


def bgsave(node):
    """BGSAVE, and waits until it is kept."""
    saves = persistence(node)["rdb_saves"]
    assert node.client().execute_command("BGSAVE") is True  # "Background saving started"
    wait_until(lambda: persistence(node)["rdb_saves"] > saves, 20, "the snapshot is kept")


def test_lastsave_is_the_start_until_bgsave_and_then_its_time(fresh_node):
    node = fresh_node
    before = node.client().execute_command("LASTSAVE").timestamp()
    assert persistence(node)["rdb_last_save_time"] == int(before)
    assert persistence(node)["rdb_last_bgsave_time_sec"] == -1
    wait_until(lambda: time.time() > before + 2, 10, "the clock's seconds go on")

    bgsave(node)

    after = node.client().execute_command("LASTSAVE").timestamp()
    assert before < after
    info = persistence(node)
    assert info["rdb_last_save_time"] == int(after)
    assert info["rdb_last_bgsave_status"] == "ok"
    assert info["rdb_bgsave_in_progress"] == 0
    assert info["rdb_last_bgsave_time_sec"] >= 0
    assert info["rdb_current_bgsave_time_sec"] == -1
    assert len(kept_snapshots(node)) == 1


def test_a_snapshot_is_of_the_node_that_is_asked(shared_cluster):
    node, other = shared_cluster.nodes[1:]
    before = {each: (kept_snapshots(each), persistence(each)["rdb_saves"])
              for each in (node, other)}

    bgsave(node)

    assert kept_snapshots(node) != before[node][0]
    assert (kept_snapshots(other), persistence(other)["rdb_saves"]) == before[other]


def test_info_and_metrics_count_what_came_since(shared_cluster):
    node = shared_cluster.node(3)
    client = node.client()
    for i in range(50):
        client.set(f"since:{i}", "v")
    wait_until(lambda: persistence(node)["rdb_changes_since_last_save"] >= 50, 10, "the count")

    bgsave(node)

    # Nothing is written meanwhile but what nodes tell each other about themselves.
    wait_until(lambda: persistence(node)["rdb_changes_since_last_save"] < 10, 10, "a fresh count")
    wait_until(lambda: metric(node, "raft_log_entries_since_snapshot") < 10, 10, "a fresh metric")
    assert metric(node, "raft_snapshot_fetching") == 0
    assert metric(node, "raft_snapshots_installed_total") == 0
    raft = client.info("raft")
    assert raft["group_1_snapshot_index"] >= 50
    assert raft["group_1_log_size_bytes"] > 0
    assert raft["group_1_snapshots_installed"] == 0
    assert data_group(node)["snapshot"] == raft["group_1_snapshot_index"]
    assert data_group(node)["fetching_snapshot"] == 0


def test_bad_arguments_are_redis_errors(shared_cluster):
    client = shared_cluster.node(1).client()
    for command in [("BGSAVE", "NOW"), ("BGSAVE", "SCHEDULE", "x"), ("SHUTDOWN", "LATER")]:
        with pytest.raises(redis.ResponseError, match="syntax error"):
            client.execute_command(*command)


def test_save_answers_when_the_snapshot_is_kept(fresh_node):
    before = kept_snapshots(fresh_node)

    assert fresh_node.client().save() is True

    assert len(kept_snapshots(fresh_node)) == len(before) + 1


def keys_in_newest_snapshot(node, fetch_to):
    fetched = node.ask("snapshot", "fetch", "--to", fetch_to)
    assert fetched.returncode == 0, fetched.stderr
    (folder,) = fetch_to.iterdir()
    verified = seshat("snapshot", "verify", "--data-dir", folder, "--json")
    assert verified.returncode == 0, verified.stderr
    groups = json.loads(verified.stdout)["snapshots"][0]["groups"]
    return next(group["key_count"] for group in groups if group["name"] == "data")


@pytest.mark.parametrize("way", ["SAVE", "BGSAVE", "BGREWRITEAOF", "snapshot create"])
def test_a_snapshot_of_a_follower_holds_every_acknowledged_write(cluster, way, tmp_path):
    follower = cluster.others(cluster.leader())[0]
    with contextlib.closing(Connection(follower.client_port, 60)) as connection:
        for turn in range(1, 6):
            writes = [("SET", f"{turn}:{i}", "v") for i in range(3)]
            assert first_error([connection.call(*write) for write in writes]) is None

            if way == "snapshot create":
                take(follower)
            else:
                assert first_error(connection.call(way)) is None
            wait_until(lambda: not persistence(follower)["rdb_bgsave_in_progress"], 20, "its end")

            assert keys_in_newest_snapshot(follower, tmp_path / f"fetched-{turn}") == 3 * turn


def test_a_node_without_a_majority_fails_to_save_but_keeps_what_it_has(cluster, tmp_path):
    node = cluster.others(cluster.leader())[0]
    client = node.client(socket_timeout=30)
    assert client.set("k", "v") and client.get("k") == b"v"
    for other in cluster.others(node):
        other.kill()

    with pytest.raises(redis.ResponseError, match="may lack acknowledged writes"):
        client.save()
    result = create(node, "--json")

    assert result.returncode == 1
    assert "may lack acknowledged writes" in json.loads(result.stdout)["problem"]
    wait_until(lambda: "could not catch up before a snapshot" in node.log_path.read_text(), 10,
               "the warning in the log")
    assert keys_in_newest_snapshot(node, tmp_path / "fetched") == 1


def test_shutdown_stops_one_node_in_order_and_loses_nothing(cluster):
    node = cluster.leader()
    client = node.client()
    client.set("k", "v")

    client.shutdown(nosave=True)

    wait_until(lambda: not node.is_running(), 20, "the end of the node")
    assert node.process.returncode == 0
    assert cluster.others(node)[0].client().get("k") == b"v"
    node.start()
    cluster.wait_ready()
    assert node.client().get("k") == b"v"


def test_snapshot_create_waits_and_names_what_it_made(shared_cluster):
    node = shared_cluster.node(1)
    before = node.client().execute_command("LASTSAVE")
    result = create(node)

    assert result.returncode == 0, result.stderr
    name = result.stdout.split()[0]
    assert name in kept_snapshots(node)
    assert f"node {node.id}, in " in result.stdout
    assert result.stderr == ""  # progress is for terminals
    assert node.client().execute_command("LASTSAVE") >= before

    node.client().set("another", "index")
    document = json.loads(create(node, "--json").stdout)
    assert document["outcome"] == "done"
    assert document["node_id"] == node.id
    assert document["name"] in kept_snapshots(node)
    assert document["size_bytes"] > 0
    assert document["is_behind"] is False
    assert document["problem"] == ""


def test_a_snapshot_that_finds_no_room_says_so_everywhere(tmp_path, monkeypatch):
    # More than any disk has free, by the rule that a snapshot needs two write buffers.
    monkeypatch.setenv("SESHAT_STORAGE_WRITE_BUFFER_BYTES", str(1 << 40))
    with Cluster(tmp_path, count=1) as cluster:
        node = cluster.node(1)
        result = create(node)

        assert result.returncode == 1
        assert result.stdout == ""
        assert "a snapshot needs" in result.stderr
        assert persistence(node)["rdb_last_bgsave_status"] == "err"
        assert kept_snapshots(node) == []
        wait_until(lambda: "could not take a snapshot" in node.log_tail(), 10, "the log has it")
        assert "a snapshot needs" in node.log_tail()


def test_nobody_there_and_bad_usage_are_status_2():
    nobody = f"127.0.0.1:{free_ports(1)[0]}"
    for arguments, word in [
            (["create", "--addr", nobody], nobody),
            (["create", "--addr", nobody, "--what"], "--what"),
            ([], "subcommand")]:
        result = seshat("snapshot", *arguments)
        assert result.returncode == 2, result
        assert word in result.stdout + result.stderr


def test_the_log_shrinks_once_a_snapshot_holds_what_it_held(keeping_no_tail):
    node = keeping_no_tail.node(2)
    client = node.client()
    for i in range(64):
        client.set(f"k:{i}", "v" * (64 << 10))
    full = wait_until(lambda: metric(node, "raft_log_size_bytes") > (1 << 20)
                      and metric(node, "raft_log_size_bytes"), 20, "a log of some size")

    bgsave(node)

    wait_until(lambda: metric(node, "raft_log_size_bytes") < full / 10, 20, "a short log")
    assert client.get("k:63") == b"v" * (64 << 10)


def test_a_backup_that_is_cut_off_goes_on_although_newer_snapshots_are_taken(fresh_node, tmp_path):
    client = fresh_node.client()
    for i in range(200):
        client.set(f"backup:{i}", os.urandom(20_000))
    name = take(fresh_node)
    to = tmp_path / "backups"
    fetch = [BINARY, "snapshot", "fetch", "--addr", fresh_node.internal_address, "--to", to]

    def may_write_little():
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20))  # else SIGXFSZ
    cut_off = subprocess.run(fetch, preexec_fn=may_write_little, check=False, timeout=60)
    for i in range(3):  # two are kept
        client.set("newer", i)
        take(fresh_node)
    assert name in kept_snapshots(fresh_node)  # for whoever reads it
    fetched = subprocess.run(fetch, capture_output=True, text=True, check=False, timeout=60)

    assert cut_off.returncode == -signal.SIGXFSZ
    assert fetched.returncode == 0, fetched.stderr
    assert fetched.stdout == f"{to / name}\n"
    # This compares all that the copy holds with the digests that the node noted.
    restored = seshat("snapshot", "restore", "--from", to / name, "--data-dir", tmp_path / "new")
    assert restored.returncode == 0, restored.stderr
    node = Node(1, tmp_path / "new", free_ports(3), None).start()
    try:
        wait_until(node.is_ready, 30, "the restored node ready")
        assert node.client().dbsize() == 200
        assert node.client().get("backup:199") == client.get("backup:199")
    finally:
        node.stop()


def test_a_backup_of_what_is_not_there_says_so(fresh_node, tmp_path):
    missing = seshat("snapshot", "fetch", "no-such", "--to", tmp_path,
                     "--addr", fresh_node.internal_address)
    nobody = seshat("snapshot", "fetch", "--to", tmp_path, "--addr", f"127.0.0.1:{free_ports(1)[0]}")

    assert missing.returncode == 1 and "no such snapshot" in missing.stderr
    assert nobody.returncode == 2

"""A cluster of several shards: `seshat backup`, and what restore, recover and inspect make of it."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import threading
import types

import pytest

from cluster import Cluster, seshat, wait_until
from snapshots import save

ACCOUNTS = [f"account:{i}" for i in range(64)]
BALANCE = 100
LARGE = random.Random(1).randbytes(1 << 20)
LARGE_KEYS = [f"{{large}}{i}" for i in range(5)]  # more than one chunk of rows
STILL = {"SESHAT_SHARDS_BALANCE": "no"}
ACCEPT = ("--accept-data-loss", "--accept-partial-transactions")


def succeeds(result):
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def back_up(node, to):
    return pathlib.Path(json.loads(succeeds(node.ask("backup", "--to", to, "--json")))["folder"])


def restore(folder, node, *flags):
    return seshat("snapshot", "restore", "--from", folder, "--data-dir", node.directory,
                  "--node-id", node.id, "--initial-members", node.members, *flags)


def restored(folder, directory, count):
    cluster = Cluster(directory, count, environment=STILL)
    for node in cluster.nodes:
        succeeds(restore(folder, node, "--replicas", 3))
    return cluster


def shards_in(node):
    groups = json.loads(succeeds(seshat("inspect", "--data-dir", node.directory, "--json")))["groups"]
    return {group["group_id"]: group["shard"] for group in groups if group["shard"]}


def total(client):
    return sum(map(int, client.mget(ACCOUNTS)))


@contextlib.contextmanager
def transfers(nodes):
    """Gives for each node how many it has acknowledged. Each counts itself in a key, too."""
    stop, counts = threading.Event(), {node.id: 0 for node in nodes}

    def work(node):
        client, chance = node.client(), random.Random(node.id)
        while not stop.is_set():
            (payer, payee), amount = chance.sample(ACCOUNTS, 2), chance.randrange(1, 1000)
            counts[node.id] = client.pipeline().decrby(payer, amount).incrby(payee, amount).incr(
                f"count:{node.id}").execute()[-1]
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        workers = [pool.submit(work, node) for node in nodes]
        try:
            wait_until(lambda: min(counts.values()) > 2, 30, "transfers through each node")
            yield counts
        finally:
            stop.set()
            for worker in workers:
                worker.result()


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    """What is left of four nodes with four shards. Node 4 has no replica of shard 2."""
    directory = tmp_path_factory.mktemp("old")
    with Cluster(directory, 4, shards=4, environment=STILL) as cluster:
        asked = cluster.node(4)
        replicas = set(asked.shards()[1]["replicas"])
        if 4 in replicas:
            succeeds(asked.ask("shard", "move", 2, "--from", 4, "--to", min({1, 2, 3} - replicas)))
        client = asked.client()
        client.mset(dict.fromkeys(ACCOUNTS, BALANCE))
        for key in LARGE_KEYS:
            client.set(key, LARGE, ex=3600)
        script = client.script_load("return 7")
        client.execute_command("ACL", "SETUSER", "alice", "on", ">secret", "~*", "+@all")
        with transfers(cluster.nodes) as counts:
            before = dict(counts)
            backup = back_up(asked, directory / "backups")
        client.set("later", "is not in it")
        wait_until(lambda: asked.ask("snapshot", "create").returncode == 0, 30, "a snapshot")
        save(asked)
        cluster.node(1).kill()
        without_one = back_up(asked, directory / "backups")
        cluster.node(2).kill()
        without_two = asked.ask("backup", "--to", directory / "backups")
    return types.SimpleNamespace(cluster=cluster, backup=backup, before=before, script=script,
                                 without_one=without_one, without_two=without_two)


@pytest.mark.parametrize("count", [1, 5])
def test_a_backup_during_transfers_is_of_one_moment_in_a_cluster_of_any_size(old, tmp_path, count):
    new = restored(old.backup, tmp_path, count)
    held = [shards_in(node) for node in new.nodes]
    assert [sum(shard in each for each in held) for shard in (1, 2, 3, 4)] == \
        [count] + [min(3, count)] * 3
    assert max(map(len, held)) - min(map(len, held)) <= 1
    assert not any(shard["locks"] or shard["decisions"] for each in held for shard in each.values())

    with new:
        client = new.nodes[-1].client(username="alice", password="secret")
        assert total(client) == BALANCE * len(ACCOUNTS)
        for node, acknowledged in old.before.items():
            assert int(client.get(f"count:{node}")) >= acknowledged
        assert all(client.get(key) == LARGE and client.ttl(key) > 0 for key in LARGE_KEYS)
        assert client.dbsize() == len(ACCOUNTS) + len(LARGE_KEYS) + len(old.before)
        assert client.evalsha(old.script, 0) == 7
        with transfers(new.nodes[:1]):
            assert "shard 5 has" in succeeds(new.node(1).ask("shard", "split", 2))
        assert total(client) == BALANCE * len(ACCOUNTS)


def test_a_backup_needs_a_majority_of_each_shard_and_leaves_nothing_without(old):
    assert old.without_two.returncode == 1
    assert "reaches no majority of shard" in old.without_two.stderr
    assert sorted(old.backup.parent.iterdir()) == [old.backup, old.without_one]
    succeeds(seshat("snapshot", "verify", "--data-dir", old.without_one))


def test_damage_in_a_backup_is_found(old, tmp_path):
    copy = shutil.copytree(old.backup, tmp_path / "copy")
    table = max(copy.glob("*.sst"), key=os.path.getsize)
    with open(table, "r+b") as file:
        file.write(b"damage")
    for result in (seshat("snapshot", "verify", "--data-dir", copy),
                   restore(copy, Cluster(tmp_path, 1).node(1))):
        assert result.returncode == 1
        assert table.name in result.stdout + result.stderr


def test_a_backup_in_the_middle_of_a_move_has_each_key_once(tmp_path):
    slow = {**STILL, "SESHAT_SHARDS_MOVE_BYTES_PER_SECOND_MAX": "10000"}
    values = {f"key{i}": os.urandom(4000) for i in range(2000)}
    with Cluster(tmp_path, 1, shards=2, environment=slow) as cluster:
        node = cluster.node(1)
        node.client().mset(values)
        merge = subprocess.Popen(node.command_to_ask("shard", "merge", 1, 2))
        try:
            wait_until(lambda: node.shards()[0]["keys_moved"], 30, "some keys copied")
            backup = back_up(node, tmp_path)
        finally:
            merge.kill()
            merge.wait()

    new = restored(backup, tmp_path / "new", 1)
    assert shards_in(new.node(1))[2]["foreign_keys"] > 0
    with new:
        client = new.node(1).client()
        assert client.dbsize() == len(values)
        assert not any(shard["moving_to"] for shard in new.node(1).shards())
        succeeds(new.node(1).ask("shard", "merge", 1, 2))
        assert client.mget(values) == list(values.values())
        assert client.dbsize() == len(values)


def test_one_nodes_snapshot_of_several_shards_is_refused(old, tmp_path):
    node = Cluster(tmp_path, 1).node(1)
    result = restore(max(old.cluster.node(4).directory.glob("snapshots/snapshot-*")), node)
    assert result.returncode == 2
    assert "`seshat backup`" in result.stderr
    assert not node.directory.exists()


def test_inspect_names_the_steps_of_transactions(old):
    text = succeeds(seshat("inspect", "--data-dir", old.cluster.node(4).directory, "--entries", "1:"))
    assert re.search(r"\(lock 4\.\d+ of shard 1, slots 0-16383\)", text)
    assert re.search(r"\(decide \d\.\d+ of shard 1\) .*account:", text)


def test_recover_refuses_a_node_that_lacks_a_shard(old):
    result = seshat("recover", "--data-dir", old.cluster.node(4).directory, *ACCEPT)
    assert result.returncode == 2
    assert "`seshat backup`" in result.stderr
    shards_in(old.cluster.node(4))  # it is sound still


def test_recover_of_several_shards_needs_its_own_consent(old, tmp_path):
    with restored(old.backup, tmp_path, 2) as cluster:
        survivor = cluster.node(1)
        survivor.client().mset(dict.fromkeys(ACCOUNTS, 1))  # of two nodes, both have it
        survivor.kill()
        cluster.forget(cluster.node(2))

        refused = seshat("recover", "--data-dir", survivor.directory, ACCEPT[0])
        assert refused.returncode == 2
        assert "TRANSACTIONS MAY BE PARTLY APPLIED" in refused.stdout
        succeeds(seshat("recover", "--data-dir", survivor.directory, *ACCEPT))

        survivor.members = None
        cluster.wait_ready([survivor.start()])
        assert total(survivor.client()) == len(ACCOUNTS)


def test_fetching_a_snapshot_of_several_shards_fails(tmp_path):
    with Cluster(tmp_path, 1, shards=2) as cluster:
        result = cluster.node(1).ask("snapshot", "fetch", "--to", str(tmp_path / "fetched"))
    assert result.returncode == 1
    assert "`seshat backup" in result.stderr

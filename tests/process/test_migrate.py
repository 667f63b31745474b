"""`seshat migrate` on what release 9e89103 left on disk (see record_format_1)."""

import hashlib
import itertools
import json
import os
import shlex
import shutil
import signal
import subprocess

import pytest
import releases
from cluster import BINARY, Node, free_ports, seshat, wait_until

RELEASE = "9e89103"

# Kills the process before a rename outside of RocksDB's own folder. Those are the steps of the
# migration; what RocksDB does between them is covered by the tests of storage.
KILL_AT_RENAME = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

int rename(const char* from, const char* to) {
  static int count;
  if (!strstr(to, "/rocksdb/") && ++count == atoi(getenv("KILL_AT_RENAME"))) raise(SIGKILL);
  return ((int (*)(const char*, const char*))dlsym(RTLD_NEXT, "rename"))(from, to);
}
"""


@pytest.fixture
def expected(tmp_path, request):
    return releases.unpack(RELEASE, tmp_path, preallocated=getattr(request, "param", False))


@pytest.fixture
def cluster(tmp_path, expected):
    with releases.recorded_cluster(RELEASE, tmp_path) as stopped:
        for node in stopped.nodes:
            node.environment["SESHAT_STATE_COMPARISON_SECONDS"] = "1"
        yield stopped


def flags_of(directories):
    return [each for directory in directories for each in ("--data-dir", str(directory))]


def migrate(*nodes):
    return seshat("migrate", *flags_of(node.directory for node in nodes))


def inspect(directory):
    return json.loads(seshat("inspect", "--json", "--data-dir", directory).stdout)


def contents(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest()
            for path in directory.rglob("*") if path.is_file()}


@pytest.mark.parametrize("expected", [True], indirect=True, ids=["preallocated logs"])
def test_a_killed_cluster_keeps_every_key_and_its_replicas_agree(cluster, expected):
    result = migrate(*cluster.nodes)

    assert result.returncode == 0, result.stderr
    releases.start(cluster)
    for node in cluster.nodes:
        releases.assert_has_format_1_keys(node, expected["with_leader"])
    assert cluster.node(1).client().append("first:large", "more") == 70_004
    releases.assert_replicas_agree(cluster.nodes)


def test_a_majority_has_every_acknowledged_write_and_the_third_node_follows(cluster, expected):
    stale, follower, lost = (cluster.node(expected[role]) for role in ("stale", "follower",
                                                                       "leader"))

    result = migrate(stale, follower)

    assert result.returncode == 0, result.stderr
    refused = migrate(stale, follower, lost)
    assert (refused.returncode, "was not part of the migration" in refused.stderr) == (2, True)
    shutil.rmtree(lost.directory)
    advice = next(line for line in result.stdout.splitlines() if "snapshot restore" in line)
    restored = seshat(*shlex.split(advice.replace("NEW-DIR", str(lost.directory)))[1:])
    assert restored.returncode == 0, restored.stderr
    releases.start(cluster)
    releases.assert_has_format_1_keys(lost, expected["without_leader"])


def test_a_snapshot_converts_and_restores(tmp_path, expected):
    before = contents(tmp_path / "snapshot")
    node = Node(1, tmp_path / "restored", free_ports(3), None)

    result = seshat("migrate", "--snapshot", tmp_path / "snapshot", "--to", tmp_path / "converted")

    assert result.returncode == 0, result.stderr
    assert contents(tmp_path / "snapshot") == before
    restored = seshat("snapshot", "restore", "--from", tmp_path / "converted", "--data-dir",
                      node.directory, "--initial-members", f"1={node.internal_address}")
    assert restored.returncode == 0, restored.stderr
    try:
        wait_until(node.start().is_ready, 30, "the restored node")
        releases.assert_has_format_1_keys(node, expected["snapshot"])
    finally:
        node.stop()


def test_every_refusal_names_the_command_and_no_damage(tmp_path, cluster, expected):
    node = cluster.node(expected["leader"])
    snapshot = tmp_path / "snapshot"
    of_directory = f"`seshat migrate --data-dir {node.directory}`"
    of_snapshot = f"`seshat migrate --snapshot {snapshot} --to"

    for arguments, advice in [
        (node.arguments()[1:], of_directory),
        (["inspect", "--data-dir", node.directory], of_directory),
        (["recover", "--data-dir", node.directory, "--accept-data-loss"], of_directory),
        (["snapshot", "verify", "--data-dir", node.directory], "`seshat migrate --snapshot"),
        (["snapshot", "verify", "--data-dir", snapshot], of_snapshot),
        (["snapshot", "restore", "--from", snapshot, "--data-dir", tmp_path / "new"], of_snapshot),
    ]:
        result = seshat(*arguments)
        output = result.stdout + result.stderr
        assert result.returncode in (1, 2), arguments
        assert advice in output, output
        assert "damage" not in output.replace(str(tmp_path), "").lower(), output
    assert migrate(*cluster.nodes).returncode == 0


def test_what_cannot_be_migrated_is_refused_and_not_changed(tmp_path, cluster, expected):
    leader, follower = cluster.node(expected["leader"]), cluster.node(expected["follower"])
    releases.unpack("e162202", tmp_path / "newer", preallocated=False)
    newer = tmp_path / "newer" / follower.directory.name
    damaged = shutil.copytree(leader.directory, tmp_path / "damaged")
    for table in (damaged / "rocksdb").glob("*.sst"):
        table.write_bytes(bytes(100) + table.read_bytes()[100:])
    before = contents(tmp_path)

    for arguments, status, reason in [
        (flags_of([leader.directory]), 2, "at least 2 of them"),
        (flags_of([leader.directory, leader.directory]), 2, "both belong to node"),
        (flags_of([leader.directory, newer]), 2, "needs no migration"),
        (flags_of([leader.directory, tmp_path / "nothing"]), 2, "not a node's data directory"),
        (flags_of([damaged, follower.directory]), 1, str(damaged)),
        (["--snapshot", tmp_path / "snapshot", "--to", newer], 2, "exists"),
        (["--snapshot", tmp_path / "newer/backup", "--to", tmp_path / "x"], 2, "no migration"),
        ([], 2, "no data directory"),
    ]:
        result = seshat("migrate", *arguments)
        assert (result.returncode, reason in result.stderr) == (status, True), result.stderr
    assert contents(tmp_path) == before


def test_a_migration_that_is_killed_at_any_step_finishes_when_run_again(tmp_path, expected):
    library = tmp_path / "kill.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library, "-ldl"], text=True,
                   input=KILL_AT_RENAME, check=True)
    results = set()

    for step in itertools.count(1):
        directories = [
            shutil.copytree(tmp_path / f"node-{expected[role]}", tmp_path / "attempt" / role)
            for role in ("leader", "stale")]
        command = [BINARY, "migrate", *flags_of(directories)]
        first = subprocess.run(command, capture_output=True, check=False, env={
            **os.environ, "LD_PRELOAD": str(library), "KILL_AT_RENAME": str(step)})
        second = subprocess.run(command, capture_output=True, text=True, check=False)

        assert second.returncode == 0, (step, second.stderr)
        for directory in directories:
            found = inspect(directory)
            assert (found["damage"], list(directory.glob("*.partial"))) == ([], []), step
            results.add((found["identity"]["cluster_id"], found["groups"][1]["applied"]["digest"]))
        shutil.rmtree(tmp_path / "attempt")
        if first.returncode != -signal.SIGKILL:
            break

    assert step > 8
    assert len(results) == 1

"""What the releases stored opens whole, and no public name of the previous one is lost."""

import json
import pathlib
import re
import tarfile

import grpc
import public_names
import pytest
import redis
import releases
from cluster import Cluster, Node, free_ports, seshat, wait_until

CHART = pathlib.Path(__file__).parents[2] / "deploy/helm/seshat/Chart.yaml"
COMPARE_OFTEN = {"SESHAT_STATE_COMPARISON_SECONDS": "1"}
# Release 9e89103 needs a migration: see test_migrate.py.
EACH_RELEASE = pytest.mark.parametrize("release", sorted(
    {path.parent.name for path in releases.RELEASES.glob("*/data.tar.xz")} - {"9e89103"}))


@EACH_RELEASE
def test_the_directories_of_killed_nodes_open_whole(tmp_path, release):
    expected = releases.unpack(release, tmp_path)["nodes"]
    inspected = seshat("inspect", "--data-dir", tmp_path / "node-1")
    assert inspected.returncode == 0, inspected.stdout

    with releases.recorded_cluster(release, tmp_path) as cluster:
        for node in cluster.nodes:
            node.environment.update(COMPARE_OFTEN)
        releases.start(cluster)

        assert releases.dump(cluster.node(1)) == expected
        client = cluster.node(2).client()
        assert client.execute_command("FCALL", "tag", 0) == b"unapplied"
        assert client.evalsha(client.register_script("return 'unapplied'").sha, 0) == b"unapplied"
        reader = cluster.node(3).client(username="unapplied", password="unapplied-password")
        assert reader.get("unapplied:b") == b"2"
        wait_until(lambda: client.info("everything")["feature_level"] > 3, 10, "a higher level")
        releases.assert_replicas_agree(cluster.nodes, shards=3)


@EACH_RELEASE
@pytest.mark.parametrize("missing", [1, 2, 3])
def test_the_directories_open_whole_with_a_node_missing(tmp_path, release, missing):
    expected = releases.unpack(release, tmp_path)["nodes"]

    with releases.recorded_cluster(release, tmp_path) as cluster:
        late = cluster.node(missing)
        others = cluster.others(late)
        releases.start(cluster, others)

        assert releases.dump(others[0]) == expected
        assert others[1].client().info("everything")["feature_level"] == 4
        releases.start(cluster, [late])
        wait_until(lambda: late.client().info("everything")["feature_level"] == 5, 10, "level 5")
        assert releases.dump(late) == expected


@EACH_RELEASE
def test_one_directory_can_be_recovered(tmp_path, release):
    expected = releases.unpack(release, tmp_path)["nodes"]
    node = Node(1, tmp_path / "node-1", free_ports(3), None)

    recovered = seshat("recover", "--data-dir", node.directory, "--accept-data-loss",
                       "--accept-partial-transactions")

    assert recovered.returncode == 0, recovered.stderr
    try:
        wait_until(node.start().is_ready, 30, "the recovered node")
        assert releases.dump(node) == expected
    finally:
        node.stop()


def test_a_minority_with_old_data_serves_nothing_and_says_why(tmp_path):
    releases.unpack("66f91f9", tmp_path)

    with releases.recorded_cluster("66f91f9", tmp_path) as cluster:
        node = cluster.node(1).start()

        wait_until(lambda: "waiting for a majority" in node.admin("/ready")[1], 20, "the reason")
        with pytest.raises(redis.BusyLoadingError, match="not applied"):
            node.client().set("k", "v")
        with grpc.insecure_channel(node.internal_address) as channel:
            error = channel.unary_unary("/seshat.v1.KeyValue/Get").future(b"\x0a\x01k").exception()
        assert error.code() == grpc.StatusCode.UNAVAILABLE


@EACH_RELEASE
@pytest.mark.parametrize("kind", ["snapshot", "backup"])
def test_snapshots_and_backups_restore_whole(tmp_path, release, kind):
    expected = releases.unpack(release, tmp_path)[kind]
    node = Node(1, tmp_path / "restored", free_ports(3), None)

    restored = seshat("snapshot", "restore", "--from", tmp_path / kind, "--data-dir",
                      node.directory, "--initial-members", f"1={node.internal_address}")

    assert restored.returncode == 0, restored.stderr
    try:
        wait_until(node.start().is_ready, 30, "the restored node")
        assert releases.dump(node) == expected
    finally:
        node.stop()


@pytest.mark.parametrize("packed", sorted(releases.RELEASES.glob("*/archive.tar.xz")),
                         ids=lambda path: path.parent.name)
def test_archives_replay_to_the_same_data(tmp_path, packed):
    with tarfile.open(packed) as files:
        files.extractall(tmp_path)
    source = ["--from", tmp_path / "archive"]

    verified = seshat("archive", "verify", *source, "--work-dir", tmp_path)

    assert verified.returncode == 0, verified.stderr
    for moment, expected in json.loads((tmp_path / "expected.json").read_text()).items():
        cluster = Cluster(tmp_path / moment, 1)
        node = cluster.node(1)
        restored = seshat("restore", *source, "--at", moment, "--data-dir", node.directory)
        assert restored.returncode == 0, restored.stderr
        with cluster:
            assert releases.dump(node) == expected


def test_every_public_name_of_the_previous_release_is_still_there(tmp_path):
    released = {name for path in releases.RELEASES.glob("*/names.txt")
                for name in path.read_text().splitlines() if not name.startswith("internal-")}
    assert {"flag seshat node add --addr", "rpc Cluster/Status"} <= released

    with Cluster(tmp_path, extra=["--redis-mode", "hybrid"]) as cluster:
        names = public_names.collect(cluster, lambda path: (releases.ROOT / path).read_text(),
                                     lambda names: not any(
                                         name.startswith("metric") for name in released - names))

    assert sorted(released - names) == []


def test_version_gives_commit_formats_and_levels():
    first, *others = seshat("--version").stdout.splitlines()
    fields = dict(line.split(": ") for line in others)

    assert first == "seshat " + re.search(r"&version (.+)", CHART.read_text())[1]
    assert re.fullmatch(r"[0-9a-f]{7,}(-dirty)?|unknown", fields.pop("commit"))
    assert fields == {"data formats": "2 to 3 (1 with seshat migrate)", "feature levels": "4 to 5"}

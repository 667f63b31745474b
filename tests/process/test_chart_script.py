"""The Helm chart's node.sh, with real volumes and a real cluster. tests/deploy has Kubernetes."""

import json
import os
import pathlib
import shutil

import pytest

from cluster import BINARY, Cluster, Node, free_ports, run, seshat, wait_until

SCRIPT = pathlib.Path(__file__).parents[2] / "deploy/helm/seshat/files/node.sh"
# Translates between the pods' names and the nodes' ports. `serve` only prints its arguments.
WRAPPER = """#!/bin/bash
set -o pipefail
[ "$1" != serve ] || exec echo "$@"
mapfile -t arguments < <(printf '%s\\n' "$@" | sed '{to_ports}')
'{binary}' "${{arguments[@]}}" | sed '{to_names}'
"""
UNPRIVILEGED = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.getuid() == 0 else []


class Pod:
    def __init__(self, directory, cluster):
        self.chart, self.volume, self.state = (directory / name for name in ("bin", "pv", "run"))
        self.data = self.volume / "data"
        for each in (self.chart, self.volume, self.state):
            each.mkdir(parents=True)
        names = [(f"db-{node.id - 1}.test:7379", node.internal_address) for node in cluster.nodes]
        files = {
            "node.sh": SCRIPT.read_text().replace("=/var/lib/seshat", f"={self.volume}")
                                         .replace("=/run/seshat", f"={self.state}"),
            "seshat": WRAPPER.format(
                binary=os.path.abspath(BINARY),
                to_ports=";".join(f"s/{name}/{address}/" for name, address in names),
                to_names=";".join(f"s/{address}/{name}/g" for name, address in names)),
            "getent": "#!/bin/sh\nexit 2", "replicas": "3", "bootstrap": "false"}
        for name, text in files.items():
            (self.chart / name).write_text(text)
            (self.chart / name).chmod(0o755)

    def mount(self, directory):
        shutil.copytree(directory, self.data, ignore=shutil.ignore_patterns("RESERVE"))

    def run(self, *arguments, ordinal=0, variables=()):
        return run([*UNPRIVILEGED, "env", f"PATH={self.chart}:{os.environ['PATH']}",
                    "STATEFULSET=db", "POD_DOMAIN=test", f"POD_NAME=db-{ordinal}",
                    "POD_IP=127.0.0.1", *variables, "bash", self.chart / "node.sh", *arguments])


def members(cluster):
    return [each["node_id"] for each in cluster.node(2).status()["nodes"]]


@pytest.fixture(scope="module")
def foreign(tmp_path_factory):
    """The directory of node 1 of another cluster."""
    with Cluster(tmp_path_factory.mktemp("foreign"), count=1) as other:
        assert other.node(1).client().set("last", "copy")
    return other.node(1).directory


@pytest.fixture(scope="module")
def unborn(tmp_path_factory):
    """The directory of a node 1 that has waited in vain for the other initial member."""
    *ports, absent = free_ports(4)
    node = Node(1, tmp_path_factory.mktemp("unborn") / "data", ports,
                f"1=127.0.0.1:{ports[1]},2=127.0.0.1:{absent}").start()
    try:
        wait_until(node.status, 30, "the node runs")
    finally:
        node.stop()
    return node.directory


def flip_a_bit(data):
    content = bytearray((data / "IDENTITY").read_bytes())
    content[-1] ^= 1
    (data / "IDENTITY").write_bytes(content)


@pytest.mark.parametrize("damage, reason", [
    (flip_a_bit, "checksum"),
    (lambda data: (data / "IDENTITY").unlink(), "has files but no IDENTITY"),
    (lambda data: (data / "IDENTITY").chmod(0), "Permission denied"),
    (lambda data: data.chmod(0), "runAsUser"),
    (lambda data: data.parent.chmod(0), "runAsUser"),
], ids=["bit", "missing", "file mode", "directory mode", "volume mode"])
def test_an_unreadable_identity_stops_the_pod(shared_cluster, foreign, tmp_path, damage, reason):
    pod, before = Pod(tmp_path, shared_cluster), members(shared_cluster)
    pod.mount(foreign)
    (pod.volume / "node-id").write_text("1\n")
    damage(pod.data)

    result = pod.run("serve")

    assert (result.returncode, result.stdout) == (1, "") and reason in result.stderr
    pod.volume.chmod(0o700)
    pod.data.chmod(0o700)
    assert (pod.data / "rocksdb/CURRENT").exists() and members(shared_cluster) == before


@pytest.mark.parametrize("volume, ordinal", [("foreign", 0), ("unborn", 2)])
def test_a_stray_volume_costs_no_data_and_no_member(shared_cluster, tmp_path, request, volume,
                                                    ordinal):
    pod, before = Pod(tmp_path, shared_cluster), members(shared_cluster)
    pod.mount(request.getfixturevalue(volume))

    assert "--node-id 1 " in pod.run("serve", ordinal=ordinal).stdout
    assert (pod.data / "IDENTITY").exists() and members(shared_cluster) == before


def test_a_start_that_ended_before_it_wrote_its_identity_is_repeated(shared_cluster, unborn,
                                                                     tmp_path):
    pod = Pod(tmp_path, shared_cluster)
    pod.mount(unborn)
    (pod.data / "IDENTITY").unlink()
    assert json.loads(seshat("inspect", "--json", "--data-dir", pod.data).stdout)["groups"] == []

    assert "--node-id 1008 " in pod.run("serve", ordinal=7).stdout


def test_a_drain_removes_nodes_and_only_their_data_is_deleted(tmp_path, unborn):
    with Cluster(tmp_path, count=4) as cluster:
        drained, stale, empty = (Pod(tmp_path / name, cluster) for name in "abc")
        for count in ("2", "x", "03", ""):
            assert drained.run("drain", count).returncode == 2

        assert drained.run("drain", "3").returncode == 0
        assert members(cluster) == [1, 2, 3]
        cluster.node(4).stop()
        drained.mount(cluster.node(4).directory)
        assert "--node-id 1004 " in drained.run("serve", ordinal=3).stdout
        assert not list(drained.volume.iterdir())

        cluster.node(1).stop()
        stale.mount(cluster.node(1).directory)
        (stale.volume / "node-id").write_text("4\n")
        assert "--node-id 1 " in stale.run("serve").stdout

        cluster.wait_ready(cluster.nodes[1:3])
        empty.mount(unborn)
        assert "--node-id 1001 " in empty.run("serve").stdout
        assert not empty.data.exists()


@pytest.mark.parametrize("arguments, variables, status", [
    (["drain"], [], 0), (["drain"], ["REPLICAS_BEFORE=3"], 0),
    (["drain"], ["REPLICAS_BEFORE=5"], 1), (["drain", "3"], [], 1)])
def test_without_a_cluster_only_a_scale_down_fails(tmp_path, arguments, variables, status):
    pod = Pod(tmp_path, Cluster(tmp_path))
    (pod.chart / "sleep").symlink_to("/bin/true")
    (pod.chart / "seshat").write_text("#!/bin/sh\nexit 2")

    assert pod.run(*arguments, variables=variables).returncode == status

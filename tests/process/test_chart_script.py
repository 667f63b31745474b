"""The Helm chart's node.sh, with real volumes and a real cluster. tests/deploy has Kubernetes."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess

import pytest

from cluster import BINARY, Cluster, Node, free_ports, reserve_port, run, seshat, wait_until
from test_archive_restore import archived_moment, archiving

SCRIPT = pathlib.Path(__file__).parents[2] / "deploy/helm/seshat/files/node.sh"
# Translates between the pods' names and the nodes' ports. `serve` only prints its arguments.
WRAPPER = """#!/bin/bash
set -o pipefail
[ "$1" != serve ] || exec echo "$@"
mapfile -t arguments < <(printf '%s\\n' "$@" | sed '{to_ports}')
'{binary}' "${{arguments[@]}}" | sed '{to_names}'
"""
UNPRIVILEGED = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.getuid() == 0 else []
# The DNS of a Kubernetes cluster, in which the release is installed or has been deleted.
INSTALLED = "#!/bin/sh\nexit 0"
UNINSTALLED = '#!/bin/sh\n[ "$2" = kubernetes.default.svc ]'
WAITS = "waiting to stop"


class Pod:
    def __init__(self, directory, cluster, stop_port=9091):
        self.chart, self.volume, self.state = (directory / name for name in ("bin", "pv", "run"))
        self.data = self.volume / "data"
        for each in (self.chart, self.volume, self.state):
            each.mkdir(parents=True)
        names = [(f"db-{node.id - 1}.test:7379", node.internal_address) for node in cluster.nodes]
        routes = " ".join(f"--connect-to db-{node.id - 1}.test:9090:{node.admin_address} "
                          f"--resolve db-{node.id - 1}.test:{stop_port}:127.0.0.{node.id}"
                          for node in cluster.nodes)
        files = {
            "node.sh": SCRIPT.read_text().replace("=/var/lib/seshat", f"={self.volume}")
                                         .replace("=/run/seshat", f"={self.state}")
                                         .replace("=9091", f"={stop_port}"),
            "curl": f'#!/bin/sh\nexec {shutil.which("curl")} {routes} "$@"',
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

    def command(self, *arguments, ordinal=0, variables=()):
        return [*UNPRIVILEGED, "env", "-C", self.state, f"PATH={self.chart}:{os.environ['PATH']}",
                "STATEFULSET=db", "POD_DOMAIN=test", f"POD_NAME=db-{ordinal}",
                f"POD_IP=127.0.0.{ordinal + 1}", *variables, "bash", self.chart / "node.sh",
                *arguments]

    def run(self, *arguments, **options):
        return run(self.command(*arguments, **options))


class Script:
    """node.sh in the background."""

    def __init__(self, pod, *arguments, ordinal=0):
        self.log = pod.state / "log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(pod.command(*arguments, ordinal=ordinal), stdout=log,
                                            stderr=log, start_new_session=True)

    def says(self, text):
        """Waits until it has said so, or has ended."""
        wait_until(lambda: self.process.poll() is not None or text in self.log.read_text(),
                   30, text)
        return text in self.log.read_text()

    def waits(self):
        return self.says(WAITS) and self.process.poll() is None

    def succeeds(self):
        wait_until(lambda: self.process.poll() is not None, 30, "node.sh ends")
        return self.process.returncode == 0

    def close(self):
        """Ends its children too, as the end of a container does."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


@pytest.fixture
def prestop(tmp_path):
    """Starts the preStop hook of a node's pod."""
    port = reserve_port()
    with contextlib.ExitStack() as scripts:
        def start(cluster, node_id, dns=INSTALLED, limit_s=3600):
            pod = Pod(tmp_path / f"pod-{node_id}", cluster, port)
            (pod.chart / "getent").write_text(dns)
            return scripts.enter_context(contextlib.closing(
                Script(pod, "prestop", str(limit_s), ordinal=node_id - 1)))
        yield start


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


def test_a_member_restarts_after_a_scale_up(cluster, tmp_path):
    pod, node = Pod(tmp_path / "pod", cluster), cluster.node(1)
    node.stop()
    pod.mount(node.directory)
    (pod.chart / "replicas").write_text("5")

    # A node exits if the initial members include one that its cluster never had.
    assert "4=" not in (arguments := pod.run("serve").stdout)
    assert "--node-id 1 " in arguments


@pytest.mark.parametrize("dns", [INSTALLED, "#!/bin/sh\nexit 2"], ids=["DNS works", "DNS is down"])
def test_a_pod_stops_only_once_the_majority_can_spare_it(cluster, prestop, dns):
    cluster.node(1).stop()
    hook = prestop(cluster, 3, dns)
    assert hook.waits()

    cluster.node(1).start()

    assert hook.succeeds()


def test_a_pod_waits_for_a_shard_although_the_system_group_can_spare_it(tmp_path, prestop):
    three_replicas = {"SESHAT_SHARDS_REPLICAS": "3"}
    with Cluster(tmp_path, count=5, shards=2, environment=three_replicas) as cluster:
        down, needed, _ = cluster.node(1).shards()[-1]["replicas"]
        cluster.node(down).stop()

        assert prestop(cluster, needed).waits()


def test_of_two_pods_that_stop_together_one_waits_until_the_other_is_back(cluster, prestop):
    hooks = {node_id: prestop(cluster, node_id) for node_id in (2, 3)}
    first, *_ = wait_until(lambda: [node_id for node_id, hook in hooks.items()
                                    if hook.process.poll() is not None], 30, "a hook ends")
    assert hooks[first].succeeds()
    second = hooks[5 - first]
    assert second.waits()

    cluster.node(first).stop()
    hooks[first].close()
    assert second.waits()
    cluster.node(first).start()

    assert second.succeeds()


def test_pods_that_all_stop_do_not_wait_for_each_other(shared_cluster, prestop):
    hooks = [prestop(shared_cluster, node_id) for node_id in (1, 2, 3)]

    assert all(hook.succeeds() for hook in hooks)


def test_a_needed_pod_stops_if_the_release_is_deleted_or_its_time_is_up(cluster, prestop):
    cluster.node(1).stop()

    deleted = prestop(cluster, 2, UNINSTALLED)
    assert deleted.succeeds() and not deleted.says(WAITS)
    late = prestop(cluster, 3, limit_s=6)
    assert late.succeeds() and late.says("the grace period is ending")


def test_a_pod_without_a_node_or_without_a_majority_stops(cluster, prestop):
    cluster.node(1).stop()
    cluster.node(2).stop()

    hooks = [prestop(cluster, node_id) for node_id in (1, 3)]

    assert all(hook.succeeds() for hook in hooks)


@pytest.fixture(scope="module")
def lost(tmp_path_factory):
    """The archive and a backup of a cluster that had the key `kept`."""
    directory = tmp_path_factory.mktemp("lost")
    archive = directory / "archive"
    with Cluster(directory, count=1, environment=archiving(archive)) as old:
        assert old.node(1).client().set("kept", "yes")
        assert old.node(1).ask("backup", "--to", directory / "backups").returncode == 0
        archived_moment(old.node(1), archive)
    (backup,) = (directory / "backups").glob("backup-*")
    return {"archive": [archive, "restored", "--at", "latest"], "backup": [backup, "restored"]}


@pytest.mark.parametrize("source", ["archive", "backup"])
def test_restored_volumes_form_a_cluster(lost, tmp_path, source):
    cluster = Cluster(tmp_path)
    for node in cluster.nodes:
        pod = Pod(tmp_path / f"pod-{node.id}", cluster)
        restored = pod.run("restore", *lost[source], ordinal=node.id - 1)
        assert restored.returncode == 0, restored.stderr
        node.directory, node.members = pod.data, None

    with cluster:
        assert cluster.node(3).client().get("kept") == b"yes"


def test_a_pod_waits_on_an_unfinished_restore_so_that_it_can_be_repeated(lost, tmp_path):
    pod = Pod(tmp_path, Cluster(tmp_path))
    assert pod.run("restore", *lost["archive"][:2], "--at", "2001-01-01").returncode != 0

    with contextlib.closing(Script(pod, "serve")) as serve:
        assert serve.says("the restore is unfinished") and serve.process.poll() is None
        assert pod.run("restore", *lost["archive"]).returncode == 0

"""Installs the Helm chart on a real control plane, and runs its pods from the image."""

import base64
import contextlib
import itertools
import json
import pathlib
import shutil
import socket
import ssl
import stat
import threading
import time

import pytest
import redis
from containers import ROOT, image_root, run, wait_for
from kubelet import Kubelet

CHART = ROOT / "deploy/helm/seshat"
NAMESPACES = (f"test-{number}" for number in itertools.count())
DATA = {f"key-{number}".encode(): f"value-{number}".encode() for number in range(200)}


class Release:
    """The release `seshat`, in a namespace that enforces the restricted Pod Security level."""

    def __init__(self, api, directory):
        self.api, self.directory, self.namespace = api, directory, next(NAMESPACES)
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        api.call("POST", "/api/v1/namespaces",
                 {"metadata": {"name": self.namespace, "labels": labels}})
        self.kubelet = Kubelet(api, self.namespace, directory)
        self.client_options = {}

    def helm(self, *arguments):
        return run("helm", "--namespace", self.namespace, *arguments)

    def kubectl(self, *arguments, stdin=None):
        return run("kubectl", "--namespace", self.namespace, *arguments, stdin=stdin)

    def install(self, values="replicas=3"):
        return self.helm("install", "seshat", CHART, "--set", f"minReadySeconds=0,{values}")

    def upgrade(self, values):
        self.helm("upgrade", "seshat", CHART, "--reuse-values", "--set", values)

    def get(self, path):
        return self.api.call("GET", f"{self.kubelet.prefix}/{path}")

    def pod(self, ordinal):
        return self.kubelet.pods[f"seshat-{ordinal}"]

    def volume(self, ordinal):
        return self.directory / f"data-seshat-{ordinal}"

    def wait_for(self, what, condition):
        wait_for(what, lambda: self.kubelet.errors or condition())
        assert not self.kubelet.errors, self.kubelet.errors[0]

    def wait_until_ready(self, count):
        def is_ready():
            found = self.api.call(
                "GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/seshat")
            status = found["status"]
            pods = [self.kubelet.pods.get(f"seshat-{ordinal}") for ordinal in range(count)]
            return (status.get("observedGeneration") == found["metadata"]["generation"]
                    and all(status.get(field) == count
                            for field in ("replicas", "readyReplicas", "updatedReplicas"))
                    and all(pod and pod.is_ready and not pod.deleted.is_set() for pod in pods))
        self.wait_for(f"{count} ready pods", is_ready)

    def wait_for_log(self, ordinal, text):
        self.wait_for(text, lambda: f"seshat-{ordinal}" in self.kubelet.pods
                      and text in self.pod(ordinal).log.read_text())

    def status(self, ordinal=0):
        return json.loads(self.pod(ordinal).container.execute("seshat", "status", "--json").stdout)

    def wait_for_members(self, *ids):
        self.wait_until_ready(len(ids))
        expected = [(node, "voter", True) for node in sorted(ids)]
        self.wait_for(f"the members {ids}", lambda: expected == [
            (node["node_id"], node["state"], node["is_connected"])
            for node in self.status()["nodes"]])

    def password(self):
        return base64.b64decode(self.get("secrets/seshat-password")["data"]["password"])

    def client(self, ordinal):
        return redis.Redis(self.pod(ordinal).host.address, password=self.password(),
                           socket_timeout=40, **self.client_options)

    def assert_data_is_on(self, *ordinals):
        for ordinal in ordinals:
            assert self.client(ordinal).mget(DATA) == list(DATA.values())

    def stop_pods(self, *ordinals):
        """Deletes the pods. Their successors stay pending until start_pods."""
        pods = [self.pod(ordinal) for ordinal in ordinals]
        self.kubelet.unschedulable |= {pod.name for pod in pods}
        for pod in pods:
            self.api.call("DELETE", f"{self.kubelet.prefix}/pods/{pod.name}")
        self.wait_for("the pods to stop", lambda: not any(pod.is_alive() for pod in pods))
        return pods

    def start_pods(self, *ordinals):
        self.kubelet.unschedulable -= {f"seshat-{ordinal}" for ordinal in ordinals}
        self.wait_for("new pods", lambda: all(
            self.pod(ordinal).is_alive() and self.pod(ordinal).container for ordinal in ordinals))

    def service_endpoints(self):
        parts = self.api.call(
            "GET", f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"
                   "?labelSelector=kubernetes.io/service-name=seshat")["items"]
        return {endpoint["targetRef"]["name"] for part in parts
                for endpoint in part["endpoints"] or [] if endpoint["conditions"]["ready"]}

    @contextlib.contextmanager
    def writes(self):
        """Writes through any ready pod meanwhile, and then reads every acknowledged write."""
        done, acknowledged = threading.Event(), []

        def write():
            for number in range(3000):
                if done.wait(0.2):
                    return
                with contextlib.suppress(redis.RedisError):
                    self.client(number % 3).set(f"written-{number}", number)
                    acknowledged.append(number)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            done.set()
            writer.join()
        assert len(acknowledged) >= 10
        values = self.client(0).mget(f"written-{number}" for number in acknowledged)
        assert values == [str(number).encode() for number in acknowledged]


@pytest.fixture
def release(api, tmp_path):
    release = Release(api, tmp_path)
    release.kubelet.start()
    yield release
    release.kubelet.stop()
    for pod in release.kubelet.pods.values():
        print(f"--- {pod.log}", *pod.log.read_text().splitlines()[-12:], sep="\n")
    assert not release.kubelet.errors, release.kubelet.errors[0]


def bootstrap(release, values="replicas=3"):
    release.install(values)
    release.wait_for_members(1, 2, 3)
    assert release.client(0).mset(DATA)


def test_scaling_up_down_and_up_again_and_a_restart_at_new_addresses(release):
    bootstrap(release, "config=shards.count_min = 4")
    secrets = release.get("secrets/seshat-cluster-secret")["data"], release.password()
    first_pods = [release.pod(ordinal) for ordinal in range(3)]

    with release.writes():
        release.upgrade("replicas=5")
        release.wait_for_members(1, 2, 3, 1004, 1005)
        release.wait_for("replicas on a new node", lambda: any(
            {1004, 1005} & set(shard["replicas"]) for shard in release.status()["shards"][1:]))
        release.upgrade("replicas=3")
        release.wait_for_members(1, 2, 3)
        assert release.status()["removed_nodes"] == [1004, 1005]
        assert (release.volume(3) / "data/IDENTITY").exists()
        release.upgrade("replicas=4")
        release.wait_for_members(1, 2, 3, 2004)
    assert [(pod.is_alive(), pod.restarts) for pod in first_pods] == [(True, 0)] * 3

    stopped = release.stop_pods(0, 1, 2, 3)
    release.start_pods(0, 1, 2, 3)
    release.wait_for_members(1, 2, 3, 2004)

    assert [(pod.hook_status, pod.exit_status) for pod in stopped] == [(0, 0)] * 4
    addresses = {pod.host.address for pod in stopped + [release.pod(n) for n in range(4)]}
    assert len(addresses) == 8
    release.assert_data_is_on(0, 1, 2, 3)
    assert (release.get("secrets/seshat-cluster-secret")["data"], release.password()) == secrets
    assert stat.S_IMODE((release.volume(0) / "data").stat().st_mode) & 0o777 == 0o700

    release.helm("rollback", "seshat", "1")
    release.wait_for_members(1, 2, 3)
    release.assert_data_is_on(0)


def test_with_helm_template_a_first_sync_passes_and_a_command_drains(release):
    def apply(values, *flags):
        release.kubectl("apply", "-f", "-", stdin=release.helm(
            "template", "seshat", CHART, *flags, "--set", "config=shards.count_min = 3,"
            f"password.existingSecret=seshat-password,clusterSecret.existingSecret=own,{values}"))

    # Argo CD runs the hook before anything else exists.
    apply("replicas=5", "--show-only", "templates/drain.yaml")
    release.kubectl("wait", "--for=condition=complete", "--timeout=2m", "job/seshat-drain")
    for name, key in (("seshat-password", "password"), ("own", "cluster-secret")):
        release.kubectl("create", "secret", "generic", name, f"--from-literal={key}={key * 4}")
    apply("replicas=5", "--no-hooks")
    release.wait_for_members(1, 2, 3, 4, 5)
    assert release.client(0).mset(DATA)
    release.wait_for("three shards", lambda: len(release.status()["shards"]) >= 3)

    drained = release.pod(0).container.execute("bash", "/etc/seshat/chart/node.sh", "drain", "3",
                                               timeout_s=240)
    assert drained.returncode == 0, drained.stderr
    apply("replicas=3,bootstrap=false", "--no-hooks")

    release.wait_for_members(1, 2, 3)
    release.assert_data_is_on(0, 1, 2)


def test_a_rollback_goes_by_the_present_state_of_the_release(release):
    release.install("replicas=4")
    release.wait_for_members(1, 2, 3, 4)
    release.upgrade("replicas=3")
    release.wait_for_members(1, 2, 3)
    release.stop_pods(0, 1, 2)
    release.kubelet.unschedulable.add("seshat-3")
    shutil.rmtree(release.volume(0))
    (release.volume(1) / "data/IDENTITY").write_text("damaged")

    release.helm("rollback", "seshat", "2")
    release.helm("rollback", "seshat", "1")
    release.start_pods(0, 1)

    release.wait_for_log(0, "a new cluster needs bootstrap=true")
    release.wait_for_log(1, "cannot identify the volume")
    release.upgrade("replicas=4,bootstrap=false")
    release.helm("uninstall", "seshat")
    release.wait_for("no marker", lambda: not release.get("configmaps/seshat-started"))


def test_a_rolling_update_and_a_reinstallation_keep_the_members(release):
    bootstrap(release, "zones.enabled=true")
    for ordinal, zone in enumerate([b"zone-a", b"zone-b", b"zone-c"]):
        process = pathlib.Path(f"/proc/{release.pod(ordinal).container.pid}")
        assert b"SESHAT_ZONE=" + zone in (process / "environ").read_bytes().split(b"\0")
        assert not (process / "root/run/secrets/kubernetes.io/serviceaccount/token").exists()

    with release.writes():
        release.upgrade("config=redis.slowlog-max-len = 77")
        release.wait_for_members(1, 2, 3)
    for ordinal in range(3):
        assert release.client(ordinal).config_get("slowlog-max-len") == {"slowlog-max-len": "77"}

    password = release.password()
    release.helm("uninstall", "seshat")
    release.wait_for("no pods", lambda: not release.get("pods")["items"])
    release.install()
    release.wait_for_members(1, 2, 3)
    assert release.password() == password
    release.assert_data_is_on(0, 1, 2)


def test_a_lost_majority_returns_and_blocks_only_a_scale_down(release):
    release.install("replicas=4")
    release.wait_for_members(1, 2, 3, 4)
    assert release.client(0).mset(DATA)
    budget = f"/apis/policy/v1/namespaces/{release.namespace}/poddisruptionbudgets/seshat"
    release.wait_for("the budget",
                     lambda: release.api.call("GET", budget)["status"]["disruptionsAllowed"] == 1)

    release.stop_pods(1)
    with pytest.raises(OSError, match="disruption budget"):
        release.api.call("POST", f"{release.kubelet.prefix}/pods/seshat-0/eviction", {
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "seshat-0"}})
    with pytest.raises(AssertionError, match="pre-upgrade hooks failed"):
        release.upgrade("replicas=3,repairRevision=2")
    release.kubelet.unschedulable.add("seshat-2")
    release.kubectl("delete", "pod", "seshat-2", "--wait=false")
    release.wait_for_log(2, "waiting to stop")
    release.pod(2).kill()
    release.wait_for("no endpoints", lambda: not release.service_endpoints())
    release.upgrade("replicas=4,service.annotations.note=repaired")
    release.start_pods(1, 2)

    release.wait_for_members(1, 2, 3, 4)
    release.wait_for("all endpoints", lambda: len(release.service_endpoints()) == 4)
    assert release.pod(0).restarts == release.pod(3).restarts == 0
    release.assert_data_is_on(0, 1, 2, 3)


def test_a_rollout_waits_for_a_pod_that_is_down_and_an_uninstallation_does_not(release):
    bootstrap(release)
    release.stop_pods(0)
    with pytest.raises(AssertionError, match="not ready: seshat-0"):
        release.upgrade("config=redis.slowlog-max-len = 77")

    release.kubectl("rollout", "restart", "statefulset/seshat")
    release.wait_for_log(2, "waiting to stop")
    assert release.client(1).set("majority", "kept")
    release.start_pods(0)
    release.wait_for_members(1, 2, 3)
    release.assert_data_is_on(0, 1, 2)

    release.stop_pods(0)
    release.helm("uninstall", "seshat")
    release.wait_for("no pods", lambda: not release.get("pods")["items"])


def test_a_removed_node_joins_again_only_in_a_new_pod(release):
    bootstrap(release)

    assert release.pod(0).container.execute("seshat", "node", "remove", "3").returncode == 0
    release.wait_for_log(2, "delete it to rejoin")
    assert [node["node_id"] for node in release.status()["nodes"]] == [1, 2]
    (idle,) = release.stop_pods(2)
    release.start_pods(2)

    release.wait_for_members(1, 2, 1003)
    assert idle.exit_status == 0
    release.assert_data_is_on(2)


def test_a_pod_with_an_empty_volume_replaces_its_node(release):
    bootstrap(release, "config=shards.count_min = 2")
    cluster = release.status()["cluster_id"]

    release.stop_pods(1)
    shutil.rmtree(release.volume(1))
    release.start_pods(1)
    release.wait_for_members(1, 1002, 3)

    # Alone it cannot know of the cluster, and starts as an initial member.
    release.stop_pods(0, 1, 2)
    shutil.rmtree(release.volume(0))
    release.start_pods(0)
    release.wait_for_log(0, "waiting for founding member")
    release.start_pods(1, 2)
    release.wait_for_members(1001, 1002, 3)

    assert release.status()["cluster_id"] == cluster
    release.assert_data_is_on(0, 1, 2)


@pytest.mark.parametrize("may_bootstrap", ["auto", "true"])
def test_empty_initial_members_start_no_second_cluster(release, may_bootstrap):
    bootstrap(release, f"bootstrap={may_bootstrap}")
    release.upgrade("replicas=4")
    release.wait_for_members(1, 2, 3, 1004)
    release.stop_pods(0, 1, 2, 3)
    for ordinal in range(3):
        release.volume(ordinal).rename(release.directory / f"kept-{ordinal}")

    release.start_pods(0, 1, 2)
    for ordinal in range(3):
        if may_bootstrap == "auto":
            release.wait_for_log(ordinal, "a new cluster needs bootstrap=true")
        else:
            release.wait_for_log(ordinal, "waiting for founding member 4")
            assert release.status(ordinal)["cluster_id"] == ""
    with pytest.raises(AssertionError, match="pre-upgrade hooks failed"):
        release.upgrade("replicas=3")

    release.stop_pods(0, 1, 2)
    for ordinal in range(3):
        shutil.rmtree(release.volume(ordinal))
        (release.directory / f"kept-{ordinal}").rename(release.volume(ordinal))
    release.start_pods(0, 1, 2, 3)
    release.wait_for_members(1, 2, 3, 1004)
    release.assert_data_is_on(0)


@pytest.mark.parametrize("source", ["backup", "archive"])
def test_waiting_pods_are_restored(release, source):
    bootstrap(release, "archive.existingClaim=shared")
    written_ms = time.time() * 1000
    release.wait_for("an upload", lambda: release.client(0).set("an idle archive", "lags")
                     and release.status()["archive"]["newest_ms"] > written_ms)
    taken = release.pod(0).container.execute("seshat", "backup", "--to", "/tmp/backups")
    assert taken.returncode == 0, taken.stderr
    (backup,) = (release.pod(0).directory / "tmp/backups").glob("backup-*")
    arguments = {"backup": ["/var/lib/seshat/backup", "restored-1"],
                 "archive": ["/var/lib/seshat-archive/data", "restored-1", "--at", "latest"]}
    release.upgrade("bootstrap=false")
    release.stop_pods(0, 1, 2)
    for ordinal in range(3):
        shutil.rmtree(release.volume(ordinal))
    release.start_pods(0, 1, 2)

    for ordinal in range(3):
        release.wait_for_log(ordinal, "no member answers")
        run("cp", "-a", backup, release.volume(ordinal) / "backup")
        restored = release.pod(ordinal).container.execute(
            "bash", "/etc/seshat/chart/node.sh", "restore", *arguments[source])
        assert restored.returncode == 0, restored.stderr
    release.stop_pods(0, 1, 2)
    release.start_pods(0, 1, 2)

    release.wait_for_members(1, 2, 3)
    release.assert_data_is_on(0, 1, 2)


def test_the_kubelet_does_not_take_a_successor_for_its_pod(release):
    """A controller may replace a stopped pod before the kubelet has finished with it."""
    bootstrap(release)
    pod = release.pod(2)
    release.kubelet.unschedulable.add(pod.name)
    release.kubectl("delete", "pod", pod.name, "--force", "--wait=false")
    release.wait_for("a successor", lambda: release.get(f"pods/{pod.name}"))
    successor = release.get(f"pods/{pod.name}")
    pod.deleted.set()
    release.wait_for("the pod to stop", lambda: not pod.is_alive())
    assert release.get(f"pods/{pod.name}") == successor


def issue_certificates(release):
    """Creates or renews the Secret `certificate`. Returns the nodes' certificate."""
    directory = release.directory / "certificates"
    domain = f"seshat-headless.{release.namespace}.svc.cluster.local"
    for old in directory.glob(f"_.{domain}.*"):
        old.unlink()
    run(image_root() / "usr/local/bin/seshat", "cert", "create", "--dir", directory,
        "--node", f"*.{domain},seshat.{release.namespace}.svc.cluster.local",
        *([] if directory.exists() else ["--client", "app"]))
    secret = release.kubectl(
        "create", "secret", "generic", "certificate", "--dry-run=client", "--output=json",
        f"--from-file=tls.crt={directory}/_.{domain}.crt",
        f"--from-file=tls.key={directory}/_.{domain}.key", f"--from-file={directory}/ca.crt")
    release.kubectl("apply", "-f", "-", stdin=secret)
    return ssl.PEM_cert_to_DER_cert((directory / f"_.{domain}.crt").read_text())


def use_tls(release):
    directory = release.directory / "certificates"
    release.client_options = {"ssl": True, "ssl_ca_certs": directory / "ca.crt",
                              "ssl_certfile": directory / "app.crt",
                              "ssl_keyfile": directory / "app.key"}


def served_certificate(release, ordinal):
    """Verifies it as the ServiceMonitor does."""
    context = ssl.create_default_context(cafile=release.directory / "certificates/ca.crt")
    name = f"seshat-0.seshat-headless.{release.namespace}.svc.cluster.local"
    with socket.create_connection((release.pod(ordinal).host.address, 9090), 10) as connection, \
            context.wrap_socket(connection, server_hostname=name) as encrypted:
        return encrypted.getpeercert(binary_form=True)


def assert_plain_text_is_refused(release):
    with pytest.raises(redis.RedisError):
        redis.Redis(release.pod(0).host.address, password=release.password(),
                    socket_timeout=10).ping()


def test_tls_with_scaling_and_a_renewed_certificate(release):
    first = issue_certificates(release)
    use_tls(release)
    bootstrap(release, "tls.secretName=certificate")
    assert_plain_text_is_refused(release)

    with release.writes():
        release.upgrade("replicas=4")
        release.wait_for_members(1, 2, 3, 1004)
        renewed = issue_certificates(release)
        release.wait_for("the new certificate", lambda: all(
            served_certificate(release, ordinal) == renewed for ordinal in range(4)))
        release.upgrade("replicas=3")
        release.wait_for_members(1, 2, 3)

    assert renewed != first
    assert [release.pod(ordinal).restarts for ordinal in range(3)] == [0, 0, 0]
    release.assert_data_is_on(0, 1, 2)


def test_tls_is_turned_on_in_three_upgrades(release):
    bootstrap(release)
    issue_certificates(release)

    with release.writes():
        release.upgrade("tls.secretName=certificate,tls.mode=allow")
        release.wait_for_members(1, 2, 3)
        use_tls(release)
        for mode in ("prefer", "require"):
            release.upgrade(f"tls.mode={mode}")
            release.wait_for_members(1, 2, 3)

    assert_plain_text_is_refused(release)
    release.assert_data_is_on(0, 1, 2)

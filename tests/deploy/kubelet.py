"""Stands in for the scheduler, the kubelet and the DNS of one Kubernetes namespace.

It runs the pods that the real controllers create, with their commands, variables, volumes, probes
and hooks. Every pod gets a new address. Resource limits and seccomp profiles are not applied.
"""

import base64
import http.client
import os
import re
import signal
import ssl
import tempfile
import threading
import time
import traceback
from pathlib import Path
from typing import Any

from containers import Container, Host, Mount
from control_plane import API_HOST, API_PORT, ZONES, ControlPlane


def make_directory(path: Path, group: int) -> None:
    """As with fsGroup: root owns a volume, and the group may write to it."""
    path.mkdir()
    os.chown(path, 0, group)
    path.chmod(0o2775)


def project(directory: Path, files: dict[str, bytes], mode: int) -> None:
    """Like the kubelet, links each file through `..data`, and replaces that link for an update."""
    if all((directory / name).exists() and (directory / name).read_bytes() == content
           for name, content in files.items()):
        return
    version = Path(tempfile.mkdtemp(prefix="..", dir=directory))
    version.chmod(0o2755)
    for name, content in files.items():
        (version / name).write_bytes(content)
        (version / name).chmod(mode)
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
    (directory / "..data_tmp").symlink_to(version.name)
    (directory / "..data_tmp").rename(directory / "..data")


class Probe:
    def __init__(self, container: Any, kind: str, address: str) -> None:
        self._spec = container[f"{kind}Probe"]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        self._address = f"{address}:{ports[self._spec['httpGet']['port']]}"
        self._due = 0.0
        self._failures = 0
        self.has_passed = False

    @property
    def has_failed(self) -> bool:
        return bool(self._failures >= self._spec["failureThreshold"])

    def run_if_due(self) -> None:
        if time.monotonic() < self._due:
            return
        self._due = time.monotonic() + self._spec["periodSeconds"]
        self._failures = 0 if self._get() else self._failures + 1
        self.has_passed = self._failures == 0 or (self.has_passed and not self.has_failed)

    def _get(self) -> bool:
        timeout_s = self._spec["timeoutSeconds"]
        connection = http.client.HTTPConnection(self._address, timeout=timeout_s)
        if self._spec["httpGet"]["scheme"] == "HTTPS":
            # The kubelet verifies no certificate, and presents none.
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            connection = http.client.HTTPSConnection(self._address, timeout=timeout_s, context=tls)
        try:
            connection.request("GET", self._spec["httpGet"]["path"])
            return 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()


class Pod(threading.Thread):
    def __init__(self, kubelet: "Kubelet", manifest: Any) -> None:
        super().__init__(name=manifest["metadata"]["name"], daemon=True)
        self.kubelet, self.spec, self.uid = kubelet, manifest["spec"], manifest["metadata"]["uid"]
        self.directory = kubelet.directory / f"{self.name}.{self.uid[:8]}"
        self.directory.mkdir()
        self.log = self.directory / "log"
        self.log.touch()
        self.log.chmod(0o666)  # a hook opens it as /proc/1/fd/2
        self.host = Host(self.directory)
        self.machine = list(ZONES)[int(self.spec.get("hostname", "0").split("-")[-1]) % len(ZONES)]
        self.container: Container | None = None
        self.is_ready = False
        self.restarts = 0
        self.hook_status: int | None = None
        self.exit_status: int | None = None
        self.deleted = threading.Event()

    def run(self) -> None:
        try:
            self._call("POST", "/binding",
                       {"metadata": {"name": self.name}, "target": {"name": self.machine}})
            self._report("Pending")
            self._run_containers()
            self.deleted.wait()
            self._call("DELETE", "", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        except Exception:
            self.kubelet.errors.append(traceback.format_exc())
        finally:
            self.host.close()

    def _run_containers(self) -> None:
        for init in self.spec.get("initContainers", []):
            while self._start(init).process.wait() != 0:
                if self.deleted.wait(2):
                    return
        (spec,) = self.spec["containers"]
        while True:
            container = self.container = self._start(spec)
            self._report("Running")
            self._watch(spec, container)
            if self.deleted.is_set() and "lifecycle" in spec and container.process.poll() is None:
                hook = container.execute(*spec["lifecycle"]["preStop"]["exec"]["command"],
                                         timeout_s=self.spec["terminationGracePeriodSeconds"])
                self.hook_status = hook.returncode
            self.exit_status = container.stop(self.spec["terminationGracePeriodSeconds"])
            self.is_ready = False
            if self.deleted.is_set() or self.spec["restartPolicy"] == "Never":
                self._report("Succeeded" if self.exit_status == 0 else "Failed")
                return
            self._report("Running")
            if self.deleted.wait(min(self.restarts, 5)):
                return
            self.restarts += 1

    def _watch(self, spec: Any, container: Container) -> None:
        """Returns when the container ends or has to be stopped."""
        probes = [Probe(spec, kind, self.host.address)
                  for kind in ("startup", "liveness", "readiness") if f"{kind}Probe" in spec]
        refreshed = time.monotonic()
        while container.process.poll() is None and not self.deleted.wait(0.1):
            if not probes:
                continue
            startup, liveness, readiness = probes
            for probe in [liveness, readiness] if startup.has_passed else [startup]:
                probe.run_if_due()
            if startup.has_failed or liveness.has_failed:
                return
            if readiness.has_passed != self.is_ready:
                self.is_ready = readiness.has_passed
                self._report("Running")
            if time.monotonic() - refreshed > 10:
                self._mounts(spec)
                refreshed = time.monotonic()

    def _start(self, spec: Any) -> Container:
        fields = {"metadata.name": self.name, "status.podIP": self.host.address,
                  "spec.nodeName": self.machine}
        env = {"KUBERNETES_SERVICE_HOST": API_HOST, "KUBERNETES_SERVICE_PORT": str(API_PORT)}
        assert not self.spec["enableServiceLinks"]
        for variable in spec["env"]:
            name, source = variable["name"], variable.get("valueFrom", {})
            if wanted := source.get("configMapKeyRef"):
                if files := self._files_of({"configMap": wanted}):
                    env[name] = files[wanted["key"]].decode()
            elif source:
                env[name] = fields[source["fieldRef"]["fieldPath"]]
            else:
                env[name] = re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], variable["value"])
        context = self.spec["securityContext"]
        user = [context["runAsUser"], context["runAsGroup"], context["fsGroup"]]
        return Container(self.host, spec["command"], env, self._mounts(spec), self.log, user)

    def _mounts(self, spec: Any) -> list[Mount]:
        volumes = {volume["name"]: volume for volume in self.spec["volumes"]}
        return [Mount(self._volume(volumes[mount["name"]]), mount["mountPath"],
                      mount.get("readOnly", False)) for mount in spec["volumeMounts"]]

    def _volume(self, volume: Any) -> Path:
        claim = volume.get("persistentVolumeClaim")
        path: Path = (self.kubelet.directory / claim["claimName"] if claim
                      else self.directory / volume["name"])
        if not path.exists():
            make_directory(path, self.spec["securityContext"]["fsGroup"])
            if claim:
                (path / "lost+found").mkdir(0o700)
        if settings := volume.get("projected") or volume.get("configMap"):
            files: dict[str, bytes] = {}
            for source in settings.get("sources", [volume]):
                files |= self._files_of(source)
            project(path, files, settings["defaultMode"])
        return path

    def _files_of(self, source: Any) -> dict[str, bytes]:
        call, prefix = self.kubelet.api.call, self.kubelet.prefix
        if token := source.get("serviceAccountToken"):
            account = self.spec["serviceAccountName"]
            reply = call("POST", f"{prefix}/serviceaccounts/{account}/token", {"spec": {}})
            return {token["path"]: reply["status"]["token"].encode()}
        kind = "secret" if "secret" in source else "configMap"
        found = call("GET", f"{prefix}/{kind.lower()}s/{source[kind]['name']}")
        if found is None and (self.container or source[kind].get("optional")):
            return {}
        files = {key: base64.b64decode(text) if kind == "secret" else text.encode()
                 for key, text in found["data"].items()}
        if "items" not in source[kind]:
            return files
        return {item["path"]: files[item["key"]] for item in source[kind]["items"]
                if item["key"] in files or not source[kind].get("optional")}

    def _report(self, phase: str) -> None:
        ready = {"type": "Ready", "status": str(self.is_ready),
                 "lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
        self._call("PATCH", "/status", {"metadata": {"uid": self.uid}, "status": {
            "phase": phase, "conditions": [ready], "podIP": self.host.address,
            "podIPs": [{"ip": self.host.address}]}})

    def _call(self, method: str, subresource: str, body: object) -> None:
        """Ignores a refusal if the pod is gone, even if a successor has its name."""
        path = f"{self.kubelet.prefix}/pods/{self.name}"
        try:
            self.kubelet.api.call(method, path + subresource, body)
        except OSError:
            present = self.kubelet.api.call("GET", path)
            if present and present["metadata"]["uid"] == self.uid:
                raise

    def kill(self) -> None:
        if self.container:
            self.container.send(signal.SIGKILL)


class Kubelet(threading.Thread):
    def __init__(self, api: ControlPlane, namespace: str, directory: Path) -> None:
        super().__init__(daemon=True)
        self.api, self.namespace, self.directory = api, namespace, directory
        self.prefix = f"/api/v1/namespaces/{namespace}"
        self.pods: dict[str, Pod] = {}  # the latest of each name
        self.unschedulable: set[str] = set()  # new pods of these names stay pending
        self.errors: list[str] = []
        self._stopping = threading.Event()

    def run(self) -> None:
        try:
            while not self._stopping.wait(0.5):
                self._follow_pods()
                self._publish_names()
        except Exception:
            self.errors.append(traceback.format_exc())

    def stop(self) -> None:
        self._stopping.set()
        self.join()
        for pod in self.pods.values():
            pod.deleted.set()
            pod.kill()
        for pod in self.pods.values():
            pod.join()

    def _follow_pods(self) -> None:
        for manifest in self.api.call("GET", f"{self.prefix}/pods")["items"]:
            metadata = manifest["metadata"]
            pod = self.pods.get(metadata["name"])
            if pod and pod.uid == metadata["uid"]:
                if "deletionTimestamp" in metadata:
                    pod.deleted.set()
            elif metadata["name"] not in self.unschedulable and "deletionTimestamp" not in metadata:
                pod = self.pods[metadata["name"]] = Pod(self, manifest)
                self._publish_names()
                pod.start()

    def _publish_names(self) -> None:
        """As in DNS, a pod has a name only while its endpoint counts as ready."""
        names = {"kubernetes.default.svc": API_HOST}
        path = f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"
        for part in self.api.call("GET", path)["items"]:
            service = part["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in part["endpoints"] or []:
                if "hostname" in endpoint and endpoint["conditions"]["ready"]:
                    names[self._dns_name(endpoint["hostname"], service)] = endpoint["addresses"][0]
        for pod in self.pods.values():
            own = self._dns_name(pod.name, pod.spec.get("subdomain", "none"))
            pod.host.set_names(names | {own: pod.host.address})

    def _dns_name(self, host: str, service: str) -> str:
        return f"{host}.{service}.{self.namespace}.svc.cluster.local"

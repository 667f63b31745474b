"""A real Kubernetes control plane: etcd, the API server and the controllers for the chart."""

import http.client
import json
import os
import secrets
import ssl
import subprocess
from pathlib import Path
from typing import Any

from containers import GATEWAY, run, wait_for

# On the loopback device. Kubernetes refuses to advertise an address in 127.0.0.0/8.
API_HOST = "198.19.0.1"
API_PORT = 6443
CONTROLLERS = ("statefulset,job,endpointslice,disruption,garbagecollector,serviceaccount,"
               "root-ca-cert-publisher,pvc-protection")
ZONES = {"machine-0": "zone-a", "machine-1": "zone-b", "machine-2": "zone-c"}


class ControlPlane:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._processes: list[subprocess.Popen[bytes]] = []
        self._token = secrets.token_hex()
        self._tls = ssl.create_default_context()

    def start(self) -> None:
        directory = self._directory
        key, certificate = directory / "api.key", directory / "api.crt"
        run("ip", "address", "add", f"{API_HOST}/32", "dev", "lo")
        run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", key)
        run("openssl", "req", "-x509", "-key", key, "-subj", "/CN=api",
            "-addext", f"subjectAltName=IP:{API_HOST}", "-out", certificate)
        self._tls.load_verify_locations(certificate)
        (directory / "tokens.csv").write_text(f"{self._token},admin,admin,system:masters\n")
        self._write_kubeconfig(certificate)
        self._spawn("etcd", f"--data-dir={directory}/etcd")
        self._spawn(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={API_HOST}",
            f"--advertise-address={GATEWAY}", f"--secure-port={API_PORT}",
            f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}",
            f"--token-auth-file={directory}/tokens.csv", "--authorization-mode=RBAC",
            "--service-account-issuer=test", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}", "--service-cluster-ip-range=198.19.1.0/24")
        wait_for("the API server", self._is_ready)
        self._spawn("kube-controller-manager", f"--kubeconfig={os.environ['KUBECONFIG']}",
                    f"--controllers={CONTROLLERS}", f"--root-ca-file={certificate}",
                    "--leader-elect=false", "--secure-port=0")
        for name, zone in ZONES.items():
            self.call("POST", "/api/v1/nodes",
                      {"metadata": {"name": name, "labels": {"topology.kubernetes.io/zone": zone}}})

    def stop(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Returns None if the object does not exist."""
        kind = "merge-patch+json" if method == "PATCH" else "json"
        connection = http.client.HTTPSConnection(API_HOST, API_PORT, timeout=60, context=self._tls)
        try:
            connection.request(
                method, path, None if body is None else json.dumps(body),
                {"Authorization": f"Bearer {self._token}", "Content-Type": f"application/{kind}"})
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        if response.status == 404:
            return None
        if response.status >= 300:
            raise OSError(f"{method} {path}: {response.status} {text!r}")
        return json.loads(text)

    def _is_ready(self) -> bool:
        try:
            return self.call("GET", "/api/v1/namespaces/default/services/kubernetes") is not None
        except OSError:
            return False

    def _spawn(self, *command: str) -> None:
        with (self._directory / f"{command[0]}.log").open("w") as log:
            self._processes.append(subprocess.Popen(command, stdout=log, stderr=log))

    def _write_kubeconfig(self, certificate: Path) -> None:
        cluster = {"server": f"https://{API_HOST}:{API_PORT}",
                   "certificate-authority": str(certificate)}
        path = self._directory / "kubeconfig"
        path.touch(0o600)
        path.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        os.environ |= {"KUBECONFIG": str(path), "KUBECACHEDIR": str(self._directory / "cache"),
                       "NO_PROXY": API_HOST, "no_proxy": API_HOST}

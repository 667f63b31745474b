"""Certificates as other CAs issue them: by an intermediate CA, or without an extended key usage."""

import pathlib

import pytest

from cluster import run, seshat, wait_until
from tls_cluster import Certificates, TlsCluster

CA = "basicConstraints=critical,CA:true"
HOSTS = "subjectAltName=DNS:localhost,IP:127.0.0.1"


class OwnCertificates(Certificates):
    """Only the intermediate CA is in ca.crt. No certificate has an extended key usage."""

    def create(self, *_):
        self.issue("root", None, CA)
        self.issue("ca", "root", CA)
        self.issue("localhost", "ca", HOSTS)
        self.issue("app", "ca")

    def issue(self, name, issuer, *extensions):
        cert, key = self.pair(name)
        signer = ["-CA", self.pair(issuer)[0], "-CAkey", self.pair(issuer)[1]] if issuer else []
        result = run(["openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "ed25519",
                      "-nodes", "-subj", f"/CN={name}", "-keyout", key, "-out", cert, *signer,
                      *(word for each in extensions for word in ("-addext", each))])
        assert result.returncode == 0, result.stderr

    def join(self, target, *names):
        text = "".join(pathlib.Path(self.pair(name)[0]).read_text() for name in names)
        pathlib.Path(self.pair(target)[0]).write_text(text)


@pytest.fixture
def certificates(tmp_path):
    return OwnCertificates(tmp_path)


@pytest.fixture
def nodes(tmp_path, certificates):
    """Two nodes that know each other by name, not started."""
    cluster = TlsCluster(tmp_path, certificates, count=2)
    for node in cluster.nodes:
        node.internal_host = "localhost"
        node.members = node.members.replace("127.0.0.1", "localhost")
    yield cluster.nodes
    cluster.__exit__()


def start(nodes):
    for node in nodes:
        node.start()

    def is_formed():
        assert all(node.is_running() for node in nodes), nodes[0].log_tail()
        return all(node.ask("status").returncode == 0 for node in nodes)
    wait_until(is_formed, 30, "a cluster")


def test_an_intermediate_ca_is_trusted_and_its_sibling_is_not(nodes, certificates, tmp_path):
    start(nodes)

    backup = nodes[0].ask("backup", "--to", tmp_path / "backups")
    assert backup.returncode == 0, backup.stderr
    certificates.issue("sibling", "root", CA)
    certificates.issue("stranger", "sibling")
    certificates.join("stranger", "stranger", "sibling", "root")
    distrustful = ["--tls-ca-cert-file", certificates.pair("sibling")[0],
                   *certificates.flags("app")[2:]]
    for flags in (certificates.flags("stranger"), distrustful):
        assert seshat("node", "list", "--addr", nodes[0].internal_address, *flags).returncode == 2


def test_a_common_name_is_enough_for_a_node(nodes, certificates):
    certificates.issue("localhost", "ca")
    certificates.join("ca", "ca", "root")

    start(nodes)


def test_the_certificate_of_an_application_is_refused_between_nodes(nodes, certificates):
    certificates.join("ca", "ca", "root")
    nodes[1].tls_flags = certificates.flags("app")

    for node in nodes:
        node.start()

    wait_until(lambda: "is not a node's" in nodes[0].log_path.read_text(), 10, "the refusal")

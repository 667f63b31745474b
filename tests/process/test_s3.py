"""Backups and the archive in S3: real servers for the protocol, and a mock for faults and STS."""

import itertools
import json
import os
import pathlib
import random
import re
import ssl
import time

import pytest

from cluster import BINARY, Cluster, Node, free_ports, run, seshat, wait_until
from s3_servers import REAL_SERVERS, MockS3, environment_for, error_reply, real_s3
from tls_cluster import Certificates

URL = "s3://bucket/seshat"
FAST = {"SESHAT_ARCHIVE_URL": URL, "SESHAT_ARCHIVE_INTERVAL_MS": "200"}


def point_at(endpoint, monkeypatch):
    for name, value in environment_for(endpoint).items():
        monkeypatch.setenv(name, value)


@pytest.fixture(scope="module", params=REAL_SERVERS)
def real_endpoint(request, tmp_path_factory):
    with real_s3(request.param, tmp_path_factory.mktemp(request.param)) as endpoint:
        yield endpoint


@pytest.fixture
def real(real_endpoint, monkeypatch):
    point_at(real_endpoint, monkeypatch)
    return real_endpoint


@pytest.fixture
def mock(monkeypatch):
    with MockS3() as server:
        point_at(server.endpoint, monkeypatch)
        yield server


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), count=1) as cluster:
        cluster.node(1).client().set("key", "value")
        yield cluster.node(1)


@pytest.fixture
def key(tmp_path):
    (tmp_path / "key").write_text("0123456789abcdef" * 2 + "\n")
    return tmp_path / "key"


@pytest.fixture
def token(mock, tmp_path, monkeypatch):
    (tmp_path / "token").write_text("first+token\n")
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", mock.endpoint)
    monkeypatch.setenv("AWS_ROLE_ARN", "arn:role")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    return tmp_path / "token"


def back_up(node, tmp_path, *flags, to=URL):
    return node.ask("backup", "--to", to, "--work-dir", tmp_path, "--json", *flags)


def url_of(result):
    assert result.returncode == 0, result.stderr
    return json.loads(result.stdout)["folder"]


def failure_of(result):
    assert result.returncode in (1, 2), result
    return result.stderr


def restore(url, tmp_path, *flags):
    return seshat("restore", "--from", url, "--data-dir", tmp_path / "restored", *flags)


def restored_keys(url, tmp_path, *flags):
    node = Node(1, tmp_path / "restored", free_ports(3), None)
    result = restore(url, tmp_path, "--initial-members", f"1={node.internal_address}", *flags)
    assert result.returncode == 0, result.stderr
    try:
        wait_until(node.start().is_ready, 30, "the restored node is ready")
        client = node.client()
        return {name: client.get(name) for name in client.keys()}
    finally:
        node.stop()


def write_and_wait(node, value):
    node.client().set("key", value)
    written_ms = time.time() * 1000
    wait_until(lambda: node.status()["archive"]["newest_ms"] > written_ms, 15, "it is archived")


def metric(node, name):
    return float(re.search(rf"^{name}\S* (\S+)", node.metrics(), re.MULTILINE)[1])


def test_a_real_server_keeps_the_contract_of_the_port(real, monkeypatch):
    monkeypatch.setenv("TEST_S3_ENDPOINT", real)

    result = run([pathlib.Path(BINARY).with_name("objects_test"), "--gtest_filter=All/*"], 500)

    assert result.returncode == 0, result.stdout


def test_a_real_server_holds_an_archive_beside_a_backup(real, tmp_path, key):
    flags = ["--archive-key-file", str(key)]
    with Cluster(tmp_path, count=1, extra=flags, environment=FAST) as cluster:
        write_and_wait(cluster.node(1), "old")
        backup = url_of(back_up(cluster.node(1), tmp_path, *flags))
        write_and_wait(cluster.node(1), "new")

    assert restored_keys(backup, tmp_path / "a", *flags) == {b"key": b"old"}
    assert restored_keys(URL, tmp_path / "b", "--at", "latest", *flags) == {b"key": b"new"}


def test_the_refusals_of_a_real_server_are_shown(real, node, tmp_path, monkeypatch):
    assert "NoSuchBucket" in failure_of(back_up(node, tmp_path, to="s3://missing"))
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    assert "SignatureDoesNotMatch" in failure_of(back_up(node, tmp_path))


def test_a_backup_of_several_parts_survives_failing_requests(mock, tmp_path):
    data = {b"%d" % i: random.randbytes(500_000) for i in range(40)}
    faults = itertools.cycle(["close", None, error_reply(503, "SlowDown"), None, (404, b""),
                              *[None] * 5])
    mock.fault = lambda _: next(faults)
    with Cluster(tmp_path, count=1) as cluster:
        for name, value in data.items():
            cluster.node(1).client().set(name, value)
        url = url_of(back_up(cluster.node(1), tmp_path / "work"))
    # A page that has only a foreign name is not the end of a listing.
    mock.page_size = 1
    mock.objects[url.removeprefix("s3://bucket/") + "/backup. notes"] = b""

    assert any(name.endswith(".1") for name in mock.objects)
    assert not os.listdir(tmp_path / "work")
    assert restored_keys(url, tmp_path) == data


def test_a_restore_names_the_object_and_what_is_wrong_with_it(mock, node, tmp_path, key):
    (tmp_path / "node.toml").write_text(f"[archive]\nkey_file = '{key}'\n")
    url = url_of(back_up(node, tmp_path, "--config", tmp_path / "node.toml"))
    whole = dict(mock.objects)
    first, second, *_, index = sorted(whole)

    assert "is encrypted" in failure_of(restore(url, tmp_path))
    for name, content, message in [(first, None, "missing"), (index, None, "incomplete"),
                                   (first, whole[first][:-1], "damaged"),
                                   (first, whole[second], "another name")]:
        mock.objects = {each: body for each, body in {**whole, name: content}.items() if body}
        failure = failure_of(restore(url, tmp_path, "--archive-key-file", key))
        assert name in failure and message in failure
    key.write_text("x" * 32)
    assert "wrong key" in failure_of(restore(url, tmp_path, "--archive-key-file", key))
    assert "was interrupted" in seshat("inspect", "--data-dir", tmp_path / "restored").stdout


@pytest.mark.parametrize("method, reply, message", [
    ("GET", (200, b"<html></html>"), "check the endpoint"),
    ("PUT", (200, b"<html></html>"), "check the endpoint"),
    ("GET", error_reply(301, "PermanentRedirect"), "--s3-region"),
    ("PUT", error_reply(507, "XMinioStorageFull"), "StorageFull")])
def test_a_backup_that_was_not_stored_fails(mock, node, tmp_path, method, reply, message):
    mock.fault = {method: reply}.get

    assert message in failure_of(back_up(node, tmp_path))
    assert not os.listdir(tmp_path)


def test_a_local_backup_does_not_ignore_a_key(node, tmp_path, key):
    assert "s3://" in failure_of(back_up(node, tmp_path, "--archive-key-file", key, to=tmp_path))


@pytest.mark.parametrize("name, meant", [("ARCHIVE", "ARCHIVE_URL"),
                                         ("ARCHIVE_KEY", "ARCHIVE_KEY_FILE"),
                                         ("S3_REGION", "ARCHIVE_S3_REGION")])
def test_a_misnamed_variable_is_not_ignored(name, meant, monkeypatch):
    monkeypatch.setenv(f"SESHAT_{name}", "x")

    assert f"use SESHAT_{meant}" in failure_of(seshat("config", "check"))


def test_https_needs_a_trusted_certificate(node, tmp_path, monkeypatch):
    certificates = Certificates(tmp_path / "certs")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certificates.pair("localhost"))
    with MockS3(tls) as server:
        point_at(server.endpoint, monkeypatch)

        assert "--s3-ca-cert-file" in failure_of(back_up(node, tmp_path))
        assert url_of(back_up(node, tmp_path, "--s3-ca-cert-file", certificates.ca))


def test_the_cas_of_the_system_are_trusted_unless_a_file_replaces_them(node, tmp_path, monkeypatch):
    certificates, other = Certificates(tmp_path / "certs"), Certificates(tmp_path / "other")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certificates.pair("localhost"))
    monkeypatch.setenv("SSL_CERT_FILE", str(certificates.ca))
    with MockS3(tls) as server:
        point_at(server.endpoint, monkeypatch)

        assert url_of(back_up(node, tmp_path))
        assert "certificate" in failure_of(back_up(node, tmp_path, "--s3-ca-cert-file", other.ca))


def test_a_backup_outlasts_many_requests_to_slow_down(mock, node, tmp_path):
    refusals = [error_reply(503, "SlowDown")] * 6
    mock.fault = lambda method: method == "PUT" and refusals and refusals.pop()

    assert url_of(back_up(node, tmp_path))


@pytest.mark.parametrize("storage_class", ["GLACIER", "INTELLIGENT_TIERING"])
def test_a_base_in_an_archive_class_is_reported_and_replaced(mock, tmp_path, storage_class):
    mock.archive_class = storage_class
    settings = {**FAST, "SESHAT_ARCHIVE_INTERVAL_MS": "50"}
    with Cluster(tmp_path, count=1, environment=settings) as cluster:
        node = cluster.node(1)
        write_and_wait(node, "old")
        mock.archived = {name for name in mock.objects.copy() if "/bases/" in name}
        assert "Glacier" in failure_of(restore(URL, tmp_path / "a", "--at", "latest"))

        def is_reported():
            write_and_wait(node, "old")
            return "was lost" in node.status()["archive"]["problem"]
        wait_until(is_reported, 15, "the problem")
        write_and_wait(node, "new")

    assert restored_keys(URL, tmp_path / "b", "--at", "latest") == {b"key": b"new"}


def test_container_credentials_are_renewed_with_the_current_token(mock, tmp_path, monkeypatch):
    token = tmp_path / "token"
    token.write_text("first\n")
    for name in "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SHARED_CREDENTIALS_FILE":
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", f"{mock.endpoint}/agent")
    monkeypatch.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", str(token))
    mock.session_seconds = 2
    with Cluster(tmp_path, count=1, environment=FAST) as cluster:
        def uses(expected):
            write_and_wait(cluster.node(1), 1)
            return any(headers["x-amz-security-token"] == expected for _, headers in mock.requests)
        assert uses("first")
        token.write_text("second")
        wait_until(lambda: uses("second"), 15, "new credentials")


def test_a_credentials_file_is_read_again_and_never_falls_through(mock, tmp_path):
    path = tmp_path / "credentials"
    text = "[default]\r\naws_access_key_id = {}\r\naws_secret_access_key = secret\r\n"
    path.write_text(text.format("first"), encoding="utf-16")
    with Cluster(tmp_path, 1, ["--s3-credentials-file", path], environment=FAST) as cluster:
        node = cluster.node(1)
        write_and_wait(node, 1)
        path.unlink()
        node.client().set("key", 2)
        wait_until(lambda: str(path) in node.status()["archive"]["problem"], 15, "the problem")
        path.write_text(text.format("second"))
        write_and_wait(node, 3)

    assert {re.search(r"Credential=(.*?)/", headers["Authorization"])[1]
            for _, headers in mock.requests} == {"first", "second"}


def test_web_identity_credentials_are_renewed_with_the_current_token(mock, token, tmp_path):
    mock.session_seconds = 2
    with Cluster(tmp_path, count=1, environment=FAST) as cluster:
        def uses(expected):
            write_and_wait(cluster.node(1), 1)
            return any(headers["x-amz-security-token"] == expected for _, headers in mock.requests)
        assert uses("arn:role/first+token")
        token.write_text("second")
        wait_until(lambda: uses("arn:role/second"), 15, "new credentials")


def test_web_identity_credentials_are_kept_until_they_are_refused(mock, token, node, tmp_path):
    refusals = [error_reply(400, "ExpiredToken")]
    mock.fault = lambda method: method == "PUT" and refusals and refusals.pop()

    assert url_of(back_up(node, tmp_path))
    methods = [method for method, _ in mock.requests]
    assert methods[methods.index("PUT"):].count("POST") == 1

    mock.fault = {"POST": error_reply(400, "InvalidIdentityToken")}.get
    assert "STS: HTTP 400 InvalidIdentityToken" in failure_of(back_up(node, tmp_path))
    assert len(mock.requests) == len(methods) + 1


def test_a_node_stops_while_its_store_hangs(mock, tmp_path):
    mock.fault = lambda _: "hang"
    with Cluster(tmp_path, count=1, environment=FAST) as cluster:
        assert cluster.node(1).client().set("key", "value")
        wait_until(lambda: mock.requests, 15, "a request")

        assert cluster.node(1).stop() == 0


def test_every_node_reports_an_outage_and_stays_ready(mock, tmp_path):
    with Cluster(tmp_path, environment=FAST) as cluster:
        for node in cluster.nodes:
            write_and_wait(node, 1)
            assert re.search(rf"archive {URL}:\n  restorable from .* UTC \(\d+ s ago\)",
                             node.ask("status").stdout)
        assert sum(metric(node, "archive_uploaded_bytes_total") for node in cluster.nodes) > 0

        mock.fault = lambda _: error_reply(403, "AccessDenied")
        assert cluster.node(1).client().set("key", 2)
        for node in cluster.nodes:
            def is_behind(node=node):
                time.sleep(0.2)
                return re.search(r"s behind: .*AccessDenied", str(node.status()["problems"]))
            wait_until(is_behind, 15, f"node {node.id} names the cause")
            assert node.ask("status").returncode == 1 and metric(node, "archive_age_seconds") >= 10
            assert metric(node, "archive_problem") == 1
            assert node.is_ready() and node.admin("/health")[0] == 200
        assert sum(metric(node, "archive_failures_total") for node in cluster.nodes) > 0

        mock.fault = lambda _: None
        wait_until(lambda: all(node.status()["healthy"] for node in cluster.nodes), 30, "health")

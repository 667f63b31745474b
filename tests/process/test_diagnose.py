"""`seshat diagnose`, and the places that show a node's version and commit."""

import hashlib
import json
import os
import re
import signal
import subprocess
import tarfile

import pytest
import redis

from cluster import BINARY, Cluster, free_ports, seshat, wait_until
from otlp_collector import Collector
from s3_servers import MockS3, environment_for, error_reply
from tls_cluster import Certificates, TlsCluster

NODE_FILES = ["info.txt", "log.jsonl", "metrics.txt", "settings.txt", "status.json", "status.txt"]


def diagnose(node, path, answering):
    """The files by name, and why each node is missing. Under load a live node can be late."""
    def attempt():
        result = node.ask("diagnose", "--to", path, "--replace", "--json")
        if "no answer in time" in result.stderr:
            return None
        assert result.returncode == 0, result.stderr
        missing = {each["node_id"]: each["missing"] for each in json.loads(result.stdout)["nodes"]}
        return [number for number, why in missing.items() if not why] == answering and missing

    missing = wait_until(attempt, 20, f"answers of nodes {answering}")
    with tarfile.open(path, "r:gz") as archive:
        files = {each.name.partition("/")[2]: archive.extractfile(each).read().decode()
                 for each in archive}
    assert set(files) == {"summary.txt",
                          *(f"node-{number}/{name}" for number in answering for name in NODE_FILES)}
    return files, missing


def test_each_node_reports_its_own_state_version_and_commit(shared_cluster, tmp_path):
    version, commit = re.match(r"seshat (\S+)\ncommit: (\S+)", seshat("--version").stdout).groups()
    nodes = shared_cluster.nodes
    for node in nodes:
        node.client().config_set("slowlog-max-len", 70 + node.id)

    files, _ = diagnose(nodes[1], tmp_path / "out.tar.gz", [node.id for node in nodes])

    for node in nodes:
        info, log, metrics, settings, status, table = (
            files[f"node-{node.id}/{name}"] for name in NODE_FILES)
        assert f"process_id:{node.process.pid}\r\n" in info and "cmdstat_config|set" in info
        assert node.client().info("server")["seshat_version"] == version
        assert f"seshat_commit:{commit}\r\n" in info
        started, = (line["fields"] for line in map(json.loads, log.splitlines())
                    if line["message"] == "started")
        assert (started["version"], started["commit"]) == (version, commit)
        labels = re.search(r"^build_info{(.*)} 1$", metrics, re.M)[1].split(",")
        assert set(labels) == {f'commit="{commit}"', f'node_id="{node.id}"', f'version="{version}"'}
        assert f'internal_addr = "{node.internal_address}"' in settings
        assert f'slowlog-max-len = "{70 + node.id}"' in settings
        assert json.loads(status)["commit"] == commit
        assert f"node {node.id} (seshat {version}, commit {commit}," in table
    assert any('"leads a group"' in text for text in files.values())
    columns = [["VERSION", "COMMIT"]] + [[version, commit]] * len(nodes)
    wait_until(lambda: columns == [
        line.split()[-2:] for line in nodes[0].ask("node", "list").stdout.splitlines()],
        20, "all versions in `node list`")


def test_output_goes_to_a_private_new_file_or_a_pipe(shared_cluster, tmp_path):
    node = shared_cluster.node(1)
    command = node.command_to_ask("diagnose")
    command[0] = os.path.abspath(BINARY)
    printed = subprocess.check_output(command, cwd=tmp_path, text=True)
    path, = tmp_path.iterdir()
    assert path.name in printed and path.stat().st_mode & 0o777 == 0o600
    content = path.read_bytes()

    again = node.ask("diagnose", "--to", path)
    assert again.returncode == 1 and "--replace" in again.stderr
    assert "is a directory" in node.ask("diagnose", "--to", tmp_path).stderr
    for target in (tmp_path, tmp_path / "absent/out", "s3://bucket/out"):
        assert node.ask("diagnose", "--to", target).returncode in (1, 2)
    assert seshat("diagnose", "--addr", f"127.0.0.1:{free_ports(1)[0]}", "--to", path,
                  "--replace").returncode == 2
    assert list(tmp_path.iterdir()) == [path] and path.read_bytes() == content

    piped = subprocess.check_output([*command, "--to", "-"])
    assert b"/summary.txt\n" in subprocess.check_output(["tar", "-tzf", "-"], input=piped)


def test_without_a_quorum_dead_and_hung_nodes_are_missing(tmp_path):
    with Cluster(tmp_path) as cluster:
        survivor, dead, hung = cluster.nodes
        dead.kill()
        hung.pause()
        files, missing = diagnose(survivor, tmp_path / "out", [1])
        assert list(missing) == [1, 2, 3]
        assert f"node 3: missing ({missing[3]})" in files["summary.txt"]

        survivor.kill()
        survivor.start()
        wait_until(lambda: survivor.log_path.read_text().count('"message":"started"') == 2, 30,
                   "the start")
        files, missing = diagnose(survivor, tmp_path / "out", [1])
        assert missing == {1: "", 2: "not connected", 3: "not connected"}
        assert not json.loads(files["node-1/status.json"])["healthy"]
        assert "# Raft" in files["node-1/info.txt"]
        hung.kill()


def test_a_cluster_that_never_formed_lists_its_founders(tmp_path):
    cluster = Cluster(tmp_path)
    try:
        for node in cluster.nodes[:2]:
            node.start()
        first = cluster.node(1)
        wait_until(lambda: '"started"' in first.log_path.read_text(), 30, "the start")
        assert diagnose(first, tmp_path / "out", [1, 2])[1][3] == "not connected"
    finally:
        cluster.__exit__()


def test_with_tls_it_needs_a_certificate_and_shows_no_private_key(tmp_path):
    keys = Certificates(tmp_path / "keys")
    with TlsCluster(tmp_path, keys, count=2) as cluster:
        node = cluster.node(1)
        files, _ = diagnose(node, tmp_path / "out", [1, 2])
        for flags in ([], ["--tls-ca-cert-file", keys.ca]):
            stranger = seshat("diagnose", "--addr", node.internal_address, "--to", "-", *flags)
            assert (stranger.returncode, stranger.stdout) == (2, "")

    key, text = keys.directory / "localhost.key", "".join(files.values())
    assert f'tls.key_file = "{key}"' in files["node-2/settings.txt"]
    assert not any(line in text for line in key.read_text().splitlines() if len(line) > 16)


def test_a_login_in_a_url_is_never_shown(tmp_path):
    # Without an archive, nothing connects to the endpoint.
    config = tmp_path / "config.toml"
    config.write_text('archive.s3_endpoint = "http://planted:planted@127.0.0.1:1"')
    refused = seshat("config", "check", config)
    assert refused.returncode == 2 and "HOST:PORT" in refused.stderr
    assert "planted" not in refused.stdout + refused.stderr

    # A password that begins with digits and "/" passes for a port and a path.
    flags = ["--s3-endpoint", "http://planted:1/planted@127.0.0.1:1"]
    with Cluster(tmp_path, count=1, extra=flags) as cluster:
        files, _ = diagnose(cluster.node(1), tmp_path / "out", [1])

    assert 'archive.s3_endpoint = "http://(omitted)"' in files["node-1/settings.txt"]
    assert "planted" not in "".join(files.values())


def plant_in_commands(node):
    client = node.client(password="planted-password", client_name="planted-name")
    client.config_set("slowlog-log-slower-than", 0)
    client.set("planted-key", "planted-value")
    client.hset("planted-hash", "planted-field", "planted-value")
    client.publish("planted-channel", "planted-message")
    client.execute_command("ACL", "SETUSER", "bob", "on", ">planted-password", "~planted-*")
    client.execute_command("DEBUG", "LOG", "planted-debug")
    client.eval("redis.log(redis.LOG_WARNING, redis.call('GET', KEYS[1]))", 1, "planted-key")
    for command in (["EVAL", "return redis.error_reply('PLANTED value')", 0], ["planted-command"],
                    ["LPUSH", "planted-key", "planted"], ["AUTH", "planted-user", "planted-wrong"]):
        with pytest.raises(redis.RedisError):
            client.execute_command(*command)
    assert "errorstat_PLANTED" in client.info("errorstats")


def test_secrets_keys_and_values_are_absent(tmp_path):
    extra = ["--log-level", "debug", "--archive", "s3://bucket/planted-prefix"]
    for flag, content in {"cluster-secret-file": "planted-secret" * 3,
                          "password-file": "planted-password",
                          "archive-key-file": "planted-0123456789abcdefghijklmnopqrstuvwxyz",
                          "config": ""}.items():
        (tmp_path / flag).write_text(content)
        extra += [f"--{flag}", str(tmp_path / flag)]
    with MockS3() as s3, Collector("http") as collector:
        s3.fault = lambda _method: error_reply(403, "planted-reply")
        environment = {
            **environment_for(s3.endpoint), "SESHAT_ENABLE_DEBUG_COMMAND": "yes",
            "AWS_ACCESS_KEY_ID": "planted-id", "AWS_SECRET_ACCESS_KEY": "planted-aws",
            "SESHAT_ARCHIVE_INTERVAL_MS": "200", "SESHAT_TELEMETRY_OTLP_PROTOCOL": "http",
            "SESHAT_TELEMETRY_OTLP_ENDPOINT": collector.endpoint + "/?token=planted-url",
            "OTEL_EXPORTER_OTLP_HEADERS": "authorization=planted-token"}
        with Cluster(tmp_path, extra=extra, environment=environment) as cluster:
            (tmp_path / "config").write_text('read_mode = "planted-mistake"\n')
            for node in cluster.nodes:
                plant_in_commands(node)
                node.process.send_signal(signal.SIGHUP)

            def is_logged():
                logs = "".join(node.log_path.read_text() for node in cluster.nodes)
                return all(f"planted-{name}" in logs
                           for name in ("value", "debug", "mistake", "reply"))

            wait_until(is_logged, 30, "the planted texts in the nodes' own logs")
            wait_until(lambda: any("planted-reply" in str(node.status()["problems"])
                                   for node in cluster.nodes), 30, "the archive's problem")
            files, _ = diagnose(cluster.node(2), tmp_path / "out", [1, 2, 3])
            stranger = seshat("diagnose", "--addr", cluster.node(2).internal_address, "--to", "-")
            assert (stranger.returncode, stranger.stdout) == (2, "")
            for node in cluster.nodes:
                node.kill()

    text = "\n".join(files.values())
    marks = ("planted", b"planted".hex(), hashlib.sha256(b"planted-password").hexdigest())
    assert [line for line in text.lower().splitlines() if any(mark in line for mark in marks)] == []
    for kept in ("errorstat_WRONGTYPE", 'archive.url = "s3://bucket/(omitted)"',
                 "the node keeps running: (omitted)"):
        assert kept in text

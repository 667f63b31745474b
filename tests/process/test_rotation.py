"""The procedures of docs/rotation.md, and the mistakes that an operator can make in them."""

import concurrent.futures
import contextlib
import hmac
import json
import os
import pathlib
import re
import shutil
import signal
import threading
import time

import pytest
import redis
from cluster import BINARY, PATIENCE, Cluster, run, seshat, wait_until
from test_tls import metric
from tls_cluster import Certificates, TlsCluster

MANUAL = pathlib.Path(__file__).parents[2] / "docs/rotation.md"
# As in every release, the lines of a file are together one secret.
OLD = "a" * 32 + "\n" + "b" * 32
NEW = "n" * 32


def host_of(node):
    return f"db{node.id}.test"


def install(cluster, keys):
    """Gives each node a directory in place of its /etc/seshat."""
    (keys.directory / "secret").write_text(OLD)
    (keys.directory / "password").write_text("the old password\n")
    keys.create(*(f"--node={host_of(node)}" for node in cluster.nodes))
    for node in cluster.nodes:
        etc = cluster.directory / host_of(node)
        etc.mkdir()
        for name in ("secret", "password", "ca.crt"):
            shutil.copy(keys.directory / name, etc)
        for kind in ("crt", "key"):
            shutil.copy(keys.directory / f"{host_of(node)}.{kind}", etc / f"node.{kind}")
        node.extra += ["--cluster-secret-file", etc / "secret", "--password-file", etc / "password"]
        node.tls_flags = ["--tls-ca-cert-file", etc / "ca.crt", "--tls-cert-file", etc / "node.crt",
                          "--tls-key-file", etc / "node.key"]


def run_step(cluster, heading, number):
    """Runs a block of the manual. Only the addresses, `ssh` and the files' group are replaced."""
    text = MANUAL.read_text()
    blocks = re.compile(r"^```sh\n(.*?)^```", re.MULTILINE | re.DOTALL)
    commands = blocks.findall(text)[0] + blocks.findall(text.split(f"## {heading}")[1])[number - 1]
    commands = (commands.replace("${hosts[0]}:7379", cluster.node(1).internal_address)
                .replace('-h "${hosts[0]}"', f"-p {cluster.node(1).client_port}")
                .replace(" -g seshat", ""))
    result = run(["bash", "-euxo", "pipefail", "-c", f"""
        cd {cluster.certificates.directory}
        hosts=({" ".join(map(host_of, cluster.nodes))})
        seshat() {{ {os.path.abspath(BINARY)} "$@"; }}
        ssh() {{ (cd "../${{1#root@}}" && bash -ec "${{2//'/etc/seshat'/.}}"); }}
        {commands}"""])
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def connect(node, options):
    return redis.Redis(node.host, node.client_port, retry=None, socket_timeout=15 * PATIENCE,
                       **options)


class Load:
    """Counts through every node, on one lasting connection and on new ones. Nothing is retried."""

    def __init__(self, nodes, options):
        self.options = options
        self.rounds = dict.fromkeys(nodes, 0)
        self.stopping = threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(len(nodes))
        self.workers = [self.pool.submit(self.count, node) for node in nodes]

    def count(self, node):
        lasting = connect(node, self.options)
        identity = lasting.client_id()
        while not self.stopping.wait(0.05):
            fresh = connect(node, self.options)
            for key in (f"{node.id}:{i}" for i in range(3)):
                assert lasting.incr(key) == 2 * self.rounds[node] + 1
                assert fresh.incr(key) == 2 * self.rounds[node] + 2
            fresh.connection_pool.disconnect()
            self.rounds[node] += 1
        assert lasting.client_id() == identity

    def await_round(self):
        before = dict(self.rounds)

        def has_advanced():
            assert not any(worker.done() for worker in self.workers)
            return all(self.rounds[node] >= count + 2 for node, count in before.items())
        wait_until(has_advanced, 20, "a whole round on every node")

    def switch(self, **options):
        self.await_round()
        self.options = self.options | options
        self.await_round()

    def close(self):
        self.stopping.set()
        self.pool.shutdown()
        for worker in self.workers:
            worker.result()


def problems(node, *command):
    """What a check says now about the nodes that fail it."""
    result = node.ask(*command, "--json", "--timeout", "0s")
    found = {each["node_id"]: each["problem"]
             for each in json.loads(result.stdout)["nodes"] if each["problem"]}
    assert result.returncode == (1 if found else 0)
    return found


def await_problems(node, command, text, ids):
    def is_reported():
        found = problems(node, *command)
        return list(found) == ids and all(text in each for each in found.values())
    wait_until(is_reported, 10, f"{text!r} about the nodes {ids}")


def post_snapshot(node, secret):
    seconds = int(time.time())
    proof = hmac.new(secret.encode(), f"/snapshot {seconds}".encode(), "sha256").hexdigest()
    return node.admin("/snapshot", node.certificates.pair("app"), method="POST",
                      headers={"X-Seshat": "1", "Authorization": f"Seshat {seconds} {proof}"})[0]


def test_the_manual_rotates_all_credentials_under_load_without_a_client_error(tmp_path):
    keys = Certificates(tmp_path / "keys")
    cluster = TlsCluster(tmp_path, keys, count=5, shards=2)
    install(cluster, keys)
    old = shutil.copytree(keys.directory, tmp_path / "old")
    old_pair = {"ssl_certfile": old / "app.crt", "ssl_keyfile": old / "app.key"}
    old_ca = {"ssl_ca_certs": old / "ca.crt"}
    old_password = {"password": "the old password"}
    options = keys.client_options() | old_pair | old_ca | old_password

    with cluster:
        with contextlib.closing(Load(cluster.nodes, options)) as load:
            load.await_round()
            assert run_step(cluster, "Cluster secret", 1).count("ok, two secrets") == 5
            load.await_round()
            assert run_step(cluster, "Cluster secret", 2).count("ok, one secret") == 5

            (keys.directory / "new-password").write_text("step 1 has not added this")
            run_step(cluster, "Password", 2)
            assert (keys.directory / "password").read_text() == "the old password\n"
            run_step(cluster, "Password", 1)
            load.switch(password=(keys.directory / "new-password").read_text().strip())
            run_step(cluster, "Password", 2)

            assert run_step(cluster, "Certificate authority", 1).count("ok, 2 CAs") == 5
            new = shutil.copytree(keys.directory / "new", tmp_path / "new")
            await_problems(cluster.node(2), ["cert", "check", "--issuer", new / "ca.crt"],
                           "another issuer", [1, 2, 3, 4, 5])
            load.switch(ssl_ca_certs=shutil.copy(keys.ca, tmp_path / "both.crt"))
            run_step(cluster, "Certificate authority", 2)
            load.switch(ssl_certfile=new / "app.crt", ssl_keyfile=new / "app.key")
            assert run_step(cluster, "Certificate authority", 3).count("ok, 1 CA") == 5
            load.switch(ssl_ca_certs=new / "ca.crt")

        for node in cluster.nodes:
            with pytest.raises(redis.RedisError, match="invalid username-password"):
                connect(node, load.options | old_password).ping()
            for retired in (old_pair, old_ca):
                with pytest.raises(redis.ConnectionError):
                    connect(node, load.options | retired).ping()
            assert "rotated out" in seshat(
                "status", "--addr", node.internal_address, *keys.flags("app"),
                "--cluster-secret-file", old / "secret").stderr
            assert post_snapshot(node, OLD) == 403
        node = cluster.node(5)
        assert post_snapshot(node, (keys.directory / "secret").read_text().strip()) == 200

        # The links between the nodes are older than the rotation. A restart makes new ones.
        node.stop()
        cluster.wait_ready([node.start()])
        await_problems(node, ["secret", "check"], "", [])
        assert int(connect(node, load.options).get("5:0")) == 2 * load.rounds[node]

        shutil.copy(tmp_path / "both.crt", tmp_path / host_of(node) / "ca.crt")
        await_problems(node, ["cert", "check"], "trusts a CA that is not in", [5])
        shutil.copy(tmp_path / "both.crt", keys.ca)
        await_problems(node, ["cert", "check"], "does not trust", [1, 2, 3, 4])


def secret_flag(file, secret):
    file.write_text(secret)
    return ["--cluster-secret-file", file]


def test_nodes_restart_join_and_export_halfway_through_a_rotation(tmp_path):
    cluster = Cluster(tmp_path)
    for node in cluster.nodes:
        node.extra += secret_flag(tmp_path / f"{node.id}", OLD)
    first, second, third = cluster.nodes
    check = ["secret", "check"]

    with cluster:
        (tmp_path / "1.next").write_text(NEW)
        await_problems(first, check, "lacks the next secret", [2, 3])
        await_problems(second, check, "also accepts a next secret", [1])
        (tmp_path / "2.next").write_bytes(NEW.encode() + b"\r\n")
        (tmp_path / "3.next").write_text(NEW + " ")
        await_problems(first, check, "another next secret", [3])
        third.stop()
        await_problems(first, check, "missing", [3])

        (tmp_path / "3").write_text(NEW)
        (tmp_path / "3.next").unlink()
        cluster.wait_ready([third.start()])
        await_problems(first, check, "another current secret", [3])
        for node in cluster.nodes:
            export = ("export", "--to", tmp_path / f"{node.id}.rdb")
            wait_until(lambda n=node, e=export: n.ask(*e).returncode == 0, 10, "an export")
        assert seshat("node", "list", "--addr", third.internal_address,
                      *first.extra).returncode == 0

        cluster.extra = secret_flag(tmp_path / "4", NEW)
        cluster.wait_ready([cluster.start_joining(4, first)])
        for name in "12":
            (tmp_path / f"{name}.next").rename(tmp_path / name)
        await_problems(first, check, "", [])

        cluster.extra = secret_flag(tmp_path / "5", OLD)
        late = cluster.start_joining(5, first)
        wait_until(lambda: "different cluster secrets" in late.log_tail(), 10, "the refusal")
        assert len(first.status()["nodes"]) == 4


def test_status_reports_secrets_that_would_fail_after_a_restart(tmp_path):
    cluster = Cluster(tmp_path, count=2)
    for node in cluster.nodes:
        node.extra += secret_flag(tmp_path / f"{node.id}", OLD)

    def reports(text, exit_status):
        result = cluster.node(1).ask("status")
        return text in result.stdout and result.returncode == exit_status

    with cluster:
        (tmp_path / "2").write_text(NEW)
        wait_until(lambda: reports("1 and 2 have no cluster secret in common", 1), 5, "the split")
        (tmp_path / "1.next").write_text(NEW)
        wait_until(lambda: reports("healthy", 0), 10, "the overlap")
        (tmp_path / "2").write_text("too-short")
        wait_until(lambda: reports("node 2 cannot reload its secrets", 1), 5, "the failure")


def test_unusable_files_leave_the_secrets_as_they_were(tmp_path):
    secret, following = tmp_path / "secret", tmp_path / "secret.next"
    following.write_text(NEW)
    with Cluster(tmp_path, count=1, extra=secret_flag(secret, OLD)) as cluster:
        node = cluster.node(1)

        def reports(reason):
            for known in (OLD, NEW):
                node.extra = secret_flag(tmp_path / "operator", known)
                await_problems(node, ["secret", "check"], reason, [1])

        following.write_text("too-short")
        node.process.send_signal(signal.SIGHUP)
        reports("at least 32")
        wait_until(lambda: "keeping the previous secrets" in node.log_tail(), 10, "the reason")
        assert metric(node, "cluster_secret_reload_failed") == 1
        secret.unlink()
        following.unlink()
        reports("No such file")
        os.mkfifo(secret)
        reports("not a regular file")
        node.extra = secret_flag(tmp_path / "operator", OLD.split()[0])
        assert "does not prove" in node.ask("status").stderr

        secret.unlink()
        node.extra = secret_flag(secret, "z" * 32)
        wait_until(lambda: "without an overlap" in node.log_tail(), 10, "the warning")
        await_problems(node, ["secret", "check"], "", [])
        assert metric(node, "cluster_secret_reload_failed") == 0
        assert not re.search(f"too-short|{NEW}|a{{32}}", node.log_path.read_text())

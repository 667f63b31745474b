"""TLS on all four ports: real clients, renewal, refusals, and turning it on without downtime."""

import base64
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import resource
import shlex
import signal
import socket
import ssl
import stat
import subprocess
import threading

import grpc
import pytest
import redis

from cluster import BINARY, PATIENCE, PEER_PORT_OFFSET, run, seshat, wait_until
from prometheus import Prometheus
from test_command_line import Supervisor
from test_grpc import example  # noqa: F401
from test_javascript_clients import CACHE, CLIENTS
from tls_cluster import Certificates, TlsCluster

PASSWORD = "correct-horse-battery-staple"
LOGIN = base64.b64encode(f"default:{PASSWORD}".encode()).decode()  # as gRPC carries it


@pytest.fixture
def certificates(tmp_path):
    return Certificates(tmp_path / "certs")


def ports_of(node):
    return {"client": node.client_port, "grpc": node.internal_port,
            "peer": node.internal_port + PEER_PORT_OFFSET, "admin": node.admin_port}


def metric(node, name, label=""):
    return float(re.search(rf"^{name}{{[^}}]*{label}[^}}]*}} (\S+)", node.metrics(), re.M)[1])


def log_events(node):
    return [json.loads(line) for line in node.log_path.read_text().split("\n")[:-1]]


def connect_tls(port, context):
    return context.wrap_socket(socket.create_connection(("127.0.0.1", port), 20 * PATIENCE),
                               server_hostname="localhost")


def serials_of(node, certificates):
    """Of the certificates that the four ports present."""
    serials = set()
    for port in ports_of(node).values():
        with connect_tls(port, certificates.context(certificates.pair("localhost"))) as connection:
            serials.add(connection.getpeercert()["serialNumber"])
    return serials


class Counter(threading.Thread):
    """Calls increment(node) on the nodes in turn; it returns whether that was acknowledged."""

    def __init__(self, cluster, increment):
        super().__init__()
        self.cluster, self.increment = cluster, increment
        self.acknowledged = self.failed = 0
        self.stopped = threading.Event()

    def run(self):
        for node in itertools.cycle(self.cluster.nodes):
            if self.stopped.wait(0.05):
                return
            if self.increment(node):
                self.acknowledged += 1
            else:
                self.failed += 1

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.join()

    def wait_for_progress(self):
        wanted = self.acknowledged + 4
        wait_until(lambda: self.acknowledged >= wanted, 30, f"progress of {self.increment}")

    def check(self, value):
        assert self.acknowledged <= int(value) <= self.acknowledged + self.failed


def increment_with_redis_py(node):
    try:
        with node.client() as client:
            return client.incr("redis-py")
    except redis.RedisError:
        return False


def test_clients_work_while_the_leader_dies_and_certificates_are_renewed(
        tmp_path, certificates, example):  # noqa: F811
    def with_redis_cli(node):
        return run(["redis-cli", "-p", str(node.client_port), *certificates.redis_cli_flags(),
                    "INCR", "redis-cli"]).stdout.strip().isdigit()

    def with_ioredis(node):
        print(node.client_port, file=javascript.stdin, flush=True)
        return javascript.stdout.readline().strip().isdigit()

    def with_grpc(node):
        with node.channel() as channel, contextlib.suppress(grpc.RpcError):
            nodes = example.Nodes([])
            nodes.stubs = [example.KeyValueStub(channel)]
            return example.increment(nodes, b"grpc")
        return False

    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(TlsCluster(tmp_path, certificates))
        prometheus = Prometheus(tmp_path / "prometheus", cluster.nodes)
        config = prometheus.directory / "prometheus.yml"
        config.write_text(re.sub(
            r"^( +)static_configs:", rf"\1scheme: https\n\1tls_config: {{ca_file: "
            rf"{certificates.ca}}}\n\1static_configs:", config.read_text(), flags=re.M))
        stack.enter_context(prometheus)
        javascript = stack.enter_context(subprocess.Popen(
            ["node", CLIENTS / "tls.js", certificates.ca, *certificates.pair("app")], text=True,
            env=dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules")),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        counters = {"redis-py": Counter(cluster, increment_with_redis_py),
                    "redis-cli": Counter(cluster, with_redis_cli),
                    "ioredis": Counter(cluster, with_ioredis), "grpc": Counter(cluster, with_grpc)}

        def wait_for_all():
            for counter in counters.values():
                counter.wait_for_progress()

        with contextlib.ExitStack() as load:
            for counter in counters.values():
                load.enter_context(counter)
            wait_for_all()
            leader = cluster.leader()
            survivor = cluster.others(leader)[0]
            old_connection = survivor.client(single_connection_client=True)
            old_id = old_connection.client_id()
            old_serials = serials_of(survivor, certificates)
            leader.kill()
            certificates.create("--node", "localhost", "--days", "1")
            wait_until(lambda: not serials_of(survivor, certificates) & old_serials, 10, "renewal")
            wait_for_all()
            leader.start()
            cluster.wait_ready()
            wait_for_all()

        assert old_connection.client_id() == old_id
        for key, counter in counters.items():
            counter.check(leader.client().get(key))
        soon = 'tls_certificate_expiry_timestamp_seconds{certificate="node"} < time() + 86400'
        wait_until(lambda: len(prometheus.values(soon)) == 3, 30, "the new expiry of three nodes")
        wait_until(lambda: any("Certificate" in name for name in prometheus.firing()), 30, "alert")


def expired_pair(certificates):
    """A node's certificate of the right CA that ended in 2001."""
    directory = certificates.directory
    (directory / "index").write_text("")
    (directory / "ca.cnf").write_text(
        "[ca]\ndefault_ca=here\n[here]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\n"
        "default_md=sha256\npolicy=any\n[any]\ncommonName=supplied\n")
    for command in ["req -new -key app.key -subj /CN=old -out old.csr",
                    "ca -batch -config ca.cnf -cert ca.crt -keyfile ca.key -in old.csr "
                    "-out old.crt -startdate 20000101000000Z -enddate 20010101000000Z"]:
        subprocess.run(["openssl", *command.split()], cwd=directory, check=True,
                       capture_output=True)
    return str(directory / "old.crt"), certificates.pair("app")[1]


def read_to_end(connection):
    received = b""
    with connection, contextlib.suppress(ConnectionResetError):
        while chunk := connection.recv(4096):
            received += chunk
    return received


def test_every_port_refuses_bad_peers_with_a_log_line_and_disturbs_nobody(tmp_path, certificates):
    bad_pairs = {"certificate has expired": expired_pair(certificates),
                 "unable to get local issuer": Certificates(tmp_path / "other").pair("localhost"),
                 "has no certificate": None}
    with TlsCluster(tmp_path, certificates) as cluster:
        node = cluster.leader()
        expected, stalled = set(), []
        with Counter(cluster, increment_with_redis_py) as counter:
            for name, port in ports_of(node).items():
                for begun in [b"", b"\x16\x03\x01\x02\x00\x01"] * 20:
                    stalled.append(socket.create_connection(("127.0.0.1", port), 20 * PATIENCE))
                    stalled[-1].sendall(begun)
                plain = socket.create_connection(("127.0.0.1", port), 20 * PATIENCE)
                plain.sendall(b"GET / HTTP/1.0\r\n\r\n")
                assert b"requires TLS" in read_to_end(plain) or name == "grpc"
                expected |= {(name, "handshake in time"), (name, "plain text")}
                cases = {**bad_pairs}
                if name == "admin":
                    del cases["has no certificate"]  # probes have none
                if name == "peer":
                    cases["certificate purpose"] = certificates.pair("app")
                for reason, pair in cases.items():
                    with pytest.raises(ssl.SSLError, match="alert"):
                        read_to_end(connect_tls(port, certificates.context(pair)))
                    expected.add((name, reason))
            counter.wait_for_progress()
            assert node.is_ready() and node.status()
            assert [read_to_end(connection) for connection in stalled] == [b""] * len(stalled)

        assert counter.failed == 0

        def logged():
            return sorted((name, reason) for event in log_events(node)
                          for name, reason in expected
                          if event["fields"].get("port") == name and reason in event["message"])
        wait_until(lambda: set(logged()) == expected, 10, "a log line for each refusal")
        assert len(logged()) < 2 * len(expected)  # not one for each stalled connection
        assert metric(node, "tls_handshakes_refused_total", 'port="client"') == 44
        assert node.admin("/console/slowlog", headers={"X-Seshat": "1"})[0] == 403
        assert node.admin("/snapshot", method="POST", headers={"X-Seshat": "1"})[0] == 403
        assert node.admin("/console/slowlog", certificates.pair("app"),
                          headers={"X-Seshat": "1"})[0] == 200


def test_a_bad_pair_keeps_the_old_one_and_the_ca_can_be_replaced(tmp_path, certificates):
    other = Certificates(tmp_path / "other")
    cert, key = map(pathlib.Path, certificates.pair("localhost"))
    ca = pathlib.Path(certificates.ca)
    with TlsCluster(tmp_path, certificates, count=1) as cluster:
        node = cluster.nodes[0]
        client = node.client(single_connection_client=True)
        key.write_bytes(pathlib.Path(other.pair("localhost")[1]).read_bytes())

        wait_until(lambda: metric(node, "tls_reload_failed") == 1, 10, "the failed reload")
        wait_until(lambda: "the key does not belong to" in node.log_tail(), 10, "the reason")
        assert node.client().ping()
        assert "does not belong" in run(node.arguments()).stderr
        (tmp_path / "node.toml").write_text(
            f'[tls]\ncert_file = "{cert}"\nkey_file = "{key}"\nca_cert_file = "{ca}"\n')
        checked = seshat("config", "check", tmp_path / "node.toml")
        assert checked.returncode == 2 and "does not belong" in checked.stderr

        ca.write_bytes(ca.read_bytes() + pathlib.Path(other.ca).read_bytes())
        cert.write_bytes(pathlib.Path(other.pair("localhost")[0]).read_bytes())
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: metric(node, "tls_reload_failed") == 0, 10, "the reload")
        assert node.client().ping()
        ca.write_bytes(pathlib.Path(other.ca).read_bytes())

        def is_old_client_refused():
            with contextlib.suppress(redis.ConnectionError):
                return not node.client().ping()
            return True
        wait_until(is_old_client_refused, 10, "the end of trust in the old CA")
        node.certificates = other
        assert node.client().ping() and client.ping()
        assert seshat("node", "list", "--config", tmp_path / "node.toml", "--addr",
                      node.internal_address).returncode == 0


@contextlib.contextmanager
def capture(directory, cluster):
    """Gives a function that returns the bytes seen so far on each kind of port of `cluster`."""
    directory.mkdir()
    with contextlib.ExitStack() as stack:
        for name in ports_of(cluster.nodes[0]):
            ports = " or ".join(f"tcp port {ports_of(node)[name]}" for node in cluster.nodes)
            output = stack.enter_context((directory / name).open("wb"))
            process = stack.enter_context(subprocess.Popen(
                ["tcpdump", "-i", "lo", "-B", "65536", "--immediate-mode", "-U", "-w", "-", ports],
                stdout=output, stderr=subprocess.PIPE, text=True))
            stack.callback(process.terminate)
            if "listening" not in (line := process.stderr.readline()):
                pytest.skip(f"needs the right to capture packets: {line}")
        yield lambda: {file.name: file.read_bytes() for file in directory.iterdir()}


def visible_secrets(directory, cluster, example):  # noqa: F811
    """Sends secrets through all ports, and returns those that a capture shows, with the port."""
    def send(text):
        for node in cluster.nodes:
            node.client(password=PASSWORD).set(f"{text}-key", f"{text}-value")
            with node.channel() as channel:
                example.KeyValueStub(channel).Put(
                    example.PutRequest(key=f"{text}-key".encode(), value=f"{text}-value".encode()),
                    metadata=[("authorization", f"Basic {LOGIN}")], timeout=30)
            assert node.admin(f"/live?{text}-key")[0] == 200

    with capture(directory, cluster) as captured:
        send("secret")
        # Captures keep the order of packets, so a marker shows that all before it have arrived.
        for port in ports_of(cluster.nodes[0]).values():
            with socket.create_connection(("127.0.0.1", port)) as connection:
                connection.sendall(b"end-of-capture\r\n")
        wait_until(lambda: all(b"end-of-capture" in each for each in captured().values()), 10,
                   "the markers")
        assert all(len(each) > 1000 for each in captured().values())
        return {(name, secret) for name, packets in captured().items()
                for secret in ("secret-key", "secret-value", PASSWORD, LOGIN)
                if secret.encode() in packets}


def test_a_running_cluster_turns_tls_on_and_then_a_capture_shows_nothing(
        tmp_path, certificates, example):  # noqa: F811
    (tmp_path / "password").write_text(PASSWORD)

    def increment(node):
        try:
            with node.client(password=PASSWORD) as client:
                return client.incr("count")
        except redis.RedisError:
            return False

    with TlsCluster(tmp_path, None, extra=["--password-file", tmp_path / "password"]) as cluster:
        assert visible_secrets(tmp_path / "before", cluster, example) >= {
            ("client", PASSWORD), ("client", "secret-value"), ("grpc", "secret-value"),
            ("peer", "secret-value"), ("admin", "secret-key")}

        with Counter(cluster, increment) as counter:
            for mode, node in itertools.product(["allow", "prefer", "require"], cluster.nodes):
                assert node.stop() == 0
                counter.wait_for_progress()  # the other two agree, whatever their modes
                node.use_tls(certificates, "--tls-mode", mode)
                node.start()
                cluster.wait_ready()
                plain = redis.Redis(port=node.client_port, password=PASSWORD)
                with (pytest.raises(redis.RedisError, match="requires TLS") if mode == "require"
                      else contextlib.nullcontext()):
                    assert plain.ping()

        counter.check(cluster.nodes[0].client(password=PASSWORD).get("count"))
        assert visible_secrets(tmp_path / "after", cluster, example) == set()


def test_large_values_snapshots_joins_and_backups_work_over_tls(tmp_path, certificates, example):  # noqa: F811
    value = random.Random(1).randbytes(3 << 20)
    with TlsCluster(tmp_path, certificates, shards=2) as cluster:
        first = cluster.nodes[0]
        pipeline = first.client().pipeline(transaction=False)
        for number in range(4):
            pipeline.set(f"large:{number}", value).get(f"large:{number}").incr("small")
        assert pipeline.execute()[1::3] == [value] * 4
        with first.channel() as channel:
            stub = example.KeyValueStub(channel)
            assert stub.Get(example.GetRequest(key=b"large:3"), timeout=60).entry.value == value
        assert first.ask("snapshot", "create").returncode == 0

        assert first.ask("node", "add", 4).returncode == 0
        joined = cluster.start_joining(4, first)
        cluster.wait_ready([joined])
        assert joined.client().get("large:0") == value
        backup = first.ask("backup", "--to", tmp_path / "backup")
        assert backup.returncode == 0, backup.stderr

        assert "--tls-" in seshat("status", "--addr", first.internal_address).stderr
        anonymous = seshat("status", "--addr", first.internal_address, "--tls-ca-cert-file",
                           certificates.ca)
        assert "certificate required" in anonymous.stderr and "orrupt" not in anonymous.stderr


def test_the_commands_that_seshat_cluster_tls_prints_work(tmp_path):
    directory = tmp_path / "it's here"
    directory.mkdir()
    supervisor = Supervisor(directory)
    arguments = supervisor.arguments() + ["--tls"]
    supervisor.arguments = lambda: arguments
    supervisor.start()
    try:
        wait_until(lambda: "console: https://" in supervisor.text(), 60, "the suggestions")
        redis_cli, status = map(shlex.split, re.findall("^try: (.*)", supervisor.text(), re.M))
        assert run(redis_cli).stdout == "OK\n"
        wait_until(lambda: run([BINARY, *status[1:]]).returncode == 0, 10, "a healthy status")
        assert "requires TLS" in supervisor.cli(0, "PING")
    finally:
        assert supervisor.interrupt() == 0


def test_clients_need_no_certificate_if_so_configured_nor_on_the_unix_socket(tmp_path, certificates,
                                                                            tmp_path_factory):
    path = tmp_path_factory.mktemp("unix") / "s"
    flags = ["--tls-auth-clients", "no", "--unixsocket", path, "--unixsocketperm", "770"]
    with TlsCluster(tmp_path, certificates, count=1, extra=flags) as cluster:
        node = cluster.nodes[0]
        anonymous = redis.Redis(port=node.client_port, ssl=True, ssl_ca_certs=certificates.ca)
        assert anonymous.set("k", 1)
        with pytest.raises(ssl.SSLError, match="certificate required"):
            read_to_end(connect_tls(ports_of(node)["peer"], certificates.context()))
        node.kill()
        node.start()  # over the socket file that is left
        cluster.wait_ready()

        assert redis.Redis(unix_socket_path=str(path)).get("k") == b"1"
        assert f"addr={path}:0 " in run(["redis-cli", "-s", path, "CLIENT", "INFO"]).stdout
        assert stat.S_IMODE(path.stat().st_mode) == 0o770
        assert node.stop() == 0 and not path.exists()


def test_a_pool_may_connect_long_before_its_handshakes(tmp_path, certificates):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with TlsCluster(tmp_path, certificates, count=1) as cluster, contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        context = certificates.context(certificates.pair("app"))
        pool = [stack.enter_context(socket.create_connection(("127.0.0.1", node.client_port)))
                for _ in range(3000)]
        with socket.create_connection(("127.0.0.1", node.admin_port), 20 * PATIENCE) as alone:
            assert alone.recv(1) == b""  # the timeout of a single handshake has passed

        assert metric(node, "tls_handshakes_refused_total", 'port="client"') == 0
        for connection in (pool[-1], *pool[::100]):
            with context.wrap_socket(connection, server_hostname="localhost") as encrypted:
                encrypted.sendall(b"PING\r\n")
                assert encrypted.recv(100) == b"+PONG\r\n"


def test_a_tls_client_of_a_plain_node_fails_at_once(tmp_path, certificates):
    with TlsCluster(tmp_path, None, count=1) as cluster:
        for port in ports_of(cluster.nodes[0]).values():
            with pytest.raises((ssl.SSLError, ConnectionError)):
                connect_tls(port, certificates.context())


@pytest.mark.parametrize("arguments, message", [
    ([], "at least one"), (["--node", "db1:6379"], "without a port"),
    (["--node", "a,,b"], "host names"), (["--client", "../app"], "letters"),
    (["--client", "ca"], "ca.crt"), (["--node", "a", "--client", "a"], "a.crt"),
    (["--node", "a", "--days", "0"], "--days")])
def test_cert_create_refuses_bad_input_before_it_writes(tmp_path, arguments, message):
    result = seshat("cert", "create", "--dir", tmp_path / "certs", *arguments)

    assert result.returncode == 2 and message in result.stderr
    assert not (tmp_path / "certs").exists()


def test_cert_create_keeps_the_ca_and_the_permissions_of_renewed_files(certificates):
    ca, key = pathlib.Path(certificates.ca), pathlib.Path(certificates.pair("app")[1])
    ca_before, key_before = ca.read_bytes(), key.read_bytes()
    assert stat.S_IMODE(key.stat().st_mode) == 0o600
    key.chmod(0o640)

    certificates.create("--client", "app")

    assert ca.read_bytes() == ca_before and key.read_bytes() != key_before
    assert stat.S_IMODE(key.stat().st_mode) == 0o640
    (certificates.directory / "ca.key").unlink()
    result = seshat("cert", "create", "--dir", certificates.directory, "--client", "app")
    assert result.returncode == 2 and "ca.key is missing" in result.stderr
    assert ca.read_bytes() == ca_before

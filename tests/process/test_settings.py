"""Settings as people type them: Redis's flags, `seshat config`, and the OTEL_ variables."""

import contextlib
import json
import os
import pathlib
import socket
import stat

import pytest
import redis

from cluster import Node, free_ports, seshat, wait_until
from otlp_collector import Collector

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache"))


class PlainNode(Node):
    """Has only its other ports on the command line, besides `extra`."""

    def __init__(self, directory, *extra):
        super().__init__(1, directory, free_ports(3), None, map(str, extra))

    def arguments(self):
        return [self.binary, "serve", "--internal-addr", self.internal_address,
                "--admin-addr", self.admin_address, *self.extra]

    def with_redis_flags(self):
        self.extra += ["--port", str(self.client_port), "--dir", str(self.directory)]
        return self


@contextlib.contextmanager
def running(node):
    def is_ready():
        assert node.is_running(), node.log_tail()
        return node.is_ready()

    node.start()
    try:
        wait_until(is_ready, 30, "a ready node")
        yield node
    finally:
        node.stop()


def test_a_node_takes_the_flags_of_redis_and_units_in_its_file(tmp_path):
    config = tmp_path / "seshat.toml"
    config.write_text("[raft]\nheartbeat_ms = '0.1s'\n[redis]\nmaxmemory = '1GiB'\n"
                      "lua-time-limit = '2s'\nslowlog-log-slower-than = '5ms'\n"
                      "cluster-redirect = 'OFF'\n", encoding="utf-16")
    node = PlainNode(tmp_path / "données 数据", "--bind", "0.0.0.0", "--config", config,
                     "--log-level", "Notice", "--redis-mode", "hybrid").with_redis_flags()
    node.environment["SESHAT_PORT"] = "tcp://10.0.0.1:6379"

    with running(node):
        client = node.client()
        assert client.set("key", "value")
        shown = client.config_get("*")
        assert [shown[name] for name in ("maxmemory", "lua-time-limit", "slowlog-log-slower-than",
                                         "bind")] == ["1073741824", "2000", "5000", "0.0.0.0"]
        with redis.RedisCluster(host="127.0.0.1", port=node.client_port) as follows_slots:
            assert follows_slots.get("key") == b"value"
        socket.create_connection(("127.0.0.2", node.client_port)).close()

    log = node.log_path.read_text(encoding="utf-8")
    started = next(event for event in map(json.loads, log.splitlines())
                   if event["message"] == "started")
    assert started["fields"]["data_dir"] == str(node.directory)
    assert "données 数据" in log


def test_another_port_alone_gets_a_warning_about_the_other_ports(tmp_path):
    (tmp_path / "seshat.toml").write_text("port = 6380\n")

    result = seshat("config", "check", tmp_path / "seshat.toml")

    assert result.returncode == 0
    assert "--internal-addr" in result.stderr and "--admin-addr" in result.stderr


@pytest.mark.parametrize("name", ["data_dir", "dir", "archive.url"])
def test_a_tilde_in_a_directory_gets_a_warning(tmp_path, name):
    (tmp_path / "seshat.toml").write_text(f"{name} = '~/seshat'\n")

    result = seshat("config", "check", tmp_path / "seshat.toml")

    assert result.returncode == 0
    assert '"~/seshat": ~ is not expanded' in result.stderr


def test_a_file_as_data_directory_stops_the_node_with_status_2(tmp_path):
    node = PlainNode(tmp_path / "data").with_redis_flags()
    node.directory.write_text("a file")

    assert node.start().process.wait(30) == 2
    assert "is not a directory" in node.log_tail()
    assert node.directory.read_text() == "a file"


@pytest.mark.parametrize("name", ["key_bytes_max", "value_bytes_max"])
def test_a_limit_that_differs_from_the_bootstrap_gets_one_warning(tmp_path, name):
    node = PlainNode(tmp_path / "data").with_redis_flags()
    for size in "1000b", None, "1000b", "2000b":
        node.environment = {f"SESHAT_LIMITS_{name.upper()}": size} if size else {}
        with running(node):
            assert node.client().set("key", "value")

    assert [event["fields"] for event in map(json.loads, node.log_path.read_text().splitlines())
            if "fixed at bootstrap" in event["message"]] == [
        {"setting": f"limits.{name}", "given": 2000, "cluster": 1000}]


@pytest.mark.parametrize("text, message", [
    ("[raft]\nheartbeat_ms = '1s'\n", "contradicts"),
    ("password_file = '/nonexistent'\n", "/nonexistent"),
    ("data_dir = '/dev/null'\n", "not a directory"),
    ("[redis]\nmaxmemory = 'lots'\n", "maxmemory"),
    ("[redis]\nmaxmemory = 512\n", "would stop all writes"),
    ("[limits]\nvalue_bytes_max = 512\n", "such as 512mb"),
    ("[limits]\ncommand_bytes_max = '512b'\n", "command_bytes_max"),
    ("[limits]\nrequest_ms_max = 30\n", "request_ms_max"),
    ("[archive]\nheld_log_bytes_max = 4\n", "such as 4mb"),
    ("[archive]\nretention_seconds = 7\n", "such as 7d"),
    ("[archive]\nretention_seconds = '6M'\n", "such as 7d"),
    ("[archive]\nretention_seconds = '6m'\n", "such as 7d"),
    ("[redis]\nmaxmemroy = '1gb'\n", "maxmemroy"),
    ("[redis]\nmaxmemory-policy = 'allkeys-lru'\n", "noeviction"),
    ("[redis]\nnotify-keyspace-events = 'KEy'\n", "notify-keyspace-events"),
    ('data_dir = "C:\\Users\\me"\n', "single quotes"),
    ("# Redis\nport 6379\n", "seshat config import"),
])
def test_check_exits_with_2_and_names_the_fault(tmp_path, monkeypatch, text, message):
    (tmp_path / "seshat.toml").write_text(text)
    monkeypatch.setenv("SESHAT_CONFIG", str(tmp_path / "seshat.toml"))

    result = seshat("config", "check")

    assert (result.returncode, result.stdout) == (2, "")
    assert message in result.stderr


@pytest.mark.parametrize("server", ["redis", "valkey"])
def test_the_file_of_a_debian_package_is_imported_and_starts_a_node(tmp_path, server):
    packaged = CACHE / f"seshat/peers/etc/{server}/{server}.conf"
    if not packaged.exists():
        pytest.skip(f"{packaged} is missing: run scripts/setup test")
    output = tmp_path / "seshat.toml"
    node = PlainNode(tmp_path / "seshat-data", "--config", output)
    source = tmp_path / "redis.conf"
    source.write_text(f'include "{packaged}"\nport {node.client_port}\ndir "{tmp_path}"\n'
                      'requirepass "open \\"sesame\\""\nmaxmemory 2gb\n')

    imported = seshat("config", "import", source, "--output", output)

    assert imported.returncode == 0, imported.stderr
    assert "sesame" not in imported.stdout + imported.stderr + output.read_text()
    assert stat.S_IMODE((tmp_path / "seshat.password").stat().st_mode) == 0o600
    for line in packaged.read_text().splitlines():
        if line.strip() and not line.startswith("#"):
            name = line.split()[0].replace("loglevel", "level")
            assert name in imported.stderr or f"\n{name} = " in output.read_text().replace(
                "protected_mode", "protected-mode"), f"{name} was dropped silently"
    assert seshat("config", "check", output).returncode == 0
    with running(node):
        with pytest.raises(redis.AuthenticationError):
            node.client().ping()
        client = node.client(password='open "sesame"')
        assert client.set("key", "value")
        assert client.config_get("maxmemory") == {"maxmemory": str(2 << 30)}
    assert any(node.directory.iterdir())


def test_a_rewritten_file_is_one_that_the_node_starts_with(tmp_path):
    config = tmp_path / "seshat.toml"
    config.write_text("")
    node = PlainNode(tmp_path / "data", "--config", config).with_redis_flags()
    with running(node):
        client = node.client()
        for name, usual in client.config_get("*").items():
            for value in "1k", "mb", "50%", str(2**63 + 1):
                with contextlib.suppress(redis.ResponseError):
                    client.config_set(name if name != "requirepass" else "unknown", value)
                    try:
                        client.config_rewrite()
                        assert seshat("config", "check", config).returncode == 0, (name, value)
                    finally:
                        client.config_set(name, usual)


def test_import_neither_overwrites_a_file_nor_drops_a_password(tmp_path):
    source, taken, password = (tmp_path / name for name in ("redis.conf", "taken.toml", "password"))
    source.write_text("requirepass sesame\n")
    taken.write_text("mine")

    for flags, message in [([], "--password-file"), (["--output", taken], "already exists"),
                           (["--password-file", taken], "already exists")]:
        result = seshat("config", "import", source, *flags)
        assert (result.returncode, result.stdout) == (2, "")
        assert message in result.stderr
    assert sorted(tmp_path.iterdir()) == [source, taken] and taken.read_text() == "mine"

    result = seshat("config", "import", source, "--password-file", password)
    assert f'password_file = "{password}"' in result.stdout
    assert password.read_text() == "sesame\n"


@pytest.mark.parametrize("protocol", ["grpc", "http/protobuf"])
def test_the_standard_variables_alone_set_up_telemetry(tmp_path, protocol):
    with Collector(protocol.partition("/")[0]) as collector:
        node = PlainNode(tmp_path / "node", "--cluster-name", "blue").with_redis_flags()
        node.environment = {
            "OTEL_EXPORTER_OTLP_ENDPOINT": collector.endpoint + "/",
            "OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
            "OTEL_EXPORTER_OTLP_HEADERS": "Authorization=Basic%20a+b=,broken=a%0Ab",
            "OTEL_EXPORTER_OTLP_TIMEOUT": "soon",
            "OTEL_METRIC_EXPORT_INTERVAL": "1000",
            "OTEL_LOGS_EXPORTER": "none",
            "OTEL_SERVICE_NAME": "sessions",
            "OTEL_RESOURCE_ATTRIBUTES": "team=a%2Cb%2520"
            + (",service.instance.id=mine" if protocol == "grpc" else "")}

        with running(node):
            wait_until(lambda: collector.metrics[1], 30, "metrics")

        default_id = f"blue/1@{socket.gethostname()}:{node.internal_port}"
        assert collector.resource["service.instance.id"] == (
            "mine" if protocol == "grpc" else default_id)
        assert collector.resource["service.name"] == "sessions"
        assert collector.resource["seshat.cluster.name"] == "blue"
        assert collector.resource["team"] == "a,b%20"
        assert collector.headers["authorization"] == "Basic a+b="
        assert "broken" not in collector.headers and not collector.logs
        assert "ignored OTEL_EXPORTER_OTLP_TIMEOUT" in node.log_path.read_text()

"""`seshat serve` as a system service: SIGHUP, sd_notify and exit statuses."""

import concurrent.futures
import os
import pathlib
import signal
import socket
import uuid

import pytest

from cluster import PATIENCE, PEER_PORT_OFFSET, Cluster, Node, free_ports, wait_until
from snapshots import leave_behind, values


class ServiceManager:
    """The receiving end of NOTIFY_SOCKET."""

    def __init__(self, node, path=None):
        name = path or f"@seshat-test-{uuid.uuid4()}"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path or "\0" + name[1:])
        self.socket.settimeout(30 * PATIENCE)
        node.environment["NOTIFY_SOCKET"] = name

    def receive(self):
        return dict(line.split("=", 1) for line in self.socket.recv(4096).decode().splitlines())

    def until(self, key, text=""):
        """All messages up to the first in which `key` contains `text`."""
        messages = [self.receive()]
        while key not in messages[-1] or text not in messages[-1][key]:
            assert len(messages) < 2000, messages[-1]
            messages.append(self.receive())
        return messages


@pytest.fixture
def config(tmp_path):
    path = tmp_path / "seshat.toml"
    path.write_text("[redis]\nslowlog-max-len = 10\n")
    return path


@pytest.fixture
def node(tmp_path, config):
    """Not started."""
    one = Node(1, tmp_path / "node-1", free_ports(3), None, ["--config", str(config)])
    yield one
    one.stop()


def start(node):
    node.start()
    wait_until(lambda: node.is_ready() or not node.is_running(), 30, "ready")
    assert node.is_running(), node.log_tail()


def reload(node, outcome):
    before = node.log_path.read_text().count(outcome)
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: node.log_path.read_text().count(outcome) > before or not node.is_running(),
               10, outcome)
    assert node.is_running()


def slowlog_length(node):
    return int(node.client().config_get("slowlog-max-len")["slowlog-max-len"])


def exit_status(node):
    return node.start().process.wait(timeout=30 * PATIENCE)


def test_sighup_applies_a_removal(node, config):
    config.write_text("[redis]\nmaxmemory = '1gb'\nhz = 50\n")
    start(node)

    config.write_text("")
    reload(node, "reloaded the configuration")

    assert node.client().config_get("maxmemory", "hz") == {"maxmemory": "0", "hz": "10"}


def test_sighup_applies_a_good_file_and_survives_bad_ones(node, config):
    start(node)

    config.write_text("[redis]\nslowlog-max-len = 20\n[limits]\nclients_max = 50\n")
    reload(node, "reloaded the configuration")
    assert slowlog_length(node) == 20
    assert 'need a restart: limits.clients_max"' in node.log_tail()

    for text, reason in [("[redis", "seshat.toml:1"), ("colour = 1", "colour"),
                         ("[redis]\nslowlog-max-len = 30\nmaxmemory = 'much'", "maxmemory")]:
        config.write_text(text)
        reload(node, "cannot reload")
        assert reason in node.log_tail(3)
    config.unlink()
    reload(node, "cannot reload")
    os.mkfifo(config)
    reload(node, "not a regular file")

    assert slowlog_length(node) == 20
    assert node.stop() == 0


def test_config_rewrite_after_sighup_saves_what_the_file_did_not_override(node, config):
    start(node)
    node.client().config_set("slowlog-max-len", 77, "acllog-max-len", 33)
    config.write_text("[redis]\nslowlog-max-len = 20\n")
    reload(node, "reloaded the configuration")

    node.client().config_rewrite()

    assert "33" in config.read_text() and "77" not in config.read_text()


def test_sighup_during_startup_and_shutdown_does_not_kill(node, config):
    config.unlink()
    os.mkfifo(config)  # holds the node in its startup
    node.start()
    with config.open("w") as pipe:
        node.process.send_signal(signal.SIGHUP)
        pipe.write("[redis]\nslowlog-max-len = 10\n")
    wait_until(lambda: node.is_ready() or not node.is_running(), 30, "ready")
    assert slowlog_length(node) == 10

    node.process.terminate()
    wait_until(lambda: node.process.send_signal(signal.SIGHUP) or not node.is_running(), 30, "exit")
    assert node.process.returncode == 0


def test_start_reload_and_stop_are_reported(node, tmp_path_factory):
    manager = ServiceManager(node, str(tmp_path_factory.mktemp("n") / "socket"))
    node.start()

    *starting, ready = manager.until("READY")
    assert node.client().set("key", "value")
    assert ready == {"READY": "1", "STATUS": "ready"}
    assert starting[0]["STATUS"] == "opening the data directory"
    assert all(int(message["EXTEND_TIMEOUT_USEC"]) > 0 for message in starting)

    node.process.send_signal(signal.SIGHUP)
    assert int(manager.until("RELOADING")[-1]["MONOTONIC_USEC"]) > 0
    assert manager.receive()["READY"] == "1"

    node.process.terminate()
    assert manager.until("STOPPING")[-1]["STOPPING"] == "1"
    assert node.process.wait(timeout=30 * PATIENCE) == 0


def test_a_start_waits_for_catching_up_but_not_for_missing_nodes(tmp_path_factory, node):
    slow = {"SESHAT_SNAPSHOTS_SEND_BYTES_PER_SECOND_MAX": str(1 << 20),
            "SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0"}
    with Cluster(tmp_path_factory.mktemp("cluster"), environment=slow) as cluster:
        _, behind = leave_behind(cluster, values(1, 150, 100_000))  # 14 s to send
        catching_up = ServiceManager(behind)
        behind.start()
        node.members = f"1={node.internal_address},2=127.0.0.1:{free_ports(1)[0]}"
        alone = ServiceManager(node)
        node.start()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            caught_up = pool.submit(catching_up.until, "READY")
            assert alone.until("READY")[-1]["STATUS"].startswith("not ready: ")
            assert not node.is_ready()
            *waiting, ready = caught_up.result()

        assert any("fetching a snapshot" in message["STATUS"] for message in waiting)
        assert ready["STATUS"] == "ready"


def test_a_bad_setting_exits_with_2_and_its_text_stays_in_the_status(node, config):
    manager = ServiceManager(node)
    config.write_text('[redis]\nmaxmemory = "much"\n')
    assert exit_status(node) == 2
    assert "maxmemory" in node.log_tail()

    config.write_text('"x\\nREADY=1" = 1\n')
    assert exit_status(node) == 2
    assert not any("READY" in message for message in manager.until("STATUS", "READY=1"))


def test_a_port_in_use_exits_with_1(node):
    for port in (node.client_port, node.internal_port, node.internal_port + PEER_PORT_OFFSET,
                 node.admin_port):
        with socket.create_server(("127.0.0.1", port)):
            assert exit_status(node) == 1


def test_a_foreign_directory_exits_with_2_and_damaged_data_with_70(node):
    start(node)
    assert node.client().set("key", "value")
    assert node.stop() == 0

    node.id = 2
    assert exit_status(node) == 2
    node.id = 1
    manifest = max(pathlib.Path(node.directory, "rocksdb").glob("MANIFEST-*"))
    content = bytearray(manifest.read_bytes())
    content[20] ^= 0xFF
    manifest.write_bytes(content)
    assert exit_status(node) == 70
    assert "MANIFEST" in node.log_tail()


def test_a_drained_node_exits_with_2_also_when_it_is_started_again(cluster):
    drained = cluster.node(3)
    result = cluster.node(1).ask("node", "drain", 3)
    assert result.returncode == 0, result.stderr

    assert drained.process.wait(timeout=30 * PATIENCE) == 2
    assert exit_status(drained) == 2
    assert "was removed" in drained.log_tail()

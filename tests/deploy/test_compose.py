"""Runs the image alone, and the services of compose.yaml as docker-compose resolves them."""

import contextlib
import json
import pathlib
import shutil
import signal
import socket
import stat

import pytest
import redis
from containers import ROOT, Container, Host, Mount, image_config, named_volume, run, wait_for

NODES = ["node-1", "node-2", "node-3"]


@pytest.fixture(scope="module")
def services():
    resolved = run("docker-compose", "-f", ROOT / "compose.yaml", "config", "--format", "json")
    return json.loads(resolved.replace("$$", "$"))["services"]


def start(service, host, directory, name):
    config = image_config()
    command = (service.get("entrypoint") or config["Entrypoint"]) + (
        service.get("command") or config["Cmd"])
    mounts = [named_volume(directory / volume["source"], volume["target"], "read_only" in volume)
              for volume in service["volumes"]]
    return Container(host, command, service.get("environment", {}), mounts,
                     directory / f"{name}.log")


def is_healthy(container, service):
    kind, *command = service["healthcheck"]["test"]
    assert kind == "CMD"
    return container.execute(*command).returncode == 0


@contextlib.contextmanager
def up(services, directory):
    """Yields {name: (container, address)}. Each call gives the nodes new addresses."""
    with contextlib.ExitStack() as stack:
        hosts = {name: stack.enter_context(contextlib.closing(Host(directory)))
                 for name in services}
        for host in hosts.values():
            host.set_names({name: hosts[name].address for name in NODES})
        secrets = start(services["secrets"], hosts["secrets"], directory, "secrets")
        assert secrets.process.wait() == 0
        nodes = {}
        for name in NODES:
            nodes[name] = start(services[name], hosts[name], directory, name), hosts[name].address
            stack.callback(nodes[name][0].stop, 0)
        yield nodes


def wait_until_healthy(nodes, services):
    wait_for("the health checks",
             lambda: all(is_healthy(nodes[name][0], services[name]) for name in nodes))


def test_ports_are_published_on_loopback_and_advertised(services):
    for name in NODES:
        ports = {port["target"]: port for port in services[name]["ports"]}

        assert {port["host_ip"] for port in ports.values()} == {"127.0.0.1"}
        assert (services[name]["environment"]["SESHAT_ADVERTISE_CLIENT_ADDR"] ==
                f"127.0.0.1:{ports[6379]['published']}")


def test_three_nodes_keep_their_data_and_password_at_new_addresses(bridge, services, tmp_path):
    with up(services, tmp_path) as nodes:
        wait_until_healthy(nodes, services)
        first, address = nodes["node-1"]
        password = first.execute("cat", "/etc/seshat/secrets/password").stdout.strip()
        with pytest.raises(redis.AuthenticationError):
            redis.Redis(address).set("greeting", "anonymous")
        assert redis.Redis(address, password=password).set("greeting", "hello")
        wait_for("a healthy status", lambda: first.execute("seshat", "status").returncode == 0)
        assert [container.stop(30) for container, _ in nodes.values()] == [0, 0, 0]

    with up(services, tmp_path) as nodes:
        wait_until_healthy(nodes, services)
        for _, address in nodes.values():
            assert redis.Redis(address, password=password).get("greeting") == b"hello"
        for name in NODES[1:]:
            nodes[name][0].send(signal.SIGKILL)
        wait_for("a failed check", lambda: not is_healthy(nodes["node-1"][0], services["node-1"]))

    shutil.rmtree(tmp_path / "node-1")
    with up(services, tmp_path) as nodes:
        assert nodes.pop("node-1")[0].process.wait(60) != 0
        assert "already belongs to cluster" in (tmp_path / "node-1.log").read_text()
        wait_until_healthy(nodes, services)
        assert redis.Redis(nodes["node-2"][1], password=password).get("greeting") == b"hello"


@pytest.mark.parametrize("has_password", [False, True])
def test_the_image_alone_is_one_unprivileged_node(bridge, tmp_path, has_password):
    config = image_config()
    mounts = [named_volume(tmp_path / "volume", target) for target in config["Volumes"]]
    # What Kubernetes adds for a Service called seshat.
    env = {"SESHAT_PORT": "tcp://198.19.1.9:6379", "SESHAT_SERVICE_HOST": "198.19.1.9",
           "SESHAT_SERVICE_PORT": "6379", "SESHAT_PORT_6379_TCP": "tcp://198.19.1.9:6379"}
    if has_password:
        (tmp_path / "password").write_text("sesame\n")
        mounts.append(Mount(tmp_path / "password", "/run/password", True))
        env["SESHAT_PASSWORD_FILE"] = "/run/password"
    with contextlib.closing(Host(tmp_path)) as host:
        node = Container(host, config["Entrypoint"] + config["Cmd"], env, mounts, tmp_path / "log")
        wait_for("the node", lambda: node.execute("seshat", "status").returncode == 0)

        if has_password:
            assert redis.Redis(host.address, password="sesame").set("greeting", "hello")
        else:
            assert node.execute("redis-cli", "SET", "greeting", "hello").stdout == "OK\n"
            with socket.create_connection((host.address, 6379), 10) as remote:
                assert remote.recv(100).startswith(b"-DENIED")
        assert "Uid:\t10001\t10001" in pathlib.Path(f"/proc/{node.pid}/status").read_text()
        assert stat.S_IMODE((tmp_path / "volume/data").stat().st_mode) == 0o700
        assert node.stop(30) == 0

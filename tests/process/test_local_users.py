"""Without a cluster secret, a password also keeps out the other users of the machine."""

import os
import shutil
import subprocess
import tempfile

import pytest

from cluster import BINARY, PATIENCE, Cluster, Node, free_ports, wait_until

NOBODY = 65534


@pytest.fixture(scope="module")
def public():
    """A directory that the user nobody can use, with a copy of the binary."""
    if os.geteuid() != 0:
        pytest.skip("needs the right to change the user")
    with tempfile.TemporaryDirectory() as directory:
        os.chown(directory, NOBODY, NOBODY)
        shutil.copy(BINARY, f"{directory}/seshat")
        yield directory


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    (directory / "password").write_text("password")
    with Cluster(directory, 1, ["--password-file", str(directory / "password")]) as cluster:
        cluster.node(1).client(password="password").set("key", "private value")
        yield cluster.node(1)


def as_nobody(public, *command):
    return subprocess.run(command, user=NOBODY, cwd=public, capture_output=True, check=False,
                          timeout=30 * PATIENCE)


def ask_as_nobody(public, node, command):
    return as_nobody(public, "./seshat", *command.split(), "--addr", node.internal_address)


@pytest.mark.parametrize("command", ["export --to -", "backup --to backups", "snapshot create",
                                     "snapshot fetch --to fetched", "config set timeout 1",
                                     "top --big", "node add 2"])
def test_an_operator_command_needs_the_user_of_the_node(public, node, command):
    result = ask_as_nobody(public, node, command)

    assert result.returncode != 0 and b"sudo" in result.stderr
    assert b"private value" not in result.stdout


def test_the_user_of_the_node_needs_nothing_else_and_anyone_sees_the_status(public, node, tmp_path):
    assert node.ask("export", "--to", tmp_path / "dump.rdb").returncode == 0
    assert ask_as_nobody(public, node, "status").returncode == 0


@pytest.mark.parametrize("linger", ["", "client.shutdown(socket.SHUT_WR)"])
def test_a_post_needs_the_user_of_the_node(public, node, linger):
    script = f"""
import socket
client = socket.create_connection(("127.0.0.1", {node.admin_port}))
client.sendall(b"POST /snapshot HTTP/1.1\\r\\nHost: localhost\\r\\nX-Seshat: 1\\r\\n\\r\\n")
{linger}
print(client.recv(12))"""

    assert b"HTTP/1.1 403" in as_nobody(public, "/usr/bin/python3", "-c", script).stdout


def test_another_user_cannot_start_a_member(public, node):
    assert node.ask("node", "add", 2).returncode == 0
    stranger = Node(2, f"{public}/node-2", free_ports(3), None, join=node.internal_address)
    stranger.binary = f"{public}/seshat"
    stranger.command = ("setpriv", f"--reuid={NOBODY}")
    stranger.start()
    try:
        wait_until(lambda: "need a cluster_secret_file" in stranger.log_tail(), 5, "the refusal")
        assert not stranger.is_ready()
    finally:
        stranger.kill()
        node.ask("node", "remove", 2)


def test_operators_are_as_free_as_clients(public, tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        node = cluster.node(1)
        assert ask_as_nobody(public, node, "export --to -").returncode == 0

        node.client().execute_command("ACL", "SETUSER", "default", "resetkeys", "~public:*")

        assert ask_as_nobody(public, node, "export --to -").returncode != 0

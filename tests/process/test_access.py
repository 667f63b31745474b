"""Credentials belong to the cluster, and secrets and files stay private."""

import base64
import contextlib
import json
import os
import socket

import grpc
import pytest
import redis

from cluster import PATIENCE, Cluster, seshat, wait_until
from resp_connection import Connection
from snapshots import take
from test_backup import back_up, restore, succeeds

SHORT_WAIT = {"SESHAT_LIMITS_LEADER_WAIT_MS_MAX": "300"}


def first_line(node, command):
    """The first line of the reply on a new connection; None while the port is closed."""
    with contextlib.suppress(ConnectionRefusedError):
        with socket.create_connection((node.host, node.client_port), 15 * PATIENCE) as connection:
            connection.sendall(command.encode() + b"\r\n")
            return connection.makefile().readline().strip()
    return None


def verdict(node, command):
    """The first word of the first reply that is not a request to try again."""
    def ask():
        line = first_line(node, command)
        return line and not line.startswith("-CLUSTERDOWN") and line.split()[0]
    return wait_until(ask, 30, f"a reply to {command}")


def password_flags(directory, password):
    file = directory / f"password-{password}"
    file.write_text(password + "\n")
    return ["--password-file", str(file)]


def restart(node, flags):
    node.stop()
    node.extra = flags
    return node.start()


def join(cluster, node_id, flags):
    def add():  # a node is ready before its join is complete
        result = cluster.node(1).ask("node", "add", node_id)
        return "one change of members at a time" not in result.stderr and result
    added = wait_until(add, 30, "the end of the previous join")
    assert added.returncode == 0, added.stderr
    cluster.extra = flags
    return cluster.start_joining(node_id, cluster.node(1))


def grpc_put(node, login, request=b"\x0a\x04grpc\x12\x01v"):
    """Sets the key grpc, and returns the status code."""
    metadata = [("authorization", "Basic " + base64.b64encode(login).decode())]
    with grpc.insecure_channel(node.internal_address) as channel:
        put = channel.unary_unary("/seshat.v1.KeyValue/Put")
        return put.future(request, metadata=metadata, timeout=15 * PATIENCE).code()


def test_the_password_file_belongs_to_the_cluster(tmp_path):
    old, new = password_flags(tmp_path, "old"), password_flags(tmp_path, "new")
    with Cluster(tmp_path, 1, extra=old) as cluster:
        second = join(cluster, 2, [])
        assert verdict(second, "SET k v") == "-NOAUTH"
        assert verdict(second, "AUTH old") == "+OK"

        restart(cluster.node(1), new)
        cluster.wait_ready()
        assert verdict(second, "AUTH old") == "-WRONGPASS"

        third = join(cluster, 3, old)
        assert verdict(third, "AUTH old") == "-WRONGPASS"
        cluster.wait_ready()
        assert verdict(restart(third, old), "AUTH old") == "-WRONGPASS"
        wait_until(lambda: "password_file is ignored" in third.log_path.read_text(), 10, "warning")
        assert verdict(restart(cluster.node(1), []), "PING") == "-NOAUTH"
        assert [verdict(node, "AUTH new") for node in cluster.nodes] == ["+OK"] * 3


def test_a_password_file_applies_after_another_change_of_the_default_user(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        node = cluster.node(1)
        node.client().execute_command("ACL", "SETUSER", "default", "-flushall")

        restart(node, password_flags(tmp_path, "first"))
        assert verdict(node, "PING") == "-NOAUTH"
        restart(node, password_flags(tmp_path, "second"))
        assert [verdict(node, f"AUTH {each}") for each in ("first", "second")] == [
            "-WRONGPASS", "+OK"]
        with pytest.raises(redis.exceptions.NoPermissionError):
            node.client(password="second").flushall()


def test_a_password_file_does_not_undo_a_later_change_or_a_revocation(tmp_path):
    with Cluster(tmp_path, 1, password_flags(tmp_path, "first")) as cluster:
        node = cluster.node(1)
        earlier = password_flags(tmp_path, "earlier")
        client = node.client(password="first", single_connection_client=True)
        for password in ("revoked", "current"):
            client.execute_command("ACL", "SETUSER", "default", "resetpass", ">" + password)

        for flags in (earlier, password_flags(tmp_path, "revoked")):
            restart(node, flags)
            assert verdict(node, "AUTH current") == "+OK"


def test_a_restored_cluster_takes_the_password_of_a_later_rotation(tmp_path):
    with Cluster(tmp_path, 1, password_flags(tmp_path, "first")) as cluster:
        client = cluster.node(1).client(password="first")
        client.execute_command("ACL", "SETUSER", "default", "resetpass", ">second")
        folder = back_up(cluster.node(1), tmp_path / "backups")

    for name, works in [("third", "third"), ("first", "second")]:
        copy = Cluster(tmp_path / name, 1, password_flags(tmp_path, name))
        succeeds(restore(folder, copy.node(1)))
        with copy:
            assert [each for each in ("first", "second", "third")
                    if verdict(copy.node(1), f"AUTH {each}") == "+OK"] == [works]


def test_a_restore_does_not_bring_back_a_password_that_was_revoked_at_level_4(tmp_path):
    flags = password_flags(tmp_path, "leaked")
    with Cluster(tmp_path, 1, [*flags, "--feature-level-max", "4"]) as cluster:
        client = cluster.node(1).client(password="leaked")
        client.execute_command("ACL", "SETUSER", "default", "resetpass", ">fresh")
        node = restart(cluster.node(1), flags)
        wait_until(lambda: "password_file is ignored" in node.log_path.read_text(), 10, "level 5")
        folder = back_up(node, tmp_path / "backups")

    copy = Cluster(tmp_path / "copy", 1, flags)
    succeeds(restore(folder, copy.node(1)))
    with copy:
        assert [verdict(copy.node(1), f"AUTH {each}") for each in ("leaked", "fresh")] == [
            "-WRONGPASS", "+OK"]


def test_a_password_file_closes_an_opened_cluster_when_rewritten_or_after_a_restore(tmp_path):
    older = password_flags(tmp_path, "older")
    with Cluster(tmp_path, 1, password_flags(tmp_path, "first")) as cluster:
        node = cluster.node(1)
        node.client(password="first").config_set("requirepass", "")
        folder = back_up(node, tmp_path / "backups")

        assert verdict(restart(node, password_flags(tmp_path, "first")), "PING") == "-NOAUTH"

    copy = Cluster(tmp_path / "copy", 1, older)
    succeeds(restore(folder, copy.node(1)))
    with copy:
        assert verdict(copy.node(1), "PING") == "-NOAUTH"


def test_a_first_password_file_disconnects_the_clients_that_needed_none(tmp_path):
    with Cluster(tmp_path) as cluster, \
            contextlib.closing(Connection(cluster.node(2).client_port, 5 * PATIENCE)) as anonymous:
        anonymous.call("ACL", "SETUSER", "default", "-flushall")

        restart(cluster.node(1), password_flags(tmp_path, "first"))

        with pytest.raises(ConnectionError):
            anonymous.receive()


def test_an_administrator_can_log_in_to_end_a_pause(tmp_path):
    with Cluster(tmp_path, 1, password_flags(tmp_path, "secret")) as cluster:
        node = cluster.node(1)
        node.client(password="secret").client_pause(3_600_000)

        assert node.client(password="secret").client_unpause()


def test_without_a_quorum_only_recovery_mode_logs_in(tmp_path):
    flags = password_flags(tmp_path, "old")
    with Cluster(tmp_path, 2, extra=flags, environment=SHORT_WAIT) as cluster:
        node, other = cluster.nodes
        other.kill()
        wait_until(lambda: not node.is_ready(), 30, "the loss of the quorum")
        # A leader's lease may outlast its readiness.
        wait_until(lambda: first_line(node, "AUTH old").startswith("-CLUSTERDOWN"), 30, "a refusal")
        assert node.status()["node_id"] == 1

        node.environment["SESHAT_READ_MODE"] = "stale"
        assert verdict(restart(node, []), "GET k") == "-NOAUTH"
        assert verdict(node, "AUTH old") == "+OK"
        del node.environment["SESHAT_READ_MODE"]

        restart(node, [*password_flags(tmp_path, "rescue"), "--default-user-recovery"])
        assert verdict(node, "AUTH rescue") == "+OK"
        other.start()
        cluster.wait_ready()
        assert verdict(other, "AUTH rescue") == "-WRONGPASS"


def test_a_deleted_user_cannot_log_in_on_another_node(shared_cluster):
    leader = shared_cluster.leader()
    admin, follower = leader.client(), shared_cluster.others(leader)[0]
    for attempt in range(20):
        admin.execute_command("ACL", "SETUSER", "gone", "on", ">secret", "~*", "+@all")
        assert verdict(follower, "AUTH gone secret") == "+OK"
        admin.execute_command("ACL", "DELUSER", "gone")
        login = "HELLO 3 AUTH" if attempt % 2 else "AUTH"
        assert verdict(follower, f"{login} gone secret") == "-WRONGPASS"


def test_a_refused_grpc_call_writes_nothing(shared_cluster):
    first, second, *_ = shared_cluster.nodes
    admin = first.client()
    admin.execute_command("ACL", "SETUSER", "caller", "on", ">old", "~*", "+@all")
    assert grpc_put(second, b"caller:old") == grpc.StatusCode.OK
    assert admin.delete("grpc") == 1
    admin.execute_command("ACL", "SETUSER", "caller", "resetpass", ">new")

    assert grpc_put(second, b"caller:old") == grpc.StatusCode.UNAUTHENTICATED
    in_database_99 = b"\x0a\x04grpc\x20\x63"
    assert grpc_put(second, b"caller:new", in_database_99) == grpc.StatusCode.INVALID_ARGUMENT
    assert admin.get("grpc") is None


def test_a_large_request_may_follow_auth_in_a_pipeline(tmp_path):
    flags = password_flags(tmp_path, "old")
    with Cluster(tmp_path, 2, extra=flags) as cluster:
        for node in cluster.nodes:
            with contextlib.closing(Connection(node.client_port, 15 * PATIENCE)) as connection:
                commands = [("AUTH", "old"), ("SET", "k", "x" * 100_000), ("STRLEN", "k")]
                assert connection.pipeline(commands)[2] == 100_000


def test_an_idempotency_id_belongs_to_its_user(shared_cluster):
    first, second, third, *_ = shared_cluster.nodes
    first.client().execute_command("ACL", "SETUSER", "guest", "on", ">pw", "~guest", "+@all")
    owned = first.client().execute_command("CLIENT", "IDEMPOTENCY", "BEGIN")

    def increment(client, key):
        pipeline = client.pipeline(transaction=False)
        return pipeline.execute_command("CLIENT", "IDEMPOTENCY", owned, 1).incr(key).execute()[1]

    with pytest.raises(redis.ResponseError, match="unknown idempotency id"):
        increment(first.client(username="guest", password="pw"), "guest")
    assert [increment(node.client(), "owned") for node in (second, third)] == [1, 1]
    assert first.client().get("owned") == b"1"


@pytest.mark.parametrize("command", ["BLPOP jobs 0", "MONITOR"])
def test_a_client_stops_receiving_when_its_permission_is_revoked(shared_cluster, command):
    node = shared_cluster.node(2)
    admin, name = node.client(), command.split()[0].lower()
    admin.execute_command("ACL", "SETUSER", name, "on", ">pw", "~*", "+@all")

    def is_connected():
        return any((each["user"], each["cmd"]) == (name, name) for each in admin.client_list())

    with socket.create_connection((node.host, node.client_port)) as connection:
        connection.sendall(f"AUTH {name} pw\r\n{command}\r\n".encode())
        wait_until(is_connected, 10, "the command has begun")
        admin.execute_command("ACL", "SETUSER", name, "-get")
        assert is_connected()
        admin.execute_command("ACL", "SETUSER", name, f"-{name}")
        wait_until(lambda: not is_connected(), 3, "the connection is closed")


def test_no_secret_is_shown(shared_cluster):
    node = shared_cluster.node(3)
    admin = node.client()
    admin.config_set("slowlog-log-slower-than", 0)
    commands = [
        "CONFIG SET masterauth 7654321", "CONFIG SET hz 10 MasterUser 7654321",
        "CONFIG SET tls-key-file-pass 7654321", "CONFIG SET requirepass 7654321 hz x",
        "AUTH nobody 7654321", "HELLO 2 SETNAME auth AUTH nobody 7654321",
        "ACL SETUSER shown >7654321", "ACL DRYRUN default AUTH 7654321",
        "COMMAND GETKEYS MIGRATE h 1 k 0 0 AUTH 7654321", "CLIENT IDEMPOTENCY 7654321 1",
    ]
    with admin.monitor() as monitor:
        shown = [first_line(node, command) for command in [*commands, "ECHO end"]]
        shown += iter(lambda: monitor.next_command()["command"], "ECHO end")
    slow = [entry["command"] for entry in admin.slowlog_get(100)]
    shown += [*slow, admin.execute_command("ACL", "LOG"), node.log_path.read_text()]

    assert [each for each in shown if "7654321" in str(each)] == []
    assert b"CONFIG SET masterauth (redacted)" in slow


def test_data_and_backups_are_private_and_keep_the_password(tmp_path, request):
    umask = os.umask(0o022)
    request.addfinalizer(lambda: os.umask(umask))
    with Cluster(tmp_path, 1, extra=password_flags(tmp_path, "old")) as cluster:
        node = cluster.node(1)
        node.directory.chmod(0o755)
        cluster.wait_ready([restart(node, [])])
        take(node)
        assert node.ask("snapshot", "fetch", "--to", tmp_path / "fetched").returncode == 0
        backup = json.loads(node.ask("backup", "--to", tmp_path / "backups", "--json").stdout)

    for password, flags in [("old", []), ("new", password_flags(tmp_path, "new"))]:
        restored = Cluster(tmp_path / password, 1, extra=flags)
        node = restored.node(1)
        result = seshat("snapshot", "restore", "--from", backup["folder"], "--node-id", 1,
                        "--data-dir", node.directory, "--initial-members", node.members)
        assert result.returncode == 0, result.stderr
        for name in ("node-1", "fetched", "backups", password):
            paths = [tmp_path / name, *(tmp_path / name).rglob("*")]
            assert [path for path in paths if path.stat().st_mode & 0o077] == []
        with restored:
            assert verdict(node, f"AUTH {password}") == "+OK"


def test_a_password_file_with_a_byte_order_mark_works_typed_or_read(tmp_path):
    file = tmp_path / "password"
    file.write_bytes("sésame\r\n".encode("utf-8-sig"))
    with Cluster(tmp_path, 1, extra=["--password-file", str(file)]) as cluster:
        for password in ("sésame", file.read_bytes().rstrip()):
            assert cluster.node(1).client(password=password).ping()


def test_a_password_in_the_environment_does_not_start_an_open_node(tmp_path):
    node = Cluster(tmp_path, 1, environment={"SESHAT_PASSWORD": "sesame"}).node(1).start()
    wait_until(lambda: not node.is_running() or node.is_ready(), 30, "the end of the start")

    assert node.stop() == 2
    assert "SESHAT_PASSWORD_FILE" in node.log_tail()
    assert "sesame" not in node.log_tail()

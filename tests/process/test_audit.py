"""The audit log: one line for each action, at any log level, without secrets."""

import base64
import contextlib
import hashlib
import json
import os
import signal

import grpc
import pytest

from cluster import PATIENCE, Cluster, run, seshat, wait_until
from public_names import request
from resp_connection import Connection, encode

PLANTED = "planted-" + "s" * 32
HASH = hashlib.sha256(PLANTED.encode()).hexdigest()
OPERATOR, ANONYMOUS, UNKNOWN = "(cluster operator)", "(not authenticated)", "(unknown user)"


def audit_lines(node, started=False):
    events = [json.loads(line) for line in node.log_path.read_text().split("\n")[:-1]]
    return [{"action": event["message"], **event["fields"]}
            for event in events if event["target"] == "audit"
            and (event["fields"]["outcome"] == "started") == started]


@contextlib.contextmanager
def audited(nodes, *expected):
    """The block adds exactly these lines to all logs: (user, via, action, object, outcome)."""
    seen = [len(audit_lines(node)) for node in nodes]

    def added():
        return [line for node, count in zip(nodes, seen, strict=True)
                for line in audit_lines(node)[count:]]

    yield
    wait_until(lambda: len(added()) >= len(expected), 20, f"more lines than {added()}")
    assert [(line["user"], line["via"], line["action"], line["object"], line["outcome"])
            for line in added()] == list(expected)
    assert all(line["address"].startswith(("127.0.0.1:", "pid ")) for line in added())
    for node in nodes:
        assert PLANTED not in node.log_path.read_text()
        assert HASH not in node.log_path.read_text()


def send(node, *commands):
    with contextlib.closing(Connection(node.client_port, 30 * PATIENCE)) as connection:
        return connection.pipeline([command.split(" ") for command in commands])


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("audit")
    (directory / "secret").write_text(PLANTED)
    extra = ["--log-level", "error", "--cluster-secret-file", str(directory / "secret")]
    with Cluster(directory, extra=extra, shards=2) as cluster:
        send(cluster.node(1), f"ACL SETUSER bob on >{PLANTED} ~* +@all -flushall")
        yield cluster.nodes


@pytest.fixture
def node(tmp_path):
    (tmp_path / "seshat.toml").touch()
    with Cluster(tmp_path, count=1, extra=["--config", str(tmp_path / "seshat.toml")]) as cluster:
        yield cluster.node(1)


def test_failed_logins_name_only_users_that_exist(nodes):
    basic = "Basic " + base64.b64encode(f"{PLANTED}:bob".encode()).decode()
    with audited(nodes,
                 ("bob", "resp", "auth", "", "denied"),
                 (UNKNOWN, "resp", "hello", "", "denied"),
                 (UNKNOWN, "console", "auth", "", "denied"),
                 (UNKNOWN, "grpc", "auth", "", "denied")):
        send(nodes[0], f"AUTH bob {PLANTED}x", f"HELLO 2 AUTH {PLANTED} bob", f"AUTH bob {PLANTED}")
        request(nodes[0], "GET", "/console/clients", {"X-Seshat": "1", "Authorization": basic})
        with (grpc.insecure_channel(nodes[0].internal_address) as channel,
              pytest.raises(grpc.RpcError)):
            channel.unary_unary("/seshat.v1.KeyValue/Get")(
                b"", metadata=[("authorization", basic)], timeout=30 * PATIENCE)


def test_changes_of_users_and_settings_show_no_values(node):
    changes = {
        f"acl setuser eve on >{PLANTED} #{HASH} ~{PLANTED} (+get ~{PLANTED})":
            ("eve on >... #... ~... (... ~...", "ok"),
        f"acl setuser eve {PLANTED}": ("eve", "failed"),
        f"acl setuser {PLANTED} eve": (UNKNOWN, "failed"),
        f"acl setuser >{PLANTED}": (UNKNOWN, "ok"),
        'acl setuser "}\x1b[2J,outcome=denied': (r'"}\x1b[2J,outcome\x3ddenied', "ok"),
        f"acl deluser eve {PLANTED}": (f"eve {UNKNOWN}", "ok"),
        f"config set {PLANTED} requirepass": ("", "failed"),
        f"config set timeout {PLANTED}": ("timeout", "failed"),
        "config set notify-keyspace-events Ex": ("notify-keyspace-events", "ok"),
        "config rewrite": ("", "ok"),
        f"config set requirepass {PLANTED} timeout 0": ("requirepass timeout", "ok"),
    }
    for command, result in changes.items():
        with audited([node], ("default", "resp", " ".join(command.split()[:2]), *result)):
            send(node, command)
    with audited([node], (ANONYMOUS, "resp", "flushall", "", "denied")):
        send(node, "FLUSHALL")


def test_a_flush_of_several_shards_leaves_one_line_through_any_node(nodes):
    for each in nodes:
        with audited(nodes,
                     ("default", "resp", "flushall", "", "ok"),
                     ("bob", "resp", "flushall", "", "denied"),
                     ("bob", "multi", "swapdb", "databases 0 and 1", "ok"),
                     ("bob", "resp", "script flush", "", "ok"),
                     ("bob", "resp", "function flush", "", "ok")):
            send(each, "FLUSHALL", f"AUTH bob {PLANTED}", "FLUSHALL", "MULTI",
                 f"SET {PLANTED} {PLANTED}", "SWAPDB 0 1", "EXEC", "SCRIPT FLUSH", "FUNCTION FLUSH")
        with audited(nodes,
                     ("bob", "script", "flushall", "", "denied"),
                     ("bob", "script", "flushdb", "database 0", "ok")):
            send(each, f"AUTH bob {PLANTED}",
                 "EVAL redis.pcall('flushall');redis.call('flushdb') 0")


def test_a_flushing_script_that_loses_its_quorum_leaves_a_line(tmp_path):
    with Cluster(tmp_path, count=2) as cluster:
        leader = cluster.leader()
        [follower] = cluster.others(leader)
        with contextlib.closing(Connection(follower.client_port, 60 * PATIENCE)) as connection:
            script = "redis.call('flushall') redis.log(3, 'has flushed') while true do end"
            connection.exchange(encode(["EVAL", script, 0]), 0)
            wait_until(lambda: "has flushed" in leader.log_tail(), 30, "the script")

            with audited([follower], ("default", "script", "eval", "unreported calls", "unknown")):
                leader.kill()
                assert connection.receive().text.startswith("UNKNOWN")


def test_each_export_leaves_one_line(nodes, tmp_path):
    with audited(nodes, ("default", "resp", "sync", "", "ok")):
        run(["redis-cli", "-p", str(nodes[0].client_port), "--rdb", tmp_path / "sync.rdb"])
    for action, command in [("Export", ["export", "--to", tmp_path / "export.rdb"]),
                            ("BeginBackup", ["backup", "--to", tmp_path / "backup"]),
                            ("diagnose", ["diagnose", "--to", tmp_path / "report.tar.gz"]),
                            ("TakeSnapshot", ["snapshot", "create"])]:
        with audited(nodes, (OPERATOR, "grpc", action, "", "ok")):
            nodes[0].ask(*command).check_returncode()


def test_fetching_a_snapshot_leaves_one_line(node, tmp_path):
    node.ask("snapshot", "create").check_returncode()
    with audited([node], (OPERATOR, "grpc", "ReadSnapshot", "", "ok")):
        node.ask("snapshot", "fetch", "--to", tmp_path / "fetched").check_returncode()


def test_a_cluster_setting_leaves_one_line_without_its_value(nodes):
    with audited(nodes,
                 (OPERATOR, "grpc", "SetSetting", "name slowlog-max-len", "ok"),
                 (OPERATOR, "grpc", "SetSetting", "name requirepass", "failed"),
                 (OPERATOR, "grpc", "SetSetting", "name timeout", "failed"),
                 (OPERATOR, "grpc", "SetSetting", "", "failed")):
        nodes[1].ask("config", "set", "slowlog-max-len", 77)
        nodes[1].ask("config", "get", "slowlog-max-len")
        nodes[1].ask("config", "set", "requirepass", PLANTED)
        nodes[1].ask("config", "set", "timeout", PLANTED)
        nodes[1].ask("config", "set", PLANTED, "requirepass")


def test_refused_actions_show_their_valid_arguments(node):
    send(node, "ACL SETUSER app on nopass")
    with audited([node],
                 ("app", "resp", "acl setuser", "eve on >... +@all", "denied"),
                 ("app", "resp", "swapdb", "databases 0 and 1", "denied"),
                 ("app", "resp", "migrate", f"127.0.0.1:{node.client_port}", "denied"),
                 ("app", "resp", "migrate", "", "denied"),
                 (OPERATOR, "grpc", "SplitShard", "shard_id 9, slots 0-9", "failed")):
        send(node, "AUTH app any", f"ACL SETUSER eve on >{PLANTED} +@all", "SWAPDB 0 1",
             f"MIGRATE 127.0.0.1 {node.client_port} {PLANTED} 0 9",
             f"MIGRATE {PLANTED} {PLANTED} k 0 9")
        node.ask("shard", "split", 9, "--slots", "0-9")


def test_a_transfer_through_a_follower_leaves_only_the_leaders_line(nodes):
    follower = next(each for each in nodes if each.group("system")["role"] != "leader")

    follower.ask("leader", "transfer", "--group", "system")

    lines = [line for each in nodes for line in audit_lines(each)]
    assert [line["object"] for line in lines
            if line["action"] == "TransferLeadership"] == ["group system"]


def test_callers_without_the_cluster_secret_are_denied(nodes):
    with audited(nodes,
                 (ANONYMOUS, "grpc", "Status", "", "denied"),
                 (ANONYMOUS, "http", "POST /node/remove", "node 2", "denied")):
        nodes[0].ask("status")
        seshat("status", "--addr", nodes[0].internal_address)
        request(nodes[0], "POST", f"/node/remove?node=2&by={PLANTED}")


def test_operator_commands_show_their_numbers(node):
    with audited([node],
                 (OPERATOR, "grpc", "AddMember", "node_id 7", "ok"),
                 (OPERATOR, "http", "POST /node/remove", "node 7", "ok"),
                 (OPERATOR, "http", "POST /node/remove", "node 99", "failed"),
                 ("default", "resp", "cluster failover", "", "failed")):
        node.ask("node", "add", 7)
        request(node, "POST", "/node/remove?node=7")
        request(node, "POST", "/node/remove?node=99")
        send(node, "CLUSTER FAILOVER")
    with audited([node], ("default", "resp", "shutdown", "", "ok")):
        node.client().shutdown()
        node.process.wait(timeout=30 * PATIENCE)


@pytest.mark.parametrize("commands", [["FLUSHALL"], ["MULTI", "FLUSHALL", "EXEC"],
                                      ["EVAL redis.call('FLUSHALL') 0"]])
def test_a_flush_is_audited_before_it_can_commit(tmp_path, commands):
    with Cluster(tmp_path) as cluster:
        leader = cluster.leader()
        with contextlib.closing(Connection(leader.client_port, 30 * PATIENCE)) as connection:
            assert connection.call("SET", "key", "value") == b"OK"
            for node in cluster.others(leader):
                node.pause()
            connection.exchange(b"".join(encode(each.split()) for each in commands), 0)

            started = wait_until(lambda: audit_lines(leader, started=True), 2, "a line")

            assert [line["action"] for line in started] == ["flushall"]
            assert "ok" not in [line["outcome"] for line in audit_lines(leader)]


def test_an_operator_is_audited_before_a_change_and_a_stranger_only_after(nodes):
    node = nodes[0]
    before = len(audit_lines(node, started=True))

    seshat("node", "remove", 98, "--addr", node.internal_address)
    node.ask("node", "remove", 99)

    assert [(line["action"], line["object"]) for line in audit_lines(node, started=True)[before:]
            ] == [("RemoveMember", "node_id 99")]


def test_the_console_keeps_the_events_of_a_node_that_restarts(node):
    send(node, "FLUSHALL")
    node.stop()
    node.start()
    wait_until(node.is_ready, 30, "the restart")

    assert "flushall ok" in request(node, "GET", "/console/audit")[1]


def test_signals_name_their_sender(node, tmp_path):
    sender = f"uid {os.getuid()}"
    for text, outcome in [("[redis]\ntimeout = 5", "ok"), ("[redis", "failed")]:
        (tmp_path / "seshat.toml").write_text(text)
        with audited([node], (sender, "signal", "reload", "", outcome)):
            node.process.send_signal(signal.SIGHUP)
    with audited([node], (sender, "signal", "shutdown", "", "ok")):
        node.stop()


def test_failures_are_counted_and_successes_are_all_written(node):
    def counts(action):
        return [line["count"] for line in audit_lines(node) if line["action"] == action]

    send(node, *["AUTH eve wrong"] * 300, *["FLUSHALL"] * 300)
    wait_until(lambda: sum(counts("auth")) == 300, 30, "the count on an idle node")
    send(node, *["AUTH eve wrong"] * 300)
    node.stop()

    assert sum(counts("auth")) == 600
    assert len(counts("auth")) < 60
    assert counts("flushall") == [1] * 300


def test_changed_credential_files_are_audited(tmp_path):
    secret, password = tmp_path / "secret", tmp_path / "password"
    secret.write_text(PLANTED)
    password.write_text(PLANTED)
    extra = ["--cluster-secret-file", str(secret), "--password-file", str(password)]
    with Cluster(tmp_path, count=1, extra=extra) as cluster:
        node = cluster.node(1)

        def reloads():
            return [(line["object"], line["outcome"])
                    for line in audit_lines(node) if line["via"] == "file"]

        for file in secret, password:
            file.write_text(PLANTED + "2")
        wait_until(reloads, 10, "the new secret")
        node.stop()
        node.start()
        cluster.wait_ready()

        assert reloads() == [("secrets", "ok"), ("password_file", "ok")]
        assert PLANTED not in node.log_path.read_text()


def test_the_timeline_has_each_move_and_change_of_members_once(node):
    def texts():
        events = json.loads(request(node, "GET", "/console/events")[1])["events"]
        return sorted(event["text"] for event in events if event["kind"] != "election")

    for command in ["shard split 1 --slots 0-9", "node add 7"]:
        node.ask(*command.split()).check_returncode()
    wait_until(lambda: len(texts()) >= 3, 20, "three events")

    assert texts() == ["move from shard 1 to shard 2 finished: slots 0-9",
                       "move from shard 1 to shard 2 started: slots 0-9", "node 7 was added"]

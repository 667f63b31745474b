"""The admin port's connections, and the data that it serves to the console."""

import contextlib
import http.client
import json
import socket

import pytest

from cluster import Cluster, Node, wait_until
from console_client import get

LISTS = ["/console/slowlog", "/console/clients"]


@pytest.fixture
def node(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        yield cluster.node(1)


def statuses(node, login=None, headers=()):
    return [get(node, path, login, headers)[0] for path in LISTS]


def test_the_admin_port_takes_ipv6(tmp_path):
    class Ipv6Node(Node):
        admin_address = property(lambda self: f"[::1]:{self.admin_port}")

    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("needs IPv6 on loopback")
    cluster = Cluster(tmp_path, count=1)
    node = cluster.node(1)
    node.__class__ = Ipv6Node
    with cluster:
        assert node.admin("/metrics")[0] == 200
        assert statuses(node) == [200, 200]


def test_idle_and_stalled_connections_do_not_delay_a_probe(node):
    with contextlib.ExitStack() as stack:
        for number in range(400):
            waiting = stack.enter_context(socket.create_connection((node.host, node.admin_port)))
            waiting.sendall(b"GET /live HT" * (number % 2))

        # Less than the 5 s after which the node closes them.
        probe = http.client.HTTPConnection(node.admin_address, timeout=4)
        stack.callback(probe.close)
        probe.request("GET", "/live")
        assert probe.getresponse().status == 200


def test_without_a_password_the_lists_are_only_for_local_callers(node):
    assert statuses(node) == [200, 200]
    for headers in [{"Host": "rebound.example"}, {"X-Forwarded-For": "192.0.2.1"}]:
        assert statuses(node, None, headers) == [401, 401]
        assert statuses(node, ("default", "any"), headers) == [403, 403]
    for headers in [{"X-Seshat": None}, {"Sec-Fetch-Site": "cross-site"}]:
        assert statuses(node, None, headers) == [403, 403]


def test_without_protected_mode_a_remote_caller_still_needs_a_password(tmp_path):
    with Cluster(tmp_path, count=1, extra=["--protected-mode", "no"]) as cluster:
        node, remote = cluster.node(1), {"Host": "seshat.example"}
        node.client().execute_command("ACL", "SETUSER", "ops", "on", ">secret", "+@admin")

        assert statuses(node, None, remote) == [401, 401]
        assert statuses(node, ("default", "any"), remote) == [401, 401]
        assert statuses(node, ("ops", "secret"), remote) == [200, 200]


def test_each_list_needs_the_right_to_its_command(node):
    call = node.client().execute_command
    login = ("team:ops%é", "pass:wörd")
    call("ACL", "SETUSER", login[0], "on", ">" + login[1], "+slowlog|get")
    call("ACL", "SETUSER", "default", ">admin-secret")
    call("AUTH", "admin-secret")
    call("CONFIG", "SET", "slowlog-log-slower-than", 0)

    assert statuses(node) == [401, 401]
    assert statuses(node, (login[0], "wrong")) == [401, 401]
    assert statuses(node, login) == [200, 403]
    call("ACL", "SETUSER", login[0], "-slowlog|get", "+client|list")
    assert statuses(node, login) == [403, 200]
    call("ACL", "SETUSER", login[0], "off")
    assert statuses(node, login) == [401, 401]

    status, slow_log = get(node, LISTS[0], ("default", "admin-secret"))
    assert status == 200 and slow_log["entries"]
    for text in [json.dumps(slow_log, ensure_ascii=False), node.log_path.read_text()]:
        assert login[1] not in text and "admin-secret" not in text


def test_binary_keys_are_escaped_and_many_clients_are_counted(node):
    client = node.client()
    client.config_set("slowlog-log-slower-than", 0)
    client.get(b"\xff\xc3(\x00\n\\" + "é\u202e<b>".encode() + b"\xe2\x82")
    assert statuses(node) == [200, 200]  # these commands must not enter the slow log
    newest = get(node, LISTS[0])[1]["entries"][0]
    assert newest["arguments"] == ["GET", r"\xff\xc3(\x00\n\\é\u202e<b>\xe2\x82"]

    with contextlib.ExitStack() as stack:
        for _ in range(250):
            stack.enter_context(socket.create_connection((node.host, node.client_port)))
        wait_until(lambda: get(node, LISTS[1])[1]["count"] == 251, 10, "all clients counted")
        assert len(get(node, LISTS[1])[1]["clients"]) == 200


def test_activity_has_the_requests_and_the_last_backup(node, tmp_path):
    client = node.client()
    client.mset({f"key:{number}": "value" for number in range(100)})
    client.zadd("sorted", {str(number): number for number in range(1000)})
    assert get(node, "/console/activity")[1]["backup"] is None

    assert node.ask("backup", "--to", tmp_path / "backup").returncode == 0

    backup = get(node, "/console/activity")[1]["backup"]
    assert not backup["is_open"] and backup["bytes"] > 0
    assert [(group["keys"], group["is_complete"]) for group in backup["groups"]] == \
        [(0, True), (101, True)]

    def has_sampled_writes():
        client.set("key", "value")
        series = get(node, "/console/activity")[1]["series"]
        return any(series.get("writes", [])) and any(series["write_p99_ms"])
    wait_until(has_sampled_writes, 10, "a sample with writes")


def test_every_route_with_users_data_needs_a_login(node):
    paths = [f"/console/{route}" for route in
             ["cluster-slowlog", "audit", "top", "bigkeys?start=1", "keys", "key?key=k"]]

    def answers(login=None, headers=()):
        return {get(node, path, login, headers)[0] for path in paths}

    node.client().set("k", "v")
    assert answers() == {200}
    assert answers(None, {"X-Forwarded-For": "192.0.2.1"}) == {401}
    assert answers(None, {"X-Seshat": None}) == {403}
    node.client().execute_command("ACL", "SETUSER", "default", ">secret")
    assert answers() == answers(("default", "wrong")) == {401}
    assert answers(("default", "secret")) == {200}

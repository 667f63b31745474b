"""SESHAT.ATOMIC: a transaction is applied whole or not at all."""

import contextlib

import pytest

from cluster import PATIENCE, Cluster
from resp_connection import Connection, ErrorReply


@pytest.fixture(scope="module", params=[1, 2])
def node(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("atomic"), count=1, shards=request.param) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def client(node):
    with contextlib.closing(Connection(node.client_port, 15 * PATIENCE)) as connection:
        connection.pipeline([["FLUSHALL"], ["SET", "a", "old"]])
        yield connection


def queue(client, *lines, begin="SESHAT.ATOMIC"):
    replies = client.pipeline([line.split() for line in ("MULTI", begin, *lines)])
    assert set(replies[1:]) == {b"QUEUED"}


@pytest.mark.parametrize("change", ["MSET a 1 b 2", "FLUSHALL", "SWAPDB 0 1", "SESHAT.EXPIRY HOLD",
                                    "EVAL redis.call('set','b',2) 0"])
def test_an_error_undoes_earlier_commands(client, change):
    queue(client, change, "RENAME missing a")

    assert "command 2 failed" in client.call("EXEC").text
    assert client.call("MGET", "a", "b") == [b"old", None]
    assert client.call("SESHAT.EXPIRY", "STATUS") == b"active"


@pytest.mark.parametrize("line", ["SET a 1 NX", "MSETNX c 1 a 1", "RENAMENX b a", "EXISTS c a"])
def test_with_nx_an_existing_key_undoes_the_transaction(client, line):
    for option, error in ("nx", "command 2 failed: BUSYKEY"), ("xn", "syntax error"):
        queue(client, "SET b 1", line, begin=f"SESHAT.ATOMIC {option}")
        assert error in client.call("EXEC").text
        assert client.call("MGET", "a", "b") == [b"old", None]

    queue(client, "DEL a", "SET b 1", line, begin="SESHAT.ATOMIC NX")
    assert client.call("EXEC") == [b"OK"] * 4


@pytest.mark.parametrize("rule", ["-incr", "-seshat.atomic"])
def test_a_denied_command_discards_the_transaction(node, client, rule):
    client.call("ACL", "SETUSER", "app", "reset", "on", "nopass", "~*", "+@all")
    client.call("AUTH", "app", "any")
    queue(client, "SET a new", "INCR b")
    node.client().execute_command("ACL", "SETUSER", "app", rule)

    reply = client.call("EXEC")

    assert isinstance(reply, ErrorReply), reply
    assert reply.text.startswith("EXECABORT Transaction discarded because of: NOPERM")
    assert client.call("MGET", "a", "b") == [b"old", None]

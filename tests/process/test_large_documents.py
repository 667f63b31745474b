"""A JSON document that Seshat has stored can be restored, and an export names one that Redis
cannot load."""

import pytest
import redis

from cluster import Cluster, seshat
from test_backup import back_up, succeeds

# Each character is stored in one byte, and has six in the text.
PIECE = '"' + "\\u0001" * (2 << 20) + '"'


@pytest.fixture
def node(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        yield cluster.node(1)


def test_a_document_whose_text_exceeds_a_request_is_restored(node, tmp_path):
    call = node.client().execute_command
    call("JSON.SET", "doc", "$", "[]")
    for _ in range(6):
        call("JSON.ARRAPPEND", "doc", "$", PIECE)
    call("EXPIRE", "doc", 1000)
    backup = back_up(node, tmp_path / "backups")
    call("FLUSHALL")

    succeeds(seshat("restore", "--from", backup, "--work-dir", tmp_path / "work",
                    "--to", f"redis://{node.host}:{node.client_port}"))

    assert call("JSON.STRLEN", "doc", "$[*]") == [2 << 20] * 6
    assert call("JSON.GET", "doc", "[5]") == PIECE.encode()
    assert call("KEYS", "*") == [b"doc"] and call("TTL", "doc") > 0


def test_a_string_becomes_a_document_only_if_it_is_json(node):
    call = node.client().execute_command
    call("MSET", "good", '{"a": [1]}', "bad", "{")
    call("EXPIRE", "good", 1000)

    assert call("SESHAT.TOJSON", "good") == b"OK"

    assert call("JSON.GET", "good") == b'{"a":[1]}' and call("TTL", "good") > 0
    for key, error in [("bad", "line 1"), ("good", "WRONGTYPE"), ("absent", "no such key")]:
        with pytest.raises(redis.ResponseError, match=error):
            call("SESHAT.TOJSON", key)
    assert call("GET", "bad") == b"{"


def test_an_export_names_a_document_that_is_too_deep_for_redis(node, tmp_path):
    call = node.client().execute_command
    call("JSON.SET", "fits", "$", "[" * 127 + "]" * 127)
    succeeds(node.ask("export", "--to", tmp_path / "good.rdb"))
    call("JSON.SET", "deep", "$", "[" * 128 + "]" * 128)

    result = node.ask("export", "--to", tmp_path / "bad.rdb")

    assert result.returncode == 1 and '"deep"' in result.stderr and "127" in result.stderr
    assert not (tmp_path / "bad.rdb").exists()

"""JSON documents in imports, exports, backups and the archive.

No packaged Redis has the JSON module, so the files are built here.
"""

import json
import struct

import pytest

from cluster import Cluster
from redis_content import FAR_MS, run_all
from resp_connection import encode
from test_archive_restore import archived_moment, archiving, restore_keys
from test_backup import back_up, succeeds
from test_import import run_import, url_of

LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
ARGUMENT_BYTES = 1 << 20
SMALL = '{"z":1,"a":[2.0,"é\\n",null,18446744073709551615]}'.encode()
LARGE = b'["%b","%b"]' % (b"x" * ARGUMENT_BYTES, b"y" * 1000)


def string(data):
    return b"\x80" + len(data).to_bytes(4, "big") + data


def module_id(name, version):
    number = sum(LETTERS.index(letter) << 58 - 6 * i for i, letter in enumerate(name))
    return b"\x81" + (number | version).to_bytes(8, "big")


def record(key, data, version=3, module="ReJSON-RL"):
    return b"\7" + string(key.encode()) + module_id(module, version) + b"\5" + string(data) + b"\0"


def rdb(*records):
    search_indexes = b"\xf7" + module_id("scdtype00", 25) + b"\2\1\2\0\0"
    with open("dump.rdb", "wb") as file:
        file.write(b"REDIS0012" + search_indexes + b"".join(records) + b"\xff" + bytes(8))
    return file.name


def aof(*lines):
    with open("commands.aof", "wb") as file:
        file.writelines(encode(line.split() if isinstance(line, str) else line) for line in lines)
    return file.name


def documents(node):
    client = node.client()
    return {key.decode(): client.execute_command("JSON.GET", key)
            for key in client.scan_iter(_type="ReJSON-RL")}


@pytest.fixture(scope="module")
def archived(tmp_path_factory):
    directory = tmp_path_factory.mktemp("target")
    environment = archiving(directory / "archive",
                            SESHAT_LIMITS_VALUE_BYTES_MAX=str(ARGUMENT_BYTES))
    with Cluster(directory, 1, shards=2, environment=environment) as cluster:
        yield cluster.node(1)


@pytest.fixture
def target(archived, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    archived.client().flushall()
    return archived


def test_documents_come_back_from_an_export_a_backup_and_the_archive(target, tmp_path):
    archive = target.directory.parent / "archive"
    archived_moment(target, archive)
    file = rdb(record("a", SMALL), b"\xfc" + struct.pack("<q", FAR_MS), record("b", LARGE))
    assert "can take 2 keys" in run_import(file, target, "--dry-run")
    run_import(file, target)
    assert '"b" exists' in run_import(file, target, status=1)
    run_import(file, target, "--replace")
    run_import(file, target, "--verify")
    succeeds(target.ask("export", "--to", "export.rdb"))
    assert module_id("ReJSON-RL", 3) in (tmp_path / "export.rdb").read_bytes()
    backup = back_up(target, tmp_path / "backups")
    moment = archived_moment(target, archive)

    for bring_back in (lambda: run_import("export.rdb", target),
                       lambda: succeeds(restore_keys(backup, target)),
                       lambda: succeeds(restore_keys(archive, target, "--at", moment))):
        target.client().flushall()
        bring_back()
        assert documents(target) == {"a": SMALL, "b": LARGE}
        assert run_all(target.client(), ["PEXPIRETIME a", "PEXPIRETIME b"]) == [-1, FAR_MS]


def test_a_server_is_scanned_with_and_without_dump(target, tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        source = cluster.node(1)
        run_all(source.client(), [("JSON.SET", "a", "$", SMALL), ("JSON.SET", "b", "$", LARGE),
                                  "ACL SETUSER ann on >word ~* +@all -dump"])
        for url in url_of(source), url_of(source).replace("//", "//ann:word@"):
            target.client().flushall()
            run_import(url, target, "--scan")
            assert documents(target) == documents(source)


def test_the_cbor_of_redis_8_8_keeps_exact_values(target):
    def typed(tag, form, *numbers):
        data = struct.pack(f"<{len(numbers)}{form}", *numbers)
        return bytes([0xd8, tag, 0x58, len(data)]) + data, list(numbers)
    cases = [
        (b"\xa2\x61z\x83\xf4\xf5\xf6\x61a\xa0", {"z": [False, True, None], "a": {}}),
        (b'\x65"\\\0\xc3\xa9', '"\\\0é'), (b"\x1b" + b"\xff" * 8, 2**64 - 1),
        (b"\x39\x01\x00", -257), (b"\xf9\x40\x00", 2.0), (b"\xfa\x47\xc3\x50\x00", 1e5),
        (b"\xfb" + struct.pack(">d", 0.1), 0.1), (b"\xda\0\1\0\0\x42\xc0\xbf", [-1.5]),
        typed(64, "B", 255), typed(69, "H", 65535, 1), typed(70, "I", 2**31), typed(71, "Q", 2**63),
        typed(72, "b"), typed(77, "h", -2), typed(78, "i", -3), typed(79, "q", -2**63),
        typed(84, "e", 2.0**-24, -65504.0), typed(85, "f", 0.5), typed(86, "d", 1e300)]
    cbor = bytes([0x98, len(cases)]) + b"".join(data for data, _ in cases)

    run_import(rdb(record("a", cbor, 4)), target)

    assert repr(json.loads(documents(target)["a"])) == repr([value for _, value in cases])
    for bad in cbor[:-1], cbor + b"\0", b"\x9b" + b"\xff" * 8, b"\x81" * 100_000, b"\xa1\1\1":
        assert 'in key "bad"' in run_import(rdb(record("bad", bad, 4)), target, status=1)


def test_verification_compares_values_and_not_their_spelling(target):
    run_import(rdb(record("a", b'{"a":[100.0,"A"],"b":9007199254740993}')), target)
    run_import(rdb(record("a", b'{"b":9007199254740993, "a":[100,"\\u0041"]}')), target, "--verify")
    for other in (b'{"a":["A",100.0],"b":9007199254740993}',
                  b'{"b":[100.0,"A"],"a":9007199254740993}',
                  b'{"a":[100.0,"A"],"b":9007199254740992}'):
        assert "another value" in run_import(rdb(record("a", other)), target, "--verify", status=1)


def test_what_cannot_be_stored_is_named_before_anything_is_written(target):
    file = rdb(record("a", SMALL), record("deep", b"[" * 200 + b"]" * 200),
               record("bytes", b'"\xff"'), record("later", b"1", 5),
               record("bloom", b"", 4, "MBbloom--"))
    output = run_import(file, target, status=1)
    for text in ['"deep" has a JSON document', '"bytes" has a JSON document',
                 '"later" has version 5', '"bloom" has the module type MBbloom--']:
        assert text in output
    assert "FPHA" in run_import(aof("SET a 1", "JSON.SET b $ [0.1] FPHA FP16"), target, status=1)
    assert target.client().dbsize() == 0

    assert "Left out 4 keys" in run_import(file, target, "--skip-unsupported")
    run_import(file, target, "--skip-unsupported", "--verify")
    assert documents(target) == {"a": SMALL}


def test_an_aof_is_replayed_on_the_selected_keys(target):
    payload = run_all(target.client(), ["JSON.SET a $ [7]", "DUMP a", "DEL a"])[1]
    file = aof('JSON.SET a . {"n":1}', "JSON.MSET out $ 1 b $ [] a $.m 2 a $.no.such 3",
               "JSON.NUMINCRBY out $ 1",
               "MULTI", "JSON.NUMINCRBY a $.* 2", "JSON.ARRAPPEND b $ 1 2", "EXEC",
               "JSON.SET a $.n 9 NX", ("RESTORE", "c", 0, payload), "JSON.ARRINSERT c $ 0 6")
    run_import(file, target, "--exclude", "out", "--skip-unsupported")
    assert documents(target) == {"a": b'{"n":3,"m":4}', "b": b"[1,2]", "c": b"[6,7]"}


def test_a_document_that_valkey_has_emptied_takes_further_updates(target):
    run_import(aof('JSON.MSET a $ {"n":1} b $ [1]', "JSON.DEL a n", "JSON.DEL b $[0]",
                   "JSON.SET a m 2", "JSON.ARRAPPEND b $ 2"), target)
    assert documents(target) == {"a": b'{"m":2}', "b": b"[2]"}

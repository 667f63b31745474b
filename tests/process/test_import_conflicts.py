"""Without --replace, `seshat import` never changes what a client writes meanwhile."""

import contextlib
import subprocess

import pytest

import test_import
from cluster import Cluster
from import_faults import Gate
from redis_content import run_all
from test_import import assert_same, command, run_import, saved, url_of
from test_restore_keys import output_of

source = test_import.source
LONG = ("RPUSH", "mine", *range(15_000))
MIDDLE, END = rb"\n7000\r", rb"\n14999\r"


@pytest.fixture(scope="module", params=[1, 2])
def node(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("target"), 1, shards=request.param) as cluster:
        yield cluster.node(1)


@pytest.fixture
def target(node):
    node.client().flushall()
    return node


@contextlib.contextmanager
def held_before_exec(pattern, source, target):
    with Gate(target, pattern + rb".*EXEC\r\n") as gate, subprocess.Popen(
            command(saved(source), gate.url),
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            gate.wait()
            yield gate, process
        finally:
            process.kill()


@pytest.mark.parametrize("line, pattern, own", [
    ("SET mine old", b"mine", "SET mine new"), ("SET mine old EX 900", b"mine", "SET mine new"),
    ("SETRANGE mine 600000 old", b"mine", "SET mine new"),
    ("HSET mine f old", b"mine", "HSET mine f new"),
    (LONG, MIDDLE, "RPUSH mine new"), (LONG, END, "RPUSH mine new")])
def test_a_key_that_a_client_creates_at_the_last_moment_is_kept(line, pattern, own, source, target):
    run_all(source.client(db=2), ["MSET a 1 b 2", line])
    client = target.client(db=2)
    with held_before_exec(pattern, source, target) as (gate, process):
        run_all(client, [own])
        written = client.dump("mine")
        gate.open()
        output = output_of(process, status=1)

    assert '"mine"' in output and "exists in the target" in output
    assert client.dump("mine") == written and client.ttl("mine") == -1
    assert all(client.ttl(leftover) > 0 for leftover in client.keys("seshat:*"))


@pytest.mark.parametrize("pattern", [b"mine", MIDDLE, END])
def test_a_lost_reply_is_no_conflict(pattern, source, target):
    run_all(source.client(), ["MSET a 1 b 2", LONG])
    with held_before_exec(pattern, source, target) as (gate, process):
        assert not target.client().exists("mine")
        gate.open(drops_replies=True)
        assert "retrying" in output_of(process)
    assert_same(source, target)


def test_a_value_that_loses_its_first_pieces_is_not_published(source, target):
    run_all(source.client(db=2), [LONG])
    with held_before_exec(MIDDLE, source, target) as (gate, process):
        target.client(db=2).flushdb()
        gate.open()
        assert "no such key" in output_of(process, status=1)
    assert target.client(db=2).dbsize() == 0


@pytest.mark.parametrize("command, flags", [("SESHAT.ATOMIC", []), ("SESHAT.ATOMIC", ["--dry-run"]),
                                            ("SESHAT.EXPIRY", ["--follow"])])
def test_a_user_without_the_importers_commands_is_refused(source, target, command, flags):
    source.client().set("k", "v")
    run_all(target.client(), [f"ACL SETUSER few on nopass ~* +@all -{command}"])

    output = run_import(source, url_of(target).replace("//", "//few@"), *flags, status=2)

    assert f"refuses {command}" in output and target.client().dbsize() == 0

"""An operator's mistake with `seshat import` destroys nothing, and is not reported as a success."""

import signal
import subprocess

import pytest

import test_import
from cluster import Cluster
from import_faults import Gate, replica_of
from real_redis import REDIS_8
from redis_content import content, run_all
from test_import import (CHECKPOINT, Follower, assert_same, command, plant, run_import, saved,
                         start_source, url_of)
from test_manual import DOCS, commands_in, run_session

shared_node, target, source = test_import.shared_node, test_import.target, test_import.source
CUT_OVER = ["--cutover", "--pause-source"]


def as_user(server, rules):
    run_all(server.client(), [f"ACL SETUSER narrow reset on nopass ~* &* {rules}"])
    return url_of(server).replace("//", "//narrow@")


def test_a_server_is_not_imported_into_itself(source, target):
    for server in source, target:
        run_all(server.client(), ["RPUSH l a b"])
    with replica_of(source) as replica:
        for origin, to in [(source, source.url.replace("127.0.0.1", "localhost")),
                           (replica, source), (url_of(target), as_user(target, "+@all -info"))]:
            assert "target itself" in run_import(origin, to, "--scan", "--replace", status=2)
    assert source.client().keys() == target.client().keys() == [b"l"]


def test_the_nodes_of_a_cluster_are_recognized(source, target, tmp_path):
    with Cluster(tmp_path) as cluster:
        first, second = map(url_of, cluster.nodes[:2])
        for to in second, as_user(cluster.nodes[1], "+@all -info"):
            assert "target itself" in run_import(first, to, "--replace", status=2)
        run_import(source, first, "--to", second)
        assert "one cluster" in run_import(source, first, "--to", url_of(target), status=2)
        run_import(first, target)


def test_unrelated_targets_are_refused(source, target):
    assert "one cluster" in run_import(saved(source), target, "--to", source.url, status=2)


def test_resync_keeps_the_copy_if_the_source_refuses(source, target):
    source.client().set("k", "v")
    with Follower(source, target) as follower:
        follower.catch_up()
        assert "refused PSYNC" in run_import(as_user(source, "+@all -psync"), target, "--follow",
                                             "--resync", status=2)
        assert target.client().get("k") == b"v"
        follower.catch_up()


@pytest.mark.parametrize("rules", ["+@all", "+@all -@read"])
def test_a_cutover_notices_missing_keys(rules, source, target):
    source.client(db=2).set("k", "v")
    with Follower(source, target) as follower:
        follower.catch_up()
        plant(target, "SELECT 2", "FLUSHDB")
        assert "numbers of" in run_import(as_user(source, rules), target, *CUT_OVER, status=1)


@pytest.mark.parametrize("rules, words", [("+@all", "only in the"), ("+@all -@read", "NOPERM")])
def test_a_cutover_notices_the_local_keys_of_a_replica(rules, words, source, target):
    with replica_of(source) as replica:
        run_all(replica.client(), ["CONFIG SET replica-read-only no", "SET local v"])
        with Follower(replica, target) as follower:
            follower.wait_for_output("following")
            assert words in run_import(as_user(source, rules), target, *CUT_OVER, status=1)


def test_the_checks_of_a_cutover_need_no_permissions(source, target):
    run_all(source.client(), ["MSET in 1 out 2"])
    to = as_user(target, "+@all -@scripting +function -time -info -cluster")
    with Follower(source, to, "--match", "in") as follower:
        follower.catch_up()
        output = run_import(as_user(source, "+info +psync +replconf"), to, "--cutover",
                            "--match", "in")
        assert "not compared" in output and "clock was not checked" in output
        assert follower.result()[0] == 0


@pytest.mark.parametrize("is_flushed", [True, False])
def test_a_late_follower_tells_a_flush_from_a_cutover(is_flushed, source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        follower.process.send_signal(signal.SIGSTOP)
        if is_flushed:
            run_all(target.client(), ["FLUSHALL", "SET other v"])
        else:
            run_import(source, target, "--cutover", "--force")
        follower.process.send_signal(signal.SIGCONT)
        assert follower.result()[0] == int(is_flushed)


def test_another_source_leaves_the_follower_alone(source, target, tmp_path):
    run_all(source.client(), ["SET k v", "SELECT 3", "SET k v EX 900"])
    with start_source(REDIS_8, tmp_path / "other") as other, Follower(source, target) as follower:
        follower.catch_up()
        for flags in CUT_OVER, ["--follow"]:
            assert "another server" in run_import(other, target, *flags, status=1)
        follower.catch_up()
        assert "comparing all" not in run_import(source, target, *CUT_OVER)
    assert_same(source, target)


def test_a_plain_import_refuses_held_expiry(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
    plant(target, "FLUSHDB")
    for to in target, as_user(target, "+@all -seshat.expiry"):
        assert "SESHAT.EXPIRY RELEASE" in run_import(source, to, status=2)


def test_swapped_addresses_get_no_advice_to_flush(source, target):
    source.client().set("k", "v")
    output = run_import(url_of(target), source, "--follow", status=2)
    assert f":{source.port}" in output and "swapped" in output and "FLUSHALL" not in output


@pytest.mark.parametrize("error", ["another RDB file", "only comments"])
def test_a_file_is_not_silently_skipped(error, source, target, tmp_path):
    source.client().set("k", "v")
    file = tmp_path / "two.rdb"
    file.write_bytes(saved(source).read_bytes() * 2 if "RDB" in error else b"# comment\n")
    assert error in run_import(file, target, status=1)
    assert content(target.client()) == {}


def test_the_user_of_the_target_needs_no_time(source, target):
    assert "warning" not in run_import(source, as_user(target, "+@all -time"))


def test_an_interrupted_import_is_abandoned_as_the_manual_says(source, target, tmp_path):
    source.client().set("interrupted", "v")
    with Gate(target, rb"interrupted") as gate, \
            subprocess.Popen(command(source, gate.url)) as process:
        gate.wait()
        process.kill()
    assert target.client().exists(CHECKPOINT)
    text = (DOCS / "moving.md").read_text().split("To abandon an interrupted")[1].split("\n#")[0]
    run_session(commands_in(text).replace("redis://seshat-1:6379", url_of(target)), tmp_path)
    subprocess.run(target.command_to_ask("export", "--to", tmp_path / "out.rdb"), check=True)

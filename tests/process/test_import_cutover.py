"""A cutover succeeds only with all of the primary's writes, and the importer spares the source."""

import contextlib
import os
import re
import signal
import subprocess

import pytest
import redis

import test_import
from cluster import PATIENCE, Cluster, wait_until
from import_faults import Gate, incrementing, is_linked, replica_of
from real_redis import REDIS_7_4, REDIS_8, VALKEY_9, RealRedis
from redis_content import LIBRARY, content, fill, run_all
from test_import import (CHECKPOINT, Follower, assert_same, command, redis_cluster, run_import,
                         saved, start_source, url_of)
from test_manual import DOCS, commands_in, run_session
from wall_clock import WallClocks

shared_node, target, source = test_import.shared_node, test_import.target, test_import.source


def takes_writes(server):
    return server.client(socket_timeout=5 * PATIENCE).publish("probe", "") == 0


@contextlib.contextmanager
def stalled_cutover(source, target, *flags):
    """A cutover whose last transaction is held back. Gives the process, and a function that lets it
    finish and returns its status and output."""
    def finish():
        gate.open()
        output = process.communicate(timeout=30 * PATIENCE)[0]
        return process.returncode, output

    with Follower(source, target) as follower:
        run_all(source.client(), ["SET k v"])
        follower.wait_for(lambda: target.client().get("k"), "the copy is made")
        with Gate(target, rb"seshat:import\r\n\*1\r\n\$4\r\nEXEC") as gate, \
                subprocess.Popen(command(source, gate.url, "--to", url_of(target), "--cutover",
                                         *flags), text=True, stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT) as process:
            try:
                gate.wait()
                yield process, finish
            finally:
                process.kill()


# --- Writers.

@pytest.mark.parametrize("interval_s", [0.01, 3])
def test_a_cutover_refuses_a_source_that_takes_writes(interval_s, source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        with incrementing(source, interval_s):
            assert "still takes writes" in run_import(source, target, "--cutover", status=1)
        follower.catch_up()
        run_import(source, target, "--cutover")
    assert_same(source, target)


@pytest.mark.parametrize("release", [REDIS_7_4, REDIS_8, VALKEY_9])
def test_expiry_and_pings_are_not_writes(release, target, tmp_path):
    with start_source(release, tmp_path, "--repl-ping-replica-period", 1) as source, \
            Follower(source, target) as follower:
        follower.catch_up()
        run_all(source.client(), [*(line for ms in range(100, 10_000, 100) for line in [
            f"SET {ms} v PX {ms}", f"HSET h {ms} v", f"HPEXPIRE h {ms} FIELDS 1 {ms}"]), "PING"])
        run_import(source, target, "--cutover")


@pytest.mark.parametrize("release", [REDIS_8, VALKEY_9])
def test_pause_source_stops_the_writers(release, target, tmp_path):
    with start_source(release, tmp_path) as source, Follower(source, target) as follower:
        follower.catch_up()
        with incrementing(source, 0.01):
            output = run_import(source, target, "--cutover", "--pause-source")
            assert re.search(r"takes writes again at [\d-]+ [\d:]+ UTC", output)
            wait_until(lambda: source.client().info()["blocked_clients"], 5, "the writer waits")
            assert_same(source, target)


def test_a_write_at_the_very_end_fails_this_cutover_and_the_next(source, target):
    with stalled_cutover(source, target) as (_, finish):
        run_all(source.client(), ["DEL k", "PING"])
        status, output = finish()
    assert status == 1 and "still takes writes" in output
    assert '"k" is only in the target' in run_import(source, target, "--cutover", status=1)
    with Follower(source, target, "--resync") as follower:
        follower.wait_for_output("following")
        run_import(source, target, "--cutover", "--pause-source")
    assert_same(source, target)


def test_a_pause_that_runs_out_fails_the_cutover(source, target):
    with stalled_cutover(source, target, "--pause-source", "--pause-seconds", 4) as (_, finish):
        assert takes_writes(source)
        status, output = finish()
    assert status == 1 and "ran out" in output
    run_import(source, target, "--cutover", "--pause-source")
    assert_same(source, target)


def test_a_write_to_the_target_between_two_cutovers_is_found(source, target):
    with stalled_cutover(source, target, "--pause-source") as (_, finish):
        run_all(source.client(), ["ACL SETUSER default -client|pause"])
        assert finish()[0] == 1
    target.client().set("k", "other")
    assert '"k" has another value' in run_import(source, target, "--cutover", status=1)


def test_an_interrupt_lifts_the_pause(source, target):
    with stalled_cutover(source, target, "--pause-source") as (process, _):
        process.terminate()
        assert process.wait(30 * PATIENCE) == -signal.SIGTERM
    assert takes_writes(source)


def test_a_pipe_without_a_reader_does_not_leave_the_source_paused(source, target):
    reader, writer = os.pipe()
    os.close(reader)
    with Follower(source, target) as follower, open(writer, "wb") as pipe:
        follower.catch_up()
        result = subprocess.run(command(source, target, "--cutover", "--pause-source"), stderr=pipe,
                                timeout=60 * PATIENCE, check=False)
    assert result.returncode == 0 or takes_writes(source)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_cutover_survives_the_idle_timeout_but_not_a_restart(restarts, source, target):
    with stalled_cutover(source, target, "--pause-source") as (_, finish):
        if restarts:
            saved(source)
            source.kill()
            source.start()
        else:
            run_all(source.client(), ["CONFIG SET timeout 1"])
            wait_until(lambda: "seshat-import" not in str(source.client().client_list("normal")),
                       10, "the source closes the connection")
        status, output = finish()
    assert status == int(restarts), output


def test_the_user_of_the_target_needs_no_discard(source, target):
    run_all(target.client(), ["ACL SETUSER narrow on nopass ~* +@all -discard"])
    run_all(source.client(), ["SET k v"])
    run_import(source, url_of(target).replace("//", "//narrow@"))
    assert_same(source, target)


def test_bad_pause_flags_are_refused(source, target):
    for flags in ["--pause-source", "--cutover --force --pause-source",
                  "--cutover --pause-seconds 5", "--cutover --pause-source --pause-seconds 0"]:
        assert "--pause-s" in run_import(source, target, *flags.split(), status=2)


# --- Replicas and failovers.

@pytest.mark.parametrize("is_planned", [True, False])
def test_a_failover_fails_the_cutover_and_the_pause_is_lifted(is_planned, source, target):
    with replica_of(source) as replica:
        with stalled_cutover(source, target, "--pause-source") as (_, finish):
            if is_planned:
                run_all(source.client(), ["FAILOVER"])
                wait_until(lambda: is_linked(source), 10, "the roles have changed")
            else:
                run_all(replica.client(), ["REPLICAOF NO ONE"])
            status, output = finish()
        assert status == 1 and "failover" in output
        assert takes_writes(source)


def test_a_chain_of_replicas_must_reach_its_primary(source, target):
    with replica_of(source) as middle, replica_of(middle) as last, \
            Follower(last, target) as follower:
        run_all(source.client(), ["SET balance 1"])
        follower.wait_for_output("lag 0 bytes")
        seen = len(follower.log.read_text())
        run_all(source.client(), ["ACL SETUSER default -psync -sync", "CLIENT KILL TYPE replica",
                                  "SET balance 2"])
        follower.wait_for(lambda: "lag unknown" in follower.log.read_text()[seen:], "no lag")
        for replica in middle, last:
            for mode in "--cutover", "--verify":
                assert "has lost its primary" in run_import(replica, target, mode, status=1)
        run_all(source.client(), ["ACL SETUSER default +@all"])
        wait_until(lambda: all(is_linked(each) and each.client().get("balance") == b"2"
                               for each in (middle, last)), 10, "the chain is whole")
        with incrementing(source, 0.01):
            run_import(last, target, "--cutover", "--pause-source")
            assert_same(source, target)


@pytest.mark.parametrize("release", [REDIS_8, VALKEY_9])
def test_failover_never_picks_the_importer(release, target, tmp_path):
    with start_source(release, tmp_path) as source, Follower(source, target) as follower:
        follower.catch_up()
        with replica_of(source, release) as replica:
            run_all(source.client(), ["INCR n", "WAIT 2 0", "FAILOVER"])
            wait_until(lambda: source.client().info()["role"] == "slave", 10, "it steps down")
            assert source.client().info()["master_port"] == replica.port
            wait_until(lambda: is_linked(source), 10, "the roles have changed")
            with incrementing(replica, 0.01):
                assert "still takes writes" in run_import(source, target, "--cutover", status=1)
                run_import(source, target, "--cutover", "--pause-source")
                assert_same(replica, target)


def test_a_shutdown_waits_only_until_the_target_has_everything(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        run_all(source.client(), ["CONFIG SET shutdown-timeout 3600 min-replicas-to-write 1"])
        follower.wait_for_output("counts the importer for min-replicas-to-write")
        source.client().set("last", "v")
        source.process.terminate()
        assert source.process.wait(10 * PATIENCE) == 0
    assert target.client().get("last") == b"v"


def test_sentinel_promotes_the_replica_and_forbids_a_pause(source, target, tmp_path):
    sentinel = RealRedis(REDIS_8, tmp_path / "sentinel", "--sentinel")
    file = sentinel.directory / "sentinel.conf"
    file.write_text(f"sentinel monitor main 127.0.0.1 {source.port} 1\n")
    sentinel.arguments.insert(1, str(file))

    def begins_failover():
        with contextlib.suppress(redis.ResponseError):  # it does not know the replica yet
            return run_all(sentinel.client(), ["SENTINEL FAILOVER main"])

    def is_promoted():
        with contextlib.suppress(redis.ConnectionError):  # the promotion includes CLIENT KILL
            return replica.client().info()["role"] == "master"

    with Follower(source, target) as follower:
        follower.catch_up()
        with replica_of(source) as replica, sentinel:
            run_all(source.client(), ["INCR n", "WAIT 2 0"])
            wait_until(source.client().pubsub_channels, 10, "the Sentinel has connected")
            assert "SENTINEL REMOVE" in run_import(source, target, "--cutover", "--pause-source",
                                                   status=2)
            follower.wait_for(lambda: b"replica" in target.client().get(CHECKPOINT), "it is noted")
            wait_until(begins_failover, 10, "the failover begins")
            wait_until(is_promoted, 10, "the promotion")
            # The Sentinel leaves the old primary in its role for some seconds.
            assert "failover" in run_import(source, target, "--cutover", status=1)


def test_the_libraries_of_all_primaries_arrive(target, tmp_path):
    with redis_cluster(tmp_path) as nodes, Follower(nodes[0], target) as follower:
        for node in nodes:
            follower.catch_up(node)
            run_all(node.client(), [("FUNCTION", "LOAD", f"{LIBRARY} -- {node.port}")])
        assert 'library "lib" differs' in run_import(nodes[0], target, "--cutover",
                                                     "--pause-source", status=1)
        assert all(map(takes_writes, nodes))
        run_all(nodes[0].client(), ["FUNCTION FLUSH"])
        run_import(nodes[0], target, "--cutover", "--pause-source")
        assert content(target.client()) == content(nodes[1].client(), 1)


# --- Clocks.

@pytest.mark.parametrize("seconds, words", [(7200, "ahead of"), (-7200, "behind")])
def test_every_mode_refuses_a_wrong_clock(seconds, words, source, tmp_path):
    source.client().set("k", "v", ex=900)
    clocks, cluster = WallClocks(tmp_path), Cluster(tmp_path, count=1)
    target = cluster.nodes[0]
    clocks.attach(target)
    clocks.shift(target, seconds)
    with cluster:
        for origin, flags in [(saved(source), ""), (source, ""), (source, "--dry-run"),
                              (source, "--verify"), (source, "--follow"), (source, "--cutover")]:
            assert re.search(rf"clock is 7[12]\d\d s {words} that of this machine",
                             run_import(origin, target, *flags.split(), status=2))
        assert f"{words} that of 127.0.0.1:{source.port}" in run_import(
            source, target, status=2, environment=clocks.environment(target))
        assert content(target.client()) == {}


# --- The manual.

def test_the_procedure_of_the_manual_works(source, target, tmp_path):
    page = (DOCS / "moving.md").read_text().replace("\n   ", "\n")
    procedure = commands_in(page.split("\n## Procedure\n")[1].split("\n## ")[0])
    fill(source.client(), large=100)
    expected = content(source.client())
    with incrementing(source, 0.01, tmp_path / "replies"):
        run_session(procedure.replace("redis://old:6379", source.url)
                    .replace("redis://seshat-1:6379", url_of(target)), tmp_path)
    assert source.process.wait(30 * PATIENCE) == 0
    expected[0, b"n"] = (tmp_path / "replies").read_bytes().split()[-1], -1
    assert content(target.client()) == expected

"""A cutover scans no keys while writes are stopped, and still misses no difference."""

import subprocess

import pytest
import redis

import test_import
from cluster import PATIENCE
from import_faults import Gate
from redis_content import FAR_MS, content, run_all
from test_import import Follower, assert_same, command, run_import, url_of, writing

shared_node, target, source = test_import.shared_node, test_import.target, test_import.source
CUT_OVER = ["--cutover", "--pause-source"]
SKIP = "--skip-unsupported"
STREAM = ["CONFIG SET stream-node-max-entries 4", *(f"XADD s {i} f v" for i in range(1, 21)),
          "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >", "XACK s g 2 3 5 6 7 8",
          "XDEL s 4"]
RECORD = "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 1000000"


def commands_while_paused(source):
    found, is_paused = set(), False
    for entry in reversed(source.client().slowlog_get(-1)):
        words = entry["command"].decode().upper().split()
        if words[:2] in (["CLIENT", "PAUSE"], ["CLIENT", "UNPAUSE"]):
            is_paused = words[1] == "PAUSE"
        elif is_paused:
            found.add(words[0])
    assert found
    return found


def unreplicated(*words):
    return "EVAL", "redis.set_repl(redis.REPL_NONE) redis.call(unpack(ARGV))", 0, *words


@pytest.mark.parametrize("flags, lines", [
    (["--exclude", "out"], ["SET out v"]), ([SKIP], ["ARSET out 0 v"]),
    ([], [*STREAM, "XTRIM s MAXLEN 17 ACKED"])])
def test_keys_are_scanned_before_the_pause(flags, lines, source, target):
    with Follower(source, target, *flags) as follower:
        follower.catch_up()
        run_all(source.client(), [*lines, RECORD])
        with writing(source):
            try:
                run_import(source, target, *CUT_OVER, *flags)
                assert "SCAN" not in commands_while_paused(source)
                run_import(source, target, "--verify", *flags)
            finally:
                source.client().client_unpause()


def test_expiring_keys_need_no_scan(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        source.client().config_set("hz", 500)
        source.client().eval("for i = 1, 5000 do redis.call('SET', i, 'v', 'PX', 2 * i) end", 0)
        run_import(source, target, "--cutover")
    assert "cmdstat_scan" not in source.client().info("commandstats")


@pytest.mark.parametrize("flags", [[], ["--exclude", "out"]])
@pytest.mark.parametrize("words, finding", [(["SET", "new", "v"], '"new" is missing'),
                                            (["DEL", "k"], '"k" is only in')])
def test_a_difference_is_found_without_a_long_pause(flags, words, finding, source, target):
    run_all(source.client(), ["MSET k v out v"])
    with Follower(source, target, *flags) as follower:
        follower.catch_up()
        run_all(source.client(), [unreplicated(*words), RECORD])
        assert finding in run_import(source, target, *CUT_OVER, *flags, status=1)
        follower.catch_up()  # it still runs, and counts for min-replicas-to-write
    assert "SCAN" not in commands_while_paused(source)


@pytest.mark.parametrize("lines", [
    ["XDELEX s DELREF IDS 1 4", "CONFIG RESETSTAT"],
    ["COPY s t DB 5", "SELECT 5", "XTRIM t MINID ~ 11 ACKED", "RENAME t u"],
    ["SWAPDB 0 1", "SELECT 1", "XDELEX s DELREF IDS 1 4"],
    ["ARSET a 0 v", f"PEXPIREAT a {FAR_MS}", "COPY a b", "SET a v KEEPTTL",
     "MSETEX 2 c v b v KEEPTTL"]])
def test_changes_after_the_scan_are_repaired(lines, source, target):
    run_all(source.client(), STREAM)
    with Follower(source, target, SKIP) as follower:
        follower.catch_up()
        with Gate(target, rb"GROUPS.*seshat:import") as gate, subprocess.Popen(
                command(source, gate.url, "--to", url_of(target), *CUT_OVER, SKIP)) as cutover:
            gate.wait()
            run_all(source.client(), [*lines, RECORD])
            gate.open()
            assert cutover.wait(30 * PATIENCE) == 0
    assert "SCAN" not in commands_while_paused(source)
    assert_same(source, target)


def test_keepttl_over_a_skipped_key_keeps_its_ttl(source, target):
    run_all(source.client(), ["ARSET k 0 v", f"PEXPIREAT k {FAR_MS}"])
    with Follower(source, target, SKIP) as follower:
        follower.catch_up()
        run_all(source.client(), ["SET k v KEEPTTL"])
        run_import(source, target, *CUT_OVER, SKIP)
    assert content(target.client()) == {(0, b"k"): (b"v", FAR_MS)}


def test_the_target_refuses_other_writers_until_the_cutover(source, target):
    source.client().set("k", "v")
    with Follower(source, target) as follower:
        follower.catch_up()
        with pytest.raises(redis.ReadOnlyError, match="import is in progress"):
            target.client().set("k", "other")
        run_import(source, target, *CUT_OVER)
    assert target.client().getset("k", "other") == b"v"

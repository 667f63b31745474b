"""`seshat import` with --match, --exclude, --database and --skip-unsupported."""

import re

import pytest

import test_import
from cluster import wait_until
from real_redis import REDIS_8, VALKEY_9
from redis_content import FAR_MS, LIBRARY, content, run_all
from test_import import Follower, assert_same, run_import, saved, start_source, url_of

shared_node, target, source = test_import.shared_node, test_import.target, test_import.source

AOF = ["--appendonly", "yes", "--appendfsync", "no"]
MATCH = ["--match", "in*", "--match", "[x,y]", "--exclude", "*!"]
SKIP = "--skip-unsupported"
DATA = [line.replace("@", side) for side in ("in", "out") for line in [
    f"SET @ @ PXAT {FAR_MS}", "RPUSH @:l 1 2 3 4 5 6", "SADD @:s @ both", "GEOADD @:z 1 1 m",
    "PFADD @:h @"]]


def left_out(output):
    return sorted(re.findall(r'^left out: key "(.*?)"', output, re.MULTILINE))


def part(source, is_copied):
    return {key: value for key, value in content(source.client()).items()
            if isinstance(key, bytes) or is_copied(*key)}


def follow_and_replay(source, target, flags, lines):
    """Yields the output when the lines were followed, and again when the AOF was replayed."""
    with Follower(source, target, *flags) as follower:
        follower.catch_up()
        run_all(source.client(), lines)
        follower.catch_up()
        run_import(source, target, "--cutover", *flags)
        output = follower.result()[1]
    run_import(source, target, "--verify", *flags)
    yield output
    run_all(target.client(), ["FLUSHALL", "FUNCTION FLUSH"])
    yield run_import(source.directory / "appendonlydir", target, *flags)


def test_patterns_select_keys_and_the_rest_is_listed(source, target):
    run_all(source.client(), ["MSET in 1 in! 2 x 3 xx 4", "ARSET out 0 v", "SELECT 3", "SET in 5"])
    for origin, flags in [(saved(source), []), (source, []), (source, ["--scan"])]:
        run_all(target.client(), ["FLUSHALL", "SET out mine"])
        for mode in [["--dry-run"], [], ["--verify"]]:
            output = run_import(origin, target, *MATCH, *flags, *mode)
            assert left_out(output) == ["in!", "out", "xx"] and "Left out 3 keys." in output
        assert content(target.client()) == {(0, b"in"): (b"1", -1), (0, b"x"): (b"3", -1),
                                            (3, b"in"): (b"5", -1), (0, b"out"): (b"mine", -1)}
    target.client().set("in2", "v")
    assert '"in2" is only in' in run_import(source, target, *MATCH, "--verify", status=1)


def test_a_url_or_a_flag_selects_one_database(source, target):
    run_all(source.client(), ["SET a 0", "SELECT 3", "SET b 3"])
    for origin, flags, databases in [
            (source.url + "/3", [], [3]), (source.url + "/3", ["--scan"], [3]),
            (saved(source), ["--database", 0], [0]), (source.url + "/0", [], [0, 3])]:
        target.client().flushall()
        run_import(origin, target, *flags)
        run_import(origin, target, *flags, "--verify")
        assert [database for database, _ in content(target.client())] == databases
    assert "SWAPDB" in run_import(source.url + "/3", url_of(target) + "/0", status=2)
    for flags in [["--database", 2], ["--database", ""], ["--match", ""]]:
        assert flags[0] in run_import(source.url + "/3", target, *flags, status=2)
    assert "no database 16" in run_import(source.url + "/16", target, status=2)


@pytest.mark.parametrize("release", [REDIS_8, VALKEY_9])
def test_commands_keep_their_effect_on_the_matching_keys(release, target, tmp_path):
    with start_source(release, tmp_path, *AOF) as source:
        run_all(source.client(), DATA)
        for output in follow_and_replay(source, target, MATCH, [
                "MSET out1 in in1 out in2 2 in3 3", "MSETNX out4 4 in4 4", "DEL out1 in2",
                "MSETEX 3 out5 5 in5 5 out6 6 EX 900", "RENAME in3 out3", "RENAME in4 in6",
                "RENAME out4 out7", "COPY in out8", "COPY in in8 DB 2", "MOVE in1 2", "MOVE out5 2",
                "LMOVE in:l out:l LEFT RIGHT", "BRPOPLPUSH in:l out:l 0", "BLPOP out0 in:l 0",
                "LMPOP 2 out0 in:l RIGHT", "SMOVE in:s out:s in", "SMOVE out:s in:s out",
                "SUNIONSTORE out9 in:s out:s", "ZUNIONSTORE in9 1 in:z WEIGHTS 2",
                "BITOP NOT in10 in", "BITOP NOT out10 in", "SORT in:l STORE out11",
                "SORT in:l DESC STORE in11", "GEORADIUS in:z 1 1 9 km STORE out12",
                "GEORADIUSBYMEMBER in:z m 9 km STORE in12", "XGROUP CREATE in:x g 0 MKSTREAM",
                "XGROUP CREATE out:x g 0 MKSTREAM", "SWAPDB 2 4", ("FUNCTION", "LOAD", LIBRARY)]):
            assert content(target.client()) == part(source, lambda _, key: key.startswith(b"in"))
            assert left_out(output).count("out:l") == 1


def test_commands_keep_their_effect_on_one_database(target, tmp_path):
    with start_source(REDIS_8, tmp_path, *AOF, "--databases", 20) as source:
        for _ in follow_and_replay(source, target, ["--database", 3], [
                "SELECT 3", "SET flushed v", "SELECT 17", "FLUSHALL", "ARSET a 0 v", "FLUSHDB",
                ("FUNCTION", "LOAD", LIBRARY), "SELECT 3", *DATA, "MOVE in 0", "COPY out c DB 1",
                "SWAPDB 0 1", "SET last v", "SELECT 0", "FLUSHDB", "SET other v"]):
            assert content(target.client()) == part(source, lambda database, _: database == 3)


@pytest.mark.parametrize("flags, lines", [
    (MATCH, ["COPY out in REPLACE", "LMOVE out:l in:l LEFT LEFT", "RPOPLPUSH out:l in:l",
             "SDIFFSTORE in1 in:s out:s", "ZINTERSTORE in2 2 in:z out:z", "PFMERGE in:h out:h",
             "ZRANGESTORE in3 out:z 0 -1", "BITOP OR in4 in out", "SORT out:l STORE in5",
             "SORT in:l GET out* STORE in6", "GEORADIUS out:z 1 1 9 km STOREDIST in7",
             "GEOSEARCHSTORE in8 out:z FROMMEMBER m BYRADIUS 9 km", "RENAME out in"]),
    (["--database", 3], ["COPY out in DB 3", "MOVE out 3", "SWAPDB 3 0"])])
def test_data_from_a_key_that_is_left_out_stops_the_import(flags, lines, target, tmp_path):
    with start_source(REDIS_8, tmp_path, *AOF) as source:
        run_all(source.client(), DATA)
        with Follower(source, target, *flags) as follower:
            follower.catch_up()
            run_all(source.client(), lines)
            status, output = follower.result()
        assert status == 1 and 'COPY "out" takes data from key "out"' in output
        run_import(source, target, "--cutover", *flags, status=1)
        target.client().flushall()
        output = run_import(tmp_path / "appendonlydir", target, *flags, status=1)
    assert re.findall(r"the command (\w+).* data from", output) == [x.split()[0] for x in lines]
    assert content(target.client()) == {}


def test_another_filter_neither_resumes_nor_cuts_over(source, target):
    run_all(source.client(), DATA)
    flags = ["--match", "in*", "--match", "a b\n"]
    with Follower(source, target, *flags) as follower:
        follower.catch_up()
        for other in [["--follow"], ["--follow", *flags, SKIP], ["--cutover", *flags[:2]],
                      ["--cutover", "--force"], ["--cutover", *flags, "--database", 0]]:
            assert '--match "in*"' in run_import(source, target, *other, status=2)
        follower.catch_up()
    with Follower(source, target, *flags[2:], *flags[:2]) as follower:
        follower.wait_for_output("resuming")
    with Follower(source, target, "--resync") as follower:
        follower.wait_for_output("following")
        assert "all keys" in run_import(source, target, "--cutover", *flags, status=2)
        run_import(source, target, "--cutover")
    assert_same(source, target)


def test_unsupported_keys_are_skipped_whole(target, tmp_path):
    with start_source(REDIS_8, tmp_path, "--databases", 20) as source:
        client = source.client()
        run_all(client, [
            "SET fine v", "ARSET array 0 v", "VADD vectors VALUES 2 1 2 a", "SET seshat:import v",
            ("RPUSH", "wide", *range(5000), "x" * (17 << 20)), "SELECT 17", "SET far v"])
        for origin, flags in [(saved(source), []), (source, ["--scan"])]:
            target.client().flushall()
            for mode in [[], ["--verify"]]:
                output = run_import(origin, target, SKIP, *flags, *mode)
                assert left_out(output) == ["array", "far", "seshat:import", "vectors", "wide"]
                assert re.search("(Imported|Compared) 1 key", output)
            assert content(target.client()) == {(0, b"fine"): (b"v", -1)}

        target.client().flushall()
        client.config_set("appendonly", "yes")
        wait_until(lambda: not client.info()["aof_rewrite_in_progress"], 10, "the base is written")
        client.rpush("wide", "more")
        assert "only --exclude" in run_import(tmp_path / "appendonlydir", target, SKIP, status=1)
        assert content(target.client()) == {}
        assert "only --exclude" in run_import(source, target, SKIP, "--follow", status=1)


def test_a_skipped_key_that_replaces_a_copied_one_removes_it(target, tmp_path):
    with start_source(REDIS_8, tmp_path, *AOF) as source:
        run_all(source.client(), ["ARSET array 0 v", "MSET a 1 b 2 c 3 d 4", "COPY a a DB 1"])
        for output in follow_and_replay(source, target, [SKIP], [
                "VADD vectors VALUES 2 1 2 e", "EXPIRE vectors 900", "COPY array a DB 1 REPLACE",
                ("RESTORE", "b", 0, source.client().dump("array"), "REPLACE"), "RENAME vectors c",
                "RENAMENX c e", "MOVE e 1", "RENAME d array"]):
            assert content(target.client()) == {(0, b"a"): (b"1", -1), (0, b"array"): (b"4", -1)}
            assert "array" in left_out(output)

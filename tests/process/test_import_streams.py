"""The stream commands of Redis 8: run directly, followed, and replayed from an AOF."""

import random
import re

import pytest
import redis

import test_import
from cluster import Cluster, wait_until
from real_redis import REDIS_8
from redis_content import raw, run_all
from test_import import Follower, assert_same, run_import, start_source

shared_node, target, source = test_import.shared_node, test_import.target, test_import.source


def random_calls(seed, count):
    """Only forms whose result does not depend on how Redis has laid the stream out."""
    rng = random.Random(seed)
    last = 0
    yield from ["XGROUP CREATE s g 0 MKSTREAM", "XGROUP CREATE s h 0"]
    # Redis does not replicate a consumer that is created by claiming nothing.
    yield from (f"XGROUP CREATECONSUMER s {g} {name}" for g in "gh" for name in ("bob", "eve"))
    for _ in range(count):
        group, policy = rng.choice("gh"), rng.choice(["", "KEEPREF", "DELREF", "ACKED", "ACKED"])
        ids = " ".join(str(max(1, last - rng.randrange(-1, 12))) for _ in range(3))
        trim = rng.choice([f"MINID {max(0, last - rng.randrange(15))} {policy}",
                           f"{policy} MAXLEN {0 if policy == 'ACKED' else rng.randrange(4, 15)}"])
        last += 1
        yield f"XADD s {trim if rng.random() < 0.1 else ''} {last} f v"
        yield rng.choice([
            *[f"XREADGROUP GROUP {group} ann STREAMS s >"] * 3, f"XACK s {group} {ids}",
            f"XDELEX s {policy} IDS 4 {ids} {last}", f"XACKDEL s {group} IDS 3 {ids} {policy}",
            f"XNACK s {group} {rng.choice(['SILENT', 'FAIL', 'FATAL'])} IDS 3 {ids} "
            + rng.choice(["", "FORCE", "RETRYCOUNT 7"]),
            f"XCLAIM s {group} bob 3600000 {ids}", f"XTRIM s {trim}",
            f"XAUTOCLAIM s {group} eve 3600000 {max(0, last - 9)} COUNT 2"])


def reply(client, line):
    try:
        return client.execute_command(*line.split())
    except redis.ResponseError as error:
        return str(error)


def test_replies_and_content_equal_those_of_redis(source, target):
    theirs, ours = raw(source.client()), raw(target.client())
    for line in [
            "SET t v", "XDELEX t a b c", "XACKDEL t g a b c", "XNACK t g a b c d",
            "XADD lone 1 f v", "XADD lone 2 f v", "XDELEX lone ACKED IDS 2 1 9",
            "XTRIM lone MAXLEN 0 ACKED", *random_calls(1, 400), "XDELEX no IDS 1 x",
            "XDELEX s IDS 2 400 x", "XACKDEL s no IDS 1 1", "XDELEX s IDS 0 1", "XDELEX s IDS 2 1",
            "XDELEX s IDS 1 1 2", "XDELEX s ACKED ACKED IDS 1 1", "XNACK s no FAIL IDS 1 1",
            "XNACK s g x IDS 1 1", "XNACK s g FAIL IDS 0 1", "XNACK s g FAIL IDS 2 1",
            "XNACK s g FAIL IDS 1 1 x", "XNACK s g FAIL FORCE FORCE FORCE",
            "XNACK s g FAIL IDS 1 1 RETRYCOUNT -1", "XTRIM s ACKED DELREF MAXLEN 1",
            "XADD s 999 f v", "XNACK s g FATAL IDS 1 999 FORCE", "XPENDING s g 999 + 1",
            "XCLAIM s g ann 0 999"]:
        assert reply(ours, line) == reply(theirs, line), line
    assert_same(source, target)


def test_they_are_followed_and_replayed_across_shards(tmp_path):
    with Cluster(tmp_path, count=1, shards=4) as cluster, start_source(
            REDIS_8, tmp_path / "source", "--appendonly", "yes", "--appendfsync", "no",
            "--stream-node-max-entries", 4) as source:
        target = cluster.nodes[0]
        with Follower(source, target) as follower:
            follower.catch_up()
            run_all(source.client(), ["MULTI", "MSET a 1 b 2 c 3", *random_calls(2, 300), "EXEC",
                                      "XTRIM s MAXLEN ~ 5 ACKED",
                                      "XCFGSET s IDMP-DURATION 500", "XADD s IDMP p i * f v"])
            follower.catch_up()
            run_import(source, target, "--verify")
            run_import(source, target, "--cutover")
        assert_same(source, target)
        target.client().flushall()
        run_import(source.directory / "appendonlydir", target)
        assert_same(source, target)


@pytest.mark.parametrize("lines", [
    ["XTRIM s MAXLEN 17 ACKED"], ["XTRIM s MINID ~ 11 ACKED"], ["XADD s DELREF MINID ~ 7 21 f v"],
    ["XDELEX s DELREF IDS 1 1", "XDEL s 4", "XDELEX s DELREF IDS 1 4", "CONFIG RESETSTAT"],
    ["XDEL s 4", "XDELEX s DELREF IDS 1 4", "CONFIG RESETSTAT"]])
def test_a_cutover_repairs_what_redis_does_not_replicate(lines, source, target):
    run_all(source.client(db=2), [
        "CONFIG SET stream-node-max-entries 4", *(f"XADD s {i} f v" for i in range(1, 21)),
        "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >", "XACK s g 2 3 5 6 7 8",
        "EXPIRE s 900", "COPY s equal"])
    with Follower(source, target) as follower:
        follower.catch_up()
        run_all(source.client(db=2), [*lines, "RENAME s renamed"])
        follower.catch_up()
        output = run_import(source, target, "--cutover")
    assert re.findall(r'copying key "(\w+)"', output) == ["renamed"]
    assert_same(source, target)


def test_approximate_trimming_passes_over_a_bounded_number_of_pending_entries(target):
    target.client().eval("for i = 1, 10003 do redis.call('XADD', 's', i, 'f', 'v') end", 0)
    assert run_all(target.client(), [
        "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >", "XACK s g 10001 10003",
        "XTRIM s MAXLEN ~ 0 ACKED", "XTRIM s MAXLEN ~ 0 LIMIT 0 ACKED"])[-2:] == [1, 1]


def test_a_rewritten_aof_has_released_entries_and_idmp_records(source, target):
    client = source.client()
    run_all(client, ["XADD s 1 f v", "XCFGSET s IDMP-DURATION 500", "XADD s IDMP p i * f v",
                     "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >",
                     "XNACK s g FATAL IDS 1 1",
                     "CONFIG SET aof-use-rdb-preamble no appendonly yes"])
    wait_until(lambda: not client.info()["aof_rewrite_in_progress"], 10, "the base is written")
    assert "XADD IDMP" in run_import(source.directory / "appendonlydir", target)
    assert_same(source, target)


@pytest.mark.parametrize("line", ["XREADGROUP GROUP g ann STREAMS s 0",
                                  "XAUTOCLAIM s g bob 3600000 0"])
def test_bookkeeping_that_redis_does_not_replicate_is_a_remark(line, source, target):
    run_all(source.client(), ["XADD s 1 f v", "XGROUP CREATE s g 0",
                              "XREADGROUP GROUP g ann STREAMS s >"])
    run_import(source, target)
    assert "remark" not in run_import(source, target, "--verify")
    run_all(source.client(), [line])
    assert '"s" has other delivery counts' in run_import(source, target, "--verify")


def test_a_dry_run_warns_of_commands_that_would_stop_a_follower(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()
        run_all(source.client(), ["RPUSH l a b", "SORT l BY w* ALPHA LIMIT 0 1 STORE d"])
        status, output = follower.result()
    assert status == 1 and 'SORT "l" has BY and ALPHA' in output
    target.client().flushall()
    run_all(source.client(), ["ARSET a 0 v", "ARGET a 0", "VADD v VALUES 2 1 2 e", "DEL a v",
                              "XDELEX s IDS 1 1", "INCREX n"])
    with pytest.raises(redis.ResponseError):
        run_all(source.client(), ["ARDEL l 0"])
    for flags, names in [([], ["ARSET", "SORT", "VADD"]), (["--skip-unsupported"], ["SORT"])]:
        output = run_import(source, target, "--dry-run", *flags)
        assert re.findall(r"1 call of (\w+); --follow would stop", output) == names

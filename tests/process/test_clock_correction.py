"""`seshat clock correct` sets the shards' clocks to the wall clocks, and keeps remaining TTLs."""

import struct
import time

import pytest
import redis

from cluster import Cluster, wait_until
from test_backup import back_up, restored
from test_cancel_move import copying
from test_shards import done, fill, settings
from wall_clock import WallClocks

ERROR_S = 8 * 3600
TTL_S = 3600
TOLERANCE_S = 120  # only tells a right time from one that is hours off
KEYS = ["a", "b"]  # in the upper and the lower half of the slots


def near(seconds):
    return pytest.approx(seconds, abs=TOLERANCE_S)


def with_clocks(directory, count, shift_s, **shards):
    clocks = WallClocks(directory)
    cluster = Cluster(directory, count, environment=settings(balance="no", **shards))
    for node in cluster.nodes:
        node.environment.update(clocks.environment(node))
        clocks.shift(node, shift_s)
    return cluster, clocks


def restart(cluster, clocks, shift_s):
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        clocks.shift(node, shift_s)
        node.start()
    cluster.wait_ready()


def warning_of(node):
    return "".join(each for each in node.status()["problems"] if "seshat clock correct" in each)


def take_locks(node):
    for key in KEYS:
        node.client().set(f"lock{{{key}}}", 1, ex=TTL_S)


def check_times(cluster):
    for node in cluster.nodes:
        client = node.client()
        later = int(time.time()) + TTL_S
        for key in KEYS:
            assert TTL_S - TOLERANCE_S < client.ttl(f"lock{{{key}}}") <= TTL_S
            client.set(key, 1, exat=later)
            assert (client.ttl(key), client.execute_command("EXPIRETIME", key)) == (
                near(TTL_S), later)
        assert client.time()[0] == near(time.time())
        for keys in KEYS[:1], KEYS:
            now = client.eval("for _, key in ipairs(KEYS) do redis.call('EXPIREAT', key, ARGV[1]) "
                              "end return redis.call('TIME')[1]", len(keys), *keys, later + 1)
            assert int(now) == near(time.time())
        reads = client.pipeline()
        for key in KEYS:
            reads.execute_command("EXPIRETIME", key).get(f"lock{{{key}}}")
        assert reads.execute() == [later + 1, b"1"] * 2


@pytest.mark.parametrize("error_s", [ERROR_S, -ERROR_S])
def test_a_wrong_clock_is_reported_and_stays_corrected(tmp_path, error_s):
    cluster, clocks = with_clocks(tmp_path, 1, error_s)
    with cluster:
        node = cluster.nodes[0]
        take_locks(node)
        clocks.shift(node, 0)
        if error_s > 0:
            restart(cluster, clocks, 0)
        words = "8 h 0 min " + ("ahead of" if error_s > 0 else "behind")
        wait_until(lambda: words in node.log_tail(), 20, "a warning in the log")
        assert words in node.ask("status").stdout
        assert node.group()["clock_skew_ms"] / 1000 == near(error_s)
        metric = node.metrics().partition('cluster_clock_skew_seconds{node_id="1"}')[2]
        assert float(metric.split()[0]) == near(error_s)

        done(node, "clock", "correct")

        assert not warning_of(node)
        check_times(cluster)
        # With the old record the restart would not count its downtime, and the split would wait
        # until steering has made up for it.
        wait_for_recorded_lags(cluster, 0)
        restart(cluster, clocks, 0)  # the offset is only in the log
        check_times(cluster)
        done(node, "shard", "split", 1)
        check_times(cluster)
        done(node, "export", "--to", tmp_path / "dump.rdb")
        expiry = struct.pack("<q", node.client().execute_command("PEXPIRETIME", "a"))
        assert expiry in (tmp_path / "dump.rdb").read_bytes()
        folder = back_up(node, tmp_path / "backup")
    with restored(folder, tmp_path / "restored", 1) as copy:
        check_times(copy)


def wait_for_recorded_lags(cluster, shard_count):
    def count(node):
        try:
            lines = (node.directory / "CLOCK_LAG").read_text().splitlines()
        except FileNotFoundError:
            return 0
        return sum(int(line.split()[1]) / 1000 == near(ERROR_S) for line in lines)
    wait_until(lambda: all(count(node) == shard_count for node in cluster.nodes), 10, "the lags")


@pytest.mark.parametrize("count", [1, 3])
def test_idle_shards_keep_measuring_their_lag(tmp_path, count):
    cluster, clocks = with_clocks(tmp_path, count, 0)
    with cluster:
        done(cluster.nodes[0], "shard", "split", 1)
        take_locks(cluster.nodes[0])

        for shift_s, lagging_shards in (ERROR_S, 2), (0, 0), (ERROR_S, 2), (0, 0):
            for node in cluster.nodes:
                clocks.shift(node, shift_s)
            wait_for_recorded_lags(cluster, lagging_shards)


@pytest.mark.parametrize("count, is_wall_fixed", [(3, False), (1, False), (1, True)])
def test_an_outage_of_all_nodes_takes_only_the_downtime_from_ttls(tmp_path, count, is_wall_fixed):
    downtime_s = 900
    cluster, clocks = with_clocks(tmp_path, count, 0)
    with cluster:
        first = cluster.nodes[0]
        done(first, "shard", "split", 1)
        take_locks(first)
        for node in cluster.nodes:
            clocks.shift(node, ERROR_S)
        wait_for_recorded_lags(cluster, 2)

        for outages in 1, 2, 3:
            if outages == 3:
                done(first, "clock", "correct")
                wait_for_recorded_lags(cluster, 0)
            restart(cluster, clocks, outages * downtime_s + (0 if is_wall_fixed else ERROR_S))
            for key in KEYS:
                assert first.client().ttl(f"lock{{{key}}}") == near(TTL_S - outages * downtime_s)


def test_shards_whose_clocks_differ_are_aligned_by_a_majority_of_wall_clocks(tmp_path):
    cluster, clocks = with_clocks(tmp_path, 3, 0)
    with cluster:
        first = cluster.nodes[0]
        done(first, "shard", "split", 1)
        restart(cluster, clocks, ERROR_S)
        first.client().set("b", "only shard 1 logs the wrong time")
        restart(cluster, clocks, 0)
        take_locks(first)
        ends = [first.client().execute_command("EXPIRETIME", f"lock{{{key}}}") for key in KEYS]
        assert ends[1] - ends[0] == near(ERROR_S)
        for command in (["MGET", "lock{a}", "lock{b}"], ["RENAME", "lock{a}", "b"],
                        ["MSETEX", 2, "a", 1, "b", 1, "EX", TTL_S],
                        ["EVAL", "redis.call('GET', 'b') redis.call('GET', 'lock{a}')", 1, "b"]):
            with pytest.raises(redis.ResponseError, match="shard 1 is .* ahead of shard 2"):
                first.client().execute_command(*command)
        assert first.client().mset({"a": 1, "b": 1})
        leader = cluster.leader()
        clocks.shift(leader, -ERROR_S)

        done(cluster.others(leader)[0], "clock", "correct")

        check_times(cluster)
        wait_until(lambda: all(f"ahead of the wall clock of node {leader.id}" in warning_of(node)
                               for node in cluster.nodes), 10, "a warning on all nodes")
        done(first, "shard", "merge", 2, 1)
        check_times(cluster)


def test_a_shard_whose_voters_have_wrong_wall_clocks_stays_with_the_others(tmp_path):
    cluster, clocks = with_clocks(tmp_path, 3, 0, replicas=1)
    with cluster:
        done(cluster.nodes[0], "shard", "split", 1)
        wrong = cluster.leader_of("a")
        take_locks(wrong)
        clocks.shift(wrong, ERROR_S)

        done(cluster.others(wrong)[0], "clock", "correct")

        check_times(cluster)


def test_a_shard_that_starts_after_the_measurement_is_corrected_too(tmp_path):
    cluster, clocks = with_clocks(tmp_path, 1, -ERROR_S, move_bytes_per_second_max=500 << 10)
    with cluster:
        node = cluster.nodes[0]
        fill(node, 500, 10_000)
        take_locks(node)
        clocks.shift(node, 0)
        with copying(node, "split", 1):
            done(node, "clock", "correct")
            cluster.wait_shards(2, deadline_s=15)
        wait_until(lambda: not warning_of(node), 10, "right clocks in both shards")
        check_times(cluster)

"""`seshat shard cancel`, and what else may interrupt a move of slots."""

import contextlib
import json
import re
import subprocess
import time

from cluster import Cluster, wait_until
from test_shards import assert_has, done, fill, settings


@contextlib.contextmanager
def copying(node, *arguments):
    """Runs a `seshat shard` command on shard 1, until it has copied some keys."""
    with subprocess.Popen(node.command_to_ask("shard", *arguments), text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as command:
        try:
            wait_until(lambda: node.shards()[0]["keys_moved"] or command.poll() is not None, 30,
                       "copied keys")
            yield command
        finally:
            command.kill()


def assert_canceled(command):
    assert "the move was canceled" in command.communicate(timeout=30)[1]
    assert command.returncode == 1


def stored_keys(node):
    return sum(map(float, re.findall(r"^storage_num_keys\S* (\S+)", node.metrics(), re.MULTILINE)))


def test_a_split_and_a_merge_are_canceled_and_their_copies_removed(tmp_path):
    environment = settings(balance="no", replicas=1, move_bytes_per_second_max=256 << 10)
    with Cluster(tmp_path, environment=environment) as cluster:
        target, second, third = cluster.nodes
        assert "on nodes 1" in done(second, "shard", "split", 1, "--slots", 0).stdout
        values = fill(second, 1000, 10_000)

        with copying(second, "merge", 1, 2) as merge:
            wait_until(lambda: stored_keys(target) > len(values), 30, "keys in the target")
            target.kill()
            cluster.leader(among=[second, third])
            assert done(third, "shard", "cancel", 2).stdout == (
                "the move is canceled; shard 1 has slots 1-16383\n")
            assert_canceled(merge)
        target.start()
        cluster.wait_ready()
        assert_has(target, values)
        wait_until(lambda: stored_keys(target) == len(values), 30, "the removal of the copies")

        with copying(second, "split", 1) as split:
            assert json.loads(done(third, "shard", "cancel", 1, "--json").stdout)["slots"] == (
                "1-16383")
            assert_canceled(split)
        wait_until(lambda: "dropped this node's replica" in second.log_tail(), 30, "the cleanup")

        done(third, "shard", "move", 1, "--slots", "1-50", "--to-shard", 2)
        assert_has(third, values)
        for shard, words in (1, "no slots are moving"), (3, "there is no shard 3"):
            refused = third.ask("shard", "cancel", shard)
            assert refused.returncode == 1 and words in refused.stderr


def test_flushing_an_empty_database_does_not_restart_a_copy(tmp_path):
    environment = settings(balance="no", move_bytes_per_second_max=1 << 20)
    with Cluster(tmp_path, count=1, environment=environment) as cluster:
        node = cluster.nodes[0]
        values = fill(node, 400, 10_000)
        empty = node.client(db=5)
        for arguments in ("split", 1), ("merge", 1, 2):
            with copying(node, *arguments) as command:
                wait_until(lambda: empty.flushdb() and command.poll() == 0, 30, "the move")
        assert "whole databases" not in node.log_tail(1000)
        assert_has(node, values)


def test_a_cancellation_that_races_with_the_hand_over_tells_the_truth(tmp_path):
    with Cluster(tmp_path, environment=settings(balance="no")) as cluster:
        first, second, _ = cluster.nodes
        done(first, "shard", "split", 1, "--slots", 0)
        values = fill(first, 500, 100)
        for turn in range(5):
            before = first.shards()[1]["slot_count"]
            slots = f"{turn * 100 + 1}-{turn * 100 + 100}"
            with subprocess.Popen(first.command_to_ask(
                    "shard", "move", 1, "--slots", slots, "--to-shard", 2)) as move:
                time.sleep(turn * 0.03)  # any timing is valid; this only varies it
                is_canceled = second.ask("shard", "cancel", 1).returncode == 0
                assert move.wait(60) == (1 if is_canceled else 0)
            assert first.shards()[1]["slot_count"] == before + (0 if is_canceled else 100)
            assert_has(second, values)

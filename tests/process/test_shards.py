"""Shards that split, move and merge: by hand, by themselves, and while a cluster grows and shrinks.

SESHAT_TEST_FULL=1 grows to nine nodes with 16 shards and does it slowly; `-s` shows the figures.
"""

import collections
import concurrent.futures
import itertools
import json
import math
import os
import re
import shlex
import subprocess
import time
import types

import redis

import test_linearizability as registers
import test_transactions as appends
from cluster import PATIENCE, Cluster, Node, seshat, wait_until
from history import Load, is_not_applied
from linearizability import find_anomaly
from network import Network

IS_FULL = bool(os.environ.get("SESHAT_TEST_FULL"))
ELECTION_S = 1  # raft.election_timeout_max_ms


def settings(**values):
    return {f"SESHAT_SHARDS_{name.upper()}": str(value) for name, value in values.items()}


def done(node, *arguments):
    result = node.ask(*arguments)
    assert result.returncode == 0, result.stdout + result.stderr
    return result


def fill(node, count, size):
    values = {f"key:{i}": os.urandom(size) for i in range(count)}
    node.client().mset(values)
    return values


def assert_has(node, values):
    assert node.client().mget(list(values)) == list(values.values())


def is_even(cluster):
    shards = [each for each in cluster.nodes[0].shards() if each["slot_count"]]
    for counts in (collections.Counter(each["leader"] for each in shards),
                   collections.Counter(node for each in shards for node in each["replicas"])):
        mean = counts.total() / len(cluster.nodes)
        if any(abs(counts[node.id] - mean) >= max(1, 0.2 * mean) for node in cluster.nodes):
            return False
    return shards and all(each["wanted"] == each["replicas"] for each in shards)


def test_shards_split_move_and_merge_by_hand(tmp_path):
    environment = {**settings(balance="no"), "SESHAT_LIMITS_REQUEST_MS_MAX": "3000"}
    with Cluster(tmp_path, count=4, environment=environment) as cluster:
        first, *_, last = cluster.nodes
        values = fill(first, 500, 100)

        assert done(last, "shard", "split", 1).stdout == (
            "shard 2 has slots 8192-16383 on nodes 1,2,3\n")
        third = json.loads(done(last, "shard", "split", 1, "--slots", "0-99,120", "--json").stdout)
        assert (third["shard_id"], third["slots"], third["replicas"]) == (3, "0-99,120", [1, 2, 4])
        assert "slots 0-99,120,8192-16383 on" in done(last, "shard", "merge", 3, 2).stdout
        assert "shard 1 has slots 100-8191 on" in done(
            last, "shard", "move", 2, "--slots", 120, "--to-shard", 1).stdout
        assert "on nodes 2,3,4" in done(first, "shard", "move", 2, "--from", 1, "--to", 4).stdout

        # Node 1 has no replica, and yet it knows the leader.
        wait_until(lambda: first.shards()[1]["leader"] > 1, 10, "a leader")
        successor = 3 if first.shards()[1]["leader"] == 2 else 2
        wait_until(lambda: first.ask("leader", "transfer", "--group", 2, "--to", successor)
                   .returncode == 0, 10, "a transfer")
        wait_until(lambda: first.shards()[1]["leader"] == successor, 1, "the new leader known")

        for arguments, words in [
                ("split 9", "there is no shard 9"),
                ("split 2 --slots 500", "which has 0-99,8192-16383"),
                ("merge 2 2", "another shard"),
                ("move 1 --from 1 --to 2", "on every node"),
                ("move 2 --from 2 --to 3", "is on nodes 2,3,4"),
                ("move 2 --from 2 --to 9", "node 9 is not a member"),
                ("move 2", "allowed: --from and --to")]:
            refused = first.ask("shard", *shlex.split(arguments))
            assert refused.returncode != 0 and words in refused.stderr, refused

        wait_until(lambda: len(first.shards()) == 2, 20, "the end of shard 3")
        wait_until(lambda: sum(each["keys"] for each in first.shards()) == len(values), 10,
                   "each key counted once")
        assert "2,3,4" in done(first, "shard", "list").stdout
        wait_until(lambda: "shard 3 ends: it has no slots" in "".join(
            node.log_tail(1000) for node in cluster.nodes), 10, "the reason in a log")
        for node in cluster.nodes:
            assert_has(node, values)


def test_a_new_leader_continues_a_split(tmp_path):
    environment = settings(balance="no", move_bytes_per_second_max=4 << 20)
    with Cluster(tmp_path, environment=environment) as cluster:
        first = cluster.leader()
        second, third = cluster.others(first)
        values = fill(first, 1200, 10_000)

        def snapshot_bytes_sent(node):
            lines = re.findall(r'transport_bytes_sent_total.*channel="snapshot".* (\S+)', node.metrics())
            return sum(map(float, lines))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            split = pool.submit(done, second, "shard", "split", 1, "--slots", "0-16383")
            wait_until(lambda: snapshot_bytes_sent(first) > 2 * 5e6, 30, "both have 5 MB")
            changed = {key: b"new" for key in list(values)[:100]}
            assert first.client().mset(changed) and first.client().delete("key:100")
            first.kill()
            split.result()

        assert snapshot_bytes_sent(second) + snapshot_bytes_sent(third) < 10e6
        assert_has(second, values | changed | {"key:100": None})


def test_a_split_brings_all_kinds_of_keys_to_a_founder_that_dies_meanwhile(tmp_path):
    environment = settings(balance="no", move_bytes_per_second_max=4 << 20)
    with Cluster(tmp_path, environment=environment) as cluster:
        first = cluster.leader()
        absent = cluster.others(first)[0]
        client = first.client()
        values = fill(first, 2000, 1000) | {"large": os.urandom(9 << 20)}
        client.set("large", values["large"])
        client.set("expiring", "v", px=3_600_000)
        members = {os.urandom(100): score for score in range(10_000)}
        client.zadd("moved", members)
        assert client.move("moved", 3)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            split = pool.submit(done, first, "shard", "split", 1, "--slots", "0-16383")
            wait_until(lambda: split.done() or any((absent.directory / "incoming").iterdir()), 30,
                       "the copy has begun")
            status = done(first, "status").stdout
            assert "moving" in status or len(first.shards()) > 1
            absent.kill()
            assert "on nodes 1,2,3" in split.result().stdout
        absent.start()
        cluster.wait_ready()
        wait_until(lambda: first.ask("leader", "transfer", "--group", 2, "--to", absent.id)
                   .returncode == 0, 30, "the absent founder leads")

        assert_has(absent, values)
        assert absent.client().pttl("expiring") > 0
        assert absent.client(db=3).zrange("moved", 0, -1) == list(members)
        assert absent.client(db=3).flushdb()
        assert absent.client().dbsize() == len(values) + 1
        for node in cluster.nodes:
            node.stop()
            inspected = seshat("inspect", "--data-dir", node.directory)
            assert inspected.returncode == 0, inspected.stdout + inspected.stderr


def test_a_shard_without_a_majority_is_reported_by_a_node_without_it_and_does_not_move(tmp_path):
    with Cluster(tmp_path, count=5, environment=settings(balance="no")) as cluster:
        last = cluster.node(5)
        fill(last, 100, 10)
        assert "on nodes 1,2,3" in done(last, "shard", "split", 1).stdout
        leader = wait_until(lambda: last.shards()[1]["leader"], 10, "a leader")
        lost = [leader, leader % 3 + 1]
        for node_id in lost:
            cluster.node(node_id).kill()

        problem = "shard 2: only 1 of its 3 nodes can be reached"
        wait_until(lambda: problem in str(last.admin("/health")), 30, "an alarm")
        assert last.shards()[1]["leader"] not in lost
        for arguments in ("split", 2), ("merge", 1, 2):
            assert problem in last.ask("shard", *arguments).stderr


def test_a_large_shard_splits_once_and_gives_its_room_back(tmp_path):
    environment = settings(split_bytes="24MiB", replicas=1)
    with Cluster(tmp_path, count=2, environment=environment) as cluster:
        node = cluster.nodes[0]
        values = fill(node, 1000, 30_000)

        def has_shrunk():
            shards = node.shards()
            return len(shards) > 1 and shards[0]["bytes"] < 20 << 20
        wait_until(has_shrunk, 30, "a split, and half of the bytes gone")
        wait_until(lambda: "more than shards.split_bytes" in done(node, "status").stdout, 10,
                   "the reason in the status")
        assert len(cluster.wait_shards(2)) == 2
        assert any('balancer_steps_total{reason="large_shard"} 1' in each.metrics()
                   for each in cluster.nodes)
        assert_has(node, values)


def test_a_hot_shard_splits_and_a_dead_nodes_replicas_are_made_anew(tmp_path):
    environment = settings(split_commands_per_second=10, rest_seconds=1, dead_node_seconds=3)
    with Cluster(tmp_path, count=4, environment=environment) as cluster:
        dead, *_, witness = cluster.nodes
        with Load([witness], writers=4) as load:
            wait_until(lambda: any(each["slot_count"] and dead.id in each["replicas"]
                                   for each in witness.shards()[1:]), 30, "a split")
            dead.kill()
        wait_until(lambda: {tuple(each["replicas"]) for each in witness.shards()[1:]} == {(2, 3, 4)},
                   30, "all replicas on the living")
        assert any("node 1 has been silent" in each["wanted_reason"] for each in witness.shards())
        load.check_on(witness)


class ScriptClient(appends.Client):
    """Appends to two lists and reads a third, by a script that makes up their names."""

    SCRIPT = """redis.call('RPUSH', ARGV[1] .. ARGV[2], ARGV[5])
                redis.call('RPUSH', ARGV[1] .. ARGV[3], ARGV[5])
                return redis.call('LRANGE', ARGV[1] .. ARGV[4], 0, -1)"""

    def take_turn(self, connection):
        value = next(self.values)
        prefix, names = f"list:{value // appends.VALUES_OF_LISTS}:", self.random.sample("abc", 3)
        read = ["read", prefix + names[2], None]
        script = {"where": f"a script, node {self.node.id}", "called": time.monotonic_ns(),
                  "outcome": "unknown",
                  "operations": [["append", prefix + name, value] for name in names[:2]] + [read]}
        self.history.append(script)
        reply, = appends.ask(connection, ("EVAL", self.SCRIPT, 0, prefix, *names, value))
        if not isinstance(reply, redis.ResponseError):
            read[2] = [int(each) for each in reply]
            script.update(outcome="done", returned=time.monotonic_ns())
            self.done += 1
        elif is_not_applied(reply):
            script["outcome"] = "not applied"


class Consumer(appends.Client):
    """Waits for jobs. BLMOVE keeps each, so that one whose reply is lost can still be found."""

    def take_turn(self, connection):
        reply, = appends.ask(connection, ("BLMOVE", "jobs", "taken", "LEFT", "RIGHT", 1))
        if isinstance(reply, bytes):
            self.history.append(int(reply))
            self.done += 1


class Producer(appends.Client):
    def take_turn(self, connection):
        self.stop_requested.wait(0.1)  # so that consumers have to wait
        value = next(self.values)
        if isinstance(appends.ask(connection, ("RPUSH", "jobs", value))[0], int):
            self.history.append(value)
            self.done += 1


class Prober(appends.Client):
    """Writes and reads keys of all shards in turn, alone and across shards. It repeats each request
    until it works, and notes how long that took."""

    SWAP = "redis.call('SET', ARGV[1], redis.call('GETSET', KEYS[1], 1) or 1)"

    def take_turn(self, connection):
        key, other = (f"probe:{(self.done // 5 + 7 * self.number + i) % 100}" for i in (0, 50))
        command = [("SET", key, 1), ("GET", key), ("MSET", key, 1, other, 1), ("MGET", key, other),
                   ("EVAL", self.SWAP, 1, key, other)][self.done % 5]
        if len(self.history) == self.done:
            self.stop_requested.wait(0.02)
            self.history.append(types.SimpleNamespace(
                node=self.node.id, command=command[0], began=time.monotonic(), wait=0, attempts=0))
        request = self.history[-1]
        request.attempts += 1
        try:
            reply, = appends.ask(connection, command)
        finally:
            request.wait = time.monotonic() - request.began
        self.done += not isinstance(reply, redis.ResponseError)


class MixedLoad(appends.Clients):
    """All kinds of clients, on every node."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.clients = [Producer(cluster.nodes[0], 0, self.values)]
        self.outages = []  # (node id, from, until)
        for node in cluster.nodes:
            self.add(node)

    def add(self, node):
        added = [kind(node, node.id, self.values)
                 for kind in (appends.Client, ScriptClient, Consumer, Prober)]
        added.append(registers.Client(node, node.id))
        self.clients += added
        return added

    def of(self, *kinds):
        return [client for client in self.clients if type(client) in kinds]

    def noted_by(self, *kinds):
        return [each for client in self.of(*kinds) for each in client.history]

    def history(self):
        return self.noted_by(appends.Client, ScriptClient)

    def probes(self):
        """Those through nodes that were well at the time, the slowest last."""
        return sorted((each for each in self.noted_by(Prober) if not any(
            node == each.node and began < each.began + each.wait and each.began < until
            for node, began, until in self.outages)), key=lambda each: each.wait)

    def let_each_kind_run(self):
        def count(kind):
            return sum(client.done for client in self.of(kind))
        goals = {type(each): count(type(each)) + (30 if IS_FULL else 5) for each in self.clients}
        for kind, goal in goals.items():
            wait_until(lambda: count(kind) >= goal, 30, f"progress of {kind}")

    def check(self, path):
        status, verdict = appends.check(self.history() + self.read_everything(), path)
        assert status == 0, verdict
        for key in registers.KEYS:
            history = [each for client in self.of(registers.Client) for each in client.seen[key]]
            assert find_anomaly(history) is None
        taken, left = ([int(job) for job in jobs] for jobs in self.cluster.nodes[0].client()
                       .pipeline().lrange("taken", 0, -1).lrange("jobs", 0, -1).execute())
        pushed, got = self.noted_by(Producer), self.noted_by(Consumer)
        assert len(set(taken + left)) == len(taken + left) and len(set(got)) == len(got)
        assert [job for job in taken + left if job in pushed] == pushed
        assert set(got) <= set(taken)


def test_a_cluster_grows_and_shrinks_under_load_and_faults(tmp_path):
    nodes, shards = (9, 16) if IS_FULL else (5, 4)
    (tmp_path / "secret").write_text("s" * 32)
    extra = ["--cluster-secret-file", str(tmp_path / "secret"), "--protected-mode", "no"]
    with Network() as network, Cluster(tmp_path, extra=extra, network=network, shards=shards,
                                       environment=settings(rest_seconds=2)) as cluster:
        first = cluster.nodes[0]
        values = fill(first, 2000 if IS_FULL else 200, 100)
        faults = itertools.cycle([("kill", Node.kill, Node.start),
                                  ("pause", Node.pause, Node.resume),
                                  ("cut", network.cut_off, network.heal)])

        def disturb(node):
            name, begin, end = next(faults)
            began = time.monotonic()
            begin(node)
            load.let_each_kind_run()
            end(node)
            cluster.wait_ready([node])
            load.outages.append((node.id, began, time.monotonic()))
            slowest = [each for each in load.probes() if each.began + each.wait > began][-1]
            print(f"{name} of node {node.id} of {len(cluster.nodes)}: {slowest.command} through "
                  f"node {slowest.node} took {slowest.wait:.2f} s")

        with MixedLoad(cluster) as load:
            for node_id in range(4, nodes + 1):
                joined = cluster.start_joining(node_id, first)
                cluster.wait_ready([joined])
                for client in load.add(joined):
                    client.start()
                disturb(cluster.node(node_id - 2))  # while replicas move to the new node
            wait_until(lambda: is_even(cluster), 60, "replicas and leaders spread evenly")
            print(first.ask("status").stdout)
            for leaving in cluster.nodes[1:-2]:
                load.outages.append((leaving.id, time.monotonic(), math.inf))  # it may stop now
                with subprocess.Popen(first.command_to_ask("node", "drain", leaving.id)) as drain:
                    try:
                        wait_until(lambda: not is_staying(leaving, first), 30, "the drain begun")
                        disturb(cluster.nodes[2])
                        assert drain.wait(timeout=60 * PATIENCE) == 0
                    finally:
                        drain.kill()
                cluster.forget(leaving)
            load.let_each_kind_run()

        cluster.wait_ready()
        assert {tuple(each["replicas"]) for each in first.shards()} == {(1, nodes - 1, nodes)}
        load.check(tmp_path / "history")
        for node in cluster.nodes:
            assert_has(node, values)
        probes = load.probes()
        refused = [each for each in probes if each.attempts > 1]
        print(f"{sum(each.done for each in load.clients)} requests; of {len(probes)} timed ones "
              f"{len(refused)} were refused. The slowest:", *probes[-10:], sep="\n")
        # A vote may be split, and then takes a second round.
        assert probes[-1].wait < 2 * ELECTION_S * PATIENCE


def is_staying(node, asked):
    return any(each["node_id"] == node.id and each["state"] != "leaving"
               for each in asked.status()["nodes"])

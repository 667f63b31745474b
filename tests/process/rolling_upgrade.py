"""Rolling upgrades from an earlier release under load, and downgrades. `make upgrade` runs them.

SESHAT_OLD_BINARY is the release, and SESHAT_BINARY the new version.
"""

import contextlib
import os
import re
import threading

import pytest
import redis
import releases
from cluster import BINARY, Cluster, run, wait_until
from history import is_not_applied

OLD_BINARY = os.environ["SESHAT_OLD_BINARY"]
PASSWORD = "the password of the cluster"
NEW_LEVEL = 5
YEAR_2100_MS = 4_102_444_800_000
SCRIPT = "redis.call('HSET', KEYS[2], ARGV[1], 1) return redis.call('RPUSH', KEYS[1], ARGV[1])"


class Worker(threading.Thread):
    """Calls `step(client, number)` for 1, 2, 3, ..., and moves to the next node now and then."""

    def __init__(self, name, nodes, step):
        super().__init__(name=name, daemon=True)
        self.nodes, self.step = nodes, step
        self.acknowledged = {}  # the result of each number
        self.unknown = set()
        self.failure = None
        self.stopping = threading.Event()

    def run(self):
        number = turn = 0
        while not self.stopping.wait(0.01):
            turn += 1
            client = self.nodes[turn % len(self.nodes)].client(password=PASSWORD)
            try:
                client.ping()
            except redis.RedisError:
                continue
            for _ in range(8):
                number += 1
                if self.stopping.wait(0.02) or not self.attempt(client, number):
                    break
            client.connection_pool.disconnect()

    def attempt(self, client, number):
        try:
            self.acknowledged[number] = self.step(client, number)
            return True
        except redis.RedisError as error:
            if is_not_applied(error):
                return False
            self.unknown.add(number)
            # redis-py wraps the error of a connection that watches keys.
            if not re.search("ConnectionError|UNKNOWN", repr(error)):
                self.failure = error
            return False

    def check_took_effect(self, numbers):
        """Each acknowledged step took effect once, and no step that was refused."""
        numbers = [int(number) for number in numbers]
        assert self.failure is None, f"{self.name}: {self.failure}"
        assert len(numbers) == len(set(numbers)), f"{self.name}: applied twice"
        assert set(numbers) - self.unknown == set(self.acknowledged), self.name


def set_with_ttl(client, number):
    client.execute_command("SET", f"ttl:{number}", number, "PXAT", YEAR_2100_MS + number)


def set_and_expire(client, number):
    client.set(f"short:{number}", number, px=1 + number % 300)


def transfer(client, number):
    """Its keys are in several slots. Watching an absent key writes rows that level 3 changes."""
    with client.pipeline() as pipeline:
        pipeline.watch(f"absent:{number}")
        pipeline.multi()
        pipeline.sadd("from", number).zadd("to", {number: number}).xadd("audit", {"n": number})
        pipeline.execute()


def pop_job(client, _):
    job = client.blpop(["{q}empty", "{q}jobs"], timeout=1)
    return job and int(job[1])


STEPS = {
    "ttl": set_with_ttl,
    "short": set_and_expire,
    "script": lambda client, number: client.eval(SCRIPT, 2, "script:list", "script:hash", number),
    "transfer": transfer,
    "producer": lambda client, number: client.rpush("{q}jobs", number),
    "consumer 1": pop_job,
    "consumer 2": pop_job,
}


class Workload:
    def __init__(self, nodes):
        self.workers = {name: Worker(name, nodes[i % len(nodes):] + nodes[:i % len(nodes)], step)
                        for i, (name, step) in enumerate(STEPS.items())}

    def __enter__(self):
        for worker in self.workers.values():
            worker.start()
        return self

    def __exit__(self, *_):
        for worker in self.workers.values():
            worker.stopping.set()
        for worker in self.workers.values():
            worker.join()

    def advance(self):
        """Waits until every worker has had enough steps acknowledged to have met every node."""
        goals = {worker: len(worker.acknowledged) + 24 for worker in self.workers.values()}
        for worker, goal in goals.items():
            wait_until(lambda w=worker, g=goal: w.failure or len(w.acknowledged) >= g, 30,
                       f"progress of {worker.name}")
            assert worker.failure is None, f"{worker.name}: {worker.failure}"

    def check(self, node):
        client = releases.raw_client(node, password=PASSWORD)
        call, workers = client.execute_command, self.workers
        numbers = [int(key[4:]) for key in call("KEYS", "ttl:*")]
        workers["ttl"].check_took_effect(numbers)
        assert all(call("PEXPIRETIME", f"ttl:{n}") == YEAR_2100_MS + n for n in numbers)
        wait_until(lambda: not call("KEYS", "short:*"), 10, "the expiry of all short TTLs")
        workers["script"].check_took_effect(call("LRANGE", "script:list", 0, -1))
        assert set(call("HKEYS", "script:hash")) == set(call("LRANGE", "script:list", 0, -1))
        workers["transfer"].check_took_effect(call("SMEMBERS", "from"))
        assert set(call("SMEMBERS", "from")) == set(call("ZRANGE", "to", 0, -1))
        assert call("XLEN", "audit") == call("SCARD", "from")

        producer, consumers = workers["producer"], [workers["consumer 1"], workers["consumer 2"]]
        jobs = [job for each in consumers for job in each.acknowledged.values() if job]
        jobs += map(int, call("LRANGE", "{q}jobs", 0, -1))
        assert len(jobs) == len(set(jobs)), "a job was delivered twice"
        assert set(jobs) <= set(producer.acknowledged) | producer.unknown
        # A pop whose connection broke may have taken one job.
        assert len(set(producer.acknowledged) - set(jobs)) <= sum(
            len(each.unknown) for each in consumers)


@contextlib.contextmanager
def old_cluster(directory, shards):
    password_file = directory / "password"
    password_file.write_text(PASSWORD)
    cluster = Cluster(directory, extra=["--password-file", str(password_file)], shards=shards,
                      environment={"SESHAT_STATE_COMPARISON_SECONDS": "1"})
    for node in cluster.nodes:
        node.binary = OLD_BINARY
    with cluster:
        yield cluster


def level_of(node):
    return node.client(password=PASSWORD).info("everything")["feature_level"]


def restart(cluster, node, binary, workload, level_max=None, kill=False):
    if kill:
        node.kill()
    else:
        assert node.stop() == 0
    node.binary = binary
    node.environment.pop("SESHAT_FEATURE_LEVEL_MAX", None)
    if level_max:
        node.environment["SESHAT_FEATURE_LEVEL_MAX"] = str(level_max)
    node.start()
    cluster.wait_ready()
    workload.advance()
    releases.assert_replicas_agree(cluster.nodes, cluster.shard_count, password=PASSWORD)


def hand_leadership_to(cluster, node):
    """So that entries of either version are applied by the other."""
    for group in ["system", *(shard["shard_id"] for shard in node.shards())]:
        node.ask("leader", "transfer", "--group", group, "--to", node.id)


@pytest.mark.parametrize("shards", [1, 4])
def test_the_level_rises_after_the_last_node_and_nothing_is_lost(tmp_path, shards):
    with old_cluster(tmp_path, shards) as cluster:
        first, second, last = cluster.nodes
        old_level = level_of(first)
        with Workload(cluster.nodes) as workload:
            workload.advance()
            restart(cluster, first, BINARY, workload)
            hand_leadership_to(cluster, first)
            restart(cluster, second, BINARY, workload, kill=True)
            hand_leadership_to(cluster, last)
            workload.advance()
            assert [level_of(node) for node in cluster.nodes] == [old_level] * 3

            restart(cluster, last, BINARY, workload)
            wait_until(lambda: all(level_of(node) == NEW_LEVEL for node in cluster.nodes), 10,
                       "the new level")
            workload.advance()
            restart(cluster, first, BINARY, workload, kill=True)
        for node in cluster.nodes:
            workload.check(node)
            with pytest.raises(redis.AuthenticationError):
                node.client().get("ttl:1")

        # A killed node has the new level only in its log; one that stopped has it in its data.
        for node, stop in [(second, second.kill), (last, last.stop)]:
            stop()
            node.binary = OLD_BINARY
            refused = run(node.arguments())
            assert refused.returncode > 0
            assert "newer Seshat" in refused.stderr or f"level {NEW_LEVEL}" in refused.stderr
            node.binary = BINARY
            releases.start(cluster, [node])
            workload.check(node)
        releases.assert_replicas_agree(cluster.nodes, shards, password=PASSWORD)


@pytest.mark.parametrize("shards", [1, 4])
def test_a_cluster_that_is_held_back_can_be_downgraded(tmp_path, shards):
    with old_cluster(tmp_path, shards) as cluster:
        old_level = level_of(cluster.node(1))
        with Workload(cluster.nodes) as workload:
            for node in cluster.nodes:
                restart(cluster, node, BINARY, workload, level_max=old_level)
            for node in cluster.nodes:
                assert node.ask("snapshot", "create").returncode == 0
                assert level_of(node) == old_level
            for node in cluster.nodes:
                restart(cluster, node, OLD_BINARY, workload, kill=node.id == 2)
        for node in cluster.nodes:
            workload.check(node)


def test_the_release_connects_to_a_node_with_two_secrets(tmp_path):
    (tmp_path / "secret").write_bytes(b"\xef\xbb\xbf" + b"a" * 32 + b"\n\0second line \r\n")
    (tmp_path / "secret.next").write_text("n" * 32)
    cluster = Cluster(tmp_path, count=2, extra=["--cluster-secret-file", tmp_path / "secret"])
    old, new = cluster.nodes
    old.binary = OLD_BINARY

    with cluster:
        assert [node.client().incr("n") for node in cluster.nodes] == [1, 2]
        for binary, node in ((BINARY, old), (OLD_BINARY, new)):
            listed = run([binary, "node", "list", "--addr", node.internal_address, *node.extra])
            assert listed.returncode == 0, listed.stderr
        check = new.ask("secret", "check", "--timeout", 0)
        assert check.returncode == 0 and "node 1: ok, two secrets" in check.stdout

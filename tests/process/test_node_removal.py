"""The clients of a node that is removed lose no job, get no error, and are not left hanging."""

import collections
import concurrent.futures
import contextlib
import itertools
import subprocess
import threading
import time

import redis

from cluster import PATIENCE, Cluster, wait_until
from resp_connection import Connection, first_error
from test_blocking import Waiter, wait_blocked
from test_membership import members, replace

# With two shards, each has one of these at least.
QUEUES = ["b", "c", "a"]
PAUSE_MAX_S = 1 * PATIENCE
EXIT_REMOVED = 2


class Workers:
    """Producers and consumers on `node`. They go to `fallback` when it closes their connections."""

    def __init__(self, node, fallback):
        self.node, self.fallback = node, fallback
        self.pushed, self.delivered, self.errors, self.pauses = [], [], [], []
        self.numbers = itertools.count()
        self.moved = []  # one item for each client that has gone to `fallback`
        self.stop = threading.Event()
        self.steps = [(step, queue) for queue in QUEUES
                      for step in (self.push, self.pop, self.pop_blocking)]
        self.pool = concurrent.futures.ThreadPoolExecutor(len(self.steps))
        self.clients = [self.pool.submit(self.run, *step) for step in self.steps]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop.set()
        for client in self.clients:
            client.result()
        self.pool.shutdown()

    def call(self, connection, *command):
        reply = connection.call(*command)
        if first_error(reply) is None:
            return reply
        self.errors.append(reply)
        return None

    def push(self, connection, queue):
        job = b"%d" % next(self.numbers)
        if self.call(connection, "RPUSH", queue, job):
            self.pushed.append(job)

    def pop(self, connection, queue):
        if job := self.call(connection, "LPOP", queue):
            self.delivered.append(job)

    def pop_blocking(self, connection, queue):
        if reply := self.call(connection, "BLPOP", queue, "0.2"):
            self.delivered.append(reply[1])

    def run(self, step, queue):
        answered_at = time.monotonic()

        def work_on(node):
            nonlocal answered_at
            with contextlib.closing(Connection(node.client_port, 15 * PATIENCE)) as connection:
                while not self.stop.is_set():
                    step(connection, queue)
                    self.pauses.append(time.monotonic() - answered_at)
                    answered_at = time.monotonic()
        try:
            work_on(self.node)
        except ConnectionError:
            self.moved.append(queue)
            work_on(self.fallback)

    def wait_for_progress(self):
        wanted = len(self.delivered) + 50
        wait_until(lambda: len(self.delivered) >= wanted, 10, "more jobs are delivered")

    def wait_until_all_have_moved(self):
        wait_until(lambda: len(self.moved) == len(self.steps), 20, "all connections are closed")
        self.wait_for_progress()

    def assert_nothing_is_lost(self):
        """A command without a reply was not applied, so the counts are exact."""
        with self.fallback.client() as client:
            queued = [job for queue in QUEUES for job in client.lrange(queue, 0, -1)]
            client.delete(*QUEUES)  # The next workers begin with empty queues.
        pushed = collections.Counter(self.pushed)
        found = collections.Counter(self.delivered + queued)
        print(f"{len(self.pushed)} jobs; the longest pause was {max(self.pauses):.2f} s")
        assert {"lost": list(pushed - found), "extra": list(found - pushed),
                "errors": set(self.errors)} == {"lost": [], "extra": [], "errors": set()}
        assert max(self.pauses) < PAUSE_MAX_S


def assert_stops_as_removed(cluster, node):
    wait_until(lambda: not node.is_running(), 20, f"node {node.id} stopped")
    assert node.process.returncode == EXIT_REMOVED, node.log_tail()
    cluster.forget(node)


def remove_under_load(cluster, node):
    staying = cluster.others(node)[0]
    idle = Waiter(node, "BLPOP", "empty", 0)
    wait_blocked(node, 1)
    with Workers(node, staying) as workers:
        workers.wait_for_progress()
        done = staying.ask("node", "remove", node.id)
        assert done.returncode == 0, done.stderr
        workers.wait_until_all_have_moved()
    workers.assert_nothing_is_lost()
    wait_until(idle.done, 10, "the idle client is disconnected")
    assert isinstance(idle.error, redis.ConnectionError)
    assert_stops_as_removed(cluster, node)


def test_a_follower_and_then_the_leader_of_the_last_two_nodes(tmp_path):
    with Cluster(tmp_path) as cluster:
        remove_under_load(cluster, cluster.others(cluster.leader())[0])
        remove_under_load(cluster, cluster.leader())


def test_nodes_with_few_and_with_many_replicas(tmp_path):
    with Cluster(tmp_path, count=5, shards=2) as cluster:
        def has_replica(node):
            return node.id in node.shards()[1]["replicas"]
        remove_under_load(cluster, next(node for node in cluster.nodes if not has_replica(node)))
        remove_under_load(cluster, cluster.node(cluster.nodes[0].shards()[1]["leader"]))


def test_a_node_that_is_replaced(cluster):
    staying, old = cluster.nodes[0], cluster.nodes[-1]
    with Workers(old, staying) as workers:
        workers.wait_for_progress()
        replace(cluster, old.id, 9, staying)
        workers.wait_until_all_have_moved()
    workers.assert_nothing_is_lost()
    assert_stops_as_removed(cluster, old)


def test_a_node_serves_while_its_replica_has_nowhere_to_go(tmp_path):
    with Cluster(tmp_path, count=4, shards=2) as cluster:
        replicas = cluster.nodes[0].shards()[1]["replicas"]
        staying, node = cluster.node(replicas[0]), cluster.node(replicas[1])
        spare = next(each for each in cluster.nodes if each.id not in replicas)
        spare.stop()
        with Workers(node, staying) as workers:
            removal = subprocess.Popen(staying.command_to_ask("node", "remove", node.id))
            wait_until(lambda: node.id in staying.group()["learners"], 20, "it has no vote")
            workers.wait_for_progress()
            assert members(staying)[node.id] == "leaving"
            assert not workers.moved

            spare.start()
            assert removal.wait(60 * PATIENCE) == 0
            workers.wait_until_all_have_moved()
        workers.assert_nothing_is_lost()
        assert_stops_as_removed(cluster, node)

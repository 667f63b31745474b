"""A job that is taken from a queue reaches its worker, whatever its size.

A worker whose node keeps running gets the reply of every applied write. A write whose reply could
never be delivered is not applied, and a worker whose node is gone takes no job.
"""

import collections
import concurrent.futures
import contextlib
import itertools
import threading
import time

import pytest

from cluster import Cluster, wait_until
from job_queues import abridged, connect, expect, make_job, place, push, revive
from network import Network, ip
from resp_connection import encode, first_error
from test_blocking import wait_blocked

JOB_BYTES = 5000
MIB = 1 << 20
# The leader notices within this time that a node is dead or frozen.
DETECTION_S = 0.3


@pytest.fixture(name="cluster")
def empty_cluster(request, layout):
    """The shared cluster that the test's parameter `layout` names, with all nodes running."""
    running = request.getfixturevalue(layout)
    revive(running)
    running.nodes[0].client().flushall()
    return running


on_both_layouts = pytest.mark.parametrize("layout", ["one shard", "four shards"])
on_remote_nodes = pytest.mark.parametrize(
    ("layout", "role"), [("one shard", "follower"), ("four shards", "no replica")])


class Worker:
    """Pushes jobs to a queue of its own, and expects to take exactly those, in order."""

    BATCH = 10

    def __init__(self, name, placement, node):
        self.placement, self.node = placement, node
        self.queue = f"{placement.tag}{name}"
        self.taken = 0

    def run(self, stop):
        with contextlib.ExitStack() as self.connections:
            self.connection = self.open(self.node)
            self.begin()
            while not stop.is_set():
                jobs = [make_job(f"{self.queue} {self.taken + i}", JOB_BYTES)
                        for i in range(self.BATCH)]
                self.add(jobs)
                for job in jobs:
                    self.take(job)
                    self.taken += 1
            self.check_end()

    def open(self, node):
        return self.connections.enter_context(connect(node))

    def begin(self):
        pass

    def add(self, jobs):
        expect(self.connection.call("RPUSH", self.queue, *jobs), len(jobs))

    def take(self, job):
        raise NotImplementedError

    def check_end(self):
        expect(self.connection.call("LLEN", self.queue), 0)


class Lpop(Worker):
    def take(self, job):
        expect(self.connection.call("LPOP", self.queue), job)


class Brpop(Worker):
    def add(self, jobs):
        expect(self.connection.call("LPUSH", self.queue, *jobs), len(jobs))

    def take(self, job):
        expect(self.connection.call("BRPOP", self.queue, 0), [self.queue.encode(), job])


class WaitingBrpop(Worker):
    """Each job is pushed only after the request for it was sent."""

    def begin(self):
        self.producer = self.open(self.node)

    def add(self, jobs):
        pass

    def take(self, job):
        self.connection.exchange(encode(["BRPOP", self.queue, 0]), 0)
        expect(self.producer.call("LPUSH", self.queue, job), 1)
        expect(self.connection.receive(), [self.queue.encode(), job])


class Getdel(Worker):
    def add(self, jobs):
        pairs = [(f"{self.queue}:{self.taken + i}", job) for i, job in enumerate(jobs)]
        expect(self.connection.call("MSET", *itertools.chain(*pairs)), b"OK")

    def take(self, job):
        expect(self.connection.call("GETDEL", f"{self.queue}:{self.taken}"), job)

    def check_end(self):
        keys = [f"{self.queue}:{i}" for i in range(self.taken)]
        expect(self.connection.call("EXISTS", self.queue, *keys), 0)


class Xreadgroup(Worker):
    def begin(self):
        expect(self.connection.call("XGROUP", "CREATE", self.queue, "group", 0, "MKSTREAM"), b"OK")

    def add(self, jobs):
        ids = [b"1-%d" % (self.taken + i) for i in range(len(jobs))]
        expect(self.connection.pipeline([["XADD", self.queue, each, "job", job]
                                         for each, job in zip(ids, jobs, strict=True)]), ids)

    def take(self, job):
        reply = self.connection.call("XREADGROUP", "GROUP", "group", "worker", "COUNT", 1,
                                     "STREAMS", self.queue, ">")
        expect(reply, [[self.queue.encode(), [[b"1-%d" % self.taken, [b"job", job]]]]])

    def check_end(self):
        expect(self.connection.call("XPENDING", self.queue, "group")[0], self.taken)


class IdempotentLpop(Worker):
    """Starts on the leader, and repeats its request on its own node when the leader dies."""

    def begin(self):
        self.id = self.connection.call("CLIENT", "IDEMPOTENCY", "BEGIN")
        self.numbered = self.open(self.placement.leader)

    def take(self, job):
        request = [["CLIENT", "IDEMPOTENCY", self.id, self.taken + 1], ["LPOP", self.queue]]
        try:
            replies = self.numbered.pipeline(request)
        except ConnectionError:
            self.numbered = self.connection
            replies = self.numbered.pipeline(request)
        expect(replies, [b"OK", job])


class RecordingWorker(Worker):
    """The command that takes a job also appends to a second list."""

    is_across_shards = False

    def begin(self):
        self.record = (self.placement.other_tag if self.is_across_shards else "") + \
            f"{self.queue}:taken"

    def check_end(self):
        super().check_end()
        expect(self.connection.call("LLEN", self.record), self.taken)


class Blmove(RecordingWorker):
    def take(self, job):
        expect(self.connection.call("BLMOVE", self.queue, self.record, "LEFT", "RIGHT", 0), job)


class Script(RecordingWorker):
    SOURCE = "redis.call('RPUSH', KEYS[2], 1) return redis.call('LPOP', KEYS[1])"

    def take(self, job):
        expect(self.connection.call("EVAL", self.SOURCE, 2, self.queue, self.record), job)


class Exec(RecordingWorker):
    def take(self, job):
        replies = self.connection.pipeline(
            [["MULTI"], ["LPOP", self.queue], ["RPUSH", self.record, 1], ["EXEC"]])
        expect(replies[-1], [job, self.taken + 1])


class BlmoveAcrossShards(Blmove):
    is_across_shards = True


class ScriptAcrossShards(Script):
    is_across_shards = True


class ExecAcrossShards(Exec):
    is_across_shards = True


IN_ONE_SHARD = [Lpop, Brpop, WaitingBrpop, Getdel, Xreadgroup, IdempotentLpop, Blmove, Script, Exec]
ACROSS_SHARDS = [BlmoveAcrossShards, ScriptAcrossShards, ExecAcrossShards]


def kill_at_once(placement):
    placement.leader.kill()


def kill_before_commit(placement):
    """Kills the leader when it has sent the workers' commands to its followers, but has answered
    none. A kill at a random moment often misses that state. The pauses only make it likely."""
    placement.leader.pause()
    time.sleep(0.05)
    for node in placement.followers:
        node.pause()
    placement.leader.resume()
    time.sleep(0.05)
    placement.leader.kill()
    for node in placement.followers:
        node.resume()


def failures_around_a_kill(placement, workers, kill):
    """Kills the leader while all workers are busy, and returns what went wrong for each."""
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(workers)) as pool:
        runs = {worker: pool.submit(worker.run, stop) for worker in workers}

        def wait_for_progress():
            goals = {worker: worker.taken + 2 for worker in workers}
            wait_until(lambda: all(worker.taken >= goals[worker] or run.done()
                                   for worker, run in runs.items()), 20, "every worker takes jobs")

        try:
            wait_for_progress()
            kill(placement)
            wait_for_progress()
        finally:
            stop.set()
    return [f"{type(worker).__name__} on node {worker.node.id}: {run.exception()!r}"
            for worker, run in runs.items() if run.exception()]


@on_both_layouts
def test_busy_workers_get_every_job_once_when_leaders_die(cluster):
    failures = []
    for turn, kill in enumerate([kill_at_once, kill_before_commit, kill_at_once]):
        revive(cluster)
        placement = place(cluster)
        kinds = IN_ONE_SHARD + (ACROSS_SHARDS if placement.other_tag else [])
        nodes = itertools.islice(itertools.cycle(cluster.others(placement.leader)), 4)
        workers = [kind(f"{turn}:{number}", placement, node)
                   for number, (kind, node) in enumerate(itertools.product(kinds, nodes))]

        failures += failures_around_a_kill(placement, workers, kill)

    assert not failures, "\n".join(sorted(failures))


@on_both_layouts
@pytest.mark.parametrize("size", [JOB_BYTES, MIB])
def test_an_idempotent_retry_on_any_node_returns_the_same_job(cluster, size):
    placement = place(cluster)
    queue, jobs = f"{placement.tag}queue", [make_job(i, size) for i in range(2)]
    push(placement.leader, queue, jobs)
    client = placement.leader.client()
    request = [["CLIENT", "IDEMPOTENCY", client.execute_command("CLIENT IDEMPOTENCY BEGIN"), 1],
               ["LPOP", queue]]

    for node in cluster.nodes:
        with connect(node) as connection:
            expect(connection.pipeline(request), [b"OK", jobs[0]])

    expect(client.lrange(queue, 0, -1), jobs[1:])


def assert_each_job_came_once(replies, jobs):
    counts = collections.Counter(reply for reply in replies if isinstance(reply, bytes))
    lost, doubled = sum(job not in counts for job in jobs), sum(counts[job] > 1 for job in jobs)
    others = {repr(abridged(reply)) for reply in replies if not isinstance(reply, bytes)}
    assert not (lost or doubled or others), f"{lost} lost, {doubled} doubled: {others}"


@on_remote_nodes
def test_pipelined_pops_lose_no_job_when_the_leader_dies(cluster, role):
    clients, pops = 24, 500
    queue = f"{place(cluster).tag}queue"
    jobs = [make_job(i, 3000) for i in range(clients * pops)]
    push(cluster.nodes[0], queue, jobs)
    placement = place(cluster)
    start, first_reply = threading.Barrier(clients), threading.Event()

    def pop():
        with connect(placement.node(role)) as connection:
            start.wait(60)
            first = connection.exchange(encode(["LPOP", queue]) * pops, 1)
            first_reply.set()
            return first + [connection.receive() for _ in range(pops - 1)]

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        runs = [pool.submit(pop) for _ in range(clients)]
        assert first_reply.wait(60)
        placement.leader.kill()

    assert_each_job_came_once([reply for run in runs for reply in run.result()], jobs)
    assert placement.node(role).client().llen(queue) == 0


@pytest.fixture(scope="module", name="separate networks")
def cluster_in_separate_networks(tmp_path_factory):
    directory = tmp_path_factory.mktemp("networks")
    secret = directory / "secret"
    secret.write_text("s" * 32)
    flags = ["--cluster-secret-file", str(secret), "--protected-mode", "no"]
    with Network() as network, Cluster(directory, 4, flags, network, shards=2) as running:
        yield running


@contextlib.contextmanager
def slow_link(network, node):
    """Limits what `node` receives from the other nodes to 200 Mbit/s."""
    qdisc, device = ["netns", "exec", network.bridge, "tc", "qdisc"], ["dev", f"node-{node.id}"]
    ip(*qdisc, "add", *device, "root", "tbf",
       "rate", "200mbit", "burst", "1mb", "latency", "50ms")
    try:
        yield
    finally:
        ip(*qdisc, "delete", *device, "root")


@pytest.mark.parametrize("layout", ["separate networks"])
@pytest.mark.parametrize(("role", "command", "waits"), [
    ("follower", "LPOP", False), ("no replica", "BRPOP", False), ("no replica", "BRPOP", True)],
    ids=["LPOP", "BRPOP", "waiting BRPOP"])
def test_many_large_jobs_cross_a_slow_link(cluster, role, command, waits):
    placement = place(cluster)
    node, queue = placement.node(role), f"{placement.tag}queue"
    jobs = [make_job(i, MIB) for i in range(200)]
    if not waits:
        push(placement.leader, queue, jobs)
    start = threading.Barrier(len(jobs))

    def pop():
        with connect(node) as connection:
            start.wait(60)
            reply = connection.call(command, queue, *([0] if command == "BRPOP" else []))
            return reply[1] if isinstance(reply, list) else reply

    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool, slow_link(cluster.network, node):
        runs = [pool.submit(pop) for _ in jobs]
        if waits:
            wait_blocked(node, len(jobs))
            push(placement.leader, queue, jobs)
        # The replies have piled up by then, and the rest may travel at full speed.
        wait_until(lambda: sum(run.done() for run in runs) >= 25, 20, "the first replies")

    assert_each_job_came_once([run.result() for run in runs], jobs)
    assert node.client().llen(queue) == 0


@pytest.mark.parametrize(("layout", "role"), [
    ("one shard", "leader"), ("one shard", "follower"), ("four shards", "no replica")])
def test_a_pop_behind_large_reads_delivers_its_job(cluster, role):
    placement = place(cluster)
    queue, key = f"{placement.tag}queue", f"{placement.tag}large"
    job, value = make_job("job", JOB_BYTES), make_job("value", MIB)
    push(placement.leader, queue, [job])

    with connect(placement.node(role)) as connection:
        replies = connection.pipeline([["SET", key, value], *70 * [["GET", key]], ["LPOP", queue]])

    expect(replies.pop(), job)
    for reply, expected in zip(replies, [b"OK", *70 * [value]], strict=True):
        expect(reply, expected)


def oversized_pop(form, queue, other, jobs):
    """Commands that pop all jobs, and the last one's reply. Some also increment `other`."""
    script = "redis.call('INCR', KEYS[2]) return redis.call('LPOP', KEYS[1], 1000)"
    return {
        "LPOP": ([["LPOP", queue, 1000]], jobs),
        "EXEC": ([["MULTI"], ["INCR", other], ["LPOP", queue, 1000], ["EXEC"]], [1, jobs]),
        "script": ([["EVAL", script, 2, queue, other]], jobs),
        "BLMPOP": ([["BLMPOP", 0, 2, other, queue, "LEFT", "COUNT", 1000]], [queue.encode(), jobs]),
    }[form]


@pytest.mark.parametrize(("layout", "role", "form"), [
    ("one shard", "leader", "LPOP"),
    *[("one shard", "follower", form) for form in ("LPOP", "EXEC", "script", "BLMPOP")],
    *[("four shards", "no replica", form) for form in ("EXEC", "script", "BLMPOP")]])
def test_a_pop_above_the_output_limit_is_delivered_or_not_applied(cluster, role, form):
    """With four shards the command spans two of them. BLMPOP waits for the jobs."""
    placement = place(cluster)
    node, client = placement.node(role), placement.leader.client()
    queue, other = f"{placement.tag}queue", f"{placement.other_tag or placement.tag}other"
    jobs = [make_job(i, 100 << 10) for i in range(800)]
    commands, delivery = oversized_pop(form, queue, other, jobs)
    push(placement.leader, f"{queue}:prepared" if form == "BLMPOP" else queue, jobs)
    pipeline = [["INCR", f"{queue}:count"], *commands, ["INCR", f"{queue}:count"]]

    with connect(node) as connection:
        connection.exchange(b"".join(map(encode, pipeline)), 0)
        if form == "BLMPOP":
            wait_blocked(node, 1)
            client.rename(f"{queue}:prepared", queue)
        first, *_, reply, last = [connection.receive() for _ in pipeline]
        assert (first, last, connection.call("PING")) == (1, 2, b"PONG")

    if error := first_error(reply):
        assert "limits.client_output_hard_bytes_max" in error.text
        assert "not applied" in error.text
        assert client.llen(queue) == len(jobs)
        for start in range(0, len(jobs), 100):
            expect(client.lrange(queue, start, start + 99), jobs[start:start + 100])
        if reply is error:  # The whole transaction or script was refused.
            assert not client.exists(other)
    else:
        expect(reply, delivery)
        assert client.llen(queue) == 0


@pytest.mark.parametrize("layout", ["four shards"])
def test_blocking_pops_across_shards_take_each_large_job_once(cluster):
    placement = place(cluster)
    node, client = placement.node("no replica"), placement.leader.client()
    queue, other = f"{placement.tag}large", f"{placement.other_tag}large"
    jobs = [make_job(i, 50_000) for i in range(3)]
    push(placement.leader, queue, jobs[:2])

    # Each has a new connection, which has reserved no room for large replies yet.
    with connect(node) as connection:
        expect(connection.call("BLPOP", queue, other, 0), [queue.encode(), jobs[0]])
    with connect(node) as connection:
        expect(connection.call("BLMOVE", queue, other, "LEFT", "RIGHT", 0), jobs[1])
    expect(client.lpop(other, 2), [jobs[1]])
    with connect(node) as connection:
        connection.exchange(encode(["BRPOP", queue, other, 0]), 0)
        wait_blocked(node, 1)
        client.rpush(queue, jobs[2])
        expect(connection.receive(), [queue.encode(), jobs[2]])
    assert client.exists(queue, other) == 0


def start_waiting(stack, node, queues):
    """Blocks a new client of `node` on each of `queues`, in that order."""
    connections, client = [], node.client()
    before = client.info("clients")["blocked_clients"]
    for queue in queues:
        connections.append(stack.enter_context(connect(node)))
        connections[-1].exchange(encode(["BRPOP", queue, 0]), 0)
        wait_blocked(node, before + len(connections))
        client.incr(f"{queue}:barrier")  # The shard applies this after the request above.
    return connections


@on_remote_nodes
@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_the_waiters_of_a_dead_or_frozen_node_take_no_job(cluster, role, fault):
    placement = place(cluster)
    node, client = placement.node(role), placement.leader.client()
    queue, jobs = f"{placement.tag}queue:{fault}", [b"job %d" % i for i in range(20)]
    with contextlib.ExitStack() as stack:
        start_waiting(stack, node, [queue] * len(jobs))

        getattr(node, fault)()
        time.sleep(DETECTION_S)
        for job in jobs:
            client.rpush(queue, job)

        assert client.lrange(queue, 0, -1) == jobs
        if node.is_running():
            node.kill()  # Otherwise its waiters would still be there in the next test.


@on_remote_nodes
def test_skipped_waiters_keep_their_place(cluster, role):
    placement = place(cluster)
    node, client = placement.node(role), placement.leader.client()
    queue, side_queue = f"{placement.tag}contested", f"{placement.tag}side"
    with contextlib.ExitStack() as stack:
        side_waiter, *skipped = start_waiting(stack, node, [side_queue, *20 * [queue]])
        served_meanwhile, last = start_waiting(stack, placement.leader, 2 * [queue])

        node.pause()
        resume_at = time.monotonic() + 1
        time.sleep(DETECTION_S)
        client.lpush(queue, "meanwhile")
        client.lpush(side_queue, "kept")
        assert client.llen(side_queue) == 1
        assert served_meanwhile.receive() == [queue.encode(), b"meanwhile"]
        time.sleep(max(0, resume_at - time.monotonic()))
        node.resume()

        # This reply also shows that the shard no longer skips the node.
        assert side_waiter.receive() == [side_queue.encode(), b"kept"]
        waiters = [*skipped, last]
        jobs = [b"job %d" % i for i in range(len(waiters))]
        client.lpush(queue, *jobs)
        assert [each.receive() for each in waiters] == [[queue.encode(), job] for job in jobs]
        assert client.exists(queue, side_queue) == 0

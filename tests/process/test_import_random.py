"""Follows a Redis 8 with a replica through random writes and faults, and cuts over.

Status 0 without --force must mean that the target equals the current primary. Any other status must
leave a copy that can be cut over, with whole transactions. The source must keep a primary.

SESHAT_IMPORT_SEEDS=FIRST-LAST chooses the seeds. A seed fixes the choices, but not their timing.
Several ranges can run at once.
"""

import contextlib
import os
import random
import re
import signal
import subprocess

import pytest

from cluster import PATIENCE, Cluster, reserve_port, wait_until
from import_faults import incrementing, is_linked
from random_commands import SHORT_TTL_MS_MAX, RandomCommands
from real_redis import REDIS_8
from redis_content import FAR_MS, content, differences, raw, run_all
from test_import import CHECKPOINT, Follower, command, run_import, start_source, url_of

FIRST_SEED, LAST_SEED = map(int, os.environ.get("SESHAT_IMPORT_SEEDS", "1-4").split("-"))
LEDGER_DB = 3
# One transaction of any length, after which both counters are equal.
LEDGER = f"""redis.call('SELECT', {LEDGER_DB}); redis.call('INCR', 'begun')
for i = 1, ARGV[1] do redis.call('HINCRBY', 'steps', i % 9, 1) end
redis.call('INCR', 'ended')"""


def live_content(server):
    """Without the hashes whose fields have all expired, which a paused source keeps, and without a
    consumer that may have claimed nothing, which Redis does not replicate. In Seshat, the
    entries that XNACK has released have a consumer with an empty name."""
    found = content(server.client(), LEDGER_DB + 1)
    for value in found.values():
        match value:
            case [[[list(), *_], groups], _]:  # a stream
                for *_, consumers in groups:
                    consumers[:] = [name for name in consumers if name not in (b"claimer", b"")]
    return {key: value for key, value in found.items() if value[0] != []}


class Move:
    def __init__(self, seed, cluster, primary, replica):
        self.random, self.commands = random.Random(seed), RandomCommands(seed)
        self.cluster, self.primary, self.replica = cluster, primary, replica
        self.target = self.random.choice(cluster.nodes)
        self.all_targets = [word for node in cluster.nodes for word in ("--to", url_of(node))]
        self.follower = None
        self.output = ""  # of the last cutover
        self.may_have_diverged = False  # then only --force or --resync can go on

    def write(self):
        pipeline = raw(self.primary.client()).pipeline(transaction=False)
        for line in self.commands.batch(self.random.choice([10, 100, 300])):
            pipeline.execute_command(*line)
        pipeline.eval(LEDGER, 0, self.random.choice([1, 1, 1, 50, 5000]))
        pipeline.ping()
        assert pipeline.execute(raise_on_error=False)[-2] is None, "the primary takes writes"

    def checkpoint(self):
        return self.target.client().get(CHECKPOINT) or b""

    def any_source(self):
        return self.random.choice([self.primary, self.primary, self.replica])

    def attach_replica(self):
        run_all(self.replica.client(), [f"REPLICAOF 127.0.0.1 {self.primary.port}"])
        wait_until(lambda: is_linked(self.replica), 10, "the replica has synchronized")

    def stop_importer(self):
        if self.follower:
            self.follower.__exit__()

    # --- Faults.

    def restart_importer(self):
        self.stop_importer()
        self.follower = Follower(self.any_source(), self.target, *self.all_targets)

    def break_links(self):
        self.any_source().client().client_kill_filter(_type="slave")
        self.attach_replica()

    def fail_over(self):
        """Redis remembers only one earlier stream, so a second failover can outrun the importer."""
        self.may_have_diverged |= self.primary.client().info()["second_repl_offset"] > 0
        self.attach_replica()
        run_all(self.primary.client(), ["FAILOVER"])
        self.primary, self.replica = self.replica, self.primary
        wait_until(lambda: is_linked(self.replica), 10, "the failover ends")
        assert self.replica.client().info()["master_port"] == self.primary.port

    def kill_primary(self):
        """It returns empty, and then becomes the replica, whose backlog begins there."""
        self.may_have_diverged = True
        self.primary.kill()
        self.primary, self.replica = self.replica, self.primary
        run_all(self.primary.client(), ["REPLICAOF NO ONE"])
        (self.replica.directory / "dump.rdb").unlink(missing_ok=True)
        self.replica.start()
        self.attach_replica()

    def kill_leader(self):
        leader = self.cluster.leader_of(self.random.choice([CHECKPOINT, "begun", "ended"]))
        leader.kill()
        leader.start()
        self.cluster.wait_ready()

    def inject(self, *faults):
        fault = self.random.choice(faults)
        print(fault.__name__)
        fault()

    # --- The move.

    def follow(self):
        run_all(self.primary.client(), [f"SELECT {LEDGER_DB}", f"SET first v PXAT {FAR_MS}"])
        self.write()
        self.attach_replica()
        for _ in range(self.random.choice([1, 1, 2])):
            self.restart_importer()
            self.write()
        self.follower.wait_for(lambda: re.search(rb"\nall \w", self.checkpoint()), "the snapshot")
        for _ in range(self.random.randrange(2, 5)):
            self.write()
            self.inject(self.restart_importer, self.restart_importer, self.stop_importer,
                        self.break_links, self.fail_over, self.kill_primary, self.kill_leader)
            self.write()

    def disturb(self, cutover):
        """While the checkpoint exists, the cutover has not ended, and must notice what happens."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            cutover.wait(self.random.random() * self.random.choice([0.1, 0.3, 1.3]))
        cutover.send_signal(signal.SIGSTOP)
        if self.checkpoint():
            self.inject(cutover.kill, self.fail_over, self.kill_primary, self.kill_leader)
            if self.random.random() < 0.5:
                run_all(self.primary.client(), ["CLIENT UNPAUSE"])
                self.write()
        cutover.send_signal(signal.SIGCONT)

    def cut_over(self, source, flags, is_disturbed=False):
        with subprocess.Popen(command(source, self.target, "--cutover", *flags, *self.all_targets),
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True) as cutover:
            try:
                if is_disturbed:
                    self.disturb(cutover)
                self.output = cutover.communicate(timeout=60 * PATIENCE)[0]
            finally:
                cutover.kill()
        print("cutover", *flags, "exits with", cutover.returncode, self.output)
        assert cutover.returncode in (0, 1, 2, -signal.SIGKILL)
        if cutover.returncode == 0:
            self.check_equal()
        elif cutover.returncode > 0:
            self.primary.client(socket_timeout=10 * PATIENCE).publish("is not paused", "")
        return cutover.returncode == 0

    def try_to_cut_over(self):
        flags = self.random.choice([[], ["--pause-source"], ["--pause-source"]])
        trouble = self.random.choice(["writer", "detached replica", "fault", "fault", "none"])
        print("trouble:", trouble)
        if trouble == "writer":
            with incrementing(self.primary, 0.02):
                return self.cut_over(self.any_source(), flags)
        if trouble == "detached replica":
            run_all(self.replica.client(), [f"REPLICAOF 127.0.0.1 {reserve_port()}"])
            self.write()
        return self.cut_over(self.any_source(), flags, trouble == "fault")

    def check_equal(self):
        def has_passed(server):
            return server.client().time() > end
        seconds, micros = self.primary.client().time()
        end = divmod(seconds * 10**6 + micros + SHORT_TTL_MS_MAX * 1000, 10**6)
        wait_until(lambda: has_passed(self.primary) and has_passed(self.target), 10, "TTLs end")
        expected, found = live_content(self.primary), live_content(self.target)
        for key in differences(expected, found):
            pytest.fail(f"{key}: {str(found.get(key))[-2000:]}\n"
                        f"and not {str(expected.get(key))[-2000:]}")

    def check_usable(self):
        is_released = b" replay " not in self.checkpoint()
        assert is_released or self.may_have_diverged and "does not have the writes" in self.output
        output = self.checkpoint() and run_import(self.primary, self.target, "--cutover", "--force")
        found = content(self.target.client(), LEDGER_DB + 1)
        assert found[LEDGER_DB, b"first"] == (b"v", FAR_MS)
        is_torn = found[LEDGER_DB, b"begun"] != found[LEDGER_DB, b"ended"]
        assert is_torn == ("partly applied" in str(output))
        print("forced")


@pytest.fixture(scope="module")
def target_cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("target"), shards=2) as cluster:
        yield cluster


@pytest.mark.parametrize("seed", range(FIRST_SEED, LAST_SEED + 1))
def test_a_cutover_that_succeeds_has_the_content_of_the_primary(seed, target_cluster, tmp_path):
    run_all(target_cluster.nodes[0].client(), ["FLUSHALL", "FUNCTION FLUSH"])
    # Trimming can leave a larger node with only deleted entries, which Redis 8.8 cannot load.
    options = ["--stream-node-max-entries", 1, "--repl-backlog-size", "64mb",
               "--repl-ping-replica-period", 1]
    with start_source(REDIS_8, tmp_path / "a", *options) as primary, \
            start_source(REDIS_8, tmp_path / "b", *options) as replica:
        move = Move(seed, target_cluster, primary, replica)
        try:
            move.follow()
            if not move.try_to_cut_over() and not move.cut_over(move.primary, ["--pause-source"]):
                move.check_usable()
        finally:
            move.stop_importer()
        assert move.primary.client().info()["role"] == "master"

"""Runs five nodes under load through random faults of nodes, disks and links.

Exits with 1 if an answer is wrong, a job or a reply is lost, a node exits, or a client of a healthy
node pauses for more than 3 s, or then has errors or less than half of its rate. Finally restores
random moments from the archive, and checks each. Exits with 2 without root, or without enough CPU.
See docs/testing.md.
"""

import argparse
import contextlib
import gc
import math
import pathlib
import random
import shutil
import signal
import sys
import time

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "process"))

from applications import Consumer, Ledger, Producer
from availability import Timeline, judge, longest_wait_s, measure
from chaos_faults import FAULTS, ChaosFaults, in_effect
from chaos_nodes import FaultyNodeSet
from contention import Grant, Locker, RegisterHistory, Rotation, SharedRegister, Turns
from cpu_meter import CpuMeter
from datasets import Datasets
from harness import SHRUNK_SETTINGS, Harness, create_directory, parse_arguments
from job_count import JobCount
from jobs import DATABASE as JOBS_DATABASE
from jobs import BlockedWorker, PollingWorker, queued_ids
from messaging import BullMq, Publisher
from registers import Registers
from restores import Restores, TimedWriter
from sessions import Session
from workload import Aborted, Run, Workload

from network import Network

CALM_S, FAULT_S = 4, 12
UNTIMED_CALM_S, UNTIMED_FAULT_S = 1, 1
UNTIMED_LEADER_WAIT_MS = 30_000  # the reply rule holds only within it, even on a busy machine
EXAMPLES_MAX = 3  # of lost jobs and replies, for each fault
SLOW_RECOVERY_S = 6  # of a client of the faulty node; it is reported, and not a failure
STALL_SAMPLE_S, REPORTED_STALL_S = 0.05, 0.5
# A slot move needs about a fifth of two cores. Without it, the 3 s rule measures the run queue.
CALM_CPU_SHARE_MAX, CPU_SAMPLES_MAX = 0.75, 5
LACKS_CPU = (f"CPU use is over {CALM_CPU_SHARE_MAX:.0%} before the first fault; "
             "use a faster or quieter machine, fewer --clients, or --no-time-limits")
STEAL_SHARE_MAX = 1 - CALM_CPU_SHARE_MAX  # more takes all the spare time that the test requires


def create_workloads(run: Run, jobs: JobCount, clients_per_kind: int) -> list[Workload]:
    """The clients of a kind use different nodes, and all nodes have equally many kinds."""
    narrow, wide, turns = RegisterHistory(), RegisterHistory(), Turns()
    grants: list[Grant] = []
    workloads = []
    for node_id in range(1, FaultyNodeSet.count + 1):
        # A hash tag keeps a client's keys in one shard. The other clients work across shards.
        tag = f"{{{node_id}}}" if node_id % 2 else str(node_id)
        producer = Producer(run, f"queue-{node_id}", interval_s=0.4)
        kinds: list[list[Workload]] = [
            [Registers(run, Datasets(run, 1).uncached(f"document-{node_id}"))],
            [SharedRegister(run, narrow, width=1, interval_s=0.05)],
            [SharedRegister(run, wide, width=3, interval_s=0.1)],
            [Ledger(run, 2000, f"ledger-{tag}", interval_s=0.5)],
            [Rotation(run, turns)],
            [producer, Consumer(run, producer, 0), PollingWorker(run, jobs),
             BlockedWorker(run, jobs)],
            [Locker(run, grants)],
            [Publisher(run)],
            [BullMq(run, f"jobs-{tag}")],
            [TimedWriter(run, f"timed:{node_id}")]]
        for index, kind in enumerate(kinds):
            if (run.seed + node_id + index) % FaultyNodeSet.count < clients_per_kind:
                for workload in kind:
                    workload.pin(node_id)
                workloads += kind
    return workloads


class Chaos(Harness):
    progress_interval_s = math.inf  # each fault prints a line

    def __init__(self, options: argparse.Namespace, shard_count: int, network: Network) -> None:
        self.options = options
        self.faults_took_s = 0.0  # without loading, verifying and restoring
        self._calm_s = 0.0, 0.0  # when the latest period without a fault began and ended
        self._starved_faults = 0  # those that broke the 3 s rule with too much steal time
        self._stall_s = 0.0  # the longest for which this process did not run, in this fault
        run = Run(options.seed, options.timeout)
        settings = {**SHRUNK_SETTINGS, "SESHAT_SHARDS_COUNT_MIN": str(shard_count)}
        if options.no_time_limits:
            settings["SESHAT_ARCHIVE_INTERVAL_MS"] = "1000"  # its faults are short
            settings["SESHAT_LIMITS_LEADER_WAIT_MS_MAX"] = str(UNTIMED_LEADER_WAIT_MS)
        nodes = FaultyNodeSet(run, create_directory(options.directory, "chaos-"), settings, network)
        if options.tls:
            nodes.require_tls()
        self.jobs = JobCount(run)
        super().__init__(nodes, create_workloads(run, self.jobs, options.clients), shard_count)
        self.faults = ChaosFaults(nodes, self.workloads, self.jobs, shard_count)
        self.restores = Restores(nodes, self.workloads, nodes.archive, self.faults.clock_jumps_ms)
        run.say(f"seed {options.seed}, shards {shard_count}, in {nodes.directory}")

    def inject_faults(self) -> None:
        """In rounds, each of which has every fault once. The first round is always completed."""
        names, order = self.options.faults, random.Random(f"{self.run.seed} {self.shard_count}")
        duration_s = self.options.duration / len(self.options.shards)
        pending: list[str] = []
        self.faults.wait_for_progress()
        self.run.say("  replicas: " + "; ".join(
            ",".join(map(str, each["replicas"])) for each in self.nodes.shards()))
        self.restores.begin()
        if not self.options.no_time_limits:
            self._require_spare_cpu()
        self._start_thread("stalls", self._measure_stalls)
        began_s = self.run.elapsed_s()
        self._rest()
        while self.counts.total() < len(names) or self.faults_took_s < duration_s:
            pending = pending or order.sample(names, len(names))
            self._inject(pending.pop())
            self.faults_took_s = self.run.elapsed_s() - began_s
        self.restores.end()
        self.nodes.wait_for_comparison()

    def verify(self) -> None:
        super().verify()
        self._count_losses()
        self.run.say(f"  jobs: {self.jobs}")

    def failed_for_lack_of_cpu(self) -> bool:
        """And for no other reason."""
        if self.run.failure:
            return self.run.failure == LACKS_CPU
        return 0 < self._starved_faults == len(self.problems)

    def after_stop(self) -> None:
        self._timed(self.restore)

    def restore(self) -> None:
        self.restores.check(math.ceil(self.options.restores / len(self.options.shards)),
                            is_timed=not self.options.no_time_limits)

    def _count_losses(self) -> None:
        """Of jobs and replies, since the previous call. All nodes are healthy."""
        with contextlib.closing(Session(self.run.endpoints[0], JOBS_DATABASE)) as session:
            lost = self.jobs.count(lambda: self.run.retry(queued_ids, session))
        losses = {
            "lost jobs": [f"job {job.id} of {job.size:,} bytes in {job.queue}" for job in lost],
            "lost replies": [breach for rule in self.faults.nodes.reply_rules
                             for breach in rule.take_breaches()]}
        for kind, cases in losses.items():
            if cases:
                self.problems.append(f"\n{'':12}".join(
                    [f"FAIL {self.phase}: {kind}: {len(cases):,}", *cases[:EXAMPLES_MAX]]))
                self.run.say(self.problems[-1])

    def _require_spare_cpu(self) -> None:
        """The first samples can include compactions of the loaded data."""
        for _ in range(CPU_SAMPLES_MAX):
            meter = CpuMeter()
            self.run.pause(FAULT_S)
            busy = meter.busy_share()
            self.run.say(f"without a fault: CPU {busy:.0%}")
            if busy <= CALM_CPU_SHARE_MAX:
                return
        self.run.fail(LACKS_CPU)
        raise Aborted

    def _measure_stalls(self) -> None:
        """All clients pause with this process, whatever the cluster does."""
        while True:
            due_s = time.monotonic() + STALL_SAMPLE_S
            self.run.pause(STALL_SAMPLE_S)
            self._stall_s = max(time.monotonic() - due_s, self._stall_s)

    def _rest(self) -> None:
        """The period between two faults, which gives the usual rates for the second."""
        run, is_timed = self.run, not self.options.no_time_limits
        if is_timed and self.shard_count == 1:
            # A move leaves an empty shard for a minute, and nodes act differently with two shards.
            run.wait_until(lambda: len(self.nodes.shards(with_empty=True)) == 1,
                           lambda: "the removal of the empty shard")
        began_s = time.monotonic()
        run.pause(CALM_S if is_timed else UNTIMED_CALM_S)
        if is_timed:
            self.faults.wait_for_progress()  # a step that hangs has no record until it ends
        self._calm_s = began_s, time.monotonic()

    def _inject(self, name: str) -> None:
        """Judges the fault, and all that follows it until the next one."""
        run, is_timed = self.run, not self.options.no_time_limits
        self.phase, self._stall_s = name, 0.0
        gc.freeze()  # a collection that walks all histories would stop every client
        meter = CpuMeter()
        with in_effect(FAULTS[name](self.faults)) as fault:
            self.phase = f"{name} at {time.strftime('%T', time.gmtime())}, {fault.target}"
            healthy = [each for each in self.workloads if each.node_id not in run.sick_node_ids]
            run.pause(FAULT_S if is_timed else UNTIMED_FAULT_S)
            if not is_timed:
                # On a slow, saturated machine, a BullMQ job can take longer than its lock lasts.
                self.faults.wait_for_progress([each for each in healthy if not (
                    fault.is_saturating and isinstance(each, BullMq))])
            times = Timeline(*self._calm_s, fault.began_s, time.monotonic())
        busy, steal = meter.busy_share(), meter.steal_share()
        self.faults.recover()
        self._count_losses()
        self._rest()

        holds, worst = judge([measure(each.name, each.attempts.copy(), times, each.blocked_s_max,
                                      each.usual_rate_max) for each in healthy],
                             fault.pause_s_max or math.inf)
        verdict = "done" if not (is_timed and fault.pause_s_max) else "ok" if holds else "FAIL"
        line = f"{verdict:4} {self.phase}: {worst}, CPU {busy:.0%} (steal {steal:.0%})"
        if self._stall_s > REPORTED_STALL_S:
            line += f"; the test itself stalled for {self._stall_s:.1f} s"
        for each in self.workloads:
            wait_s = longest_wait_s(each.attempts.copy(), times.fault_ended_s)
            if each not in healthy and wait_s > SLOW_RECOVERY_S:
                line += f"\n{'':12}{each.name} then waited {wait_s:.0f} s: {each.last_error[:100]}"
        run.say(line)
        if verdict == "FAIL":
            self.problems.append(line)
            self._starved_faults += steal > STEAL_SHARE_MAX
        self.counts[name] += 1


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--duration", type=float, default=3600, metavar="SECONDS",
                        help="of the faults in all runs; each run has every fault at least once")
    parser.add_argument("--shards", type=int, nargs="+", default=[1, 8], metavar="COUNT",
                        help="one run for each count")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), metavar="NAME",
                        help="the faults to inject")
    parser.add_argument("--clients", type=int, choices=range(2, FaultyNodeSet.count + 1),
                        default=FaultyNodeSet.count, help="of each kind, on different nodes")
    parser.add_argument("--restores", type=int, default=100, metavar="COUNT",
                        help="to random moments, in all runs together")
    parser.add_argument("--tls", action="store_true",
                        help="require TLS of peers, clients and operators, also after a restore")
    parser.add_argument("--no-time-limits", action="store_true",
                        help="for busy machines and sanitizers: instead of the 3 s rule, a fault "
                             "lasts until all clients of healthy nodes have made progress, except "
                             "BullMQ if the fault saturates the CPU")
    parser.add_argument("--timeout", type=float, default=120, metavar="SECONDS",
                        help="for any one operation, and for a workload without progress")
    options = parse_arguments(parser)
    if min(options.shards) < 1:
        parser.error("--shards must be at least 1")
    if not (options.duration >= 0 and options.timeout > 0):
        parser.error("--duration must not be negative, and --timeout must be positive")
    if options.restores < 0:
        parser.error("--restores must not be negative")
    for tool in "ip", "nft", "node":
        if not shutil.which(tool):
            parser.error(f"{tool} is not installed; run 'scripts/setup test'")
    return options


def main() -> int:
    options = parse_options()
    failed = []
    seconds, faults, jobs = 0.0, 0, 0
    for shard_count in options.shards:
        for number in signal.SIGINT, signal.SIGTERM:  # until execute() handles them
            signal.signal(number, lambda *_: sys.exit("interrupted"))
        with Network() as network:
            chaos = Chaos(options, shard_count, network)
            if not chaos.execute():
                failed.append(str(shard_count))
        if chaos.is_interrupted:
            return 1
        if chaos.failed_for_lack_of_cpu() and len(failed) == 1:
            print("chaos: no result, because this machine lacked CPU time")
            return 2
        seconds += chaos.faults_took_s
        faults += chaos.counts.total()
        jobs += chaos.jobs.delivered
    if failed:
        print(f"FAILED: --seed {options.seed} --shards {' '.join(failed)}")
        return 1
    print(f"result: seconds={int(seconds)} faults={faults} jobs={jobs} clients={options.clients}")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except pytest.skip.Exception as missing_right:
        print(f"chaos: {missing_right}", file=sys.stderr)
        sys.exit(2)

"""Runs three nodes under steady churn, and checks that memory, disk and p99 latency level off.

Exits with 1 if an answer is wrong, a node exits, the load falls behind or a figure keeps growing;
logs, data and samples are then kept. A run of less than an hour checks only the answers, and exits
with 3 if they are right.
"""

import argparse
import collections
import math
import pathlib
import statistics
import sys
import time
from collections.abc import Sequence

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "process"))

from applications import Consumer, Producer  # noqa: E402
from churn_workloads import STEPS_PER_S, EventStream, JobQueue, WebSessions  # noqa: E402
from harness import Harness, create_directory, parse_arguments  # noqa: E402
from node_set import NodeSet, disk_bytes  # noqa: E402
from workload import Run  # noqa: E402

from process_limits import MIB, memory_bytes  # noqa: E402
from snapshots import log_bytes  # noqa: E402

# A third of this spans two periods of the slowest cycle, the compaction of a log.
JUDGED_S_MIN = 3600
TOO_SHORT_STATUS = 3
SAMPLE_INTERVAL_S = 11  # out of step with the nodes' timers
LIFETIME_S = 60
TIMEOUT_S = 180
DISK_BYTES_MAX = 8_000_000_000
RATE_SHARE_MIN = 0.9
TRUNCATIONS_MIN = 10
MEMORY, DISK, P99 = "memory (MiB)", "disk (MiB)", "p99 of a step (ms)"
GROWTH_MAX = {MEMORY: 0.05, DISK: 0.10, P99: 0.25}
# Caches of the default size could still be filling after the warm-up, which looks like a leak.
SETTINGS = {"SESHAT_STORAGE_BLOCK_CACHE_BYTES": "16MiB", "SESHAT_STORAGE_ROW_CACHE_BYTES": "16MiB"}


def percentile(values: Sequence[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def thirds(samples: Sequence[float]) -> list[Sequence[float]]:
    return [samples[i * len(samples) // 3:(i + 1) * len(samples) // 3] for i in range(3)]


def growth(samples: Sequence[float]) -> float:
    """How far the last third lies above the second, as a share of the second's median.

    The first third is the warm-up. A leak shifts the 10th, 50th and 90th percentiles alike, while a
    sawtooth shifts none and a burst of noise only one. So the median of the three shifts counts.
    """
    _, before, after = thirds(samples)
    shifts = [percentile(after, percent) - percentile(before, percent) for percent in (10, 50, 90)]
    return statistics.median(shifts) / percentile(before, 50)


class Churn(Harness):
    def __init__(self, seed: int, directory: pathlib.Path, duration_s: int) -> None:
        run = Run(seed, TIMEOUT_S)
        lifetime_s = min(LIFETIME_S, duration_s // 3)
        self.paced = [WebSessions(run, lifetime_s), JobQueue(run, lifetime_s),
                      EventStream(run, lifetime_s)]
        producer = Producer(run)
        super().__init__(NodeSet(run, directory, SETTINGS, None, DISK_BYTES_MAX),
                         [*self.paced, producer, Consumer(run, producer, 1)], shard_count=1)
        self.duration_s = duration_s
        # By figure, and by node or workload.
        self.samples: dict[tuple[str, str], list[float]] = collections.defaultdict(list)
        self.truncations: collections.Counter[int] = collections.Counter()
        self._log_bytes: dict[int, float] = {}

    def inject_faults(self) -> None:
        """There are none: a restart would hide a leak."""
        self.phase = "churn"
        count = max(3, self.duration_s // SAMPLE_INTERVAL_S)
        interval_s, began_s = self.duration_s / count, time.monotonic()
        for number in range(1, count + 1):
            self.run.pause(began_s + number * interval_s - time.monotonic())
            self._sample(interval_s)
        problems = self.judge()
        if self.duration_s >= JUDGED_S_MIN:
            self.problems += problems

    def judge(self) -> list[str]:
        """Prints the figures, and returns those that are out of bounds."""
        findings = []
        for (figure, subject), samples in sorted(self.samples.items()):
            medians = ", ".join(f"{percentile(part, 50):.1f}" for part in thirds(samples))
            share, share_max = growth(samples), GROWTH_MAX[figure]
            findings.append((share <= share_max, f"{subject}: {figure} by thirds {medians}; "
                                                 f"growth {share:+.1%} (at most {share_max:.0%})"))
        for workload in self.paced:
            share = workload.steps / (STEPS_PER_S * self.duration_s)
            findings.append((share >= RATE_SHARE_MIN, f"{workload.name}: {share:.0%} of the "
                                                      f"rate (at least {RATE_SHARE_MIN:.0%})"))
        for node_id, count in self.truncations.items():
            findings.append((count >= TRUNCATIONS_MIN, f"node {node_id}: {count} log truncations "
                                                       f"(at least {TRUNCATIONS_MIN})"))
        for _, text in findings:
            self.run.say(f"  {text}")
        return [text for holds, text in findings if not holds]

    def _sample(self, interval_s: float) -> None:
        self.nodes.check()
        for node in self.nodes.members:
            memory = memory_bytes(node.process.pid)
            self._record(MEMORY, f"node {node.id}", (memory["VmRSS"] + memory["VmSwap"]) / MIB)
            self._record(DISK, f"node {node.id}", disk_bytes(node.directory) / MIB)
            size = log_bytes(node)
            self.truncations[node.id] += size < self._log_bytes.get(node.id, 0)
            self._log_bytes[node.id] = size
        for workload in self.paced:
            attempts = [workload.attempts.popleft() for _ in range(len(workload.attempts))]
            took_s = [each.ended_s - each.began_s for each in attempts] or [interval_s]
            self._record(P99, workload.name, 1000 * percentile(took_s, 99))

    def _record(self, figure: str, subject: str, value: float) -> None:
        self.samples[figure, subject].append(value)
        with open(self.nodes.directory / "samples.csv", "a") as file:
            file.write(f"{self.run.elapsed_s():.0f},{subject},{figure},{value:.1f}\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duration", type=int, default=5400, metavar="SECONDS",
                        help="of the churn (default: 5400)")
    options = parse_arguments(parser)
    if options.duration < 3:
        parser.error("--duration must be at least 3")
    directory = create_directory(options.directory, "churn-")
    churn = Churn(options.seed, directory, options.duration)
    churn.run.say(f"seed {options.seed}, {options.duration} s, in {directory}")
    if not churn.execute():
        return 1
    if options.duration < JUDGED_S_MIN:
        print(f"NOT JUDGED: the answers were right, but leveling off takes {JUDGED_S_MIN} s to see")
        return TOO_SHORT_STATUS
    print(f"result: seconds={options.duration} "
          f"resident_mib={churn.nodes.peak.resident_bytes // MIB}")
    return 0


if __name__ == "__main__":
    sys.exit(main())

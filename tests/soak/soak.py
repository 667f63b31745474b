"""Runs three memory-capped nodes through faults under load, and compares them with a model.

Exits with 1 if an answer is wrong, a node dies or stalls, or memory, descriptors or disk exceed
their bounds. Logs and data are then kept. See docs/testing.md.
"""

import argparse
import pathlib
import shutil
import sys
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/process"))

from applications import Consumer, Counters, Expiry, Ledger, LedgerFollower, Producer  # noqa: E402
from datasets import Datasets  # noqa: E402
from faults import Faults  # noqa: E402
from harness import SHRUNK_SETTINGS, Harness, create_directory, parse_arguments  # noqa: E402
from node_set import NodeSet  # noqa: E402
from registers import Registers  # noqa: E402
from workload import Run, Workload  # noqa: E402

# Logs, write-ahead logs and reserved space do not shrink with the data.
DISK_FIXED_BYTES, DISK_SCALED_BYTES = 6e9, 29e9
SPLITS_MAX = 3
SHRUNK_OPEN_FILES = 256  # megabytes of data make more table files than this


def create_workloads(run: Run, scale: float, duration_s: float) -> list[Workload]:
    ledger, producer = Ledger(run, max(100, round(1_000_000 * scale))), Producer(run)
    datasets = Datasets(run, scale).all()
    return [Counters(run, max(100, round(1000 * scale))), ledger,
            *[Registers(run, dataset) for dataset in datasets],
            producer, *[Consumer(run, producer, timeout_s) for timeout_s in (0, 1, 60)],
            LedgerFollower(run, ledger),
            Expiry(run, min(60, max(5, duration_s / 60)), max(100, round(20_000 * scale)))]


class Soak(Harness):
    def __init__(self, options: argparse.Namespace, directory: pathlib.Path) -> None:
        self.options = options
        run = Run(options.seed, options.timeout)
        environment = dict(SHRUNK_SETTINGS) if options.shrink_storage else {}
        if options.shards > 1:
            environment["SESHAT_SHARDS_COUNT_MIN"] = str(options.shards)
        nodes = NodeSet(run, directory, environment,
                        SHRUNK_OPEN_FILES if options.shrink_storage else None,
                        int(DISK_FIXED_BYTES + DISK_SCALED_BYTES * options.scale))
        super().__init__(nodes, create_workloads(run, options.scale, options.duration),
                         options.shards)
        self.faults = Faults(self.run, self.nodes, self.workloads, calm_s=options.duration / 120)

    def inject_faults(self) -> None:
        faults = self.faults
        for fault in (faults.clean_restart, faults.kill_leader, faults.rolling_restart,
                      faults.kill_all_nodes, faults.split, faults.replace_node,
                      faults.back_up_and_restore):
            self._inject(fault)
        self._timed(self.verify)
        self._workers_enabled.set()

        self._took_s["kill_any_node"] = self._took_s["kill_leader"]
        end_s = self.options.duration - 1.1 * self._took_s["verify"]
        while choices := self._faults_that_end_by(end_s):
            self._inject(faults.random.choice(choices))
        self.phase = "no more faults"
        faults.wait_for_progress()
        self.run.pause(max(0, end_s - self.run.elapsed_s()))

    def _faults_that_end_by(self, end_s: float) -> list[Callable[[], None]]:
        faults = self.faults
        choices = [faults.clean_restart, faults.kill_leader, faults.kill_any_node,
                   faults.rolling_restart, faults.kill_all_nodes, faults.replace_node]
        if self.counts["split"] < SPLITS_MAX:
            choices.append(faults.split)
        left_s = end_s - self.run.elapsed_s() - faults.calm_s
        return [fault for fault in choices if 1.3 * self._took_s[fault.__name__] < left_s]

    def _inject(self, fault: Callable[[], None]) -> None:
        self.phase = f"after {self.phase}"
        self.run.pause(self.faults.calm_s)
        self.faults.wait_for_progress()
        self._timed(fault)
        self.counts[fault.__name__] += 1


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--scale", type=float, default=1, help="1 is 3 GB and 5 million keys")
    parser.add_argument("--duration", type=float, default=3600, metavar="SECONDS",
                        help="of the whole run, which is longer only if one of each fault is")
    parser.add_argument("--timeout", type=float, default=1800, metavar="SECONDS",
                        help="for any one operation, and for a workload without progress")
    parser.add_argument("--shards", type=int, default=1, help="at the start")
    parser.add_argument("--shrink-storage", action="store_true",
                        help="small caches, memtables, logs and open-file limit, for small scales")
    options = parse_arguments(parser)
    if not 0 < options.scale <= 1:
        parser.error("--scale must be above 0 and at most 1")
    return options


def main() -> int:
    options = parse_options()
    directory = create_directory(options.directory, "soak-")
    soak = Soak(options, directory)
    run = soak.run
    run.say(f"seed {options.seed}, scale {options.scale}, {options.duration:.0f} s, in {directory}")
    disk = shutil.disk_usage(directory)
    if disk.free - disk.total // 20 < soak.nodes.disk_bytes_max:
        run.say(f"warning: only {disk.free / 1e9:.0f} GB are free; nodes refuse writes below 5%")
    return 0 if soak.execute() else 1


if __name__ == "__main__":
    sys.exit(main())

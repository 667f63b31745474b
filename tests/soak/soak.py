"""Runs three memory-capped nodes through faults under load, and compares them with a model.

Exits with 1 if an answer is wrong, a node dies or stalls, or memory, descriptors or disk exceed
their bounds. Logs and data are then kept. See docs/testing.md.
"""

import argparse
import collections
import concurrent.futures
import functools
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import threading
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/process"))

from applications import Consumer, Counters, Expiry, Ledger, LedgerFollower, Producer  # noqa: E402
from datasets import Datasets  # noqa: E402
from faults import Faults  # noqa: E402
from node_set import NodeSet  # noqa: E402
from registers import Registers  # noqa: E402
from sessions import Session, Violation  # noqa: E402
from workload import Run, Workload  # noqa: E402

import cluster  # noqa: E402

# Logs, write-ahead logs and reserved space do not shrink with the data.
DISK_FIXED_BYTES, DISK_SCALED_BYTES = 6e9, 29e9
SPLITS_MAX = 3
PROGRESS_INTERVAL_S = 30

# With these, megabytes of data overflow the caches and make more table files than may be open.
SHRUNK_OPEN_FILES = 256
SHRUNK_SETTINGS = {
    "SESHAT_STORAGE_BLOCK_CACHE_BYTES": "1MiB",
    "SESHAT_STORAGE_ROW_CACHE_BYTES": "1MiB",
    "SESHAT_STORAGE_WRITE_BUFFER_BYTES": "8MiB",
    "SESHAT_SNAPSHOTS_LOG_BYTES": "4MiB",
    "SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "1MiB",
    "SESHAT_STATE_COMPARISON_SECONDS": "5",
}


def create_workloads(run: Run, scale: float, duration_s: float) -> list[Workload]:
    ledger, producer = Ledger(run, max(100, round(1_000_000 * scale))), Producer(run)
    datasets = Datasets(run, scale).all()
    return [Counters(run, max(100, round(1000 * scale))), ledger,
            *[Registers(run, dataset) for dataset in datasets],
            producer, *[Consumer(run, producer, timeout_s) for timeout_s in (0, 1, 60)],
            LedgerFollower(run, ledger),
            Expiry(run, min(60, max(5, duration_s / 60)), max(100, round(20_000 * scale)))]


class Soak:
    def __init__(self, options: argparse.Namespace, directory: pathlib.Path) -> None:
        self.options = options
        self.run = Run(options.seed, options.timeout)
        environment = dict(SHRUNK_SETTINGS) if options.shrink_storage else {}
        if options.shards > 1:
            environment["SESHAT_SHARDS_COUNT_MIN"] = str(options.shards)
        self.nodes = NodeSet(self.run, directory, environment,
                             SHRUNK_OPEN_FILES if options.shrink_storage else None,
                             int(DISK_FIXED_BYTES + DISK_SCALED_BYTES * options.scale))
        self.workloads = create_workloads(self.run, options.scale, options.duration)
        self.faults = Faults(self.run, self.nodes, self.workloads, calm_s=options.duration / 120)
        self.phase = "start"
        self.counts: collections.Counter[str] = collections.Counter()
        self._took_s: dict[str, float] = {}
        self._workers_enabled = threading.Event()

    def main(self) -> None:
        self._start_thread("monitor", self._monitor)
        self._timed(self.load)
        for workload in self.workloads:
            self._start_thread(workload.name,
                               functools.partial(workload.work, self._workers_enabled))
        self._workers_enabled.set()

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
        self._timed(self.verify)
        self.nodes.stop(self.nodes.members)

    def load(self) -> None:
        self.nodes.create_cluster()
        self.run.endpoints = self.nodes.start(self.nodes.members)
        binary = pathlib.Path(f"/proc/{self.run.endpoints[0].pid}/exe").resolve()
        self.run.say(f"  three nodes of {binary} are ready")
        self.run.wait_until(lambda: len(self.nodes.shards()) >= int(self.options.shards),
                            lambda: f"{self.options.shards} shards")
        self._for_each_workload(lambda workload: workload.load(), "loaded")

    def verify(self) -> None:
        """Reads everything, with the workers idle."""
        self._workers_enabled.clear()
        self._for_each_workload(lambda workload: workload.verify(), "verified")
        least, most = map(sum, zip(*[each.key_count() for each in self.workloads], strict=True))
        session = Session(self.faults.random.choice(self.run.endpoints), database=0)
        scanned, cursor = 0, b""
        while cursor != b"0":
            cursor, keys = self.run.retry(session.call, "SCAN", cursor or 0, "COUNT", 5000)
            scanned += len(keys)
        for name, count in ("SCAN", scanned), ("DBSIZE", self.run.retry(session.call, "DBSIZE")):
            if not least <= count <= most:
                raise Violation(f"{name} finds {count:,} keys; expected {least:,} to {most:,}")
        session.close()
        self.run.say(f"  {scanned:,} keys match the model")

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

    def _timed(self, action: Callable[[], None]) -> None:
        self.phase, began_s = action.__name__.replace("_", " "), self.run.elapsed_s()
        self.run.say(self.phase)
        action()
        self._took_s[action.__name__] = took_s = self.run.elapsed_s() - began_s
        self.run.say(f"  done in {took_s:.0f} s")

    def _for_each_workload(self, action: Callable[[Workload], None], verb: str) -> None:
        def run_one(workload: Workload) -> None:
            began_s = self.run.elapsed_s()
            self.run.guard(workload.name, lambda: action(workload))
            if (took_s := self.run.elapsed_s() - began_s) > 10 and not self.run.failure:
                self.run.say(f"  {verb} {workload.name} in {took_s:.0f} s")

        pool = concurrent.futures.ThreadPoolExecutor(3)
        futures = [pool.submit(run_one, workload) for workload in self.workloads]
        pool.shutdown(wait=False)
        while concurrent.futures.wait(futures, timeout=1).not_done:
            self.run.pause(0)
        self.run.pause(0)

    def _start_thread(self, name: str, work: Callable[[], None]) -> None:
        threading.Thread(target=self.run.guard, args=(name, work), daemon=True).start()

    def _monitor(self) -> None:
        next_report_s = PROGRESS_INTERVAL_S
        while True:
            self.nodes.check()
            if self.run.elapsed_s() > next_report_s:
                next_report_s += PROGRESS_INTERVAL_S
                self.run.say(f"    [{self.phase}] {self.steps()}; {self.nodes.usage}")
                if error := self.run.last_error:
                    self.run.last_error = ""
                    self.run.say(f"      the latest transient error: {error}")
            self.run.pause(1)

    def steps(self) -> str:
        return (f"{sum(each.steps for each in self.workloads):,} steps, "
                f"{sum(each.retries for each in self.workloads):,} interrupted")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--scale", type=float, default=1, help="1 is 3 GB and 5 million keys")
    parser.add_argument("--duration", type=float, default=3600, metavar="SECONDS",
                        help="of the whole run, which is longer only if one of each fault is")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31),
                        help="of the data and the choices; timing is not repeatable")
    parser.add_argument("--binary", default=cluster.BINARY, help="the seshat executable")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="where to create the directory for data and logs")
    parser.add_argument("--timeout", type=float, default=1800, metavar="SECONDS",
                        help="for any one operation, and for a workload without progress")
    parser.add_argument("--shards", type=int, default=1, help="at the start")
    parser.add_argument("--shrink-storage", action="store_true",
                        help="small caches, memtables, logs and open-file limit, for small scales")
    options = parser.parse_args()
    if not 0 < options.scale <= 1:
        parser.error("--scale must be above 0 and at most 1")
    if not shutil.which(options.binary):
        parser.error(f"{options.binary} is not an executable")
    return options


def main() -> int:
    options = parse_options()
    cluster.BINARY = options.binary
    options.directory.mkdir(parents=True, exist_ok=True)
    directory = pathlib.Path(tempfile.mkdtemp(prefix="soak-", dir=options.directory)).resolve()
    soak = Soak(options, directory)
    run = soak.run
    run.say(f"seed {options.seed}, scale {options.scale}, {options.duration:.0f} s, in {directory}")
    disk = shutil.disk_usage(directory)
    if disk.free - disk.total // 20 < soak.nodes.disk_bytes_max:
        run.say(f"warning: only {disk.free / 1e9:.0f} GB are free; nodes refuse writes below 5%")
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: run.fail("interrupted"))
    try:
        run.guard("driver", soak.main)
    finally:
        run.end()
        soak.nodes.kill_all()
    run.say(f"{soak.steps()}; faults: {dict(soak.counts)}")
    run.say(f"peaks: {soak.nodes.peak}")
    if run.failure:
        run.say(f"FAILED in phase '{soak.phase}' with seed {options.seed}\n{run.failure}\n"
                f"Logs and data are kept in {directory}")
        return 1
    shutil.rmtree(directory)
    run.say("PASSED")
    return 0


if __name__ == "__main__":
    sys.exit(main())

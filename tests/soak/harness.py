"""What the soak and chaos tests share: load the data, run workers, inject faults, verify."""

import argparse
import collections
import concurrent.futures
import functools
import pathlib
import random
import shutil
import signal
import tempfile
import threading
from collections.abc import Callable

from node_set import NodeSet
from sessions import Session, Violation
from workload import Workload

import cluster

ROOT = pathlib.Path(__file__).resolve().parents[2]

# With these, megabytes of data overflow the caches and make many table files.
SHRUNK_SETTINGS = {
    "SESHAT_STORAGE_BLOCK_CACHE_BYTES": "1MiB",
    "SESHAT_STORAGE_ROW_CACHE_BYTES": "1MiB",
    "SESHAT_STORAGE_WRITE_BUFFER_BYTES": "8MiB",
    "SESHAT_SNAPSHOTS_LOG_BYTES": "4MiB",
    "SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "1MiB",
    "SESHAT_STATE_COMPARISON_SECONDS": "5",
}


def parse_arguments(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds the shared options, and selects the binary."""
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31),
                        help="of the data and the choices; timing is not repeatable")
    parser.add_argument("--binary", default=cluster.BINARY, help="the seshat executable")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="where to create the directory for data and logs")
    options = parser.parse_args()
    if not shutil.which(options.binary):
        parser.error(f"{options.binary} is not an executable")
    cluster.BINARY = options.binary
    return options


def create_directory(parent: pathlib.Path, prefix: str) -> pathlib.Path:
    parent.mkdir(parents=True, exist_ok=True)
    return pathlib.Path(tempfile.mkdtemp(prefix=prefix, dir=parent)).resolve()


class Harness:
    progress_interval_s: float = 30

    def __init__(self, nodes: NodeSet, workloads: list[Workload], shard_count: int) -> None:
        self.run, self.nodes, self.workloads = nodes.run, nodes, workloads
        self.shard_count = shard_count
        self.problems: list[str] = []  # fail the run without ending it
        self.is_interrupted = False
        self.phase = "start"
        self.counts: collections.Counter[str] = collections.Counter()
        self._took_s: dict[str, float] = {}
        self._workers_enabled = threading.Event()

    def inject_faults(self) -> None:
        """Called with the workers running. Returns with all nodes healthy."""
        raise NotImplementedError

    def after_stop(self) -> None:
        """Called last, with all nodes down."""

    def execute(self) -> bool:
        """Returns whether the run passed. Leaves no process, and keeps the files of a failure."""
        run = self.run
        for number in signal.SIGINT, signal.SIGTERM:
            signal.signal(number, self._interrupt)
        try:
            run.guard("driver", self._drive)
        finally:
            run.end()
            failures = list(filter(None, [*self.problems, run.failure]))
            self.nodes.kill_all()
            for workload in self.workloads:
                workload.close()
        run.say(f"{self.steps()}; faults: {dict(self.counts)}")
        run.say(f"peaks: {self.nodes.peak}")
        if failures:
            run.say("\n".join([f"FAILED with seed {run.seed}; the last phase was '{self.phase}'",
                               *failures, f"Logs and data are kept in {self.nodes.directory}"]))
            return False
        shutil.rmtree(self.nodes.directory)
        run.say("PASSED")
        return True

    def load(self) -> None:
        self.nodes.create_cluster()
        self.run.endpoints = self.nodes.start(self.nodes.members)
        binary = pathlib.Path(f"/proc/{self.run.endpoints[0].pid}/exe").resolve()
        self.run.say(f"  {self.nodes.count} nodes of {binary} are ready")
        self.run.wait_until(lambda: len(self.nodes.shards()) >= self.shard_count,
                            lambda: f"{self.shard_count} shards")
        self._for_each_workload(lambda workload: workload.load(), "loaded")

    def verify(self) -> None:
        """Reads everything, with the workers idle."""
        self._workers_enabled.clear()
        self._for_each_workload(lambda workload: workload.verify(), "verified")
        least, most = map(sum, zip(*[each.key_count() for each in self.workloads], strict=True))
        session = Session(random.choice(self.run.endpoints), database=0)
        scanned, cursor = 0, b""
        while cursor != b"0":
            cursor, keys = self.run.retry(session.call, "SCAN", cursor or 0, "COUNT", 5000)
            scanned += len(keys)
        for name, count in ("SCAN", scanned), ("DBSIZE", self.run.retry(session.call, "DBSIZE")):
            if not least <= count <= most:
                raise Violation(f"{name} finds {count:,} keys; expected {least:,} to {most:,}")
        session.close()
        self.run.say(f"  {scanned:,} keys match the model")

    def _interrupt(self, *_: object) -> None:
        self.is_interrupted = True
        self.run.fail("interrupted")

    def _drive(self) -> None:
        self._start_thread("monitor", self._monitor)
        self._timed(self.load)
        for workload in self.workloads:
            self._start_thread(workload.name,
                               functools.partial(workload.work, self._workers_enabled))
        self._workers_enabled.set()
        self.inject_faults()
        self._timed(self.verify)
        self.nodes.stop(self.nodes.members)
        self.nodes.check_logs()
        self.after_stop()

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
        next_report_s = self.progress_interval_s
        while True:
            self.nodes.check()
            if self.run.elapsed_s() > next_report_s:
                next_report_s += self.progress_interval_s
                self.run.say(f"    [{self.phase}] {self.steps()}; {self.nodes.usage}")
                if error := self.run.last_error:
                    self.run.last_error = ""
                    self.run.say(f"      the latest transient error: {error}")
            self.run.pause(1)

    def steps(self) -> str:
        return (f"{sum(each.steps for each in self.workloads):,} steps, "
                f"{sum(each.retries for each in self.workloads):,} interrupted")

"""What the archive costs, how much it can lose, and how fast it restores.

    scripts/build release seshat resp_load && /usr/bin/python3 bench/archive.py

Exits with 1 if a figure misses its goal. bench/README.md describes the parts.
"""

import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

from probes import write_keys
from servers import KEYS, ROOT, VALUE, resp_load, wait_for_idle

from cluster import BINARY, Cluster, Node, wait_until  # servers.py has set the path
from s3_servers import MockS3, environment_for, real_s3

FILL_VALUE_BYTES = 1000
FIXED_SHARDS = {"SESHAT_SHARDS_BALANCE": "no"}


class Figure(NamedTuple):
    case: str
    details: str
    value: float
    limit: float  # the goal is at most this


class Bench:
    def __init__(self, options: argparse.Namespace, directory: pathlib.Path) -> None:
        self.options, self.directory = options, directory

    def new_folder(self) -> pathlib.Path:
        return pathlib.Path(tempfile.mkdtemp(dir=self.directory))

    def new_archive(self) -> str:
        folder = self.new_folder()
        return f"s3://bucket/{folder.name}" if self.options.minio else str(folder)

    def cluster(self, archive: str = "", count: int = 3, shards: int = 1) -> Cluster:
        return Cluster(self.new_folder(), count, ["--archive", archive] if archive else [],
                       shards=shards, environment=FIXED_SHARDS)


def wait_archived(cluster: Cluster) -> None:
    now_ms = time.time() * 1000

    def is_archived() -> bool:
        time.sleep(0.2)
        return bool(cluster.node(1).status()["archive"]["newest_ms"] > now_ms)
    wait_until(is_archived, 150, "the archive has caught up")


def restore_command(source: object, node: Node, *flags: str) -> list[str]:
    return [BINARY, "restore", "--from", str(source), "--data-dir", str(node.directory),
            "--node-id", str(node.id), "--initial-members", node.members, *flags]


def timed(command: list[str]) -> tuple[float, float]:
    """Seconds, and the peak resident memory in MiB."""
    start = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        assert process.stderr is not None
        errors = process.stderr.read().decode()
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit(f"{' '.join(command)} failed: {errors}")
    return time.monotonic() - start, usage.ru_maxrss / 1024


def write_until_killed(cluster: Cluster, seconds: float) -> tuple[float, float]:
    """Stores the time again and again. Returns the last value, and the archive's highest age."""
    node = cluster.leader()
    client, end, age_ms = node.client(), time.time() + seconds, 0
    while True:
        now = time.time()
        client.set("time", now)
        age_ms = max(age_ms, node.status()["archive"]["age_ms"])
        if now > end:
            break
        time.sleep(0.02)
    for each in cluster.nodes:
        each.process.send_signal(signal.SIGKILL)
    return now, age_ms / 1000


def load_once(bench: Bench, shards: int, archive: str) -> dict[str, float]:
    """One node leads all shards, so that every run forwards as few requests."""
    with bench.cluster(archive, shards=shards) as cluster:
        leader = cluster.leader()
        for shard in leader.shards():
            if shard["leader"] != leader.id:
                leader.ask("leader", "transfer", "--group", shard["shard_id"],
                           "--to", leader.id).check_returncode()
        if archive:
            wait_archived(cluster)
        resp_load(leader.client_port, "set", 50, 1, bench.options.seconds / 2, KEYS, len(VALUE))
        result: dict[str, float] = resp_load(leader.client_port, "set", 50, 1,
                                             bench.options.seconds, KEYS, len(VALUE))
        result["age_s"] = leader.status()["archive"]["age_ms"] / 1000
    shutil.rmtree(cluster.directory)
    if result["failed"]:
        sys.exit(f"{result['failed']} writes failed")
    return result


def measure_load(bench: Bench) -> Iterator[Figure]:
    for shards in bench.options.shards:
        off: list[dict[str, float]] = []
        on: list[dict[str, float]] = []
        for turn in range(bench.options.rounds):
            for runs, archive in [(off, ""), (on, bench.new_archive())][::(-1) ** turn]:
                runs.append(load_once(bench, shards, archive))
        for name, field, sign, limit in [("throughput lost", "rps", -1, 10),
                                         ("p99 added", "p99_ms", 1, 20)]:
            pairs = [(a[field], b[field]) for a, b in zip(off, on, strict=True)]
            yield Figure(f"--shards {shards}: {name}, %",
                         f"{field}: " + ", ".join(f"{a:.6g} to {b:.6g}" for a, b in pairs),
                         statistics.median(100 * sign * (b / a - 1) for a, b in pairs), limit)
        yield Figure(f"--shards {shards}: age under load, s", "",
                     max(each["age_s"] for each in on), 10)


def measure_loss(bench: Bench) -> Iterator[Figure]:
    archive = bench.new_archive()
    with bench.cluster(archive, shards=max(bench.options.shards)) as cluster:
        wait_archived(cluster)
        cluster.node(1).client().set("time", time.time())
        wait_archived(cluster)
        last, age_s = write_until_killed(cluster, bench.options.seconds)
    restored = bench.cluster(count=1)
    timed(restore_command(archive, restored.node(1), "--at", "latest"))
    with restored:
        lost_s = last - float(restored.node(1).client().get("time"))
    yield Figure("writes lost with all nodes, s", "", lost_s, 10)
    yield Figure("highest age before that, s", "", age_s, 10)


def measure_idle(bench: Bench) -> Iterator[Figure]:
    minutes = bench.options.idle_minutes
    with MockS3() as store, Cluster(
            bench.new_folder(), extra=["--archive", "s3://bucket/idle"],
            shards=max(bench.options.shards),
            environment=environment_for(store.endpoint)) as cluster:
        write_keys(cluster.node(1).client_port, range(1000), FILL_VALUE_BYTES, seed=1)
        wait_archived(cluster)
        # Replicas compare their states once after the last write, which adds log entries.
        time.sleep(min(80, 80 * minutes))
        store.requests.clear()
        time.sleep(60 * minutes)
        methods = [method for method, _ in store.requests]
    yield Figure("idle requests per minute", " ".join(methods[:20]), len(methods) / minutes, 1)


def measure_restore(bench: Bench) -> Iterator[Figure]:
    archive, keys = bench.new_archive(), bench.options.megabytes * 10**6 // FILL_VALUE_BYTES
    with bench.cluster(archive, count=1) as cluster:
        node = cluster.node(1)
        write_keys(node.client_port, range(keys), FILL_VALUE_BYTES, seed=1)
        wait_archived(cluster)
        wait_for_idle([node.process.pid])
        wait_archived(cluster)
        backups = bench.new_folder()
        timed(node.command_to_ask("backup", "--to", backups))
    shutil.rmtree(cluster.directory)
    results = []
    for source in (next(backups.iterdir()), archive):
        restored = bench.cluster(count=1)
        results.append(timed(restore_command(source, restored.node(1), "--at", "latest")))
        with restored:
            if restored.node(1).client().dbsize() != keys:
                sys.exit(f"the restore from {source} has the wrong number of keys")
        shutil.rmtree(restored.directory)
    (backup_s, backup_mib), (archive_s, archive_mib) = results
    yield Figure(f"restore of {bench.options.megabytes} MB, archive / backup",
                 f"{archive_s:.1f} s / {backup_s:.1f} s", archive_s / backup_s, 1)
    yield Figure("restore: peak memory, MiB", f"backup: {backup_mib:.0f}", archive_mib, 2048)


def measure_standby(bench: Bench) -> Iterator[Figure]:
    archive, keys = bench.new_archive(), bench.options.megabytes * 10**6 // FILL_VALUE_BYTES
    standby = bench.cluster(count=1)
    command = restore_command(archive, standby.node(1), "--follow")
    with bench.cluster(archive, count=1) as cluster:
        wait_archived(cluster)
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as follower:
            try:
                write_keys(cluster.node(1).client_port, range(keys), FILL_VALUE_BYTES, seed=1)
                wait_archived(cluster)
                wait_for_idle([follower.pid])
                write_until_killed(cluster, bench.options.seconds)
                start = time.monotonic()
                timed([BINARY, "archive", "promote", "--from", archive])
                if follower.wait(timeout=600) != 0:
                    sys.exit("the standby failed")
            finally:
                follower.kill()
    with standby:
        client = standby.node(1).client()
        if not client.set("time", 0) or client.dbsize() != keys + 1:
            sys.exit("the standby has the wrong number of keys")
        yield Figure("promotion to first write, s", f"{bench.options.megabytes} MB",
                     time.monotonic() - start, 30)


PARTS = {"load": measure_load, "loss": measure_loss, "idle": measure_idle,
         "restore": measure_restore, "standby": measure_standby}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS,
                        default=[part for part in PARTS if part != "idle"])
    parser.add_argument("--shards", nargs="+", type=int, default=[1, 16])
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=float, default=10, help="the length of each run")
    parser.add_argument("--megabytes", type=int, default=200, help="for restore and standby")
    parser.add_argument("--idle-minutes", type=float, default=15)
    parser.add_argument("--minio", action="store_true", help="use MinIO instead of a folder")
    options = parser.parse_args()
    status = 0
    print("| case | details | result | goal |\n|---|---|---|---|")
    for part in options.parts:
        with contextlib.ExitStack() as stack:
            bench = Bench(options, pathlib.Path(stack.enter_context(
                tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build"))))
            if options.minio:
                endpoint = stack.enter_context(real_s3("minio", bench.new_folder()))
                os.environ.update(environment_for(endpoint))
            for case, details, value, limit in PARTS[part](bench):
                status |= value > limit
                verdict = ": MISSED" if value > limit else ""
                print(f"| {case} | {details} | {value:.2f} | at most {limit}{verdict} |",
                      flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main())

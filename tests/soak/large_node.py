"""Loads one node that is limited to 2 GiB, kills it, reads everything back, and deletes it.

Exits with 1 if an answer is wrong, the node exits or stalls, or the disk space does not return;
logs and data are then kept.
"""

import argparse
import contextlib
import math
import pathlib
import random
import shutil
import sys
import threading
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "process"))

from datasets import Datasets, interleave, numbered  # noqa: E402
from faults import Faults  # noqa: E402
from harness import SHRUNK_SETTINGS, Harness, create_directory, parse_arguments  # noqa: E402
from node_set import NodeSet, disk_bytes  # noqa: E402
from registers import LOADED, Dataset, Registers  # noqa: E402
from sessions import Session, Violation  # noqa: E402
from workload import Run  # noqa: E402

from process_limits import MIB  # noqa: E402

GB = 1_000_000_000
TIMEOUT_S = 1800
KILLS_DURING_LOAD = 3
# An empty node keeps its log tail, write-ahead log and reserve. With the default settings these
# would hide whether the space of a small load returns, so such a load gets shrunk settings.
DEFAULT_SETTINGS_GB_MIN = 2
EMPTY_BYTES_MAX, SHRUNK_EMPTY_BYTES_MAX = 900 * MIB, 64 * MIB


class BulkDatasets(Datasets):
    """The scale is in bytes."""

    def shares(self) -> list[tuple[float, Dataset]]:
        """Each dataset with its share of the bytes. Keys and field names are extra."""
        table: list[tuple[float, int, Callable[[int], Dataset]]] = [
            (0.05, 200, lambda count: self._scattered_strings("small", count, 200)),
            (0.30, 4000, lambda count: self._scattered_strings("document", count, 4000)),
            (0.01, 100, self._large_hash),
            (0.14, 20_000, lambda count: self._hashes("hash", count, 20, 1000)),
            (0.15, 500_000, lambda count: self._lists("list", count, 250, 2000)),
            (0.10, 20_000, lambda count: self._streams("stream", count, 5, 4000)),
            (0.025, 50_000, lambda count: self._text_sets(count, 100, 500)),
            (0.025, 50_000, lambda count: self._text_sorted_sets(count, 100, 500)),
            (0.20, 1_000_000, lambda count: self._strings("blob", count, 1_000_000))]
        return [(share, create(math.ceil(share * self._scale / register_bytes)))
                for share, register_bytes, create in table]

    def _scattered_strings(self, name: str, count: int, size: int) -> Dataset:
        """The keys arrive out of order, so that compactions have to merge files."""
        def key(i: int) -> bytes:
            return in_order(i * 2_654_435_761 % (1 << 32))

        in_order = numbered(name)
        return Dataset(
            name, count, self._batch(size), self._text(name, size),
            write=lambda i, value: [("SET", key(i), value)], read=lambda i: ("GET", key(i)),
            write_many=lambda indexes, values: ("MSET", *interleave(map(key, indexes), values)),
            read_many=lambda indexes: ("MGET", *map(key, indexes)))

    def _members(self, name: str, length: int, size: int) -> Callable[[int, int], list[bytes]]:
        """Distinct, and in ascending order."""
        texts = self._texts(name, length, size)
        return lambda i, version: [b"%04d%b" % each for each in enumerate(texts(i, version))]

    def _text_sets(self, count: int, length: int, size: int) -> Dataset:
        return self._keys("set", count, length * size, self._members("set", length, size),
                          lambda key, members: ("SADD", key, *members), ("SORT_RO", "ALPHA"), [])

    def _text_sorted_sets(self, count: int, length: int, size: int) -> Dataset:
        return self._keys("sorted-set", count, length * size, self._members("sorted", length, size),
                          lambda key, members: ("ZADD", key, *interleave(range(length), members)),
                          ("ZRANGE", 0, -1), [])


class Bulk(Registers):
    """Never repeats an acknowledged batch, so a lost one stays lost."""

    def __init__(self, run: Run, share: float, dataset: Dataset) -> None:
        super().__init__(run, dataset)
        self._share, self.loaded_share = share, 0.0

    def load(self) -> None:
        for indexes in self._batches():
            self.run.retry(self._write, indexes, LOADED)
            self.loaded_share = self._share * indexes.stop / self.data.count
            self.steps += 1
        self.versions.forget_unknown(LOADED)


class LargeNode(Harness):
    def __init__(self, seed: int, directory: pathlib.Path, gigabytes: float) -> None:
        run = Run(seed, TIMEOUT_S)
        self._bytes = round(gigabytes * GB)
        self.is_shrunk = gigabytes < DEFAULT_SETTINGS_GB_MIN
        nodes = NodeSet(run, directory, SHRUNK_SETTINGS if self.is_shrunk else {}, None,
                        disk_bytes_max=2 * self._bytes + 2 * GB)
        nodes.count = 1
        self._bulks = [Bulk(run, *each) for each in BulkDatasets(run, self._bytes).shares()]
        super().__init__(nodes, [*self._bulks], shard_count=1)
        self.restart_s_max = 0.0

    def load(self) -> None:
        def write_all() -> None:
            self._for_each_workload(lambda workload: workload.load(), "loaded")
            is_loaded.set()

        self.nodes.create_cluster()
        self.run.endpoints = self.nodes.start(self.nodes.members)
        is_loaded, chance = threading.Event(), random.Random(self.run.seed)
        self._start_thread("load", write_all)
        for number in range(KILLS_DURING_LOAD):
            share = 0.8 * (number + chance.uniform(0.1, 1)) / KILLS_DURING_LOAD
            while self._loaded_share() < share:
                self.run.pause(0.01)
            self._kill_and_restart()
        while not is_loaded.wait(0.1):
            self.run.pause(0)
        self._kill_and_restart()
        Faults(self.run, self.nodes, self.workloads, calm_s=0).probe(self.run.endpoints[0])

    def delete(self) -> None:
        """Key by key, which leaves more work to compaction than FLUSHALL does."""
        with contextlib.closing(Session(self.run.endpoints[0], database=0)) as session:
            cursor = b""
            while cursor != b"0":
                cursor, keys = self.run.retry(session.call, "SCAN", cursor or 0, "COUNT", 500)
                if keys:
                    self.run.retry(session.call, "DEL", *keys)
        self._require_empty()

    def reclaim(self) -> None:
        bound = SHRUNK_EMPTY_BYTES_MAX if self.is_shrunk else EMPTY_BYTES_MAX
        self.run.wait_until(lambda: self._disk_bytes() <= bound,
                            lambda: f"{bound:,} bytes of disk; {self._disk_bytes():,} are in use")

    def steps(self) -> str:
        return f"{self._loaded_share() * self._bytes / GB:.2f} GB loaded"

    def _drive(self) -> None:
        self._start_thread("monitor", self._monitor)
        self._timed(self.load)
        self._timed(self.verify)
        if (full_bytes := self._disk_bytes()) < self._bytes:
            raise Violation(f"the data is compressible: it takes only {full_bytes:,} bytes")
        self._timed(self.delete)
        self._timed(self.reclaim)
        empty_bytes = self._disk_bytes()
        self._kill_and_restart()
        self._require_empty()
        self.nodes.stop(self.nodes.members)
        self.run.say(f"disk {full_bytes / GB:.2f} GB loaded, {empty_bytes / GB:.2f} GB after the "
                     f"deletion; longest restart {self.restart_s_max:.1f} s")

    def _kill_and_restart(self) -> None:
        self.nodes.stop(self.nodes.members, kill=True)
        self.counts["kill"] += 1
        progress, began_s = self.steps(), self.run.elapsed_s()
        self.run.endpoints = self.nodes.start(self.nodes.members)
        took_s = self.run.elapsed_s() - began_s
        self.restart_s_max = max(self.restart_s_max, took_s)
        self.run.say(f"  killed after {progress}; ready again in {took_s:.1f} s")

    def _require_empty(self) -> None:
        with contextlib.closing(Session(self.run.endpoints[0], database=0)) as session:
            for command, wanted in (("DBSIZE",), 0), (("RANDOMKEY",), None):
                session.expect(command, self.run.retry(session.call, *command), wanted)

    def _loaded_share(self) -> float:
        return sum(bulk.loaded_share for bulk in self._bulks)

    def _disk_bytes(self) -> int:
        return disk_bytes(self.nodes.members[0].directory)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gigabytes", type=float, default=20,
                        help=f"of values (default: 20); below {DEFAULT_SETTINGS_GB_MIN}, the node "
                             "gets small caches and logs")
    options = parse_arguments(parser)
    if not 0.1 <= options.gigabytes <= 10_000:
        parser.error("--gigabytes must be from 0.1 to 10000")
    directory = create_directory(options.directory, "large-")
    test = LargeNode(options.seed, directory, options.gigabytes)
    disk = shutil.disk_usage(directory)
    # A node refuses writes when less than 5% or 1 GiB is free.
    needed = test.nodes.disk_bytes_max + max(disk.total // 20, 1 << 30)
    if disk.free < needed:
        directory.rmdir()
        parser.error(f"{options.directory} has {disk.free / GB:.1f} GB free; "
                     f"the test needs {needed / GB:.1f} GB")
    test.run.say(f"seed {options.seed}, {options.gigabytes:g} GB, "
                 f"{'shrunk' if test.is_shrunk else 'default'} settings, in {directory}")
    if not test.execute():
        return 1
    peak = test.nodes.peak
    print(f"result: gigabytes={options.gigabytes} resident_mib={peak.resident_bytes // MIB} "
          f"disk_gb={peak.disk_bytes / GB:.2f} restart_s={test.restart_s_max:.1f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""The parts of cloud.py that wait for the disk. Seshat is compared with one Kvrocks."""

import array
import contextlib
import itertools
import os
import pathlib
import random
import sys
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import redis
from beyond_memory import CACHE_SHARE, DATA_TO_MEMORY, VALUE_BYTES
from cgroups import memory_cap
from cloud_run import Run, median_ms, rate, repeating, send
from probes import key_name, write_keys
from servers import disk_bytes, processor_us, resp_load, wait_for_idle

from cluster import wait_until  # servers.py has set the path

KEY_BYTES = len(key_name(0))
SMALL_CACHES = '[storage]\nrow_cache_bytes = "16mb"\nblock_cache_bytes = "32mb"\n'
LOADED_VALUE_BYTES = 500
LOADED_KEYS_PER_GIB = 8_000_000
LARGE_PRIME = 2_654_435_761


def wait_for_compactions(pids: list[int]) -> None:
    """A compaction that waits for the disk takes little CPU time, so this also watches writes."""
    def is_quiet() -> bool:
        before = sum(disk_bytes(pid, "write") for pid in pids)
        wait_for_idle(pids)
        return bool(sum(disk_bytes(pid, "write") for pid in pids) - before < 1 << 18)
    wait_until(is_quiet, 300, "compactions have finished")


def try_save(client: Any) -> bool:
    """False while the node takes a snapshot of its own."""
    try:
        return bool(client.save())
    except redis.ResponseError as error:
        if "already in progress" not in str(error):
            raise
        return False


def evict_tables(pids: list[int]) -> None:
    """Drops the table files that the processes have open from the page cache."""
    for pid in pids:
        for link in pathlib.Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                if (path := link.readlink()).suffix in (".sst", ".blob"):
                    with path.open("rb") as file:
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cold(run: Run) -> None:
    keys, fields, key = run.scaled(300_000), run.scaled(20_000), "key:__rand_int__"
    # Each server reads each hash once.
    hashes = (f"hash:{number // 2}" for number in itertools.count())

    def samples(count: int, size: int) -> list[list[bytes]]:
        return [[key_name(random.randrange(keys)) for _ in range(size)] for _ in range(count)]

    def clients(requests: int, *command: object) -> Callable[[Any], float]:
        return lambda server: rate(server, run.scaled(requests), keys, command)

    # Keys or fields per second, and the goal. Reads are first, because writes fill memtables.
    cases: dict[str, tuple[Callable[[Any], float], int]] = {
        "GET, 50 clients": (clients(10_000, "GET", key), 10),
        "MGET of 100": (lambda server: 100_000 / median_ms(
            server.client(), ([("MGET", *names)] for names in samples(7, 100))), 8),
        "pipeline of 100 GETs": (lambda server: 100_000 / median_ms(
            server.client(), ([("GET", name) for name in names] for names in samples(7, 100))), 8),
        f"HVALS of {fields:,}": (lambda server: 1000 * fields / median_ms(
            server.client(), [[("HVALS", next(hashes))]]), 150),
        "SET, 50 clients": (clients(3000, "SET", key, "v" * VALUE_BYTES), 4),
        "script, 50 clients": (
            clients(1500, "EVAL", "return redis.call('APPEND', KEYS[1], 'x')", 1, key), 3)}
    with (run.peer("kvrocks", {"rocksdb.block_cache_size": "48"}) as (kvrocks, pid),
          run.seshat(settings=SMALL_CACHES) as cluster):
        servers = cluster.leader(), kvrocks
        pids = [pid, *(node.process.pid for node in cluster.nodes)]
        for server in servers:
            for number in range(run.options.rounds):
                server.client().hset(f"hash:{number}",
                                     mapping={i: os.urandom(100) for i in range(fields)})
            write_keys(server.client_port, range(keys), VALUE_BYTES, seed=1, host=server.host,
                       uses_mset=True)
        send(kvrocks.client(), [("FLUSHMEMTABLE",)])
        wait_until(partial(try_save, servers[0].client()), 300, "the memtables are flushed")
        wait_for_compactions(pids)
        evict_tables(pids)
        with repeating(partial(evict_tables, pids), pause_s=0.5):
            for server in servers:
                clients(10_000, "GET", key)(server)  # caches the indexes and filters
            lone = 1000 / median_ms(servers[0].client(),
                                    ([("GET", name)] for name, in samples(500, 1)))
            for case in filter(run.wants, cases):
                measure, goal = cases[case]
                ours, theirs = run.medians(*(partial(measure, server) for server in servers))
                run.report(f"cold {case}", f"{ours:,.0f}/s, {ours / theirs:.2f} of Kvrocks",
                           ours / lone, f"times one client's {lone:,.0f} GET/s", least=goal)


@contextlib.contextmanager
def capped(run: Run, name: str) -> Iterator[tuple[int, int]]:
    """One server on loopback under --memory-mib. Yields its port and process id."""
    memory_mib = run.options.memory_mib
    with memory_cap(name, memory_mib << 20) as cap:
        if not cap:
            sys.exit("this part needs the right to create a memory cgroup")
        if name == "seshat":
            with run.seshat(nodes=1, prefix=cap) as cluster:
                yield cluster.node(1).client_port, cluster.node(1).process.pid
            return
        settings = {"rocksdb.block_cache_size": str(int(memory_mib * CACHE_SHARE)),
                    "rocksdb.write_buffer_size": str(min(64, memory_mib // 16)),
                    # By default it keeps 16 GiB of old logs for replicas.
                    "rocksdb.wal_ttl_seconds": "0", "rocksdb.wal_size_limit_mb": "0"}
        with run.peer(name, settings, cap) as (place, pid):
            yield place.client_port, pid


def ycsb(run: Run) -> None:
    modes = list(filter(run.wants, ("ycsb-a", "ycsb-b", "ycsb-f")))
    if not modes:
        return
    keys = run.scaled(DATA_TO_MEMORY * (run.options.memory_mib << 20) // (KEY_BYTES + VALUE_BYTES))

    def drive(port: int, pid: int, mode: str, figure: str, fixed_rate: int = 0) -> float:
        result = resp_load(port, mode, 50, 1, run.options.seconds, keys, VALUE_BYTES, fixed_rate)
        if result["failed"]:
            sys.exit(f"{result['failed']} requests of {mode} failed on port {port}")
        wait_for_compactions([pid])
        return float(result[figure])

    with capped(run, "kvrocks") as kvrocks, capped(run, "seshat") as seshat:
        servers = seshat, kvrocks
        for port, pid in servers:
            write_keys(port, range(keys), VALUE_BYTES, seed=1, uses_mset=True)
            wait_for_compactions([pid])
            drive(port, pid, "ycsb-b", "rps")  # fills the caches
        for mode in modes:
            ours, theirs = run.medians(*(partial(drive, *each, mode, "rps") for each in servers))
            run.report(f"{mode}, {keys:,} keys", f"{ours:,.0f}/s, Kvrocks {theirs:,.0f}",
                       ours / theirs, "of Kvrocks", least=1)
            fixed_rate = run.options.rate or max(1, int(min(ours, theirs) / 2))
            ours, theirs = run.medians(
                *(partial(drive, *each, mode, "p99_ms", fixed_rate) for each in servers))
            run.report(f"{mode}, p99 at {fixed_rate:,}/s", f"{ours:.1f} ms, Kvrocks {theirs:.1f}",
                       ours / theirs, "of Kvrocks")


def amplification(run: Run) -> None:
    keys = run.scaled(LOADED_KEYS_PER_GIB * run.options.memory_mib // 1024)
    # Keys in ascending order would need almost no compaction.
    numbers = array.array("I", (i * LARGE_PRIME % keys for i in range(keys)))

    def load(name: str) -> tuple[float, str]:
        with capped(run, name) as (port, pid):
            before, cpu_us = disk_bytes(pid, "write"), [processor_us([pid])]
            for quarter in range(4):
                write_keys(port, numbers[quarter * keys // 4:(quarter + 1) * keys // 4],
                           LOADED_VALUE_BYTES, seed=quarter, uses_mset=True)
                cpu_us.append(processor_us([pid]))
            wait_for_compactions([pid])
            factor = (disk_bytes(pid, "write") - before) / (keys * (KEY_BYTES + LOADED_VALUE_BYTES))
        if not factor:
            sys.exit("no disk writes were counted; set --directory to a directory on a disk")
        first, *_, last = (4 * (end - start) / keys for start, end in itertools.pairwise(cpu_us))
        return factor, f"{factor:.1f}, with {first:.0f} to {last:.0f} us of CPU time per key"

    (theirs, their_figures), (ours, our_figures) = load("kvrocks"), load("seshat")
    run.report(f"bytes written per byte, {keys:,} keys", f"{our_figures}; Kvrocks {their_figures}",
               ours / theirs, "of Kvrocks", most=1)

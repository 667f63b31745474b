"""Random GETs on ten times more data than memory: Seshat against Kvrocks with the same cap.

Both are filled without a cap and stopped. Their files are dropped from the page cache, because a
cgroup is charged only for pages that it reads itself. Then each process restarts under its cap.
"""

import contextlib
import os
import pathlib
import random
import statistics
from collections.abc import Callable
from typing import Any

import peers
from cgroups import memory_cap
from compare import resident_mib
from probes import Connection, key_name, write_keys
from servers import disk_bytes, wait_for_idle

from cluster import Cluster  # servers.py has set the path

DATA_TO_MEMORY = 10
VALUE_BYTES = 1000
GETS = 50_000
# The share of its memory that Seshat gives to its caches; Kvrocks gets it as its block cache.
CACHE_SHARE = 5 / 16
# Takes a port, the server's processes, the number of GETs and redis-benchmark's arguments.
Driver = Callable[[int, list[int], int, list[str]], dict[str, float]]


def drop_from_page_cache(directory: pathlib.Path) -> None:
    for path in directory.rglob("*"):
        if path.is_file():
            with path.open("rb") as file:
                os.fsync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def start_seshat(stack: contextlib.ExitStack, directory: pathlib.Path, keys: int,
                 caps: list[tuple[str, ...]], memory_bytes: int) -> tuple[int, list[int]]:
    """Returns the leader's port, and the processes with the leader first."""
    directory.mkdir()
    cluster = stack.enter_context(Cluster(directory))
    write_keys(cluster.leader().client_port, range(keys), VALUE_BYTES, seed=1)
    wait_for_idle([node.process.pid for node in cluster.nodes])
    for node in cluster.nodes:
        node.stop()
    drop_from_page_cache(directory)
    for node, cap in zip(cluster.nodes, caps, strict=True):
        if not cap:
            node.environment["SESHAT_MAXMEMORY"] = str(memory_bytes)
        node.command = cap
        node.start()
        node.command = ()  # operator commands run outside the cap
    cluster.wait_ready()
    leader = cluster.leader()
    return leader.client_port, [node.process.pid for node in (leader, *cluster.others(leader))]


def start_kvrocks(stack: contextlib.ExitStack, directory: pathlib.Path, keys: int,
                  cap: tuple[str, ...], memory_bytes: int) -> tuple[int, list[int]]:
    place, = peers.loopback_places(1)
    settings = {"rocksdb.write_options.sync": "no",  # only reads are measured
                "rocksdb.block_cache_size": str(int(memory_bytes * CACHE_SHARE) >> 20)}
    with peers.server("kvrocks", directory, place, settings) as process:
        write_keys(place.client_port, range(keys), VALUE_BYTES, seed=1)
        place.client().execute_command("FLUSHMEMTABLE")
        wait_for_idle([process.pid])
        process.terminate()
        process.wait()
    drop_from_page_cache(directory)
    place.command = cap
    process = stack.enter_context(peers.server("kvrocks", directory, place, settings))
    return place.client_port, [process.pid]


def check_keys(port: int, keys: int) -> None:
    """redis-benchmark does not notice a missing key, which is much cheaper to read."""
    with contextlib.closing(Connection(port)) as connection:
        for number in random.sample(range(keys), 200):
            if len(connection.get(key_name(number)) or b"") != VALUE_BYTES:
                raise RuntimeError(f"the server on port {port} lacks key {number}")


def measure(directory: pathlib.Path, memory_mib: int, rounds: int,
            drive: Driver) -> dict[str, Any]:
    peers.require("kvrocks")
    memory_bytes = memory_mib << 20
    keys = DATA_TO_MEMORY * memory_bytes // (VALUE_BYTES + len(key_name(0)))
    words = ["-t", "get", "-r", str(keys)]
    with contextlib.ExitStack() as stack:
        caps = [stack.enter_context(memory_cap(name, memory_bytes))
                for name in ("kvrocks", "node-1", "node-2", "node-3")]
        servers = {
            "kvrocks": start_kvrocks(stack, directory / "kvrocks", keys, caps[0], memory_bytes),
            "seshat": start_seshat(stack, directory / "seshat", keys, caps[1:], memory_bytes)}
        runs: dict[str, list[dict[str, float]]] = {name: [] for name in servers}
        for port, pids in servers.values():
            wait_for_idle(pids)
            check_keys(port, keys)
            # Reads enough values to fill the caches.
            drive(port, pids, int(memory_bytes * CACHE_SHARE / VALUE_BYTES), words)
        for _ in range(rounds):
            for name, (port, pids) in servers.items():
                before = disk_bytes(pids[0], "read")
                run = drive(port, pids, GETS, words)
                read = disk_bytes(pids[0], "read") - before
                runs[name].append({**run, "resident_mib": resident_mib(pids[0]),
                                   "disk_kib": read / GETS / 1024})
            for each in runs.values():
                each[-1]["ratio"] = each[-1]["rps"] / runs["kvrocks"][-1]["rps"]
    found = {"memory_mib": memory_mib, "keys": keys, "page_cache_is_capped": all(caps), "servers": {
        name: {figure: statistics.median(run[figure] for run in each) for figure in each[0]}
        for name, each in runs.items()}}
    print_result(found)
    return found


def print_result(found: dict[str, Any]) -> None:
    scope = "with" if found["page_cache_is_capped"] else "WITHOUT"
    print(f"\n{found['keys']:,} values of {VALUE_BYTES:,} bytes; {found['memory_mib']} MiB for "
          f"each process, {scope} the page cache\n\n"
          "| 50 clients | GET/s | ratio | p99 ms | CPU us per GET | KiB from disk per GET | "
          "resident MiB |\n|---|---|---|---|---|---|---|")
    for name, row in found["servers"].items():
        print(f"| {name} | {row['rps']:,.0f} | {row['ratio']:.2f} | {row['p99_ms']:.1f} | "
              f"{row['us']:.0f} | {row['disk_kib']:.1f} | {row['resident_mib']:.0f} |", flush=True)

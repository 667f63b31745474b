"""What other commands, more keys and larger values cost beside one redis-server that syncs.

    scripts/build release seshat && /usr/bin/python3 bench/costs.py [--parts PART ...] [--plots docs]

Throughput comes as a ratio to Redis, median of rounds in turn. Processor time is that of all three
nodes together, and of one redis-server.
"""

import argparse
import csv
import functools
import io
import json
import pathlib
import shutil
import statistics
import subprocess
import tempfile

import beyond_memory
import compare
import peers
from probes import write_keys
from servers import ROOT, processor_us, wait_for_idle

from cluster import Cluster  # noqa: E402 (servers.py has set the path)

LIST = ("ping_inline", "ping_mbulk", "set", "get", "incr", "lpush", "rpush", "lpop", "rpop", "sadd",
        "hset", "spop", "zadd", "zpopmin", "lrange_100", "lrange_300", "lrange_500", "lrange_600",
        "mset")
KEY_COUNTS = (10_000, 100_000, 1_000_000, 10_000_000)
VALUE_BYTES = (16, 256, 4_096, 65_536, 1_048_576)
COLLECTION_CALLS = [call for call in compare.COLLECTION_CALLS if "set:" in call]


class Server:
    """A running server and its processes."""

    def __init__(self, port, processes):
        self.port, self.processes = port, processes

    def run(self, count, words, clients=50, pipeline=1):
        """{requests a second, p99 in ms, processor time a request in us}."""
        before = processor_us(self.processes)
        output = subprocess.run(
            ["redis-benchmark", "-p", str(self.port), "-n", str(count), "-c", str(clients), "-P",
             str(pipeline), "--csv", *words], capture_output=True, text=True, check=True,
            timeout=600).stdout
        row = list(csv.DictReader(io.StringIO(output)))[-1]
        return {"rps": float(row["rps"]), "p99_ms": float(row["p99_latency_ms"]),
                "us": (processor_us(self.processes) - before) / count}


def in_turn(servers, rounds, run):
    """{server: {figure: median}}, and its ratio to Redis in the same round."""
    found = {name: [] for name in servers}
    for _ in range(rounds):
        for name, server in servers.items():
            found[name].append(run(server))
        for each in found.values():
            each[-1]["ratio"] = each[-1]["rps"] / found["redis"][-1]["rps"]
    return {name: {figure: statistics.median(run[figure] for run in each) for figure in each[0]}
            for name, each in found.items()}


def measure_list(servers, rounds):
    print("| 50 clients | Seshat/s | Redis/s | ratio | Seshat p99 ms |\n|---|---|---|---|---|")
    found = {}
    for test in LIST:
        is_read = test.startswith(("ping", "get", "lrange"))
        count = 60_000 if is_read else 30_000
        found[test] = in_turn(servers, rounds, lambda server, test=test, count=count: server.run(
            count, ["-t", test, "-r", "100000", "-d", "64"]))
        seshat, redis = found[test]["seshat"], found[test]["redis"]
        print(f"| {test} | {seshat['rps']:,.0f} | {redis['rps']:,.0f} | {seshat['ratio']:.2f} | "
              f"{seshat['p99_ms']:.1f} |", flush=True)
    return found


def measure_collections(servers, rounds):
    print("\n| a million members | Seshat us, 3 nodes | Redis us | ratio of a node | Seshat p99 ms |\n"
          "|---|---|---|---|---|")
    for server in servers.values():
        compare.fill_collections(server.port)
    found = {}
    for call in COLLECTION_CALLS:
        words = call.format(size=compare.SIZES[-1], member="__rand_int__").split()
        found[words[0]] = figures = in_turn(servers, rounds, lambda server, words=words: server.run(
            40_000, ["-r", str(compare.SIZES[-1]), *words], pipeline=16))
        seshat, redis = figures["seshat"], figures["redis"]
        print(f"| {words[0]} | {seshat['us']:.1f} | {redis['us']:.1f} | "
              f"{seshat['us'] / 3 / redis['us']:.2f} | {seshat['p99_ms']:.1f} |", flush=True)
    return found


def measure_scale(servers, rounds, sizes, run):
    """[{size, set: {server: figures}, get: ...}] as one of the two sizes grows."""
    found = []
    for size in sizes:
        row = {"size": size}
        for command in ("set", "get"):
            row[command] = in_turn(servers, rounds,
                                   functools.partial(run, command=command, size=size))
        found.append(row)
        print(f"| {size:,} | " + " | ".join(
            f"{row[command][server]['us']:,.1f}" for command in ("set", "get") for server in servers),
            "|", flush=True)
    return found


def measure_keys(servers, rounds, counts, sets):
    """The CPU time includes the flushes and compactions that a run leaves behind."""
    print("\n| keys | SET us, Seshat | Redis | GET us, Seshat | Redis |\n|---|---|---|---|---|")

    def run(server, command, size):
        count = sets if command == "set" else sets // 5
        before = processor_us(server.processes)
        figures = server.run(count, ["-t", command, "-r", str(size), "-d", "64"], pipeline=16)
        if command == "set":
            wait_for_idle(server.processes)
        return {**figures, "us": (processor_us(server.processes) - before) / count}

    found, filled = [], 0
    for keys in sorted(counts):
        for server in servers.values():
            write_keys(server.port, range(filled, keys), 64, seed=keys)
            wait_for_idle(server.processes)
        filled = keys
        found += measure_scale(servers, rounds, [keys], run)
    for smaller in found[:-1]:
        ratios = (f"{name} {found[-1]['set'][name]['us'] / smaller['set'][name]['us']:.2f}"
                  for name in servers)
        print(f"\nCPU time of a SET among {filled:,} keys, relative to {smaller['size']:,}: "
              f"{', '.join(ratios)}")
    return found


def measure_values(servers, rounds):
    print("\n| bytes | SET us, Seshat | Redis | GET us, Seshat | Redis |\n|---|---|---|---|---|")
    return measure_scale(servers, rounds, VALUE_BYTES, lambda server, command, size: server.run(
        max(160, min(50_000, (128 << 20) // size) // 16 * 16),
        ["-t", command, "-r", "100", "-d", str(size)], pipeline=16))


def measure_bursts(servers: dict[str, Server], rounds: int) -> list[float]:
    """SETs of 64 KiB from 10 clients. Later bursts compete with flushes and compactions."""
    words = ["-t", "set", "-r", "100000", "-d", "65536"]
    ratios = [in_turn(servers, 1, lambda server: server.run(2_000, words, clients=10))
              ["seshat"]["ratio"] for _ in range(5 * rounds)]
    print(f"\nSET of 64 KiB relative to Redis: {ratios[0]:.2f} in the first burst, "
          f"median {statistics.median(ratios):.2f} of {len(ratios)}")
    return ratios


BEYOND_MEMORY = "beyond-memory"
PARTS = {"list": measure_list, "collections": measure_collections, "values": measure_values,
         "keys": measure_keys, "bursts": measure_bursts}


def measure_beside_redis(directory, arguments, parts):
    place, = peers.loopback_places(1)
    options = {"keys": (arguments.keys, arguments.sets)}
    with peers.server("redis", directory / "redis", place) as redis, Cluster(directory) as cluster:
        servers = {"seshat": Server(cluster.leader().client_port,
                                    [node.process.pid for node in cluster.nodes]),
                   "redis": Server(place.client_port, [redis.pid])}
        return {part: PARTS[part](servers, arguments.rounds, *options.get(part, ()))
                for part in parts}


def measure(directory, arguments):
    print(compare.machine())
    parts = [part for part in PARTS if part in arguments.parts]
    found = measure_beside_redis(directory, arguments, parts) if parts else {}
    if BEYOND_MEMORY in arguments.parts:
        found[BEYOND_MEMORY] = beyond_memory.measure(
            directory, arguments.memory_mib, arguments.rounds,
            lambda port, processes, count, words: Server(port, processes).run(count, words))
    return found


def main():
    import plots  # here, since it needs matplotlib
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--parts", nargs="+", choices=[*PARTS, BEYOND_MEMORY],
                        default=[*PARTS, BEYOND_MEMORY], help="others stay as they were found last")
    parser.add_argument("--keys", nargs="+", type=int, default=KEY_COUNTS,
                        help="the numbers of keys in the part `keys`")
    parser.add_argument("--sets", type=int, default=1_000_000,
                        help="SETs in each run of the part `keys`")
    parser.add_argument("--memory-mib", type=int, default=256,
                        help="the cap of each process in the part `beyond-memory`")
    parser.add_argument("--json", type=pathlib.Path, default=ROOT / "build/bench-costs.json")
    parser.add_argument("--plots", type=pathlib.Path, default=ROOT / "build",
                        help="the directory for benchmark-size.svg")
    arguments = parser.parse_args()
    directory = pathlib.Path(tempfile.mkdtemp(prefix="bench-", dir=ROOT / "build"))
    try:
        found = measure(directory, arguments)
    finally:
        shutil.rmtree(directory)
    if arguments.json.exists():
        found = json.loads(arguments.json.read_text()) | found
    arguments.json.write_text(json.dumps(found, indent=1) + "\n")
    if {"keys", "values"} <= found.keys():
        plots.draw_sizes(found, arguments.plots / "benchmark-size.svg")


if __name__ == "__main__":
    main()

"""What sampling costs, and how soon `seshat top` shows a hot key.

    scripts/build release seshat resp_load && /usr/bin/python3 bench/hot_keys.py

The cost is the CPU time per command of three nodes with sampling, divided by that without, in short
runs that alternate. The hot key gets 5% of the reads among a million key names, through all nodes:
first on an idle cluster, and again after another key has had all of them.
"""

import argparse
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import random
import statistics
import sys
import tempfile
import threading
import time

from servers import resp_load

from cluster import Cluster
from resp_connection import Connection

SAMPLES = "traffic-samples-per-second"
CASES = [("get", 1), ("get", 16), ("set", 16)]  # command and pipeline
STORED_KEYS = 20_000
RATIO_MAX = 1.02
DETECTION_MAX_S = 10


def cpu_ns(cluster: Cluster) -> int:
    """The ticks of /proc/PID/stat are too coarse for short runs."""
    total = 0
    for node in cluster.nodes:
        for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/schedstat"):
            with contextlib.suppress(OSError):
                total += int(path.read_text().split()[0])
    return total


def sampling_ratios(cluster: Cluster, command: str, pipeline: int, pairs: int) -> list[float]:
    leader = cluster.leader()
    client = leader.client()
    default = int(client.config_get(SAMPLES)[SAMPLES])

    def commands() -> int:
        return int(client.info("stats")["total_commands_processed"])

    def cost(samples: int) -> float:
        client.config_set(SAMPLES, samples)
        time.sleep(0.1)  # until the samplers read it
        commands_before, cpu_before = commands(), cpu_ns(cluster)
        resp_load(leader.client_port, command, 50, pipeline, 0.2, STORED_KEYS, 64)
        return (cpu_ns(cluster) - cpu_before) / (commands() - commands_before)

    ratios = []
    for pair in range(pairs):
        costs = {samples: cost(samples) for samples in ([0, default] if pair % 2 else [default, 0])}
        ratios.append(costs[default] / costs[0])
    client.config_set(SAMPLES, default)
    return ratios


def read_until(stop: threading.Event, cluster: Cluster, hot: str, share: float) -> None:
    chance = random.Random(1)
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(Connection(node.client_port, 10)))
                       for node in cluster.nodes]
        for connection in itertools.takewhile(lambda _: not stop.is_set(),
                                              itertools.cycle(connections)):
            connection.pipeline([
                ["GET", hot if chance.random() < share else f"key:{chance.randrange(10**6):012}"]
                for _ in range(200)])


def top_key(cluster: Cluster) -> str:
    keys = json.loads(cluster.nodes[-1].ask("top", "--json").stdout)["keys"]
    return str(keys[0]["key"]) if keys else ""


def detection_s(cluster: Cluster, hot: str, share: float, hold_s: float = 0) -> float:
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        start = time.monotonic()
        load = pool.submit(read_until, stop, cluster, hot, share)
        try:
            while top_key(cluster) != hot and time.monotonic() - start < DETECTION_MAX_S:
                time.sleep(0.1)
            seconds = time.monotonic() - start
            time.sleep(hold_s)
        finally:
            stop.set()
        load.result()
    return seconds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=22)
    pairs = max(2, parser.parse_args().pairs)
    with tempfile.TemporaryDirectory() as folder, Cluster(folder) as cluster:
        first = detection_s(cluster, "first", 0.05)
        detection_s(cluster, "between", 1, hold_s=5)
        second = detection_s(cluster, "second", 0.05)
        print(f"a key with 5% leads after {first:.1f} s; after another hot key, {second:.1f} s")
        passed = max(first, second) < DETECTION_MAX_S
        cluster.leader().client().mset({f"key:{i:012}": "x" * 64 for i in range(STORED_KEYS)})
        for command, pipeline in CASES:
            low, median, high = statistics.quantiles(
                sampling_ratios(cluster, command, pipeline, pairs))
            print(f"{command.upper()}, 50 clients, pipeline {pipeline}: ratio {median:.3f} "
                  f"(quartiles {low:.3f} and {high:.3f})")
            passed &= median < RATIO_MAX
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())

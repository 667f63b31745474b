"""What applications notice of shards: job queues, single commands, and pipelines in either order.

Each case runs in turn on three nodes with one shard and on three with several. The median of the
rounds' ratios counts.
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from compare import machine
from servers import ROOT, processor_us

from cluster import Cluster  # (servers.py has set the path)

BENCH = pathlib.Path(__file__).parent
NODE_MODULES = pathlib.Path(os.environ.get("XDG_CACHE_HOME", "~/.cache")).expanduser() \
    / "seshat/npm-clients/node_modules"
COMMANDS_PER_RUN = 50_000
TEN_KEYS = ["k:__rand_int__"] * 10

Case = Callable[[Any], float]


@contextlib.contextmanager
def started(shards: int) -> Iterator[Any]:
    with tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory, \
            Cluster(directory, shards=shards) as cluster:
        yield cluster


def jobs_a_second(*command: object) -> float:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=300,
                          env={**os.environ, "NODE_PATH": str(NODE_MODULES)}, check=False)
    if done.returncode != 0:
        sys.exit(done.stderr)
    return float(done.stdout)


def queue_case(*command: str) -> Case:
    """Jobs a second, as the program prints them. It uses the leader of shard 1."""
    def run(cluster: Any) -> float:
        node = cluster.leader()
        node.client().flushall()
        return jobs_a_second(*command, node.client_port)
    return run


def command_case(*command: str, pipeline: int = 1, order: str = "connection") -> Case:
    """Microseconds of CPU time for a command, with 50 clients."""
    def run(cluster: Any) -> float:
        node = cluster.leader()
        node.client().config_set("pipeline-order", order)
        pids = [each.process.pid for each in cluster.nodes]
        before = processor_us(pids)
        subprocess.run(["redis-benchmark", "-p", str(node.client_port), "-c", "50", "-r", "100000",
                        "-P", str(pipeline), "-n", str(COMMANDS_PER_RUN), "-q", *command],
                       capture_output=True, timeout=300, check=True)
        node.client().config_set("pipeline-order", "connection")
        return float(processor_us(pids) - before) / COMMANDS_PER_RUN
    return run


def index_case(members: int) -> Case:
    """Milliseconds for a pipeline that adds 50 hashes, and their names to a set of this size."""
    def run(cluster: Any) -> float:
        client = cluster.leader().client()
        index = f"index:{members}"
        for first in range(client.scard(index), members, 10_000):
            client.sadd(index, *range(first, first + 10_000))
        times = []
        for _ in range(20):
            pipeline = client.pipeline(transaction=False)
            for name in (os.urandom(8).hex() for _ in range(50)):
                pipeline.hset(f"user:{name}", "name", name).sadd(index, name)
            begun = time.monotonic()
            pipeline.execute()
            times.append(1000 * (time.monotonic() - begun))
        return statistics.median(times)
    return run


CASES: dict[str, Case] = {
    "BullMQ, jobs/s": queue_case("node", str(BENCH / "queue_bullmq.js")),
    "Celery, jobs/s": queue_case(sys.executable, str(BENCH / "queue_python.py"), "celery"),
    "RQ, jobs/s": queue_case(sys.executable, str(BENCH / "queue_python.py"), "rq"),
    "SET, us": command_case("SET", "k:__rand_int__", "v"),
    "GET, us": command_case("GET", "k:__rand_int__"),
    "script, us": command_case("EVAL", "return redis.call('INCR', KEYS[1])", "1", "n:__rand_int__"),
    "MSET of 10, us": command_case("MSET", *(word for key in TEN_KEYS for word in (key, "v"))),
    "MGET of 10, us": command_case("MGET", *TEN_KEYS),
    "pipelined SET, us": command_case("SET", "k:__rand_int__", "v", pipeline=16),
    "pipelined SET in each key's order, us":
        command_case("SET", "k:__rand_int__", "v", pipeline=16, order="key"),
    "pipelined GET, us": command_case("GET", "k:__rand_int__", pipeline=16, order="key"),
    "index of 40,000, ms": index_case(40_000),
    "index of 400,000, ms": index_case(400_000),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--shards", type=int, default=16, help="of the second cluster")
    parser.add_argument("--rounds", type=int, default=3, help="of each case")
    parser.add_argument("--only", default="", help="the cases whose names contain this")
    options = parser.parse_args()
    print(machine())
    print(f"| case | 1 shard | {options.shards} shards | ratio |\n|---|---|---|---|")
    with started(1) as one, started(options.shards) as many:
        for name, case in CASES.items():
            if options.only not in name:
                continue
            case(one), case(many)  # fills caches and tables
            rounds = [(case(one), case(many)) for _ in range(options.rounds)]
            first, second = (statistics.median(column) for column in zip(*rounds, strict=True))
            ratio = statistics.median(each[1] / each[0] for each in rounds)
            print(f"| {name} | {first:,.1f} | {second:,.1f} | {ratio:.2f} |", flush=True)


if __name__ == "__main__":
    main()

"""Whether more nodes serve more: clients without cluster support, on 3 nodes and on 9.

All nodes share this machine, so a cgroup holds each to the same small CPU quota. The exit status is
1 if a ratio misses its goal.
"""

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import statistics
import sys
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

from cgroups import quotas
from compare import machine
from delays import started_cluster
from plots import draw_scaling
from programs import BENCH, jobs_a_second
from servers import KEYS, ROOT, VALUE, native_program, processor_us

from cluster import Cluster, run  # noqa: E402 (servers.py has set the path)

PAIR = ("key:*", VALUE.decode())
SET = ("SET", *PAIR)
SCRIPT = ("EVAL", "return redis.call('INCR', KEYS[1])", "1", "key:*")
WARM_UP_SECONDS = 2  # of both load programs


def addresses(cluster: Cluster) -> str:
    return ",".join(f"{node.host}:{node.client_port}" for node in cluster.nodes)


@dataclasses.dataclass(frozen=True)
class PlainLoad:
    """The arguments of native/plain_load.cc. Calling it gives requests a second."""

    request: tuple[str, ...]
    clients: int = 50  # of each node
    depth: int = 1
    mode: str = "pipeline"
    keys: int = KEYS

    def __call__(self, cluster: Cluster, seconds: float) -> float:
        arguments = addresses(cluster), self.clients, self.depth, self.mode, seconds, self.keys
        result = run([native_program("plain_load"), *map(str, arguments), *self.request],
                     deadline_s=seconds + 120)
        if result.returncode != 0:
            sys.exit(result.stderr)
        return float(result.stdout)


def tagged_queues(cluster: Cluster, seconds: float) -> float:
    return jobs_a_second("node", BENCH / "tagged_queues.js", addresses(cluster), 9, seconds)


# The load, and the goal for the ratio of 9 nodes to 3.
CASES: dict[str, tuple[Callable[[Cluster, float], float], float]] = {
    "set": (PlainLoad(SET), 2.5),
    "pipeline": (PlainLoad(SET, depth=16), 1.5),
    "shared": (PlainLoad(SET, 2, 256, "shared"), 1.5),
    "shared-hot": (PlainLoad(SET, 2, 256, "shared", keys=1000), 1),
    "mset": (PlainLoad(("MSET", *PAIR * 4)), 1.2),
    "multi": (PlainLoad(("MULTI", ";", *SET, ";", *SET, ";", "EXEC")), 1.2),
    "shared-script": (PlainLoad(SCRIPT, 2, 64, "shared", keys=1_000_000), 1),
    "queues": (tagged_queues, 2),
}


@contextlib.contextmanager
def limited_cluster(nodes: int, options: argparse.Namespace) -> Iterator[Cluster]:
    """Three nodes have one shard, and more nodes one shard each."""
    shards = nodes if nodes > 3 else 1
    with (tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory,
          started_cluster(pathlib.Path(directory), nodes, shards,
                          has_delays=options.delays) as cluster):
        for node in cluster.nodes:
            node.client().config_set("pipeline-order", options.pipeline_order)
        cluster.wait_shards(shards)
        with quotas([node.process.pid for node in cluster.nodes], options.cores) as is_limited:
            if not is_limited:
                sys.exit("this benchmark needs CPU cgroups; run it as root")
            yield cluster


def run_once(case: str, cluster: Cluster, options: argparse.Namespace) -> tuple[float, float]:
    """Requests a second, and the share of their quota that the nodes have used."""
    pids = [node.process.pid for node in cluster.nodes]
    before = processor_us(pids)
    rate = CASES[case][0](cluster, options.seconds)
    cores = (processor_us(pids) - before) / 1e6 / (options.seconds + WARM_UP_SECONDS)
    return rate, cores / len(pids) / options.cores


def measure(options: argparse.Namespace) -> Iterator[dict[str, Any]]:
    """The clusters take turns, because the speed of a shared machine drifts."""
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(limited_cluster(nodes, options))
                    for nodes in (3, *options.nodes)]
        for case in options.cases:
            if case == "shared-script":  # its keys are counters
                for cluster in clusters:
                    cluster.leader().client().flushall()
            rounds = [[run_once(case, cluster, options) for cluster in clusters]
                      for _ in range(options.rounds)]
            for index, cluster in enumerate(clusters):
                rates, shares = zip(*(each[index] for each in rounds), strict=True)
                ratios = [each[index][0] / each[0][0] for each in rounds]
                yield {"case": case, "nodes": len(cluster.nodes),
                       "requests a second": statistics.median(rates),
                       "share of the quota": statistics.median(shares),
                       "ratio": statistics.median(ratios),
                       "lowest": min(ratios), "highest": max(ratios)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--cores", type=float, default=len(os.sched_getaffinity(0)) / 20,
                        help="the quota of each node")
    parser.add_argument("--seconds", type=float, default=4, help="of each case, size and round")
    parser.add_argument("--rounds", type=int, default=5, help="whose medians count")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--nodes", nargs="*", type=int, choices=(6, 9), default=[9],
                        help="the sizes that are compared with 3 nodes")
    parser.add_argument("--delays", action="store_true",
                        help="add the network and disk delays of a deployment")
    parser.add_argument("--pipeline-order", choices=("connection", "key"), default="connection",
                        help="the nodes' setting")
    parser.add_argument("--json", type=pathlib.Path, default=ROOT / "build/bench-scaling.json")
    parser.add_argument("--plots", type=pathlib.Path, default=ROOT / "build", help="a directory")
    options = parser.parse_args()
    print(machine())
    rows = list(measure(options))
    print(f"\n{options.cores:g} cores a node\n")
    print(f"| {' | '.join(rows[0])} |\n{'|---' * len(rows[0])}|")
    for case, *figures in (row.values() for row in rows):
        print(f"| {case} | {' | '.join(f'{round(each, 2):,g}' for each in figures)} |")
    found = {"cores": options.cores, "delays": options.delays, "layouts": rows}
    options.json.write_text(json.dumps(found, indent=1) + "\n")
    if sets := [row for row in rows if row["case"] == "set"]:
        draw_scaling({**found, "layouts": sets}, options.plots / "benchmark-scaling.svg")
    missed = [f"{row['case']} (goal: {CASES[row['case']][1]})" for row in rows
              if row["nodes"] == 9 and row["ratio"] < CASES[row["case"]][1]]
    if missed:
        sys.exit(f"missed: {', '.join(missed)}")


if __name__ == "__main__":
    main()

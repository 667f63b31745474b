"""Whether more nodes give more: SET, MSET and pipelines on 3, 6 and 9 nodes.

All nodes share this machine, so each is held to the same small CPU quota by a cgroup. Where none
can be made, the rate is estimated from the busiest node's processor time per request.
"""

import argparse
import csv
import io
import json
import os
import pathlib
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

from cgroups import quotas
from compare import machine
from delays import started_cluster
from plots import draw_scaling
from servers import KEYS, ROOT, VALUE, processor_us

from cluster import Cluster, run  # noqa: E402 (servers.py has set the path)

CLIENTS_PER_NODE = 50
# (nodes, shards). Three nodes are compared at the better of their two layouts.
LAYOUTS = [(3, 1), (3, 3), (6, 6), (9, 9)]
# redis-benchmark replaces {tag} so that the client's node leads the key.
LOCAL_PAIR = ["key:{tag}:__rand_int__", VALUE.decode()]
RANDOM_PAIR = ["key:__rand_int__", VALUE.decode()]
# (length of a pipeline, command)
CASES = {"set": (1, ["SET", *LOCAL_PAIR]),
         "mset": (1, ["MSET", *LOCAL_PAIR * 4]),
         "pipeline": (16, ["SET", *LOCAL_PAIR]),
         "mset-across": (1, ["MSET", *RANDOM_PAIR * 4]),
         "pipeline-across": (16, ["SET", *RANDOM_PAIR])}


def commands_a_second(cluster: Cluster, case: str, requests: int) -> float:
    # redis-benchmark refuses a cluster with a single leader, which needs no routing anyway.
    routing = ["--cluster"] if cluster.shard_count > 1 else []
    node, (pipeline, command) = cluster.leader(), CASES[case]
    result = run(["redis-benchmark", *routing, "-h", node.host, "-p", str(node.client_port),
                  "-c", str(CLIENTS_PER_NODE * len(cluster.nodes)), "-n", str(requests),
                  "-P", str(pipeline), "-r", str(KEYS), "--csv", *command], deadline_s=600)
    rows = [row for row in csv.reader(io.StringIO(result.stdout))
            if row and row[0].startswith(command[0])]
    if result.returncode != 0 or not rows:
        sys.exit(f"redis-benchmark failed: {result.stdout}{result.stderr}")
    return float(rows[0][1])


def measure(nodes: int, shards: int, options: argparse.Namespace) -> Iterator[dict[str, Any]]:
    with (tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory,
          started_cluster(pathlib.Path(directory), nodes, shards,
                          has_delays=options.delays, flags=["--redis-mode", "hybrid"]) as cluster):
        serving = cluster.wait_shards(shards)
        pids = [node.process.pid for node in cluster.nodes]
        with quotas(pids, options.cores) as is_limited:
            for case in options.cases:
                fewest = nodes * max(500, 2 * CLIENTS_PER_NODE * CASES[case][0])
                trial_rate = commands_a_second(cluster, case, fewest)
                requests = max(fewest, int(trial_rate * options.seconds))
                before = {pid: processor_us([pid]) for pid in pids}
                rate = commands_a_second(cluster, case, requests)
                cpu_us = max(processor_us([pid]) - used for pid, used in before.items()) / requests
                yield {"case": case, "nodes": nodes, "shards": shards, "has quota": is_limited,
                       "leaders": len({shard["leader"] for shard in serving}),
                       "most replicas": max(sum(node.id in shard["replicas"] for shard in serving)
                                            for node in cluster.nodes),
                       "busiest node's us a command": cpu_us,
                       "commands a second": rate if is_limited else options.cores * 1e6 / cpu_us}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--cores", type=float, default=len(os.sched_getaffinity(0)) / 20,
                        help="the quota of each node")
    parser.add_argument("--seconds", type=float, default=10, help="of each case and layout")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--nodes", nargs="*", type=int, choices=(6, 9), default=[6, 9],
                        help="the sizes that are compared with 3 nodes")
    parser.add_argument("--delays", action="store_true",
                        help="add the network and disk delays of a deployment")
    parser.add_argument("--json", type=pathlib.Path, default=ROOT / "build/bench-scaling.json")
    parser.add_argument("--plots", type=pathlib.Path, default=ROOT / "build", help="a directory")
    arguments = parser.parse_args()
    print(machine())
    rows = [row for nodes, shards in LAYOUTS if nodes in (3, *arguments.nodes)
            for row in measure(nodes, shards, arguments)]
    rows.sort(key=lambda row: list(CASES).index(row["case"]))
    for row in rows:
        row["ratio"] = row["commands a second"] / max(
            each["commands a second"] for each in rows
            if (each["case"], each["nodes"]) == (row["case"], 3))
    print(f"\n{arguments.cores:g} cores a node. Target: a ratio of 2 or more for set on 9 nodes.\n")
    print(f"| {' | '.join(rows[0])} |\n{'|---' * len(rows[0])}|")
    for case, *figures in (row.values() for row in rows):
        print(f"| {case} | {' | '.join(f'{round(each, 2):,g}' for each in figures)} |")
    found = {"cores": arguments.cores, "delays": arguments.delays, "layouts": rows}
    arguments.json.write_text(json.dumps(found, indent=1) + "\n")
    if sets := [row for row in rows if row["case"] == "set"]:
        draw_scaling({**found, "layouts": sets}, arguments.plots / "benchmark-scaling.svg")


if __name__ == "__main__":
    main()

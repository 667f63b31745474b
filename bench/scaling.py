"""Whether more nodes give more: SETs a second of 3, 6 and 9 nodes, through a cluster client.

All nodes share this machine, so each is held to the same small CPU quota by a cgroup. Where none
can be made, the rate is estimated from the busiest node's processor time per request.
"""

import argparse
import contextlib
import csv
import io
import json
import os
import pathlib
import sys
import tempfile
from collections.abc import Iterator

from cgroups import own_cgroup
from compare import machine
from plots import draw_scaling
from servers import KEYS, ROOT, VALUE, processor_us

from cluster import Cluster, run  # noqa: E402 (servers.py has set the path)

CLIENTS_PER_NODE = 50
# Short, so that a throttled node does not miss heartbeats.
PERIOD_US = 20_000
# (nodes, shards). Three nodes are compared at the better of their two layouts.
LAYOUTS = [(3, 1), (3, 3), (6, 6), (9, 9)]


@contextlib.contextmanager
def quotas(pids: list[int], cores: float) -> Iterator[bool]:
    """Holds each process to `cores`. Gives whether that was possible."""
    parent, is_version_1 = own_cgroup("cpu")
    quota_us = int(cores * PERIOD_US)
    limits = ({"cpu.cfs_period_us": str(PERIOD_US), "cpu.cfs_quota_us": str(quota_us)}
              if is_version_1 else {"cpu.max": f"{quota_us} {PERIOD_US}"})
    with contextlib.ExitStack() as undo:
        is_limited = True
        try:
            for pid in pids:
                group = parent / f"seshat-bench-{pid}"
                group.mkdir()
                undo.callback(group.rmdir)
                for name, limit in limits.items():
                    (group / name).write_text(limit)
                (group / "cgroup.procs").write_text(str(pid))
                undo.callback((parent / "cgroup.procs").write_text, str(pid))
        except OSError as error:
            print(f"no CPU quota, so the rate is an estimate: {error}", file=sys.stderr)
            undo.close()
            is_limited = False
        yield is_limited


def sets_a_second(cluster: Cluster, requests: int) -> float:
    # redis-benchmark refuses a cluster with a single leader, which needs no routing anyway.
    routing = ["--cluster"] if cluster.shard_count > 1 else []
    port = cluster.leader_of("key").client_port
    result = run(["redis-benchmark", *routing, "-p", str(port), "-t", "set", "--csv",
                  "-c", str(CLIENTS_PER_NODE * len(cluster.nodes)), "-n", str(requests),
                  "-d", str(len(VALUE)), "-r", str(KEYS)], deadline_s=600)
    rows = [row for row in csv.reader(io.StringIO(result.stdout)) if row[:1] == ["SET"]]
    if result.returncode != 0 or not rows:
        sys.exit(f"redis-benchmark failed: {result.stdout}{result.stderr}")
    return float(rows[0][1])


@contextlib.contextmanager
def grown(nodes: int, shards: int) -> Iterator[Cluster]:
    """Three nodes and those that join them, once the balancer has placed the shards."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory:
        secret = pathlib.Path(directory, "secret")
        secret.touch(mode=0o600)
        secret.write_text(os.urandom(16).hex())
        with Cluster(directory, extra=["--cluster-secret-file", str(secret)],
                     shards=shards) as cluster:
            for node_id in range(4, nodes + 1):
                cluster.wait_ready([cluster.start_joining(node_id, cluster.node(1))])
            yield cluster


def measure(nodes: int, shards: int, cores: float, seconds: float) -> dict[str, float]:
    with grown(nodes, shards) as cluster:
        serving = cluster.wait_shards(shards)
        pids = [node.process.pid for node in cluster.nodes]
        with quotas(pids, cores) as is_limited:
            requests = int(sets_a_second(cluster, 1000 * nodes) * seconds)
            before = {pid: processor_us([pid]) for pid in pids}
            rate = sets_a_second(cluster, requests)
            busiest_us = max(processor_us([pid]) - used for pid, used in before.items())
    return {"nodes": nodes, "shards": shards, "has quota": is_limited,
            "leaders": len({shard["leader"] for shard in serving}),
            "most replicas": max(sum(node.id in shard["replicas"] for shard in serving)
                                 for node in cluster.nodes),
            "busiest node's us a SET": busiest_us / requests,
            "SETs a second": rate if is_limited else cores * 1e6 * requests / busiest_us}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--cores", type=float, default=len(os.sched_getaffinity(0)) / 20,
                        help="the quota of each node")
    parser.add_argument("--seconds", type=float, default=10, help="of each layout")
    parser.add_argument("--json", type=pathlib.Path, default=ROOT / "build/bench-scaling.json")
    parser.add_argument("--plots", type=pathlib.Path, default=ROOT / "build", help="a directory")
    arguments = parser.parse_args()
    print(machine())
    rows = [measure(*layout, arguments.cores, arguments.seconds) for layout in LAYOUTS]
    of_three = max(row["SETs a second"] for row in rows if row["nodes"] == 3)
    for row in rows:
        row["ratio"] = row["SETs a second"] / of_three
    print(f"\n{arguments.cores:g} cores a node. Target: a ratio of at least 2 with 9 nodes.\n")
    print(f"| {' | '.join(rows[0])} |\n{'|---' * len(rows[0])}|")
    for row in rows:
        print(f"| {' | '.join(f'{round(each, 2):,g}' for each in row.values())} |")
    found = {"cores": arguments.cores, "layouts": rows}
    arguments.json.write_text(json.dumps(found, indent=1) + "\n")
    draw_scaling(found, arguments.plots / "benchmark-scaling.svg")


if __name__ == "__main__":
    main()

"""Whether adding nodes is enough: three saturated nodes get six more, and no other command.

The load never stops, and all settings have their defaults. Then the six nodes are removed while a
BullMQ queue runs. The exit status is 1 if a goal is missed or a job is lost.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import os
import statistics
import sys
import threading
import time
import types
from collections.abc import Callable, Iterator
from typing import Any

from cgroups import quotas
from compare import machine
from programs import BENCH, jobs_a_second
from scaling import SET, PlainLoad, limited_cluster

from cluster import Cluster, run, wait_until  # noqa: E402 (servers.py has set the path)

NODES = 9
DEADLINE_S = 600  # from the first join until the cluster is at rest
RUN_S = 5
ROUNDS = 5
# The balancer would have split by then.
LEFT_ALONE_S = 150

# One run against the `nodes` of its argument. It gives the rate.
Load = Callable[[Any], float]


def queue(serving: Any, jobs: int, concurrency: int) -> float:
    """The program ends only when each of its jobs has been completed."""
    node = serving.nodes[0]
    return jobs_a_second("node", BENCH / "queue_bullmq.js", node.client_port, node.host, jobs,
                         concurrency)


def fresh_queue(serving: Any) -> float:
    serving.nodes[0].client().flushall()  # completed jobs would pile up
    return queue(serving, jobs=2000, concurrency=100)


@dataclasses.dataclass(frozen=True)
class Case:
    load: Load
    shards: int  # with slots, on nine nodes
    ratio_min: float


CASES = {"set": Case(lambda serving: PlainLoad(SET)(serving, RUN_S), NODES, 2),
         "pipeline": Case(lambda serving: PlainLoad(SET, depth=16)(serving, RUN_S), NODES, 1.5),
         "queue": Case(fresh_queue, 1, 0.8)}


@contextlib.contextmanager
def repeating(load: Load, nodes: list[Any]) -> Iterator[Callable[[], None]]:
    """Each run uses the `nodes` of that moment. Yields a function that raises the load's error."""
    is_done = threading.Event()

    def repeat() -> None:
        while not is_done.is_set():
            load(types.SimpleNamespace(nodes=list(nodes)))

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        future = pool.submit(repeat)
        try:
            yield lambda: future.result() if future.done() else None
        finally:
            is_done.set()
        future.result()


def is_spread(shards: list[dict[str, Any]]) -> bool:
    """Whether all nodes have the same share, and shard 1 has none."""
    serving = [shard for shard in shards if shard["slot_count"]]
    if len(serving) != NODES or shards[0]["slot_count"]:
        return False
    sizes = [shard["slot_count"] for shard in serving]
    replicas = collections.Counter(node for shard in serving for node in shard["replicas"])
    return (max(sizes) <= 1.1 * min(sizes) and set(replicas.values()) == {3}
            and {shard["leader"] for shard in serving} == set(replicas)
            and not any(each["moving_to"] or each["wanted"] != each["replicas"] for each in shards))


def show_status(cluster: Cluster) -> None:
    node = cluster.node(1)
    print(node.ask("status").stdout, node.ask("shard", "list").stdout, sep="\n", flush=True)


def grow(cluster: Cluster, case: Case, limit: Callable[[Any], None], at_once: int) -> float | None:
    """The seconds from the first join until the cluster is as it should be. None: it never is."""
    serving = list(cluster.nodes)
    with repeating(case.load, serving) as check_load:
        begun = time.monotonic()
        member = cluster.node(1)
        for first in range(4, NODES + 1, at_once):
            nodes = [cluster.start_joining(node_id, member, member.environment)
                     for node_id in range(first, first + at_once)]
            for node in nodes:
                limit(node)
            for node in nodes:
                cluster.wait_ready([node], DEADLINE_S)
                serving.append(node)
        joined = time.monotonic()
        print(f"six nodes have joined after {joined - begun:.0f} s", flush=True)
        while time.monotonic() - begun < DEADLINE_S:
            time.sleep(3)
            check_load()
            shards = cluster.node(1).shards()
            is_left_alone = len(shards) == 1 and time.monotonic() - joined > LEFT_ALONE_S
            if is_spread(shards) if case.shards > 1 else is_left_alone:
                return time.monotonic() - begun
    return None


def shrink(cluster: Cluster) -> None:
    # A worker takes its jobs one by one, and renews no lock before it has them all. On nodes this
    # slow, the locks of a hundred would expire.
    with repeating(lambda serving: queue(serving, jobs=100, concurrency=10), cluster.nodes[:1]):
        for node in cluster.nodes[3:]:
            removed = run(cluster.node(1).command_to_ask("node", "remove", node.id),
                          deadline_s=DEADLINE_S)
            if removed.returncode != 0:
                sys.exit(removed.stdout + removed.stderr)
            wait_until(lambda node=node: not node.is_running(), DEADLINE_S, "the node's exit")
            cluster.forget(node)


def measure(name: str, options: argparse.Namespace) -> bool:
    case = CASES[name]
    with contextlib.ExitStack() as stack:
        def limit(node: Any) -> None:
            if not stack.enter_context(quotas([node.process.pid], options.cores)):
                sys.exit("this benchmark needs CPU cgroups; run it as root")

        cluster = stack.enter_context(limited_cluster(3, options))
        print(f"\n{name}: {case.load(cluster):,.0f} a second on 3 nodes")
        print(cluster.node(1).status()["limit"]["summary"], flush=True)
        seconds = grow(cluster, case, limit, options.at_once)
        # The speed of a shared machine drifts, so the grown cluster takes turns with a small one.
        with limited_cluster(3, options) as small:
            rounds = [(case.load(small), case.load(cluster)) for _ in range(ROUNDS)]
        ratios = sorted(grown / before for before, grown in rounds)
        ratio = statistics.median(ratios)
        show_status(cluster)
        shape = "not as it should be" if seconds is None else f"at rest after {seconds:.0f} s"
        print(f"{name}: {NODES} nodes are {shape}. The ratio is {ratio:.2f} ({ratios[0]:.2f} to "
              f"{ratios[-1]:.2f}), and its goal {case.ratio_min:g}.", flush=True)
        keys = cluster.node(1).client().dbsize()
        begun = time.monotonic()
        shrink(cluster)
        print(f"{name}: back on 3 nodes after {time.monotonic() - begun:.0f} s; no job was lost")
        if cluster.node(1).client().dbsize() < keys:
            sys.exit("keys were lost")
    return seconds is not None and ratio >= case.ratio_min


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--cores", type=float, default=len(os.sched_getaffinity(0)) / 20,
                        help="the quota of each node")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--at-once", type=int, choices=(1, 2, 3, 6), default=6,
                        help="how many nodes start together; the next wait until these are ready")
    parser.add_argument("--delays", action="store_true",
                        help="add the network and disk delays of a deployment")
    parser.set_defaults(pipeline_order="connection")
    options = parser.parse_args()
    print(machine())
    results = [measure(name, options) for name in options.cases]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()

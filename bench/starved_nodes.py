"""Elections while large values saturate nodes that have little CPU time. There should be none.

    scripts/build release seshat && sudo /usr/bin/python3 bench/starved_nodes.py

Three nodes run under a CPU quota each. Clients of all nodes write large values to all shards, and
one more client increments a counter. Exits with 1 if a leader changed other than by a hand-over
that the balancer requested.
"""

import argparse
import concurrent.futures
import contextlib
import pathlib
import random
import re
import socket
import sys
import tempfile
import time

from cgroups import quotas
from servers import ROOT, resp

from cluster import Cluster  # servers.py has set the path

REPLY_TIMEOUT_S = 120


def count_terms(cluster: Cluster) -> int:
    """The sum of the terms of all groups."""
    terms: dict[str, int] = {}
    for node in cluster.nodes:
        for group in node.status()["groups"]:
            terms[group["name"]] = max(terms.get(group["name"], 0), group["term"])
    return sum(terms.values())


def count_requested_handovers(cluster: Cluster) -> int:
    pattern = r'^\w*raft_leader_handovers_total\{.*reason="request".*\} (\d+)'
    return sum(int(count) for node in cluster.nodes
               for count in re.findall(pattern, node.metrics(), re.MULTILINE))


def repeat(port: int, requests: list[list[bytes]], until: float) -> list[tuple[bool, float]]:
    """Sends random ones of `requests`. For each: whether it succeeded, and the seconds it took."""
    outcomes = []
    with socket.create_connection(("127.0.0.1", port), REPLY_TIMEOUT_S) as connection:
        replies = connection.makefile("rb")
        while (start := time.monotonic()) < until:
            for part in random.choice(requests):
                connection.sendall(part)
            outcomes.append((replies.readline()[:1] in (b"+", b":"), time.monotonic() - start))
    return outcomes


def set_requests(client: int, value: bytes) -> list[list[bytes]]:
    """They share the bytes of `value`."""
    keys = [b"large:%d:%d" % (client, number) for number in range(4)]
    return [[b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n" % (len(key), key, len(value)), value,
             b"\r\n"] for key in keys]


def report(name: str, outcomes: list[tuple[bool, float]]) -> None:
    succeeded = sum(is_good for is_good, _ in outcomes)
    print(f"{name}: {succeeded} succeeded, {len(outcomes) - succeeded} failed, "
          f"the slowest took {max(seconds for _, seconds in outcomes):.1f} s")


def run_load(cluster: Cluster, clients: int, value: bytes, seconds: float) -> None:
    ports = [node.client_port for node in cluster.nodes]
    until = time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(clients + 1) as pool:
        writers = [pool.submit(repeat, ports[client % len(ports)], set_requests(client, value),
                               until) for client in range(clients)]
        counter = pool.submit(repeat, ports[0], [[resp(b"INCR", b"counter")]], until)
    report("SET", [outcome for writer in writers for outcome in writer.result()])
    report("INCR", counter.result())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cores", type=float, default=0.3, help="of each node")
    parser.add_argument("--shards", type=int, default=8)
    parser.add_argument("--clients", type=int, default=20)
    parser.add_argument("--value-mib", type=float, default=15)
    parser.add_argument("--seconds", type=float, default=30)
    arguments = parser.parse_args()
    value = random.randbytes(int(arguments.value_mib * 2**20))
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(
            tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build"))
        cluster = stack.enter_context(Cluster(pathlib.Path(directory), shards=arguments.shards))
        pids = [node.process.pid for node in cluster.nodes]
        if not stack.enter_context(quotas(pids, arguments.cores, period_us=100_000)):
            sys.exit("this benchmark needs the right to create CPU cgroups")
        before = count_terms(cluster) - count_requested_handovers(cluster)
        run_load(cluster, arguments.clients, value, arguments.seconds)
        elections = count_terms(cluster) - count_requested_handovers(cluster) - before
    print(f"elections: {elections}")
    return 1 if elections > 0 else 0


if __name__ == "__main__":
    sys.exit(main())

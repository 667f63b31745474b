"""Whether the rate of writes holds, and clients are served in order, when there are too many.

    scripts/build release seshat && /usr/bin/python3 bench/overload.py

A cgroup holds each of three nodes to a share of a core. Every client repeats a pipeline of INCRs.
If clients are served in order, each waits about as long as the others, so p99 stays near p50.
The exit status is 1 if a command fails, or if a rate is below 0.6 of the highest.
"""

import argparse
import dataclasses
import resource
import selectors
import socket
import statistics
import sys
import tempfile
import time

from cgroups import quotas
from compare import machine
from servers import ROOT

from cluster import Cluster  # servers.py has set the path
from resp_connection import encode

PIPELINE = 100
WARM_UP_S = 1
RATIO_MIN = 0.6
DRAIN_S = 120


@dataclasses.dataclass
class Client:
    request: bytes
    sent_at: float = 0
    replies: int = 0  # to the current pipeline
    errors: int = 0  # among those replies


@dataclasses.dataclass
class Run:
    rate: float = 0  # of the commands that succeeded, per second
    errors: int = 0
    latencies_ms: list[float] = dataclasses.field(default_factory=list)


def measure(port: int, clients: int, seconds: float) -> Run:
    """The rate counts the replies that arrive within `seconds` after the warm-up. Errors and
    latencies include the pipelines that end later, because those are the ones that starve.

    redis-benchmark cannot do this: it exits at the first error reply.
    """
    run = Run()
    with selectors.DefaultSelector() as selector:
        connections = [socket.create_connection(("127.0.0.1", port)) for _ in range(clients)]
        start = time.monotonic() + WARM_UP_S
        end = start + seconds

        def send(connection: socket.socket, client: Client) -> None:
            client.sent_at, client.replies, client.errors = time.monotonic(), 0, 0
            connection.sendall(client.request)

        for number, connection in enumerate(connections):
            client = Client(encode(["INCR", f"counter:{number}"]) * PIPELINE)
            selector.register(connection, selectors.EVENT_READ, (connection, client))
            send(connection, client)
        while selector.get_map():
            if time.monotonic() > end + DRAIN_S:
                sys.exit(f"{len(selector.get_map())} clients got no reply within {DRAIN_S} s")
            for key, _ in selector.select(1):
                connection, client = key.data
                if not receive(connection, client):
                    continue
                now = time.monotonic()
                run.errors += client.errors
                if now >= start:
                    run.latencies_ms.append(1000 * (now - client.sent_at))
                if start <= now < end:
                    run.rate += (PIPELINE - client.errors) / seconds
                if now < end:
                    send(connection, client)
                else:
                    selector.unregister(connection)
                    connection.close()
    return run


def receive(connection: socket.socket, client: Client) -> bool:
    """Reads whole replies, each of which is one line. Returns whether the pipeline is complete."""
    data = b""
    while not data.endswith(b"\n"):
        part = connection.recv(1 << 16)
        if not part:
            sys.exit("the node closed a connection")
        data += part
    client.replies += data.count(b"\n")
    client.errors += data.startswith(b"-") + data.count(b"\n-")
    return client.replies == PIPELINE


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, nargs="+", default=[100, 200, 500, 2000])
    parser.add_argument("--cores", type=float, default=0.25, help="of each node")
    parser.add_argument("--seconds", type=float, default=15, help="of each run")
    parser.add_argument("--follower", action="store_true", help="connect to a follower")
    options = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print(machine())
    runs = []
    with (tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory,
          Cluster(directory) as cluster,
          quotas([node.process.pid for node in cluster.nodes], options.cores) as is_limited):
        if not is_limited:
            sys.exit("this benchmark needs the right to create CPU cgroups")
        for clients in options.clients:
            leader = cluster.leader()
            node = cluster.others(leader)[0] if options.follower else leader
            runs.append(measure(node.client_port, clients, options.seconds))
    peak = max(run.rate for run in runs)
    if not peak:
        sys.exit("no command succeeded in time")
    print("| clients | INCR/s | of the peak | errors | p1, ms | p50, ms | p99, ms | longest, ms |")
    print("|---|---|---|---|---|---|---|---|")
    for clients, run in zip(options.clients, runs, strict=True):
        cuts = statistics.quantiles(run.latencies_ms, n=100, method="inclusive")
        print(f"| {clients:,} | {run.rate:,.0f} | {run.rate / peak:.2f} | {run.errors:,} "
              f"| {cuts[0]:,.0f} | {cuts[49]:,.0f} | {cuts[98]:,.0f} "
              f"| {max(run.latencies_ms):,.0f} |")
    return 0 if all(run.rate >= RATIO_MIN * peak and not run.errors for run in runs) else 1


if __name__ == "__main__":
    sys.exit(main())

"""Counts the acknowledged writes that a store loses when its leader is cut off and replaced.

Clients write distinct keys to the leader, before and after its link to the followers goes down.
They stop when there is a new leader, and every acknowledged key is read back from that one.
"""

import argparse
import concurrent.futures
import itertools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

import peers
from failover_stores import Store, Writer, started
from servers import ROOT

from cluster import wait_until  # servers.py has set the path
from network import Network

STORES = ("seshat", "etcd", "redis waitaof", "redis replicas", "valkey replicas",
          "kvrocks replicas")
CLIENTS = 50
WRITES_BEFORE_CUT = 2000
DEFAULT_RATE = 5000
# etcd's election timeout, and the longest of Seshat's.
DEFAULT_TIMEOUT_S = 1.0
# Runs a command in private namespaces, where it can create networks without being root.
ISOLATE = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-c",
           'mount -t tmpfs none /run && ip link set lo up && exec "$@"', "sh"]


def write_until(stop: threading.Event, write: Writer, client: int, rate: int,
                acknowledged: list[bytes]) -> None:
    """One client: it has one write in flight, and does not make up for time that it has lost."""
    interval_s = CLIENTS / rate
    due = time.monotonic() + client / rate
    for number in itertools.count():
        if stop.wait(due - time.monotonic()):
            return
        key = b"key:%02d:%09d" % (client, number)
        if write(key):
            acknowledged.append(key)
        due = max(due + interval_s, time.monotonic())


def fail_over(store: Store, network: Network, rate: int, timeout_s: float) -> dict[str, float]:
    acknowledged: list[bytes] = []
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(write_until, stop, store.connect(), client, rate, acknowledged)
                   for client in range(CLIENTS)]
        try:
            wait_until(lambda: len(acknowledged) >= WRITES_BEFORE_CUT, 15, "the first writes")
            network.cut_off(store.leader)
            cut_at, before_cut = time.monotonic(), len(acknowledged)
            new_leader = store.replace_leader(timeout_s)
            replaced_s = time.monotonic() - cut_at
        finally:
            stop.set()
    for client in clients:
        client.result()
    return {"acknowledged": len(acknowledged), "after_cut": len(acknowledged) - before_cut,
            "lost": len(acknowledged) - len(store.stored(new_leader, acknowledged)),
            "replaced_s": replaced_s}


def measure_in_namespaces(arguments: argparse.Namespace) -> dict[str, Any]:
    runs: dict[str, list[dict[str, float]]] = {name: [] for name in arguments.stores}
    for _, name in itertools.product(range(arguments.rounds), runs):
        with (tempfile.TemporaryDirectory(prefix="bench-", dir=arguments.directory) as directory,
              Network() as network,
              started(name, pathlib.Path(directory).resolve(), network) as store):
            runs[name].append(fail_over(store, network, arguments.rate, arguments.timeout))
    return {"rate": arguments.rate, "timeout_s": arguments.timeout, "stores": runs}


def measure(flags: list[str]) -> dict[str, Any] | None:
    """Runs this program with `flags` in private namespaces, and prints the result.

    Returns None if the machine does not allow namespaces.
    """
    # No proxy is reachable from there, and `ip` may be in a directory that only root searches.
    environment = {name: value for name, value in os.environ.items()
                   if not name.lower().endswith("_proxy")}
    environment["PATH"] = os.environ["PATH"] + ":/usr/sbin:/sbin"
    if not shutil.which("unshare") or subprocess.run(
            [*ISOLATE, "ip", "netns", "add", "probe"], env=environment, check=False).returncode:
        print("note: skipping failovers, which need network namespaces", file=sys.stderr)
        return None
    result = subprocess.run([*ISOLATE, sys.executable, "-B", __file__, "--isolated", *flags],
                            env=environment, stdout=subprocess.PIPE, check=False)
    if result.returncode != 0:
        sys.exit("a failover did not complete; its error is above")
    found: dict[str, Any] = json.loads(result.stdout)
    print_table(found["stores"])
    return found


def print_table(stores: dict[str, list[dict[str, float]]]) -> None:
    print("\n| store | failovers | acknowledged writes | of them after the cut | lost | "
          "lost in each | new leader after, s |\n|---|---|---|---|---|---|---|")
    for name, runs in stores.items():
        totals = " | ".join(f"{sum(run[figure] for run in runs):,}"
                            for figure in ("acknowledged", "after_cut", "lost"))
        each = "; ".join(f"{run['lost']:,}" for run in runs)
        print(f"| {name} | {len(runs)} | {totals} | {each} | "
              f"{statistics.median(run['replaced_s'] for run in runs):.1f} |", flush=True)


def main() -> None:
    installed = [name for name in STORES
                 if name == "seshat" or peers.BINARIES[name.split()[0]].exists()]
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--stores", nargs="+", choices=STORES, default=installed, metavar="STORE",
                        help="the stores to fail over")
    parser.add_argument("--rounds", type=int, default=3, help="failovers of each store")
    parser.add_argument("--rate", type=int, default=DEFAULT_RATE,
                        help="writes per second of all clients together, at most")
    parser.add_argument("--timeout", type=float, default=DEFAULT_TIMEOUT_S,
                        help="seconds until a replica is promoted in a store without elections")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="where the servers keep their data")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.rounds < 1 or arguments.rate < 100 or arguments.timeout < 0:
        parser.error("--rounds must be at least 1, --rate at least 100, and --timeout at least 0")
    if arguments.isolated:
        json.dump(measure_in_namespaces(arguments), sys.stdout)
    elif measure(sys.argv[1:]) is None:
        sys.exit(1)


if __name__ == "__main__":
    main()

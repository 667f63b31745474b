"""Seshat (three nodes) beside Redis, Valkey, Kvrocks, etcd and a bare replicated log: throughput,
latency, and the acknowledged writes that a failover loses.

The rounds of a case alternate between the servers, so that drift of the machine hits all alike.
"""

import argparse
import concurrent.futures
import contextlib
import csv
import functools
import io
import json
import os
import pathlib
import platform
import random
import resource
import selectors
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import redis as redis_client

import peers
from servers import KEYS, PACE, ROOT, VALUE, Etcd, RespServer, resp, version

from cluster import BINARY, Cluster  # noqa: E402 (servers.py has set the path)

SIZES = (1000, 1_000_000)
COLLECTION_CALLS = ("HSET hash:{size} {member} value", "HGET hash:{size} {member}",
                    "ZADD set:{size} {member} {member}", "ZRANK set:{size} {member}")
PARTS = ("load", "failover", "pipelines", "snapshot", "shapes")
# The other servers store no keys, or read as their single server does.
READERS = ("seshat", "seshat follower", "redis", "valkey", "kvrocks", "etcd")


def pipelines(port, seconds, with_reads):
    """Requests a second of 50 clients that send pipelines of 16 SETs, or of SETs and GETs in turn."""
    random_keys = random.Random(1)

    def pipeline():
        key = b"key:%012d" % random_keys.randrange(KEYS)
        write = resp(b"SET", key, VALUE)
        return (write + (resp(b"GET", key) if with_reads else write)) * 8

    reply_bytes = 8 * len(b"+OK\r\n" + (b"$64\r\n%s\r\n" % VALUE if with_reads else b"+OK\r\n"))
    selector = selectors.DefaultSelector()
    for _ in range(50):
        connection = socket.create_connection(("127.0.0.1", port))
        connection.sendall(pipeline())
        selector.register(connection, selectors.EVENT_READ, [reply_bytes])
    done, start = 0, time.monotonic()
    while time.monotonic() < start + seconds:
        for ready, _ in selector.select(1):
            ready.data[0] -= len(ready.fileobj.recv(1 << 16))
            if ready.data[0] == 0:
                ready.data[0] = reply_bytes
                done += 16
                ready.fileobj.sendall(pipeline())
    for ready in list(selector.get_map().values()):
        ready.fileobj.close()
    return done / (time.monotonic() - start)


def fill_collections(port):
    """A hash and a sorted set of 1,000 members each, and one of a million each."""
    client = redis_client.Redis(port=port)
    for size in SIZES:
        for first in range(0, size, 1000):
            members = [b"%012d" % member for member in range(first, first + 1000)]
            call = client.pipeline(transaction=False)
            call.hset(f"hash:{size}", mapping=dict.fromkeys(members, b"x" * 20))
            call.zadd(f"set:{size}", {member: int(member) * 7 % size for member in members})
            call.execute()


def collection_rate(port, call, size, seconds):
    """Requests a second of one command on members of a collection of this size."""
    words = ["redis-benchmark", "-p", str(port), "-c", "50", "-r", str(size), "--csv"]
    command = call.format(size=size, member="__rand_int__").split()

    def run(requests):
        output = subprocess.run([*words, "-n", str(requests), *command], capture_output=True,
                                text=True, check=True, timeout=300).stdout
        return float(list(csv.reader(io.StringIO(output)))[-1][1])
    return run(int(run(2000) * seconds) + 50)


def measure_shapes(port, rounds, seconds):
    """What must not cost much more than its simplest case: medians of the ratios."""
    ratios = {"SET and GET in turn, to SET alone": [
        pipelines(port, seconds, True) / pipelines(port, seconds, False) for _ in range(rounds)]}
    fill_collections(port)
    for call in COLLECTION_CALLS:
        small, large = ([collection_rate(port, call, size, seconds) for _ in range(rounds)]
                        for size in SIZES)
        ratios[f"{call.split()[0]}, a million members to a thousand"] = [
            b / a for a, b in zip(small, large)]
    return {name: statistics.median(each) for name, each in ratios.items()}


def spread(values):
    return {"median": statistics.median(values), "min": min(values), "max": max(values)}


def drivers_us():
    """Processor time of the load generators that have ended; the servers still run."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) * 1e6


def measure(servers, case, rounds, seconds):
    """{server: {figure: its median, min and max}}; a run takes about `seconds`."""
    runs = {name: [] for name in servers if case[0] == "set" or name in READERS}
    for _ in range(rounds):
        # In another order each time: what one server leaves to do must not always hit the same.
        for name in random.sample(list(runs), len(runs)):
            before = drivers_us()
            run = servers[name].load(*case, seconds)
            runs[name].append({**run, "driver_us": (drivers_us() - before) / run["requests"]})
        if "redis" in runs:
            for each in runs.values():
                each[-1]["ratio"] = each[-1]["rps"] / runs["redis"][-1]["rps"]
    return {name: {figure: spread([run[figure] for run in each]) for figure in each[0]}
            for name, each in runs.items()}


def measure_snapshot(server, seconds, keys):
    """Latency of SETs at a fixed rate, in each second, while the server takes a snapshot."""
    server.fill(keys)

    def take_snapshot():
        time.sleep(seconds / 2)
        subprocess.run(server.snapshot_command, check=True, capture_output=True)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        snapshot = thread.submit(take_snapshot)
        times = server.paced_sets(seconds)
        snapshot.result()
    found = []
    for second in range(int(seconds)):
        of_second = [took for begun, took in times if second <= begun < second + 1]
        percentiles = statistics.quantiles(of_second, n=100)
        found.append({"p50_ms": percentiles[49], "p99_ms": percentiles[98],
                      "max_ms": max(of_second)})
    return found


def sync_repeatedly(path, seconds, times_ms):
    """Writes and syncs small records to a file of its final length, as a log is written."""
    file = os.open(path, os.O_RDWR | os.O_CREAT)
    os.posix_fallocate(file, 0, 64 << 20)
    os.fsync(file)
    end, count, start = time.monotonic() + seconds, 0, time.monotonic()
    while time.monotonic() < end:
        os.write(file, b"x" * 400)
        os.fdatasync(file)
        count += 1
    times_ms.append(1000 * (time.monotonic() - start) / count)
    os.close(file)


def sync_ms(directory, writers):
    """What one sync takes when `writers` sync at the same time. os.fdatasync lets go of the GIL."""
    times_ms = []
    threads = [threading.Thread(target=sync_repeatedly,
                                args=(directory / f"sync-{i}", 1.0, times_ms))
               for i in range(writers)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for i in range(writers):
        (directory / f"sync-{i}").unlink()
    return statistics.mean(times_ms)


def resident_mib(pid):
    for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS"):
            return int(line.split()[1]) / 1024
    return 0


def print_case(case, servers):
    command, clients, pipeline = case
    for server, figures in servers.items():
        rps, ratio = figures["rps"], figures.get("ratio")
        ratios = "{median:.2f} ({min:.2f} to {max:.2f})".format(**ratio) if ratio else ""
        print(f"| {command.upper()} | {clients} | {pipeline} | {server} | {rps['median']:,.0f} "
              f"({rps['min']:,.0f} to {rps['max']:,.0f}) | {figures['p50_ms']['median']:.2f} | "
              f"{figures['p99_ms']['median']:.2f} | {ratios} |", flush=True)
        if failed := figures["failed"]["max"]:
            print(f"note: up to {failed:,} requests to {server} failed in a run", file=sys.stderr)


def machine():
    model = next((line.split(":")[1].strip() for line in open("/proc/cpuinfo")
                  if line.startswith("model name")), platform.machine())
    return f"{model}, {os.cpu_count()} cores, Linux {platform.release()}"


def set_all_keys(port):
    """Every GET must find its key, and every SET overwrite one."""
    client = redis_client.Redis(port=port)
    for first in range(0, KEYS, 1000):
        client.mset({b"key:%012d" % key: VALUE for key in range(first, first + 1000)})


def start_servers(stack, directory, cluster, installed):
    """{name: server} of Seshat, the bare log and the installed peers, which `stack` stops."""
    leader = cluster.leader()
    set_all_keys(leader.client_port)
    servers = {
        "bare log": RespServer(stack.enter_context(peers.bare_log(directory / "bare-log"))),
        "seshat": RespServer(leader.client_port, leader.command_to_ask("snapshot", "create")),
        "seshat follower": RespServer(cluster.others(leader)[0].client_port)}
    for name in installed:
        places = peers.loopback_places(3)
        if name == "etcd":
            servers[name] = stack.enter_context(Etcd(directory / name, places))
            continue
        single, = peers.loopback_places(1)
        stack.enter_context(peers.server(name, directory / name, single))
        stack.enter_context(peers.replica_set(name, directory / f"{name}-replicas", places))
        catch_up = functools.partial(peers.wait_for_replicas, places)
        for place in single, places[0]:
            set_all_keys(place.client_port)
        catch_up()
        # Kvrocks has no snapshot that is comparable: its BGSAVE only links files.
        bgsave = ["redis-cli", "-e", "-p", str(single.client_port), "bgsave", "schedule"]
        servers[name] = RespServer(single.client_port, None if name == "kvrocks" else bgsave)
        servers[f"{name} replicas"] = RespServer(places[0].client_port, after_load=catch_up)
        if name == "redis":
            servers["redis waitaof"] = RespServer(places[0].client_port, waits_for_aof=True,
                                                  after_load=catch_up)
    return servers


def measure_running(directory, installed, arguments):
    """The parts for which all servers run side by side. Prints tables as it goes."""
    parts, rounds, seconds = arguments.parts, arguments.rounds, arguments.seconds
    loads = [(clients, 1) for clients in sorted(arguments.clients) if "load" in parts]
    loads += [(clients, 16) for clients in (1, 50) if "pipelines" in parts]
    found = {"sync_alone_ms": sync_ms(directory, 1), "sync_of_three_ms": sync_ms(directory, 3),
             "cases": []}
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(directory))
        idle = [resident_mib(node.process.pid) for node in cluster.nodes]
        servers = start_servers(stack, directory, cluster, installed)
        print(f"a sync of the disk, ms: {found['sync_alone_ms']:.2f} alone, "
              f"{found['sync_of_three_ms']:.2f} with two others at a time\n"
              f"idle resident, MiB: {', '.join(f'{x:.0f}' for x in idle)}")
        if loads:
            print("\n| command | clients | pipeline | server | requests/s | p50 ms | p99 ms | "
                  "ratio |\n|---|---|---|---|---|---|---|---|")
        for case in ((command, *load) for command in ("set", "get") for load in loads):
            figures = measure(servers, case, rounds, seconds)
            print_case(case, figures)
            found["cases"].append(dict(zip(("command", "clients", "pipeline"), case),
                                       servers=figures))
        if "snapshot" in parts:
            # By default a minute and a million keys; less in a short run.
            found["sets_a_second_during_snapshots"] = PACE
            found["snapshots"] = {
                name: measure_snapshot(server, max(2, 6 * rounds * seconds),
                                       int(KEYS * rounds * seconds))
                for name, server in servers.items() if server.snapshot_command}
        if "shapes" in parts:
            found["shapes"] = measure_shapes(servers["seshat"].port, rounds, seconds)
            print("\n| requests a second, through the leader | ratio |\n|---|---|")
            for name, ratio in found["shapes"].items():
                print(f"| {name} | {ratio:.2f} |")
        etcd = servers.get("etcd")
        if cluster.leader().client_port != servers["seshat"].port or (
                etcd and etcd.leader_among(etcd.places) is not etcd.leader):
            print("note: leadership moved during the run")
        busy = [resident_mib(node.process.pid) for node in cluster.nodes]
    print(f"\nresident after the run, MiB: {', '.join(f'{x:.0f}' for x in busy)}")
    return {**found, "idle_resident_mib": idle, "resident_after_mib": busy,
            "etcd_requests_failed": etcd.failed if etcd else 0}


def main():
    # Here, since others import this file and need neither matplotlib nor pytest.
    import failover
    import plots
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--clients", nargs="+", type=int, default=[1, 50, 500],
                        help="the numbers of clients in the part `load`")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2.0, help="of each run, about")
    parser.add_argument("--json", type=pathlib.Path, default=ROOT / "build/bench.json")
    parser.add_argument("--plots", type=pathlib.Path, default=ROOT / "build",
                        help="the directory for the plots")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="where the data goes while it runs")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.seconds, *arguments.clients) <= 0:
        parser.error("--rounds, --seconds and --clients must be positive")

    started = time.monotonic()
    installed = peers.installed_versions()
    found = {"machine": machine(), "versions": {"seshat": version(BINARY), **installed},
             "rounds": arguments.rounds, "seconds": arguments.seconds}
    print(f"{machine()}\n{', '.join(' '.join(each) for each in found['versions'].items())}")

    def save(figures):
        found.update(figures)
        arguments.json.write_text(json.dumps(found, indent=1) + "\n")

    directory = pathlib.Path(tempfile.mkdtemp(prefix="bench-", dir=arguments.directory)).resolve()
    try:
        if set(arguments.parts) != {"failover"}:
            save(measure_running(directory, installed, arguments))
        if "failover" in arguments.parts:
            save({"failover": failover.measure(
                ["--rounds", str(arguments.rounds), "--directory", str(directory)])})
    finally:
        shutil.rmtree(directory)
    plots.draw(found, arguments.plots)
    print(f"\nfigures: {arguments.json}; plots: {arguments.plots}; "
          f"took {time.monotonic() - started:.0f} s")


if __name__ == "__main__":
    main()

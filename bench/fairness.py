"""Measures how long small commands wait while another client sends a pipeline of slow ones.

Exits with 1 if one waits more than 100 ms longer than the slowest command alone takes, or gets an
error. See bench/README.md.
"""

import argparse
import contextlib
import dataclasses
import json
import multiprocessing
import multiprocessing.connection
import pathlib
import random
import re
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

from servers import ROOT, wait_for_idle

from cluster import Cluster  # servers.py has set the path
from resp_connection import Connection, Word, encode, first_error

Command = list[Word]

ALLOWANCE_S = 0.1
PROBE_PAUSE_S = 0.005
PROBES: dict[str, Command] = {
    "GET": ["GET", "{a}small"], "SET": ["SET", "{a}small", 1],
    "EVAL": ["EVAL", "return redis.call('INCR', KEYS[1])", 1, "{b}small"],
    "MGET": ["MGET", "{a}one", "{b}one"], "MSET": ["MSET", "{a}two", 1, "{b}two", 1]}


@dataclasses.dataclass(frozen=True)
class Load:
    name: str
    setup: Callable[[], list[Command]]
    commands: Callable[[], list[Command]]  # the pipeline repeats them


def members(command: str, key: str, count: int) -> list[Command]:
    return [[command, key, *range(first, first + 10_000)] for first in range(0, count, 10_000)]


def document(mib: int) -> list[Command]:
    text = json.dumps({"n": 1, "items": [{"id": i, "text": "x" * 40} for i in range(mib << 14)]})
    return [["JSON.SET", "{a}doc", "$", text]]


SCRIPT = "for i = 1, 6e6 do end return redis.call('INCR', KEYS[1])"
LOADS = (
    Load("JSON.NUMINCRBY on 15 MiB", lambda: document(15),
         lambda: [["JSON.NUMINCRBY", "{a}doc", "$.n", 1]]),
    Load("JSON.SET on 15 MiB, across shards", lambda: document(15),
         lambda: [["JSON.SET", "{a}doc", "$.n", 2], ["SET", "{b}key", 1]]),
    Load("LREM", lambda: members("RPUSH", "{a}list", 1_000_000),
         lambda: [["LREM", "{a}list", 0, "absent"]]),
    Load("scripts", list, lambda: [["EVAL", SCRIPT, 1, "{a}count"]]),
    Load("scripts across shards", list, lambda: [["EVAL", SCRIPT, 2, "{a}count", "{b}count"]]),
    Load("MSET of 500,000 keys", list,
         lambda: [["MSET", *(f"key:{i // 2}" for i in range(1_000_000))]]),
    Load("BITCOUNT", lambda: [["SET", "{a}bits", random.randbytes(15 << 20)]],
         lambda: [["BITCOUNT", "{a}bits"]]),
    Load("SINTERCARD", lambda: members("SADD", "{a}set", 300_000),
         lambda: [["SINTERCARD", 2, "{a}set", "{a}set"]]),
    Load("SINTERCARD across shards",
         lambda: members("SADD", "{a}set", 300_000) + members("SADD", "{b}set", 300_000),
         lambda: [["SINTERCARD", 2, "{a}set", "{b}set"]]),
    Load("SINTERSTORE across shards",
         lambda: members("SADD", "{a}set", 100_000) + members("SADD", "{b}set", 100_000),
         lambda: [["SINTERSTORE", "{c}set", "{a}set", "{b}set"]]),
    Load("KEYS", lambda: [["MSET", *(f"key:{i + j // 2}" for j in range(20_000))]
                          for i in range(0, 300_000, 10_000)], lambda: [["KEYS", "absent*"]]),
    Load("a quadratic pattern", lambda: [["SADD", "{a}set", "a" * 200_000]],
         lambda: [["SSCAN", "{a}set", 0, "MATCH", "*" + "a" * 100_000 + "b"]]),
)


def probe(port: int, command: Command, pipe: multiprocessing.connection.Connection) -> None:
    """Until it is told to stop. Then it sends its longest wait, and its first error."""
    connection, longest_s, error = Connection(port, 120), 0.0, None
    while not pipe.poll(PROBE_PAUSE_S):
        began_s = time.monotonic()
        error = first_error(connection.call(*command)) or error
        longest_s = max(longest_s, time.monotonic() - began_s)
    pipe.send((longest_s, error and error.text))


@contextlib.contextmanager
def probing(port: int) -> Iterator[dict[str, tuple[float, str | None]]]:
    """The result is filled in at the end."""
    pipes = {name: multiprocessing.Pipe() for name in PROBES}
    for name, command in PROBES.items():
        multiprocessing.Process(target=probe, args=(port, command, pipes[name][1]),
                                daemon=True).start()
    waits: dict[str, tuple[float, str | None]] = {}
    yield waits
    for pipe, _ in pipes.values():
        pipe.send(None)
    waits.update({name: pipe.recv() for name, (pipe, _) in pipes.items()})


def timed(connection: Connection, requests: bytes, count: int) -> float:
    began_s = time.monotonic()
    connection.exchange(requests, count)
    return time.monotonic() - began_s


def measure(cluster: Cluster, load: Load, seconds: float) -> bool:
    port = cluster.nodes[0].client_port
    connection = Connection(port, 600)
    connection.call("FLUSHALL")
    assert not first_error([connection.call(*each) for each in load.setup()])
    commands = load.commands()
    requests = b"".join(map(encode, commands))
    wait_for_idle([node.process.pid for node in cluster.nodes])
    alone_s = max(timed(connection, requests, len(commands)) for _ in range(3))
    repeats = max(2, int(seconds / alone_s))
    with probing(port) as waits:
        timed(connection, requests * repeats, len(commands) * repeats)
    errors = [f"{name}: {error}" for name, (_, error) in waits.items() if error]
    holds = not errors and all(wait_s <= ALLOWANCE_S + alone_s for wait_s, _ in waits.values())
    print(f"{load.name:36} {alone_s * 1000:7.0f}",
          *(f"{wait_s * 1000:6.0f}" for wait_s, _ in waits.values()), "" if holds else "MISSED",
          *errors, flush=True)
    return holds


def measure_workers(cluster: Cluster, count: int) -> bool:
    """Each waits for a queue of its own and for a common one."""
    port = cluster.nodes[0].client_port
    workers = [Connection(port, 120) for _ in range(count)]
    for number, worker in enumerate(workers):
        worker.exchange(encode(["BLPOP", f"queue:{number}", "common", 0]), 0)
    client = cluster.nodes[0].client()
    while client.info()["blocked_clients"] < count:
        time.sleep(0.1)
    jobs, began_s = 50, time.monotonic()
    for left in range(count - 1, count - 1 - jobs, -1):
        client.rpush("common", "job")
        while client.info("clients")["blocked_clients"] > left:
            time.sleep(0.001)
    job_s = (time.monotonic() - began_s) / jobs
    for worker in workers:
        worker.close()
    print(f"{f'a job among {count:,} blocked workers':36} {job_s * 1000:7.1f}",
          "" if job_s <= ALLOWANCE_S else "MISSED", flush=True)
    return job_s <= ALLOWANCE_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--nodes", type=int, default=1, help="they share this machine's cores")
    parser.add_argument("--shards", type=int, nargs="+", default=[1, 8], help="one run for each")
    parser.add_argument("--seconds", type=float, default=3, help="that each pipeline lasts")
    parser.add_argument("--only", default="", metavar="REGEX", help="the loads that match")
    options = parser.parse_args()
    results = []
    (ROOT / "build").mkdir(exist_ok=True)
    for shards in options.shards:
        print(f"{f'ms, with {shards} shards':36} {'alone':>7}", *(f"{name:>6}" for name in PROBES))
        with (tempfile.TemporaryDirectory(dir=ROOT / "build") as directory,
              Cluster(pathlib.Path(directory), count=options.nodes, shards=shards) as cluster):
            results += [measure(cluster, load, options.seconds) for load in LOADS
                        if re.search(options.only, load.name)]
            if re.search(options.only, "workers"):
                results.append(measure_workers(cluster, 2000))
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())

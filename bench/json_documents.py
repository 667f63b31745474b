"""Reads and writes one field of JSON documents on one node, against hashes and against Kvrocks.

    scripts/build release seshat && /usr/bin/python3 bench/json_documents.py

Exits with 1 if a ratio misses its goal.
"""

import argparse
import dataclasses
import functools
import json
import pathlib
import random
import statistics
import sys
import tempfile

import peers
import redis
from servers import ROOT, wait_for_idle

from cluster import Cluster, run  # servers.py has set the path

CLIENTS = 50
FIELDS_PER_KIB = 16
KEYS = {1: 2000, 100: 200}  # by the KiB of a document
RANDOM = "__rand_int__"  # redis-benchmark replaces it with 12 digits
PADDING = "v" * 36


@dataclasses.dataclass
class Load:
    port: int
    pid: int
    keys: int
    command: list[str]
    rates: list[float] = dataclasses.field(default_factory=list)

    def send(self, requests: int) -> float:
        result = run(["redis-benchmark", "--csv", "-p", str(self.port), "-c", str(CLIENTS),
                      "-n", str(requests), "-r", str(self.keys), *self.command])
        if result.returncode != 0:
            sys.exit(f"{self.command[0]} failed: {result.stderr}")
        return float(result.stdout.splitlines()[-1].split('","')[1])

    def measure(self, seconds: float) -> None:
        rate = self.rates[-1] if self.rates else self.send(self.keys)
        self.rates.append(self.send(max(CLIENTS, int(rate * seconds))))
        if self.command[0].endswith("SET"):
            wait_for_idle([self.pid])


def fill(port: int, kib: int, with_hashes: bool) -> str:
    """Returns the name of the field in the middle."""
    noise = random.Random(1)
    names = [f"field{i:05}" for i in range(kib * FIELDS_PER_KIB)]
    client = redis.Redis("127.0.0.1", port)
    pipeline = client.pipeline(transaction=False)
    for number in range(KEYS[kib]):
        fields = {name: noise.randbytes(24).hex() for name in names}
        pipeline.execute_command("JSON.SET", f"json{kib}:{number:012}", "$",
                                 json.dumps(fields, separators=(",", ":")))
        if with_hashes:
            pipeline.hset(f"hash:{number:012}", mapping=fields)
    pipeline.execute()
    return names[len(names) // 2]


def compare(title: str, ours: Load, others: dict[str, tuple[Load, float]], rounds: int,
            seconds: float) -> bool:
    """Prints a row for each other load. Returns whether all goals are met."""
    loads = [ours, *(load for load, _ in others.values())]
    for number in range(rounds):
        for load in loads[::-1] if number % 2 else loads:
            load.measure(seconds)
    is_met = True
    for name, (other, goal) in others.items():
        ratio = statistics.median(a / b for a, b in zip(ours.rates, other.rates, strict=True))
        is_met &= ratio >= goal
        print(f"| {title} | {statistics.median(ours.rates):,.0f} | {name} | "
              f"{statistics.median(other.rates):,.0f} | {ratio:.2f} | {goal} |", flush=True)
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5, help="of each run")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build")
    arguments = parser.parse_args()
    [place] = peers.loopback_places(1)
    is_met = True
    with (tempfile.TemporaryDirectory(prefix="bench-", dir=arguments.directory) as directory,
          Cluster(directory, count=1) as cluster,
          peers.server("kvrocks", pathlib.Path(directory, "kvrocks"), place) as kvrocks):
        node = cluster.leader()
        print("| case | per second | against | per second | ratio | goal |\n" + "|---" * 6 + "|")
        for kib, keys in KEYS.items():
            ours = functools.partial(Load, node.client_port, node.process.pid, keys)
            field = fill(node.client_port, kib, with_hashes=kib == 1)
            fill(place.client_port, kib, with_hashes=False)
            wait_for_idle([node.process.pid, kvrocks.pid])
            for verb in "GET", "SET":
                value = [f'"{PADDING}{RANDOM}"'] if verb == "SET" else []
                command = [f"JSON.{verb}", f"json{kib}:{RANDOM}", f"$.{field}", *value]
                others = {"Kvrocks": (Load(place.client_port, kvrocks.pid, keys, command), 1.0)}
                if kib == 1:
                    on_hash = [f"H{verb}", f"hash:{RANDOM}", field, *value]
                    others[on_hash[0]] = ours(on_hash), 0.7
                is_met &= compare(f"{command[0]}, {kib} KiB", ours(command), others,
                                  arguments.rounds, arguments.seconds)
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())

"""Measures the CPU time of each SET in the threads through which all writes of a shard pass.

The busiest of them bounds the rate of one shard, however many cores a machine has. See
bench/README.md.
"""

import collections
import pathlib
import statistics
import tempfile

from compare import set_all_keys
from servers import KEYS, ROOT, VALUE, resp_load

from cluster import Cluster  # servers.py has set the path

THREADS = ("apply-1", "raft-1", "log-writer", "transport")  # Source: docs/threads.md
LOADS = ((50, 1), (500, 1), (50, 16))  # clients, and the depth of their pipelines
ROUNDS, SECONDS = 3, 2


def cpu_us_by_thread(pid: int) -> collections.defaultdict[str, float]:
    times: collections.defaultdict[str, float] = collections.defaultdict(float)
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        if (name := (task / "comm").read_text().strip()) in THREADS:
            times[name] += int((task / "schedstat").read_text().split()[0]) / 1000
    return times


def cpu_us_per_set(pid: int, port: int, clients: int, depth: int) -> list[float]:
    before = cpu_us_by_thread(pid)
    requests = resp_load(port, "set", clients, depth, SECONDS, KEYS, len(VALUE))["requests"]
    after = cpu_us_by_thread(pid)
    return [(after[name] - before[name]) / requests for name in THREADS]


def main() -> None:
    with (tempfile.TemporaryDirectory(dir=ROOT / "build") as directory,
          Cluster(pathlib.Path(directory)) as cluster):
        leader = cluster.leader()
        set_all_keys(leader.client_port)
        print(f"{'us for each SET':28}", *(f"{name:>10}" for name in THREADS))
        for clients, depth in LOADS:
            rounds = [cpu_us_per_set(leader.process.pid, leader.client_port, clients, depth)
                      for _ in range(ROUNDS)]
            print(f"{f'{clients} clients, {depth} deep':28}",
                  *(f"{statistics.median(each):10.1f}" for each in zip(*rounds, strict=True)))


if __name__ == "__main__":
    main()

"""Runs an instrumented Seshat through its commands, so that the compiler gets a profile.

scripts/build-profiled calls it. The profile is written when the nodes exit.
"""

import pathlib
import subprocess
import tempfile

from data_cases import DATA, DATA_CASES, JSON_DATA
from servers import ROOT
from subjects import Subject

from cluster import Cluster  # servers.py has set the path

ELEMENTS = 300  # collections of this size have several pages
REQUESTS = 10_000
TESTS = "set,get,incr,lpush,rpop,sadd,hset,zadd,mset"


def run_each_command(port: int, pid: int) -> None:
    subject = Subject(port, pid, ELEMENTS)
    subject.load(DATA + JSON_DATA)
    for case in DATA_CASES:
        for interface in subject.interfaces_of(case):
            calls = subject.encode(case, interface, copies=2)
            subject.run(calls.setup)
            subject.send(calls)
        subject.remove_scratch_keys()


def run_many_clients(port: int) -> None:
    for depth in 1, 16:
        subprocess.run(["redis-benchmark", "-p", str(port), "-t", TESTS, "-r", "100000", "-d", "64",
                        "-n", str(REQUESTS), "-P", str(depth)],
                       check=True, stdout=subprocess.DEVNULL, timeout=600)


def main() -> None:
    for shards in 1, 4:
        with (tempfile.TemporaryDirectory(dir=ROOT / "build") as directory,
              Cluster(pathlib.Path(directory), shards=shards) as cluster):
            leader = cluster.leader()
            if shards == 1:
                run_each_command(leader.client_port, leader.process.pid)
            for node in leader, cluster.others(leader)[0]:
                run_many_clients(node.client_port)


if __name__ == "__main__":
    main()

"""What TLS costs: throughput of three nodes with TLS on all ports, relative to plain text.

    scripts/build release && /usr/bin/python3 bench/tls.py [--pairs 6]

The same three nodes restart with TLS and without in turn, so both see the same data.
redis-benchmark also encrypts, on the same cores.
"""

import argparse
import csv
import pathlib
import statistics
import subprocess
import sys
import tempfile
from typing import NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/process"))

from tls_cluster import Certificates, TlsCluster  # noqa: E402


class Case(NamedTuple):
    command: str
    pipeline: int
    value_bytes: int
    requests: int


FILL = Case("set", 16, 64, 200_000)
CASES = [Case("get", 16, 64, 1_500_000), Case("set", 16, 64, 250_000), Case("get", 1, 64, 150_000),
         Case("set", 1, 64, 50_000)]


def throughput(port: int, flags: list[str], case: Case) -> float:
    output = subprocess.run(
        ["redis-benchmark", "-p", str(port), *flags, "--csv", "-c", "50", "-r", "100000",
         "-t", case.command, "-P", str(case.pipeline), "-d", str(case.value_bytes),
         "-n", str(case.requests)], check=True, capture_output=True, text=True, timeout=600).stdout
    return float(next(csv.DictReader(output.splitlines()))["rps"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=6)
    pairs = parser.parse_args().pairs
    rates: dict[Case, tuple[list[float], list[float]]] = {case: ([], []) for case in CASES}
    with tempfile.TemporaryDirectory() as folder, TlsCluster(folder, None) as cluster:
        certificates = Certificates(pathlib.Path(folder, "certs"))
        for turn in range(2 * pairs):
            uses_tls = turn % 4 in (1, 2)  # each comes first as often as the other
            for node in cluster.nodes:
                node.stop()
            for node in cluster.nodes:
                node.certificates = None
                if uses_tls:
                    node.use_tls(certificates)
                node.start()
            cluster.wait_ready()
            flags = certificates.redis_cli_flags() if uses_tls else []
            port = cluster.leader().client_port
            throughput(port, flags, FILL)
            for case, found in rates.items():
                found[uses_tls].append(throughput(port, flags, case))
    for case, (plain, encrypted) in rates.items():
        ratios = [a / b for a, b in zip(encrypted, plain, strict=True)]
        print(f"{case.command.upper()}, pipeline {case.pipeline}: {statistics.median(plain):,.0f} "
              f"per second in plain text; with TLS {statistics.median(ratios):.2f} "
              f"({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()

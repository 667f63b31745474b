"""What TLS costs: throughput of three nodes with TLS on all ports, relative to plain text.

    scripts/build release && /usr/bin/python3 bench/tls.py [--pairs 12]

Two clusters with the same keys take short runs in turn, so a machine that slows down slows both.
redis-benchmark also encrypts, on the same cores.
"""

import argparse
import contextlib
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


CLIENTS = 50
FILL = Case("set", 16, 64, 400_000)
CASES = [Case("get", 16, 64, 480_000), Case("set", 16, 64, 64_000), Case("get", 1, 64, 50_000)]


def seconds(port: int, flags: list[str], case: Case) -> float:
    output = subprocess.run(
        ["redis-benchmark", "-p", str(port), *flags, "--csv", "-c", str(CLIENTS), "-r", "100000",
         "-t", case.command, "-P", str(case.pipeline), "-d", str(case.value_bytes),
         "-n", str(case.requests)], check=True, capture_output=True, text=True, timeout=600).stdout
    return case.requests / float(next(csv.DictReader(output.splitlines()))["rps"])


def throughput(port: int, flags: list[str], case: Case) -> float:
    """Without the time to connect, which a run of one pipeline for each client shows."""
    first = case._replace(requests=CLIENTS * case.pipeline)
    connecting = min(seconds(port, flags, first) for _ in range(2))
    return (case.requests - first.requests) / (seconds(port, flags, case) - connecting)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=12)
    pairs = parser.parse_args().pairs
    with contextlib.ExitStack() as stack:
        folders = [stack.enter_context(tempfile.TemporaryDirectory()) for _ in range(2)]
        certificates = Certificates(pathlib.Path(folders[1], "certs"))
        plain = stack.enter_context(TlsCluster(folders[0], None))
        encrypted = stack.enter_context(TlsCluster(folders[1], certificates))
        targets = [(plain.leader().client_port, []),
                   (encrypted.leader().client_port, certificates.redis_cli_flags())]
        for port, flags in targets:
            seconds(port, flags, FILL)
        for case in CASES:
            rates: tuple[list[float], list[float]] = ([], [])
            for turn in range(2 * pairs):
                uses_tls = turn % 4 in (1, 2)  # each comes first as often as the other
                port, flags = targets[uses_tls]
                rates[uses_tls].append(throughput(port, flags, case))
            ratios = [with_tls / without for without, with_tls in zip(*rates, strict=True)]
            low, median, high = statistics.quantiles(ratios)
            print(f"{case.command.upper()}, pipeline {case.pipeline}: "
                  f"{statistics.median(rates[0]):,.0f} per second in plain text; with TLS "
                  f"{median:.2f} (quartiles {low:.2f} and {high:.2f})", flush=True)


if __name__ == "__main__":
    main()

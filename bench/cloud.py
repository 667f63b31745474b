"""Measures Seshat with the network and disk delays of a deployment; see bench/README.md.

Needs root. Exits with 1 if a case misses its goal.
"""

import argparse
import math
import pathlib
import re
import sys

import cloud_commits
import cloud_disk
from cloud_run import Run
from compare import machine
from servers import ROOT

PARTS = {part.__name__: part for part in (
    cloud_commits.pipelines, cloud_commits.scripts, cloud_commits.functions, cloud_commits.bullmq,
    cloud_commits.deletions, cloud_disk.cold, cloud_disk.ycsb, cloud_disk.amplification)}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--only", default="",
                        help="a regular expression for the cases of a part that has several")
    parser.add_argument("--shards", type=int, default=1, help="bullmq always uses 1 and 8")
    parser.add_argument("--rounds", type=int, default=3, help="of each case")
    parser.add_argument("--scale", type=float, default=1,
                        help="multiplies the numbers of keys and requests")
    parser.add_argument("--memory-mib", type=int, default=256,
                        help="of each server in ycsb and amplification; the data grows with it")
    parser.add_argument("--seconds", type=float, default=2, help="of each run of ycsb")
    parser.add_argument("--rate", type=int,
                        help="operations per second for the p99 of ycsb, instead of half the "
                             "slower server's throughput")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="for the servers' data")
    options = parser.parse_args()
    for name, value in vars(options).items():
        if isinstance(value, (int, float)) and not 0 < value < math.inf:
            parser.error(f"--{name.replace('_', '-')} must be positive")
    if not options.directory.is_dir():
        parser.error(f"{options.directory} is not a directory")
    try:
        re.compile(options.only)
    except re.error as error:
        parser.error(f"--only: {error}")
    return options


def main() -> None:
    run = Run(parse_options())
    print(f"{machine()}\n\n| case | figures | result | goal |\n|---|---|---|---|", flush=True)
    for part in run.options.parts:
        PARTS[part](run)
    if not run.rows:
        sys.exit("no case matches --only")
    if run.missed:
        sys.exit(f"{run.missed} of {run.rows} cases missed their goal")


if __name__ == "__main__":
    main()

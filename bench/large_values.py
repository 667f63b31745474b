"""Write amplification: the bytes that a node writes to disk for each byte of large values.

    scripts/build release seshat && /usr/bin/python3 bench/large_values.py
"""

import argparse
import pathlib
import random
import tempfile
import time

from probes import write_keys
from servers import ROOT, disk_bytes, wait_for_idle

from cluster import Cluster  # servers.py has set the path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--value-kib", type=int, default=64)
    parser.add_argument("--total-mib", type=int, default=2048, help="written in each phase")
    arguments = parser.parse_args()
    keys = range(arguments.total_mib * 1024 // arguments.value_kib)
    phases = {"new keys": keys, "random overwrites": random.Random(1).choices(keys, k=len(keys))}
    print("| phase | bytes written per byte | MiB/s until idle |\n|---|---|---|")
    with (tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory,
          Cluster(pathlib.Path(directory), count=1) as cluster):
        node = cluster.leader()
        pid = node.process.pid
        for seed, (name, numbers) in enumerate(phases.items()):
            before, start = disk_bytes(pid, "write"), time.monotonic()
            write_keys(node.client_port, numbers, arguments.value_kib * 1024, seed)
            wait_for_idle([pid])
            factor = (disk_bytes(pid, "write") - before) / (arguments.total_mib << 20)
            rate = arguments.total_mib / (time.monotonic() - start)
            print(f"| {name} | {factor:.1f} | {rate:.0f} |", flush=True)


if __name__ == "__main__":
    main()

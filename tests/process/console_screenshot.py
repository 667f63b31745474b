"""Takes the picture in docs/console.md, of a real cluster under load. It needs about a minute.

    /usr/bin/python3 tests/process/console_screenshot.py docs/console.png
"""

import argparse
import math
import pathlib
import random
import tempfile
import time

from browser import Browser
from cluster import Cluster


def run_load(clients, seconds):
    """Pipelines of reads and writes through every node, at a rate that rises and falls."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for client in clients:
            pipeline = client.pipeline(transaction=False)
            user = f"{{user:{random.randrange(5000)}}}"
            for field in range(round(12 + 6 * math.sin(time.monotonic() / 6))):
                pipeline.set(f"{user}:{field}", random.randbytes(12).hex())
            pipeline.execute()
            for field in range(40):
                pipeline.get(f"{user}:{field}")
            pipeline.execute()
        time.sleep(0.02)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("picture", type=pathlib.Path)
    parser.add_argument("--nodes", type=int, default=6)
    parser.add_argument("--zones", type=int, default=3, help="0: the nodes have no zone")
    parser.add_argument("--shards", type=int, default=16)
    parser.add_argument("--seconds", type=int, default=50, help="of load")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(directory, count=options.nodes, shards=options.shards)
        for i, node in enumerate(cluster.nodes if options.zones else []):
            node.extra += ["--zone", f"eu-west-1{chr(ord('a') + i % options.zones)}"]
        with cluster, Browser() as browser:
            first = cluster.node(1)
            browser.emulate()
            browser.open(first)
            clients = [node.client(client_name=f"web-{node.id}") for node in cluster.nodes]
            run_load(clients, 2)
            first.ask("backup", "--to", f"{directory}/backup").check_returncode()
            run_load(clients, options.seconds)
            for client in clients:
                client.slowlog_reset()
            reporter = first.client(client_name="report")
            reporter.keys("{user:42*")
            run_load(clients, 5)  # the table of nodes shows the latest sample
            browser.wait_for("#clients", "report")
            browser.wait_for("#resources", f"Node {options.nodes}")
            browser.save_picture(options.picture)


if __name__ == "__main__":
    main()

"""What the parts of cloud.py share: their servers, their clients and the table of results."""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import math
import pathlib
import re
import statistics
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import peers
from costs import Server
from delays import started_cluster, volume_environment

Command = Sequence[object]


@dataclasses.dataclass
class Run:
    """One run of the benchmark. A server is a cluster.Node or a peers.Place."""

    options: argparse.Namespace
    rows: int = 0
    missed: int = 0

    def wants(self, case: str) -> bool:
        return bool(re.search(self.options.only, case))

    def scaled(self, count: int) -> int:
        return max(100, int(count * self.options.scale))

    @contextlib.contextmanager
    def directory(self) -> Iterator[pathlib.Path]:
        with tempfile.TemporaryDirectory(prefix="bench-", dir=self.options.directory) as name:
            yield pathlib.Path(name).resolve()

    @contextlib.contextmanager
    def seshat(self, nodes: int = 3, shards: int = 0, settings: str = "",
               prefix: Sequence[str] = ()) -> Iterator[Any]:
        with self.directory() as directory:
            config = directory / "node.toml"
            config.write_text(settings)
            with started_cluster(directory, nodes, shards or self.options.shards,
                                 flags=["--config", str(config)], prefix=prefix) as cluster:
                yield cluster

    @contextlib.contextmanager
    def peer(self, name: str, settings: Mapping[str, str] | None = None,
             prefix: Sequence[str] = ()) -> Iterator[tuple[peers.Place, int]]:
        """Yields the server and its process id."""
        with self.directory() as directory:
            place, = peers.loopback_places(1)
            volume = volume_environment(directory, place)
            place.command = (*prefix, "env", *map("=".join, volume.items()))
            with peers.server(name, directory, place, settings) as process:
                yield place, process.pid

    def medians(self, *cases: Callable[[], float]) -> list[float]:
        """Runs the cases in turn for several rounds."""
        rounds = [[case() for case in cases] for _ in range(self.options.rounds)]
        return [statistics.median(column) for column in zip(*rounds, strict=True)]

    def report(self, case: str, figures: str, result: float, unit: str, *,
               least: float = 0, most: float = math.inf) -> None:
        goal = f"at least {least}" if least else f"at most {most}" if most < math.inf else ""
        is_missed = not least <= result <= most
        self.rows += 1
        self.missed += is_missed
        print(f"| {case} | {figures} | {result:.2f} {unit} | {goal}{': MISSED' * is_missed} |",
              flush=True)


def send(client: Any, commands: Iterable[Command]) -> None:
    """Sends one pipeline, and raises an exception for an error reply."""
    pipeline = client.pipeline(transaction=False)
    pipeline.response_callbacks = {}  # they cannot parse QUEUED
    for command in commands:
        pipeline.execute_command(*command)
    pipeline.execute()


def median_ms(client: Any, pipelines: Iterable[Sequence[Command]]) -> float:
    times = []
    for commands in pipelines:
        begun = time.perf_counter()
        send(client, commands)
        times.append(1000 * (time.perf_counter() - begun))
    return statistics.median(times)


def rate(server: Any, requests: int, keys: int, command: Command, clients: int = 50) -> float:
    """Requests per second of redis-benchmark, which fails at an error reply."""
    words = ["-h", server.host, "-r", str(keys), *map(str, command)]
    return float(Server(server.client_port, []).run(requests, words, clients)["rps"])


@contextlib.contextmanager
def repeating(work: Callable[[], object], pause_s: float = 0) -> Iterator[None]:
    """Calls `work` in a loop on another thread. Its exception is raised at the end."""
    stop = threading.Event()

    def loop() -> None:
        while not stop.wait(pause_s):
            work()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        done = pool.submit(loop)
        try:
            yield
        finally:
            stop.set()
        done.result()

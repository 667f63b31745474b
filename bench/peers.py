"""Starts and stops the servers that speak the Redis protocol and that Seshat is compared with.

Every server syncs each write before it replies, unless its settings say otherwise.
"""

import contextlib
import dataclasses
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence

import redis

from servers import PEERS, PROGRAMS, version

from cluster import free_ports, wait_until  # servers.py has set the path

CACHE = PEERS.parents[2]
BINARIES: dict[str, pathlib.Path] = {
    "redis": CACHE / "redis-8/bin/redis-server",
    "valkey": CACHE / "valkey-9/bin/valkey-server",
    "kvrocks": CACHE / "kvrocks-2/bin/kvrocks",
    "etcd": PEERS / "etcd",
}
REDIS_SETTINGS = {"appendonly": "yes", "appendfsync": "always", "save": '""',
                  "repl-diskless-sync-delay": "0", "protected-mode": "no"}
SETTINGS = {
    "redis": REDIS_SETTINGS,
    "valkey": REDIS_SETTINGS,
    # A worker blocks while it syncs, so the default of 8 limits how many writes share a sync.
    "kvrocks": {"rocksdb.write_options.sync": "yes", "replication-group-sync": "yes",
                "workers": "64", "log-dir": "stdout"},
}


@dataclasses.dataclass
class Place:
    """Where one server runs: on loopback, unless network.Network.place has moved it."""

    id: int
    client_port: int
    internal_port: int
    host: str = "127.0.0.1"
    internal_host: str = "127.0.0.1"
    command: tuple[str, ...] = ()  # a prefix of the server's command line

    def client(self, timeout_s: float = 60) -> redis.Redis:
        return redis.Redis(self.host, self.client_port, socket_timeout=timeout_s)


def loopback_places(count: int) -> list[Place]:
    return [Place(number, *free_ports(2)) for number in range(1, count + 1)]


def installed_versions() -> dict[str, str]:
    """The version of each peer that is installed. Warns about the others."""
    versions = {}
    for name, binary in BINARIES.items():
        if binary.exists():
            versions[name] = version(binary)
        else:
            print(f"note: skipping {name}, because {binary} is missing", file=sys.stderr)
    return versions


def require(name: str) -> pathlib.Path:
    if not BINARIES[name].exists():
        sys.exit(f"{BINARIES[name]} is missing; install micromamba and run 'scripts/setup bench'")
    return BINARIES[name]


@contextlib.contextmanager
def server(name: str, directory: pathlib.Path, place: Place,
           settings: Mapping[str, str] | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """Runs one Redis, Valkey or Kvrocks. It keeps the data that `directory` already has."""
    directory.mkdir(parents=True, exist_ok=True)
    config, log = directory / "server.conf", directory / "server.log"
    lines = {"bind": " ".join({place.host, place.internal_host}), "port": place.client_port,
             "dir": f'"{directory}"', **SETTINGS[name], **(settings or {})}
    config.write_text("".join(f"{key} {value}\n" for key, value in lines.items()))
    config_flag = ["--config"] if name == "kvrocks" else []
    with log.open("ab") as output:
        process = subprocess.Popen([*place.command, require(name), *config_flag, config],
                                   stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def answers() -> bool:
        if process.poll() is not None:
            sys.exit(f"{name} exited:\n{log.read_text(errors='replace')[-2000:]}")
        with contextlib.suppress(redis.ConnectionError):
            return bool(place.client().ping())
        return False

    try:
        wait_until(answers, 30, f"{name} answers")
        yield process
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def replica_set(name: str, directory: pathlib.Path, places: Sequence[Place]) -> Iterator[None]:
    """Runs a primary in the first place, and an asynchronous replica in each of the others."""
    primary, *replicas = places
    with contextlib.ExitStack() as stack:
        stack.enter_context(server(name, directory / "primary", primary))
        for place in replicas:
            stack.enter_context(server(name, directory / f"replica-{place.id}", place, {
                "slaveof": f"{primary.internal_host} {primary.client_port}"}))
        wait_for_replicas(places)
        yield


def wait_for_replicas(places: Sequence[Place]) -> None:
    """Returns when the replicas have applied every write of the primary, which is first."""
    primary, *replicas = (place.client() for place in places)

    def have(marker: bytes) -> bool:
        with contextlib.suppress(redis.BusyLoadingError):
            return all(replica.get("marker") == marker for replica in replicas)
        return False

    # The first marker may arrive in a snapshot, before the stream of writes has started.
    for marker in os.urandom(8), os.urandom(8):
        primary.set("marker", marker)
        wait_until(lambda marker=marker: have(marker), 30, "the replicas have caught up")


@contextlib.contextmanager
def bare_log(directory: pathlib.Path) -> Iterator[int]:
    """Runs the three processes of native/bare_log.cc, and yields the leader's port."""
    directory.mkdir()
    leader, *followers = map(str, free_ports(3))
    with contextlib.ExitStack() as stack:
        for ports in *([port] for port in followers), [leader, *followers]:
            process = stack.enter_context(subprocess.Popen(
                [PROGRAMS / "bare_log", directory / ports[0], *ports], stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, text=True))
            stack.callback(process.kill)
            assert process.stdout
            if (line := process.stdout.readline()) != "listening\n":
                sys.exit(f"bare_log did not start: {line}")
        yield int(leader)

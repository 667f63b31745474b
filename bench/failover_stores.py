"""The replicated stores of failover.py: how each is started, written to, failed over and read."""

import base64
import contextlib
import http.client
import json
import os
import pathlib
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Protocol

import redis

import peers
from servers import VALUE, Etcd

from cluster import Cluster, wait_until  # servers.py has set the path
from network import Network

REQUEST_TIMEOUT_S = 1.0
READ_BATCH = 1000
# Sets one key to VALUE, and returns whether the store acknowledged that.
Writer = Callable[[bytes], bool]


class Store(Protocol):
    """Three running servers, each in its own network namespace."""

    leader: Any  # what Network.cut_off takes

    def connect(self) -> Writer:
        """A new client of the first leader."""

    def replace_leader(self, timeout_s: float) -> Any:
        """Returns the new leader. A store without elections gets one after `timeout_s`."""

    def stored(self, leader: Any, keys: Sequence[bytes]) -> set[bytes]:
        """Those of `keys` that have VALUE on `leader`."""


class RespStore:
    """Writes and reads over the Redis protocol."""

    def __init__(self, leader: Any, waits_for_aof: bool = False) -> None:
        self.leader = leader
        self.waits_for_aof = waits_for_aof

    def connect(self) -> Writer:
        connection = redis.Connection(self.leader.host, self.leader.client_port,
                                      socket_timeout=REQUEST_TIMEOUT_S)
        wait = [("WAITAOF", 1, 1, int(REQUEST_TIMEOUT_S * 500))] if self.waits_for_aof else []

        def write(key: bytes) -> bool:
            try:
                connection.send_packed_command(
                    connection.pack_commands([("SET", key, VALUE), *wait]))
                is_set = bool(connection.read_response() == b"OK")
                # WAITAOF returns how many primaries and how many replicas have synced the write.
                return (not wait or min(connection.read_response()) >= 1) and is_set
            except redis.RedisError:
                connection.disconnect()
                return False
        return write

    def stored(self, leader: Any, keys: Sequence[bytes]) -> set[bytes]:
        client = leader.client()
        values = [value for first in range(0, len(keys), READ_BATCH)
                  for value in client.mget(keys[first:first + READ_BATCH])]
        return {key for key, value in zip(keys, values, strict=True) if value == VALUE}


class SeshatStore(RespStore):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.leader())
        self.cluster = cluster

    def replace_leader(self, timeout_s: float) -> Any:
        return self.cluster.leader(among=self.cluster.others(self.leader))


class ReplicaSetStore(RespStore):
    def __init__(self, places: Sequence[peers.Place], waits_for_aof: bool) -> None:
        super().__init__(places[0], waits_for_aof)
        self.replicas = places[1:]

    def replace_leader(self, timeout_s: float) -> peers.Place:
        """Promotes the replica that has received the most, as Sentinel would."""
        time.sleep(timeout_s)
        best = max(self.replicas,
                   key=lambda place: int(place.client().info("replication")["slave_repl_offset"]))
        best.client().slaveof()
        return best


def call_etcd(connection: http.client.HTTPConnection, method: str, **fields: bytes) -> Any:
    """Calls the KV service through etcd's JSON gateway."""
    connection.request("POST", f"/v3/kv/{method}", json.dumps(
        {name: base64.b64encode(value).decode() for name, value in fields.items()}).encode())
    response = connection.getresponse()
    body = response.read()
    if response.status != 200:
        raise http.client.HTTPException(f"etcd's {method} failed: {body!r}")
    return json.loads(body)


class EtcdStore:
    def __init__(self, etcd: Etcd) -> None:
        self.etcd = etcd
        self.leader = etcd.leader

    def connect(self) -> Writer:
        connection = http.client.HTTPConnection(self.leader.host, self.leader.client_port,
                                                REQUEST_TIMEOUT_S)

        def write(key: bytes) -> bool:
            try:
                return "revision" in call_etcd(connection, "put", key=key, value=VALUE)["header"]
            except (OSError, http.client.HTTPException):
                connection.close()
                return False
        return write

    def replace_leader(self, timeout_s: float) -> Any:
        followers = [place for place in self.etcd.places if place is not self.leader]
        return wait_until(lambda: self.etcd.leader_among(followers), 30, "a new leader of etcd")

    def stored(self, leader: Any, keys: Sequence[bytes]) -> set[bytes]:
        with contextlib.closing(
                http.client.HTTPConnection(leader.host, leader.client_port, 60)) as connection:
            rows = call_etcd(connection, "range", key=min(keys), range_end=max(keys) + b"\0")
        return set(keys) & {base64.b64decode(row["key"]) for row in rows.get("kvs", [])
                            if base64.b64decode(row["value"]) == VALUE}


@contextlib.contextmanager
def started(name: str, directory: pathlib.Path, network: Network) -> Iterator[Store]:
    """`name` is "seshat", "etcd", or a peer followed by "replicas" or "waitaof"."""
    if name == "seshat":
        secret = directory / "secret"
        secret.touch(mode=0o600)
        secret.write_text(os.urandom(16).hex())
        flags = ["--cluster-secret-file", str(secret), "--protected-mode", "no"]
        with Cluster(directory, extra=flags, network=network) as cluster:
            yield SeshatStore(cluster)
            for node in cluster.nodes:
                node.kill()  # a clean stop would wait for the node that is cut off
        return
    places = peers.loopback_places(3)
    for place in places:
        network.place(place)
    if name == "etcd":
        with Etcd(directory / "etcd", places) as etcd:
            yield EtcdStore(etcd)
    else:
        peer, mode = name.split()
        with peers.replica_set(peer, directory, places):
            yield ReplicaSetStore(places, waits_for_aof=mode == "waitaof")

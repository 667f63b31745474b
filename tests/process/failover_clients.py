"""Client libraries that keep writing, with the settings of docs/clients.md, while nodes fail."""

import contextlib
import itertools
import logging
import os
import pathlib
import select
import subprocess
import sys
from collections.abc import Iterator, Sequence
from typing import Any

import redis
import redis.sentinel

from cluster import PATIENCE, Node, wait_until
from real_redis import CACHE

CLIENTS = pathlib.Path(__file__).parent.parent / "clients"
NODE_ENVIRONMENT = dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules"))
# So many keys in a row reach every master.
WRITES_IN_A_ROW = 30


class Writer:
    """A process that prints `ok NUMBER` or `error TEXT` for each write of the key NAME:NUMBER."""

    def __init__(self, name: str, arguments: Sequence[str], directory: pathlib.Path) -> None:
        self.name = name
        self._path = directory / f"{name}.out"
        program = ([sys.executable, "-B", __file__] if name == "redis-py"
                   else ["node", str(CLIENTS / "failover.js"), name])
        with self._path.open("w") as output:
            self.process = subprocess.Popen([*program, *arguments], env=NODE_ENVIRONMENT,
                                            stdin=subprocess.PIPE, stdout=output, stderr=output)

    def lines(self) -> list[str]:
        return self._path.read_text().split("\n")[:-1]

    def errors(self) -> list[str]:
        return [line for line in self.lines() if line.startswith("error ")]

    def acknowledged(self) -> list[str]:
        return [f"{self.name}:{line[3:]}" for line in self.lines() if line.startswith("ok ")]

    def wait_for_writes(self, behind: int) -> None:
        def has_written() -> bool:
            lines = self.lines()
            assert self.process.poll() is None, "\n".join(lines[-30:])
            latest = lines[behind:][-WRITES_IN_A_ROW:]
            return sum(line.startswith("ok ") for line in latest) == WRITES_IN_A_ROW
        try:
            wait_until(has_written, 15, f"writes of {self.name}")
        except AssertionError as failure:
            raise AssertionError(f"{failure}; {self.lines()[-5:]}") from None


def wait_for_writes(writers: Sequence[Writer]) -> None:
    """Until each has written several keys from now on without an error."""
    for writer, behind in [(writer, len(writer.lines())) for writer in writers]:
        writer.wait_for_writes(behind)


def check_nothing_is_lost(writers: Sequence[Writer], client: Any) -> None:
    keys = [key for writer in writers for key in writer.acknowledged()]
    assert client.exists(*keys) == len(keys)


@contextlib.contextmanager
def writing(names: Sequence[str], mode: str, nodes: Sequence[Node], directory: pathlib.Path,
            password: str = "") -> Iterator[list[Writer]]:
    """Runs writers during the block. Each ends after a reply, so no write lands later."""
    arguments = [mode, password, *(f"{node.host}:{node.client_port}" for node in nodes)]
    writers = [Writer(name, arguments, directory) for name in names]
    try:
        wait_for_writes(writers)
        yield writers
        for writer in writers:
            writer.process.communicate(timeout=15 * PATIENCE)  # closes its input
    finally:
        for writer in writers:
            writer.process.kill()
            writer.process.wait()


def connect_redis_py(mode: str, password: str | None, nodes: list[tuple[str, int]]) -> Any:
    if mode == "standalone":
        return redis.Redis(*nodes[0], password=password, retry=None)
    if mode == "sentinel":
        options = {"password": password, "socket_timeout": 1}
        sentinel = redis.sentinel.Sentinel(nodes, sentinel_kwargs=options)
        return sentinel.master_for("mymaster", password=password)
    return redis.RedisCluster(startup_nodes=[redis.cluster.ClusterNode(*node) for node in nodes],
                              password=password)


def write_with_redis_py(mode: str, password: str, *addresses: str) -> None:
    nodes = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
    client = connect_redis_py(mode, password or None, nodes)
    logging.disable()
    for number in itertools.count():
        try:
            client.set(f"redis-py:{number}", "v")
            print("ok", number, flush=True)
        except redis.RedisError as error:
            print("error", repr(error), flush=True)
        except redis.exceptions.RedisClusterException as error:
            print("error", repr(error), flush=True)
            # Version 4.3 cannot refresh its slots once the first node of its list has died.
            client = connect_redis_py(mode, password or None, nodes)
        closed, _, _ = select.select([sys.stdin], [], [], 0.01)
        if closed:
            return


if __name__ == "__main__":
    write_with_redis_py(*sys.argv[1:])

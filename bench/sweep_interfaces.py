"""The CPU time of what is not a single command: gRPC, connecting, and moving data in and out."""

import contextlib
import dataclasses
import functools
import math
import pathlib
import resource
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence

import grpc as grpcio
import peers
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from servers import field, wait_for_idle

from cluster import BINARY, Cluster, Node  # servers.py has set the path
from resp_connection import Connection, Word, encode, first_error

ROUNDS = 3
CLIENTS, CALLS = 50, 20_000
CONNECTIONS = 300
PAGE_KEYS = 100
VALUE = "v" * 64
# What ioredis and redis-py send before an application's first command.
GREETING: list[list[Word]] = [["AUTH", "application", "secret"], ["INFO"],
                              ["CLIENT", "SETINFO", "LIB-NAME", "sweep"], ["QUIT"]]


def small_collection(i: int) -> list[Word]:
    commands: list[list[Word]] = [
        ["HSET", f"key:{i}", "name", i, "text", VALUE], ["RPUSH", f"key:{i}", i, "a", "b"],
        ["SADD", f"key:{i}", i, "a", "b"], ["ZADD", f"key:{i}", i, "a", 1, "b"]]
    return commands[i % len(commands)]


SHAPES: dict[str, Callable[[int], list[Word]]] = {
    "strings": lambda i: ["SET", f"key:{i}", VALUE], "small collections": small_collection}


@dataclasses.dataclass(frozen=True)
class Figure:
    title: str
    cost_us: float
    reference: str
    reference_us: float
    ceiling: float = math.inf

    @property
    def is_over(self) -> bool:
        return self.cost_us > self.ceiling * self.reference_us

    def __str__(self) -> str:
        ratio = self.cost_us / self.reference_us
        return (f"{self.title:46} {self.cost_us:10,.1f} us, {ratio:5.1f} times {self.reference}"
                + (f"; over {self.ceiling}" if self.is_over else ""))


def process_us(pid: int) -> float:
    """Of all threads, also those that have ended. Source: clock_getcpuclockid(3)."""
    return time.clock_gettime(~pid << 3 | 2) * 1e6


def cpu_us(pid: int, work: Callable[[], object], calls: int = 1) -> float:
    """Of the server for each call, in the cheapest of some rounds."""
    def one_round() -> float:
        before = process_us(pid)
        work()
        return process_us(pid) - before
    return min(one_round() for _ in range(ROUNDS)) / calls


def run_tool(*command: object) -> float:
    """Returns the CPU time of the tool itself, in microseconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([str(word) for word in command], check=True, capture_output=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1e6


def fill(port: int, shape: str, keys: int) -> None:
    with contextlib.closing(Connection(port, 120)) as connection:
        for first in range(0, keys, 1000):
            commands = [SHAPES[shape](i) for i in range(first, min(first + 1000, keys))]
            assert not first_error(connection.pipeline(commands))


@contextlib.contextmanager
def new_node(directory: pathlib.Path) -> Iterator[Node]:
    directory.mkdir()
    with Cluster(directory, count=1) as cluster:
        yield cluster.nodes[0]
    shutil.rmtree(directory)


def call_grpc(node: Node, method: str, request: bytes, directory: pathlib.Path) -> None:
    body = directory / "request"
    body.write_bytes(b"\0" + len(request).to_bytes(4, "big") + request)
    before = node.client().info()["total_commands_processed"]
    run_tool("h2load", "-n", CALLS, "-c", CLIENTS, "-d", body, "-H", "te: trailers",
             "-H", "content-type: application/grpc",
             f"http://{node.internal_address}/seshat.v1.KeyValue/{method}")
    # A call that fails has the HTTP status 200 too.
    info = node.client().info()
    assert info["total_commands_processed"] - before >= CALLS and not info["total_error_replies"]


def walk_pages(node: Node, keys: int) -> None:
    """Source: RangeRequest and RangeResponse in key_value.proto."""
    with grpcio.insecure_channel(node.internal_address) as channel:
        call = channel.unary_stream("/seshat.v1.KeyValue/Range")
        token, seen = b"", 0
        while token or not seen:
            request = field(1, b"key:") + bytes([3 << 3, PAGE_KEYS]) + field(5, token)
            fields = [each for response in call(request)
                      for each in UnknownFieldSet(Empty.FromString(response))]
            token = b"".join(each.data for each in fields if each.field_number == 2)
            seen += sum(each.field_number == 1 for each in fields)
    assert seen == keys


def grpc(directory: pathlib.Path, keys: int) -> Iterator[Figure]:
    with new_node(directory / "calls") as node:
        node.client().set("key", VALUE)
        for method, request, command, ceiling in (
                ("Get", field(1, b"key"), ["GET", "key"], 6),
                ("Put", field(1, b"key") + field(2, VALUE.encode()), ["SET", "key", VALUE], 6)):
            by_grpc = functools.partial(call_grpc, node, method, request, directory)
            by_resp = functools.partial(run_tool, "redis-benchmark", "-p", node.client_port, "-n",
                                        CALLS, "-c", CLIENTS, *command)
            yield Figure(f"gRPC {method}", cpu_us(node.process.pid, by_grpc, CALLS),
                         f"{command[0]} by RESP", cpu_us(node.process.pid, by_resp, CALLS), ceiling)
    costs = []
    for count in keys // 20, keys // 2:
        with new_node(directory / "pages") as node:
            fill(node.client_port, "strings", count)
            walk = functools.partial(walk_pages, node, count)
            costs.append(cpu_us(node.process.pid, walk, count))
    yield Figure(f"paging through {keys // 2:,} keys, for each", costs[1],
                 "that in a tenth of them", costs[0], ceiling=2)


def greet(port: int) -> None:
    for _ in range(CONNECTIONS):
        with contextlib.closing(Connection(port, 120)) as connection:
            assert not first_error([connection.call(*command) for command in GREETING])


def connections(directory: pathlib.Path, keys: int) -> Iterator[Figure]:
    place, = peers.loopback_places(1)
    with new_node(directory / "node") as node, peers.server("redis", directory, place) as redis:
        costs = []
        for port, pid in (node.client_port, node.process.pid), (place.client_port, redis.pid):
            Connection(port, 120).call("ACL", "SETUSER", "application", "on", ">secret", "+@all")
            costs.append(cpu_us(pid, functools.partial(greet, port), CONNECTIONS))
        yield Figure("connecting and logging in", costs[0], "Redis", costs[1], ceiling=5)

        def after_writes(*command: Word) -> float:
            fill(node.client_port, "strings", keys // 4)
            wait_for_idle([node.process.pid])
            connection, before = Connection(node.client_port, 120), process_us(node.process.pid)
            assert not first_error(connection.exchange(encode(command), 1))
            return process_us(node.process.pid) - before
        pairs = [(after_writes("ACL", "SETUSER", f"user{i}", "on"),
                  after_writes("EVAL", "redis.call('SET', 'key', 1)", 0)) for i in range(ROUNDS)]
        yield Figure("ACL SETUSER after many writes", min(pair[0] for pair in pairs),
                     "a script", min(pair[1] for pair in pairs), ceiling=2)


def with_node(node: Node, *command: object) -> float:
    """The CPU time of a tool and of the node that it works with, until that is idle again."""
    wait_for_idle([node.process.pid])
    before = process_us(node.process.pid)
    tool_us = run_tool(*command)
    wait_for_idle([node.process.pid])
    return tool_us + process_us(node.process.pid) - before


def transfers_of(directory: pathlib.Path, shape: str, keys: int) -> Iterator[Figure]:
    place, = peers.loopback_places(1)
    settings = {"appendonly": "no", "enable-debug-command": "local"}
    with peers.server("redis", directory, place, settings) as redis:
        fill(place.client_port, shape, keys)
        save_us = cpu_us(redis.pid, place.client().save, keys)
        load = functools.partial(place.client().execute_command, "DEBUG", "RELOAD", "NOSAVE")
        load_us = cpu_us(redis.pid, load, keys)

    def loading(title: str, cost_us: float) -> Figure:
        return Figure(f"{title} of {shape}, for each key", cost_us / keys, "Redis's loading",
                      load_us, ceiling=8)

    with new_node(directory / "source") as node:
        url = f"redis://127.0.0.1:{node.client_port}"
        dump = directory / "dump.rdb"
        yield loading("import", with_node(node, BINARY, "import", dump, "--to", url))
        assert node.client().dbsize() == keys
        for tool in "export", "backup":
            cost_us = with_node(node, *node.command_to_ask(tool, "--to", directory / tool))
            yield Figure(f"{tool} of {shape}, for each key", cost_us / keys, "Redis's SAVE",
                         save_us)
    backup, = (directory / "backup").iterdir()
    yield loading("restore", run_tool(BINARY, "restore", "--from", backup, "--data-dir",
                                      directory / "restored"))
    with new_node(directory / "target") as node:
        yield loading("restore --to", with_node(
            node, BINARY, "restore", "--from", backup, "--work-dir", directory / "work", "--to",
            f"redis://127.0.0.1:{node.client_port}"))
        assert node.client().dbsize() == keys


def transfers(directory: pathlib.Path, keys: int) -> Iterator[Figure]:
    for number, shape in enumerate(SHAPES):
        yield from transfers_of(directory / str(number), shape, keys)


PARTS = {"grpc": grpc, "connections": connections, "transfers": transfers}


def sweep_interfaces(directory: pathlib.Path, parts: Sequence[str], keys: int) -> list[str]:
    """Prints the figures, and returns those that are over their ceilings."""
    misses = []
    for name in parts:
        (directory / name).mkdir()
        for figure in PARTS[name](directory / name, keys):
            print(figure, flush=True)
            misses += [str(figure)] if figure.is_over else []
    return misses

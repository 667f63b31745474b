"""What shards cost: more of them, commands across them, moves of slots, and idle ones.

Processor time is that of all nodes together. What is compared is measured in turn, and the median
of the rounds counts.
"""

import argparse
import binascii
import concurrent.futures
import contextlib
import functools
import itertools
import json
import pathlib
import random
import re
import selectors
import socket
import statistics
import sys
import tempfile
import threading
import time

from compare import machine, resident_mib
from probes import BATCH, MB, Connection, Probe, key_name, latency, write_keys
from servers import KEYS, ROOT, VALUE, processor_us, resp

from cluster import Cluster, Node, run, wait_until  # noqa: E402 (servers.py has set the path)

CLIENTS = 50
SLOTS = 16_384
MOVED_VALUE_BYTES = 1000
# The size at which a shard splits at the latest, and the default limit on a move's changed keys.
LARGEST_SHARD_BYTES = 64 << 30
CHANGES_BYTES_MAX = 512 << 20
# Nothing moves unless it is told to.
SETTINGS = {"SESHAT_SHARDS_BALANCE": "no", "SESHAT_SHARDS_MOVES_MAX": "16",
            "SESHAT_REDIS_MODE": "hybrid"}


@contextlib.contextmanager
def started(shards, leader=1, nodes=3, settings=None):
    """`leader` leads all shards, so that their number alone makes a difference."""
    environment = SETTINGS | (settings or {})
    with tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / "build") as directory, \
            Cluster(directory, nodes, shards=shards, environment=environment) as cluster:
        def leads_all():
            node = cluster.node(leader)
            others = [group["group_id"] for group in node.status()["groups"]
                      if group["leader"] != leader]
            for group in others:
                node.ask("leader", "transfer", "--group", group, "--to", leader)
            return not others
        if leader:
            wait_until(leads_all, 30, f"node {leader} leads all shards")
        yield cluster


def ask(node, *arguments):
    """Runs a command of `seshat`: when it began and when it had ended."""
    begun = time.monotonic()
    result = run(node.command_to_ask(*arguments), deadline_s=1800)
    if result.returncode != 0:
        sys.exit(result.stderr)
    return begun, time.monotonic()


def drive(cluster, node, pipeline, command, seconds):
    """Commands a second, and processor time of each. `command` makes one for a client's number.
    redis-benchmark cannot choose keys by their shard."""
    pids = [each.process.pid for each in cluster.nodes]
    with selectors.DefaultSelector() as selector:
        batches, owed = {}, {}
        for number in range(CLIENTS):
            client = socket.create_connection(("127.0.0.1", node.client_port))
            selector.register(client, selectors.EVENT_READ)
            batches[client] = itertools.cycle([b"".join(command(number) for _ in range(pipeline))
                                               for _ in range(KEYS // CLIENTS // pipeline)])

        def send(client):
            client.sendall(next(batches[client]))
            owed[client] = pipeline
        count, before, begun = 0, processor_us(pids), time.monotonic()
        for client in batches:
            send(client)
        while any(owed.values()):
            for ready, _ in selector.select():
                replies = ready.fileobj.recv(1 << 16)
                if not replies or b"-" in replies:
                    sys.exit(f"a command failed: {replies!r}")
                count += replies.count(b"\n")
                owed[ready.fileobj] -= replies.count(b"\n")
                if not owed[ready.fileobj] and time.monotonic() - begun < seconds:
                    send(ready.fileobj)
        found = count / (time.monotonic() - begun), (processor_us(pids) - before) / count
    for client in batches:
        client.close()
    return found


def in_turn(arguments, cases):
    """A row for each of {name: arguments of drive}, with its ratio to the first."""
    rounds = [[drive(*case, arguments.seconds) for case in cases.values()]
              for _ in range(arguments.rounds)]
    return {name: {"a second": statistics.median(each[i][0] for each in rounds),
                   "processor us": statistics.median(each[i][1] for each in rounds),
                   "ratio": statistics.median(each[i][1] / each[0][1] for each in rounds)}
            for i, name in enumerate(cases)}


def set_anywhere(_client):
    return resp(b"SET", b"key:%012d" % random.randrange(KEYS), VALUE)


def set_in_own_slot(client):
    return resp(b"SET", b"{%02d}%012d" % (client, random.randrange(KEYS // CLIENTS)), VALUE)


def measure_count(arguments):
    """SET, 50 clients, pipeline of 16. Target: a ratio of at most 1.15."""
    found = {}
    with contextlib.ExitStack() as stack:
        clusters = {count: stack.enter_context(started(count)) for count in arguments.counts}
        for keys, command in (("random keys", set_anywhere), ("a slot a client", set_in_own_slot)):
            found |= in_turn(arguments, {f"{count} shards, {keys}": (each, each.node(1), 16, command)
                                         for count, each in clusters.items()})
    return found


def measure_forward(arguments):
    """SET, 50 clients, 4 shards. Target: a ratio of at most 1.6."""
    found = {}
    with started(4) as cluster:
        for pipeline in (1, 16):
            found |= in_turn(arguments, {
                f"led {where}, pipeline {pipeline}": (cluster, cluster.node(node), pipeline, set_anywhere)
                for where, node in (("here", 1), ("elsewhere", 2))})
    return found


def measure_mset(arguments):
    """50 clients, 4 shards. Target: a ratio of at most 4."""
    with started(4) as cluster:
        node = cluster.node(1)
        keys = [b"key:%012d" % number for number in range(KEYS)]
        ranges = [tuple(map(int, shard["slots"].split("-"))) for shard in node.shards()]
        by_shard = [[key for key in keys if first <= binascii.crc_hqx(key, 0) % SLOTS <= last]
                    for first, last in ranges]

        def mset(_client):
            return resp(b"MSET", *(word for own in by_shard for word in (random.choice(own), VALUE)))
        return in_turn(arguments, {"SET": (cluster, node, 1, set_anywhere),
                                   "MSET on 4 shards": (cluster, node, 1, mset)})


def quiet_window(seconds):
    begun = time.monotonic()
    time.sleep(seconds)
    return begun, time.monotonic()


def fill_second_shard(cluster: Cluster, keys: int) -> None:
    """Shard 1 is on every node, so all slots go to shard 2 first."""
    ask(cluster.node(1), "shard", "split", 1, "--slots", f"0-{SLOTS - 1}")
    leader = cluster.node(cluster.wait_shards(1)[0]["leader"])
    write_keys(leader.client_port, range(keys), MOVED_VALUE_BYTES, seed=1)


def wait_idle(cluster: Cluster) -> None:
    """Until the compactions of what was written have ended."""
    def is_idle() -> bool:
        pids = [node.process.pid for node in cluster.nodes]
        before = processor_us(pids)
        quiet_window(1)
        return processor_us(pids) - before < 150_000
    wait_until(is_idle, 120, "idle nodes")


def split_second_shard(cluster: Cluster, keys: int, seconds: float,
                       pause_s: float) -> dict[str, dict[str, float]]:
    node = cluster.node(cluster.wait_shards(1)[0]["leader"])
    pids = [each.process.pid for each in cluster.nodes]
    probes = {kind: Probe(kind, [node.client_port], keys, MOVED_VALUE_BYTES, pause_s)
              for kind in ("write", "read")}
    at_rest = quiet_window(2 * seconds)
    with concurrent.futures.ThreadPoolExecutor() as pool, node.client() as client:
        used = processor_us(pids)
        move = pool.submit(ask, node, "shard", "split", 2)
        while not move.done() and len(client.execute_command("CLUSTER", "SLOTS")) == 1:
            time.sleep(0.05)
        handed_over = time.monotonic(), processor_us(pids)
        begun, ended = move.result()
        ends = {"until the hand-over": handed_over, "until the end": (ended, processor_us(pids))}
    times = {kind: probe.finish() for kind, probe in probes.items()}
    source, target = cluster.wait_shards(2)
    if set(source["replicas"]) & set(target["replicas"]):
        sys.exit("the two shards share a node")
    moved_mb = keys * MOVED_VALUE_BYTES / 2 / MB
    found = {}
    for name, (end, used_by_then) in ends.items():
        found[name] = {"s": end - begun, "MB/s": moved_mb / (end - begun),
                       "processor ms/MB": (used_by_then - used) / 1000 / moved_mb}
        for kind, each in times.items():
            before, meanwhile = latency(each, [at_rest]), latency(each, [(begun, end)])
            found[name] |= {f"{kind} p99 ms at rest": before["p99_ms"],
                            f"{kind} p99 ms": meanwhile["p99_ms"],
                            f"{kind} p99 ratio": meanwhile["p99_ms"] / before["p99_ms"],
                            f"{kind} max ms": meanwhile["max_ms"]}
    return found


def measure_move(arguments):
    """A shard on three of six nodes splits, and half of it goes to the other three. The move ends
    when the source has removed those keys. Target: 80 MB/s, and p99 ratios of at most 3."""
    keys = arguments.bytes // MOVED_VALUE_BYTES
    with started(1, leader=None, nodes=6) as cluster:
        fill_second_shard(cluster, keys)
        wait_idle(cluster)
        return split_second_shard(cluster, keys, arguments.seconds, arguments.pause_ms / 1000)


def try_to_set(port: int, rows: list[tuple[bytes, bytes]]) -> bool:
    """False if a write fails, as it may during an election."""
    try:
        with contextlib.closing(Connection(port)) as connection:
            connection.set_all(rows)
    except RuntimeError:
        return False
    return True


def overwrite(port: int, keys: int, rate: float,
              stop: threading.Event) -> tuple[int, dict[int, bytes]]:
    """Sets up to `rate` random keys a second, in pipelines. Returns how many, and how the value of
    each key begins."""
    count, tags = 0, {}
    rest = random.randbytes(MOVED_VALUE_BYTES - 8)
    begun = time.monotonic()
    while not stop.wait(begun + count / rate - time.monotonic()):
        batch = {random.randrange(keys): random.randbytes(8) for _ in range(BATCH)}
        rows = [(key_name(number), tag + rest) for number, tag in batch.items()]
        wait_until(functools.partial(try_to_set, port, rows), 60, "a shard that takes writes")
        count += len(batch)
        tags |= batch
    return count, tags


def check_values(node: Node, keys: int, tags: dict[int, bytes]) -> None:
    with node.client() as client:
        if client.dbsize() != keys:
            sys.exit(f"the cluster has {client.dbsize()} keys instead of {keys}")
        numbers = list(tags)
        for first in range(0, len(numbers), BATCH):
            batch = numbers[first:first + BATCH]
            for number, value in zip(batch, client.mget(map(key_name, batch))):
                if value[:8] != tags[number]:
                    sys.exit(f"{key_name(number)!r} has lost its last write")


def bytes_sent(sender: Node, receiver: int) -> float:
    pattern = rf'^\w*transport_bytes_sent_total{{.*peer\w*="{receiver}".*}} (\S+)'
    return sum(map(float, re.findall(pattern, sender.metrics(), re.MULTILINE)))


def split_under_load(size: int, rate: float, kills_leader: bool) -> dict[str, float]:
    keys = size // MOVED_VALUE_BYTES
    limit = max(1 << 20, CHANGES_BYTES_MAX * size // LARGEST_SHARD_BYTES)
    # Six nodes with the default cache would exhaust the machine, and a large shard fits in none.
    settings = {"SESHAT_SHARDS_MOVE_CHANGES_BYTES_MAX": f"{limit >> 10}KiB",
                "SESHAT_STORAGE_ROW_CACHE_BYTES": "256MiB"}
    with started(1, leader=None, nodes=6, settings=settings) as cluster:
        fill_second_shard(cluster, keys)
        wait_idle(cluster)
        leader, *followers = cluster.replicas_of("key")
        founder = next(node for node in cluster.nodes if node not in (leader, *followers))
        stop = threading.Event()
        sent = -sum(bytes_sent(node, founder.id) for node in (leader, *followers))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(overwrite, followers[0].client_port, keys, rate, stop)
            try:
                begun = time.monotonic()
                split = pool.submit(ask, founder, "shard", "split", 2)
                if kills_leader:
                    wait_until(lambda: bytes_sent(leader, founder.id) > size / 4, 600, "half is sent")
                    sent += bytes_sent(leader, founder.id)
                    leader.kill()
                    leader.start()
                while not split.done() and sum(each["slot_count"] > 0 for each in founder.shards()) < 2:
                    time.sleep(0.1)
                seconds = time.monotonic() - begun
            finally:
                stop.set()
            sent += sum(bytes_sent(node, founder.id) for node in (leader, *followers))
            split.result()
            writes, tags = writer.result()
        check_values(followers[0], keys, tags)
        logs = "".join(node.log_path.read_text() for node in cluster.nodes)
        locked_ms = max(map(float, re.findall(r"shard 3; their slots were locked for (\d+)", logs)))
        return {"s until the hand-over": seconds, "writes a second": writes / seconds,
                "limit MiB": limit / 2**20, "attempts": logs.count("copying slots 8192-"),
                "overflows": logs.count("too many keys have changed"),
                "MB that move": size / 2 / MB, "MB sent to one founder": sent / MB,
                "ms locked": locked_ms}


def measure_large_split(arguments: argparse.Namespace) -> dict[str, dict[str, float]]:
    """A shard splits under write load, with the limit on changed keys lowered in proportion to the
    largest shard. Target: it finishes, and a leader change does not make it send the keys again."""
    return {name: split_under_load(arguments.large_bytes, arguments.large_writes, kills_leader)
            for name, kills_leader in (("one leader", False), ("leader killed halfway", True))}


def measure_idle(arguments):
    """Each node has all shards. Target: under 2% of a core with 200."""
    found = {}
    for count in (1, arguments.idle_shards):
        with started(count, leader=None) as cluster:
            leaders = [shard["leader"] for shard in cluster.node(1).shards()]
            quiet_window(3 * arguments.seconds)
            before = {node: processor_us([node.process.pid]) for node in cluster.nodes}
            begun, ended = quiet_window(5 * arguments.seconds)
            for node, used in before.items():
                found[f"{count} shards, node {node.id}"] = {
                    "leads": leaders.count(node.id),
                    "% of a core": (processor_us([node.process.pid]) - used) / (ended - begun) / 1e4,
                    "resident MiB": resident_mib(node.process.pid)}
    return found


def measure_hand_over(arguments):
    """The longest SET of one client while half of the slots move. Target: under 100 ms."""
    keys = 10_000
    with started(2) as cluster:
        node = cluster.node(1)
        write_keys(node.client_port, range(keys), len(VALUE), seed=1)
        probes = {each.id: Probe("write", [each.client_port], keys, len(VALUE))
                  for each in cluster.nodes[:2]}
        before = quiet_window(arguments.seconds)
        moves = [ask(node, "shard", "move", source, "--slots", "1-8191", "--to-shard", target)
                 for source, target in [(1, 2), (2, 1)] * arguments.rounds]
        found = {}
        for through, probe in probes.items():
            times = probe.finish()
            longest = [latency(times, [move])["max_ms"] for move in moves]
            found[f"through node {through}"] = {
                "ms without a move": latency(times, [before])["max_ms"],
                "median of the moves": statistics.median(longest), "worst move": max(longest)}
    return found


def measure_backup(arguments: argparse.Namespace) -> dict[str, dict[str, float]]:
    """The longest request of a client during `seshat backup` of 64 shards. Target: under 100 ms."""
    keys = 10_000
    with started(64) as cluster:
        node = cluster.node(1)
        write_keys(node.client_port, range(keys), len(VALUE), seed=1)
        probes = {f"{kind} through node {each.id}": Probe(kind, [each.client_port], keys, len(VALUE))
                  for kind, each in (("write", node), ("read", cluster.node(2)))}
        before = quiet_window(arguments.seconds)
        backups = [ask(node, "backup", "--to", cluster.directory / f"backup-{number}")
                   for number in range(arguments.rounds)]
        found = {}
        for client, probe in probes.items():
            times = probe.finish()
            longest = [latency(times, [backup])["max_ms"] for backup in backups]
            found[client] = {"ms without a backup": latency(times, [before])["max_ms"],
                             "median of the backups": statistics.median(longest),
                             "worst backup": max(longest)}
    return found


PARTS = {"count": measure_count, "forward": measure_forward, "mset": measure_mset,
         "move": measure_move, "large-split": measure_large_split, "idle": measure_idle,
         "hand-over": measure_hand_over, "backup": measure_backup}


def print_table(part, rows):
    columns = [part, *next(iter(rows.values()))]
    print(f"\n{' '.join(PARTS[part].__doc__.split())}\n")
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|")
    for name, row in rows.items():
        figures = (f"{each:,.0f}" if each >= 100 else f"{each:.3g}" for each in row.values())
        print(f"| {name} | {' | '.join(figures)} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS),
                        help="others stay as they were found last")
    parser.add_argument("--rounds", type=int, default=3, help="of each case")
    parser.add_argument("--seconds", type=float, default=2, help="of a case in a round")
    parser.add_argument("--counts", type=int, nargs="+", default=[1, 4, 16, 64], help="of shards")
    parser.add_argument("--bytes", type=int, default=2000 * MB, help="of the shard that splits")
    parser.add_argument("--large-bytes", type=int, default=3 << 30,
                        help="of the shard that splits under load")
    parser.add_argument("--large-writes", type=float, default=1000,
                        help="a second during that split; inf: as many as it takes")
    parser.add_argument("--pause-ms", type=float, default=2,
                        help="of each client between requests during the split; with 0, the two "
                             "clients keep more than a core busy")
    parser.add_argument("--idle-shards", type=int, default=200, help="on each node")
    parser.add_argument("--json", type=pathlib.Path, default=ROOT / "build/bench-shards.json")
    arguments = parser.parse_args()
    found = json.loads(arguments.json.read_text()) if arguments.json.exists() else {}
    print(machine())
    for part in arguments.parts:
        found[part] = PARTS[part](arguments)
        print_table(part, found[part])
        arguments.json.write_text(json.dumps(found, indent=1) + "\n")


if __name__ == "__main__":
    main()

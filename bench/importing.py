"""What `seshat import` costs, and whether it follows a large source through failures.

    scripts/build release && /usr/bin/python3 bench/importing.py [speed] [follow] [cutover]

speed:  an RDB file of strings into one shard on three nodes, relative to the same keys as pipelined
        SETs from `redis-cli --pipe`. Each run has a new cluster, and the two take turns.
follow: a Redis 8 with keys of all types and a large hash, under writes, into four shards. The
        importer and a leader are each killed once. Then Redis 8 and Valkey 9 load an export.
        Exits with 1 if --verify is wrong, or if either has other content than the source.
cutover: a Redis 8 with small strings that all have TTLs, into four shards. Measures
        from the source's last write to the target's first. Exits with 1 if a sampled TTL differs,
        or if expired keys stay. --case adds a filter or a stream that needs repair, or has
        keys expire in a source that is not paused.
"""

import argparse
import contextlib
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/process"))

from cluster import BINARY, Cluster, Node, wait_until  # noqa: E402
from real_redis import REDIS_8, VALKEY_9, RealRedis, program  # noqa: E402

PARTS = ["speed", "follow", "cutover"]
# Flags of the import, and commands for the source while it is followed.
CASES: dict[str, tuple[list[str], list[str]]] = {
    "plain": ([], []),
    "match": (["--match", "[^o]*"], ["SET out v"]),
    "skip": (["--skip-unsupported"], ["ARSET out 0 v"]),
    "streams": ([], ["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >",
                     "XDEL s 1", "XDELEX s DELREF IDS 1 1"]),
    "unpaused": ([], []),
}
VALUE = b"v" * 64
WITH_DEBUG = ("--enable-debug-command", "local")
FILL = """
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
  local key, kind = 'key:' .. i, i % 10
  if kind == 0 then redis.call('RPUSH', key, i, 'a', 'b')
  elseif kind == 1 then redis.call('SADD', key, i, 'a', 'b')
  elseif kind == 2 then redis.call('ZADD', key, i / 7, 'a', 1, 'b')
  elseif kind == 3 then redis.call('HSET', key, 'f', i, 'g', ARGV[3])
  elseif i % 100 == 4 then
    redis.call('XADD', key, '*', 'f', i)
    redis.call('XGROUP', 'CREATE', key, 'g', 0)
    redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', key, '>')
  elseif kind == 5 then redis.call('SET', key, ARGV[3], 'EX', 86400)
  else redis.call('SET', key, ARGV[3]) end
end
"""
FILL_HASH = """
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
  redis.call('HSET', 'large', i, string.rep(redis.sha1hex(i), 25))
end
"""
FILL_WITH_TTLS = """
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do redis.call('SET', i, 'v', 'EX', 86400) end
"""
# Each write gives another result if it is lost or applied twice.
WRITE = """
local n = redis.call('INCR', 'writes')
redis.call('RPUSH', 'key:' .. n % 1000 * 10, n)
redis.call('HINCRBY', 'large', 'counter:' .. n % 1000, 1)
redis.call('SET', 'brief:' .. n, n, 'PX', 1000)
"""


def import_command(source: str, node: Node, *flags: str) -> list[str]:
    return [BINARY, "import", source, "--to", f"redis://127.0.0.1:{node.client_port}", *flags]


def peak_mib(process: "subprocess.Popen[bytes]") -> float:
    """0 once it has ended."""
    lines = pathlib.Path(f"/proc/{process.pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) / 1024 for line in lines if line.startswith("VmHWM")), 0)


def timed(command: list[str], source: pathlib.Path) -> tuple[float, float]:
    """Seconds and peak memory."""
    start, peak = time.monotonic(), 0.0
    with source.open() as stdin, subprocess.Popen(command, stdin=stdin, stderr=subprocess.DEVNULL,
                                                  stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            peak = max(peak, peak_mib(process))
            time.sleep(0.02)
    assert process.returncode == 0, command
    return time.monotonic() - start, peak


def measure_speed(folder: pathlib.Path, keys: int, pairs: int) -> None:
    sets = folder / "sets"
    with sets.open("wb") as file:
        for i in range(keys):
            file.write(b"*3\r\n$3\r\nSET\r\n$14\r\nkey:%010d\r\n$64\r\n%s\r\n" % (i, VALUE))
    pipe = [program(REDIS_8, "redis-cli"), "--pipe", "-p"]
    with RealRedis(REDIS_8, folder) as source:
        timed([*pipe, str(source.port)], sets)
        source.client().save()
    runs: tuple[list[tuple[float, float]], list[tuple[float, float]]] = ([], [])
    for turn in range(2 * pairs):
        imports = turn % 4 in (1, 2)  # each comes first as often as the other
        with tempfile.TemporaryDirectory() as data, Cluster(data) as cluster:
            leader = cluster.leader()
            runs[imports].append(timed(import_command(str(folder / "dump.rdb"), leader) if imports
                                       else [*pipe, str(leader.client_port)], sets))
            assert leader.client().dbsize() == keys
    ratios = [piped[0] / imported[0] for piped, imported in zip(*runs, strict=True)]
    rate = keys / statistics.median(seconds for seconds, _ in runs[1])
    print(f"import: {rate:,.0f} keys per second, {statistics.median(ratios):.2f} times the rate of "
          f"pipelined SETs ({min(ratios):.2f} to {max(ratios):.2f}), "
          f"in {max(peak for _, peak in runs[1]):.0f} MiB", flush=True)


@contextlib.contextmanager
def running(command: list[str], quiet: bool = False) -> Iterator["subprocess.Popen[bytes]"]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL if quiet else None) as process:
        try:
            yield process
        finally:
            process.kill()


def await_follower(source: RealRedis, follower: "subprocess.Popen[bytes]") -> None:
    client = source.client()
    client.publish("mark", "")

    def has_caught_up() -> bool:
        assert follower.poll() is None, "the importer has stopped"
        return bool(client.wait(1, 1000))
    wait_until(has_caught_up, 3600, "the importer catches up")


def digest_of(server: RealRedis) -> bytes:
    client = server.client()
    for _ in client.scan_iter("brief:*", count=10_000):  # SCAN deletes those that have expired
        pass
    return bytes(client.execute_command("DEBUG", "DIGEST"))


def check_export(node: Node, source: RealRedis, folder: pathlib.Path) -> None:
    folder.mkdir()
    start = time.monotonic()
    subprocess.run(node.command_to_ask("export", "--to", folder / "dump.rdb"), check=True)
    print(f"the export took {time.monotonic() - start:.0f} s", flush=True)
    expected = digest_of(source)
    for release in REDIS_8, VALKEY_9:
        with RealRedis(release, folder, *WITH_DEBUG, start_timeout_s=3600) as loaded:
            assert digest_of(loaded) == expected, f"{release} has other content than the source"
        print(f"{release} loads it with the content of the source", flush=True)


def follow_at_size(folder: pathlib.Path, keys: int, hash_mb: int) -> None:
    with RealRedis(REDIS_8, folder / "source", *WITH_DEBUG, "--repl-backlog-size", "256mb",
                   "--repl-diskless-sync-delay", 0) as source, Cluster(folder, shards=4) as cluster:
        for script, count in [(FILL, keys), (FILL_HASH, hash_mb * 1000)]:
            for first in range(0, count, 50_000):
                source.client().eval(script, 0, first, min(first + 50_000, count), VALUE)
        leader = cluster.leader()
        other = cluster.others(leader)[0]
        start = time.monotonic()
        with running([program(REDIS_8, "redis-cli"), "-p", str(source.port), "-r", "-1", "-i",
                      "0.002", "EVAL", WRITE, "0"], quiet=True):
            with running(import_command(source.url, leader, "--follow")) as follower:
                wait_until(lambda: other.client().dbsize() > keys // 3, 3600, "a third is copied")
                leader.kill()
                leader.start()
                await_follower(source, follower)
                print(f"the copy took {time.monotonic() - start:.0f} s, "
                      f"in {peak_mib(follower):.0f} MiB", flush=True)
            with running(import_command(source.url, other, "--follow")) as follower:
                await_follower(source, follower)
        for mode in ["--cutover", "--verify"]:
            start = time.monotonic()
            subprocess.run(import_command(source.url, other, mode), check=True)
            print(f"{mode} took {time.monotonic() - start:.0f} s", flush=True)
        check_export(other, source, folder / "export")
        other.client().hset("large", "7", "planted")
        planted = subprocess.run(import_command(source.url, other, "--verify"), check=False,
                                 stdout=subprocess.PIPE, text=True)
        assert planted.stdout == 'key "large" has another value in the target\n', planted.stdout


def cut_over_under_writes(source: RealRedis, command: list[str]) -> float:
    """When the source last acknowledged a write."""
    writer = source.client().connection_pool.get_connection("SET")
    written_at = time.monotonic()
    with running([*command, "--pause-source"]) as cutover:
        writer.send_command("INCR", "writes")
        while cutover.poll() is None:
            if writer.can_read(0.01):
                writer.read_response()
                written_at = time.monotonic()
                time.sleep(0.005)
                writer.send_command("INCR", "writes")
        assert cutover.returncode == 0, "the cutover has failed"
    return written_at


def measure_cutover(folder: pathlib.Path, keys: int, nodes: int, case: str) -> None:
    flags, lines = CASES[case]
    with (RealRedis(REDIS_8, folder / "source", "--repl-diskless-sync-delay", 0) as source,
          Cluster(folder, count=nodes, shards=4) as cluster):
        old, new = source.client(), cluster.nodes[0].client()
        for first in range(0, keys, 50_000):
            old.eval(FILL_WITH_TTLS, 0, first, min(first + 50_000, keys))
        with running(import_command(source.url, cluster.nodes[0], "--follow", *flags)) as follower:
            wait_until(lambda: old.info()["connected_slaves"], 60, "the importer connects")
            await_follower(source, follower)
            for line in lines:
                old.execute_command(*line.split())
            for i in range(1000):
                old.set(f"brief:{i}", "v", px=3 * i + 1)
            old.ping()  # or the cutover would wait for this writer
            start = time.monotonic()
            cutover = import_command(source.url, cluster.nodes[0], "--cutover", *flags)
            if case == "unpaused":
                # Reading a key expires it. Redis's own sampling finds few among millions.
                with running(cutover) as process:
                    while process.poll() is None:
                        old.exists(*(f"brief:{i}" for i in range(1000)))
                    assert process.returncode == 0, "the cutover has failed"
            else:
                start = cut_over_under_writes(source, cutover)
            new.set("first", "v")
            print(f"writes stopped for {time.monotonic() - start:.2f} s at the cutover of "
                  f"{keys:,} keys with TTLs ({case})", flush=True)
        for key in range(0, keys, max(keys // 1000, 1)):
            times = [client.execute_command("PEXPIRETIME", key) for client in (old, new)]
            assert times[0] == times[1], f"key {key} expires at {times[1]}, not {times[0]}"
        new.delete("first", "writes", "s")
        wait_until(lambda: new.dbsize() == keys, 60, "the target deletes expired keys")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", default=PARTS)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--hash-mb", type=int, default=100)
    parser.add_argument("--nodes", type=int, default=3, help="of the target, for cutover")
    parser.add_argument("--case", choices=CASES, default="plain", help="for cutover")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part: {unknown.pop()}")
    with tempfile.TemporaryDirectory() as folder:
        if "speed" in options.parts:
            measure_speed(pathlib.Path(folder), options.keys, options.pairs)
        if "follow" in options.parts:
            follow_at_size(pathlib.Path(folder), options.keys, options.hash_mb)
        if "cutover" in options.parts:
            measure_cutover(pathlib.Path(folder, "cutover"), options.keys, options.nodes,
                            options.case)


if __name__ == "__main__":
    main()

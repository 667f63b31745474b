"""The parts of cloud.py that wait for commits. Three nodes are compared with one Redis."""

import time
from collections.abc import Callable
from functools import partial
from typing import Any

from cloud_run import Command, Run, median_ms, rate, repeating, send
from probes import write_keys
from programs import BENCH, jobs_a_second
from servers import KEYS, processor_us, wait_for_idle

RATE_LIMITER = ("local n = redis.call('INCR', KEYS[1]) "
                "if n == 1 then redis.call('PEXPIRE', KEYS[1], 600000) end return n")
# A pipeline repeats one of these 50 times, with # replaced by the number of the repetition.
PIPELINES = ["SET a# v, SET b# v", "SET a# v, GET b#", "SET a# v, MGET a# b#",
             "HSET h# f v, HGETALL h#", "ZADD z# 1 m, ZRANGE z# 0 9",
             "XADD s * f #, XREAD COUNT 1 STREAMS s 0", "SET a# v, PUBLISH c #",
             "MULTI, SET a# v, PUBLISH c #, EXEC", "EVAL limiter 1 n#, GET a#"]
DELETIONS: dict[str, Command] = {
    "UNLINK": ("UNLINK", "large"), "DEL": ("DEL", "large"), "expiry": ("PEXPIRE", "large", 1),
    "overwrite": ("SET", "large", "v"), "FLUSHDB ASYNC": ("FLUSHDB", "ASYNC")}
# How long writes are watched after the reply to a deletion, which continues in the background.
AFTER_DELETION_S = 3


def process_ids(cluster: Any) -> list[int]:
    return [node.process.pid for node in cluster.nodes]


def log_entries(node: Any) -> int:
    """Of all shards. Each of three nodes has a replica of every shard."""
    wait_for_idle([node.process.pid])  # the status lags a little
    return sum(group["commit"] for group in node.status()["groups"]
               if group["name"] != "system")


def pipelines(run: Run) -> None:
    with run.seshat() as cluster, run.peer("redis") as (redis, _):
        leader = cluster.leader()
        clients = [server.client() for server in (leader, cluster.others(leader)[0], redis)]
        set_ms = median_ms(clients[0], ([("SET", i, "v")] for i in range(run.scaled(200))))
        for case in filter(run.wants, PIPELINES):
            commands = [[RATE_LIMITER if word == "limiter" else word for word in command.split()]
                        for i in range(50) for command in case.replace("#", str(i)).split(",")]
            near, far, theirs = run.medians(
                *(partial(median_ms, client, [commands] * 3) for client in clients))
            run.report(f"50 x ({case})",
                       f"leader {near:.1f} ms, follower {far:.1f}, Redis {theirs:.1f}",
                       max(near, far) / set_ms, f"SETs of {set_ms:.1f} ms",
                       most=4 if run.options.shards == 1 else 6)


def scripts(run: Run) -> None:
    requests = run.scaled(20_000)
    plain = ("SET", "k:__rand_int__", "v")
    script = ("EVAL", RATE_LIMITER, 1, "n:__rand_int__")
    with run.seshat() as cluster, run.peer("redis") as (redis, _):
        leader = cluster.leader()
        for case, keys in ("script, random key", KEYS), ("script, same key", 1):
            if not run.wants(case):
                continue
            before = log_entries(leader)
            rate(leader, requests, keys, script)
            per_entry = requests / (log_entries(leader) - before)
            ours, our_sets, theirs, their_sets = run.medians(
                *(partial(rate, server, requests, keys, command)
                  for server in (leader, redis) for command in (script, plain)))
            run.report(case, f"{ours:,.0f}/s, SET {our_sets:,.0f}; Redis {theirs:,.0f} and "
                       f"{their_sets:,.0f}; {per_entry:.0f} scripts per log entry",
                       ours / our_sets, "of SET", least=0.8)


def library(name: str, functions: int) -> str:
    return f"#!lua name={name}\n" + "".join(
        f"redis.register_function('{name}_{i}', function(KEYS) {RATE_LIMITER} end)\n"
        for i in range(functions))


def functions(run: Run) -> None:
    calls = run.scaled(1000)
    with run.seshat() as cluster:
        leader = cluster.leader()

        def cpu_us(unused: int) -> float:
            texts = [library("used", 1), *(library(f"unused{i}", 300) for i in range(unused))]
            send(leader.client(),
                 [("FUNCTION", "FLUSH"), *(("FUNCTION", "LOAD", text) for text in texts),
                  ("FCALL", "used_0", 1, "n")])
            wait_for_idle(process_ids(cluster))
            before = processor_us(process_ids(cluster))
            rate(leader, calls, 1, ("FCALL", "used_0", 1, "n"), clients=1)
            return float(processor_us(process_ids(cluster)) - before) / calls

        alone, beside = run.medians(partial(cpu_us, 0), partial(cpu_us, 10))
        run.report("FCALL beside ten libraries", f"{beside:.0f} us of CPU time, alone {alone:.0f}",
                   beside / alone, "of alone", most=1.1)


def bullmq(run: Run) -> None:
    def jobs_rate(server: Any, jobs: int, concurrency: int) -> float:
        server.client().flushall()
        return jobs_a_second("node", BENCH / "queue_bullmq.js", server.client_port, server.host,
                             jobs, concurrency)

    def measure(case: str, leader: Any, jobs: int, concurrency: int, least: float) -> None:
        before = log_entries(leader)
        ours, theirs = run.medians(
            *(partial(jobs_rate, server, jobs, concurrency) for server in (leader, redis)))
        entries = (log_entries(leader) - before) / (jobs * run.options.rounds)
        run.report(f"{case}, concurrency {concurrency}",
                   f"{ours:,.0f} jobs/s, Redis {theirs:,.0f}; {entries:.2f} log entries per job",
                   ours / theirs, "of Redis", least=least)

    with run.peer("redis") as (redis, _):
        for case, shards, goal in ("BullMQ, 1 shard", 1, 0.7), ("BullMQ, 8 shards", 8, 0.35):
            if run.wants(case):
                with run.seshat(shards=shards) as cluster:
                    measure(case, cluster.leader(), run.scaled(3000), 20, goal)
                    measure(case, cluster.leader(), run.scaled(200), 1, 0)


def longest_write_ms(server: Any, pids: list[int], fill: Callable[[Any], None],
                     deletion: Command) -> float:
    client, writer = server.client(), server.client()
    client.delete("large")
    # Flushing the only database with keys would be a cheaper, special case.
    send(client, [("SET", "kept", "v"), ("MOVE", "kept", 1)])
    fill(server)
    wait_for_idle(pids)
    times = []
    with repeating(lambda: times.append(median_ms(writer, [[("SET", "{large}:small", "v")]]))):
        send(client, [deletion])
        time.sleep(AFTER_DELETION_S)
    return max(times)


def deletions(run: Run) -> None:
    members, keys = range(run.scaled(2_000_000)), range(run.scaled(1_000_000))

    def add_members(server: Any) -> None:
        client = server.client()
        for first in members[::5000]:
            client.zadd("large", {f"{i:064}": i for i in members[first:first + 5000]})

    def add_keys(server: Any) -> None:
        write_keys(server.client_port, keys, 1, seed=1, host=server.host, uses_mset=True)

    with run.seshat() as cluster, run.peer("redis") as (redis, pid):
        for case in filter(run.wants, DELETIONS):
            fill, size = ((add_members, f"{len(members):,} members") if "large" in DELETIONS[case]
                          else (add_keys, f"{len(keys):,} keys"))
            ours, theirs = (
                longest_write_ms(server, [pid, *process_ids(cluster)], fill, DELETIONS[case])
                for server in (cluster.leader(), redis))
            run.report(f"longest write during {case} of {size}", f"Redis {theirs:.0f} ms",
                       ours, "ms", most=100)

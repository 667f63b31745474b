"""Large elements in shards of which the coordinator has no replica, so that their rows travel.

$SESHAT_RANDOM_STEPS is the length of the comparison with Redis, and $SESHAT_RANDOM_SEED its seed.
"""

import concurrent.futures
import contextlib
import hashlib
import os
import random

import pytest

from cluster import Cluster, slot_of
from real_redis import REDIS_7_4, RealRedis
from resp_connection import Connection, ErrorReply

ELEMENT_BYTES = 128 << 10
STEPS = int(os.environ.get("SESHAT_RANDOM_STEPS", "100"))
SEED = int(os.environ.get("SESHAT_RANDOM_SEED", "1"))

# By the type of their keys. k: a key, e: an element, E: many, P: many pairs of elements, S: many
# with scores, i: an index, n: a count, o: an offset in bytes, d: a new stream id.
COMMANDS = {
    "string": "SET k e, MSET k e k e k e, MSETNX k e k e, MGET k k k, APPEND k e, SETRANGE k o e, "
              "GETRANGE k o o, GETDEL k, GETSET k e, STRLEN k, BITOP XOR k k k, BITCOUNT k",
    "list": "RPUSH k E, LPUSH k E, LPOP k n, LRANGE k i i, LINDEX k i, LSET k i e, LREM k i e, "
            "LINSERT k BEFORE e e, LTRIM k n -2, LMOVE k k LEFT RIGHT, LPOS k e, "
            "LMPOP 2 k k RIGHT COUNT n, SORT k BY nosort STORE k",
    "hash": "HSET k P, HSET k n e, HDEL k e e n, HMGET k e e n, HGETALL k, HLEN k, HSETNX k e e, "
            "HEXPIRE k 100000 FIELDS 2 e e, HPERSIST k FIELDS 2 e e",
    "set": "SADD k E, SREM k e e, SMOVE k k e, SMISMEMBER k e e, SUNIONSTORE k k k, "
           "SINTERSTORE k k k, SDIFFSTORE k k k, SINTERCARD 2 k k, SDIFF k k, SUNION k k",
    "zset": "ZADD k S, ZINCRBY k i e, ZREM k e e, ZRANK k e, ZRANGE k i i WITHSCORES, "
            "ZRANGESTORE k k i i, ZUNIONSTORE k 2 k k AGGREGATE MAX, ZINTER 2 k k, ZDIFF 2 k k, "
            "ZMPOP 2 k k MIN COUNT n, ZREMRANGEBYRANK k n n",
    "stream": "XADD k d P, XADD k d e e, XRANGE k - + COUNT n, XREVRANGE k + - COUNT n, XLEN k, "
              "XTRIM k MAXLEN n, XREAD COUNT n STREAMS k k 0 0",
}
ON_ANY_KEY = "RENAME k k, RENAMENX k k, COPY k k REPLACE, DEL k k, EXISTS k k k, MOVE k 1"
READ_ALL = {"string": "GET k", "list": "LRANGE k 0 -1", "hash": "HGETALL k", "set": "SMEMBERS k",
            "zset": "ZRANGE k 0 -1 WITHSCORES", "stream": "XRANGE k - +"}
# It declares no key, so it finds its shards while it runs.
SCRIPT = "return redis.pcall(unpack(ARGV))"


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("large"), count=5, shards=6,
                 environment={"SESHAT_LIMITS_VALUE_BYTES_MAX": "50mb"}) as cluster:
        yield cluster


@pytest.fixture
def connections(running):
    """One to each node, the coordinator's first."""
    coordinator = running.leader()
    with contextlib.ExitStack() as stack:
        opened = [stack.enter_context(contextlib.closing(Connection(node.client_port, 120)))
                  for node in [coordinator, *running.others(coordinator)]]
        assert opened[0].call("FLUSHALL") == b"OK"
        yield opened


@pytest.fixture
def tags(running):
    """Hash tags of three shards. The coordinator lacks the first, and has the last."""
    coordinator = running.leader()
    slots = {f"{{{i}}}": slot_of(i) for i in range(200)}
    shards = sorted((each for each in coordinator.shards() if each["slot_count"]),
                    key=lambda each: coordinator.id in each["replicas"])
    assert coordinator.id not in shards[0]["replicas"]

    def tag_of(shard):
        ranges = [part.split("-") for part in shard["slots"].split(",")]
        return next(tag for tag, slot in slots.items()
                    if any(int(ends[0]) <= slot <= int(ends[-1]) for ends in ranges))
    return [tag_of(shards[i]) for i in (0, 1, -1)]


def element(number, size=ELEMENT_BYTES):
    return b"%07d." % number * (size // 8)


def brief(reply):
    """Short enough for the message of a failure."""
    if isinstance(reply, list):
        return [brief(item) for item in reply]
    if isinstance(reply, bytes) and len(reply) > 40:
        return b"%b..%d..%b" % (reply[:8], len(reply), hashlib.sha1(reply).hexdigest()[:8].encode())
    return reply


def beside_small_writes(connections, tags, commands):
    """The replies to `commands`. Meanwhile another client writes to the same shards."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        replies = pool.submit(connections[0].pipeline, commands)
        while not replies.done():
            assert connections[1].call("MSET", tags[0] + "small", 1, tags[2] + "small", 1) == b"OK"
        return brief(replies.result())


def test_a_command_uses_more_strings_than_fit_into_one_message(connections, tags):
    keys = [f"{tags[0]}{i}" for i in range(1800)] + [tags[2]]
    connections[0].pipeline([["SET", key, element(i, 30_000)] for i, key in enumerate(keys)])
    some = [*range(100), 3, 1800, *range(200, 90, -1)]

    replies = beside_small_writes(
        connections, tags, [["MGET", *(keys[i] for i in some)], ["EXISTS", *keys], ["DEL", *keys]])

    assert replies == [[brief(element(i, 30_000)) for i in some], 1801, 1801]


def test_a_list_that_is_larger_than_one_message_is_read_and_renamed(connections, tags):
    elements = [element(i) for i in range(400)]
    connections[0].pipeline([["RPUSH", tags[0], each] for each in elements])

    replies = beside_small_writes(connections, tags, [
        ["MULTI"], ["LRANGE", tags[0], 0, 39], ["INCR", tags[2]], ["EXEC"],
        ["RENAME", tags[0], tags[2]]])

    assert replies[3:] == [[brief(elements[:40]), 1], b"OK"]
    for first in range(0, 400, 100):
        found = connections[0].call("LRANGE", tags[2], first, first + 99)
        assert brief(found) == brief(elements[first:first + 100])


def test_a_row_that_cannot_travel_fails_only_the_command_that_needs_it_elsewhere(connections, tags):
    assert connections[0].call("RPUSH", tags[0], element(0, 49 << 20)) == 1
    count = ["INCR", tags[2]]

    first, refused, second, length, third = beside_small_writes(connections, tags, [
        count, ["LMOVE", tags[0], tags[1], "LEFT", "LEFT"], count, ["LLEN", tags[0]], count])

    assert (first, second, length, third) == (1, 2, 1, 3)
    assert refused == ErrorReply(
        "ERR a command on several shards may read 48 MiB at once from another node; not applied")


class RandomCommands:
    def __init__(self, tags):
        self.random = random.Random(SEED)
        self.keys = {kind: [f"{tag}{kind}{i}" for i, tag in enumerate([tags[0], *tags])]
                     for kind in COMMANDS}
        self.stream_id = 0

    def next(self):
        kind = self.random.choice(list(COMMANDS))
        own = COMMANDS[kind].split(", ")
        return self.fill(kind, self.random.choice([own[0]] * 3 + own + ON_ANY_KEY.split(", ")))

    def fill(self, kind, pattern, key=None):
        return [word for part in pattern.split() for word in self.words(kind, part, key)]

    def words(self, kind, part, key):
        between = self.random.randint
        if repeated := {"E": "e e ", "P": "e e ", "S": "i e "}.get(part):
            return self.fill(kind, repeated * between(1, 16))
        if part == "e":
            number = between(0, 47)
            return [element(number, ELEMENT_BYTES if number % 4 else 8)]
        if part == "k":
            return [key or self.random.choice(self.keys[kind])]
        if part == "d":
            self.stream_id += 1
            return [self.stream_id]
        ends = {"i": (-20, 20), "n": (1, 4), "o": (0, 2 << 20)}.get(part)
        return [between(*ends) if ends else part]


def comparable(command, reply):
    name, reply = command[3 if command[0] == "EVAL" else 0], brief(reply)
    if name == "HGETALL" and isinstance(reply, list):
        return sorted(zip(reply[::2], reply[1::2], strict=True))
    is_unordered = name in ("SMEMBERS", "SDIFF", "SUNION") and isinstance(reply, list)
    return sorted(reply) if is_unordered else reply


def replies_to(connection, commands, is_atomic):
    replies = (connection.pipeline([["MULTI"], *commands, ["EXEC"]])[-1] if is_atomic
               else connection.pipeline(commands))
    assert isinstance(replies, list), brief(commands)
    return [comparable(*each) for each in zip(commands, replies, strict=True)]


def test_random_pipelines_transactions_and_scripts_answer_as_in_redis(connections, tags, tmp_path):
    source = RandomCommands(tags)
    chance = source.random
    keys = [(kind, key) for kind, keys in source.keys.items() for key in keys]
    with (RealRedis(REDIS_7_4, tmp_path) as server,
          contextlib.closing(Connection(server.port, 120)) as reference):
        def compare(step, commands, is_atomic=False):
            ours = replies_to(chance.choice(connections), commands, is_atomic)
            theirs = replies_to(reference, commands, is_atomic)
            assert ours == theirs, f"seed {SEED}, step {step}: {brief(commands)}"

        for kind, key in keys:
            compare("first", [source.fill(kind, COMMANDS[kind].split(", ")[0], key)])
        for step in range(STEPS):
            commands = [["EVAL", SCRIPT, 0] * (chance.random() < 0.2) + source.next()
                        for _ in range(chance.randint(1, 4))]
            compare(step, commands, is_atomic=chance.random() < 0.5)
        for kind, key in keys:
            read = source.fill(kind, READ_ALL[kind], key)
            compare("last", [read, ["SELECT", 1], read, ["SELECT", 0]])

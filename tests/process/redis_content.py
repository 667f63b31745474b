"""Data of every type for a Redis-compatible server, and its whole content as Python values."""

import contextlib
import random

import redis

FAR_MS = 4_000_000_000_000  # in 2096
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


def raw(client):
    """The same server, with replies as they come."""
    client = redis.Redis(**{name: client.connection_pool.connection_kwargs[name]
                            for name in ("host", "port", "db", "socket_timeout")}, retry=None)
    client.response_callbacks.clear()
    return client


def run_all(client, lines):
    """Each line is a command, as a string of words or as a sequence."""
    pipeline = raw(client).pipeline(transaction=False)
    for line in lines:
        pipeline.execute_command(*(line.split() if isinstance(line, str) else line))
    return pipeline.execute()


def stream_with_groups(key, length, value="v"):
    """Some of its pending entries are trimmed or deleted."""
    return [*(f"XADD {key} {i}-1 f {value} g {i}" for i in range(1, length + 1)),
            f"XGROUP CREATE {key} g 0", f"XGROUP CREATE {key} idle $",
            f"XREADGROUP GROUP g ann COUNT 3 STREAMS {key} >",
            f"XREADGROUP GROUP g bob COUNT 4 STREAMS {key} >", f"XCLAIM {key} g bob 0 3-1",
            f"XGROUP CREATECONSUMER {key} g eve", f"XACK {key} g 4-1", f"XDEL {key} 6-1",
            f"XTRIM {key} MINID 3"]


def fill(client, large=6000):
    """Every type in each of its encodings. The large keys need several transactions."""
    noise = random.Random(1).randbytes(large * 300)
    many = range(large)
    run_all(client, [
        "SET int -70000", "SET text hello", ("SET", "", ""), ("SET", b"\0\xff\r\n", b"\r\n\0"),
        ("SET", "noise", noise), ("SET", "compressible", noise[:5000] * (large // 10)),
        f"SET expiring v PXAT {FAR_MS}", "SET distant v PXAT 253402300800000",
        "RPUSH list a 1 -5000 a 4611686018427387904", f"PEXPIREAT list {FAR_MS + 1}",
        ("RPUSH", "long-list", noise[:20_000], *many, *many), "SADD ints 1 -2 70000",
        "SADD set a b 3", ("SADD", "large-set", *(f"m{i}" for i in many)),
        "ZADD zset 0.1 a -inf b inf c 1e-300 d 3 e",
        ("ZADD", "large-zset", *(x for i in many for x in (i / 7, i))), "HSET hash f v 1 2",
        ("HSET", "large-hash", *(x for i in many for x in (i, noise[i:i + 200]))),
        f"PEXPIREAT large-hash {FAR_MS + 2}", "PFADD hll a b c", "GEOADD geo 13.3 38.1 p",
        *stream_with_groups("stream", 10), "XGROUP CREATE new-stream g $ MKSTREAM",
        "XADD emptied MAXLEN 0 5-5 f v", ("FUNCTION", "LOAD", LIBRARY),
        *stream_with_groups("long-stream", large // 10, "x" * 8000),
        "SELECT 15", "SET text other", "SADD set z", "SELECT 0"])


def _stream(ask, key):
    info = ask("XINFO", "STREAM", key, "FULL", "COUNT", 0)
    info = dict(zip(info[::2], info[1::2], strict=True))
    groups = []
    for pairs in info[b"groups"]:
        group = dict(zip(pairs[::2], pairs[1::2], strict=True))
        groups.append([group[b"name"], group[b"last-delivered-id"], group[b"entries-read"],
                       [(id_, owner, count) for id_, owner, _, count in group[b"pending"]],
                       [consumer[1] for consumer in group[b"consumers"]
                        if consumer[1]]])  # Seshat lists the unnamed owner of released entries
    names = [b"entries", b"last-generated-id", b"max-deleted-entry-id", b"entries-added"]
    return [info[name] for name in names], groups


def _hash(ask, key):
    items = ask("HGETALL", key)
    times = [-1] * (len(items) // 2)
    with contextlib.suppress(redis.ResponseError):  # no field TTLs
        times = ask("HPEXPIRETIME", key, "FIELDS", len(times), *items[::2])
    return sorted(zip(items[::2], items[1::2], times, strict=True))


def _zset(ask, key):
    items = ask("ZRANGE", key, 0, -1, "WITHSCORES")
    return items[::2], [float(score) for score in items[1::2]]


def _string(ask, key):
    value = ask("GET", key)
    return value[:8] + value[16:] if value.startswith(b"HYLL") else value  # without a cached count


READERS = {b"string": _string,
           b"list": lambda ask, key: ask("LRANGE", key, 0, -1),
           b"set": lambda ask, key: sorted(ask("SMEMBERS", key)),
           b"zset": _zset, b"hash": _hash, b"stream": _stream}


def content(client, databases=16):
    """(value, expiration time) by (database, key), and the code of each library by its name."""
    ask = raw(client).execute_command
    found = {library[1]: library[-1] for library in ask("FUNCTION", "LIST", "WITHCODE")}
    for database in range(databases):
        ask("SELECT", database)
        for key in ask("KEYS", "*"):
            found[database, key] = READERS[ask("TYPE", key)](ask, key), ask("PEXPIRETIME", key)
    return found


def differences(one, other):
    """The keys in which two results of `content` differ."""
    return [key for key in one.keys() | other.keys() if one.get(key) != other.get(key)]

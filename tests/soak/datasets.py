"""The registers of the soak test. At scale 1 they and the ledger are 5 million keys and 3 GB."""

import dataclasses
import zlib
from collections.abc import Callable, Iterable

from registers import Dataset
from resp_connection import Command, Reply, Word
from workload import VALUE_BYTES_MAX, Run

KEY_BYTES_MAX = 64 << 10
STRING_BYTES_MAX = 512 << 20
BIT_OFFSET_MAX = 8 * STRING_BYTES_MAX - 1
WRITE_BYTES_PER_S = 300_000  # to each dataset of large registers
# Longitude and latitude by the score that GEOADD gives them.
PLACES = {b"3479099956230698": ("13.361389", "38.115556"),
          b"3479447370796909": ("15.087269", "37.502669")}


def interleave(first: Iterable[Word], second: Iterable[Word]) -> list[Word]:
    return [word for pair in zip(first, second, strict=True) for word in pair]


def numbered(prefix: str) -> Callable[[int], bytes]:
    encoded = prefix.encode()
    return lambda i: b"%b:%d" % (encoded, i)


class Datasets:
    def __init__(self, run: Run, scale: float) -> None:
        self._run, self._scale = run, scale

    def all(self) -> list[Dataset]:
        """Those that take longest to load come first."""
        count = self._count
        largest = int(VALUE_BYTES_MAX * min(1, 10 * self._scale))
        return [
            self._short_strings(count(4_600_000)),
            self._large_sorted_set(count(1_000_000)),
            self._large_hash(count(1_000_000)),
            self._large_set(count(1_000_000)),
            self._longest_string(),
            self._bitmap(count(2000)),
            self._strings("session", count(200_000), 100, "EX", 30 * 86_400),
            self._strings("document", count(120_000), 4000),
            self._strings("long-key".ljust(KEY_BYTES_MAX - 4, "."), count(200), 100, batch=10),
            self._hashes("hash", count(40_000), 5, 40),
            self._lists("list", count(20_000), 10, 40),
            self._lists("long-list", count(100), 2000, 100),
            self._sets(count(20_000)),
            self._sorted_sets(count(20_000)),
            self._streams("stream", count(10_000), 3, 40),
            self._places(count(5000)),
            self._hyperloglogs(count(5000)),
            self._strings("largest-value", count(20), largest),
            self._hashes("largest-hash", count(2), 2, largest),
            self._lists("largest-list", count(2), 2, largest),
            self._streams("largest-stream", count(2), 3, largest),
        ]

    def uncached(self, prefix: str) -> Dataset:
        """Strings that exceed shrunk caches, so that reads and writes both read the disk."""
        key = numbered(prefix)
        return dataclasses.replace(
            self._strings(prefix, self._count(1500), 4000), name="uncached strings",
            write_many=lambda indexes, values: ("MSET", *interleave(map(key, indexes), values)),
            interval_s=0.2, writes_per_step=1)

    def _count(self, at_full_scale: int) -> int:
        return max(1, round(at_full_scale * self._scale))

    def _batch(self, register_bytes: int) -> int:
        return max(1, min(500, (1 << 20) // register_bytes))

    def _interval_s(self, register_bytes: int) -> float:
        return 0.5 if register_bytes < 10_000 else max(5, register_bytes / WRITE_BYTES_PER_S)

    def _text(self, name: str, size: int) -> Callable[[int, int], bytes]:
        salt = zlib.crc32(name.encode())
        return lambda i, version: self._run.noise(size, salt, i, version)

    def _texts(self, name: str, count: int, size: int) -> Callable[[int, int], list[bytes]]:
        salt = zlib.crc32(name.encode())
        return lambda i, version: [self._run.noise(size, salt, i, version, n) for n in range(count)]

    def _keys(self, name: str, count: int, size: int, value: Callable[[int, int], Reply],
              create: Callable[[bytes, Reply], Command], read: Command, absent: Reply) -> Dataset:
        """Collections that are replaced whole. `read` lacks the key."""
        key = numbered(name)
        return Dataset(name, count, self._batch(size), value,
                       write=lambda i, content: [("DEL", key(i)), create(key(i), content)],
                       read=lambda i: (read[0], key(i), *read[1:]),
                       erase=lambda i: ("UNLINK", key(i)), absent=absent,
                       interval_s=self._interval_s(size))

    def _short_strings(self, count: int) -> Dataset:
        def key(i: int) -> bytes:
            return b"string:{%d}:%d" % (i // 1000, i)  # a batch stays within one shard

        return Dataset(
            "string", count, 1000, lambda i, version: self._run.noise(20 + i % 340, i, version),
            write=lambda i, value: [("SET", key(i), value)], read=lambda i: ("GET", key(i)),
            erase=lambda i: ("DEL", key(i)),
            write_many=lambda indexes, values: ("MSET", *interleave(map(key, indexes), values)),
            read_many=lambda indexes: ("MGET", *map(key, indexes)), interval_s=0.05)

    def _strings(self, name: str, count: int, size: int, *options: Word, batch: int = 0) -> Dataset:
        key = numbered(name)
        return Dataset(name.rstrip("."), count, batch or self._batch(size), self._text(name, size),
                       write=lambda i, value: [("SET", key(i), value, *options)],
                       read=lambda i: ("GET", key(i)), erase=lambda i: ("DEL", key(i)),
                       interval_s=self._interval_s(size + len(name)))

    def _longest_string(self) -> Dataset:
        key, size = "longest-string", 16 << 10
        return Dataset(key, self._count(STRING_BYTES_MAX // size), self._batch(size),
                       self._text(key, size),
                       write=lambda i, value: [("SETRANGE", key, i * size, value)],
                       read=lambda i: ("GETRANGE", key, i * size, (i + 1) * size - 1),
                       is_one_key=True, interval_s=2)

    def _bitmap(self, count: int) -> Dataset:
        def offset(i: int) -> int:
            return BIT_OFFSET_MAX - i * (BIT_OFFSET_MAX // count)

        return Dataset("bitmap", count, 100, lambda i, version: (version + 1) % 2,
                       write=lambda i, bit: [("SETBIT", "bitmap", offset(i), bit)],
                       read=lambda i: ("GETBIT", "bitmap", offset(i)), is_one_key=True,
                       interval_s=2)

    def _large_hash(self, count: int) -> Dataset:
        key, field = "large-hash", numbered("field")
        return Dataset(
            key, count, 10_000, self._text(key, 100),
            write=lambda i, value: [("HSET", key, field(i), value)],
            read=lambda i: ("HGET", key, field(i)), erase=lambda i: ("HDEL", key, field(i)),
            write_many=lambda indexes, values: (
                "HSET", key, *interleave(map(field, indexes), values)),
            read_many=lambda indexes: ("HMGET", key, *map(field, indexes)),
            is_one_key=True, length=("HLEN", key))

    def _member(self, i: int) -> bytes:
        return b"%d:%b" % (i, self._run.noise(16, i))

    def _large_set(self, count: int) -> Dataset:
        key, member = "large-set", self._member
        return Dataset(
            key, count, 10_000, lambda i, version: 1,
            write=lambda i, _: [("SADD", key, member(i))],
            read=lambda i: ("SISMEMBER", key, member(i)), erase=lambda i: ("SREM", key, member(i)),
            absent=0, write_many=lambda indexes, _: ("SADD", key, *map(member, indexes)),
            read_many=lambda indexes: ("SMISMEMBER", key, *map(member, indexes)),
            is_one_key=True, length=("SCARD", key))

    def _large_sorted_set(self, count: int) -> Dataset:
        key, member = "large-sorted-set", self._member
        return Dataset(
            key, count, 10_000, lambda i, version: b"%d" % (i + 7919 * version),
            write=lambda i, score: [("ZADD", key, score, member(i))],
            read=lambda i: ("ZSCORE", key, member(i)), erase=lambda i: ("ZREM", key, member(i)),
            write_many=lambda indexes, scores: (
                "ZADD", key, *interleave(scores, map(member, indexes))),
            read_many=lambda indexes: ("ZMSCORE", key, *map(member, indexes)),
            is_one_key=True, length=("ZCOUNT", key, "-inf", "+inf"))

    def _hashes(self, name: str, count: int, fields: int, size: int) -> Dataset:
        return self._keys(name, count, fields * size, self._texts(name, fields, size),
                          lambda key, values: ("HSET", key, *interleave(range(fields), values)),
                          ("HMGET", *range(fields)), [None] * fields)

    def _lists(self, name: str, count: int, length: int, size: int) -> Dataset:
        return self._keys(name, count, length * size, self._texts(name, length, size),
                          lambda key, values: ("RPUSH", key, *values), ("LRANGE", 0, -1), [])

    def _sets(self, count: int) -> Dataset:
        """Of integers, which SMEMBERS sorts."""
        return self._keys("set", count, 100,
                          lambda i, version: [b"%d" % (i + version * n + n) for n in range(1, 9)],
                          lambda key, members: ("SADD", key, *members), ("SMEMBERS",), [])

    def _sorted_sets(self, count: int) -> Dataset:
        texts = self._texts("sorted-set", 8, 30)
        return self._keys(
            "sorted-set", count, 300,
            lambda i, version: [b"%d%b" % each for each in enumerate(texts(i, version))],
            lambda key, members: ("ZADD", key, *interleave(range(8), members)),
            ("ZRANGE", 0, -1), [])

    def _streams(self, name: str, count: int, fields: int, size: int) -> Dataset:
        texts, names = self._texts(name, fields, size), [b"%d" % n for n in range(fields)]
        return self._keys(
            name, count, fields * size,
            lambda i, version: [[b"%d-1" % version, interleave(names, texts(i, version))]],
            lambda key, entries: ("XADD", key, entries[0][0], *entries[0][1]),
            ("XRANGE", "-", "+"), [])

    def _places(self, count: int) -> Dataset:
        scores = list(PLACES)
        return self._keys(
            "place", count, 100, lambda i, version: [b"%d" % version, scores[(i + version) % 2]],
            lambda key, place: ("GEOADD", key, *PLACES[place[1]], place[0]),
            ("ZRANGE", 0, -1, "WITHSCORES"), [])

    def _hyperloglogs(self, count: int) -> Dataset:
        """The estimate is exact for these few elements."""
        return self._keys("hyperloglog", count, 100, lambda i, version: 1 + (i + version) % 10,
                          lambda key, size: ("PFADD", key, *range(size)), ("PFCOUNT",), 0)

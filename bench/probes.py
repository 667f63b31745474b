"""Clients that fill a cluster or time each request, and what the disk gives alone."""

import contextlib
import itertools
import multiprocessing
import os
import random
import socket
import sys
import threading
import time

MB = 1_000_000
BATCH = 500
CONNECTIONS = 4
TABLE_FILE_BYTES = 64 << 20


class Connection:
    """One RESP connection that sends SETs and GETs without a library's own time in between."""

    def __init__(self, port, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def close(self):
        self.socket.close()

    @staticmethod
    def command(*parts):
        return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(x), x) for x in parts)

    def set_all(self, rows, uses_mset=False):
        commands = ([self.command(b"MSET", *itertools.chain.from_iterable(rows))] if uses_mset
                    else [self.command(b"SET", key, value) for key, value in rows])
        self.socket.sendall(b"".join(commands))
        expected = b"+OK\r\n" * len(commands)
        answer = b""
        while len(answer) < len(expected):
            received = self.socket.recv(1 << 16)
            answer += received
            if not received or b"-" in received:
                raise RuntimeError(f"a write failed: {answer[-200:]!r}")

    def get(self, key):
        """The value; nothing for a key that is not there."""
        self.socket.sendall(self.command(b"GET", key))
        answer = b""
        while True:
            received = self.socket.recv(1 << 16)
            answer += received
            if not received or answer.startswith(b"-"):
                raise RuntimeError(f"a read failed: {answer[:200]!r}")
            head, end, rest = answer.partition(b"\r\n")
            if end and head == b"$-1":
                return None
            if end and len(rest) >= int(head[1:]) + 2:
                return rest[:-2]


def key_name(number):
    return b"key:%012d" % number


def write_keys(port, numbers, value_bytes, seed, host="127.0.0.1", uses_mset=False):
    """Sets the keys of those numbers to values that do not compress, over several connections.
    `uses_mset` is for Kvrocks, which syncs each command of a pipeline by itself."""
    failures = []

    def work(mine):
        chance = random.Random(seed)
        noise = chance.randbytes((1 << 20) + value_bytes)
        connection = Connection(port, host)
        try:
            for first in range(0, len(mine), BATCH):
                offsets = [chance.randrange(1 << 20) for _ in range(BATCH)]
                connection.set_all([(key_name(number), noise[offset:offset + value_bytes])
                                    for number, offset in zip(mine[first:first + BATCH], offsets)],
                                   uses_mset)
        except (OSError, RuntimeError) as error:
            failures.append(error)
        finally:
            connection.close()

    threads = [threading.Thread(target=work, args=(numbers[i::CONNECTIONS],))
               for i in range(CONNECTIONS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        sys.exit(f"could not write: {failures[0]}")


class Probe:
    """A process with one connection that writes, or reads, one request after the other, and keeps
    when each began and how long it took. With several ports it goes on at the next one when a
    request fails. It pauses for `pause_s` between requests."""

    def __init__(self, kind, ports, keys, value_bytes, pause_s=0):
        self.receiver, sender = multiprocessing.Pipe(duplex=False)
        self.stop = multiprocessing.Event()
        self.process = multiprocessing.Process(
            target=self.run, args=(kind, ports, keys, value_bytes, pause_s, self.stop, sender),
            daemon=True)
        self.process.start()

    @staticmethod
    def run(kind, ports, keys, value_bytes, pause_s, stop, sender):
        chance = random.Random(kind)
        times = []
        for port in itertools.cycle(ports):
            try:
                with contextlib.closing(Connection(port)) as connection:
                    while not stop.is_set():
                        key, value = key_name(chance.randrange(keys)), chance.randbytes(value_bytes)
                        begun = time.monotonic()
                        if kind == "write":
                            connection.set_all([(key, value)])
                        else:
                            connection.get(key)
                        times.append((begun, time.monotonic() - begun))
                        if pause_s:
                            time.sleep(pause_s)
                break
            except (OSError, RuntimeError):
                if len(ports) == 1:
                    raise
        sender.send(times)

    def finish(self):
        """[(monotonic time of the beginning, seconds)]"""
        self.stop.set()
        if not self.receiver.poll(timeout=60):
            sys.exit("a client of the measurement died; its error is above")
        times = self.receiver.recv()
        self.process.join()
        return times


def latency(times, windows):
    """Milliseconds of the requests that were under way in one of `windows`: (begin, end)."""
    inside = sorted(took * 1000 for begun, took in times
                    if any(begun + took >= begin and begun <= end for begin, end in windows))

    def at(share):
        return inside[min(len(inside) - 1, int(share * len(inside)))] if inside else float("nan")
    return {"requests": len(inside), "p50_ms": at(0.5), "p99_ms": at(0.99), "p99_9_ms": at(0.999),
            "max_ms": inside[-1] if inside else float("nan")}


def synced_write_mb_s(directory, size):
    """What the disk takes of one writer that syncs as often as a table file is finished."""
    block = os.urandom(1 << 20)
    path = directory / "sequential"
    begun = time.monotonic()
    with open(path, "wb", buffering=0) as file:
        for written in range(0, size, len(block)):
            file.write(block)
            if written % TABLE_FILE_BYTES == 0:
                os.fdatasync(file)
        os.fdatasync(file)
    took = time.monotonic() - begun
    path.unlink()
    return size / took / MB

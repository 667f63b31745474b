"""Replicas, writers and a proxy for the tests of `seshat import --follow`."""

import contextlib
import os
import re
import select
import socket
import subprocess
import threading

from cluster import PATIENCE, wait_until
from real_redis import REDIS_8, program
from test_import import start_source


def is_linked(replica):
    return replica.client().info().get("master_link_status") == "up"


@contextlib.contextmanager
def replica_of(primary, release=REDIS_8):
    with start_source(release, primary.directory / "replica", "--replicaof", "127.0.0.1",
                      primary.port) as replica:
        wait_until(lambda: is_linked(replica), 10, "the replica has synchronized")
        yield replica


@contextlib.contextmanager
def incrementing(server, interval_s, replies=os.devnull):
    """A client that repeats INCR n."""
    before = server.client().get("n")
    with open(replies, "wb") as output, subprocess.Popen(
            [program(REDIS_8, "redis-cli"), "-p", str(server.port), "-r", "100000", "-i",
             str(interval_s), "INCR", "n"], stdout=output) as writer:
        try:
            wait_until(lambda: server.client().get("n") != before, 10, "the first write")
            yield
        finally:
            writer.kill()


class Gate:
    """A proxy to a node for one connection. It holds back the bytes that complete `pattern`, a
    regular expression, until `open`."""

    def __init__(self, node, pattern):
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.settimeout(30 * PATIENCE)
        self._reached, self._opened = threading.Event(), threading.Event()
        self._drops_replies = False
        self._thread = threading.Thread(target=self._relay, args=(node, pattern))
        self.url = f"redis://127.0.0.1:{self._listener.getsockname()[1]}"

    def wait(self):
        assert self._reached.wait(30 * PATIENCE)

    def open(self, drops_replies=False):
        self._drops_replies = drops_replies
        self._opened.set()

    def _relay(self, node, pattern):
        with contextlib.suppress(ConnectionError), self._listener.accept()[0] as client, \
                socket.create_connection((node.host, node.client_port)) as server:
            self._listener.close()
            sent = b""
            while data := (sender := select.select([client, server], [], [])[0][0]).recv(1 << 20):
                if sender is client and not self._reached.is_set():
                    sent += data
                    if re.search(pattern, sent, re.DOTALL):
                        self._reached.set()
                        self._opened.wait()
                        if self._drops_replies:
                            server.sendall(data + b"PING\r\n")
                            assert b"+PONG\r\n" in server.makefile("rb")
                            return
                (server if sender is client else client).sendall(data)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._opened.set()
        self._thread.join()

"""A small RESP2 client for the soak test and the growth benchmark.

Unlike redis-py it never retries or converts a reply, accepts requests that are already encoded,
and returns errors as values. It also uses a fraction of the CPU time.
"""

import dataclasses
import socket
import threading
from collections.abc import Sequence
from typing import Any

Word = bytes | str | int
Command = Sequence[Word]
Reply = Any  # bytes, int, None, ErrorReply, or a list of replies

SOCKET_BUFFER_BYTES = 16 << 10


@dataclasses.dataclass(frozen=True)
class ErrorReply:
    text: str


def encode(command: Command) -> bytes:
    words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
    return b"".join([b"*%d\r\n" % len(words),
                     *[b"$%d\r\n%b\r\n" % (len(word), word) for word in words]])


def first_error(reply: Reply) -> ErrorReply | None:
    """Searches nested arrays too."""
    if isinstance(reply, list):
        nested = (first_error(item) for item in reply if isinstance(item, list | ErrorReply))
        return next(filter(None, nested), None)
    return reply if isinstance(reply, ErrorReply) else None


class Connection:
    """After an OSError a connection can only be closed."""

    def __init__(self, port: int, timeout_s: float, host: str = "127.0.0.1") -> None:
        self._socket = socket.create_connection((host, port), timeout_s)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self._socket.makefile("rb", buffering=64 << 10)

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def call(self, *command: Word) -> Reply:
        return self.exchange(encode(command), 1)[0]

    def pipeline(self, commands: Sequence[Command]) -> list[Reply]:
        return self.exchange(b"".join(map(encode, commands)), len(commands))

    def exchange(self, requests: bytes, count: int) -> list[Reply]:
        """Sends `count` encoded requests and returns their replies."""
        if count == 1 or len(requests) <= SOCKET_BUFFER_BYTES:
            self._socket.sendall(requests)
        else:
            # The server may stop reading a long pipeline until its replies are read.
            threading.Thread(target=self._send, args=(requests,), daemon=True).start()
        return [self._read() for _ in range(count)]

    def receive(self) -> Reply:
        """Waits for the next message to a subscriber."""
        return self._read()

    def _send(self, requests: bytes) -> None:
        try:
            self._socket.sendall(requests)
        except OSError:
            pass  # The reading side fails too, and reports it.

    def _read(self) -> Reply:
        line = self._input.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the node closed the connection")
        kind, text = line[:1], line[1:-2]
        if kind == b"$":
            size = int(text)
            if size < 0:
                return None
            value = self._input.read(size)
            if len(self._input.read(2)) != 2:
                raise ConnectionError("the node closed the connection within a reply")
            return value
        if kind == b":":
            return int(text)
        if kind == b"*":
            return None if text == b"-1" else [self._read() for _ in range(int(text))]
        if kind == b"+":
            return text
        if kind == b"-":
            return ErrorReply(text.decode(errors="replace"))
        raise ValueError(f"not a RESP2 reply: {line[:100]!r}")

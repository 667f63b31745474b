"""Connections that classify each reply: applied, not applied, outcome unknown, or wrong."""

import dataclasses
import enum
import functools
import reprlib
import ssl
import time
from collections.abc import Sequence

from reply_rule import ReplyRule

from resp_connection import Command, Connection, ErrorReply, Reply, Word, encode, first_error

REPLY_TIMEOUT_S = 120
# The errors that a fault or an overload may cause. Any other error is a wrong answer.
TRANSIENT = ("CLUSTERDOWN", "TRYAGAIN", "UNKNOWN", "BUSY ", "OOM no room", "EXECABORT")


class Violation(Exception):
    """The cluster broke a promise. Ends the run."""


class Unavailable(Exception):
    """A request got no definite answer. The caller may try again."""


class Outcome(enum.Enum):
    APPLIED = enum.auto()
    NOT_APPLIED = enum.auto()
    UNKNOWN = enum.auto()


def outcome_of(reply: Reply) -> Outcome:
    if not isinstance(reply, ErrorReply):
        return Outcome.APPLIED
    if reply.text.endswith("; not applied") or reply.text.startswith("EXECABORT"):
        return Outcome.NOT_APPLIED
    return Outcome.UNKNOWN


def require_answers(replies: list[Reply]) -> list[Reply]:
    for reply in replies:
        if isinstance(reply, ErrorReply):
            raise Unavailable(reply.text)
    return replies


class _Abbreviation(reprlib.Repr):
    def repr_bytes(self, value: bytes, level: int) -> str:
        return repr(value) if len(value) <= 40 else f"{value[:16]!r}... ({len(value)} bytes)"


def brief(value: object) -> str:
    """A command or reply, short enough for a message."""
    return _Abbreviation().repr(value)


@dataclasses.dataclass(frozen=True)
class TlsFiles:
    """What a client needs for mutual TLS."""

    ca: str
    certificate: str
    key: str

    @functools.cached_property
    def context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.ca)
        context.load_cert_chain(self.certificate, self.key)
        return context


class TlsConnection(Connection):
    def __init__(self, port: int, timeout_s: float, host: str, tls: TlsFiles) -> None:
        super().__init__(port, timeout_s, host)
        self._input.close()
        self._socket = tls.context.wrap_socket(self._socket, server_hostname=host)
        self._input = self._socket.makefile("rb")

    def exchange(self, requests: bytes, count: int) -> list[Reply]:
        """Two threads cannot share a TLS session, so this sends everything before it reads.
        Either the requests or the replies must fit in the socket buffers."""
        self._socket.sendall(requests)
        return [self.receive() for _ in range(count)]


@dataclasses.dataclass(frozen=True)
class Endpoint:
    """One process of a node. A restart gives a new endpoint."""

    node_id: int
    host: str
    port: int
    pid: int
    transient_errors: tuple[str, ...]
    tls: TlsFiles | None = None
    reply_rule: ReplyRule = dataclasses.field(default_factory=ReplyRule, compare=False)

    def connect(self) -> Connection:
        if self.tls:
            return TlsConnection(self.port, REPLY_TIMEOUT_S, self.host, self.tls)
        return Connection(self.port, REPLY_TIMEOUT_S, self.host)


class Session:
    """A connection to one endpoint. It is reopened after each error, so that no MULTI or WATCH
    outlives a failed request."""

    def __init__(self, endpoint: Endpoint, database: int) -> None:
        self.endpoint, self._database = endpoint, database
        self._connection: Connection | None = None

    def close(self) -> None:
        if self._connection:
            self._connection.close()
        self._connection = None

    def send(self, commands: Sequence[Command]) -> list[Reply]:
        """Returns transient errors as replies. A lost connection is an unknown outcome."""
        try:
            connection = self._connection or self._connect()
        except (OSError, Unavailable) as error:
            self.close()
            return [ErrorReply(f"cannot connect: {error}; not applied")] * len(commands)
        replies = self._exchange(connection, commands)
        for command, reply in zip(commands, replies, strict=True):
            if error_reply := first_error(reply):
                self.close()
                if (error_reply is not reply
                        or not reply.text.startswith(self.endpoint.transient_errors)):
                    raise self.wrong(command, error_reply.text, "no error")
        return replies

    def run(self, commands: Sequence[Command]) -> list[Reply]:
        """Raises Unavailable on a transient error."""
        return require_answers(self.send(commands))

    def call(self, *command: Word) -> Reply:
        return self.run([command])[0]

    def transact(self, commands: Sequence[Command]) -> Reply:
        """Returns the reply of EXEC, like send()."""
        # Sent alone: after a failed MULTI the commands would run one by one.
        if isinstance(begun := self.send([("MULTI",)])[0], ErrorReply):
            return ErrorReply(f"MULTI failed: {begun.text}; not applied")
        return self.send([*commands, ("EXEC",)])[-1]

    def receive(self) -> Reply:
        """The next message after SUBSCRIBE."""
        assert self._connection
        try:
            return self._connection.receive()
        except OSError as error:
            self.close()
            raise Unavailable(f"no message: {error}") from None

    def expect(self, command: Command, got: Reply, wanted: Reply) -> None:
        if got != wanted:
            raise self.wrong(command, brief(got), brief(wanted))

    def wrong(self, command: Command, got: str, wanted: str) -> Violation:
        return Violation(f"wrong answer from node {self.endpoint.node_id} to {brief(command)}\n"
                         f"  got:      {got}\n  expected: {wanted}")

    def _exchange(self, connection: Connection, commands: Sequence[Command]) -> list[Reply]:
        """Keeps the replies that arrive before the connection breaks."""
        rule, sent_s = self.endpoint.reply_rule, time.monotonic()
        replies: list[Reply] = []

        def describe(command: Command, problem: object) -> str:
            return (f"node {self.endpoint.node_id}, {time.monotonic() - sent_s:.1f} s after "
                    f"{brief(command)}: {problem}")

        try:
            connection.exchange(b"".join(map(encode, commands)), count=0)
            for command in commands:
                replies.append(reply := connection.receive())
                if isinstance(reply, ErrorReply) and reply.text.startswith("UNKNOWN"):
                    rule.note_unknown(sent_s, describe(command, reply.text))
        except OSError as error:
            self.close()
            rule.note_disconnection(sent_s, describe(commands[len(replies)], error))
            replies += [ErrorReply(f"UNKNOWN outcome: {error}")] * (len(commands) - len(replies))
        return replies

    def _connect(self) -> Connection:
        self._connection = self.endpoint.connect()
        require_answers([self._connection.call("SELECT", self._database)])
        return self._connection

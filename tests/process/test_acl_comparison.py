"""Random sequences of ACL commands and logins get the same replies from a follower as from Redis.

SESHAT_TEST_SEQUENCES=100 runs more sequences.
"""

import hashlib
import os
import random
import re

import pytest

from real_redis import REDIS_7_4, RealRedis
from resp_connection import Connection, ErrorReply

SEEDS = int(os.environ.get("SESHAT_TEST_SEQUENCES", "3"))
STEPS = 500
USERS = ["ann", "bob", "default"]
PASSWORDS = ["one", "two"]
HASH = hashlib.sha256(b"one").hexdigest()
COMMAND_NAMES = """@all @read @write @string @geo @admin @connection @transaction @pubsub @slow
    get SET ping exec acl acl|whoami client client|getname select select|0""".split()
RULES = [*f"""on on off nopass resetpass reset >one >two <one #{HASH} !{HASH} ~* ~a* %R~b %W~b %RW~c
    allkeys resetkeys &* &a* &b allchannels resetchannels allcommands nocommands clearselectors
    sanitize-payload skip-sanitize-payload ()""".split(), "(+get ~b)", "(+@all -set %R~* &c)",
         *[sign + name for sign in "+-" for name in COMMAND_NAMES]]
BAD_RULES = ["nonsense", "+nosuch", "-@nosuch", "#abc", "%X~a", "%~a", "%RR~d", "(+get", "~c)",
             "(on)", "+get|", "+acl|nosuch", "+acl|cat|x", "id=1", ""]
RULE_SETS = [["on", ">one", "+@all", "~*"], ["on", "nopass", "+@all", "resetkeys", "~a*"],
             ["off", "resetpass", "-@all", "resetkeys"], []]
CALLS = [line.split() for line in [
    "PING", "GET a", "GET b", "SET a 1", "SET b 2", "SET b 3 GET", "MGET a b c", "COPY b c",
    "DEL c", "STRLEN b", "PUBLISH a x", "PUBLISH c x", "SELECT 0", "ACL WHOAMI", "CLIENT GETNAME"]]
CLOSED = "closed"


def random_step(rng):
    """The name of a connection, and its next command."""
    user, password, call = rng.choice(USERS), rng.choice(PASSWORDS), rng.choice(CALLS)
    rules = [rng.choice(BAD_RULES if rng.random() < 0.1 else RULES)
             for _ in range(rng.randint(1, 4))]
    if rng.random() < 0.4:
        return "admin", ["ACL", *rng.choice([
            *[["SETUSER", user, *rules]] * 3, ["SETUSER", user, *rng.choice(RULE_SETS)],
            ["DELUSER", *rng.sample(USERS, rng.randint(1, 2))], ["GETUSER", user], ["LIST"],
            ["USERS"], ["DRYRUN", user, *call], ["LOG", rng.choice([1, 3, 100, "RESET"])]])]
    return rng.choice("xyz"), rng.choice([
        *[call] * 6, *[["AUTH", user, password]] * 2, ["AUTH", password],
        ["HELLO", "2", "AUTH", user, password], [rng.choice(["RESET", "MULTI", "DISCARD"])],
        ["EXEC"]])


def comparable(reply):
    """Without what differs between any two servers."""
    if isinstance(reply, ErrorReply):  # only the hash of a password reaches the leader
        return re.sub(r"\B[<>#!](one|two|[0-9a-f]{64})", "PASSWORD", reply.text)
    if not isinstance(reply, list):
        return reply
    if reply[:1] == [b"server"]:
        return reply[::2]
    if reply[:1] == [b"count"]:
        return [(name, type(value) if name.startswith((b"age", b"client", b"timestamp")) else value)
                for name, value in zip(reply[::2], reply[1::2], strict=True)]
    return [comparable(item) for item in reply]


class Clients:
    """Named connections to one server. A connection that it closes is opened again on next use."""

    def __init__(self, port):
        self.port = port
        self.connections = {}
        self.call("admin", ["ACL", "SETUSER", "admin", "on", "nopass", "+@all"])
        assert self.call("admin", ["AUTH", "admin", "any"]) == b"OK"

    def call(self, name, command):
        if name not in self.connections:
            self.connections[name] = Connection(self.port, 30)
        try:
            return comparable(self.connections[name].call(*command))
        except ConnectionError:
            self.connections.pop(name).close()
            return CLOSED

    def await_close(self, name):
        with pytest.raises(ConnectionError):
            self.connections[name].exchange(b"", 1)
        self.connections.pop(name).close()


def test_random_acl_commands_and_logins(cluster, tmp_path):
    with RealRedis(REDIS_7_4, tmp_path / "redis") as server:
        redis = Clients(server.port)
        seshat = Clients(cluster.others(cluster.leader())[0].client_port)
        in_multi = set()
        for seed in range(SEEDS):
            rng = random.Random(seed)
            history = []
            for _ in range(STEPS):
                name, command = random_step(rng)
                # Redis leaves the error of a failed login out of the reply to EXEC.
                if command[0] in ("AUTH", "HELLO") and name in in_multi:
                    continue
                expected = redis.call(name, command)
                history.append(f"seed {seed}, {name}: {command}")
                if command == ["MULTI"]:
                    in_multi.add(name)
                elif command in (["EXEC"], ["RESET"]):
                    in_multi.discard(name)
                if expected == CLOSED:
                    seshat.await_close(name)
                    continue
                assert seshat.call(name, command) == expected, "\n".join(history[-30:])

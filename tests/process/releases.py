"""The data that releases wrote (tests/releases), and how to compare a node with it."""

import contextlib
import fcntl
import hashlib
import json
import os
import pathlib
import tarfile
import tempfile
import time

from cluster import Cluster, wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASES = ROOT / "tests/releases"
# Release 9e89103 has no PEXPIRETIME, so its expiry times were computed from PTTL.
FIELD_TTL_PREFIX = "field-ttls:"  # of the hashes that have them
FORMAT_1_TTL_TOLERANCE_MS = 1000
CLUSTER_SETTING = ("slowlog-max-len", "77")  # recorded from feature level 4


def unpack(release, directory, preallocated=True):
    """Extracts the release's files, and returns what that release read from them.

    Without `preallocated`, write-ahead logs lack most of their trailing zeros and read faster.
    """
    with tarfile.open(RELEASES / release / "data.tar.xz") as archive:
        archive.extractall(directory)
    expected = json.loads((directory / "expected.json").read_text())
    for path, size in expected["file_sizes"].items():
        shorter = (directory / path).stat().st_size + 4096
        os.truncate(directory / path, size if preallocated else min(size, shorter))
    return expected


@contextlib.contextmanager
def recorded_cluster(release, directory):
    """Three nodes, not started, with the internal addresses that the release's data holds.

    The addresses are fixed, so one test at a time may use them.
    """
    is_version = "." in release  # otherwise a commit
    digits = hashlib.sha256(release.encode()).hexdigest() if is_version else release
    cluster = Cluster(directory)
    for node in cluster.nodes:
        node.internal_host = f"127.{int(digits[:2], 16)}.{int(digits[2:4], 16)}.{node.id}"
        node.internal_port = 21379
    for node in cluster.nodes:
        node.members = ",".join(f"{each.id}={each.internal_address}" for each in cluster.nodes)
    with open(pathlib.Path(tempfile.gettempdir()) / f"seshat-release-{release}.lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            yield cluster
        finally:
            cluster.__exit__()


def start(cluster, nodes=None):
    for node in nodes or cluster.nodes:
        node.start()
    cluster.wait_ready(nodes)


def raw_client(node, **options):
    client = node.client(**options)
    client.response_callbacks.clear()
    client.set_response_callback("SELECT", lambda reply: reply)
    return client


def summary(value):
    text = repr(value)
    return text if len(text) < 80 else hashlib.sha256(text.encode()).hexdigest()[:32]


def without_active_times(reply):
    """XINFO STREAM FULL as release e162202 shows it."""
    if not isinstance(reply, list):
        return reply
    if reply[4:5] == [b"active-time"]:
        reply = reply[:4] + reply[6:]
    return [without_active_times(item) for item in reply]


def read_value(client, key, kind):
    call = client.execute_command
    if kind == b"set":
        return sorted(call("SMEMBERS", key))
    if kind == b"hash":
        fields = call("HGETALL", key)
        columns = [fields[::2], fields[1::2]]
        if key.startswith(FIELD_TTL_PREFIX.encode()):
            columns.append(call("HPEXPIRETIME", key, "FIELDS", len(columns[0]), *columns[0]))
        return sorted(zip(*columns, strict=True))
    if kind == b"stream":
        info = call("XINFO", "STREAM", key, "FULL", "COUNT", 0)
        info[5] = info[3]  # below feature level 4, radix-tree-nodes equals radix-tree-keys
        return without_active_times(info)
    return call(*{b"string": ("GET", key),
                  b"ReJSON-RL": ("JSON.GET", key),
                  b"list": ("LRANGE", key, 0, -1),
                  b"zset": ("ZRANGE", key, 0, -1, "WITHSCORES")}[kind])


def dump(node, databases=(0, 3), **options):
    """All keys with type, value and expiry time; users, functions and the recorded setting."""
    keys = {}
    for database in databases:
        client = raw_client(node, db=database, **options)
        for key in client.execute_command("KEYS", "*"):
            kind = client.execute_command("TYPE", key)
            keys[f"{database}:{key!r}"] = [kind.decode(), summary(read_value(client, key, kind)),
                                           client.execute_command("PEXPIRETIME", key)]
    # Releases up to 66f91f9 do not show this default.
    users = [each.decode().replace(" sanitize-payload", "")
             for each in client.execute_command("ACL", "LIST")]
    found = {"keys": keys, "users": sorted(users),
             "functions": summary(client.execute_command("FUNCTION", "LIST", "WITHCODE"))}
    name, value = CLUSTER_SETTING
    if value.encode() in client.execute_command("CONFIG", "GET", name):
        found["settings"] = {name: value}
    return found


def dump_format_1(node, candidates):
    """The keys as dump() has them. Release 9e89103 cannot list its keys."""
    client = raw_client(node)
    keys = {}
    for key in candidates:
        value = client.execute_command("GET", key)
        ttl = client.execute_command("PTTL", key)
        if value is not None:
            keys[f"0:{key!r}"] = ["string", summary(value),
                                  ttl if ttl < 0 else round(time.time() * 1000) + ttl]
    wait_until(lambda: client.execute_command("DBSIZE") == len(keys), 10, "no other keys")
    return keys


def assert_has_format_1_keys(node, expected):
    found = dump(node, databases=[0])["keys"]
    assert {key: row[:2] for key, row in found.items()} == {
        key: row[:2] for key, row in expected.items()}
    for key, (_, _, expires_at) in expected.items():
        assert abs(found[key][2] - expires_at) <= FORMAT_1_TTL_TOLERANCE_MS, key


def counter(node, name):
    """The sum of a counter over all of its labels."""
    return sum(float(line.rsplit(" ", 1)[1]) for line in node.metrics().splitlines()
               if line.startswith(name + "{"))


def assert_replicas_agree(nodes, shards=1, **options):
    """Waits until the replicas have compared their state. Needs SESHAT_STATE_COMPARISON_SECONDS."""
    def compared(node):
        return {line.split(" ")[0]: float(line.rsplit(" ", 1)[1])
                for line in node.metrics().splitlines()
                if line.startswith("state_comparisons_total{")}

    before = compared(nodes[0])
    client = nodes[0].client(**options)

    def all_compared():
        for i in range(8 * shards):  # only a shard that applies commands is compared
            client.delete(f"absent:{i}")
        time.sleep(0.1)
        for node in nodes:
            assert node.is_running(), node.log_tail()
            assert counter(node, "state_mismatches_total") == 0, node.log_tail()
        now = compared(nodes[0])
        return sum(count > before.get(shard, 0) for shard, count in now.items()) >= shards

    wait_until(all_compared, 30, "a comparison of the replicas of every shard")

"""Writes tests/releases/VERSION with the binary of that release; scripts/record-release runs it.

names.txt has the release's public names. data.tar.xz has the directories of three killed nodes, a
snapshot, a backup if the release makes them, and expected.json: what the release reads from each.
archive.tar.xz has a continuous backup, and what the release read at two of its moments.
"""

import json
import pathlib
import re
import shutil
import socket
import sys
import tarfile
import tempfile
import time

import public_names
import redis
import releases
from cluster import Cluster, run
from test_archive_restore import archived_moment, archiving

YEAR_2100_MS = 4_102_444_800_000
DAY_MS = 86_400_000
CENTURY_S = 100 * 365 * 86_400
FORMAT_1_VALUE_BYTES_MAX = 200_000
SHARED_VERSION = "0.1.0"  # its releases are named by their commits


def file_of(release, path):
    """The text of a file in a release, which may keep it in another folder."""
    paths = run(["git", "ls-tree", "-r", "--name-only", release]).stdout.splitlines()
    found = [one for one in paths if one.endswith(path[path.rindex("/"):])]
    return run(["git", "show", f"{release}:{found[0]}"]).stdout if found else ""


def record_names(release, binary, directory):
    cluster = Cluster(directory, environment={"SESHAT_REDIS_MODE": "hybrid"})
    for node in cluster.nodes:
        node.binary = binary
    with cluster:
        time.sleep(5)  # for the metrics that a node measures periodically
        names = public_names.collect(cluster, lambda path: file_of(release, path))
    # Nodes write these into the log, and COMMAND LIST does not show them.
    sources = run(["git", "grep", "-h", '"seshat\\.', release, "--", "src/commands",
                   "src/apply", "src/keyspace", ":!*_test.cc"]).stdout
    internal = {f"command {name}" for name in re.findall(r'"(seshat\.[a-z]+)"', sources)} - names
    names.update(f"internal-{name}" for name in internal)
    return "".join(f"{name}\n" for name in sorted(names))


def string_writes(tag):
    """Every write command of format 1, on new keys and on those of earlier calls."""
    return [
        *[("SET", f"{tag}:{i}", f"value {i}") for i in range(20)],
        *[("SET", f"{tag}:ttl:{i}", i, "PXAT", YEAR_2100_MS + i * DAY_MS) for i in range(8)],
        ("SET", f"{tag}:large", tag * (70_000 // len(tag))),
        ("APPEND", "grows", tag[0] * 60_000),  # the last one exceeds FORMAT_1_VALUE_BYTES_MAX
        ("SET", b"\x00\xff binary \r\n", tag.encode() + bytes(range(256))),
        ("SET", "", tag), ("SET", f"{tag}:empty", ""),
        ("MSET", f"{tag}:a", 1, f"{tag}:b", 2),
        ("SET", "first", tag, "NX"), ("SET", "first:ttl:0", tag, "XX", "KEEPTTL", "GET"),
        ("INCR", "counter"), ("INCRBY", "counter", 10), ("DECR", "down"), ("DECRBY", "down", 5),
        ("INCR", f"{tag}:0"), ("INCR", f"{tag}:ttl:1"),
        ("DEL", f"{tag}:1", f"first:{len(tag)}", "absent"),
        ("EXPIRE", f"{tag}:2", CENTURY_S), ("PEXPIRE", f"{tag}:ttl:2", 2000 * CENTURY_S, "GT"),
        ("EXPIRE", f"{tag}:3", -1), ("PERSIST", f"{tag}:ttl:3"),
        ("INCR", "expired"),
    ] + ([] if tag == "unacknowledged" else [("SET", "expired", 100, "PX", 1)])


def keys_of(commands):
    keys = set()
    for name, *arguments in commands:
        keys.update(arguments[::2] if name == "MSET" else arguments[:1])
    return {key if isinstance(key, bytes) else key.encode() for key in keys}


def send(node, commands):
    """Returns connections whose commands the node proposes without waiting for a commit: it reads
    the short commands at once, and each long one has a connection of its own."""
    packed = [b"".join(redis.Connection().pack_command(*command)) for command in commands]
    short = b"".join(each for each in packed if len(each) < 1000)
    connections = []
    for request in [short, *(each for each in packed if len(each) >= 1000)]:
        connections.append(socket.create_connection((node.host, node.client_port)))
        connections[-1].sendall(request + b"ECHO finished\r\n")
    time.sleep(0.5)
    return connections


def write(node, commands, **options):
    pipeline = releases.raw_client(node, **options).pipeline(transaction=False)
    for command in commands:
        pipeline.execute_command(*command)
    return pipeline.execute(raise_on_error=False)


def take_snapshot(node, flags, to):
    name = json.loads(run([node.binary, "snapshot", "create", "--json", *flags]).stdout)["name"]
    shutil.copytree(node.directory / "snapshots" / name, to)


def read_copies(cluster, nodes, read):
    """What `read` gives if only `nodes` start. The directories are left as they are."""
    for node in nodes:
        shutil.copytree(node.directory, node.directory.with_suffix(".kept"))
    releases.start(cluster, nodes)
    found = read(nodes[0])
    for node in nodes:
        node.kill()
        shutil.rmtree(node.directory)
        node.directory.with_suffix(".kept").rename(node.directory)
    return found


def record_format_1(cluster):
    """Leaves a stale node, a follower that has not applied acknowledged writes, and a leader whose
    log ends with writes that were never acknowledged."""
    for node in cluster.nodes:
        node.environment.update(SESHAT_LIMITS_VALUE_BYTES_MAX=str(FORMAT_1_VALUE_BYTES_MAX),
                                SESHAT_RAFT_ELECTION_TIMEOUT_MIN_MS="4000",
                                SESHAT_RAFT_ELECTION_TIMEOUT_MAX_MS="6000")
    releases.start(cluster)
    leader = cluster.node(json.loads(cluster.node(1).admin("/status")[1])["groups"][1]["leader"])
    follower, stale = cluster.others(leader)
    phases = {tag: string_writes(tag) for tag in ("first", "second", "unapplied", "unacknowledged")}
    keys = keys_of(sum(phases.values(), []))

    def read(node):
        return releases.dump_format_1(node, keys)

    write(leader, [("SET", "flushed", 1), ("FLUSHALL",), *phases["first"]])
    time.sleep(0.1)
    expected = {"leader": leader.id, "follower": follower.id, "stale": stale.id,
                "snapshot": read(leader)}
    take_snapshot(leader, ["--admin", leader.admin_address], cluster.directory / "snapshot")
    stale.kill()
    write(leader, phases["second"])

    # The follower stores the entries while the leader cannot tell it that they are committed.
    follower.pause()
    connections = send(leader, phases["unapplied"])
    leader.pause()
    follower.resume()
    time.sleep(0.5)
    follower.pause()
    leader.resume()
    replies = b""
    for count, connection in enumerate(connections, 1):
        while replies.count(b"finished") < count:
            replies += connection.recv(65536)
    follower.kill()
    assert re.findall(rb"^-.*?(?=\r)", replies, re.MULTILINE) == [
        b"-ERR value is not an integer or out of range"], replies

    connections = send(leader, phases["unacknowledged"])
    leader.kill()
    expected["without_leader"] = read_copies(cluster, [follower, stale], read)
    expected["with_leader"] = read_copies(cluster, [leader, stale], read)
    assert "0:b'unapplied:b'" in expected["without_leader"]
    assert "0:b'unacknowledged:b'" in expected["with_leader"]
    return expected


def writes_of_all_types(tag):
    many = range(700)  # enough for several pages
    return [
        *string_writes(tag),
        ("RPUSH", "list", *(f"{tag} {i}" for i in many)), ("LPOP", "list", 5),
        ("HSET", "hash", *(f"{tag} {i // 2}" for i in range(1400))),
        ("HSET", f"{tag}:hash", "a", 1),
        ("SADD", "set", *(f"{tag} {i}" for i in many)), ("SADD", f"{tag}:integers", 3, 1, 2),
        ("ZADD", "zset", *(each for i in many for each in (i / 4, f"{tag} {i}"))),
        ("PEXPIREAT", "zset", YEAR_2100_MS),
        ("PEXPIREAT", f"{tag}:hash", YEAR_2100_MS + DAY_MS),
        *[("XADD", "stream", "*", "n", i) for i in range(50)],
        ("XGROUP", "CREATE", "stream", tag, 0),
        ("XREADGROUP", "GROUP", tag, "consumer", "COUNT", 3, "STREAMS", "stream", ">"),
        ("PFADD", "hyperloglog", tag, *many), ("SETBIT", "bitmap", 1_000_000 + len(tag), 1),
        ("GEOADD", "geo", 13.4, 52.5, tag),
        ("EVAL", "return redis.call('INCR', KEYS[1])", 1, "by script"),
        ("MULTI",), ("INCR", "{a}transfer"), ("DECR", "{b}transfer"), ("EXEC",),
        ("ACL", "SETUSER", tag, "on", f">{tag}-password", f"~{tag}:*", "+@read"),
        ("FUNCTION", "LOAD", "REPLACE", "#!lua name=library\n"
         f"redis.register_function('tag', function() return '{tag}' end)"),
        ("SCRIPT", "LOAD", f"return '{tag}'"),
    ]


def writes_of_level_3(tag):
    fields = [f"field {i}" for i in range(700)]
    large, small = f"{releases.FIELD_TTL_PREFIX}{tag}", f"{releases.FIELD_TTL_PREFIX}small"
    return [
        ("HSET", large, *(each for field in fields for each in (field, tag))),
        ("HPEXPIREAT", large, YEAR_2100_MS, "FIELDS", 300, *fields[:300]),
        ("HPEXPIRE", large, 1, "FIELDS", 100, *fields[-100:]),
        ("HSETEX", small, "PXAT", YEAR_2100_MS + DAY_MS, "FIELDS", 1, tag, 1),
        ("SET", f"{tag}:paged", "x" * 40_000),
        # So many pages stay under the prefix of their former database.
        ("RPUSH", f"{tag}:moved", *(f"{i:01000}" for i in range(700))), ("MOVE", f"{tag}:moved", 3),
        ("RPUSH", f"{tag}:trimmed", *range(5000)), ("LTRIM", f"{tag}:trimmed", 4900, -1),
    ]


def writes_of_level_4(tag):
    stream = f"{tag}:released"
    return [
        ("JSON.SET", f"{tag}:document", "$", '{"text":"é","numbers":[1,2.5],"empty":null}'),
        ("JSON.NUMINCRBY", f"{tag}:document", "$.numbers[*]", 0.1),
        ("PEXPIREAT", f"{tag}:document", YEAR_2100_MS),
        ("JSON.SET", "document", "$", json.dumps({f"field {i}": tag * 20 for i in range(700)})),
        ("JSON.SET", "document", f"$.{tag}", "[true]"),
        *[("XADD", stream, f"{i}-0", "n", i) for i in range(1, 6)],
        ("XGROUP", "CREATE", stream, "group", 0),
        ("XREADGROUP", "GROUP", "group", "consumer", "STREAMS", stream, ">"),
        ("XNACK", stream, "group", "FAIL", "IDS", 1, "1-0"),
        ("XACKDEL", stream, "group", "IDS", 1, "2-0"),
        ("XDELEX", stream, "DELREF", "IDS", 1, "3-0"),
    ]


def write_all(node, tag):
    """Writes what the cluster's feature level supports."""
    level = node.client().info("everything").get("feature_level", 1)
    commands = writes_of_all_types(tag)
    if level >= 3:
        commands += writes_of_level_3(tag)
    if level >= 4:
        commands += writes_of_level_4(tag)
        assert node.ask("config", "set", *releases.CLUSTER_SETTING).returncode == 0
    errors = [str(reply) for reply in write(node, commands) if isinstance(reply, Exception)]
    assert errors == ["value is not an integer or out of range"], errors


def record_all_types(cluster):
    """The nodes are killed before they flush what they have applied since the snapshot."""
    releases.start(cluster)
    node = cluster.leader()
    expected = {}

    def write_and_read(tag):
        write_all(node, tag)
        write(node, [("SET", tag, "in another database")], db=3)
        time.sleep(0.1)
        return releases.dump(node)

    expected["snapshot"] = write_and_read("first")
    take_snapshot(node, ["--addr", node.internal_address], cluster.directory / "snapshot")
    for shard in (1, 2):
        assert node.ask("shard", "split", shard).returncode == 0
    cluster.wait_shards(3)
    expected["backup"] = write_and_read("second")
    with tempfile.TemporaryDirectory() as backups:
        assert node.ask("backup", "--to", backups).returncode == 0
        shutil.move(next(pathlib.Path(backups).iterdir()), cluster.directory / "backup")
    expected["nodes"] = write_and_read("unapplied")
    for each in cluster.nodes:
        each.pause()
    for each in cluster.nodes:
        each.kill()
    return expected


def without_local_traces(member):
    name = pathlib.PurePath(member.name).name
    if name == "RESERVE" or name.startswith("LOG") or name.endswith(".log") and "node-" in name:
        return None
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def cut_trailing_zeros(directory):
    """Write-ahead logs are preallocated. Returns their sizes, which releases.unpack restores."""
    sizes = {}
    for path in directory.glob("*/rocksdb/*.log"):
        sizes[str(path.relative_to(directory))] = path.stat().st_size
        path.write_bytes(path.read_bytes().rstrip(b"\0"))
    return sizes


def record_data(release, binary, directory, archive_path):
    with releases.recorded_cluster(release, directory) as cluster:
        for node in cluster.nodes:
            node.binary = binary
        expected = (record_format_1 if release == "9e89103" else record_all_types)(cluster)
    expected["file_sizes"] = cut_trailing_zeros(directory)
    pack(directory, expected, archive_path)


def record_archive(binary, directory, packed_path):
    archive = directory / "kept/archive"
    cluster = Cluster(directory, 1, environment=archiving(archive))
    node = cluster.node(1)
    node.binary = binary
    expected = {}
    with cluster:
        archived_moment(node, archive)
        for shard, tag in enumerate(["first", "second"], 1):
            write_all(node, tag)
            moment = archived_moment(node, archive)
            expected[moment] = releases.dump(node)
            assert node.ask("shard", "split", shard).returncode == 0
        node.client().flushall()
        archived_moment(node, archive)
    pack(archive.parent, expected, packed_path)


def pack(directory, expected, archive_path):
    (directory / "expected.json").write_text(json.dumps(expected, indent=1, sort_keys=True))
    with tarfile.open(archive_path, "w:xz") as archive:
        for path in sorted(directory.iterdir()):
            archive.add(path, path.name, filter=without_local_traces)


def main(commit, binary):
    version = run([binary, "--version"]).stdout.split()[1]
    release = commit if version == SHARED_VERSION else version
    folder = releases.RELEASES / release
    if folder.exists():
        sys.exit(f"{folder} exists. Set a new version, or delete an unfinished record.")
    folder.mkdir()
    with tempfile.TemporaryDirectory() as directory:
        (folder / "names.txt").write_text(record_names(commit, binary, directory))
    with tempfile.TemporaryDirectory() as directory:
        record_data(release, binary, pathlib.Path(directory), folder / "data.tar.xz")
    if "--archive" in run([binary, "serve", "--help"]).stdout:
        with tempfile.TemporaryDirectory() as directory:
            record_archive(binary, pathlib.Path(directory), folder / "archive.tar.xz")


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Replies that client programs rely on.

A test with the fixture `ports` or `client` runs against Redis 7.4, and against three nodes with
four shards. The first port, which is the client's, is that of a node that does not lead shard 1.
"""

import contextlib
import time

import pytest

from cluster import PATIENCE, Cluster, free_ports, seshat, wait_until
from real_redis import REDIS_7_4, RealRedis
from resp_connection import Connection, ErrorReply, encode, first_error

pytestmark = pytest.mark.usefixtures("hybrid_mode")

LARGE = "x" * 5000
DISCARDED = "EXECABORT Transaction discarded because of: "
OUTPUT_LIMIT = "client-output-buffer-limit"


@pytest.fixture(scope="module")
def sharded(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), shards=4) as running:
        yield running


@pytest.fixture(scope="module", params=["redis", "seshat"])
def ports(request, tmp_path_factory):
    if request.param == "seshat":
        cluster = request.getfixturevalue("sharded")
        leader = cluster.leader()
        yield [node.client_port for node in (*cluster.others(leader), leader)]
    else:
        with RealRedis(REDIS_7_4, tmp_path_factory.mktemp("redis")) as server:
            yield [server.port]


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda port: stack.enter_context(contextlib.closing(Connection(port, 20 * PATIENCE)))


@pytest.fixture
def client(ports, connect):
    connection = connect(ports[0])
    assert connection.call("FLUSHALL") == b"OK"
    return connection


@pytest.fixture
def configure(ports, connect):
    """CONFIG SET on every node, until the test ends."""
    def set_everywhere(name, value):
        for port in ports:
            assert connect(port).call("CONFIG", "SET", name, value) == b"OK"

    def change(name, value):
        stack.callback(set_everywhere, *connect(ports[0]).call("CONFIG", "GET", name))
        set_everywhere(name, value)

    with contextlib.ExitStack() as stack:
        yield change


def send(connection, *command):
    connection.exchange(encode(command), 0)


def is_connected(client, name):
    return f" name={name} ".encode() in client.call("CLIENT", "LIST")


def as_map(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2], strict=True)}


def add_entries(client, count, value, *options):
    client.pipeline([("XADD", "s", *options, f"{i + 1}-0", "f", value) for i in range(count)])


def radix_tree(client):
    info = as_map(client.call("XINFO", "STREAM", "s"))
    return info["radix-tree-keys"], info["radix-tree-nodes"]


@pytest.mark.parametrize("size, length", [(5000, 5), (3000, 5), (900, 7), (1, 99)])
def test_xadd_trims_in_blocks_of_limited_bytes(client, size, length):
    add_entries(client, 99, "x" * size, "MAXLEN", "~", 5)

    assert client.call("XLEN", "s") == length


def test_xtrim_trims_in_blocks_of_limited_bytes(client):
    add_entries(client, 150, LARGE)
    client.call("XGROUP", "CREATE", "s", "g", 0)

    assert client.call("XTRIM", "s", "MAXLEN", "~", 5, "LIMIT", 3) == 3
    assert client.call("XTRIM", "s", "MINID", "~", 121) == 117
    assert client.call("XTRIM", "s", "MAXLEN", "~", 5) == 25
    assert client.call("XTRIM", "s", "MAXLEN", "~", 0) == 5


def test_a_transaction_across_shards_trims_by_bytes_too(client):
    client.pipeline([["MULTI"], ["MSET", *"a1b2c3d4"]])
    add_entries(client, 9, LARGE, "MAXLEN", "~", 5)
    client.call("EXEC")

    assert client.call("XLEN", "s") == 5


def test_xinfo_counts_the_root_of_the_radix_tree(client):
    add_entries(client, 1, "v")
    assert radix_tree(client) == (1, 2)

    client.call("XTRIM", "s", "MAXLEN", 0)
    assert radix_tree(client) == (0, 1)


@pytest.mark.parametrize("count", [65, 128, 600])
@pytest.mark.parametrize("add, scan, element", [
    ("SADD", "SSCAN", "m{}"), ("SADD", "SSCAN", "{}"), ("HSET", "HSCAN", "f{} v"),
    ("ZADD", "ZSCAN", "1 m{}")])
def test_only_a_compact_collection_is_scanned_in_one_call(client, add, scan, element, count):
    words = [word for i in range(count) for word in element.format(i).split()]
    client.call(add, "c", *words)

    cursor, items = client.call(scan, "c", 0, "COUNT", 50)

    assert (cursor == b"0") == (len(items) == len(words)) == (count <= 128)


@pytest.mark.parametrize("count", [0, 1, 9])
def test_one_scan_covers_a_small_database(client, count):
    keys = [b"k%d" % i for i in range(count)]
    client.pipeline([("SET", key, "v") for key in keys])

    cursor, found = client.call("SCAN", 0)

    assert (cursor, sorted(found)) == (b"0", keys)
    assert client.call("SCAN", 0, "MATCH", "*0", "TYPE", "string") == [b"0", keys[:1]]
    assert client.call("SCAN", "x") == ErrorReply("ERR invalid cursor")
    assert client.call("SCAN", 0, "COUNT", 0) == ErrorReply("ERR syntax error")


def test_a_scan_returns_every_key_in_pages_of_about_count(client):
    keys = sorted(b"k%d" % i for i in range(100))
    client.call("SELECT", 3)
    client.pipeline([("SET", key, "v") for key in keys])

    pages = [client.call("SCAN", 0, "COUNT", 40)]
    while pages[-1][0] != b"0":
        pages.append(client.call("SCAN", pages[-1][0], "COUNT", 40))

    assert sorted(key for _, page in pages for key in page) == keys
    assert len(pages) == 3


def test_acl_log_has_ids_and_timestamps(client):
    client.call("AUTH", "nobody", "x")

    assert list(as_map(client.call("ACL", "LOG", 1)[0])) == [
        "count", "reason", "context", "object", "username", "age-seconds", "client-info",
        "entry-id", "timestamp-created", "timestamp-last-updated"]


def test_command_rules_are_kept_as_given(client):
    client.call("ACL", "SETUSER", "u", "reset", "+@set", "-@geo")

    assert as_map(client.call("ACL", "GETUSER", "u"))["commands"] == b"-@all +@set -@geo"


def test_a_rejected_exec_discards_the_transaction(client):
    aborted = ErrorReply(DISCARDED + "wrong number of arguments for 'exec' command")

    assert client.pipeline([["MULTI"], ["INCR", "k"], ["EXEC", "x"], ["INCR", "k"]]) == [
        b"OK", b"QUEUED", aborted, 1]
    assert client.call("EXEC", "x") == aborted
    client.call("SUBSCRIBE", "c")
    assert client.call("EXEC").text.startswith(DISCARDED + "Can't execute 'exec'")


def test_function_stats_that_waits_behind_a_function_shows_it(ports, client, connect, configure):
    configure("busy-reply-threshold", 1000)
    client.call("FUNCTION", "LOAD", "REPLACE",
                "#!lua name=lib\nredis.register_function('spin', function() while 1 do end end)")
    others = [connect(port) for port in ports]

    def running():
        for other in others:
            send(other, "FUNCTION", "STATS")
        replies = [other.receive() for other in others]
        assert first_error(replies) is None
        return all(reply[1] and as_map(reply[1])["name"] == b"spin" for reply in replies)

    send(client, "FCALL", "spin", 0)
    try:
        wait_until(running, 20, "every node shows the function")
    finally:
        others[0].call("FUNCTION", "KILL")
        client.receive()


def test_bgrewriteaof_is_scheduled_behind_bgsave(client):
    client.pipeline([["MULTI"], ["BGSAVE"], ["BGREWRITEAOF"]])

    assert first_error(client.call("EXEC")) is None


def test_cluster_links_has_both_directions_for_each_peer(sharded, connect, tmp_path):
    def links(client):
        found = [as_map(link) for link in client.call("CLUSTER", "LINKS")]
        return [(link["direction"], [(name, type(link[name])) for name in link]) for link in found]

    buses = free_ports(2)
    options = "--cluster-enabled", "yes", "--cluster-port"
    with (RealRedis(REDIS_7_4, tmp_path / "a", *options, buses[0]) as one,
          RealRedis(REDIS_7_4, tmp_path / "b", *options, buses[1]) as other):
        theirs, ours = connect(one.port), connect(sharded.node(1).client_port)
        theirs.call("CLUSTER", "MEET", "127.0.0.1", other.port, buses[1])

        wait_until(lambda: links(ours) == 2 * links(theirs) != [], 20, "the links are alike")


def test_timeout_closes_only_idle_clients(ports, connect, configure):
    blocked, subscriber, monitor, active = [connect(ports[0]) for _ in range(4)]
    send(blocked, "BLPOP", "list", 0)
    subscriber.call("SUBSCRIBE", "c")
    monitor.call("CLIENT", "SETNAME", "monitor")
    monitor.call("MONITOR")
    connect(ports[0]).call("CLIENT", "SETNAME", "sleeper")

    configure("timeout", 2)

    wait_until(lambda: not is_connected(active, "sleeper"), 20, "the idle client is closed")
    assert is_connected(active, "monitor")
    assert subscriber.call("PING") == [b"pong", b""]
    active.call("LPUSH", "list", "v")
    assert blocked.receive() == [b"list", b"v"]


def test_timeout_spares_a_client_that_has_just_been_unblocked(tmp_path, connect):
    with Cluster(tmp_path, count=1, shards=2) as cluster:
        node = cluster.nodes[0]
        first, *others = waiters = [connect(node.client_port) for _ in range(50)]
        for i, waiter in enumerate(waiters):
            send(waiter, "BLPOP", "a", "b", 2 + i / 50)
        node.client().config_set("timeout", 1)
        first.receive()

        node.pause()
        time.sleep(1)  # their replies and the check for idle clients become due together
        node.resume()

        assert [waiter.receive() for waiter in others] == [None] * len(others)


@pytest.mark.parametrize("limit", ["pubsub 1mb 0 0", "pubsub 0 1mb 1"])
def test_a_slow_subscriber_is_closed_at_its_limit(ports, client, connect, configure, limit):
    configure(OUTPUT_LIMIT, limit)
    connect(ports[0]).pipeline([["CLIENT", "SETNAME", "slow"], ["SUBSCRIBE", "c"]])

    for _ in range(24):  # more than the sockets hold, and less than the default limits
        client.call("PUBLISH", "c", "x" * 500_000)

    wait_until(lambda: not is_connected(client, "slow"), 20, "the subscriber is closed")
    assert len(client.call("ECHO", "x" * 2_000_000)) == 2_000_000


def test_output_limits_change_by_class_and_bad_values_change_nothing(client, configure):
    configure(OUTPUT_LIMIT, "NORMAL 1gb 1g 5 replica 3 2 1")
    configure(OUTPUT_LIMIT, "pubsub 32mb 8mb 60")

    for name, value, why in [
            (OUTPUT_LIMIT, "normal 1 2", "Wrong number of arguments in buffer limit"),
            (OUTPUT_LIMIT, "normal 0 0 0 master 1 2 3", "Invalid client class"),
            (OUTPUT_LIMIT, "normal x 2 3", "Error in hard, soft or soft_seconds"),
            (OUTPUT_LIMIT, "normal 1 2 -3", "Error in hard, soft or soft_seconds"),
            ("timeout", -1, "between 0 and 2147483647"),
            ("timeout", 1 << 31, "between 0 and 2147483647")]:
        assert why in client.call("CONFIG", "SET", name, value).text
    assert client.call("CONFIG", "GET", OUTPUT_LIMIT)[1] == (
        b"normal 1073741824 1000000000 5 slave 3 2 1 pubsub 33554432 8388608 60")


def test_imported_limits_and_a_new_password_hold_after_a_restart(tmp_path, connect):
    source, config = tmp_path / "redis.conf", tmp_path / "seshat.toml"
    source.write_text(f"{OUTPUT_LIMIT} normal 1\n")
    assert "redis.conf:1" in seshat("config", "import", source).stderr
    source.write_text(f"timeout 70\n{OUTPUT_LIMIT} normal 50k 0 0\n{OUTPUT_LIMIT} pubsub 3 2 1\n")
    assert seshat("config", "import", source, "--output", config).returncode == 0

    with Cluster(tmp_path, count=1, extra=["--config", str(config)]) as cluster:
        node = cluster.node(1)
        assert connect(node.client_port).pipeline([
            ["CONFIG", "SET", OUTPUT_LIMIT, "replica 6 5 4", "requirepass", "sesame"],
            ["AUTH", "sesame"], ["CONFIG", "REWRITE"]]) == [b"OK"] * 3
        node.kill()
        node.start()
        cluster.wait_ready()

        client = connect(node.client_port)
        assert client.call("AUTH", "sesame") == b"OK"
        assert "sesame" not in config.read_text()
        assert as_map(client.call("CONFIG", "GET", "timeout", OUTPUT_LIMIT)) == {
            "timeout": b"70", OUTPUT_LIMIT: b"normal 50000 0 0 slave 6 5 4 pubsub 3 2 1"}
        subscriber = connect(node.client_port)
        subscriber.pipeline([["AUTH", "sesame"], ["CLIENT", "SETNAME", "slow"], ["SUBSCRIBE", "c"]])
        client.call("PUBLISH", "c", "x" * 100_000)
        wait_until(lambda: not is_connected(client, "slow"), 20, "the subscriber is closed")


def test_requirepass_replaces_the_password_everywhere(ports, client, connect):
    assert first_error(client.call("CONFIG", "SET", "requirepass", "bad", "timeout", "x"))
    assert connect(ports[0]).call("PING") == b"PONG"
    client.call("AUTH", "default", "any")
    client.pipeline([("EVAL", "return 1", 1, key) for key in "abcdefgh"])  # takes script leases
    try:
        for password in "old", "new one":
            assert client.call("CONFIG", "SET", "requirepass", password) == b"OK"

        for other in map(connect, ports):
            assert other.call("AUTH", "old").text.startswith("WRONGPASS")
            assert other.call("EXEC") == ErrorReply(DISCARDED + "NOAUTH Authentication required.")
            assert other.call("AUTH", "new one") == b"OK"
    finally:
        assert client.call("CONFIG", "SET", "requirepass", "") == b"OK"
    wait_until(lambda: all(connect(port).call("PING") == b"PONG" for port in ports), 10,
               "no node asks for a password")


def test_idle_time_counts_from_the_last_use_on_any_node(ports, client, connect):
    def idle_time(key):
        return client.call("OBJECT", "IDLETIME", key)

    other = connect(ports[-1])
    other.pipeline([("SET", key, "v") for key in "uabcde"])
    wait_until(lambda: idle_time("u") >= 3, 20, "the keys are idle")

    assert first_error(other.pipeline([
        ["GET", "a"], ["MSET", "b", "v", "c", "v"], ["EVAL", "redis.call('GET', 'd')", 0],
        ["TTL", "u"], ["TYPE", "u"], ["EXISTS", "u"], ["OBJECT", "ENCODING", "u"],
        ["MEMORY", "USAGE", "u"], ["WATCH", "u"], ["CLIENT", "NO-TOUCH", "ON"], ["GET", "u"],
        ["TOUCH", "e"]])) is None

    assert max(map(idle_time, "abcde")) + 2 <= idle_time("u")
    assert idle_time("absent") is None
    client.pipeline([["MULTI"], ["SET", "a", "w"]])
    client.pipeline([["OBJECT", "IDLETIME", key] for key in "axyz"])
    assert client.call("EXEC") in ([b"OK", seconds, None, None, None] for seconds in (0, 1))

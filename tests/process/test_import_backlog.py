"""Whatever the source did, the follower applies it exactly once or names the command."""

import signal
import subprocess

import pytest

import test_import
from cluster import PATIENCE, Cluster, wait_until
from import_faults import Gate, replica_of
from real_redis import REDIS_8
from redis_content import FAR_MS, LIBRARY, content, run_all
from test_import import CHECKPOINT, Follower, assert_same, command, plant, run_import, start_source

shared_node, target = test_import.shared_node, test_import.target

LONG_SCRIPT = ("EVAL", """for i = 1, 10000 do
  redis.call('SELECT', i % 2); redis.call('INCR', 'n') end""", 0)
WITHIN_LONG_SCRIPT = rb"\nall \w+ \d+ \d+ \d+\s.*INCR"  # after a checkpoint with a count
CUT_OVER = ["--cutover", "--pause-source"]


@pytest.fixture
def source(tmp_path):
    with start_source(REDIS_8, tmp_path / "source", "--repl-backlog-size", "64mb") as server:
        yield server


@pytest.fixture(scope="module", params=[1, 2])
def small_node(request, tmp_path_factory):
    """With low limits, which a little data exceeds. The parameter is the number of shards."""
    limits = {"SESHAT_LIMITS_COMMAND_BYTES_MAX": str(8 << 20),
              "SESHAT_LIMITS_REQUEST_BYTES_MAX": str(3 << 20),
              "SESHAT_LIMITS_VALUE_BYTES_MAX": str(1 << 20)}
    with Cluster(tmp_path_factory.mktemp("small"), count=1, shards=request.param,
                 environment=limits) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def small_target(small_node):
    run_all(small_node.client(), ["FLUSHALL", "FUNCTION FLUSH"])
    return small_node


def copy(source, target):
    with Follower(source, target) as follower:
        follower.catch_up()


def counts(target):
    return [int(target.client(db=database).get("n") or 0) for database in (0, 1)]


# --- Sizes.

def test_a_backlog_that_exceeds_the_limits_of_a_transaction_is_applied(source, small_target):
    value = "x" * 100_000
    run_all(source.client(), [("SET", "t", value), ("RPUSH", "q", value),
                              *(("HSET", i, "f", value) for i in range(60))])
    copy(source, small_target)
    heavy = ["BITOP OR r t t", "SWAPDB 0 1", "INCR n", "SWAPDB 1 0", "RPOPLPUSH q q"] * 50
    run_all(source.client(), [*heavy, *(f"EXPIRE {i} 9000" for i in range(60)), "MULTI", *heavy,
                              "EXEC", ("RPUSH", "wide", *[value] * 35),
                              ("ZADD", "z", "GT", "CH", *range(10_000))])
    run_import(source, small_target, *CUT_OVER)
    assert_same(source, small_target)


@pytest.mark.parametrize("line, error", [
    ("BITOP NOT r t", 'BITOP NOT "r": ERR command needs more than'),
    (("XADD", "s", "*", *["x" * 500_000] * 30), 'XADD "s": ')],
    ids=["budget", "request"])
def test_a_command_that_cannot_fit_is_named(line, error, source, small_target):
    copy(source, small_target)
    run_all(source.client(), ["SETRANGE t 5000000 x", "SET before v", line, "SET after v"])
    assert error in run_import(source, small_target, "--follow", status=1)
    run_import(source, small_target, "--cutover", "--force")
    assert sorted(small_target.client().keys()) == [b"before", b"t"]


def test_a_command_with_over_a_million_arguments_is_applied(source, target):
    copy(source, target)
    connection = source.client().connection_pool.get_connection("")
    connection.send_packed_command([b"*1100002\r\n$5\r\nRPUSH\r\n" + b"$1\r\nl\r\n" * 1_100_001])
    assert connection.read_response() == 1_100_000
    run_import(source, target, *CUT_OVER)
    assert target.client().llen("l") == 1_100_000


# --- Long transactions.

def test_a_transaction_that_arrives_in_part_leaves_the_copy_as_it_was(source, target):
    source.client().set("k", "v", pxat=FAR_MS)
    with Follower(source, target) as follower:
        follower.catch_up()
        follower.process.send_signal(signal.SIGSTOP)  # so it gets only what the sockets hold
        client = source.client()
        client.eval("for i = 1, 300000 do redis.call('SET', 'k', ARGV[1]) end", 0, "x" * 50)
        for _ in range(100):  # each turn of the source's event loop sends a part
            client.ping()
        source.kill()
        source.start()
        follower.process.send_signal(signal.SIGCONT)
        assert follower.result()[0] == 1
    assert "--cutover --force keeps" in run_import(source, target, "--follow", status=1)
    run_import(source, target, "--cutover", "--force")
    assert content(target.client()) == {(0, b"k"): (b"v", FAR_MS)}


def test_a_transaction_that_has_begun_is_finished_without_the_source(source, target):
    with Gate(target, WITHIN_LONG_SCRIPT) as gate, Follower(source, gate.url) as follower:
        follower.catch_up()
        run_all(source.client(), [LONG_SCRIPT])
        gate.wait()
        source.kill()
        source.start()
        with subprocess.Popen(command(source, target, "--cutover", "--force"), text=True,
                              stderr=subprocess.PIPE) as cutover:
            assert "waiting for the follower" in cutover.stderr.readline()
            gate.open()
            assert cutover.wait(30 * PATIENCE) == 0
    assert counts(target) == [5000, 5000]


def test_a_transaction_is_resumed_only_from_a_primary_that_has_it(source, target):
    run_all(source.client(), ["CONFIG SET repl-ping-replica-period 3600"])
    with replica_of(source) as replica:
        with Gate(target, WITHIN_LONG_SCRIPT) as gate, Follower(source, gate.url) as follower:
            follower.wait_for_output("following")
            run_all(source.client(), ["SELECT 1", "SET k v"])
            wait_until(lambda: replica.client(db=1).get("k"), 10, "the replica has caught up")
            run_all(replica.client(), ["REPLICAOF NO ONE", "SET other v"])
            run_all(source.client(), [LONG_SCRIPT])
            gate.wait()
        assert 0 < sum(counts(target)) < 10_000
        assert "does not have the writes" in run_import(replica, target, *CUT_OVER, status=1)
    run_import(source, target, *CUT_OVER)
    assert_same(source, target)


# --- Errors in the target.

@pytest.mark.parametrize("first", ["SET half v", ("FUNCTION", "LOAD", LIBRARY)])
def test_an_error_is_seen_although_its_reply_is_lost(first, source, small_target):
    with Gate(small_target, rb"RPUSH.*EXEC") as gate, Follower(source, gate.url) as follower:
        gate.open(drops_replies=True)
        follower.catch_up()
        plant(small_target, "SET list planted")
        run_all(source.client(), ["SET before v", "MULTI", first, "RPUSH list v", "EXEC"])
        status, output = follower.result()
    assert status == 1 and 'RPUSH "list" failed in the target: WRONGTYPE' in output
    assert content(small_target.client()).keys() == {
        (0, b"before"), (0, b"list"), (0, CHECKPOINT.encode())}
    plant(small_target, "DEL list")
    assert "comparing" not in run_import(source, small_target, *CUT_OVER)
    assert_same(source, small_target)


@pytest.mark.parametrize("first_line", ["1 7 9 replay 1 1 1", "1 7 9 replay 1 1 1 checked"])
def test_a_copy_with_shifted_times_is_kept_only_by_force(source, target, first_line):
    source.client().set("k", "v", pxat=FAR_MS)
    copy(source, target)
    position = target.client().get(CHECKPOINT).split(b"\n")[-1]
    shifted = FAR_MS + 15 * 10**12
    run_all(target.client(), ["FLUSHALL", f"SET k v PXAT {shifted}", "HSET h f v",
                              f"HPEXPIREAT h {shifted} FIELDS 1 f",
                              ("SET", CHECKPOINT, first_line.encode() + b"\n" + position)])

    for mode in "--follow", "--cutover", "--verify":
        assert "--cutover --force" in run_import(source, target, mode, status=2)
    run_import(source, target, "--cutover", "--force")

    assert run_all(target.client(), ["PEXPIRETIME k", "HPEXPIRETIME h FIELDS 1 f", "DBSIZE"]) == [
        FAR_MS, [FAR_MS], 2]

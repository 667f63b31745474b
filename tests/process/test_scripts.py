"""Scripts on three nodes: each runs once, whatever happens to the leader, and can be stopped."""

import threading
from concurrent.futures import ThreadPoolExecutor

import redis

from cluster import PATIENCE, Cluster, wait_until
from resp_connection import Connection

INCREMENT = "return redis.call('incr', KEYS[1])"


def test_scripts_count_once_while_the_leader_is_killed(cluster):
    leader = cluster.leader_of("counter")
    others = cluster.others(leader)
    counts = [0] * 4
    errors = []
    stop = threading.Event()

    def increment(i):
        client = others[i % 2].client(socket_timeout=60)
        script = client.register_script(INCREMENT)
        try:
            while not stop.is_set():
                script(keys=["counter"])
                counts[i] += 1
        except redis.RedisError as error:
            errors.append(error)

    threads = [threading.Thread(target=increment, args=(i,), daemon=True) for i in range(len(counts))]
    for thread in threads:
        thread.start()
    wait_until(lambda: min(counts) > 20, 30, "scripts run")
    leader.kill()
    before = list(counts)
    wait_until(lambda: all(c > b + 20 for c, b in zip(counts, before)), 30, "scripts run again")
    stop.set()
    for thread in threads:
        thread.join(60)
    assert errors == []
    assert int(others[0].client().get("counter")) == sum(counts)


def test_a_script_that_never_ends_is_stopped_and_has_changed_nothing(cluster):
    leader = cluster.leader_of("k")
    other = cluster.others(leader)[0]
    other.client().set("k", "before")
    ended = []

    def loop():
        try:
            client = other.client(socket_timeout=60)
            client.eval("redis.call('set', KEYS[1], 'during') while true do end", 1, "k")
        except redis.ResponseError as error:
            ended.append(str(error))

    def is_busy():
        return leader_client.execute_command("FUNCTION", "STATS")[1]

    leader_client = leader.client()
    leader_client.config_set("busy-reply-threshold", 10)
    thread = threading.Thread(target=loop, daemon=True)
    thread.start()
    wait_until(is_busy, 10, "the script runs")
    assert other.client().get("k") == b"before"  # reads go on
    killer = other.client()

    def kill():
        try:
            return killer.script_kill()
        except redis.ResponseError:
            return False

    wait_until(kill, 10, "the script is there to be killed")
    thread.join(10 * PATIENCE)
    assert "Script killed by user" in ended[0]
    assert other.client().get("k") == b"before"
    assert other.client().set("k", "after")


def test_functions_are_there_after_a_change_of_leader(cluster):
    client = cluster.leader().client()
    client.function_load(
        "#!lua name=lib\nredis.register_function('add', function(keys, args) "
        "return redis.call('incrby', keys[1], args[1]) end)"
    )
    leader = cluster.leader()
    leader.kill()
    for calls, node in enumerate(cluster.others(leader), 1):
        assert node.client().fcall("add", 1, "k", 2) == 2 * calls


# The write keeps the list's root in the round. Its other pages are first read once the script sees
# the key `deleted`, which it never should.
READ_AFTER_DELETION = """
    if redis.call('exists', KEYS[1]) == 0 then return 'gone' end
    redis.call('lset', KEYS[1], 0, 'first')
    while #redis.call('keys', 'deleted*') == 0 do end
    return redis.call('lrange', KEYS[1], 0, -1)"""


def test_a_node_survives_when_the_next_leader_deletes_what_its_script_reads(tmp_path):
    with Cluster(tmp_path) as cluster, ThreadPoolExecutor() as pool:
        old = cluster.leader()
        new = cluster.others(old)[0]
        admin = Connection(old.client_port, 60)
        admin.call("RPUSH", "list", *["x" * 200] * 200)
        admin.call("CONFIG", "SET", "busy-reply-threshold", 10)
        reply = pool.submit(old.client(socket_timeout=60).eval, READ_AFTER_DELETION, 1, "list")
        wait_until(lambda: admin.call("FUNCTION", "STATS")[1], 10, "the script runs")

        assert old.ask("leader", "transfer", "--group", "data", "--to", new.id).returncode == 0
        new.client().pipeline().delete("list").set("deleted", 1).execute()
        index = new.group()["applied"]
        wait_until(lambda: old.group()["applied"] >= index, 10, "the old leader applies it")

        assert admin.call("SCRIPT", "KILL") == b"OK"
        assert reply.result() == b"gone", "it runs again on the new leader"


def test_a_replaced_function_runs_on_no_shard_even_if_a_lease_holder_was_frozen(tmp_path):
    def load(version):
        leader.client().function_load(
            f"#!lua name=lib\nredis.register_function('f', function() return {version} end)",
            replace=True)

    def versions(node):
        client = node.client()
        return {client.fcall("f", 1, f"key{i}") for i in range(40)}

    with Cluster(tmp_path, shards=4) as cluster:
        leader = cluster.leader()
        holder = wait_until(
            lambda: {cluster.leader_of(key) for key in "abcdefgh"} - {leader}, 30,
            "another node leads a shard").pop()
        load(1)
        assert versions(holder) == {1}

        holder.pause()
        load(2)
        holder.resume()

        assert versions(holder) == versions(leader) == {2}

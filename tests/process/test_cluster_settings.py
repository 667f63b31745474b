"""`seshat config set`, `get` and `unset`, and CONFIG SET of server-wide parameters."""

import json
import signal

import pytest
import redis

from cluster import Cluster, seshat, wait_until
from snapshots import save

EVENTS = "notify-keyspace-events"
LENGTH = "slowlog-max-len"
STANDALONE = ["--redis-mode", "standalone"]


def config(node, *arguments):
    result = node.ask("config", *arguments)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def shown(node, name):
    """(value, source) of each member; None for one that is missing."""
    return [None if each["missing"] else tuple(each["settings"][name].values())
            for each in json.loads(config(node, "get", name, "--json"))["nodes"]]


def value(node, name):
    return node.client().config_get(name)[name]


def subscribe(node):
    subscriber = node.client().pubsub()
    subscriber.subscribe("__keyevent@0__:expired")
    assert subscriber.get_message(timeout=30)["type"] == "subscribe"
    return subscriber


def assert_all_hear_expirations(writer, subscribers):
    keys = sorted(f"key:{i}".encode() for i in range(20))
    client = writer.client()
    for key in keys:
        client.set(key, 1, px=1)
    for subscriber in subscribers:
        assert sorted(subscriber.get_message(timeout=30)["data"] for _ in keys) == keys


@pytest.mark.parametrize("mode, count, shards", [("standalone", 5, 3), ("sentinel", 3, 1)])
def test_one_config_set_enables_events_everywhere_despite_a_failover(tmp_path, mode, count, shards):
    with Cluster(tmp_path, count, ["--redis-mode", mode], shards=shards) as cluster:
        leader = cluster.leader()
        subscribers = {node: subscribe(node) for node in cluster.nodes}

        leader.client().config_set(EVENTS, "Ex")

        assert_all_hear_expirations(leader, subscribers.values())
        leader.kill()
        del subscribers[leader]
        assert_all_hear_expirations(cluster.leader(), subscribers.values())


def test_in_hybrid_mode_config_set_stays_local(tmp_path):
    with Cluster(tmp_path, extra=["--redis-mode", "hybrid"]) as cluster:
        node = cluster.node(1)

        node.client().config_set("timeout", 999)

        assert shown(node, "timeout") == [("999", "local"), ("0", "default"), ("0", "default")]


def test_a_transaction_shares_only_server_wide_parameters(tmp_path):
    with Cluster(tmp_path, extra=STANDALONE) as cluster:
        for node in cluster.nodes:
            seconds = str(1000 + node.id)
            transaction = node.client().pipeline().incr("n")
            transaction.config_set("timeout", seconds, "acllog-max-len", node.id)
            transaction.config_get("timeout")

            assert transaction.execute() == [node.id, True, {"timeout": seconds}]
            assert [value(each, "timeout") for each in cluster.nodes] == [seconds] * 3
        assert shown(node, "acllog-max-len") == [("1", "local"), ("2", "local"), ("3", "local")]


@pytest.mark.parametrize("name, given, row", [
    ("redis.MaxMemory", "64GiB", "maxmemory 68719476736"),
    ("lua-time-limit", "1m", "busy-reply-threshold 60000"),
    ("log.level", "warn", "loglevel warning"),
    ("slowlog-log-slower-than", "-1", "slowlog-log-slower-than -1"),
    (EVENTS, "", EVENTS + ' ""'),
    ("client-output-buffer-limit normal", "2k 0 0", "client-output-buffer-limit normal 2000 0 0"),
    ("client-output-buffer-limit", "pubsub 1k 0 0", "client-output-buffer-limit pubsub 1000 0 0")])
def test_names_and_values_are_those_of_the_file(shared_cluster, name, given, row):
    printed = config(shared_cluster.node(2), "set", name, given)

    assert f"{row} cluster 1,2,3" in " ".join(printed.split())
    assert "cluster" not in config(shared_cluster.node(3), "unset", name).partition("NODES")[2]


def test_bad_input_changes_nothing_and_no_secret_is_repeated(shared_cluster):
    node = shared_cluster.node(1)
    before = config(node, "get")

    for *arguments, why in [("set", "requirepass", "sesame", "secrets cannot"),
                            ("set", "limits.clients_max", "5", "not a run-time setting"),
                            ("unset", "nope", "unknown, or not a run-time setting"),
                            ("set", "slowlog_max_len", "many", "invalid value"),
                            ("get", "nope*", "no run-time setting matches"),
                            ("set", "maxmemory", "much", "invalid value"),
                            ("set", "maxmemory", "", "it is empty"),
                            ("set", "maxmemory", "512", "would stop all writes"),
                            ("set", EVENTS, "Ey", "Invalid event class"),
                            ("set", EVENTS, "\x1b[2J", "printable"),
                            ("set", EVENTS, "required")]:
        result = node.ask("config", *arguments)
        assert result.returncode != 0 and why in result.stderr
        assert "sesame" not in result.stderr

    assert config(node, "get") == before
    assert "sesame" not in node.log_path.read_text()


def test_a_cluster_setting_overrides_flags_and_reloads_until_it_is_unset(tmp_path):
    file = tmp_path / "seshat.toml"
    file.write_text(f"[redis]\n{LENGTH} = 10\n")
    with Cluster(tmp_path, 1, ["--config", str(file), "--log-level", "error"]) as cluster:
        node = cluster.node(1)
        config(node, "set", LENGTH, 77)
        config(node, "set", "loglevel", "notice")
        node.client().config_rewrite()
        assert "77" not in file.read_text()

        file.write_text(f"[redis]\n{LENGTH} = 20\n")
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "reloaded the configuration" in node.log_tail(), 30, "the reload")

        assert "a cluster setting overrides" in node.log_tail()
        assert shown(node, LENGTH) == [("77", "cluster")]
        node.stop()
        node.log_path.unlink()
        cluster.wait_ready([node.start()])
        wait_until(lambda: LENGTH in node.log_path.read_text(), 10, "the warning after a restart")
        for name, configured in (LENGTH, "20"), ("loglevel", "error"):
            config(node, "unset", name)
            assert shown(node, name) == [(configured, "config")]


def test_nodes_that_were_down_or_join_and_a_restored_cluster_get_the_settings(tmp_path):
    with Cluster(tmp_path, environment={"SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0"}) as cluster:
        first, second, down = cluster.nodes
        config(first, "set", "timeout", "1h")
        down.kill()
        assert "node 3 is missing" in config(second, "set", LENGTH, 77)
        config(first, "unset", "timeout")
        for node in first, second:
            save(node)  # drops the changes from the log

        down.start()
        assert first.ask("node", "add", 4).returncode == 0
        cluster.start_joining(4, first)
        cluster.wait_ready()

        wait_until(lambda: shown(down, LENGTH) == [("77", "cluster")] * 4, 10, "the setting")
        wait_until(lambda: value(down, "timeout") == "0", 30, "the removal")
        backup = json.loads(first.ask("backup", "--to", tmp_path / "backups", "--json").stdout)

    restored = Cluster(tmp_path / "restored", 1)
    node = restored.node(1)
    assert seshat("snapshot", "restore", "--from", backup["folder"], "--data-dir", node.directory,
                  "--node-id", 1, "--initial-members", node.members).returncode == 0
    with restored:
        assert value(node, LENGTH) == "77"
        config(node, "set", LENGTH, 78)
        node.kill()
        node.start()
        restored.wait_ready()
        wait_until(lambda: value(node, LENGTH) == "78", 10, "the setting after a crash")


def test_without_a_quorum_only_get_and_local_changes_work(tmp_path):
    with Cluster(tmp_path, 2, STANDALONE) as cluster:
        node = cluster.node(1)
        client = node.client()
        client.ping()
        cluster.node(2).kill()
        wait_until(lambda: node.group("system")["role"] != "leader" and not node.is_ready(), 30,
                   "the loss of the quorum")

        with pytest.raises(redis.RedisError, match="not applied"):
            client.config_set(EVENTS, "Ex", LENGTH, 5)
        result = node.ask("config", "set", LENGTH, 6)

        assert result.returncode == 1 and "not applied" in result.stderr
        assert shown(node, LENGTH) == [("128", "default"), None]
        assert client.config_set(LENGTH, 7)

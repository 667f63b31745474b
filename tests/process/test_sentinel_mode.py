"""--redis-mode sentinel: clients that are set up for Sentinel find a live node by themselves."""

import contextlib

import pytest
import redis
from redis.sentinel import Sentinel

from cluster import Cluster, run, wait_until
from failover_clients import check_nothing_is_lost, wait_for_writes, writing
from network import Network
from tls_cluster import Certificates, TlsCluster

CLIENTS = ["ioredis", "node-redis", "redis-py"]
PASSWORD = "open-sesame"


@pytest.fixture(scope="module")
def network():
    with Network() as links:
        yield links


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, network):
    directory = tmp_path_factory.mktemp("cluster")
    (directory / "secret").write_text("s" * 32)
    (directory / "password").write_text(PASSWORD)
    extra = ["--redis-mode", "sentinel", "--cluster-secret-file", str(directory / "secret"),
             "--password-file", str(directory / "password")]
    with Cluster(directory, extra=extra, network=network) as running:
        yield running


def client(node):
    return node.client(password=PASSWORD)


def master_first(cluster):
    """A client asks the first Sentinel, so that is the hardest one to lose."""
    master = cluster.leader()
    return [master, *cluster.others(master)]


def test_sentinels_agree_on_the_master_and_announce_the_next_one(cluster):
    master, *replicas = master_first(cluster)
    addresses = {(node.host, node.client_port) for node in replicas}
    for node in cluster.nodes:
        sentinel = Sentinel([(node.host, node.client_port)], min_other_sentinels=2,
                            sentinel_kwargs={"password": PASSWORD})
        assert sentinel.discover_master("mymaster") == (master.host, master.client_port)
        wait_until(lambda each=sentinel: set(each.discover_slaves("mymaster")) == addresses, 10,
                   "both replicas")
        assert client(node).info()["role"] == ("master" if node is master else "slave")
    listener = client(replicas[0]).pubsub()
    listener.subscribe("+switch-master")
    assert listener.get_message(timeout=60)["type"] == "subscribe"

    assert client(replicas[1]).execute_command("SENTINEL FAILOVER", "mymaster")

    message = listener.get_message(timeout=60)["data"].decode()
    new = cluster.leader()
    assert message == f"mymaster {master.host} {master.client_port} {new.host} {new.client_port}"
    assert client(master).set("through the old master", 1)


def test_a_user_needs_only_the_documented_rules_to_ask_a_sentinel(cluster):
    node = cluster.nodes[0]
    client(node).execute_command("ACL", "SETUSER", "finder", "on", ">find", "+sentinel",
                                 "-sentinel|failover")
    finder = node.client(username="finder", password="find")

    assert finder.sentinel_get_master_addr_by_name("mymaster") is not None
    with pytest.raises(redis.exceptions.NoPermissionError):
        finder.sentinel_failover("mymaster")
    with pytest.raises(redis.AuthenticationError):
        node.client().sentinel_masters()


def test_clients_leave_a_master_that_is_killed_or_cut_off(cluster, network, tmp_path):
    nodes = master_first(cluster)
    with writing(CLIENTS, "sentinel", nodes, tmp_path, PASSWORD) as writers:
        network.cut_off(nodes[0])
        wait_for_writes(writers)
        network.heal(nodes[0])
        cluster.wait_ready()

        master = cluster.leader()
        master.kill()
        wait_for_writes(writers)
        master.start()
        cluster.wait_ready()
        check_nothing_is_lost(writers, client(master))


def test_clients_leave_a_master_that_is_removed(tmp_path):
    with Cluster(tmp_path, extra=["--redis-mode", "sentinel"]) as own:
        master, other, _ = nodes = master_first(own)
        with writing(CLIENTS, "sentinel", nodes, tmp_path) as writers:
            removed = other.ask("node", "remove", master.id)
            assert removed.returncode == 0, removed.stderr
            wait_until(lambda: not master.is_running(), 20, "the node stops")
            wait_for_writes(writers)
            check_nothing_is_lost(writers, other.client())
        assert len(other.client().sentinel_sentinels("mymaster")) == 1


def test_the_handshake_fails_on_a_node_without_a_leader(tmp_path):
    """Lettuce stays with the first Sentinel that answers its HELLO."""
    with Cluster(tmp_path, count=2, extra=["--redis-mode", "sentinel"]) as own:
        alone, other = own.nodes

        def hello():
            return run(["redis-cli", "-p", str(alone.client_port), "HELLO", "3"]).stdout
        other.kill()
        wait_until(lambda: hello().startswith("LOADING"), 5, "a refused handshake")
        other.start()
        wait_until(lambda: "proto" in hello(), 30, "an accepted handshake")


def test_a_client_finds_the_next_master_over_tls(tmp_path):
    certificates = Certificates(tmp_path)
    with TlsCluster(tmp_path, certificates, extra=["--redis-mode", "sentinel"]) as secured:
        options = certificates.client_options()
        sentinel = Sentinel([(node.host, node.client_port) for node in secured.nodes],
                            sentinel_kwargs=options, socket_timeout=10, **options)
        master = sentinel.master_for("mymaster")
        assert master.set("key", "value")

        secured.leader().kill()

        def reads():
            with contextlib.suppress(redis.RedisError):
                return master.get("key") == b"value"
        wait_until(reads, 30, "the client has found the next master")

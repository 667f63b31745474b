"""One link between two nodes is cut, and a third node relays."""

import concurrent.futures
import contextlib
import re
import threading

from cluster import Cluster, wait_until
from network import Network

KEYS = [f"key:{i}" for i in range(4)]


def relay_of(node, peer):
    found = re.search(rf'^transport_peer_relay{{.*peer="{peer.id}".*}} (\d+)', node.metrics(),
                      re.MULTILINE)
    return int(found[1]) if found else 0


@contextlib.contextmanager
def strict_clients(nodes):
    """A client on each node that tolerates no error. Gives a function that waits for all of them
    to make progress."""
    stop = threading.Event()
    rounds = dict.fromkeys(nodes, 0)

    def work(node):
        client = node.client()
        counters = [f"{{{key}}}{node.id}" for key in KEYS]
        client.delete(*counters)
        while not stop.wait(0.1):
            client.mset(dict.fromkeys(KEYS, node.id))
            assert len(set(client.mget(KEYS))) == 1
            for key in counters:
                assert client.eval("return redis.call('incr', KEYS[1])", 1, key) == rounds[node] + 1
            rounds[node] += 1

    def make_progress():
        before = dict(rounds)
        wait_until(lambda: all(task.result() if task.done() else rounds[node] > before[node] + 1
                               for node, task in tasks.items()), 10, "progress on all nodes")

    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        tasks = {node: pool.submit(work, node) for node in nodes}
        try:
            yield make_progress
        finally:
            stop.set()
    for task in tasks.values():
        task.result()


def test_all_nodes_serve_through_a_cut_a_restart_and_the_repair(tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("s" * 32)
    extra = ["--cluster-secret-file", str(secret), "--protected-mode", "no"]
    with Network() as network, Cluster(tmp_path, extra=extra, network=network, shards=3) as cluster:
        leader = cluster.leader()
        cut, third = cluster.others(leader)

        def wait_for_relay(node_id):
            wait_until(lambda: relay_of(leader, cut) == relay_of(cut, leader) == node_id, 20,
                       f"relay {node_id} in both directions")

        with strict_clients(cluster.nodes) as make_progress:
            make_progress()
            network.cut_link(leader, cut)
            make_progress()
            wait_for_relay(third.id)
        ends = " and ".join(map(str, sorted([leader.id, cut.id])))
        problem = f"the link between nodes {ends} is down; node {third.id} relays"
        wait_until(lambda: all(problem in node.ask("status").stdout for node in cluster.nodes), 10,
                   "the link in the status of every node")
        assert f"the link from node {cut.id} to node {leader.id} " in cut.log_path.read_text()

        cut.kill()
        cut.start()
        wait_for_relay(third.id)
        cluster.wait_ready()

        with strict_clients(cluster.nodes) as make_progress:
            make_progress()
            network.heal(cut)
            wait_for_relay(0)
            make_progress()
        wait_until(lambda: re.search(r"transport_relayed_streams{.*} 0\n", third.metrics()), 10,
                   "the end of the relayed streams")

"""The number of copies, and with it the fault tolerance, does not fall by itself."""

from cluster import Cluster, wait_until
from test_backup import back_up, restore, succeeds


def copies(cluster):
    return {len(shard["replicas"]) for shard in cluster.wait_shards(2) if shard["shard_id"] > 1}


def add_node(asked, number):
    return wait_until(
        lambda: (result := asked.ask("node", "add", number)).returncode == 0 and result,
        30, "the end of the previous change")


def test_five_initial_members_survive_two_failures_after_a_split_and_a_restore(tmp_path):
    with Cluster(tmp_path, 5, replicas=None) as cluster:
        succeeds(cluster.node(1).ask("shard", "split", 1))
        assert copies(cluster) == {5}
        backup = back_up(cluster.node(1), tmp_path / "backups")
        cluster.node(1).kill()
        cluster.node(2).kill()
        assert cluster.node(3).client().mset({"a": 1, "b": 1})

    copy = Cluster(tmp_path / "copy", 5, replicas=None)
    for node in copy.nodes:
        succeeds(restore(backup, node))
    with copy:
        assert copies(copy) == {5}


def test_shards_regain_their_copies_when_lost_nodes_are_replaced(tmp_path):
    with Cluster(tmp_path, 5, replicas=None) as cluster:
        first = cluster.node(1)
        succeeds(first.ask("shard", "split", 1))
        assert copies(cluster) == {5}
        for number in (4, 5):
            succeeds(first.ask("node", "remove", number))
            cluster.forget(cluster.node(number))
        wait_until(lambda: copies(cluster) == {3}, 30, "the removals")

        for number in (6, 7):
            add_node(first, number)
            cluster.wait_ready([cluster.start_joining(number, first)])

        wait_until(lambda: copies(cluster) == {5}, 30, "five copies")


def test_the_status_promises_what_a_split_keeps_and_existing_shards_keep_their_number(tmp_path):
    with Cluster(tmp_path, 5, replicas=3) as cluster:
        assert cluster.node(1).status()["fault_tolerance"]["nodes"] == 1
        succeeds(cluster.node(1).ask("shard", "split", 1))

        for node in cluster.nodes:
            node.stop()
            node.environment.clear()
        for node in cluster.nodes:
            node.start()
        cluster.wait_ready()

        assert copies(cluster) == {3}


def test_adding_a_node_tells_whether_it_adds_a_copy_or_room(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first = cluster.node(1)
        assert "adds a copy" in first.ask("node", "add", 3).stderr
        cluster.wait_ready([cluster.start_joining(3, first)])

        added = add_node(cluster.others(cluster.leader())[0], 4)

        assert "adds room" in added.stderr

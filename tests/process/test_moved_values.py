"""MOVE leaves the pages of a large value in its former database, which must never show."""

from cluster import Cluster, seshat

ELEMENTS = [b"%01000d" % i for i in range(1500)]


def test_moved_values_survive_a_split_a_flush_and_a_crash(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        node = cluster.node(1)
        keys = ["a", "b"]  # in the upper and the lower half of the slots
        for key in keys:
            node.client().rpush(key, *ELEMENTS)
            assert node.client().move(key, 1)

        split = node.ask("shard", "split", 1)
        assert split.returncode == 0, split
        assert node.client(db=1).move("a", 2)
        node.client(db=1).mset({"{a}small": 1, "{b}small": 1})
        transaction = node.client(db=1).pipeline().rpush("b", "last").get("{a}small")
        assert transaction.execute() == [len(ELEMENTS) + 1, b"1"]
        assert node.client(db=1).move("b", 2)
        for database in 0, 1:
            node.client(db=database).flushdb()
        node.kill()
        node.start()
        cluster.wait_ready()

        assert node.client(db=2).lrange("a", 0, -1) == ELEMENTS
        assert node.client(db=2).lrange("b", 0, -1) == [*ELEMENTS, b"last"]
        assert node.stop() == 0
        inspection = seshat("inspect", "--data-dir", node.directory)
        assert inspection.returncode == 0, inspection

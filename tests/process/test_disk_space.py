"""Deleted data gives its disk space back on a node that is left alone."""

import contextlib

from cluster import Cluster, wait_until
from snapshots import save, values, write_all

MIB = 1 << 20
SETTINGS = {"SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0", "SESHAT_SNAPSHOTS_INTERVAL_SECONDS": "0"}


def table_bytes(node):
    """Of the database and its snapshots, which share files."""
    while True:
        with contextlib.suppress(FileNotFoundError):  # files come and go
            files = [path.stat() for path in node.directory.rglob("*.sst")]
            return sum({file.st_ino: file.st_size for file in files}.values())


def test_del_expiry_flushdb_and_ltrim_shrink_the_database_its_log_and_its_snapshots(tmp_path):
    with Cluster(tmp_path, count=1, environment=SETTINGS) as cluster:
        node = cluster.nodes[0]
        client, other_database = node.client(), node.client(db=1)
        deleted, expired = (values(seed, 2000, 4000, f"set{seed}") for seed in (1, 2))
        write_all(node, deleted | expired)
        other_database.mset(values(3, 2000, 4000))
        client.rpush("list", *values(4, 2000, 4000).values())
        save(node)
        assert table_bytes(node) > 30 * MIB

        client.delete(*deleted)
        with client.pipeline(transaction=False) as pipeline:
            for key in expired:
                pipeline.pexpire(key, 1)
            pipeline.execute()
        other_database.flushdb()
        client.ltrim("list", 0, 9)

        wait_until(lambda: table_bytes(node) < 16 * MIB, 30, "the space of the deleted data")
        assert client.llen("list") == 10

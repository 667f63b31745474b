"""The largest row that a client can write passes through snapshots, slot moves and backups.

The row is written under a raised request limit and travels under the default one. With
SESHAT_TEST_FULL=1 it is also written under the default.
"""

import os
import random

import pytest

from cluster import Cluster, slot_of, wait_until
from snapshots import snapshot_and_cut
from test_backup import back_up, restored, succeeds

MIB = 1 << 20
# A loaded machine can take longer than the default election timeout to copy one such entry.
SETTINGS = {"SESHAT_SHARDS_BALANCE": "no", "SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0",
            "SESHAT_SNAPSHOTS_SEND_BYTES_PER_SECOND_MAX": "0",
            "SESHAT_RAFT_ELECTION_TIMEOUT_MIN_MS": "4000",
            "SESHAT_RAFT_ELECTION_TIMEOUT_MAX_MS": "6000",
            "SESHAT_LIMITS_LEADER_WAIT_MS_MAX": "25000"}
LIMITS = [f"SESHAT_LIMITS_{name}_BYTES_MAX" for name in ("REQUEST", "PROPOSAL", "FORWARD")]
REQUEST_LIMITS = [70 * MIB, 64 * MIB] if os.environ.get("SESHAT_TEST_FULL") else [70 * MIB]


def largest_entry(request_bytes):
    """Five fields that do not compress and leave 200 bytes for the rest of the request."""
    chance = random.Random(1)
    return {b"f%d" % i: chance.randbytes((request_bytes - 200) // 5) for i in range(5)}


@pytest.mark.parametrize("limit", REQUEST_LIMITS)
def test_the_largest_row_is_transferred_moved_backed_up_and_restored(tmp_path, limit):
    entry = largest_entry(limit)
    (tmp_path / "new").mkdir()
    raised = {**SETTINGS, **dict.fromkeys(LIMITS, str(limit))}
    with Cluster(tmp_path, environment=raised) as cluster:
        leader = cluster.leader()
        away, other = cluster.others(leader)
        away.kill()
        leader.client().xadd("stream", entry, id="1-1")
        snapshot_and_cut([leader, other])
        for node in cluster.nodes:
            node.stop()
            node.environment = SETTINGS
        for node in cluster.nodes:
            node.start()

        wait_until(lambda: "installed a snapshot" in away.log_path.read_text(), 15, "the snapshot")
        cluster.wait_ready()
        slot = slot_of("stream")
        succeeds(away.ask("shard", "split", 1, "--slots", slot))
        backup = back_up(away, tmp_path / "backups")

    new = restored(backup, tmp_path / "new", 1)
    new.nodes[0].environment["SESHAT_LIMITS_CLIENT_OUTPUT_HARD_BYTES_MAX"] = str(2 * limit)
    with new:
        assert new.nodes[0].client().xrange("stream") == [(b"1-1", entry)]

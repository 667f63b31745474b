"""Jobs, connections and key placement for the tests of job delivery and of long pipelines."""

import contextlib
import dataclasses
import itertools

from cluster import PATIENCE, Node, slot_of, wait_until
from resp_connection import Connection

TIMEOUT_S = 15 * PATIENCE


def connect(node):
    return contextlib.closing(Connection(node.client_port, TIMEOUT_S, node.host))


def make_job(name, size):
    """Both ends carry the name, so that a reply made of parts of two jobs equals neither."""
    label = f"<{name}>".encode()
    return label + b"." * (size - 2 * len(label)) + label


def abridged(reply):
    """A reply for a failure message. pytest would spend minutes comparing the whole of it."""
    if isinstance(reply, list):
        return [*map(abridged, reply[:3]), *([f"{len(reply)} in all"] if len(reply) > 3 else [])]
    if isinstance(reply, bytes) and len(reply) > 60:
        return f"{reply[:40].rstrip(b'.')} of {len(reply)} bytes"
    return reply


def expect(reply, expected):
    if reply != expected:
        raise AssertionError(f"got {abridged(reply)}, expected {abridged(expected)}")


def push(node, queue, jobs):
    """Appends jobs of equal size, in requests of about 4 MiB."""
    step = max(1, (4 << 20) // len(jobs[0]))
    client = node.client()
    for first in range(0, len(jobs), step):
        client.rpush(queue, *jobs[first:first + step])


@dataclasses.dataclass
class Placement:
    """The nodes of a cluster by their role for the keys that start with `tag`."""

    tag: str
    other_tag: str | None  # of another shard, if there is one
    leader: Node
    followers: list[Node]
    outsiders: list[Node]  # the nodes without a replica

    def node(self, role):
        return {"leader": [self.leader], "follower": self.followers,
                "no replica": self.outsiders}[role][0]


def tag_of_each_shard(cluster):
    """A hash tag for each shard, by the shard's id."""
    node = cluster.nodes[0]
    tags = {}
    ranges = [(int(first), int(last or first), shard["shard_id"]) for shard in node.shards()
              if shard["slot_count"]
              for first, _, last in (part.partition("-") for part in shard["slots"].split(","))]
    for number in itertools.count():
        slot = slot_of(number)
        tags.setdefault(next(shard for first, last, shard in ranges if first <= slot <= last),
                        f"{{{number}}}")
        if len(tags) == len({shard for _, _, shard in ranges}):
            return tags


def place(cluster):
    """Chooses the last shard, because the first has a replica on every node.

    Pre: all nodes run. Returns once they agree on the shard's leader.
    """
    *others, (shard_id, tag) = sorted(tag_of_each_shard(cluster).items())

    def agreed_shard():
        views = [shard for node in cluster.nodes for shard in node.shards()
                 if shard["shard_id"] == shard_id]
        leaders = {shard["leader"] for shard in views}
        return len(views) == len(cluster.nodes) and len(leaders) == 1 and all(leaders) and views[0]

    shard = wait_until(agreed_shard, 10, f"a leader of shard {shard_id}")
    leader = cluster.node(shard["leader"])
    return Placement(tag, others[-1][1] if others else None, leader,
                     [node for node in cluster.others(leader) if node.id in shard["replicas"]],
                     [node for node in cluster.nodes if node.id not in shard["replicas"]])


def revive(cluster):
    """Resumes the nodes that are frozen, and restarts those that were killed."""
    for node in cluster.nodes:
        if node.is_running():
            node.resume()
        else:
            node.start()
    cluster.wait_ready()

"""Clients that wait for an element: each goes to one of them, whatever happens to the nodes."""

import socket
import threading
import time

import pytest
import redis

from cluster import wait_until


class Waiter(threading.Thread):
    """Sends one blocking command and keeps its reply."""

    def __init__(self, node, *command):
        super().__init__(daemon=True)
        self.client = node.client(socket_timeout=None, single_connection_client=True)
        self.command = command
        self.reply = None
        self.error = None
        self.start()

    def run(self):
        try:
            self.reply = self.client.execute_command(*self.command)
        except redis.RedisError as error:
            self.error = error

    def done(self):
        return not self.is_alive()

    def leave(self):
        """Breaks its connection; the thread that waits for the reply closes the rest."""
        self.client.connection._sock.shutdown(socket.SHUT_RDWR)


def blocked(node):
    return node.client().info("clients")["blocked_clients"]


def wait_blocked(node, count):
    wait_until(lambda: blocked(node) == count, 10, f"{count} clients blocked at node {node.id}")


def test_first_come_first_served_at_all_nodes_and_through_a_change_of_leader(cluster):
    leader = cluster.leader_of("queue")
    replicas = cluster.replicas_of("queue")
    others = sorted(cluster.others(leader), key=lambda node: node in replicas)
    waiters = []
    for i in range(6):
        node = others[i % 2]
        waiters.append(Waiter(node, "BLPOP", "queue", 0))
        wait_blocked(node, i // 2 + 1)
    lost = Waiter(leader, "BLPOP", "queue", 0)
    wait_blocked(leader, 1)

    leader.kill()
    wait_until(lost.done, 10, "the client of the dead node")
    assert others[0].client().rpush("queue", *range(7)) == 7
    for i, waiter in enumerate(waiters):
        wait_until(waiter.done, 10, f"waiter {i} served: {waiter.error}")
        assert waiter.reply == (b"queue", str(i).encode())
    # Nothing went to the client that died with its node.
    assert others[0].client().lrange("queue", 0, -1) == [b"6"]


def test_a_client_that_times_out_or_leaves_takes_nothing(cluster):
    node = cluster.others(cluster.leader())[0]
    started = time.monotonic()
    assert node.client().execute_command("BLPOP", "none", "0.3") is None
    assert time.monotonic() - started >= 0.3
    assert node.client().blmove("none", "other", 0.01) is None

    gone = Waiter(node, "BLPOP", "queue", 0)
    wait_blocked(node, 1)
    gone.leave()
    wait_blocked(node, 0)
    client = node.client()

    def stays():
        client.delete("queue")
        client.rpush("queue", "a")
        return client.llen("queue") == 1
    wait_until(stays, 10, "nobody waits any more")


def test_a_client_that_hangs_up_before_it_waits_is_closed_at_once(cluster):
    """Or it would take an element with it. The sweep of idle connections would need 30 s here."""
    node = cluster.nodes[0]
    started = time.monotonic()
    for _ in range(30):
        with socket.create_connection((node.host, node.client_port), timeout=60) as client:
            client.sendall(b"BLPOP queue 0\r\n")
            client.shutdown(socket.SHUT_WR)
            assert client.recv(1) == b""
    assert time.monotonic() - started < 15


def test_each_element_goes_to_one_client(cluster):
    got = []
    producers_done = threading.Event()

    def consume(node):
        client = node.client()
        while True:
            reply = client.blpop("jobs", timeout=1)
            if reply:
                got.append(int(reply[1]))
            elif producers_done.is_set():
                return
    consumers = [threading.Thread(target=consume, args=(node,))
                 for node in cluster.nodes for _ in range(3)]
    for consumer in consumers:
        consumer.start()
    client = cluster.nodes[0].client()
    for i in range(500):
        client.lpush("jobs", i)
    producers_done.set()
    for consumer in consumers:
        consumer.join()
    assert sorted(got) == list(range(500))


def test_a_transaction_does_not_wait(cluster):
    pipeline = cluster.nodes[0].client().pipeline()
    pipeline.blpop("none", timeout=0)
    pipeline.brpoplpush("none", "other", timeout=0)
    assert pipeline.execute() == [None, None]
    with pytest.raises(redis.ResponseError, match="timeout is negative"):
        cluster.nodes[0].client().execute_command("BLPOP", "none", "-1")

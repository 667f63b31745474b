"""Users on three nodes: the same ones everywhere, whoever leads, and after a restart."""

import pytest
import redis

from cluster import wait_until
from resp_connection import Connection


def users_of(node, **login):
    return node.client(**login).execute_command("ACL", "LIST")


def test_users_are_the_same_on_all_nodes_whoever_leads(cluster):
    leader = cluster.leader()
    first, second, *_ = cluster.others(leader)
    first.client().execute_command("ACL", "SETUSER", "shop", "on", ">secret", "~cart:*", "+set", "+eval")
    shop = first.client(username="shop", password="secret")
    assert shop.set("cart:1", "apples")

    leader.kill()
    wait_until(lambda: cluster.leader(cluster.others(leader)), 30, "another leader")
    second.client().execute_command("ACL", "SETUSER", "shop", "+get")
    assert second.client(username="shop", password="secret").get("cart:1") == b"apples"
    for node in (first, second):
        try:
            node.client(username="shop", password="secret").eval("return redis.call('get', 'price')", 0)
            raise AssertionError("a script may not read what its user may not")
        except redis.ResponseError as error:
            assert "No permissions to access a key" in str(error)

    leader.start()
    cluster.wait_ready()
    wanted = users_of(second)
    assert len(wanted) == 2
    wait_until(lambda: users_of(leader) == wanted, 10, "the node that was away has the users")


def test_a_node_that_starts_knows_its_users_before_anybody_connects(cluster):
    node = cluster.others(cluster.leader())[0]
    node.client().execute_command("ACL", "SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all")
    node.client().execute_command("ACL", "SETUSER", "default", "off")
    node.kill()
    node.start()

    def first_answer():
        try:
            return node.client().ping()
        except redis.AuthenticationError as error:
            return str(error)
        except redis.ConnectionError:
            return None
    assert wait_until(first_answer, 30, "an answer") == "Authentication required."
    cluster.wait_ready()
    assert len(users_of(node, username="admin", password="secret")) == 2

    node.stop()
    node.extra = [*node.extra, "--default-user-recovery"]
    node.start()
    cluster.wait_ready([node])
    assert node.client().execute_command("ACL", "SETUSER", "default", "on") == b"OK"
    assert cluster.leader().client().ping()


def test_no_connection_passes_to_the_next_user_of_the_same_name(cluster):
    leader = cluster.leader()
    admin = Connection(leader.client_port, 30)
    admin.call("ACL", "SETUSER", "app", "on", ">old", "+ping")
    connections = [Connection(node.client_port, 30) for node in cluster.nodes]
    assert all(each.call("AUTH", "app", "old") == b"OK" for each in connections)

    # One log entry, so that the deletion and the new user arrive together.
    assert admin.pipeline([["MULTI"], ["ACL", "SETUSER", "app", "off", "resetpass", "-@all"],
                           ["ACL", "DELUSER", "app"],
                           ["ACL", "SETUSER", "app", "on", ">new", "+@all", "~*"],
                           ["EXEC"]])[-1] == [b"OK", 1, b"OK"]

    for node, connection in zip(cluster.nodes, connections, strict=True):
        assert node.client(username="app", password="new").ping()
        with pytest.raises(ConnectionError):
            connection.exchange(b"", 1)

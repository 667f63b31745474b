"""Operating a cluster by the HTTP routes of its admin addresses."""

import hashlib
import hmac
import json
import time

from cluster import Cluster, wait_until
from network import Network
from public_names import request

POST_ROUTES = ["/leader/transfer?group=data", "/snapshot", "/node/add?node=9",
               "/node/remove?node=1", "/node/replace?node=1&by=9"]


def post(node, path, headers=None):
    status, body = request(node, "POST", path, headers)
    return status, json.loads(body)


def member_ids(node):
    return [member["node_id"] for member in json.loads(node.admin("/status")[1])["nodes"]]


def test_a_transfer_names_the_leaders_admin_address_and_succeeds_there(shared_cluster):
    leader = shared_cluster.leader()
    follower = shared_cluster.others(leader)[0]
    path = f"/leader/transfer?group=data&to={follower.id}"
    wait_until(lambda: follower.group()["leader"] == leader.id, 10, "the follower knows the leader")

    status, answer = post(follower, path)

    assert (status, answer["outcome"]) == (421, "not leader")
    assert answer["leader_admin_address"] == leader.admin_address
    assert post(leader, path) == (200, {
        "outcome": "done", "group_id": 1, "group": "data", "node_id": leader.id,
        "leader": follower.id, "leader_admin_address": "", "problem": ""})


def test_routes_change_members_and_take_snapshots(shared_cluster):
    node = shared_cluster.node(1)
    done = (200, {"outcome": "done", "node_id": 1, "problem": ""})

    assert post(node, "/node/add?node=4") == done
    wait_until(lambda: 4 in member_ids(node), 10, "node 4 is listed")
    assert post(node, "/node/remove?node=4") == done
    wait_until(lambda: 4 not in member_ids(node), 10, "node 4 is gone")
    assert post(node, "/node/replace?node=3&by=5") == done
    wait_until(lambda: 5 in member_ids(node), 10, "node 5 is listed")
    assert post(node, "/node/remove?node=5") == done
    wait_until(lambda: member_ids(node) == [1, 2, 3], 10, "the replacement is cancelled")
    status, answer = post(node, "/snapshot")
    assert (status, (node.directory / "snapshots" / answer["name"]).is_dir()) == (200, True)


def test_malformed_requests_and_those_of_browsers_are_refused(shared_cluster):
    node = shared_cluster.node(1)

    for path in POST_ROUTES:
        assert request(node, "GET", path)[0] == 405
        assert post(node, path, {})[0] == 403
        assert post(node, path, {"X-Seshat": "1", "Origin": "null"})[0] == 403
    for path in ["/leader/transfer", "/leader/transfer?group=data&to=x", "/node/add?node=0",
                 "/node/remove", "/node/replace?node=1", "/node/add?node=" + "9" * 600]:
        assert post(node, path)[0] == 400, path
    assert post(node, "/node/remove?node=99")[0] == 409
    assert 9 not in member_ids(node)


def test_with_a_secret_a_post_needs_the_proof_for_its_route(tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("s" * 32)

    def proving(path, key=b"s" * 32):
        seconds = int(time.time())
        proof = hmac.new(key, f"{path} {seconds}".encode(), hashlib.sha256).hexdigest()
        return {"X-Seshat": "1", "Authorization": f"Seshat {seconds} {proof}"}

    with Cluster(tmp_path, count=1, extra=["--cluster-secret-file", str(secret)]) as cluster:
        node = cluster.node(1)

        for path in POST_ROUTES:
            assert post(node, path)[0] == 403
        assert post(node, "/snapshot", proving("/node/add"))[0] == 403
        assert post(node, "/snapshot", proving("/snapshot", b"t" * 32))[0] == 403
        assert post(node, "/snapshot", proving("/snapshot"))[0] == 200


def test_without_a_secret_a_post_from_another_machine_is_refused(tmp_path):
    with Network() as network, Cluster(tmp_path, count=1, network=network, extra=[
            "--insecure-internal", "--protected-mode", "no"]) as cluster:
        node = cluster.node(1)

        for path in POST_ROUTES:
            status, answer = post(node, path)
            assert (status, "its own machine only" in answer["error"]) == (403, True)
        assert member_ids(node) == [1]

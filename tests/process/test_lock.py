"""The lock in docs/consistency.md, as it is printed there."""

import pathlib
import time

import pytest

DOCS = pathlib.Path(__file__).parents[2] / "docs" / "consistency.md"


@pytest.fixture(scope="module")
def printed():
    code = DOCS.read_text().split("```python\n")[1].split("```")[0]
    names = {}
    exec(compile(code, DOCS, "exec"), names)
    return names


@pytest.fixture
def clients(shared_cluster):
    nodes = [node.client() for node in shared_cluster.nodes]
    nodes[0].flushall()
    yield nodes
    for client in nodes:
        client.close()


def test_one_owner_at_a_time(clients, printed):
    first, second = (printed["Lock"](client, "lock") for client in clients[:2])

    token = first.acquire()
    assert token > 0
    assert second.acquire() is None
    assert first.acquire() == token  # as after a reply that was lost
    assert first.renew() > token
    first.release()
    assert second.acquire() > token


def test_who_lost_the_lock_can_neither_write_nor_disturb(clients, printed):
    file = printed["ProtectedFile"]()
    slow = printed["Lock"](clients[0], "lock", ttl_ms=50)
    quick = printed["Lock"](clients[1], "lock")
    file.write(slow.acquire(), b"slow")
    deadline = time.monotonic() + 30
    while quick.acquire() is None:
        assert time.monotonic() < deadline
    file.write(quick.token, b"quick")

    with pytest.raises(PermissionError):
        file.write(slow.token, b"late")
    assert slow.renew() is None
    slow.release()

    assert file.content == b"quick"
    assert clients[2].execute_command("SESHAT.GETV", "lock") == [quick.owner, quick.token]

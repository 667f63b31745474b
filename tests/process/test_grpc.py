"""gRPC on the internal port: real clients, health, reflection, and what is no request at all."""

import importlib.util
import itertools
import os
import pathlib
import random
import shutil
import socket
import subprocess
import sys

import grpc
import pytest

from cluster import PATIENCE, Cluster, wait_until
from test_javascript_clients import CACHE, CLIENTS

ROOT = pathlib.Path(__file__).parents[2]
WRITES = 100  # before the leader dies, and after
MALFORMED = int(os.environ.get("SESHAT_MALFORMED_REQUESTS", "2000"))
AT_ONCE = 50  # of these


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    """examples/grpc_client.py, with the stubs that its first lines say how to make."""
    stubs = tmp_path_factory.mktemp("stubs")
    subprocess.run(["protoc", "-I", ROOT / "proto", f"--python_out={stubs}", f"--grpc_out={stubs}",
                    f"--plugin=protoc-gen-grpc={shutil.which('grpc_python_plugin')}",
                    "seshat/v1/key_value.proto"], check=True)
    sys.path.insert(0, str(stubs))
    spec = importlib.util.spec_from_file_location("grpc_client", ROOT / "examples/grpc_client.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    yield module
    sys.path.remove(str(stubs))


def channel_to(node):
    return grpc.insecure_channel(node.internal_address)


def raw_call(node, method, request, seconds=10 * PATIENCE):
    """The bytes of the response."""
    with channel_to(node) as channel:
        return channel.unary_unary(method)(request, timeout=seconds)


def read_page(node, example, **request):
    responses = list(example.Nodes([node.internal_address]).call(
        "Range", sys.modules[example.GetRequest.__module__].RangeRequest(prefix=b"p:", **request)))
    return ({entry.key: entry.value for each in responses for entry in each.entries},
            responses[-1].next_page_token if responses else b"")


@pytest.mark.parametrize("shards", [1, 4])
def test_a_walk_with_tokens_has_every_lasting_key_in_order(tmp_path, example, shards):
    names = [b"p:%04d" % i for i in range(1000)]
    with Cluster(tmp_path, shards=shards) as cluster:
        client = cluster.nodes[0].client()
        client.mset({**dict.fromkeys(names, "old"), "other": "old"})
        found, token = read_page(cluster.nodes[0], example, limit=30)
        for page in itertools.count():
            if page == 2:
                client.delete(*names[300:400])
                client.rpush(names[350], "no string")
                client.set(names[999], "new")
            # A node that has not made the token must take it too.
            node = cluster.nodes[page % 3]
            entries, token = read_page(node, example, limit=30, page_token=token)
            assert not entries.keys() & found.keys() and len(entries) <= 30
            found |= entries
            if not token:
                break
        calls = client.info("commandstats")["cmdstat_seshat.range"]["calls"]

        assert list(found) == names[:300] + names[400:]
        assert found[names[999]] == b"new"
        assert calls == 2, "the first page, and one listing"
        _, token = read_page(cluster.nodes[0], example, limit=30)
        for request in ({"page_token": token}, {"limit": 1, "page_token": token[:-1]},
                        {"limit": 1, "page_token": token, "database": 1}):
            with pytest.raises(grpc.RpcError, match="page_token"):
                read_page(cluster.nodes[0], example, **request)


def test_a_page_of_large_values_ends_early_and_needs_no_further_right(tmp_path, example):
    names = [b"p:%03d" % i for i in range(100)]
    with Cluster(tmp_path, 1) as single:
        node = single.nodes[0]
        client = node.client()
        for name in names:
            client.set(name, bytes(400_000))
        for rule, pages_min in ("+@all", 3), ("-seshat.getv", 1):
            client.execute_command("ACL", "SETUSER", "default", rule)
            found, token = read_page(node, example, limit=1)
            pages = 0
            while token:
                entries, token = read_page(node, example, limit=1000, page_token=token)
                found |= entries
                pages += 1

            assert list(found) == names and pages >= pages_min


def test_the_example_clients_read_a_value_above_the_default_limit_of_grpc(tmp_path, example):
    script = """
        const nodes = new (require(process.argv[1]).Nodes)([process.argv[2]]);
        nodes.call('get', { key: Buffer.from('large') })
          .then(({ entry }) => console.log(entry.value.length)).finally(() => nodes.close());"""
    with Cluster(tmp_path, 1) as single:
        node = single.nodes[0]
        node.client().set("large", bytes(5 << 20))

        answer = example.Nodes([node.internal_address]).call("Get", example.GetRequest(key=b"large"))
        printed = subprocess.check_output(
            ["node", "-e", script, ROOT / "examples/grpc_client.js", node.internal_address],
            env=dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules")))

    assert len(answer.entry.value) == int(printed) == 5 << 20


def test_clients_in_two_languages_go_on_when_the_leader_dies(cluster, example):
    leader = cluster.leader()
    others = cluster.others(leader)
    addresses = [node.internal_address for node in others]
    other = subprocess.Popen(
        ["node", str(CLIENTS / "grpc.js"), *addresses], text=True,
        env=dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules")),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    nodes = example.Nodes(addresses)

    def count_of(key):
        return int(nodes.call("Get", example.GetRequest(key=key)).entry.value or 0)

    def wait_for_the_other():
        wanted = count_of(b"javascript") + WRITES
        wait_until(lambda: count_of(b"javascript") >= wanted, 120, f"{WRITES} writes of grpc.js")

    for number in range(1, 2 * WRITES + 1):
        assert example.increment(nodes, b"python") == number
        if number == WRITES:
            wait_for_the_other()
            leader.kill()
    wait_for_the_other()

    output = other.communicate(timeout=180)[0]  # closes its input
    assert other.returncode == 0, output
    done, unknown = map(int, output.split())
    assert done <= count_of(b"javascript") <= done + unknown
    assert others[0].client().get("python") == str(2 * WRITES).encode()  # one set of data


def test_a_range_is_in_order_and_a_transaction_is_whole(shared_cluster, example, capsys):
    nodes = example.Nodes([node.internal_address for node in shared_cluster.nodes])
    for i in range(300):
        nodes.call("Put", example.PutRequest(key=b"range:%03d" % i, value=b"v" * 5000))
    with channel_to(shared_cluster.nodes[1]) as channel:
        stub = example.KeyValueStub(channel)
        request = sys.modules["seshat.v1.key_value_pb2"].RangeRequest
        responses = list(stub.Range(request(prefix=b"range:"), timeout=60))
        page = list(stub.Range(request(prefix=b"range:", after=b"range:007", limit=2), timeout=60))
    assert len(responses) > 1  # it streams
    assert [entry.key for each in responses for entry in each.entries] == [
        b"range:%03d" % i for i in range(300)]
    assert [entry.key for entry in page[0].entries] == [b"range:008", b"range:009"]

    addresses = [node.internal_address for node in shared_cluster.nodes]
    example.main(addresses)
    example.main(addresses)
    assert capsys.readouterr().out == ("visits: 1\nAda sits at 12\n"
                                       "visits: 2\ntaken by Ada\n")


def test_health_and_reflection_are_the_standard_ones(shared_cluster):
    node = shared_cluster.nodes[0]
    serving = b"\x08\x01"
    wait_until(lambda: raw_call(node, "/grpc.health.v1.Health/Check", b"") == serving, 30, "serving")
    with channel_to(node) as channel:
        list_services = b"\x3a\x00"
        answer = next(channel.stream_stream(
            "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")(
                iter([list_services]), timeout=10 * PATIENCE))
    assert b"seshat.v1.KeyValue" in answer


def test_mistakes_have_a_status_that_says_that_nothing_was_applied(shared_cluster, example):
    node = shared_cluster.nodes[0]
    node.client().rpush("a-list", "x")
    with channel_to(node) as channel:
        stub = example.KeyValueStub(channel)
        for request, code, words in [
                (example.PutRequest(key=b"k", database=16), "INVALID_ARGUMENT", "out of range"),
                (example.PutRequest(key=b"k" * 70_000), "INVALID_ARGUMENT", "exceeds the limit"),
                (example.PutRequest(key=b"k", lifetime_ms=2**63), "INVALID_ARGUMENT", "integer")]:
            with pytest.raises(grpc.RpcError) as error:
                stub.Put(request, timeout=60)
            assert error.value.code().name == code and words in error.value.details()
            assert ("seshat-outcome", "not-applied") in error.value.trailing_metadata()
        with pytest.raises(grpc.RpcError) as error:
            stub.Get(example.GetRequest(key=b"a-list"), timeout=60)
        assert error.value.code().name == "FAILED_PRECONDITION"


def spoilt(request, rng):
    """With up to eight other bytes."""
    spoilt_request = bytearray(request)
    for _ in range(rng.randrange(1, 9)):
        spoilt_request[rng.randrange(len(request))] = rng.randrange(256)
    return bytes(spoilt_request)


def test_what_is_no_request_disturbs_nobody(shared_cluster, example):
    node = shared_cluster.nodes[0]
    rng = random.Random(1)
    methods = [f"/seshat.v1.KeyValue/{name}" for name in
               ("Get", "Put", "Delete", "Range", "CompareAndSet", "Transact", "None")]
    messages = sys.modules["seshat.v1.key_value_pb2"]
    put = example.PutRequest(key=b"key", value=b"value" * 9, lifetime_ms=1000)
    transaction = messages.TransactRequest(
        comparisons=[messages.Comparison(key=b"key", relation="GREATER", revision=3),
                     messages.Comparison(key=b"other", value=b"value")],
        success=[messages.Operation(get=example.GetRequest(key=b"key")),
                 messages.Operation(put=put)],
        failure=[messages.Operation(delete=messages.DeleteRequest(keys=[b"key", b"other"])),
                 messages.Operation(get=example.GetRequest(key=b"other"))])
    good = [each.SerializeToString() for each in (put, transaction)]
    with channel_to(node) as channel:
        # As a stream, whatever it is: else what follows the first response is never read.
        calls = [channel.unary_stream(method) for method in methods]
        for _ in range(0, MALFORMED, AT_ONCE):
            answers = [rng.choice(calls)(spoilt(rng.choice(good), rng), timeout=60)
                       for _ in range(AT_ONCE)]
            for answer in answers:
                try:
                    list(answer)
                except grpc.RpcError as error:
                    assert error.code().name != "DEADLINE_EXCEEDED"
        with pytest.raises(grpc.RpcError) as error:
            list(calls[1](bytes(65 << 20), timeout=60))
        assert error.value.code().name == "RESOURCE_EXHAUSTED"
    for i in range(MALFORMED // 10):
        with socket.create_connection((node.internal_host, node.internal_port)) as client:
            begin = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" if i % 2 else b""
            client.sendall(begin + rng.randbytes(rng.randrange(1, 200)))
    assert node.is_running() and node.is_ready()
    assert node.client().incr("after-noise") == 1

"""A counter and a change of two keys at once, over gRPC: python3 grpc_client.py HOST:PORT ...

The addresses are those of the nodes' internal ports. Make the stubs first (protobuf-compiler-grpc):
protoc -I proto --python_out=. --grpc_out=. --plugin=protoc-gen-grpc=/usr/bin/grpc_python_plugin \
    seshat/v1/key_value.proto
"""

import sys

import grpc

from seshat.v1.key_value_pb2 import (
    CompareAndSetRequest, Comparison, GetRequest, Operation, PutRequest, TransactRequest)
from seshat.v1.key_value_pb2_grpc import KeyValueStub


class Nodes:
    """Calls any node, and another one where that has certainly changed nothing."""

    def __init__(self, addresses):
        # By default gRPC receives at most 4 MiB, but a value may be larger.
        options = [("grpc.max_receive_message_length", -1)]
        self.stubs = [KeyValueStub(grpc.insecure_channel(address, options)) for address in addresses]

    def call(self, method, request, seconds=30):
        for _ in range(len(self.stubs) * 3):
            try:
                return getattr(self.stubs[0], method)(request, timeout=seconds)
            except grpc.RpcError as error:
                self.stubs.append(self.stubs.pop(0))
                changes = method not in ("Get", "Range")
                if changes and ("seshat-outcome", "not-applied") not in (error.trailing_metadata() or ()):
                    raise  # nobody knows whether it was applied
                last = error
        raise last


def increment(nodes, key):
    """Adds one to a number, whoever else does the same. Gives the new number."""
    while True:
        entry = nodes.call("Get", GetRequest(key=key)).entry
        number = int(entry.value or 0) + 1
        change = CompareAndSetRequest(key=key, revision=entry.revision, value=str(number).encode())
        if nodes.call("CompareAndSet", change).succeeded:
            return number


def main(addresses):
    nodes = Nodes(addresses)
    print("visits:", increment(nodes, b"visits"))
    # Both or none, and only if nobody has the place yet.
    answer = nodes.call("Transact", TransactRequest(
        comparisons=[Comparison(key=b"seat:12", revision=0)],
        success=[Operation(put=PutRequest(key=b"seat:12", value=b"Ada")),
                 Operation(put=PutRequest(key=b"guest:Ada", value=b"12"))],
        failure=[Operation(get=GetRequest(key=b"seat:12"))]))
    print("Ada sits at 12" if answer.succeeded
          else f"taken by {answer.results[0].get.entry.value.decode()}")


if __name__ == "__main__":
    main(sys.argv[1:] or ["127.0.0.1:7379"])

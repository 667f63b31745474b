"""A client that goes on when the node it speaks to dies, and counts each write once.

    client = Seshat([("10.0.0.1", 6379), ("10.0.0.2", 6379), ("10.0.0.3", 6379)])
    client.write("INCR", "visits")
    client.read("GET", "visits")

A write that got no reply is sent again, to another node, with the same number: if it has been
applied already, its first reply comes back. Needs redis-py 4.3 or newer.
"""

import re
import time

import redis

# The cluster's own errors; others are about the command.
TRY_AGAIN = re.compile(r"CLUSTERDOWN|TRYAGAIN|UNKNOWN outcome")


class Seshat:
    """One thread's client: it has one write on its way at a time."""

    def __init__(self, nodes, patience_s=30, **options):
        options = {"socket_timeout": 10, "socket_connect_timeout": 1, "decode_responses": True,
                   **options}
        self._nodes = [redis.Redis(host=host, port=port, **options) for host, port in nodes]
        self._patience_s = patience_s
        self._id = None
        self._number = 0

    def read(self, *command):
        return self._on_some_node(lambda node: node.execute_command(*command))

    def write(self, *command):
        """Raises redis.ResponseError when the command is wrong, as redis-py does."""
        if self._id is None:
            self._id = self.read("CLIENT IDEMPOTENCY", "BEGIN")
        self._number += 1

        def send(node):
            pipeline = node.pipeline(transaction=False)  # both over one connection
            pipeline.execute_command("CLIENT IDEMPOTENCY", self._id, self._number)
            pipeline.execute_command(*command)
            return pipeline.execute()[1]

        return self._on_some_node(send)

    def _on_some_node(self, send):
        give_up_at = time.monotonic() + self._patience_s
        while True:
            try:
                return send(self._nodes[0])
            except (redis.ConnectionError, redis.TimeoutError, redis.ResponseError) as error:
                is_final = (isinstance(error, redis.ResponseError)
                            and not TRY_AGAIN.search(str(error)))
                if is_final or time.monotonic() > give_up_at:
                    raise
            self._nodes.append(self._nodes.pop(0))
            time.sleep(0.05)

"""A TCP load balancer that gives each connection to the next node whose /ready succeeds."""

import contextlib
import itertools
import select
import socket
import socketserver
import threading


class LoadBalancer(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, nodes):
        super().__init__(("127.0.0.1", 0), Relay)
        self.host, self.client_port = self.server_address
        self.nodes = itertools.cycle(nodes)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        candidates = itertools.islice(self.server.nodes, 9)
        node = next((each for each in candidates if each.is_ready()), None)
        if node is None:
            return
        with contextlib.suppress(OSError), socket.create_connection(
                (node.host, node.client_port)) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[source].sendall(data)

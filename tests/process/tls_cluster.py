"""Nodes with TLS, and clients that present the certificates of `seshat cert create`."""

import http.client
import pathlib
import ssl
import urllib.error
import urllib.request

import grpc

from cluster import PATIENCE, Cluster, Node, seshat


class Certificates:
    """A CA, a certificate for all nodes on loopback, and one for a client."""

    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        self.ca = str(self.directory / "ca.crt")
        self.create("--node", "localhost", "--client", "app")

    def create(self, *arguments):
        result = seshat("cert", "create", "--dir", self.directory, *arguments)
        assert result.returncode == 0, result.stderr

    def pair(self, name):
        return str(self.directory / f"{name}.crt"), str(self.directory / f"{name}.key")

    def flags(self, name):
        cert, key = self.pair(name)
        return ["--tls-ca-cert-file", self.ca, "--tls-cert-file", cert, "--tls-key-file", key]

    def redis_cli_flags(self):
        cert, key = self.pair("app")
        return ["--tls", "--cacert", self.ca, "--cert", cert, "--key", key]

    def client_options(self):
        """For redis-py."""
        cert, key = self.pair("app")
        return {"ssl": True, "ssl_ca_certs": self.ca, "ssl_certfile": cert, "ssl_keyfile": key,
                "ssl_check_hostname": True}

    def context(self, pair=None):
        context = ssl.create_default_context(cafile=self.ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        if pair:
            context.load_cert_chain(*pair)
        return context


class TlsNode(Node):
    """Its clients use TLS once `certificates` is set."""

    certificates = None

    def use_tls(self, certificates, *flags):
        self.certificates = certificates
        self.tls_flags = [*certificates.flags("localhost"), *flags]

    def arguments(self):
        return super().arguments() + (self.tls_flags if self.certificates else [])

    def command_to_ask(self, *arguments):
        flags = self.certificates.flags("app") if self.certificates else []
        return super().command_to_ask(*arguments) + flags

    def client(self, **options):
        if self.certificates:
            options.update(self.certificates.client_options())
        return super().client(**options)

    def channel(self):
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        if not self.certificates:
            return grpc.insecure_channel(self.internal_address, options)
        cert, key = self.certificates.pair("app")
        files = [pathlib.Path(file).read_bytes() for file in (self.certificates.ca, key, cert)]
        return grpc.secure_channel(self.internal_address, grpc.ssl_channel_credentials(*files),
                                   options)

    def admin(self, path, pair=None, **request):
        if not self.certificates:
            return super().admin(path)
        url = f"https://{self.admin_address}{path}"
        try:
            with urllib.request.urlopen(urllib.request.Request(url, **request),
                                        timeout=2 * PATIENCE,
                                        context=self.certificates.context(pair)) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return None, str(error)


class TlsCluster(Cluster):
    """With `certificates=None` its nodes start without TLS."""

    def __init__(self, directory, certificates, **options):
        self.certificates = certificates
        super().__init__(directory, **options)

    def _make_node(self, node_id, ports, join=None):
        node = TlsNode(node_id, self.directory / f"node-{node_id}", ports, None, self.extra, join)
        node.environment.update(self.environment)
        if self.certificates:
            node.use_tls(self.certificates)
        return node

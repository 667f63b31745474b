"""S3 servers on loopback, each with the bucket "bucket": MinIO, SeaweedFS, and a mock with STS."""

import base64
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import re
import subprocess
import threading
import time
import urllib.parse

from cluster import START_DEADLINE_S, free_ports, run, wait_until
from real_redis import program

ACCESS_KEY, SECRET_KEY = "test-access", "test/secret+key"


def environment_for(endpoint):
    """Overrides the user's own settings, so that every request goes to `endpoint`."""
    return {**{name: "" for name in os.environ if name.startswith("AWS_")},
            "SESHAT_ARCHIVE_S3_ENDPOINT": endpoint, "AWS_ENDPOINT_URL": endpoint, "no_proxy": "*",
            "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull}


def minio_command(port, _directory):
    return [program("minio", "minio"), "server", "--address", f"127.0.0.1:{port}", "data"]


def seaweedfs_command(port, directory):
    (directory / "s3.json").write_text(json.dumps({"identities": [{
        "name": "test", "actions": ["Admin"],
        "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]}]}))
    # Each also listens 10,000 above its port.
    master, volume, filer = free_ports(3)
    return [program("seaweedfs", "weed"), "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
            "-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64",
            f"-master.port={master}", f"-volume.port={volume}", f"-filer.port={filer}",
            "-volume.max=100", "-filer.localSocket=filer.sock", "-s3", f"-s3.port={port}",
            "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-s3.config=s3.json"]


REAL_SERVERS = {"minio": minio_command, "seaweedfs": seaweedfs_command}


@contextlib.contextmanager
def real_s3(name, directory):
    """Yields the endpoint."""
    directory = pathlib.Path(directory)
    directory.mkdir(parents=True, exist_ok=True)
    (port,) = free_ports(1)
    endpoint, log_path = f"http://127.0.0.1:{port}", directory / "server.log"
    environment = {"HOME": str(directory), "TMPDIR": str(directory), "PATH": os.defpath,
                   "MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY,
                   "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off",
                   "MINIO_CI_CD": "on"}  # does not preallocate buffers
    with open(log_path, "wb") as log:
        process = subprocess.Popen(REAL_SERVERS[name](port, directory), cwd=directory,
                                   env=environment, stdout=log, stderr=log)

    def put(path, body):
        assert process.poll() is None, log_path.read_text(errors="replace")
        time.sleep(0.2)
        return run(["curl", "-sf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3",
                    "-u", f"{ACCESS_KEY}:{SECRET_KEY}", "-X", "PUT", "-d", body,
                    "-H", "content-type: text/plain",
                    "-H", f"x-amz-content-sha256: {hashlib.sha256(body.encode()).hexdigest()}",
                    endpoint + path]).returncode == 0
    try:
        wait_until(lambda: put("/bucket", ""), START_DEADLINE_S, f"a bucket in {name}")
        wait_until(lambda: put("/bucket/ready", "yes"), START_DEADLINE_S, f"an object in {name}")
        yield endpoint
    finally:
        process.kill()
        process.wait()
        for own in re.findall(r"\.port=(\d+)", " ".join(process.args)):
            for left in pathlib.Path("/tmp").glob(f"seaweedfs-*-grpc-{int(own) + 10_000}.sock"):
                left.unlink()


def error_reply(status, code):
    return status, f"<Error><Code>{code}</Code><Message>from the mock</Message></Error>".encode()


class MockHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append((self.command, self.headers))
        fault = self.server.fault(self.command)
        if fault == "hang":
            self.server.has_ended.wait()
        if fault in ("hang", "close"):
            self.close_connection = True
            return
        status, reply = fault or self.server.answer(self.command, self.path, self.headers, body)
        self.send_response(status)
        self.send_header("Content-Length", str(len(reply)))
        if not fault:
            self.send_header("ETag", '"0"')
        if self.server.is_in_archive_tier(self.path):
            self.send_header("x-amz-archive-status", "ARCHIVE_ACCESS")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(reply)

    do_HEAD = do_GET = do_PUT = do_POST = do_DELETE = respond

    def log_message(self, *_):
        pass


class MockS3(http.server.ThreadingHTTPServer):
    """A bucket with Object Lock, STS, and a container's agent at /agent. Checks no signatures.

    `fault(method)` gives None, "close", "hang" or (status, body).
    """

    def __init__(self, tls=None):
        super().__init__(("127.0.0.1", 0), MockHandler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.endpoint = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        self.objects, self.requests = {}, []
        self.archived, self.archive_class = set(), "GLACIER"
        self.fault = lambda _method: None
        self.page_size, self.session_seconds = 1000, 3600
        self.has_ended = threading.Event()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.has_ended.set()
        self.shutdown()
        self.server_close()

    def is_in_archive_tier(self, path):
        return (self.archive_class == "INTELLIGENT_TIERING"
                and path.removeprefix("/bucket/") in self.archived)

    def answer(self, method, target, headers, body):
        path, _, query = target.partition("?")
        key = urllib.parse.unquote(path.removeprefix("/bucket/"))
        if path == "/agent":
            return 200, json.dumps({"AccessKeyId": "temporary", "SecretAccessKey": "secret",
                                    "Token": headers["Authorization"],
                                    "Expiration": self.end_of_session()}).encode()
        if method == "POST":
            return 200, self.assume_role(dict(urllib.parse.parse_qsl(body.decode()))).encode()
        if query:
            return 200, self.listing(dict(urllib.parse.parse_qsl(query))).encode()
        if method == "PUT":
            if headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
                return error_reply(400, "InvalidRequest")
            self.objects[key] = body
            return 200, b""
        if method == "DELETE":
            self.objects.pop(key, None)
            return 204, b""
        if key in self.archived and method == "GET":
            return error_reply(403, "InvalidObjectState")
        content = self.objects.get(key)
        return error_reply(404, "NoSuchKey") if content is None else (200, content)

    def listing(self, query):
        after = query.get("continuation-token") or query.get("start-after", "")
        found = sorted((key, len(content)) for key, content in self.objects.copy().items()
                       if key > after and key.startswith(query.get("prefix", "")))
        page = found[:self.page_size]
        archived = (f"<Size>{1 << 20}</Size><StorageClass>{self.archive_class}</StorageClass>"
                    "<LastModified>2020-01-01T00:00:00.000Z</LastModified>")
        text = "".join(f"<Contents><Key>{key}</Key>"
                       f"{archived if key in self.archived else f'<Size>{size}</Size>'}</Contents>"
                       for key, size in page)
        if page != found:
            text += f"<NextContinuationToken>{page[-1][0]}</NextContinuationToken>"
        return (f"<ListBucketResult><IsTruncated>{json.dumps(page != found)}</IsTruncated>{text}"
                "</ListBucketResult>")

    def end_of_session(self):
        return time.strftime("%FT%TZ", time.gmtime(time.time() + self.session_seconds))

    def assume_role(self, form):
        """The session token repeats the role and the web identity token."""
        action = form["Action"]
        return (f"<{action}Response><{action}Result><Credentials>"
                "<AccessKeyId>temporary</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>"
                f"<SessionToken>{form['RoleArn']}/{form['WebIdentityToken']}</SessionToken>"
                f"<Expiration>{self.end_of_session()}</Expiration>"
                f"</Credentials></{action}Result></{action}Response>")

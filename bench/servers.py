"""The servers of the comparison, each with what drives it: `resp_load`, or `h2load` for etcd.

All answer the same calls: `load` for one run at full speed, `fill` for more data, `paced_sets` for
SETs at a fixed rate; `snapshot_command` takes a snapshot meanwhile. What is started here keeps its
data in the directory that is given.
"""

import json
import os
import pathlib
import random
import re
import selectors
import socket
import statistics
import subprocess
import sys
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests/process"))

from cluster import run, wait_until  # noqa: E402

PEERS = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache"),
                     "seshat/peers/usr/bin")
PROGRAMS = ROOT / "build/release/bin"
KEYS = 100_000
VALUE = b"x" * 64
# A fixed load: SETs a second, of all clients together.
PACE = 1000
PACED_CLIENTS = 50


def resp(*words):
    """A request as clients of Redis send it."""
    return b"".join([b"*%d\r\n" % len(words)] +
                    [b"$%d\r\n%s\r\n" % (len(word), word) for word in words])


def version(program):
    return re.search(r"\d+\.\d+\.\d+", run([program, "--version"]).stdout)[0]


def processor_us(processes):
    """Since they began."""
    ticks = 0
    for process in processes:
        stat = pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
        ticks += int(stat[11]) + int(stat[12])
    return ticks / os.sysconf("SC_CLK_TCK") * 1e6


def disk_bytes(pid: int, direction: str) -> int:
    """What the process has caused the disk to "read" or "write"."""
    lines = pathlib.Path(f"/proc/{pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)[f"{direction}_bytes"])


def wait_for_idle(processes):
    """Returns when flushes, compactions and followers have finished what earlier writes left."""
    def is_idle():
        before = processor_us(processes)
        time.sleep(0.5)
        return processor_us(processes) - before <= 50_000  # a tenth of a core
    wait_until(is_idle, 150, "the server is idle")


def native_program(name: str) -> pathlib.Path:
    if not (PROGRAMS / name).exists():
        sys.exit(f"{PROGRAMS / name} is missing; run 'scripts/build release {name}'")
    return PROGRAMS / name


def resp_load(port: int, mode: str, clients: int, pipeline: int, seconds: float, keys: int,
              value_bytes: int, rate: int = 0) -> dict[str, float]:
    """One run of native/resp_load.cc."""
    arguments = port, mode, clients, pipeline, seconds, keys, value_bytes, rate
    result = run([native_program("resp_load"), *map(str, arguments)], deadline_s=seconds + 300)
    if result.returncode != 0:
        sys.exit(f"{mode} on port {port} failed: {result.stderr}")
    return json.loads(result.stdout)


class RespServer:
    """A server that speaks Redis's protocol and runs already.

    `after_load` waits for work that a run leaves behind, so that it does not slow the next server.
    """

    def __init__(self, port, snapshot_command=None, waits_for_aof=False, after_load=None):
        self.port, self.snapshot_command = port, snapshot_command
        self.waits_for_aof, self.after_load = waits_for_aof, after_load

    def load(self, command, clients, pipeline, seconds):
        """One run: requests per second, p50 and p99 in milliseconds, requests sent and failed."""
        if command != "set" or not self.waits_for_aof:
            return self.drive(command, clients, pipeline, seconds)
        # A replica may report its offsets just before it syncs, and then not for a second. A WAIT
        # first avoids that stall, but costs time where other clients keep the replica reporting.
        runs = [self.drive(mode, clients, pipeline, seconds)
                for mode in ("set-waitaof", "set-wait-waitaof")]
        return {**max(runs, key=lambda each: each["rps"]),
                **{count: sum(each[count] for each in runs) for count in ("requests", "failed")}}

    def drive(self, mode, clients, pipeline, seconds):
        result = resp_load(self.port, mode, clients, pipeline, seconds, KEYS, len(VALUE))
        if self.after_load:
            self.after_load()
        return result

    def fill(self, keys):
        subprocess.run(["redis-benchmark", "-p", str(self.port), "-t", "set", "-P", "16", "-q",
                        "-n", str(keys), "-r", str(keys), "-d", str(len(VALUE))],
                       check=True, stdout=subprocess.DEVNULL)

    def paced_sets(self, seconds):
        """[(seconds since the start, milliseconds it took)] of each SET. A request goes out when
        its time has come, even if those before it still wait for their replies."""
        chance = random.Random(1)
        times, sent, requests = [], 0, int(seconds * PACE)
        with selectors.DefaultSelector() as selector:
            clients = [selector.register(socket.create_connection(("127.0.0.1", self.port)),
                                         selectors.EVENT_READ, []) for _ in range(PACED_CLIENTS)]
            start = time.monotonic()
            while len(times) < requests:
                now = time.monotonic() - start
                if sent < requests and sent <= now * PACE:
                    client = clients[sent % PACED_CLIENTS]
                    client.data.append(now)
                    client.fileobj.sendall(
                        resp(b"SET", b"key:%012d" % chance.randrange(KEYS), VALUE))
                    sent += 1
                for client, _ in selector.select(
                        max(0, sent / PACE - now) if sent < requests else None):
                    replies = client.fileobj.recv(1 << 16)
                    if not replies or b"-" in replies:
                        sys.exit(f"a SET on port {self.port} failed: {replies!r}")
                    answered = time.monotonic() - start
                    for _ in range(replies.count(b"\n")):
                        begun = client.data.pop(0)
                        times.append((begun, (answered - begun) * 1000))
            for client in clients:
                client.fileobj.close()
        return times


def field(number, content):
    """A field of a protobuf message: bytes, a string or a message."""
    length = len(content)
    size = bytes([length]) if length < 128 else bytes([length & 127 | 128, length >> 7])
    return bytes([number << 3 | 2]) + size + content


def put(key):
    return field(1, b"key:%012d" % key) + field(2, VALUE)


class Etcd:
    """Three etcd nodes with their defaults, driven through the leader. A context manager."""

    # Method and request of etcd's service KV (its rpc.proto).
    CALLS = {"set": ("Put", put(1)), "get": ("Range", field(1, b"key:%012d" % 1))}
    # etcd takes at most 128 operations in a transaction.
    FILL_KEYS = 100
    FILL = ("Txn", b"".join(field(2, field(2, put(key))) for key in range(FILL_KEYS)))

    def __init__(self, directory, places):
        directory.mkdir()
        self.directory, self.places = directory, places
        self.failed = 0  # requests, as when leadership moves
        self.rates = {}  # requests a second of each case's last run
        peers = [f"http://{place.internal_host}:{place.internal_port}" for place in places]
        members = ",".join(f"node-{i}={peer}" for i, peer in enumerate(peers))
        self.processes = []
        for i, (place, peer) in enumerate(zip(places, peers)):
            client = self.url(place)
            with open(directory / f"node-{i}.log", "wb") as log:
                self.processes.append(subprocess.Popen(
                    [*place.command, PEERS / "etcd", "--name", f"node-{i}",
                     "--data-dir", directory / f"node-{i}",
                     "--listen-client-urls", client, "--advertise-client-urls", client,
                     "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                     "--initial-cluster", members], stdout=log, stderr=log))

    def __enter__(self):
        try:
            self.leader = wait_until(lambda: self.leader_among(self.places), 30, "a leader of etcd")
        except BaseException:
            self.__exit__()
            raise
        self.snapshot_command = [PEERS / "etcdctl", "--endpoints", self.url(self.leader),
                                 "snapshot", "save", self.directory / "snapshot"]
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()

    @staticmethod
    def url(place):
        return f"http://{place.host}:{place.client_port}"

    def metrics(self, place):
        try:
            with urllib.request.urlopen(f"{self.url(place)}/metrics", timeout=10) as page:
                return page.read().decode()
        except OSError:
            return ""

    def leader_among(self, places):
        return next((place for place in places
                     if "\netcd_server_is_leader 1\n" in self.metrics(place)), None)

    def done(self, method):
        """How many calls of a method succeeded: the HTTP status of those that fail is 200, too."""
        page = self.metrics(self.leader)
        return float(re.search(rf'grpc_code="OK",grpc_method="{method}",.* (\S+)', page)[1])

    def call(self, method, request, requests, *arguments):
        """One h2load run: [(microseconds since 1970 it began, microseconds it took)]."""
        body, log = self.directory / "request", self.directory / "requests.log"
        # gRPC puts before a message: not compressed, its length.
        body.write_bytes(b"\0" + len(request).to_bytes(4, "big") + request)
        log.unlink(missing_ok=True)
        before = self.done(method)
        result = run(["h2load", "-n", str(requests), "-d", body, "--log-file", log, *arguments,
                      "-H", "content-type: application/grpc", "-H", "te: trailers",
                      f"{self.url(self.leader)}/etcdserverpb.KV/{method}"], deadline_s=300)
        succeeded = self.done(method) - before
        if not succeeded:
            sys.exit(f"h2load of {method} failed: {result.stdout}{result.stderr}")
        self.failed += requests - int(succeeded)
        rows = (line.split("\t") for line in log.read_text().splitlines())
        return [(int(begun), int(took)) for begun, _, took in rows]

    def load(self, command, clients, pipeline, seconds):
        """Like RespServer.load; `pipeline` requests of a client are in flight at a time.

        A fixed number of requests lets failures be counted. The last run's rate gives the number.
        """
        case, failed_before = (command, clients, pipeline), self.failed

        def send(requests):
            times = self.call(*self.CALLS[command], requests, "-c", str(clients),
                              "-m", str(pipeline))
            self.rates[case] = requests / ((max(map(sum, times)) - min(times)[0]) / 1e6)
            return times

        fewest = max(200, 4 * clients * pipeline)
        trial = [] if case in self.rates else send(fewest)
        times = send(max(fewest, int(self.rates[case] * seconds)))
        percentiles = statistics.quantiles((took / 1000 for _, took in times), n=100)
        return {"rps": self.rates[case], "p50_ms": percentiles[49], "p99_ms": percentiles[98],
                "requests": len(trial) + len(times), "failed": self.failed - failed_before}

    def fill(self, keys):
        """As many versions of a few keys: etcd keeps them all, and its snapshots have them."""
        self.call(*self.FILL, max(50, keys // self.FILL_KEYS), "-c", "50")

    def paced_sets(self, seconds):
        """Like RespServer.paced_sets."""
        # The clients begin one after the other, so that their requests are spread evenly.
        times = self.call(*self.CALLS["set"], int(seconds * PACE), "-c", str(PACED_CLIENTS),
                          "-m", "100", "--rps", str(PACE // PACED_CLIENTS), "-r", "1",
                          "--rate-period", f"{1000 // PACE}ms")
        start = min(times)[0]
        return [((begun - start) / 1e6, took / 1000) for begun, took in times]

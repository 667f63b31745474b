"""Real Seshat processes with real disks, for tests: start, kill, pause, ask.

Nothing here mocks anything. Every wait polls a condition with a deadline.
"""

import collections
import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.request

import redis
import redis.crc

BINARY = os.environ.get("SESHAT_BINARY", "build/release/bin/seshat")
START_DEADLINE_S = 30
# Deadlines are for an idle machine; one that has other work may take this many times as long.
PATIENCE = 4
STOP_DEADLINE_S = 30 * PATIENCE


# Where a node listens for the others, above its internal port.
PEER_PORT_OFFSET = 10_000


def error_text(error):
    """An error reply with its code, which redis-py 6 removes from these."""
    codes = {redis.exceptions.ClusterDownError: "CLUSTERDOWN ",
             redis.exceptions.MovedError: "MOVED "}
    return codes.get(type(error), "") + str(error)


# The newest reservations. Their number stays well below the usual limit on open files.
_reservations = collections.deque(maxlen=512)


def reserve_port(port=0):
    """A free port, or `port`, that only a server which names it can take.

    A socket that is bound but does not listen holds the port, so that a parallel test cannot draw
    it while the server is down.
    """
    holder = socket.socket()
    try:
        holder.bind(("127.0.0.1", port))
    except (OSError, OverflowError):
        holder.close()
        raise
    # SO_REUSEADDR is set after bind(), so that a port that is already reserved is refused.
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if len(_reservations) == _reservations.maxlen:
        _reservations.popleft().close()
    _reservations.append(holder)
    return holder.getsockname()[1]


def free_ports(count):
    """Each with a free one behind it for the streams of other nodes."""
    ports = []
    while len(ports) < count:
        port = reserve_port()
        with contextlib.suppress(OSError, OverflowError):
            reserve_port(port + PEER_PORT_OFFSET)
            ports.append(port)
    return ports


def wait_until(condition, deadline_s, what):
    """Polls `condition` until it gives something true, and returns that."""
    deadline_s *= PATIENCE
    end = time.monotonic() + deadline_s
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > end:
            raise AssertionError(f"not within {deadline_s} s: {what}")
        time.sleep(0.01)


def connections_with_unread_bytes(port):
    """Connections to local `port` whose bytes the process behind it has not read yet."""
    count = 0
    for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        local_port = int(fields[1].split(":")[1], 16)
        receive_queue = int(fields[4].split(":")[1], 16)
        # State 01 is an accepted or acceptable connection; 0A would be the listening socket.
        if local_port == port and fields[3] == "01" and receive_queue > 0:
            count += 1
    return count


def slot_of(key):
    return redis.crc.key_slot(key if isinstance(key, bytes) else str(key).encode())


def has_slot(shard, slot):
    """`shard` is one of Node.shards."""
    ranges = (part.partition("-") for part in shard["slots"].split(",") if shard["slot_count"])
    return any(int(first) <= slot <= int(last or first) for first, _, last in ranges)


def run(command, deadline_s=120):
    """A command that ends by itself: what subprocess.run gives, outputs as text."""
    return subprocess.run(command, capture_output=True, text=True, timeout=deadline_s, check=False)


def seshat(*arguments):
    return run([BINARY, *map(str, arguments)])


class Node:
    """One `seshat serve` process and its data directory."""

    # Elsewhere in a network of its own (network.py), which also begins its command.
    host = "127.0.0.1"           # for clients and monitoring
    internal_host = "127.0.0.1"  # for the other nodes
    command = ()

    def __init__(self, node_id, directory, ports, members, extra=(), join=None):
        self.id = node_id
        self.binary = BINARY
        self.directory = pathlib.Path(directory)
        self.client_port, self.internal_port, self.admin_port = ports
        self.members = members
        self.extra = list(extra)
        self.join = join    # the internal address of a member that it asks to let it in
        self.environment = {}  # besides the test's own
        self.process = None

    @property
    def log_path(self):
        return self.directory.with_suffix(".log")

    @property
    def internal_address(self):
        return f"{self.internal_host}:{self.internal_port}"

    @property
    def admin_address(self):
        return f"{self.host}:{self.admin_port}"

    def arguments(self):
        arguments = [
            *self.command, self.binary, "serve",
            "--node-id", str(self.id),
            "--client-addr", f"{self.host}:{self.client_port}",
            "--internal-addr", self.internal_address,
            "--admin-addr", self.admin_address,
            "--data-dir", str(self.directory),
        ]
        if self.members:
            arguments += ["--bootstrap", "--initial-members", self.members]
        if self.join:
            arguments += ["--join", self.join]
        return arguments + self.extra

    def start(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.arguments(), stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                env={**os.environ, **self.environment})
        return self

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        """kill -9: no clean-up, like a crash of the process."""
        self.process.kill()
        self.process.wait()

    def pause(self):
        """SIGSTOP. A thread on another core may run on for a moment: returns once none does."""
        self.process.send_signal(signal.SIGSTOP)
        tasks = pathlib.Path(f"/proc/{self.process.pid}/task")

        def all_stopped():
            return all(stat.read_text().rpartition(")")[2].split()[0] == "T"
                       for stat in tasks.glob("*/stat"))
        wait_until(all_stopped, 10, f"node {self.id} stopped by SIGSTOP")

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def stop(self):
        """A clean stop; returns the exit status."""
        if not self.is_running():
            return self.process.returncode if self.process else None
        self.process.send_signal(signal.SIGCONT)
        self.process.terminate()
        try:
            return self.process.wait(timeout=STOP_DEADLINE_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise AssertionError(f"node {self.id} did not stop within {STOP_DEADLINE_S} s of "
                                 "SIGTERM")

    def command_to_ask(self, *arguments):
        """A command of `seshat` that asks this node, given on its machine."""
        secret = [f"{flag}={value}" for flag, value in zip(self.extra, self.extra[1:])
                  if flag == "--cluster-secret-file"]
        return [*self.command, self.binary, *map(str, arguments), "--addr", self.internal_address,
                *secret]

    def ask(self, *arguments):
        return run(self.command_to_ask(*arguments))

    def client(self, **options):
        options.setdefault("socket_timeout", 15 * PATIENCE)
        options.setdefault("retry", None)  # by default, redis-py 6 repeats a failed write
        return redis.Redis(host=self.host, port=self.client_port, **options)

    def admin(self, path):
        """(status, body) of an admin page; (None, reason) when nobody answers."""
        url = f"http://{self.admin_address}{path}"
        try:
            with urllib.request.urlopen(url, timeout=2 * PATIENCE) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return None, str(error)

    def is_ready(self):
        return self.admin("/ready")[0] == 200

    def status(self):
        """None when nobody answers. Tests poll this, and starting `seshat status` is costly."""
        code, body = self.admin("/status")
        return json.loads(body) if code == 200 else None

    def shards(self):
        """All shards of the cluster, as this node knows them; none when nobody answers."""
        return (self.status() or {}).get("shards", [])

    def metrics(self):
        """The page of metrics, once a node that runs answers."""
        def page():
            status, body = self.admin("/metrics")
            return status == 200 and body
        return wait_until(page, 10, f"the metrics of node {self.id}")

    def group(self, name="data"):
        """The group's part of the status, once a node that runs tells it."""
        def find():
            groups = (self.status() or {}).get("groups", [])
            return next((group for group in groups if group["name"] == name), None)
        return wait_until(find, 10, f"group {name} in the status of node {self.id}")

    def log_tail(self, lines=30):
        try:
            return "".join(self.log_path.open(errors="replace").readlines()[-lines:])
        except OSError:
            return ""


class Cluster:
    """Several nodes that bootstrap together. A context manager: leaves no process behind."""

    def __init__(self, directory, count=3, extra=(), network=None, shards=1, environment=(),
                 replicas=3):
        """With fewer `replicas` than nodes, some nodes lack each shard. None leaves the default."""
        self.directory = pathlib.Path(directory)
        self.extra = [*extra, "--shards", str(shards)] if shards > 1 else extra
        self.shard_count = shards
        self.environment = dict(environment)  # of every node
        if replicas and count > 4:
            self.environment.setdefault("SESHAT_SHARDS_REPLICAS", str(replicas))
        self.network = network
        ports = free_ports(3 * count)
        self.nodes = [self._make_node(i + 1, ports[3 * i:3 * i + 3]) for i in range(count)]
        for node in self.nodes:
            node.members = ",".join(f"{each.id}={each.internal_address}" for each in self.nodes)

    def _make_node(self, node_id, ports, join=None):
        node = Node(node_id, self.directory / f"node-{node_id}", ports, None, self.extra, join)
        node.environment.update(self.environment)
        if self.network:
            self.network.place(node)
        return node

    def __enter__(self):
        try:
            for node in self.nodes:
                node.start()
            self.wait_ready()
            if self.shard_count > 1:
                self.wait_shards(self.shard_count)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            if node.is_running():
                node.resume()
                node.process.terminate()
        for node in self.nodes:
            if node.process is None:
                continue
            try:
                node.process.wait(timeout=STOP_DEADLINE_S)
            except subprocess.TimeoutExpired:
                node.kill()

    def wait_ready(self, nodes=None, deadline_s=START_DEADLINE_S):
        for node in nodes or self.nodes:
            def ready_or_dead():
                assert node.is_running(), (
                    f"node {node.id} exited with {node.process.returncode}: {node.log_tail(1)}"
                    f"The end of its log:\n{node.log_tail()}")
                return node.is_ready()
            wait_until(ready_or_dead, deadline_s, f"node {node.id} ready; {node.admin('/ready')}")

    def wait_shards(self, count, deadline_s=60):
        """The shards with slots, once there are `count` or more, every running node knows their
        leaders, and nothing has moved for longer than the balancer takes to plan."""
        last, since = None, 0

        def settled():
            nonlocal last, since
            time.sleep(0.2)
            views = [node.shards() for node in self.nodes if node.is_running()]
            maps = [[(each["slots"], each["replicas"], each["leader"]) for each in view]
                    for view in views]
            if any(each != last for each in maps) or any(
                    each["moving_to"] or each["wanted"] != each["replicas"] or not each["leader"]
                    for each in views[0]):
                last, since = maps[0], time.monotonic()
            serving = [each for each in views[0] if each["slot_count"]]
            return len(serving) >= count and time.monotonic() - since > 1.5 and serving
        return wait_until(settled, deadline_s, f"{count} shards at rest")

    def node(self, node_id):
        return next(node for node in self.nodes if node.id == node_id)

    def start_joining(self, node_id, member, environment=()):
        """A fresh node that asks `member` to let it in, started; of this cluster from now on.
        Without one it founds a cluster of its own."""
        node = self._make_node(node_id, free_ports(3), join=member and member.internal_address)
        node.environment.update(environment)
        self.nodes.append(node)
        return node.start()

    def forget(self, node):
        """`node` has left: it is not waited for or asked any more."""
        if node.is_running():
            node.stop()
        self.nodes.remove(node)

    def others(self, node):
        return [each for each in self.nodes if each is not node]

    def replicas_of(self, key):
        """The nodes that have the key's shard, its leader first."""
        def find():
            shards = next(node for node in self.nodes if node.is_running()).shards()
            if not all(shard["leader"] for shard in shards):
                return None
            shard = next((each for each in shards if has_slot(each, slot_of(key))), None)
            # The report of a new leader takes a moment to reach the other nodes.
            leader = shard and self.node(shard["leader"])
            groups = leader and leader.is_running() and (leader.status() or {}).get("groups")
            if not any((group["group_id"], group["role"]) == (shard["shard_id"], "leader")
                       for group in groups or []):
                return None
            return [leader, *(self.node(each) for each in shard["replicas"] if each != leader.id)]
        return wait_until(find, 10, "a leader of every shard")

    def leader_of(self, key):
        return self.replicas_of(key)[0]

    def leader(self, among=None, deadline_s=10):
        """The running node `among` these that says it leads the data group, in the latest term.
        One node's status alone may still name the leader before."""
        def find():
            views = {node: group for node in among or self.nodes if node.is_running()
                     for group in (node.status() or {}).get("groups", [])
                     if group["name"] == "data"}
            term = max((group["term"] for group in views.values()), default=0)
            return next((node for node, group in views.items()
                         if group["role"] == "leader" and group["term"] == term), None)
        return wait_until(find, deadline_s, "a leader of the data group")

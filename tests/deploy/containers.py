"""Runs commands from the built image as a container runtime would, with bubblewrap.

A container has the image's files read-only, its own mount and PID namespaces, and no capabilities.
A Host is the network namespace that it runs in. scripts/check-containers provides the image, and a
private network namespace for the bridge.
"""

import contextlib
import itertools
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[2]
# 198.18.0.0/15 is reserved for tests.
GATEWAY = "198.18.0.1"
HOST_NUMBERS = itertools.count(2)
T = TypeVar("T")


def run(*command: object, stdin: str | None = None, timeout_s: float = 240) -> str:
    result = subprocess.run([str(word) for word in command], input=stdin, capture_output=True,
                            text=True, timeout=timeout_s, check=False)
    assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
    return result.stdout


def wait_for(what: str, condition: Callable[[], T], timeout_s: float = 120) -> T:
    deadline = time.monotonic() + timeout_s
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.3)
    return value


def image_root() -> Path:
    return Path(os.environ["SESHAT_IMAGE"], "root").resolve()


def image_config() -> Any:
    return json.loads(Path(os.environ["SESHAT_IMAGE"], "image.json").read_text())["OCIv1"]["config"]


def make_bridge() -> None:
    links = json.loads(run("ip", "-json", "link"))
    assert not any("UP" in link["flags"] for link in links), "run scripts/check-containers"
    run("ip", "-batch", "-", stdin=f"""link set lo up
        link add bridge0 address 02:00:00:00:00:01 type bridge
        address add {GATEWAY}/24 dev bridge0
        link set bridge0 up\n""")


class Host:
    """A network namespace on the bridge, with an address that no earlier one had."""

    def __init__(self, directory: Path) -> None:
        number = next(HOST_NUMBERS)
        self.name = f"host{number}"
        self.address = f"198.18.0.{number}"
        self.hosts_file = directory / f"{self.name}.hosts"
        self.hosts_file.touch()
        self.hosts_file.chmod(0o644)
        self.set_names({})
        run("ip", "-batch", "-", stdin=f"""netns add {self.name}
            link add {self.name} type veth peer name eth0 netns {self.name}
            link set {self.name} master bridge0 up\n""")
        run("ip", "-n", self.name, "-batch", "-", stdin=f"""link set lo up
            address add {self.address}/24 dev eth0
            link set eth0 up
            route add default via {GATEWAY}\n""")

    def set_names(self, addresses: Mapping[str, str]) -> None:
        lines = [f"{address} {name}\n" for name, address in addresses.items()]
        # In place, because the file is mounted, and padded, so that it is never seen empty.
        with self.hosts_file.open("r+") as file:
            file.write("".join(["127.0.0.1 localhost\n", *lines]).ljust(2048, "\n"))

    def close(self) -> None:
        run("ip", "-batch", "-", stdin=f"link delete {self.name}\nnetns delete {self.name}\n")


@dataclass(frozen=True)
class Mount:
    source: Path
    target: str
    read_only: bool = False


class Container:
    """`user` is (user, group, supplementary group), and the image's by default."""

    def __init__(self, host: Host, command: Sequence[str], env: Mapping[str, str],
                 mounts: Sequence[Mount], log: Path, user: Sequence[int] = ()) -> None:
        config = image_config()
        uid, gid, *groups = user or config["User"].split(":")
        variables = dict(entry.split("=", 1) for entry in config["Env"]) | dict(env)
        self._as_user = [
            "setpriv", f"--reuid={uid}", f"--regid={gid}", f"--groups={(groups or [gid])[0]}",
            "--no-new-privs", "--bounding-set=-all", "--inh-caps=-all",
            "env", "-i", "-C", config["WorkingDir"], *[f"{k}={v}" for k, v in variables.items()]]
        options: list[str | Path] = ["--bind", image_root(), "/", "--proc", "/proc",
                                     "--dev", "/dev"]
        resolver = log.with_name("resolv.conf")
        resolver.touch()
        for mount in [Mount(host.hosts_file, "/etc/hosts", True),
                      Mount(resolver, "/etc/resolv.conf", True), *mounts]:
            # The runtime resolves this link within the image, and bubblewrap does not.
            target = mount.target.replace("/var/run/", "/run/")
            (image_root() / target[1:]).parent.mkdir(parents=True, exist_ok=True)
            options += ["--ro-bind" if mount.read_only else "--bind", mount.source, target]
        reader, writer = os.pipe()
        with log.open("a") as output, os.fdopen(reader) as info:
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{host.name}", "bwrap", *options, "--remount-ro", "/",
                 "--unshare-pid", "--as-pid-1", "--info-fd", str(writer), *self._as_user, *command],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, pass_fds=[writer])
            os.close(writer)
            self.pid = int(json.load(info)["child-pid"])

    def execute(self, *command: str, timeout_s: float = 60) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", *self._as_user,
             *command], capture_output=True, text=True, timeout=timeout_s, check=False)

    def send(self, number: signal.Signals) -> None:
        if self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def stop(self, grace_s: float) -> int:
        self.send(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(grace_s)
        self.send(signal.SIGKILL)
        return self.process.wait()


def named_volume(directory: Path, target: str, read_only: bool = False) -> Mount:
    """Like Docker, fills a new volume from the image."""
    if not directory.exists():
        run("cp", "-a", image_root() / target[1:], directory)
    return Mount(directory, target, read_only)

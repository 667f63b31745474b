"""Real Redis and Valkey servers for tests, as scripts/setup installs them."""

import os
import pathlib
import subprocess

import pytest
import redis

from cluster import START_DEADLINE_S, reserve_port, wait_until

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
REDIS_7_4, REDIS_8, VALKEY_9 = "redis-7.4", "redis-8", "valkey-9"


def program(release, name):
    """The path of one of a release's programs. Skips the test if it is missing."""
    path = CACHE / "seshat" / release / "bin" / name
    if not path.exists():
        pytest.skip(f"{release} is not installed; scripts/setup needs micromamba for it")
    return str(path)


class RealRedis:
    """One server on loopback with its files in `directory`. It runs inside a `with` block."""

    def __init__(self, release, directory, *options, start_timeout_s=START_DEADLINE_S):
        self.start_timeout_s = start_timeout_s
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.port = reserve_port()
        self.arguments = [program(release, "redis-server"), "--port", str(self.port),
                          "--bind", "127.0.0.1", "--dir", str(self.directory), "--save", "",
                          *map(str, options)]
        self.process = None

    @property
    def log_path(self):
        return self.directory / "server.log"

    @property
    def url(self):
        return f"redis://127.0.0.1:{self.port}"

    def client(self, **options):
        return redis.Redis("127.0.0.1", self.port, retry=None, **options)

    def start(self):
        """Returns when the server has loaded its files."""
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.arguments, stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL)
        wait_until(self._answers, self.start_timeout_s, "the server answers")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def _answers(self):
        assert self.process.poll() is None, self.log_path.read_text(errors="replace")
        try:
            return self.client().ping()
        except redis.AuthenticationError:
            return True
        except redis.ConnectionError:  # also while it loads
            return False

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        self.kill()

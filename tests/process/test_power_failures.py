"""The power failure test (tests/soak): the guard of its ioctl, and that it detects a loss."""

import os
import pathlib
import shlex
import sys
import types
from unittest import mock

import pytest

from cluster import BINARY, run
from preload import Preload

SOAK = pathlib.Path(__file__).resolve().parents[1] / "soak"
sys.path.insert(0, str(SOAK))

import loop_disk  # noqa: E402

SKIP_LOG_SYNCS = r"""
#include <stdio.h>
#include <string.h>

static int is_log(int file) {
  char link[64], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  const ssize_t size = readlink(link, path, sizeof path);
  return size > 4 && memcmp(path + size - 4, ".log", 4) == 0 && !control(0);
}

int fsync(int file) { return is_log(file) ? 0 : REAL(fsync)(file); }
int fdatasync(int file) { return is_log(file) ? 0 : REAL(fdatasync)(file); }
"""


@pytest.fixture(name="machine")
def mocked_machine(tmp_path, monkeypatch):
    """A disk that passes the guard. No descriptor is real, and no ioctl reaches the kernel."""
    disk = loop_disk.LoopDisk(tmp_path / "image", tmp_path / "disk")
    disk.device = 7
    machine = types.SimpleNamespace(disk=disk, ioctl=mock.Mock(), opened=7, root=1, image=2,
                                    backing=disk.image)
    system = mock.MagicMock()
    system.open.return_value = mock.sentinel.descriptor
    system.fstat.side_effect = lambda _: mock.Mock(st_dev=machine.opened)
    system.stat = lambda path: mock.Mock(st_dev=machine.root if path == "/" else machine.image)
    monkeypatch.setattr(loop_disk, "fcntl", machine)
    monkeypatch.setattr(loop_disk, "os", system)
    monkeypatch.setattr(loop_disk, "backing_file", lambda _: machine.backing)
    return machine


def test_guard_checks_the_descriptor_that_gets_the_ioctl(machine):
    machine.disk.cut_power()

    loop_disk.os.open.assert_called_once()
    loop_disk.os.fstat.assert_called_once_with(mock.sentinel.descriptor)
    machine.ioctl.assert_called_once_with(mock.sentinel.descriptor, 0x8004587D, b"\2\0\0\0")


@pytest.mark.parametrize(("fact", "value"), [
    ("opened", 8), ("backing", None), ("backing", pathlib.Path("other")), ("root", 7),
    ("image", 7)])
def test_guard_refuses_any_other_file_system(machine, fact, value):
    setattr(machine, fact, value)

    with pytest.raises(loop_disk.DiskError, match="refusing"):
        machine.disk.cut_power()
    machine.ioctl.assert_not_called()


def cut_power(directory, binary, count):
    if not os.access("/dev/loop-control", os.W_OK):
        pytest.skip("needs the right to attach loop devices")
    result = run([sys.executable, "-B", SOAK / "power_failures.py", "--binary", binary,
                  "--directory", directory, "--seed", "1", "--count", str(count)], 280)
    print(result.stdout, result.stderr)
    return result


def test_acknowledged_writes_survive_and_no_file_is_left(tmp_path):
    assert cut_power(tmp_path, BINARY, 1).returncode == 0
    assert not list(tmp_path.iterdir())


def test_a_node_that_does_not_sync_its_log_fails(tmp_path):
    variables = Preload(tmp_path, "no_sync", SKIP_LOG_SYNCS).environment(mock.Mock(id=1))
    # The node must not notice the loss first, so it bootstraps with syncs, and flushes rarely.
    variables |= {"SESHAT_STORAGE_WRITE_BUFFER_BYTES": "256MiB", "SESHAT_SNAPSHOTS_LOG_BYTES": "1g"}
    command = shlex.join(["env", *map("=".join, variables.items()), BINARY])
    wrapper = tmp_path / "seshat"
    wrapper.write_text(f'#!/bin/sh\n[ -e "$0.ran" ] && exec {command} "$@"\n'
                       f'touch "$0.ran"\nexec {shlex.quote(BINARY)} "$@"\n')
    wrapper.chmod(0o755)

    result = cut_power(tmp_path, wrapper, 40)

    assert result.returncode == 1
    assert "the last phase was 'power failure" in result.stdout
    assert "wrong answer" in result.stdout or "died with status 70" in result.stdout
    assert list(tmp_path.glob("power-*/node-1.log"))

"""What scripts/setup says on other systems. It runs without any tool that could install."""

import pathlib
import shutil
import subprocess

import pytest

SCRIPTS = pathlib.Path(__file__).parents[2] / "scripts"


def run_on(home, script, os_release, glibc=None):
    tools = home / "bin"
    tools.mkdir()
    for tool in ["bash", "cat", "cut", "dirname", "grep", "mkdir", "sed", "sort", "tr"]:
        (tools / tool).symlink_to(shutil.which(tool))
    fakes = {"apt-get": "exit 100", "dpkg-query": "echo install ok installed",
             "uname": "echo Darwin", "getconf": f"echo glibc {glibc}" if glibc else "exit 1"}
    for name, body in fakes.items():
        (tools / name).write_text(f"#!/bin/sh\n{body}\n")
        (tools / name).chmod(0o755)
    if os_release:
        (home / "os-release").write_text(os_release)
    environment = {"PATH": tools, "HOME": home, "SESHAT_OS_RELEASE": home / "os-release"}
    return subprocess.run([SCRIPTS / script], env=environment, capture_output=True, text=True,
                          timeout=60, check=False)


@pytest.mark.parametrize("script", ["setup", "run", "test", "package"])
@pytest.mark.parametrize("name, fields, glibc, runs_tarball", [
    ("Ubuntu 24.04", 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"', "2.39", True),
    ("Ubuntu 22.04", 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="22.04"', "2.35", False),
    ("Fedora 37", "ID=fedora\nVERSION_ID=37", "2.36", True),
    ("Alpine 3.21", "ID=alpine\nVERSION_ID=3.21.0", None, False),
    ("Debian 11", 'ID=debian\nVERSION_ID="11"', "2.31", False),
    ("Debian sid", "ID=debian", "2.42", True),
    ("Darwin", None, None, False),
])
def test_another_system_is_told_what_works(tmp_path, script, name, fields, glibc, runs_tarball):
    result = run_on(tmp_path, script, fields and f'PRETTY_NAME="{name}"\n{fields}\n', glibc)

    assert result.returncode == 1
    assert f"this is {name}." in result.stderr.splitlines()[0]
    assert "docker compose up" in result.stderr
    assert ("tarball" in result.stderr) == runs_tarball
    assert not (tmp_path / ".cache").exists()


@pytest.mark.parametrize("version", [12, 13])
def test_a_supported_debian_is_accepted(tmp_path, version):
    result = run_on(tmp_path, "setup", f'ID=debian\nVERSION_ID="{version}"\n')

    assert (result.returncode, result.stderr) == (0, "")

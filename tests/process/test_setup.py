"""What scripts/setup says on other systems, and about old tools. No tool here can install."""

import pathlib
import shutil
import subprocess

import pytest

SCRIPTS = pathlib.Path(__file__).parents[2] / "scripts"
DEBIAN_12 = 'ID=debian\nVERSION_ID="12"\n'
TOOLCHAIN = {"g++": "echo 16.1.0", "cmake": "echo cmake version 4.4.0", "node": "echo v26.0.0"}


def run_on(home: pathlib.Path, script: str, os_release: str | None, glibc: str | None = None,
           commands: dict[str, str] = TOOLCHAIN) -> subprocess.CompletedProcess[str]:
    """`script` may include arguments. `commands` has the shell code of more fake programs."""
    tools = home / "bin"
    tools.mkdir()
    for tool in ["bash", "cat", "cut", "dirname", "grep", "mkdir", "sed", "sort", "tr"]:
        (tools / tool).symlink_to(shutil.which(tool))
    fakes = {"apt-get": "exit 100", "dpkg-query": "echo install ok installed",
             "uname": "echo Darwin", "getconf": f"echo glibc {glibc}" if glibc else "exit 1"}
    for name, body in (fakes | commands).items():
        (tools / name).write_text(f"#!/bin/sh\n{body}\n")
        (tools / name).chmod(0o755)
    if os_release:
        (home / "os-release").write_text(os_release)
    environment = {"PATH": tools, "HOME": home, "SESHAT_OS_RELEASE": home / "os-release"}
    name, *arguments = script.split()
    return subprocess.run([SCRIPTS / name, *arguments], env=environment, stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=60, check=False)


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


@pytest.mark.parametrize("script, tool, output, complaint, advice", [
    ("setup", "g++", "9.5.0", "g++ 16 or later, but PATH has 9.5.0", "toolchain run"),
    ("run", "g++", "15.2.0", "g++ 16 or later, but PATH has 15.2.0", "toolchain run"),
    ("setup", "g++", None, "g++ 16 or later, but PATH has none", "toolchain run"),
    ("package", "cmake", "cmake version 4.3.9", "cmake 4.4 or later, but PATH has 4.3.9",
     "toolchain package"),
    ("test", "node", "v18.19.0", "node 26 or later, but PATH has 18.19.0", "toolchain run test"),
    ("setup toolchain", "cmake", None, "cmake 4.4 or later, but PATH has none", "toolchain"),
])
def test_an_old_tool_stops_the_setup_before_any_change(
        tmp_path: pathlib.Path, script: str, tool: str, output: str | None, complaint: str,
        advice: str) -> None:
    commands = {name: body for name, body in TOOLCHAIN.items() if name != tool}
    if output:
        commands[tool] = f"echo {output}"

    result = run_on(tmp_path, script, DEBIAN_12, commands=commands)

    lines = result.stderr.splitlines()
    assert result.returncode == 1
    assert lines[0] == f"scripts/setup: Seshat needs {complaint}."
    assert "install micromamba" in result.stderr and lines[-1] == f"  scripts/setup {advice}"
    assert not (tmp_path / ".cache").exists()


@pytest.mark.parametrize("script", ["setup run", "setup toolchain"])
def test_newer_tools_need_neither_node_nor_micromamba(tmp_path: pathlib.Path, script: str) -> None:
    commands = {"g++": "echo 17.0.1", "cmake": "echo cmake version 4.10.0-rc1"}

    result = run_on(tmp_path, script, DEBIAN_12, commands=commands)

    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")


@pytest.mark.parametrize("script, installs", [("setup toolchain", True), ("setup run", False)])
def test_only_the_toolchain_list_replaces_an_old_tool(
        tmp_path: pathlib.Path, script: str, installs: bool) -> None:
    # sudo only records its command, so the old CMake stays first on PATH.
    commands = TOOLCHAIN | {"cmake": "echo cmake version 3.25.1", "micromamba": "exit 1",
                            "id": "echo 1000", "sudo": 'echo "$*" >>"$HOME/sudo"'}
    (tmp_path / "sudo").touch()

    result = run_on(tmp_path, script, DEBIAN_12, commands=commands)

    lines = (tmp_path / "sudo").read_text().splitlines()
    asked = [line.split(" --override-channels ")[1] for line in lines if " create " in line]
    assert asked == (["-c conda-forge cmake=4.4"] if installs else [])
    assert result.returncode == 1
    assert ("Put /usr/local/bin first on PATH." in result.stderr) == installs

"""Runs the `sh` blocks of the operations and backup pages, in order, against real nodes.

A line that ends in `# prints TEXT` must print that, and one that ends in `# exits with N` must
have that status. Every other command must succeed. Only the port numbers are replaced.
"""

import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess

from cluster import BINARY, PATIENCE, Cluster, free_ports
from test_archive_restore import archived_moment, archiving

DOCS = pathlib.Path(__file__).parents[2] / "docs"
DEFAULT_PORTS = ["6379", "7379", "9090"]

# An election on a loaded machine can fail these commands, and an operator would repeat them.
REPEATABLE = ("redis-cli ", "seshat status", "seshat leader ", "seshat node add ",
              "seshat node remove ", "seshat shard ", "seshat snapshot create", "seshat backup ")
PRELUDE = f"""
set -Eeuo pipefail
trap 'echo "failed with status $?: $BASH_COMMAND" >&2' ERR
prints() {{ [ "$(eval "$2")" = "$1" ]; }}
exits_with() {{ local status=0; eval "$2" || status=$?; [ $status = "$1" ]; }}
eventually() {{
  local end=$((SECONDS + {15 * PATIENCE}))
  until eval "$1"; do [ $SECONDS -lt $end ] || return 1; sleep 0.2; done
}}
set -v
"""


def commands_in(markdown):
    blocks = re.findall(r"^```sh\n(.*?)^```", markdown, re.MULTILINE | re.DOTALL)
    assert blocks
    return "".join(blocks)


def with_check(line):
    checked = line
    if match := re.fullmatch(r"(.*?) +# (prints|exits with) (.*)", line):
        checked = shlex.join([match[2].replace(" ", "_"), match[3], match[1]])
    return shlex.join(["eventually", checked]) if line.startswith(REPEATABLE) else checked


def run_session(commands, directory, client_port=None):
    ports = dict(zip(DEFAULT_PORTS, free_ports(len(DEFAULT_PORTS)), strict=True))
    ports["6379"] = client_port or ports["6379"]
    commands = re.sub("|".join(rf"\b{port}\b" for port in ports),
                      lambda match: str(ports[match[0]]), commands)
    script = directory / "session.sh"
    script.write_text(PRELUDE + "\n".join(map(with_check, commands.splitlines())) + "\n")
    (directory / "bin").mkdir()
    (directory / "bin/seshat").symlink_to(pathlib.Path(BINARY).resolve())
    environment = {**os.environ, "PATH": f"{directory}/bin:{os.environ['PATH']}", "no_proxy": "*"}
    transcript = directory / "transcript"

    with transcript.open("w") as output:
        shell = subprocess.Popen(["bash", script], cwd=directory, env=environment, stdout=output,
                                 stderr=output, stdin=subprocess.DEVNULL, start_new_session=True)
    try:
        status = shell.wait(timeout=60 * PATIENCE)
    except subprocess.TimeoutExpired:
        status = "timeout"
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)  # the nodes that the page leaves running
        shell.wait()

    assert status == 0, transcript.read_text()


def test_the_commands_of_the_operations_page_work(tmp_path):
    run_session(commands_in((DOCS / "operating.md").read_text()), tmp_path)


def test_the_commands_of_the_backup_page_work(tmp_path):
    operations = (DOCS / "operating.md").read_text()
    bootstrap = operations.split("\n## Bootstrapping a cluster\n")[1].split("\n## ")[0]

    run_session(commands_in(bootstrap) + commands_in((DOCS / "backup.md").read_text()), tmp_path)


def test_the_readme_undoes_a_flushall(tmp_path):
    readme = (DOCS.parent / "README.md").read_text()
    commands = commands_in(readme.split("undo a `FLUSHALL`")[1].split("\n## ")[0])
    assert len(commands.splitlines()) <= 5

    with Cluster(tmp_path, environment=archiving(tmp_path / "archive")) as cluster:
        node = cluster.node(1)
        node.client().set("greeting", "hello")
        archived_moment(node, tmp_path / "archive")
        run_session(commands, tmp_path, node.client_port)

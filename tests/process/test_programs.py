"""Programs that were written for Redis, unchanged, through one node while the leader dies.

docs/testing.md#client-programs lists the others that are known to work.
"""

import os
import subprocess
import sys
import time

from cluster import wait_until
from test_javascript_clients import CACHE, CLIENTS

COMMANDS = 2000  # with those that scripts call
PHASE_S = 2  # at least
DEADLINE_S = 120


def wait_for_commands(node):
    client = node.client()

    def count():
        return client.info("stats")["total_commands_processed"]
    wanted, end = count() + COMMANDS, time.monotonic() + PHASE_S
    wait_until(lambda: time.monotonic() > end and count() >= wanted, DEADLINE_S,
               f"{COMMANDS} commands of a program")


def test_programs_go_on_when_the_leader_dies(cluster):
    leader = cluster.leader()
    followers = cluster.others(leader)[:2]
    environment = dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules"))
    programs = [
        subprocess.Popen([*command, str(node.client_port)], env=environment, text=True,
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        for node, command in zip(followers, (["node", str(CLIENTS / "programs.js")],
                                             [sys.executable, str(CLIENTS / "jobs.py")]))]
    for node in followers:
        wait_for_commands(node)
    leader.kill()
    cluster.leader(among=cluster.others(leader), deadline_s=DEADLINE_S)
    for node in followers:
        wait_for_commands(node)
    outputs = [program.communicate(timeout=180)[0] for program in programs]  # closes their input
    assert [program.returncode for program in programs] == [0, 0], "\n".join(outputs)

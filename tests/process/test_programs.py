"""Programs that were written for Redis, unchanged, through one node while the leader dies.

Which others were tried is in docs/testing.md.
"""

import os
import subprocess
import sys

from cluster import wait_until
from test_javascript_clients import CACHE, CLIENTS

COMMANDS = 2000  # a second or two of each program
COMMANDS_WITH_SHARDS = 250  # most of their scripts and transactions span shards, and cost more
DEADLINE_S = 120


def wait_for_commands(node, commands):
    client = node.client()

    def count():
        return client.info("stats")["total_commands_processed"]
    wanted = count() + commands
    wait_until(lambda: count() >= wanted, DEADLINE_S, f"{commands} commands of a program")


def test_programs_go_on_when_the_leader_dies(cluster):
    commands = COMMANDS if cluster.shard_count == 1 else COMMANDS_WITH_SHARDS
    leader = cluster.leader()
    followers = cluster.others(leader)[:2]
    environment = dict(os.environ, NODE_PATH=str(CACHE / "seshat/npm-clients/node_modules"))
    programs = [
        subprocess.Popen([*command, str(node.client_port)], env=environment, text=True,
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        for node, command in zip(followers, (["node", str(CLIENTS / "programs.js")],
                                             [sys.executable, str(CLIENTS / "jobs.py")]))]
    for node in followers:
        wait_for_commands(node, commands)
    leader.kill()
    cluster.leader(among=cluster.others(leader), deadline_s=DEADLINE_S)
    for node in followers:
        wait_for_commands(node, commands)
    outputs = [program.communicate(timeout=180)[0] for program in programs]  # closes their input
    assert [program.returncode for program in programs] == [0, 0], "\n".join(outputs)

"""The chaos test (tests/soak): a short run without time limits, and its own checks."""

import collections
import contextlib
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
import types

import pytest

from cluster import BINARY, Cluster, run
from network import Network
from slow_disk import SlowDisks

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "soak"))

from availability import Timeline, judge, longest_wait_s, measure
from chaos import LACKS_CPU, Chaos, create_workloads
from cpu_meter import CpuMeter
from restores import TimedWrite, find_wrong_write
from workload import Aborted, Attempt, Run, Workload

CHAOS = pathlib.Path(__file__).resolve().parents[1] / "soak/chaos.py"
FAULTS = ["kill-leader", "freeze-leader", "loss-5", "hang-reads", "cut-link", "low-space",
          "jump-clock", "move-slots", "split-merge", "archive-outage"]
TIMES = Timeline(calm_began_s=1, calm_ended_s=9, fault_began_s=10, fault_ended_s=20)


@pytest.fixture(name="start_chaos")
def chaos_that_ends_with_the_test(tmp_path):
    with Network():  # skips the test without the right to create namespaces
        started = []

    def start(*arguments, **options):
        started.append(subprocess.Popen(
            [sys.executable, "-B", CHAOS, "--binary", BINARY, "--directory", tmp_path,
             "--seed", "1", "--no-time-limits", "--timeout", "180", *arguments], **options))
        return started[-1]

    yield start
    for chaos in started:
        chaos.terminate()
        chaos.wait()


def test_clients_of_healthy_nodes_get_right_answers_during_each_fault(start_chaos):
    chaos = start_chaos("--tls", "--shards", "8", "--duration", "0", "--restores", "2",
                        "--faults", *FAULTS)

    assert chaos.wait(timeout=500) == 0  # its report is in the captured output


def test_a_signal_leaves_logs_but_no_process_or_namespace(start_chaos, tmp_path):
    chaos = start_chaos(stdout=subprocess.PIPE, text=True)
    assert any("are ready" in line for line in chaos.stdout)
    children = [pid for name in re.findall(rf"s{chaos.pid}x\S+", run(["ip", "netns"]).stdout)
                for pid in run(["ip", "netns", "pids", name]).stdout.split()]
    assert len(children) >= 5

    chaos.send_signal(signal.SIGTERM)

    assert "interrupted" in chaos.communicate(timeout=60)[0] and chaos.returncode == 1
    assert not any(pathlib.Path(f"/proc/{pid}").exists() for pid in children)
    assert f"s{chaos.pid}x" not in run(["ip", "netns"]).stdout
    assert len(list(tmp_path.glob("*/node-*.log"))) == 5


def test_a_fault_library_that_cannot_be_loaded_is_an_error(tmp_path):
    (tmp_path / "a b").mkdir()

    with pytest.raises(AssertionError, match="cannot be preloaded"):
        SlowDisks(tmp_path / "a b")


def test_the_network_of_a_killed_test_does_not_hide_the_next_one(tmp_path):
    with Network() as network:
        network.place(types.SimpleNamespace(id=1))
        # As the next process finds it: the number is its own, and nothing has been removed.
        network.tag = f"s0x{network.number}"
        network.bridge = f"{network.tag}-bridge"

        with Cluster(tmp_path, count=1, network=network.__enter__(),
                     extra=["--insecure-internal", "--protected-mode", "no"]) as cluster:
            assert cluster.nodes[0].client().ping()


def test_cpu_time_is_spare_if_idle_or_at_a_lowered_priority(tmp_path):
    stat = tmp_path / "stat"
    stat.write_text("cpu  900 0 0 100 0 0 0 0 0 0\n")
    meter = CpuMeter(stat)

    stat.write_text("cpu  940 13 20 107 5 2 4 9 0 0\n")

    assert meter.busy_share() == 0.75
    assert meter.steal_share() == 0.09


@pytest.mark.parametrize(("problems", "starved", "failure", "lacks_cpu"), [
    (0, 0, "", False), (0, 0, LACKS_CPU, True), (2, 2, "", True), (1, 0, "", False),
    (2, 1, "", False), (1, 1, "a wrong answer", False)])
def test_steal_time_hides_no_other_failure(problems, starved, failure, lacks_cpu):
    chaos = Chaos.__new__(Chaos)
    chaos.run, chaos.problems, chaos._starved_faults = Run(7, 1), ["FAIL"] * problems, starved
    chaos.run.failure = failure

    assert chaos.failed_for_lack_of_cpu() == lacks_cpu


@pytest.mark.parametrize("clients", [2, 3, 5])
def test_every_kind_of_client_runs_and_every_node_has_its_share(clients):
    workloads = create_workloads(Run(7, 1), clients)

    kinds = collections.Counter(re.sub(r"[\d{}]", "", each.name) for each in workloads)
    nodes = collections.Counter(each.node_id for each in workloads)
    assert list(kinds.values()) == [clients] * 11
    assert all(nodes[node_id] >= 2 * clients for node_id in range(1, 6))


def test_the_wait_for_a_probe_is_not_a_pause_of_the_client():
    released_s = []

    @contextlib.contextmanager
    def lock_held_by_probe():
        released_s.append(time.monotonic())
        yield

    client, is_enabled = Workload(Run(7, 1), "client", interval_s=0), threading.Event()
    client.run.endpoints, client.lock, client.step = ["node"], lock_held_by_probe(), client.run.end
    is_enabled.set()

    with pytest.raises(Aborted):
        client.work(is_enabled)

    assert client.attempts[0].began_s >= released_s[0]


def steps(began_s, ended_s, per_second=10, error=""):
    return [Attempt(i / per_second, (i + 1) / per_second, error)
            for i in range(began_s * per_second, ended_s * per_second)]


@pytest.mark.parametrize("during, holds, text", [
    (steps(10, 20), True, "rate 100%"),
    ([Attempt(10, 13), *steps(13, 20)], True, "pause 3.0 s"),
    ([Attempt(10, 14), *steps(14, 20)], False, "pause 4.0 s"),
    ([*steps(10, 12, error="TRYAGAIN"), *steps(12, 20)], True,
     "pause 2.1 s (client, at 0.0 s), errors 0"),
    ([*steps(10, 15), Attempt(15, 16, "MISCONF"), *steps(16, 20)], False, "errors 1"),
    (steps(10, 20, per_second=6), True, "rate 60%"),
    (steps(10, 20, per_second=4), False, "rate 40%"),
    ([*steps(10, 20), Attempt(20, 24)], False, "pause 4.0 s"),
])
def test_the_rule_judges_the_worst_client(during, holds, text):
    attempts = [*steps(0, 10), *during, *steps(int(during[-1].ended_s), 30)]

    verdict = judge([measure("other", steps(0, 30), TIMES), measure("client", attempts, TIMES)])

    assert verdict[0] == holds and text in verdict[1]


def test_the_rule_reads_back_only_to_the_last_success_before_the_calm():
    unreadable = None
    attempts = [unreadable, Attempt(-8, -7), Attempt(-7, 0, "TRYAGAIN"), Attempt(0, 9),
                *steps(9, 30, per_second=1)]

    assert measure("client", attempts, TIMES).rate_share == 16
    assert longest_wait_s(attempts, TIMES.calm_began_s) == 8


@pytest.mark.parametrize("values, moment_ms, wrong", [
    ([b"\x80", b"\x80"], 10, ""),
    ([b"", b""], 20, ""),
    ([b"\x80", b"\x80"], 9, "sent later"),
    ([b"", b""], 21, "acknowledged earlier"),
    ([b"\x80", b""], 15, "half"),
])
def test_a_restored_write_must_fit_the_moment(values, moment_ms, wrong):
    found = find_wrong_write([TimedWrite([0, 1], 10, 20)], values, moment_ms, slack_ms=0)

    assert wrong in found and bool(found) == bool(wrong)

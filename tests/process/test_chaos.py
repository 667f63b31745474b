"""The chaos test (tests/soak): a short run without time limits, and its own checks."""

import collections
import contextlib
import pathlib
import re
import signal
import socket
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
from chaos_faults import keeps_quorums
from cpu_meter import CpuMeter
from job_count import JobCount
from reply_rule import ReplyRule
from restores import TimedWrite, find_wrong_write
from sessions import TRANSIENT, Endpoint, Outcome, Session, Violation, outcome_of
from workload import Aborted, Attempt, Run, Workload

CHAOS = pathlib.Path(__file__).resolve().parents[1] / "soak/chaos.py"
FAULTS = ["saturate-kill-leader", "freeze-leader", "loss-5", "hang-reads", "cut-link", "low-space",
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
    chaos = start_chaos("--tls", "--shards", "8", "--clients", "3", "--duration", "0",
                        "--restores", "2", "--faults", *FAULTS, stdout=subprocess.PIPE, text=True)

    # The run's length depends on the machine's speed, so only CTest limits it.
    report = chaos.communicate()[0]

    print(report)
    assert chaos.returncode == 0, report.partition("FAILED with ")[2]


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
def test_every_kind_of_client_runs_and_every_node_has_its_share(jobs, clients):
    workloads = create_workloads(jobs.run, jobs, clients)

    kinds = collections.Counter(re.sub(r"[\d{}]", "", each.name) for each in workloads)
    nodes = collections.Counter(each.node_id for each in workloads)
    assert list(kinds.values()) == [clients] * 13
    assert all(nodes[node_id] >= 2 * clients for node_id in range(1, 6))


@pytest.fixture(name="jobs")
def job_count():
    return JobCount(Run(7, 10))


def push(jobs, count, queue="q", outcome=Outcome.APPLIED):
    pushed = []
    for _ in range(count):
        pushed.append(jobs.begin_push(queue, 100))
        jobs.end_push(pushed[-1], outcome)
    return pushed


def deliver(jobs, job):
    jobs.end_take(jobs.begin_take([job.queue], ReplyRule()), [jobs.content(job)], unanswered=0)


def lose_reply(jobs, wanted, queues=("q",), is_outage=True):
    rule = ReplyRule()
    take = jobs.begin_take(queues, rule)
    if is_outage:
        rule.begin_outage()
    jobs.end_take(take, [], unanswered=wanted)
    rule.end_outage()


def test_a_job_that_is_neither_delivered_nor_queued_is_lost(jobs):
    delivered, missing, queued = push(jobs, 3)
    push(jobs, 1, outcome=Outcome.UNKNOWN)
    push(jobs, 1, outcome=Outcome.NOT_APPLIED)
    deliver(jobs, delivered)

    assert jobs.count(lambda: {queued.id}) == [missing]
    assert jobs.count(lambda: {queued.id}) == []


def test_a_job_with_an_unknown_push_counts_once_it_was_seen(jobs):
    job, = push(jobs, 1, outcome=Outcome.UNKNOWN)

    assert jobs.count(lambda: {job.id}) == []
    assert jobs.count(set) == [job]


@pytest.mark.parametrize(("wanted", "queues", "is_outage", "lost"), [
    (3, ["q"], True, 0), (2, ["q"], True, 1), (3, ["other"], True, 3), (3, ["q"], False, 3)])
def test_an_outage_excuses_only_the_jobs_asked_for(jobs, wanted, queues, is_outage, lost):
    push(jobs, 3)

    lose_reply(jobs, wanted, queues, is_outage)

    assert len(jobs.count(set)) == lost


def test_an_excuse_covers_no_earlier_and_no_later_loss(jobs):
    earlier, delivered = push(jobs, 2)
    deliver(jobs, delivered)
    lose_reply(jobs, 10)

    assert jobs.count(set) == [earlier]

    later = push(jobs, 1)

    assert jobs.count(set) == later


def test_a_count_waits_for_jobs_that_are_on_their_way(jobs):
    job, = push(jobs, 1)
    take = jobs.begin_take(["q"], ReplyRule())
    jobs.run.pause = lambda _: jobs.end_take(take, [jobs.content(job)], unanswered=0)

    assert jobs.count(set) == [] and jobs.delivered == 1


def test_a_job_must_not_be_delivered_twice_or_after_its_refusal(jobs):
    delivered, = push(jobs, 1)
    refused, = push(jobs, 1, outcome=Outcome.NOT_APPLIED)
    deliver(jobs, delivered)

    for job in delivered, refused:
        with pytest.raises(Violation, match="was delivered, but"):
            deliver(jobs, job)


@pytest.mark.parametrize(("replies", "state", "breaches"), [
    (b":2\r\n", "healthy", 0),
    (b"-UNKNOWN outcome: lost\r\n", "healthy", 1), (b"", "healthy", 1),
    (b"-UNKNOWN outcome: lost\r\n", "outage", 0), (b"", "outage", 0),
    (b"-UNKNOWN outcome: lost\r\n", "recovered", 1), (b"", "recovered", 1),
    (b"-UNKNOWN outcome: lost\r\n", "leaving", 1), (b"", "leaving", 0)])
def test_only_an_outage_excuses_an_unknown_outcome(replies, state, breaches):
    with socket.create_server(("127.0.0.1", 0)) as server, contextlib.ExitStack() as stack:
        def answer():
            connection = stack.enter_context(server.accept()[0])
            connection.sendall(b"+OK\r\n:1\r\n" + replies)  # the first is that of SELECT
            connection.shutdown(socket.SHUT_WR)

        endpoint = Endpoint(1, *server.getsockname(), 0, TRANSIENT)
        endpoint.reply_rule.may_disconnect = state == "leaving"
        if state in ("outage", "recovered"):
            endpoint.reply_rule.begin_outage()
        if state == "recovered":
            endpoint.reply_rule.end_outage()
        threading.Thread(target=answer).start()

        first, second = Session(endpoint, database=0).send([("INCR", "key")] * 2)

    assert first == 1 and (second == 2 or outcome_of(second) is Outcome.UNKNOWN)
    assert len(endpoint.reply_rule.take_breaches()) == breaches


def test_two_nodes_may_stop_only_if_every_shard_keeps_a_quorum():
    shards = [{"replicas": [1, 2, 3, 4, 5]}, {"replicas": [1, 2, 3]}]

    assert keeps_quorums(shards, {1, 4}) and not keeps_quorums(shards, {1, 2})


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


def test_draining_a_backlog_does_not_raise_the_usual_rate():
    attempts = [*steps(0, 10, per_second=40), *steps(10, 30)]

    assert measure("consumer", attempts, TIMES, usual_rate_max=10).rate_share == pytest.approx(1)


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

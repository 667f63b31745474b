"""The churn test (tests/soak): its rule for leveling off, and a short run."""

import pathlib
import random
import sys

import pytest

from cluster import BINARY, run

SOAK = pathlib.Path(__file__).resolve().parents[1] / "soak"
sys.path.insert(0, str(SOAK))

from churn import DISK, GROWTH_MAX, MEMORY, P99, SAMPLE_INTERVAL_S, Churn, growth  # noqa: E402

TIMES_S = range(0, 5400, SAMPLE_INTERVAL_S)


def sawtooth(seed, height, leak_per_hour):
    """Climbs to 100 in 25 minutes. Its teeth last up to 10 minutes."""
    chance = random.Random(seed)
    period_s, phase = chance.uniform(30, 600), chance.random()
    return [min(100, t / 15) + height * ((t / period_s + phase) % 1 - 0.5) + chance.gauss(0, 2)
            + leak_per_hour * t / 3600 for t in TIMES_S]


@pytest.mark.parametrize(("figure", "height", "leak_per_hour"), [(MEMORY, 40, 20), (DISK, 80, 45)])
def test_a_noisy_sawtooth_is_level_unless_it_hides_a_leak(figure, height, leak_per_hour):
    for seed in range(100):
        assert growth(sawtooth(seed, height, 0)) < GROWTH_MAX[figure]
        assert growth(sawtooth(seed, height, leak_per_hour)) > GROWTH_MAX[figure]


@pytest.mark.parametrize("burst_s", [2000, 5100])
def test_a_burst_of_latency_neither_counts_as_growth_nor_hides_it(burst_s):
    chance = random.Random(1)
    level = {t: chance.lognormvariate(2, 0.3) + 500 * (0 <= t - burst_s < 300) for t in TIMES_S}

    assert growth(list(level.values())) < GROWTH_MAX[P99]
    assert growth([value + t / 200 for t, value in level.items()]) > GROWTH_MAX[P99]


def test_teeth_that_grow_from_a_constant_floor_are_not_level():
    assert growth([100 + t % 300 * t / 10_000 for t in TIMES_S]) > GROWTH_MAX[DISK]


def test_one_leaking_node_a_slow_load_and_an_untruncated_log_are_each_reported(tmp_path):
    churn = Churn(1, tmp_path, 5400)
    churn.samples = {(MEMORY, "node 1"): sawtooth(1, 40, 0), (MEMORY, "node 2"): sawtooth(1, 0, 20)}
    churn.truncations.update({1: 50, 2: 50, 3: 0})
    for workload in churn.paced:
        workload.steps = 40_000 if workload.name == "queue" else 54_000

    assert [problem.partition(":")[0] for problem in churn.judge()] == ["node 2", "queue", "node 3"]


def test_a_short_run_checks_the_answers_and_does_not_claim_to_be_level(tmp_path):
    result = run([sys.executable, "-B", SOAK / "churn.py", "--binary", BINARY,
                  "--directory", tmp_path, "--seed", "1", "--duration", "3"], 500)

    assert result.returncode == 3, result.stdout + result.stderr
    assert "NOT JUDGED" in result.stdout

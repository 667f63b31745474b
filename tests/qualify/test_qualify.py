"""The runner, with tables of shell commands in a repository of its own, and the real table."""

import json
import os
import pathlib
import shutil
import subprocess
import sys

import pytest
import requirements
from record import RECORD, git

HERE = pathlib.Path(__file__).resolve().parent
PASSES = "echo result: seconds=5 faults=2"
RUNNER = """
import qualify, requirements
raise SystemExit(qualify.main(lambda jobs: {{
    row: [requirements.Part(name, dict(seconds=10, faults=6), {minutes}, command,
                            build={build!r}, binary="src/server") for name in {parts}]
    for row, command in {commands}.items()}}))
"""


def commit():
    git("add", ".")
    git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--no-gpg-sign",
        "-m", "test")


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in git("rev-parse", "--local-env-vars").split():
        monkeypatch.delenv(name, raising=False)
    for name, text in {RECORD: "", "src/server": PASSES, ".gitignore": "/build"}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    git("init")
    commit()


def start(*arguments, minutes=10, build="true", parts=("part",), **commands):
    program = RUNNER.format(minutes=minutes, build=build, parts=parts, commands=commands)
    return subprocess.Popen([sys.executable, "-B", "-c", program, *arguments], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            env={**os.environ, "PYTHONPATH": str(HERE)})


def run(status, *arguments, **table):
    runner = start(*arguments, **table)
    output = runner.communicate()[0]
    assert runner.returncode == status, output
    return output


def recorded(field):
    return [json.loads(line).get(field) for line in RECORD.read_text().splitlines()]


def test_pieces_with_fresh_seeds_run_until_every_amount_is_reached():
    output = run(0, "a", a="echo $SEED >>build/seeds; . $BINARY", b="false")

    assert "15 of 10 seconds, 6 of 6 faults" in output
    seeds = [int(seed) for seed in pathlib.Path("build/seeds").read_text().split()]
    assert recorded("seed") == seeds and len(set(seeds)) == 3
    run(1, "--status", a="false", b="false")


def test_a_selected_part_runs_alone_and_does_not_complete_its_row():
    table = {"parts": ("x", "y"), "a": "echo result: seconds=10 faults=6"}
    assert "the parts are x, y" in run(2, "--part", "z", **table)

    assert "incomplete" in run(1, "--part", "y", **table)
    run(0, "--part", "x", **table)

    assert recorded("part") == ["y", "x"]


def test_a_reset_of_one_part_keeps_the_passes_and_failures_of_the_others():
    table = {"parts": ("x", "y", "z"), "a": "echo result: seconds=10 faults=6"}
    run(1, "--part", "x", **table)
    run(1, "--part", "y", **table | {"a": "false"})

    run(0, "--reset", "a", "--part", "z", **table)
    assert "FAILED" in run(1, **table)
    run(0, "--reset", "a", "--part", "y", **table)
    run(0, **table)

    assert recorded("part").count("x") == 1


def test_another_clone_resumes_and_tells_whether_the_product_changed(monkeypatch):
    run(2, a=f"mkdir build/once || exit 2; {PASSES} # $SEED")
    commit()
    git("clone", ".", "build/clone")
    monkeypatch.chdir("build/clone")
    assert "is unchanged" in run(1, "--status", a="")
    pathlib.Path("src/server").write_text("fixed")
    commit()

    output = run(0, a=f"{PASSES} # $SEED")

    old, new, _ = recorded("commit")
    assert f"{old}; the product has CHANGED" in output
    assert f"{new}; the product is unchanged" in output


def test_a_failure_stays_until_its_row_is_reset():
    whole = "echo result: seconds=10 faults=6"
    run(1, a=f"{whole}; false $SEED $BINARY", b=whole)

    output = run(1, a=whole)
    assert f"repeat: {whole}; false {recorded('seed')[0]} src/server" in output
    assert "result:" in pathlib.Path(output.partition("log: ")[2].split()[0]).read_text()

    run(0, "--reset", "a", a="", b="")
    run(0, a=whole, b="false")
    assert recorded("verdict") == ["failed", "passed", "reset", "passed"]


def test_a_failure_keeps_the_end_of_its_log_without_local_paths():
    run(1, a="seq 1000; printf %09999d 0; echo; echo kept in $PWD/build and ~/cache; false")
    shutil.rmtree("build")

    output = run(1, "--status", a="")

    assert "| 1000\n" in output and "| kept in ./build and ~/cache\n" in output
    assert len(RECORD.read_text()) < 2000


def test_a_piece_that_hangs_or_reports_nothing_fails():
    assert "did not end" in run(1, a="sleep 600", minutes=0.0005)
    assert "no completed faults" in run(1, b="echo result: seconds=10 faults=0")
    assert recorded("verdict") == ["failed", "failed"]


def test_runners_share_the_record_but_no_row_and_an_interrupted_piece_counts_nothing():
    os.mkdir("build")
    os.mkfifo("build/pid")
    runner = start(a=f"{PASSES}; echo $BASHPID >build/pid; exec sleep 600")
    try:
        pid = int(pathlib.Path("build/pid").read_text())
        assert "another runner" in run(2, a="false", b=f"{PASSES} # $SEED")
        run(2, "--reset", "a", a="")
    finally:
        runner.terminate()

    assert "interrupted" in runner.communicate()[0] and runner.returncode == 1
    assert recorded("row") == ["b"] * 3 and not os.path.exists(f"/proc/{pid}")


def test_no_piece_starts_without_time_a_build_and_committed_sources():
    assert "too little time" in run(1, "--minutes", "9", a="false")
    assert "the build failed" in run(2, a="false", build="false")
    assert "src/new" in run(2, a="false", build="touch src/new")
    os.rename("src/new", "src/server")
    assert "src/server" in run(2, a="false")
    assert not recorded("row")


@pytest.mark.parametrize("read, log, amounts", [
    (requirements.read_pytest, "..\n2 passed in 1.0s", {"suites": 1, "tests": 2}),
    (requirements.read_pytest, ".s\n1 passed, 1 skipped in 1.0s", {}),
    (requirements.read_ctest, "100% tests passed out of 9",
     {"suites": 1, "tests": 9}),
    (requirements.read_ctest, "89% tests passed, 1 tests failed out of 9", {}),
    (requirements.read_simulator, "; 2 of 50 histories undecided", {"seeds": 48, "undecided": 2}),
    (requirements.read_fuzzer, "Done 7 runs in 601 second(s)", {"seconds": 601, "runs": 7}),
    (requirements.read_seeded_bugs, "a-bug   6  a check\nother   -  NOT FOUND", {"bugs": 1}),
])
def test_only_what_a_tool_checked_counts(read, log, amounts):
    assert read(log) == amounts


def test_the_table_has_every_fuzz_target(monkeypatch):
    monkeypatch.chdir(HERE.parents[1])

    assert len(requirements.create_table(1)["fuzz"]) == len(git("ls-files", "*_fuzz.cc").split())

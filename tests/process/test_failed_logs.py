"""The logs of a failed test outlive pytest's temporary directories."""

import os
import pathlib
import shutil
import subprocess
import sys

import pytest

HERE = pathlib.Path(__file__).resolve().parent


@pytest.mark.parametrize("ending", ["pass", "1 / 0", "request.addfinalizer(lambda: 1 / 0)"])
def test_logs_without_data_are_kept_only_after_a_failure(tmp_path, ending):
    passes = ending == "pass"
    tests = tmp_path / "tests/process"
    tests.mkdir(parents=True)
    shutil.copy(HERE / "conftest.py", tests)
    (tests / "test_example.py").write_text(
        "def test_example(tmp_path, request):\n"
        "    (tmp_path / 'node-1.log').write_text('log')\n"
        "    (tmp_path / '000004.log').write_text('data')\n"
        f"    {ending}\n")

    result = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "--basetemp", tmp_path / "temporary", tests],
        env={**os.environ, "PYTHONPATH": str(HERE)}, capture_output=True, text=True, check=False)

    kept = tmp_path / "build/failed-tests"
    assert result.returncode == (0 if passes else 1), result.stdout
    assert [log.read_text() for log in kept.rglob("*.log")] == ([] if passes else ["log"])
    assert (str(kept) in result.stdout) != passes
    assert (tmp_path / "temporary").exists() != passes

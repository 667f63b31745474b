"""The soak test (tests/soak) at a small scale: one of each fault, with storage shrunk to match."""

import pathlib
import subprocess
import sys

from cluster import BINARY

SOAK = pathlib.Path(__file__).resolve().parents[1] / "soak/soak.py"


def test_every_answer_matches_the_model_through_every_kind_of_fault(tmp_path):
    # Its progress and failure go to the captured output. Its nodes die with it.
    soak = subprocess.run(
        [sys.executable, "-B", SOAK, "--binary", BINARY, "--directory", tmp_path, "--seed", "1",
         "--scale", "0.002", "--shrink-storage", "--shards", "8", "--duration", "30",
         "--timeout", "180"], timeout=570, check=False)

    assert soak.returncode == 0

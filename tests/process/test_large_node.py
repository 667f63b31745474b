"""The checks of the large node test (tests/soak). Even its smallest run is too long for CI."""

import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "soak"))

from large_node import SHRUNK_EMPTY_BYTES_MAX, LargeNode  # noqa: E402
from sessions import Violation  # noqa: E402


def test_a_lost_element_and_space_that_does_not_return_are_detected(tmp_path):
    test = LargeNode(1, tmp_path, gigabytes=0.002)
    test.run.timeout_s = 120
    try:
        test.load()
        test.verify()
        node = test.nodes.members[0]

        node.client().rpop("list:0")
        with pytest.raises(Violation, match="LRANGE"):
            next(each for each in test.workloads if each.name == "list").verify()

        test.delete()
        (node.directory / "leak").write_bytes(bytes(SHRUNK_EMPTY_BYTES_MAX))
        test.run.timeout_s = 0
        with pytest.raises(Violation, match="bytes of disk"):
            test.reclaim()
    finally:
        test.run.end()
        test.nodes.kill_all()

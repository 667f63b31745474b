"""The cases of bench/sweep.py cover the command table, and run. Nothing is timed here."""

import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / "bench"))

from data_cases import DATA_CASES  # noqa: E402
from server_cases import MEASURED_ELSEWHERE, SERVER_CASES  # noqa: E402
from subjects import CaseError, Interface, single_node  # noqa: E402

SIZE = 100


def failures_of(subject, runs):
    for case, interface in runs:
        try:
            each = subject.encode(case, interface, copies=1)
            subject.run(each.setup)
            subject.send(each)
        except CaseError as error:
            yield f"{case.template} ({interface.value}): {error}\n"


def test_every_command_has_a_case(tmp_path):
    cases = [*DATA_CASES, *(case for group in SERVER_CASES.values() for case in group)]
    covered = {name for case in cases for name in case.command_names()}

    with single_node(tmp_path / "node", SIZE) as subject:
        commands = {name.decode() for name in subject.connection.call("COMMAND", "LIST")}

    assert commands - covered == set(MEASURED_ELSEWHERE)


def test_the_data_cases_run_through_each_of_their_interfaces(tmp_path):
    with single_node(tmp_path / "node", SIZE) as subject:
        runs = [(case, each) for case in DATA_CASES for each in subject.interfaces_of(case)]

        assert "".join(failures_of(subject, runs)) == ""


@pytest.mark.parametrize("mode", SERVER_CASES)
def test_the_other_cases_run(tmp_path, mode):
    with single_node(tmp_path / "node", SIZE, mode) as subject:
        runs = [(case, Interface.DIRECT) for case in SERVER_CASES[mode]]

        assert "".join(failures_of(subject, runs)) == ""

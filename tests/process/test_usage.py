"""Help and usage errors of the command line."""

import pytest

from cluster import seshat


@pytest.mark.parametrize("words", [(), ("serve",), ("node", "add")])
def test_help_is_a_command(words):
    result = seshat("help", *words)

    assert result.returncode == 0, result
    assert result.stdout == seshat(*words, "--help").stdout


@pytest.mark.parametrize(("words", "problem", "alternative"), [
    ((), "seshat: a subcommand is required", "serve"),
    (("statsu",), 'seshat: unknown subcommand "statsu"', "status"),
    (("node", "ad", "4"), 'seshat node: unknown subcommand "ad"', "drain"),
    (("shard", "--json"), "seshat shard: a subcommand is required", "split"),
])
def test_a_wrong_subcommand_is_named_with_the_alternatives(words, problem, alternative):
    result = seshat(*words)

    assert result.returncode == 2, result
    first, second, _ = result.stderr.splitlines()
    assert first == problem
    assert alternative in second

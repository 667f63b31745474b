"""The cases of sweep.py and growth.py, which are in data_cases.py and server_cases.py.

A template is a list of commands, separated by semicolons:

    {n}            the size; also {half} and {hundredth}
    [ ... ]        repeated for j = 1 to n
    [/10 ... ]     repeated for j = 1 to n / 10
    {j}            outside brackets, a different number from 1 to n in each call
    {m}, {place}   member j, and its longitude and latitude; members sort like their numbers
    {v}            a short value
    @reply         the last reply of the case's setup
    @NAME          an entry of data_cases.named_words

A case may change database 1, and the keys that begin with the word `tmp` or `out`.
"""

import dataclasses
import enum
import re
from collections.abc import Iterator

Command = list[bytes]

REPEATED = re.compile(r"\[(?:/(\d+) )?([^\[\]]*)\]")
SCRATCH_KEY = re.compile(r"\b(tmp|out)\b")


class Complexity(enum.Enum):
    CONSTANT = "O(1)"
    LOG = "O(log N)"
    LINEAR = "O(N)"
    N_LOG_N = "O(N log N)"


@dataclasses.dataclass(frozen=True)
class Case:
    complexity: Complexity  # as Redis documents it
    template: str
    setup: str = ""  # runs before each round and is not measured
    calls: int = 1  # that one setup is enough for
    returns_nothing: bool = False  # otherwise nil, 0 or an empty reply means a broken case
    error: str = ""  # the start of the expected error
    like: "Case | None" = None  # what the peer runs if it lacks the command

    def command_names(self) -> Iterator[str]:
        """Both readings of each command: `object` and `object|encoding`."""
        for command in re.sub(r"\[/\d+|[\[\]]", "", self.template).lower().split(";"):
            yield from ("|".join(command.split()[:length]) for length in (1, 2))

    def compared_with(self, template: str, setup: str | None = None) -> "Case":
        like = Case(self.complexity, template, self.setup if setup is None else setup, self.calls,
                    returns_nothing=True, error=self.error)
        return dataclasses.replace(self, like=like)


def constant(template: str, setup: str = "", calls: int = 200, returns_nothing: bool = False,
             error: str = "") -> Case:
    return Case(Complexity.CONSTANT, template, setup, calls, returns_nothing, error)


def log(template: str, setup: str = "", returns_nothing: bool = False) -> Case:
    return Case(Complexity.LOG, template, setup, 200, returns_nothing)


def linear(template: str, setup: str = "") -> Case:
    return Case(Complexity.LINEAR, template, setup)


def n_log_n(template: str, setup: str = "") -> Case:
    return Case(Complexity.N_LOG_N, template, setup)


def on_copy(template: str, copy: int) -> str:
    """Gives the template scratch keys of its own."""
    return SCRATCH_KEY.sub(rf"\g<1>{copy}", template)


def fill_in(text: str, size: int, numbers: range | list[int]) -> str:
    """Repeats a template without brackets for each j of `numbers`."""
    text = text.replace("{m}", "member-{0:017}").replace("{j}", "{0}")
    text = text.replace("{place}", "{1:.2f} {2:.2f}").replace("{v}", "value-of-twenty-bytes")
    for name, value in ("{n}", size), ("{half}", size // 2), ("{hundredth}", size // 100):
        text = text.replace(name, str(value))
    return " ".join([text.format(j, j % 1000 / 20, j // 1000 / 20) for j in numbers])


def expand(template: str, size: int, j: int, words: dict[str, bytes]) -> list[Command]:
    def repeat(match: re.Match[str]) -> str:
        return fill_in(match[2], size, range(1, size // int(match[1] or 1) + 1))
    text = fill_in(REPEATED.sub(repeat, template), size, [j])
    return [[words.get(word) or word.encode() for word in command.split()]
            for command in text.split(";") if command.strip()]

"""The results of qualification, one line of JSON for each piece, and the sources that they are of.

Lines are only appended, also by a reset. Runners can therefore share the file, and git can merge
the results of different rows. Paths are relative to the root of the repository.
"""

import dataclasses
import fcntl
import hashlib
import json
import pathlib
import re
import subprocess

RECORD = pathlib.Path("tests/qualify/record.jsonl")
PRODUCT = ["CMakeLists.txt", "CMakePresets.json", "cmake", "cmd", "proto", "src"]
NOT_PRODUCT = re.compile(r"(\.md|_(test|fuzz|bench)\.cc)$|/testdata/")

Amounts = dict[str, float]


class CannotRun(Exception):
    """Says nothing about the product, so it is not recorded."""


@dataclasses.dataclass
class Entry:
    row: str
    verdict: str  # "passed" or "failed" for a piece, or "reset"
    date: str
    commit: str
    product: str = ""  # product_digest()
    part: str = ""
    seed: int = 0  # the first, if the piece has several; 0 if it takes none
    amounts: Amounts = dataclasses.field(default_factory=dict)  # as the tool reported them
    took_s: int = 0
    failure: str = ""  # the reason, the log's end and path, and the command to repeat it


def append(entry: Entry) -> None:
    with RECORD.open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(json.dumps({name: value for name, value in vars(entry).items() if value}) + "\n")


def pieces_of(row: str) -> list[Entry]:
    """The pieces since the last reset of the row or of their part."""
    pieces: list[Entry] = []
    with RECORD.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        for number, line in enumerate(file, 1):
            try:
                entry = Entry(**json.loads(line))
            except (TypeError, ValueError) as error:
                raise CannotRun(f"{RECORD}:{number}: invalid entry: {error}") from None
            if entry.row != row:
                continue
            if entry.verdict == "reset":
                pieces = [each for each in pieces if entry.part not in ("", each.part)]
            elif entry not in pieces:  # a merge can duplicate a line
                pieces.append(entry)
    return pieces


def git(*arguments: str) -> str:
    done = subprocess.run(["git", "--no-optional-locks", *arguments], capture_output=True,
                          text=True, check=False)
    if done.returncode:
        raise CannotRun(f"git {arguments[0]}: {done.stderr.strip()}")
    return done.stdout.rstrip()


def head() -> str:
    return git("rev-parse", "--short=10", "HEAD")


def changes_since(commit: str) -> list[str]:
    """The files of the working tree that differ from `commit`, except the record and the manual."""
    paths = ["--", f":!{RECORD}", ":!*.md"]
    return [*git("diff", "--name-only", commit, *paths).splitlines(),
            *git("ls-files", "--others", "--exclude-standard", *paths).splitlines()]


def product_digest(commit: str) -> str:
    """Identifies the sources of the server, even if `commit` is later rebased."""
    files = [line for line in git("ls-tree", "-r", commit, "--", *PRODUCT).splitlines()
             if not NOT_PRODUCT.search(line)]
    return hashlib.sha256("\n".join(files).encode()).hexdigest()[:10]

"""Runs what is missing of the tests that qualify a release, in pieces with fresh seeds.

Each finished piece is added to tests/qualify/record.jsonl; commit that file to resume in another
clone. Exits with 0 if the selected rows hold in full, with 1 if not, and with 2 if something could
not run. See docs/testing.md.
"""

import argparse
import contextlib
import datetime
import math
import os
import signal
import sys
import textwrap
import time
from collections.abc import Callable

import record
from pieces import Piece, locked, require_sources_of
from record import CannotRun, Entry
from requirements import Part, Table, create_table

STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP


class Progress:
    """What the record says of one row."""

    def __init__(self, row: str, parts: list[Part]) -> None:
        self.row, self.parts, self.pieces = row, parts, record.pieces_of(row)
        self.failures = [each for each in self.pieces if each.verdict != "passed"]
        # The part that has come least far is first, so that a short run covers all parts.
        self.open_parts = sorted((part for part in parts if self._share(part) < 1), key=self._share)
        self.holds = bool(parts) and not self.failures and not self.open_parts

    def estimate_s(self, part: Part) -> float:
        return max((each.took_s for each in self._passed(part)[-3:]), default=60 * part.minutes)

    def describe(self, product: str) -> str:
        state = "FAILED" if self.failures else "holds" if self.holds else "incomplete"
        lines = [f"{self.row:26} {state}"]
        for part in self.parts:
            lines.append(f"  {part.name:24} " + ", ".join(
                f"{int(self._amount(part, unit)):,} of {goal:,} {unit.replace('_', ' ')}"
                for unit, goal in part.goal.items()))
        for is_same, remark in (False, "has CHANGED since"), (True, "is unchanged"):
            if commits := dict.fromkeys(each.commit for each in self.pieces
                                        if (each.product == product) == is_same):
                lines.append(f"  from {', '.join(commits)}; the product {remark}")
        for each in self.failures:
            lines.append(textwrap.indent(f"{each.part} failed at {each.commit}: {each.failure}\n"
                                         f"after a fix: scripts/qualify --reset {self.row}", "  "))
        return "\n".join(lines)

    def _passed(self, part: Part) -> list[Entry]:
        return [each for each in self.pieces if each.part == part.name and each.verdict == "passed"]

    def _amount(self, part: Part, unit: str) -> float:
        return sum(each.amounts.get(unit, 0) for each in self._passed(part))

    def _share(self, part: Part) -> float:
        return min(self._amount(part, unit) / goal for unit, goal in part.goal.items())


def run_row(row: str, parts: list[Part], deadline_s: float) -> None:
    """Until the row holds or fails, or no piece fits before the deadline."""
    def fits(part: Part) -> bool:
        return time.monotonic() + progress.estimate_s(part) <= deadline_s

    while (progress := Progress(row, parts)).open_parts and not progress.failures:
        part = next(filter(fits, progress.open_parts), None)
        if not part:
            minutes = math.ceil(min(map(progress.estimate_s, progress.open_parts)) / 60)
            print(f"{row}: too little time is left for a piece of {minutes} min", flush=True)
            return
        piece = Piece(row, part)
        piece.build()
        if fits(part):
            entry = piece.run()
            record.append(entry)
            print(f"{row} {part.name}: {entry.verdict} after {entry.took_s} s: "
                  f"{entry.failure or entry.amounts}", flush=True)


def select_parts(table: Table, names: list[str]) -> Table:
    """All parts, if there are no names."""
    known = [part.name for parts in table.values() for part in parts]
    if unknown := [name for name in names if name not in known]:
        raise CannotRun(f"unknown part {unknown[0]}; the parts are {', '.join(known)}")
    return {row: selected for row, parts in table.items()
            if (selected := [part for part in parts if part.name in (names or known)])}


def run_rows(table: Table, minutes: float) -> bool:
    """Returns whether all rows could run. One that cannot does not stop the others."""
    require_sources_of(record.head())
    deadline_s, could_run = time.monotonic() + 60 * minutes, True
    for row, parts in table.items():
        try:
            with locked(row):
                run_row(row, parts, deadline_s)
        except CannotRun as error:
            print(f"qualify: {error}", file=sys.stderr)
            could_run = False
    return could_run


def reset_rows(table: Table, is_partial: bool) -> None:
    with contextlib.ExitStack() as locks:
        for row in table:
            locks.enter_context(locked(row))
        for row, parts in table.items():
            for name in [part.name for part in parts] if is_partial else [""]:
                record.append(Entry(row, "reset", str(datetime.date.today()), record.head(),
                                    part=name))


def print_status(table: Table) -> bool:
    """Returns whether all rows hold."""
    rows = [Progress(row, parts) for row, parts in table.items()]
    product = record.product_digest("HEAD")
    print("\n".join(each.describe(product) for each in rows))
    if record.changes_since("HEAD"):
        print("No result covers the uncommitted changes.")
    return all(each.holds for each in rows)


def parse_options(rows: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/qualify", description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"{', '.join(rows)}; default: all")
    parser.add_argument("--minutes", type=float, default=math.inf,
                        help="start no piece that is expected to end later; a build or piece "
                             "that has started is not cut short")
    parser.add_argument("--jobs", type=int, default=min(256, len(os.sched_getaffinity(0))),
                        help="processes for simulation and seeded-bugs; default: one per core")
    parser.add_argument("--part", action="append", default=[], metavar="NAME",
                        help="run or reset only this part, as --status names it; may be repeated")
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--status", action="store_true", help="only print the results so far")
    action.add_argument("--reset", action="store_true",
                        help="discard all results of the named rows, and exit with 0")
    options = parser.parse_intermixed_args()
    if unknown := [row for row in options.rows if row not in rows]:
        parser.error(f"unknown row {unknown[0]}; the rows are {', '.join(rows)}")
    if not (options.minutes > 0 and 1 <= options.jobs <= 256):
        parser.error("--minutes must be positive, and --jobs from 1 to 256")
    if options.reset and not options.rows:
        parser.error("--reset needs the names of rows")
    return options


def interrupt(*_: object) -> None:
    for number in STOP_SIGNALS:  # a second signal must not end the wait for the piece's cleanup
        signal.signal(number, signal.SIG_IGN)
    sys.exit("qualify: interrupted; the unfinished piece does not count")


def main(table_for_jobs: Callable[[int], Table]) -> int:
    options = parse_options(list(table_for_jobs(1)))
    table = table_for_jobs(options.jobs)
    table = {row: table[row] for row in options.rows or table}
    for number in STOP_SIGNALS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
            signal.signal(number, interrupt)
    try:
        selected = select_parts(table, options.part)
        if options.reset:
            reset_rows(selected, is_partial=bool(options.part))
            return 0
        could_run = options.status or run_rows(selected, options.minutes)
        return 0 if print_status(table) else 1 if could_run else 2
    except (CannotRun, OSError) as error:
        print(f"qualify: {error}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main(create_table))

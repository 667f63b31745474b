"""Measures the CPU time of every command and interface, relative to Redis and Kvrocks.

Exits with 1 if a ratio is over its ceiling. See bench/README.md.
"""

import argparse
import pathlib
import sys
import tempfile

from servers import ROOT
from subjects import CaseError, Interface
from sweep_commands import sweep_commands
from sweep_interfaces import PARTS, sweep_interfaces


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parts = ["commands", *PARTS]
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts, help="what to measure")
    parser.add_argument("--sizes", nargs="+", type=int, default=[100, 20_000], metavar="N",
                        help="the keys, and the elements of each collection, for `commands`")
    parser.add_argument("--interfaces", nargs="+", type=Interface, default=list(Interface),
                        metavar="NAME", help="direct, MULTI or Lua")
    parser.add_argument("--only", default="", metavar="REGEX",
                        help="run only the commands that match")
    parser.add_argument("--keys", type=int, default=400_000, help="for the other parts")
    parser.add_argument("--directory", type=pathlib.Path, default=ROOT / "build",
                        help="where to create the data directories")
    options = parser.parse_args()
    if min(options.sizes) < 100 or options.keys < 10_000:
        parser.error("--sizes must be at least 100, and --keys at least 10,000")
    options.directory.mkdir(parents=True, exist_ok=True)
    misses = []
    with tempfile.TemporaryDirectory(prefix="sweep-", dir=options.directory.resolve()) as name:
        if "commands" in options.parts:
            misses += sweep_commands(pathlib.Path(name), options.sizes, options.only,
                                     options.interfaces)
        misses += sweep_interfaces(pathlib.Path(name),
                                   [part for part in options.parts if part in PARTS], options.keys)
    print(f"\n{len(misses)} over their ceilings", *misses, sep="\n")
    return 1 if misses else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except CaseError as error:
        sys.exit(f"a case did not run: {error}")

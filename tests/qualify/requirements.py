"""The qualification table of docs/testing.md: what each row runs, and how much of it must pass.

A row has one or more parts, such as the modes of the simulator. A piece is one run of a part's
command. A part holds when the amounts that its pieces report add up to its goal.
"""

import dataclasses
import json
import pathlib
import re
import zlib
from collections.abc import Callable

from record import Amounts

PYTHON = "/usr/bin/python3 -B"
HOUR_S = 3600
BUGS_PER_PIECE = 45


def read_result(log: str) -> Amounts:
    """The programs in tests/soak print "result: NAME=NUMBER ..."."""
    lines = re.findall(r"\bresult: (.*)", log) or [""]
    return {name: json.loads(number)
            for name, number in re.findall(r"(\w+)=(\d+(?:\.\d+)?)", lines[-1])}


def read_simulator(log: str) -> Amounts:
    """A seed does not count if the checker gave up on its history."""
    found = re.search(r"(\d+) of (\d+) histories undecided", log)
    return {"seeds": int(found[2]) - int(found[1]), "undecided": int(found[1])} if found else {}


def read_seeded_bugs(log: str) -> Amounts:
    return {"bugs": len(re.findall(r"^[\w-]+ +\d+  ", log, re.MULTILINE))}


def read_fuzzer(log: str) -> Amounts:
    found = re.search(r"^Done (\d+) runs in (\d+) second", log, re.MULTILINE)
    return {"seconds": int(found[2]), "runs": int(found[1])} if found else {}


def read_pytest(log: str) -> Amounts:
    """A suite with a skipped or deselected test does not count."""
    found = re.search(r"^(\d+) passed(, \d+ warnings?)? in ", log, re.MULTILINE)
    return {"suites": 1, "tests": int(found[1])} if found else {}


def read_ctest(log: str) -> Amounts:
    found = re.search(r"^100% tests passed out of (\d+)", log, re.MULTILINE)
    return {"suites": 1, "tests": int(found[1])} if found else {}


@dataclasses.dataclass(frozen=True)
class Part:
    """`command` and `build` are for bash. `command` may use $BINARY, $SEED, and $DIRECTORY, which
    is kept if it fails. It exits with 2 if it cannot test on this machine."""

    name: str
    goal: Amounts
    minutes: float  # the estimate for a piece, until the record has one
    command: str
    read: Callable[[str], Amounts] = read_result
    build: str = "scripts/build release seshat"
    binary: str = "build/release/bin/seshat"


Table = dict[str, list[Part]]


def soak(program: str, arguments: str) -> str:
    return f"{PYTHON} tests/soak/{program}.py {arguments} --seed $SEED --binary $BINARY"


def releases() -> list[Part]:
    return [
        Part("data", {"suites": 1}, 5,
             f"SESHAT_BINARY=$BINARY {PYTHON} -m pytest -q -p no:cacheprovider "
             "tests/process/test_releases.py tests/process/test_migrate.py", read_pytest),
        Part("upgrade", {"suites": 1}, 10, "SESHAT_BINARY=$BINARY scripts/check-upgrade",
             read_pytest, "scripts/check-upgrade --collect-only")]


def simulation(jobs: int) -> list[Part]:
    return [Part(mode, {"seeds": 25_000}, 10,
                 f"$BINARY --seeds $SEED..$(($SEED + {min(seeds_per_job * jobs, 25_000) - 1})) "
                 f"--mode {mode} --nodes {nodes} --seconds 8 --jobs {jobs}", read_simulator,
                 "scripts/build release seshat-sim", "build/release/bin/seshat-sim")
            for mode, nodes, seeds_per_job in [("safety", 3, 3150), ("liveness", 5, 1800),
                                               ("shards", 4, 1260), ("archive", 4, 1260)]]


def seeded_bugs(jobs: int) -> list[Part]:
    """A part is named by a checksum of its bugs, so that no old result covers a new bug."""
    bugs = re.findall(r"^([^#\s|]+) *\|", pathlib.Path("sim/seeded_bugs/bugs.txt").read_text(),
                      re.MULTILINE)
    groups = [bugs[i:i + BUGS_PER_PIECE] for i in range(0, len(bugs), BUGS_PER_PIECE)]
    return [Part(f"{zlib.crc32(' '.join(names).encode()):08x}", {"bugs": len(names)}, 20,
                 f"scripts/find-seeded-bugs --jobs {jobs} {' '.join(names)}", read_seeded_bugs,
                 "scripts/find-seeded-bugs --apply && "
                 "SESHAT_TESTS=OFF build/seeded-bugs/scripts/build release seshat-sim", binary="")
            for names in groups]


def fuzzers() -> list[Part]:
    targets = [target for path in sorted(pathlib.Path("src").rglob("CMakeLists.txt"))
               for target in re.findall(r"^\s*seshat_fuzzer\(\s*(\w+)", path.read_text(),
                                        re.MULTILINE)]
    return [Part(target, {"seconds": 600}, 11,
                 "mkdir -p $DIRECTORY/corpus && $BINARY -seed=$SEED -max_total_time=600 "
                 "-timeout=60 -artifact_prefix=$DIRECTORY/ $DIRECTORY/corpus", read_fuzzer,
                 f"scripts/build fuzz {target}", f"build/fuzz/bin/{target}")
            for target in targets]


def chaos() -> list[Part]:
    """A fault under the 3 s rule takes 20 to 30 s. In `rapid`, the next one begins as soon as the
    clients make progress, and so meets nodes that are still recovering. The timed parts have fewer
    clients, since five of each kind leave two 2 GHz cores no CPU for a slot move."""
    return [Part(name, {"seconds": hours * HOUR_S, "faults": faults}, 30,
                 soak("chaos", f"--tls {options} --duration 1440 --restores 10"))
            for name, options, hours, faults in [("shards-1", "--shards 1 --clients 3", 2, 250),
                                                 ("shards-8", "--shards 8 --clients 3", 4, 700),
                                                 ("rapid", "--shards 8 --no-time-limits", 2, 1050)]]


def create_table(jobs: int) -> Table:
    """In the order in which the rows run."""
    return {
        "releases": releases(),
        "sanitizers": [Part("asan", {"suites": 1}, 15, "CI=true scripts/check-sanitizers",
                            read_ctest, "scripts/build asan unit_tests", binary="")],
        "seeded-bugs": seeded_bugs(jobs),
        "fuzz": fuzzers(),
        "power-failures": [Part("ext4", {"power_failures": 500}, 15,
                                soak("power_failures", "--count 100"))],
        "large-node": [Part("whole", {"gigabytes": 20}, 90, soak("large_node", "--gigabytes 20"))],
        "churn": [Part("whole", {"seconds": 5400}, 95, soak("churn", "--duration 5400"))],
        "simulation": simulation(jobs),
        "chaos": chaos(),
    }

"""Measures how busy this machine's cores are."""

import collections
import pathlib

STAT = pathlib.Path("/proc/stat")
STATES = "user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal"


class CpuMeter:
    """Time at a lowered priority counts as spare."""

    def __init__(self, stat: pathlib.Path = STAT) -> None:
        self._stat = stat
        self._initial_ticks = self._read()

    def busy_share(self) -> float:
        """Of all cores, since construction."""
        return self._share("user", "system", "irq", "softirq", "steal")

    def steal_share(self) -> float:
        """The part of busy_share() in which the hypervisor did not run a core that had work."""
        return self._share("steal")

    def _share(self, *states: str) -> float:
        ticks = self._read() - self._initial_ticks
        return sum(ticks[state] for state in states) / max(ticks.total(), 1)

    def _read(self) -> collections.Counter[str]:
        ticks = map(int, self._stat.read_text().split()[1:1 + len(STATES)])
        return collections.Counter(dict(zip(STATES, ticks, strict=True)))

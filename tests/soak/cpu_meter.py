"""Measures how busy this machine's cores are."""

import pathlib

STAT = pathlib.Path("/proc/stat")


class CpuMeter:
    """Time at a lowered priority counts as spare."""

    def __init__(self, stat: pathlib.Path = STAT) -> None:
        self._stat = stat
        self._busy_ticks, self._spare_ticks = self._read()

    def busy_share(self) -> float:
        """Of all cores, since construction."""
        busy, spare = self._read()
        busy, spare = busy - self._busy_ticks, spare - self._spare_ticks
        return busy / max(busy + spare, 1)

    def _read(self) -> tuple[int, int]:
        user, nice, system, idle, iowait, irq, softirq, steal = map(
            int, self._stat.read_text().split()[1:9])
        return user + system + irq + softirq + steal, nice + idle + iowait

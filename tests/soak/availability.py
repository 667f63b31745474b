"""The 3 s rule: after one fault, a client of a healthy node pauses for at most 3 s, and then has
no errors and at least half of its rate."""

import dataclasses
import itertools
import math
from collections.abc import Sequence

from workload import Attempt

PAUSE_S_MAX = 3.0
RATE_SHARE_MIN = 0.5


@dataclasses.dataclass(frozen=True)
class Timeline:
    """Readings of time.monotonic(), in order."""

    calm_began_s: float
    calm_ended_s: float
    fault_began_s: float
    fault_ended_s: float


@dataclasses.dataclass(frozen=True)
class Impact:
    """What a fault and the recovery from it did to one client."""

    client: str
    pause_s: float  # the longest time from the first attempt of a step to its success
    paused_at_s: float  # when that began, from the beginning of the fault
    errors: list[str]  # except in the 3 s after the fault began, and after it ended
    rate_share: float  # from 3 s into the fault until its end, relative to the calm before


def recent_attempts(attempts: Sequence[Attempt], since_s: float) -> list[Attempt]:
    """From the last success before `since_s`. Reading whole histories would delay each fault."""
    recent = []
    for attempt in reversed(attempts):
        recent.append(attempt)
        if attempt.ended_s < since_s and not attempt.error:
            break
    return recent[::-1]


def measure(client: str, attempts: Sequence[Attempt], times: Timeline,
            blocked_s_max: float = 0, usual_rate_max: float = math.inf) -> Impact:
    """`attempts` must extend to a success after the fault. `blocked_s_max` is not a pause.

    A consumer that exceeds `usual_rate_max` before the fault is draining an earlier backlog.
    """
    attempts = recent_attempts(attempts, times.calm_began_s)
    successes = [each.ended_s for each in attempts if not each.error]

    def rate(began_s: float, ended_s: float) -> float:
        """A step that is partly in the period counts in part, since a period has few steps."""
        return sum((min(last, ended_s) - max(first, began_s)) / (last - first)
                   for first, last in itertools.pairwise(successes)
                   if first < ended_s and began_s < last) / (ended_s - began_s)

    pause, errors, waiting_since_s = (0.0, 0.0), [], None
    for attempt in attempts:
        if attempt.ended_s < times.fault_began_s:
            continue
        if waiting_since_s is None:
            waiting_since_s = max(attempt.began_s, times.fault_began_s)
        pause = max(pause, (attempt.ended_s - waiting_since_s - blocked_s_max,
                            waiting_since_s - times.fault_began_s))
        if not attempt.error:
            waiting_since_s = None
        elif not any(0 <= attempt.ended_s - change_s <= PAUSE_S_MAX
                     for change_s in (times.fault_began_s, times.fault_ended_s)):
            errors.append(attempt.error)

    usual = min(rate(times.calm_began_s, times.calm_ended_s), usual_rate_max)
    settled_s = times.fault_began_s + PAUSE_S_MAX
    if times.fault_ended_s < settled_s + 1:  # too short for the rule: report the whole fault
        settled_s = times.fault_began_s
    return Impact(client, *pause, errors,
                  rate(settled_s, times.fault_ended_s) / usual if usual else 0)


def longest_wait_s(attempts: Sequence[Attempt], since_s: float) -> float:
    """For a success. `attempts` must have one after `since_s`."""
    attempts = recent_attempts(attempts, since_s)
    successes = [each.ended_s for each in attempts if each.ended_s > since_s and not each.error]
    return max(last - first for first, last in itertools.pairwise([since_s, *successes]))


def judge(impacts: Sequence[Impact], pause_s_max: float = PAUSE_S_MAX) -> tuple[bool, str]:
    """Returns whether the rule holds, and the worst client by each measure."""
    paused = max(impacts, key=lambda each: each.pause_s)
    failed = max(impacts, key=lambda each: len(each.errors))
    slowed = min(impacts, key=lambda each: each.rate_share)
    example = f" ({failed.client}: {failed.errors[0][:100]})" if failed.errors else ""
    holds = (paused.pause_s <= pause_s_max and not failed.errors
             and slowed.rate_share >= RATE_SHARE_MIN)
    return holds, (f"pause {paused.pause_s:.1f} s "
                   f"({paused.client}, at {paused.paused_at_s:.1f} s), "
                   f"errors {len(failed.errors)}{example}, "
                   f"rate {slowed.rate_share:.0%} ({slowed.client})")

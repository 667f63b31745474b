"""The reply rule: while a node runs and reaches a quorum, its clients get the reply of every write.

An `UNKNOWN` error or a broken connection breaks the rule, unless a fault excuses it.
"""

import math
import time


class ReplyRule:
    """Judges the requests to one process of a node. Thread-safe."""

    def __init__(self) -> None:
        self.may_disconnect = False  # a node that leaves closes connections, but loses no reply
        self._outage_ended_s = -math.inf
        self._breaches: list[str] = []

    def begin_outage(self) -> None:
        """Call it before the node is killed, frozen or cut off."""
        self._outage_ended_s = math.inf

    def end_outage(self) -> None:
        """Call it when the node is known to reach a quorum again."""
        self._outage_ended_s = min(self._outage_ended_s, time.monotonic())

    def excuses(self, sent_s: float) -> bool:
        """Whether a request that was sent then, and has not ended before now, met an outage."""
        return sent_s <= self._outage_ended_s

    def note_unknown(self, sent_s: float, description: str) -> None:
        if not self.excuses(sent_s):
            self._breaches.append(description)

    def note_disconnection(self, sent_s: float, description: str) -> None:
        if not self.may_disconnect:
            self.note_unknown(sent_s, description)

    def take_breaches(self) -> list[str]:
        """Returns those since the previous call."""
        return [self._breaches.pop(0) for _ in range(len(self._breaches))]

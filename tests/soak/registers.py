"""The model of most of the data: arrays of registers.

A register is whatever one write replaces whole: a key, a field, a member, a range of a string. Its
value is computed from its index and version, so the model stores only the versions of the registers
that were written after loading.
"""

import dataclasses
from collections.abc import Callable, Sequence

from resp_connection import Command, Reply
from sessions import Outcome, Session, Violation, brief, outcome_of, require_answers
from workload import Run, Workload

LOADED = 0  # the first version; later writes count up, and deletions are negative


@dataclasses.dataclass(frozen=True)
class Dataset:
    """Maps registers to commands. Functions take a register's index first."""

    name: str
    count: int
    batch: int  # registers per request when loading and verifying
    value: Callable[[int, int], Reply]  # of a version, as `read` returns it
    write: Callable[[int, Reply], list[Command]]  # several commands run in a transaction
    read: Callable[[int], Command]
    erase: Callable[[int], Command] | None = None
    absent: Reply = None
    write_many: Callable[[Sequence[int], list[Reply]], Command] | None = None
    read_many: Callable[[Sequence[int]], Command] | None = None
    is_one_key: bool = False  # otherwise each register is a key
    length: Command | None = None  # counts the registers that exist
    interval_s: float = 0.3
    writes_per_step: int = 10  # at most; a step reads these and twice as many others


@dataclasses.dataclass
class Versions:
    """A write with an unknown outcome may take effect at any later time, but only once. So its
    version stays in `unknown` until a read returns it."""

    current: dict[int, int] = dataclasses.field(default_factory=dict)
    unknown: dict[int, list[int]] = dataclasses.field(default_factory=dict)

    def copy(self) -> "Versions":
        return Versions(dict(self.current), {i: list(each) for i, each in self.unknown.items()})

    def allow(self, index: int, version: int) -> None:
        self.unknown.setdefault(index, []).append(version)

    def forget_unknown(self, last_version: int) -> None:
        self.unknown = {index: later for index, versions in self.unknown.items()
                        if (later := [each for each in versions if abs(each) > last_version])}

    def confirm(self, index: int, version: int) -> None:
        self.current[index] = version
        self.unknown[index].remove(version)
        if not self.unknown[index]:
            del self.unknown[index]


class Registers(Workload):
    def __init__(self, run: Run, dataset: Dataset) -> None:
        super().__init__(run, dataset.name, dataset.interval_s)
        self.data = dataset
        self.versions = Versions()
        self._last_version = LOADED
        self._recent: list[int] = []
        self._backup = Versions()
        self._is_backing_up = False
        self._last_before_restore = LOADED - 1

    def load(self) -> None:
        for indexes in self._batches():
            self.run.retry(self._write, indexes, LOADED)

    def step(self) -> None:
        indexes = self._sample(self.data.writes_per_step)
        self._recent = [*indexes, *self._recent][:self._sample_size(100)]
        self._last_version += 1
        erases = self.data.erase and self.random.random() < 0.1
        self._write(indexes, -self._last_version if erases else self._last_version)
        others = self._sample(2 * self.data.writes_per_step) if self.data.batch > 1 else []
        self._check(self.session(), [*indexes, *others])

    def probe(self, session: Session) -> None:
        with self.lock:
            for indexes in self._sample(300), self._recent:
                self._check(session, indexes)

    def verify(self) -> None:
        with self.lock:
            for indexes in self._batches():
                self.run.retry(self._verify_batch, indexes)
            # The cluster from before a restore is gone, so its writes cannot arrive late.
            self.versions.forget_unknown(self._last_before_restore)
            if self.data.length:
                self.run.retry(self._verify_length, self.data.length)

    def key_count(self) -> tuple[int, int]:
        return (1, 1) if self.data.is_one_key else self._existing()

    def begin_backup(self) -> None:
        with self.lock:
            self._backup, self._is_backing_up = self.versions.copy(), True

    def end_backup(self) -> None:
        with self.lock:
            self._is_backing_up = False

    def restore(self) -> None:
        with self.lock:
            self.versions, self._last_before_restore = self._backup, self._last_version

    def _batches(self) -> list[range]:
        everything = range(self.data.count)
        return [everything[i:i + self.data.batch] for i in everything[::self.data.batch]]

    def _sample_size(self, most: int) -> int:
        return min(most, self.data.batch, 1 + self.data.count // 50)

    def _sample(self, most: int) -> list[int]:
        return self.random.sample(range(self.data.count), self._sample_size(most))

    def _existing(self) -> tuple[int, int]:
        erased = sum(version < 0 for index, version in self.versions.current.items()
                     if index not in self.versions.unknown)
        return self.data.count - erased - len(self.versions.unknown), self.data.count - erased

    def _value(self, index: int, version: int) -> Reply:
        return self.data.absent if version < 0 else self.data.value(index, version)

    def _write(self, indexes: Sequence[int], version: int) -> None:
        replies = self._send_writes(self.session(), indexes, version)
        for index, reply in zip(indexes, replies, strict=True):
            outcome = outcome_of(reply)
            if outcome is Outcome.UNKNOWN:
                self.versions.allow(index, version)
            elif outcome is Outcome.APPLIED and version != LOADED:
                self.versions.current[index] = version
            if self._is_backing_up and outcome is not Outcome.NOT_APPLIED:
                self._backup.allow(index, version)
        require_answers(replies)

    def _send_writes(self, session: Session, indexes: Sequence[int], version: int) -> list[Reply]:
        """One reply for each register."""
        data = self.data
        if version == LOADED and data.write_many:
            values = [data.value(index, version) for index in indexes]
            return session.send([data.write_many(indexes, values)]) * len(indexes)
        if version < 0 and data.erase:
            commands = [data.erase(index) for index in indexes]
        else:
            commands = [command for index in indexes
                        for command in data.write(index, data.value(index, version))]
        if len(commands) > len(indexes) or self.random.random() < 0.2:
            reply = session.transact(commands)
            if reply is None:
                raise session.wrong(("EXEC",), "nil", "an array, since nothing is watched")
            return [reply] * len(indexes)
        return session.send(commands)

    def _check(self, session: Session, indexes: Sequence[int]) -> None:
        self._compare(session, indexes, session.run([self.data.read(i) for i in indexes]))

    def _verify_batch(self, indexes: Sequence[int]) -> None:
        session = self.session()
        if self.data.read_many:
            self._compare(session, indexes, session.call(*self.data.read_many(indexes)))
        else:
            self._check(session, indexes)

    def _verify_length(self, command: Command) -> None:
        session = self.session()
        length, (least, most) = session.call(*command), self._existing()
        if not least <= length <= most:
            raise session.wrong(command, str(length), f"{least} to {most}")

    def _compare(self, session: Session, indexes: Sequence[int], replies: list[Reply]) -> None:
        current = self.versions.current
        for index, reply in zip(indexes, replies, strict=True):
            if reply == self._value(index, current.get(index, LOADED)):
                continue
            for version in self.versions.unknown.get(index, ()):
                if reply == self._value(index, version):
                    self.versions.confirm(index, version)
                    break
            else:
                raise self._mismatch(session, index, reply)

    def _mismatch(self, session: Session, index: int, reply: Reply) -> Violation:
        version = self.versions.current.get(index, LOADED)
        wanted = f"{brief(self._value(index, version))} (version {version})"
        if unknown := self.versions.unknown.get(index):
            wanted += f", or one of the versions {unknown}, whose outcome is unknown"
        seen = next((f" (version {other})" for other in range(self._last_version + 1)
                     if self.data.batch > 1 and reply == self.data.value(index, other)), "")
        return session.wrong(self.data.read(index), brief(reply) + seen, wanted)

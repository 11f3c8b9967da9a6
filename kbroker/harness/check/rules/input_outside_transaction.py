"""An application writes its output in transactions, but commits its input with the consumer."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.pipelines import LATE_S, PipelineRule

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import Committed, Origin, Place, TransactionEnded, Written
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.pipelines import Source
    from kbroker.harness.check.rule import Table

PRODUCERS_MAX: Final = 1000
GROUPS_MAX: Final = 100  # with transactional output
RECORDS_MAX: Final = 200  # the first of a transaction, and the first since a group's last commit


class _Copy(NamedTuple):
    place: Place
    offset: int
    time_s: float


@dataclass(slots=True)
class _Producer:
    source: Source | None  # None if its writes are not known to be the output of a group
    by: Origin
    open: list[tuple[int, _Copy]] = field(default_factory=list)  # digests of its transaction


@dataclass(slots=True)
class _Group:
    transactional_id: str  # of the last transaction with its output
    since_s: float  # when its first output arrived
    # The output for input that is still uncommitted, by digest.
    written: dict[int, _Copy] = field(default_factory=dict)
    repeat: tuple[_Copy, _Copy] | None = None
    sends_equal_records: bool = False


class InputOutsideTransaction(PipelineRule):
    NAME = "input-outside-transaction"

    def __init__(self) -> None:
        super().__init__()
        self._producers: Table[str, _Producer] = self.table("transactional ids", PRODUCERS_MAX)
        self._outputs: Table[str, _Group] = self.table("groups with transactions", GROUPS_MAX)
        self._commits: Table[str, Committed] = self.table("groups")  # the last by a consumer
        self._transactional: Table[str, None] = self.table("groups")  # with offsets in transactions

    def on_written(self, write: Written) -> None:
        self.note_connection(write)
        name = write.transactional_id
        if name is None or not write.is_stored:
            return
        producer = self._producers.get(name) or _Producer(self.source_of(write), write.by)
        self._producers.put(name, producer)
        if producer.source and not producer.source.was_busy_at(write.arrived_s, LATE_S):
            producer.source = None  # it also writes without any input
        room = RECORDS_MAX - len(producer.open)
        for at, each in enumerate(write.batch.digests[:room] if producer.source and room else ()):
            copy = _Copy(write.place, write.offset + at, write.arrived_s)
            producer.open.append((hash((write.place.topic, each.content)), copy))

    def on_transaction_ended(self, ended: TransactionEnded) -> None:
        producer = self._producers.get(ended.transactional_id)
        if producer is None:
            return
        records, producer.open, source = producer.open, [], producer.source
        if not ended.is_committed or not records or source is None or source.group is None:
            return
        group = self._outputs.get(source.group) or _Group(
            ended.transactional_id, records[0][1].time_s
        )
        self._outputs.put(source.group, group).transactional_id = ended.transactional_id
        for digest, copy in records:
            first = group.written.get(digest)
            if first is not None and first.time_s < source.reread_s < copy.time_s:
                group.repeat = group.repeat or (first, copy)
            # A batch that the producer has retried is reported twice, at the same offset.
            elif first is not None and first[:2] != copy[:2]:
                group.sends_equal_records = True
            if first is not None or len(group.written) < RECORDS_MAX:
                group.written[digest] = copy

    def on_committed(self, commit: Committed) -> None:
        super().on_committed(commit)
        if commit.transactional_id is not None:
            self._transactional.put(commit.group, None)
            self._producers.put(commit.transactional_id, _Producer(None, commit.by))
        elif commit.member and commit.offset > max(commit.previous, 0):
            self._commits.put(commit.group, commit)
            if commit.group in self._outputs:
                self._outputs[commit.group].written.clear()

    def verdicts(self) -> Iterator[CheckFinding]:
        for name, group in self._outputs.items():
            commit, producer = self._commits.get(name), self._producers.get(group.transactional_id)
            # A consumer that has committed nothing since may have ended before the producer began.
            if commit is None or (commit.by.time_s < group.since_s and group.repeat is None):
                continue
            if producer and producer.source and name not in self._transactional:
                yield self._finding(group, commit, producer.by)

    def _finding(self, group: _Group, commit: Committed, producer: Origin) -> CheckFinding:
        repeat = None if group.sends_equal_records else group.repeat
        if repeat is None:
            harm = (
                f"Group {commit.group} commits its offsets for {commit.place} apart from the "
                "transactions with its output, so a crash between the two duplicates or loses "
                "output."
            )
        else:
            first, second = repeat
            harm = (
                f"Group {commit.group} read its input again, and committed the same output twice: "
                f"at offset {first.offset} of {first.place} and at offset {second.offset} of "
                f"{second.place}."
            )
        return self.finding(
            "warning" if repeat is None else "error",
            commit.by,
            commit.place,
            harm,
            f"Client {client_text(commit.by)} commits with the consumer, and the producer "
            f'"{group.transactional_id}" sends no offsets in its transactions.',
            f"{advice(producer, 'send_offsets')}, and do not commit with the consumer",
            group=commit.group,
            offsets=[each.offset for each in repeat or [commit]],
        )

"""After an abort, an application goes on from where it was, so that the aborted input is lost.

It is only a warning: later output with other keys and values may include that input.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.clients import advice, client_text
from kbroker.harness.check.rule import Rule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Committed, Fetching, Place, TransactionEnded, Written
    from kbroker.harness.check.rule import Table

PRODUCERS_MAX: Final = 1000
GROUPS_MAX: Final = 100  # of one partition
OUTPUTS_MAX: Final = 200  # the first records of a transaction, by which a repeat is recognised


@dataclass(slots=True)
class _Transaction:
    inputs: dict[tuple[str, Place], Committed] = field(default_factory=dict)
    outputs: set[int] = field(default_factory=set)


@dataclass(slots=True)
class _Producer:
    open: _Transaction = field(default_factory=_Transaction)
    aborted: _Transaction | None = None  # kept until its input is processed again


class NoRewindAfterAbort(Rule):
    NAME = "no-rewind-after-abort"

    def __init__(self) -> None:
        super().__init__()
        self._producers: Table[str, _Producer] = self.table("transactional ids", PRODUCERS_MAX)
        # The transactional id and the group that last sent an offset for each partition.
        self._readers: Table[Place, Table[str, str]] = self.table("partitions")

    def on_written(self, write: Written) -> None:
        if write.transactional_id is None or not write.is_stored:
            return
        producer = self._producer(write.transactional_id)
        outputs, aborted = producer.open.outputs, producer.aborted
        if len(outputs) < OUTPUTS_MAX:
            outputs.update(each.content for each in write.batch.digests[:OUTPUTS_MAX])
        # The application may repeat the transaction from memory.
        if aborted and any(each.content in aborted.outputs for each in write.batch.digests):
            self._make_up(write.transactional_id)

    def on_committed(self, commit: Committed) -> None:
        if commit.transactional_id is not None and commit.offset > commit.previous:
            self._producer(commit.transactional_id).open.inputs[commit.group, commit.place] = commit
            readers = self._readers.get(commit.place) or self.table(
                "groups of a partition", GROUPS_MAX
            )
            self._readers.put(commit.place, readers).put(commit.group, commit.transactional_id)

    def on_fetching(self, fetch: Fetching) -> None:
        readers = self._readers.get(fetch.place)
        for group, name in readers.items() if readers else ():
            producer = self._producers.get(name) or _Producer()
            key = (group, fetch.place)
            # An application may seek first, and abort then.
            if key in producer.open.inputs and fetch.offset < producer.open.inputs[key].offset:
                producer.open.outputs.clear()
            lost = producer.aborted.inputs.get(key) if producer.aborted else None
            if lost is not None and fetch.offset < lost.offset:
                self._make_up(name)

    def on_transaction_ended(self, ended: TransactionEnded) -> None:
        producer = self._producer(ended.transactional_id)
        done, producer.open = producer.open, _Transaction()
        if not ended.is_committed:
            if done.inputs and done.outputs:
                self.confirm(ended.transactional_id)
                producer.aborted = done
            return
        for key, lost in list(producer.aborted.inputs.items()) if producer.aborted else ():
            if (later := done.inputs.get(key)) is not None:
                assert producer.aborted is not None
                del producer.aborted.inputs[key]
                # The same offset again is a retry, or input that is skipped on purpose.
                if later.member == lost.member and later.previous < lost.offset < later.offset:
                    self._suspect(ended, lost, later)

    def _producer(self, name: str) -> _Producer:
        return self._producers.put(name, self._producers.get(name) or _Producer())

    def _make_up(self, name: str) -> None:
        self._producers[name].aborted = None
        self.dismiss(name)

    def _suspect(self, ended: TransactionEnded, lost: Committed, later: Committed) -> None:
        start = f"from offset {lost.previous} " if lost.previous >= 0 else ""
        finding = self.finding(
            "warning",
            later.by,
            later.place,
            f"The input of {later.place} {start}up to offset {lost.offset - 1} seems to have no "
            f"output, although group {later.group} has committed offset {later.offset}.",
            f"Client {client_text(later.by)} aborted the transaction for that input, and went on "
            "without reading it again.",
            f"after an abort, {advice(later.by, 'rewind')}",
            group=later.group,
            offsets=(lost.offset, later.offset),
        )
        self.suspect(ended.transactional_id, ended.by.time_s, finding)

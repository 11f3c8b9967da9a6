"""A batch without a producer id repeats records that were stored but never acknowledged."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text
from kbroker.harness.check.clients import client_text, idempotence_advice
from kbroker.harness.check.events import LOST
from kbroker.harness.check.logs import Question, Span
from kbroker.harness.check.recent import RecentWrites
from kbroker.harness.check.rule import Rule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Place, Written
    from kbroker.harness.check.findings import Finding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Table

RETRY_S: Final = 300.0  # librdkafka's delivery timeout, the longest of the stock clients
DOUBTS_MAX: Final = 100  # of one client in one partition
PARTITIONS_MAX: Final = 1000


class _Doubt:
    """A batch that was stored but not acknowledged. Only hashes of its records are kept."""

    def __init__(self, write: Written) -> None:
        self.by = write.by
        self.arrived_s = write.arrived_s
        self.failure = write.failure
        self.offset = write.offset
        self.leader_epoch = write.leader_epoch
        self.indexes = {each.whole: at for at, each in enumerate(write.batch.digests)}
        self.count = len(write.batch.digests)

    def may_be_retried_by(self, write: Written) -> bool:
        """Return False for a batch that was on its way before the client could give up."""
        if write.by.connection == self.by.connection:
            return write.arrived_s >= self.by.time_s
        return write.arrived_s > self.arrived_s


class StoredTwice(Rule):
    NAME = "stored-twice"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._doubts: Table[tuple[Place, str], Table[int, _Doubt]] = self.table(
            "partitions with unacknowledged batches", PARTITIONS_MAX
        )
        self._recent = RecentWrites()

    def on_written(self, write: Written) -> None:
        if not write.is_stored or write.batch.header.has_producer_id or write.acks == 0:
            return
        key = (write.place, write.by.client_id)
        doubts = self._doubts.get(key)
        for offset, doubt in list(doubts.items()) if doubts else ():
            assert doubts is not None
            is_old = write.by.time_s - doubt.by.time_s > RETRY_S
            if is_old or self._is_repeated(doubt, write):
                del doubts[offset]
        if write.failure is not None:
            self._add_doubt(key, write)
        self._recent.add(write)

    def _add_doubt(self, key: tuple[Place, str], write: Written) -> None:
        doubt = _Doubt(write)
        others = [each for each in self._recent.writes if (each.place, each.by.client_id) == key]
        # Records that the application itself repeats, timestamp and all, prove nothing.
        before = [e for e in others if e.failure is None and e.arrived_s <= write.arrived_s]
        for each in before[-1].batch.digests if before else ():
            doubt.indexes.pop(each.whole, None)
        if not any(self._is_repeated(doubt, each) for each in others):
            doubts = self._doubts.get(key) or self.table("batches of a partition", DOUBTS_MAX)
            self._doubts.put(key, doubts).put(write.offset, doubt)

    def _is_repeated(self, doubt: _Doubt, write: Written) -> bool:
        """Claim the records that `write` repeats, and return True if there are any."""
        if not doubt.may_be_retried_by(write):
            return False
        digests = write.batch.digests
        repeated = [at for at, each in enumerate(digests) if each.whole in doubt.indexes]
        if not repeated:
            return False
        count = min(len(repeated), doubt.count)
        earliest = 0 if count == doubt.count else doubt.indexes[digests[repeated[0]].whole]
        first, second = sorted((doubt.offset + earliest, write.offset + repeated[0]))
        records = "record" if count == 1 else count_text(count, "record")
        finding = self.finding(
            "error",
            doubt.by,
            write.place,
            f"{write.place} has the same {records} at offsets {first} and {second}.",
            f"Client {client_text(doubt.by)} sent {'it' if count == 1 else 'them'} again after "
            f"{doubt.failure or LOST}, without a producer id.",
            idempotence_advice(doubt.by, write.acks),
            offsets=(first, second),
        )
        copies = [(doubt.offset, doubt.leader_epoch), (write.offset, write.leader_epoch)]

        def judge(parts: list[LogPart]) -> Finding | None:
            kept = [(each.base_offset, each.leader_epoch) for p in parts for each in p.batches]
            return finding if kept == copies else None

        # A new leader may have truncated the first copy, and then the retry was needed.
        spans = [Span(write.place, offset, offset + 1) for offset, _ in copies]
        if doubt.leader_epoch != write.leader_epoch:
            self.claims.append(Question(spans, judge))
        elif write.has_followers and (write.failure is not None or write.acks != -1):
            # The leader may be about to be replaced, and then both copies may be truncated.
            self.suspect((write.place, *copies), write.by.time_s, Question(spans, judge))
        else:
            self.claims.append(finding)
        return True

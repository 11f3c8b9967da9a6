"""A batch duplicates records that were stored but never acknowledged.

A broker recognises a retry only by its producer id, epoch and sequence. So the retry is stored if
it has no producer id, or if an idempotent producer has begun a new epoch in between.

Equal timestamps prove a retry. Some libraries give a retry new ones, and then the rule must tell it
from an application that has restarted, or that sends equal records on purpose.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import count_text
from kbroker.harness.check.client_fixes import advice, client_text, idempotence_advice
from kbroker.harness.check.libraries import LIBRARIES, RESTAMPED_RETRY_S, RETRY_S
from kbroker.harness.check.logs import LogQuestion, Span
from kbroker.harness.check.recent import RecentWrites, failure_of, writer_of
from kbroker.harness.check.rereads import Rereads
from kbroker.harness.check.rule import GRACE_S, CheckRule
from kbroker.storage.record.batch import decrement_sequence

if TYPE_CHECKING:
    from kbroker.harness.check.events import ClientKey, Served, ShareAcquired, Written
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Claim, Table

DOUBTS_MAX: Final = 100  # of one client in one topic
TOPICS_MAX: Final = 1000
SEQUENCES_AHEAD_MAX: Final = 1 << 30  # half of all, because sequences wrap


class _Doubt:
    """A batch that was stored but not acknowledged. Only hashes of its records are kept."""

    def __init__(self, write: Written, failure: str) -> None:
        self.by = write.by
        self.place = write.place
        self.arrived_s = write.arrived_s
        self.failure = failure
        self.has_hung_up = write.has_hung_up
        self.offset = write.offset
        self.leader_epoch = write.leader_epoch
        header = write.batch.header
        self.producer_id = header.producer_id
        self.producer_epoch = header.producer_epoch
        self.base_sequence = header.base_sequence
        digests = write.batch.digests
        self.count = len(digests)
        self.indexes = {each.whole: at for at, each in enumerate(digests)}
        is_restamping = LIBRARIES[write.by.library].restamps_retries or not write.by.library
        # A client that has hung up may have died, and its successor has new timestamps too.
        may_restamp = is_restamping and not (write.has_hung_up or header.has_producer_id)
        self.untimed = {each.untimed: at for at, each in enumerate(digests) if may_restamp}

    def may_be_retried_by(self, write: Written) -> bool:
        """Return False if `write` cannot be a stored retry of this batch, whatever its records."""
        header = write.batch.header
        if not write.is_stored or header.producer_id != self.producer_id:
            return False
        if header.has_producer_id and header.producer_epoch <= self.producer_epoch:
            return False
        # It must not have been on its way before the client could give up.
        if write.by.connection == self.by.connection:
            return write.arrived_s >= self.by.time_s
        return write.arrived_s > self.arrived_s

    def is_settled_by(self, write: Written) -> bool:
        """Return True if the response to `write` confirms that this idempotent batch is stored.

        `write` may be a retry or a later batch, because sequence numbers have no gaps.
        """
        header = write.batch.header
        return (
            header.has_producer_id
            and write.failure is None
            and write.place == self.place
            and self.shares_epoch_with(write)
            and decrement_sequence(header.base_sequence, self.base_sequence) < SEQUENCES_AHEAD_MAX
        )

    def shares_epoch_with(self, write: Written) -> bool:
        other = write.batch.header
        return other.producer_id == self.producer_id and other.producer_epoch == self.producer_epoch


class _Match(NamedTuple):
    """The records of a stored but unacknowledged batch that a later write duplicates."""

    indexes: list[tuple[int, int]]  # in the doubtful batch, and in the write
    is_restamped: bool


class _Suspect(NamedTuple):
    """A duplicate with new timestamps, which may be a retry.

    If the record is written a third time, the application is taken to send it on purpose.
    """

    time_s: float
    untimed: int  # the digest of its first record


class StoredTwice(CheckRule):
    NAME = "stored-twice"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        # By topic and client, because some libraries choose the partition anew for a retry.
        self._doubts: Table[tuple[str, ClientKey], Table[object, _Doubt]] = self.table(
            "topics with unacknowledged batches", TOPICS_MAX
        )
        self._suspects: Table[tuple[str, ClientKey], Table[object, _Suspect]] = self.table(
            "topics with unacknowledged batches", TOPICS_MAX
        )
        self._recent = RecentWrites()
        # Apart, so that they do not displace the others. Refused batches and retries are included.
        self._recent_idempotent = RecentWrites()
        self._rereads = Rereads(self)

    def on_served(self, served: Served) -> None:
        self._rereads.add(served)

    def on_share_acquired(self, acquired: ShareAcquired) -> None:
        self._rereads.add_acquired(acquired)

    def on_written(self, write: Written) -> None:
        is_idempotent = write.batch.header.has_producer_id
        # A new epoch aborts the transaction that has the first copy.
        if write.transactional_id or write.acks == 0 or not (write.is_stored or is_idempotent):
            return
        recent = self._recent_idempotent if is_idempotent else self._recent
        key = writer_of(write)
        doubts, is_retry = self._doubts.get(key), False
        for at, doubt in list(doubts.items()) if doubts else ():
            assert doubts is not None
            if write.by.time_s - doubt.by.time_s > RETRY_S or doubt.is_settled_by(write):
                del doubts[at]
            elif self._is_repeated(doubt, write):
                del doubts[at]
                is_retry = True
        if not (is_retry or is_idempotent):
            self._dismiss_own_repeats(write)
        if write.is_stored and (failure := failure_of(write)):
            self._add_doubt(_Doubt(write, failure), write, recent)
        recent.add(write)

    def _add_doubt(self, doubt: _Doubt, write: Written, recent: RecentWrites) -> None:
        key = writer_of(write)
        for each in recent.acknowledged_before(write):
            doubt.indexes.pop(each.whole, None)
            doubt.untimed.pop(each.untimed, None)
        others = recent.of_writer(write)
        if not any(doubt.is_settled_by(e) or self._is_repeated(doubt, e) for e in others):
            doubts = self._doubts.get(key) or self.table("batches of a topic", DOUBTS_MAX)
            self._doubts.put(key, doubts).put((write.place, write.offset), doubt)

    def _dismiss_own_repeats(self, write: Written) -> None:
        suspects = self._suspects.get(writer_of(write))
        for key, (time_s, untimed) in list(suspects.items()) if suspects else ():
            assert suspects is not None
            is_old = write.by.time_s - time_s >= GRACE_S
            if is_old or self._rereads.may_explain(write.by, write.place.topic, time_s):
                del suspects[key]
            elif any(each.untimed == untimed for each in write.batch.digests):
                del suspects[key]
                self.dismiss(key)

    def _match(self, doubt: _Doubt, write: Written) -> _Match | None:
        if not doubt.may_be_retried_by(write):
            return None
        # Output that is written again for input that came again is what at-least-once means.
        is_redone = self._rereads.may_explain(write.by, write.place.topic, doubt.arrived_s)
        if write.place != doubt.place and (
            not LIBRARIES[write.by.library].repartitions_retries
            or write.place.topic_id != doubt.place.topic_id
        ):
            return None
        digests = list(enumerate(write.batch.digests))
        same = [(doubt.indexes[e.whole], at) for at, e in digests if e.whole in doubt.indexes]
        if same:
            # An application that has died may have copied the timestamps of its input.
            return None if is_redone and doubt.has_hung_up else _Match(same, is_restamped=False)
        if is_redone or write.arrived_s - doubt.by.time_s > RESTAMPED_RETRY_S:
            return None
        same = [(doubt.untimed[e.untimed], at) for at, e in digests if e.untimed in doubt.untimed]
        return _Match(same, is_restamped=True) if same else None

    def _is_repeated(self, doubt: _Doubt, write: Written) -> bool:
        """Return True if `write` duplicates records of the unacknowledged batch `doubt`.

        The duplicates are reported, at once or after further checks.
        """
        match = self._match(doubt, write)
        if match is None:
            return False
        finding = self._finding(doubt, write, match)
        copies = [(doubt.offset, doubt.leader_epoch), (write.offset, write.leader_epoch)]

        def judge(parts: list[LogPart]) -> CheckFinding | None:
            kept = [(each.base_offset, each.leader_epoch) for p in parts for each in p.batches]
            return finding if kept == copies else None

        # A new leader may have truncated the first copy, and then the retry was needed.
        is_after_election = (doubt.place, doubt.leader_epoch) != (write.place, write.leader_epoch)
        # The leader may be about to be replaced, and then both copies may be truncated.
        may_be_truncated = write.has_followers and (write.failure is not None or write.acks != -1)
        spans = [Span(each.place, each.offset, each.offset + 1) for each in (doubt, write)]
        claim: Claim = (
            LogQuestion(spans, judge) if is_after_election or may_be_truncated else finding
        )
        key = tuple(spans)
        if match.is_restamped:
            untimed = write.batch.digests[match.indexes[0][1]].untimed
            table = self._suspects.get(writer_of(write)) or self.table("repeats", DOUBTS_MAX)
            self._suspects.put(writer_of(write), table).put(key, _Suspect(write.by.time_s, untimed))
        if match.is_restamped or (may_be_truncated and not is_after_election):
            self.suspect(key, write.by.time_s, claim)
        else:
            self.claims.append(claim)
        return True

    def _finding(self, doubt: _Doubt, write: Written, match: _Match) -> CheckFinding:
        count = min(len(match.indexes), doubt.count)
        in_doubt, in_write = match.indexes[0]
        offsets = [
            doubt.offset + (0 if count == doubt.count else in_doubt),
            write.offset + in_write,
        ]
        records = "record" if count == 1 else count_text(count, "record")
        how, fix = self._explain(doubt, write)
        if doubt.place == write.place:
            offsets.sort()
            harm = f"{write.place} has the same {records} at offsets {offsets[0]} and {offsets[1]}."
        else:
            harm = (
                f"{doubt.place} at offset {offsets[0]} and {write.place} at offset {offsets[1]} "
                f"have the same {records}."
            )
            fix += ", and give each message a key, so that its retry goes to the same partition"
        return self.finding(
            "error",
            doubt.by,
            doubt.place,
            harm,
            f"Client {client_text(doubt.by)} sent {'it' if count == 1 else 'them'} again after "
            f"{doubt.failure}, {how}.",
            fix,
            offsets=offsets,
        )

    def _explain(self, doubt: _Doubt, retry: Written) -> tuple[str, str]:
        """Return why the broker did not recognise a retry, and the fix."""
        if not retry.batch.header.has_producer_id:
            return "without a producer id", idempotence_advice(doubt.by, retry.acks)
        how = "under a new producer epoch"
        for each in self._recent_idempotent.writes:
            if each.failure == "OUT_OF_ORDER_SEQUENCE_NUMBER" and doubt.shares_epoch_with(each):
                fix = f"{advice(doubt.by, 'one_in_flight')}, or write in transactions"
                return f"{how} that followed {each.failure} in {each.place}", fix
        # A record that times out in the client raises the epoch too, with any number in flight.
        return how, "write in transactions, or let consumers drop duplicates"

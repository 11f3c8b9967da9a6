"""A non-idempotent producer's retry is stored after a later batch, which reorders records."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.client_fixes import client_text, idempotence_advice
from kbroker.harness.check.events import LOST
from kbroker.harness.check.libraries import LIBRARIES, RESTAMPED_RETRY_S, RETRY_S
from kbroker.harness.check.recent import RecentWrites, writer_of
from kbroker.harness.check.rereads import Rereads
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import (
        ClientKey,
        Origin,
        Place,
        Served,
        ShareAcquired,
        Written,
    )
    from kbroker.harness.check.rule import Table

_RETRIED: Final = (
    LOST,
    "KAFKA_STORAGE_ERROR",
    "LEADER_NOT_AVAILABLE",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "NOT_LEADER_OR_FOLLOWER",
    "REQUEST_TIMED_OUT",
    "UNKNOWN_TOPIC_OR_PARTITION",
)
FAILURES_MAX: Final = 100  # of one client in one partition
PARTITIONS_MAX: Final = 1000
CONNECTIONS_MAX: Final = 16  # connections whose later batches are tracked for one failed batch


class _Passing(NamedTuple):
    offset: int
    has_same_key: bool


@dataclass(slots=True)
class _Failure:
    by: Origin
    failure: str
    sent_s: float  # when its records first arrived
    timestamp: int
    records: set[int]
    keys: set[int | None]
    is_stored: bool
    passed_by: dict[str, _Passing] = field(default_factory=dict)  # by connection


class RetryOvertaken(CheckRule):
    NAME = "retry-overtaken"

    def __init__(self) -> None:
        super().__init__()
        self._failures: Table[tuple[Place, ClientKey], Table[float, _Failure]] = self.table(
            "partitions with failed batches", PARTITIONS_MAX
        )
        self._rereads = Rereads(self)
        self._recent = RecentWrites()  # of libraries that give a retry new timestamps

    def on_served(self, served: Served) -> None:
        self._rereads.add(served)

    def on_share_acquired(self, acquired: ShareAcquired) -> None:
        self._rereads.add_acquired(acquired)

    def on_written(self, write: Written) -> None:
        if write.batch.header.has_producer_id:
            return
        self._follow(write)
        if write.is_stored and LIBRARIES[write.by.library].restamps_retries:
            self._recent.add(write)
            if LIBRARIES[write.by.library].repartitions_retries:
                self._forget_moved(write)

    def _forget_moved(self, write: Written) -> None:
        """Forget failed records without a key that were retried in another partition."""
        for (place, client), failures in self._failures.items():
            if place != write.place and (place.topic, client) == writer_of(write):
                for failed in failures.values():
                    failed.records -= {each.untimed for each in write.batch.digests}

    def _follow(self, write: Written) -> None:
        key = (write.place, write.by.client)
        failures = self._failures.get(key)
        if not (failures or write.failure):
            return
        failures = failures or self.table("failed batches of a partition", FAILURES_MAX)
        for at in [at for at, each in failures.items() if self._is_over(each, write)]:
            del failures[at]
        is_restamped = LIBRARIES[write.by.library].restamps_retries
        records = {each.untimed if is_restamped else each.whole for each in write.batch.digests}
        keys = {each.key for each in write.batch.digests} - {None}
        retried = [each for each in failures.values() if not each.records.isdisjoint(records)]
        sent_s = min([write.arrived_s, *(each.sent_s for each in retried)])
        if write.is_stored:
            for each in retried:
                self._judge(each, write)
                each.records -= records
                each.is_stored = True
                if write.failure is None and not each.records:
                    del failures[each.sent_s]
            for each in failures.values():
                _note_passing(each, write, sent_s, keys)
        # Without timestamps, the records of a successor or a later equal record look like a retry.
        if is_restamped and (write.has_hung_up or write.failure not in _RETRIED):
            return
        if write.failure is not None and (write.is_stored or not retried):
            if is_restamped:
                records -= {each.untimed for each in self._recent.acknowledged_before(write)}
            timestamp = write.batch.header.base_timestamp
            failure = _Failure(
                write.by, write.failure, sent_s, timestamp, records, keys, write.is_stored
            )
            self._failures.put(key, failures).put(sent_s, failure)

    def _is_over(self, failed: _Failure, write: Written) -> bool:
        """Return True if `write` cannot be a retry of `failed`, even if it has the same records."""
        if LIBRARIES[write.by.library].restamps_retries:
            is_redone = self._rereads.may_explain(write.by, write.place.topic, failed.sent_s)
            return is_redone or write.by.time_s - failed.by.time_s > RESTAMPED_RETRY_S
        return write.by.time_s - failed.by.time_s > RETRY_S

    def _judge(self, failed: _Failure, retry: Written) -> None:
        # Producers can share a client id, so only a connection shows that one sent both batches.
        connections = (failed.by.connection, retry.by.connection)
        passed = [failed.passed_by[each] for each in connections if each in failed.passed_by]
        if failed.is_stored or not passed:
            return
        offset, has_same_key = max(passed, key=lambda each: each.has_same_key)
        what = "with the same key " if has_same_key else ""
        library = LIBRARIES[failed.by.library]
        is_certain = not library.holds_back_during_retries
        self.claims.append(
            self.finding(
                "error" if has_same_key and is_certain else "warning",
                failed.by,
                retry.place,
                f"In {retry.place}, the records at offset {retry.offset} were sent before those "
                f"{what}at offset {offset}.",
                f"Client {client_text(failed.by)} retried them after {failed.failure}, without a "
                "producer id, and a later batch got ahead.",
                library.overtaking_fix or idempotence_advice(failed.by, retry.acks),
                offsets=(offset, retry.offset),
            )
        )


def _note_passing(failed: _Failure, write: Written, sent_s: float, keys: set[int | None]) -> None:
    # An older timestamp marks an earlier batch whose first attempt reached no broker.
    if sent_s <= failed.sent_s or write.batch.header.base_timestamp < failed.timestamp:
        return
    has_same_key = not failed.keys.isdisjoint(keys)
    known = failed.passed_by.get(write.by.connection)
    is_new = known is None and len(failed.passed_by) < CONNECTIONS_MAX
    if is_new or (known is not None and has_same_key and not known.has_same_key):
        failed.passed_by[write.by.connection] = _Passing(write.offset, has_same_key)

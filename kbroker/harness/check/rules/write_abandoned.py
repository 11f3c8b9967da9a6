"""A Produce failed, and its records never arrived."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import count_text
from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.recent import RecentWrites
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import Origin, Place, Written
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.rule import Table

RECORDS_MAX: Final = 50_000


class _Failure(NamedTuple):
    by: Origin
    place: Place
    failure: str
    acks: int
    tries: int = 1


class WriteAbandoned(CheckRule):
    NAME = "write-abandoned"

    def __init__(self) -> None:
        super().__init__()
        # Keyed by topic, key and value, since the other fields may change when a record is sent
        # again.
        self._missing: Table[tuple[str, int], _Failure] = self.table("failed records", RECORDS_MAX)
        # The records of stored batches that have failed, whose retries may fail without harm.
        self._stored: Table[tuple[str, int], None] = self.table("failed records", RECORDS_MAX)
        self._recent = RecentWrites()

    def on_written(self, write: Written) -> None:
        if write.transactional_id is not None:
            return
        topic = write.place.topic
        if write.failure is not None and not write.is_stored:
            self._add_missing(write, write.failure)
            return
        self._recent.add(write)
        for each in write.batch.digests if write.failure or self._missing else ():
            self._missing.pop((topic, each.content), None)
            if write.failure is not None:
                self._stored.put((topic, each.content), None)

    def _add_missing(self, write: Written, failure: str) -> None:
        if write.arrived_s < self._recent.forgotten_until_s:
            self.unchecked[f"{self.NAME} skips requests that waited during many other writes."] = (
                None
            )
            return
        topic = write.place.topic
        retried = {
            digest.content
            for each in self._recent.writes
            if each.by.time_s > write.arrived_s and each.place.topic == topic
            for digest in each.batch.digests
        }
        for content in dict.fromkeys(each.content for each in write.batch.digests):
            key = (topic, content)
            if key in self._missing:
                first = self._missing[key]
                self._missing.put(key, first._replace(tries=first.tries + 1))
            elif not (content in retried or key in self._stored):
                self._missing.put(key, _Failure(write.by, write.place, failure, write.acks))

    def verdicts(self) -> Iterator[CheckFinding]:
        tries: dict[_Failure, list[int]] = {}  # of each record, by its first failure
        for each in self._missing.values():
            tries.setdefault(each._replace(tries=1), []).append(each.tries)
        for (by, place, failure, acks, _), counts in tries.items():
            # Nothing on the wire shows whether the application has seen the error.
            if acks == 0:
                cause = f"used acks=0, so it never learned of the failure ({failure})"
                fix = advice(by, "acks")
            elif max(counts) > 1:
                cause = f"got {failure}, and stopped after {max(counts)} tries that all failed"
                fix = "report a write that has failed for good, or keep its record for later"
            else:
                cause = f"got {failure}, and did not send the data again"
                fix = "retry a write that has failed, or report it"
            yield self.finding(
                "error" if acks == 0 else "warning",
                by,
                place,
                f"{count_text(len(counts), 'record')} for {place} never reached the log.",
                f"Client {client_text(by)} {cause}.",
                fix,
            )

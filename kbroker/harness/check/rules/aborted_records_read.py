"""A consumer with read_uncommitted was sent records of a transaction that was aborted."""

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.libraries import LIBRARIES
from kbroker.harness.check.logs import LogQuestion, Span
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import Fetching, Origin, Place, Served
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Table

RANGES_MAX: Final = 5000
# Parts of the client ids of tools that only display records.
TOOLS: Final = ("console-consumer", "kcat", "kafkacat")


@dataclass(slots=True)
class _Range:
    """Offsets that one connection has read without a gap."""

    by: Origin
    start_offset: int
    # Only a response's first record is known to be read. The next fetch shows the rest.
    end_offset: int
    served_end_offset: int


class AbortedRecordsRead(CheckRule):
    NAME = "aborted-records-read"
    NEEDS_ALL_BROKERS = False

    def __init__(self) -> None:
        super().__init__()
        self._ranges: Table[tuple[Place, str, int], _Range] = self.table("reads", RANGES_MAX)
        self._current: Table[tuple[Place, str], _Range] = self.table("reads", RANGES_MAX)

    def on_served(self, served: Served) -> None:
        by, offset = served.by, served.offset
        is_safe = served.is_read_committed and not LIBRARIES[by.library].passes_on_aborted_records
        if is_safe or any(each in by.client_id for each in TOOLS):
            return
        key = (served.place, by.connection)
        read = self._current.get(key)
        if read is None or not read.start_offset <= offset <= read.end_offset:
            read = self._current.put(key, _Range(by, offset, offset, offset))
            self._ranges.put((*key, offset), read)
        read.end_offset = max(read.end_offset, offset + 1)
        read.served_end_offset = served.end_offset

    def on_fetching(self, fetch: Fetching) -> None:
        read = self._current.get((fetch.place, fetch.by.connection))
        if read is not None and read.end_offset < fetch.offset <= read.served_end_offset:
            read.end_offset = fetch.offset

    def verdicts(self) -> Iterator[LogQuestion]:
        for (place, _, _), read in self._ranges.items():
            span = Span(place, read.start_offset, read.end_offset)
            yield LogQuestion([span], partial(self._judge, read.by, span))

    def _judge(self, by: Origin, span: Span, parts: list[LogPart]) -> CheckFinding | None:
        aborted = next((each for each in parts[0].batches if each.is_aborted), None)
        if aborted is None:
            return None
        offset = max(aborted.base_offset, span.start_offset)
        how = "reads with read_uncommitted"
        if LIBRARIES[by.library].passes_on_aborted_records:
            how = "passes on aborted records at any isolation level"
        return self.finding(
            "warning",
            by._replace(faults=()),
            span.place,
            f"A consumer of {span.place} was sent the record at offset {offset}, whose "
            "transaction was aborted.",
            f"Client {client_text(by)} {how}.",
            advice(by, "read_committed"),
            offsets=(offset,),
        )

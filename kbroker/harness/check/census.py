"""Counts the clients, records, commits and transactions that the checker has seen.

The counts show how much traffic a report without findings is based on.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from .events import Committed, Served, TransactionEnded, Written
from .rule import ENTRIES_MAX, Table

if TYPE_CHECKING:
    from .events import Event, Origin


@dataclass(slots=True)
class Seen:
    """Counts of client traffic since the broker started. `results.Seen` describes the fields."""

    clients: int = 0
    records_produced: int = 0
    records_fetched: int = 0
    commits: int = 0
    transactions: int = 0


class Census:
    def __init__(self) -> None:
        self._seen = Seen()
        self._clients: set[int] = set()  # hashes, since a client id can be long
        self._open: Table[str, None] = Table(ENTRIES_MAX)  # transactional ids
        self._last_commit: Origin | None = None

    def seen(self) -> Seen:
        return replace(self._seen, clients=len(self._clients))

    def feed(self, event: Event) -> None:
        by, seen = event.by, self._seen
        # The test's own operations cause events too, but those have no connection.
        if by.connection and len(self._clients) < ENTRIES_MAX:
            self._clients.add(hash(by.client))
        match event:
            case Written():
                seen.records_produced += event.batch.header.record_count
                self._note_transaction(event.transactional_id)
            case Served():
                seen.records_fetched += event.record_count
            case Committed():
                seen.commits += by != self._last_commit  # one request has an event per partition
                self._last_commit = by
                self._note_transaction(event.transactional_id)
            case TransactionEnded():
                self._open.pop(event.transactional_id, None)

    def _note_transaction(self, transactional_id: str | None) -> None:
        if transactional_id is not None and transactional_id not in self._open:
            self._open.put(transactional_id, None)
            self._seen.transactions += 1

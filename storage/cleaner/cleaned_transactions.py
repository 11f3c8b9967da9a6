"""Tracks transactions during compaction (Kafka's CleanedTransactionMetadata).

Aborted records are removed, and so is a marker once its transaction has no records left.
"""

from collections import deque
from typing import TYPE_CHECKING

from kbroker.storage.record.batch import ControlType, control_type, records

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.segment.transaction_index import AbortedTransaction


class CleanedTransactions:
    """The transactions seen by a cleaner, which must pass in all batches in offset order."""

    __slots__ = ("_aborted", "_open_aborted", "_open_committed", "_seen")

    def __init__(self, aborted: Iterable[AbortedTransaction]) -> None:
        """Start with all the `aborted` transactions that overlap the range to be read."""
        self._aborted = deque(sorted(aborted, key=lambda each: each.first_offset))
        self._open_aborted: dict[int, AbortedTransaction] = {}  # by producer id
        self._open_committed: set[int] = set()
        self._seen: set[int] = set()  # producers of those in `_open_aborted` that had a batch

    def is_aborted(self, header: BatchHeader) -> bool:
        """Record a data batch, and return True if its transaction was aborted."""
        if not header.is_transactional:
            return False
        self._begin_up_to(header.last_offset)
        producer_id = header.producer_id
        if producer_id in self._open_aborted:
            self._seen.add(producer_id)
            return True
        self._open_committed.add(producer_id)
        return False

    def end(self, header: BatchHeader, batch: memoryview) -> tuple[bool, AbortedTransaction | None]:
        """Process a control batch. Raises InvalidRecord if it is corrupt.

        Returns whether its transaction has no records left, and the aborted transaction to keep in
        the index, if any.
        """
        self._begin_up_to(header.last_offset)
        producer_id = header.producer_id
        marker = next(records(batch, header), None)
        if marker is None:
            return True, None
        type_ = control_type(marker.key)
        if type_ is ControlType.COMMIT:
            if producer_id not in self._open_committed:
                return True, None
            self._open_committed.remove(producer_id)
        elif type_ is ControlType.ABORT:
            aborted = self._open_aborted.pop(producer_id, None)
            if producer_id not in self._seen:
                return True, None
            self._seen.remove(producer_id)
            return False, aborted
        return False, None

    def _begin_up_to(self, offset: int) -> None:
        while self._aborted and self._aborted[0].first_offset <= offset:
            aborted = self._aborted.popleft()
            self._open_aborted.setdefault(aborted.producer_id, aborted)

"""Replays a partition's log into a shard of transactions.

Of each key only the last value counts: it is the whole state of a transactional id. Values are
therefore kept as bytes and decoded at the end.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from kbroker.coordinators.runtime.replay import UnreadableValue, count_skipped
from kbroker.wire.errors import ProtocolError

from . import records as transaction_records
from .records import UnknownRecord

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.storage.batch import BatchHeader, KeyValue

    from .shard import TransactionShard


class TransactionReplay:
    """One pass over one log."""

    def __init__(self, shard: TransactionShard, *, keeps_latest: bool = True) -> None:
        self._shard = shard
        self._keeps_latest = keeps_latest
        self._latest: dict[bytes, bytes] = {}
        self.skipped: Counter[str] = Counter()  # records that are not used, by reason

    def take(self, records: Iterable[KeyValue]) -> None:
        """(offset, key, value) in their order."""
        latest = self._latest
        for _, key, value in records:
            if key is None or not self._keeps_latest:
                self._replay(key, value)
                continue
            latest.pop(key, None)  # the order is that of the last values
            if value is None:
                self._replay(key, None)
            else:
                latest[key] = value

    def take_batch(self, header: BatchHeader, records: Iterable[KeyValue]) -> Iterator[None]:
        """A control batch says nothing here."""
        if header.is_control:
            return
        for record in records:
            self.take((record,))
            yield

    def flush(self) -> Iterator[None]:
        """Take what is kept into the shard. UnreadableValue."""
        for key in list(self._latest):
            value = self._latest.pop(key)
            try:
                self._shard.replay(transaction_records.decode(key, value))
            except (UnknownRecord, ProtocolError) as error:
                raise UnreadableValue(str(error)) from error
            yield

    def _replay(self, key: bytes | None, value: bytes | None) -> None:
        if key is None:
            self._skip("record without a key")
            return
        try:
            record = transaction_records.decode(key, value)
        except (UnknownRecord, ProtocolError) as error:
            self._skip(str(error))
        else:
            self._shard.replay(record)

    def _skip(self, reason: str) -> None:
        count_skipped(self.skipped, reason, 1)

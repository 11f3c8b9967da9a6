"""Replays a partition's log into a transaction shard.

Only a key's last value matters, because it is the whole state of a transactional id. So values are
buffered as bytes and decoded at the end.
"""

from collections import Counter
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.runtime.replay import UnreadableValue, count_skipped
from kbroker.wire.errors import ProtocolError

from . import records as transaction_records
from .records import UnknownRecord

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.storage.record.batch import BatchHeader, KeyValue

    from .shard import TransactionShard


class TransactionReplay:
    """One pass over one log."""

    def __init__(self, shard: TransactionShard, *, keeps_latest: bool = True) -> None:
        self._shard = shard
        self._keeps_latest = keeps_latest
        self._latest: dict[bytes, bytes] = {}
        self.skipped: Counter[str] = Counter()  # records that are not used, by reason

    def take(self, records: Iterable[KeyValue]) -> None:
        """Process (offset, key, value) records in log order."""
        latest = self._latest
        for _, key, value in records:
            if key is None or not self._keeps_latest:
                self._replay(key, value)
                continue
            latest.pop(key, None)  # keeps keys ordered by their last write
            if value is None:
                self._replay(key, None)
            else:
                latest[key] = value

    def take_batch(self, header: BatchHeader, records: Iterable[KeyValue]) -> Iterator[None]:
        """Process a batch, yielding after each record. Control batches are ignored."""
        if header.is_control:
            return
        for record in records:
            self.take((record,))
            yield

    def flush(self) -> Iterator[None]:
        """Replay the buffered values. Raises UnreadableValue if one cannot be decoded."""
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

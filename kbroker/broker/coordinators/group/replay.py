"""Replays a partition's whole log into a group shard.

Only a key's last value matters, and most values are superseded. So commits and group records are
buffered as bytes by key, and decoded at the end (`flush`). A transaction's offsets have a buffer of
their own until its marker. A buffered value is always newer than the shard's values of its key.

Tombstones are replayed in place. One first replays its key's buffered value, so that a commit's
group exists, and the offsets of open transactions, which it may remove or leave without a group.

The result is the same as replaying every record, with one exception: if a key's last value is
unreadable, an earlier one still applies. `UnreadableValue` reports that, and the loader starts over
with `keeps_latest` off.
"""

from collections import Counter, defaultdict
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.runtime.replay import UnreadableValue, count_skipped
from kbroker.storage.record import batch as record_batch
from kbroker.storage.record.batch import NO_PRODUCER_ID, ControlType
from kbroker.wire.errors import ProtocolError

from . import encoding
from .encoding import OFFSET_COMMIT_TYPE, UnknownRecord

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.storage.record.batch import BatchHeader, KeyValue

    from .shard import GroupShard


class GroupReplay:
    """One pass over one log."""

    def __init__(self, shard: GroupShard, *, keeps_latest: bool = True) -> None:
        self._shard = shard
        self._keeps_latest = keeps_latest
        self._latest: dict[bytes, tuple[int, bytes]] = {}  # key -> offset and value
        # The same for the offsets of open transactions, by producer id.
        self._open: dict[int, dict[bytes, tuple[int, bytes]]] = defaultdict(dict)
        self.skipped: Counter[str] = Counter()  # records that are not used, by reason

    def take(self, records: Iterable[KeyValue]) -> None:
        """Process (offset, key, value) records that have no producer id, in log order."""
        latest = self._latest
        for offset, key, value in records:
            if value is not None and key in latest:
                latest[key] = (offset, value)
            else:
                self._take_other(offset, key, value)

    def take_batch(self, header: BatchHeader, records: Iterable[KeyValue]) -> Iterator[None]:
        """Process any batch, yielding after each record. Those before a corrupt one are kept."""
        if header.is_control:
            for _, key, _ in records:
                kind = record_batch.control_type(key)
                if kind in (ControlType.COMMIT, ControlType.ABORT):
                    is_commit = kind is ControlType.COMMIT
                    self._end_transaction(header.producer_id, is_commit=is_commit)
            return
        producer_id = header.producer_id
        for offset, key, value in records:
            if producer_id == NO_PRODUCER_ID:
                self.take(((offset, key, value),))
            elif key is None or not self._keeps_latest:
                self._replay(offset, key, value, producer_id)
            else:
                if key not in self._latest:
                    key = encoding.modern_key(key)
                if value is not None and key[:2] == OFFSET_COMMIT_TYPE:
                    self._open[producer_id][key] = (offset, value)
                else:
                    self._take_other(offset, key, value)  # only offsets wait for the marker
            yield

    def flush(self) -> Iterator[None]:
        """Replay the buffered values. Raises UnreadableValue if one cannot be decoded."""
        for key in list(self._latest):  # in order, releasing each as it is replayed
            self._replay_kept(key, *self._latest.pop(key))
            yield
        yield from self._flush_open()

    def _end_transaction(self, producer_id: int, *, is_commit: bool) -> None:
        latest = self._latest
        for key, kept in self._open.pop(producer_id, {}).items():
            known = latest.get(key)
            if is_commit:
                if known is None or known[0] < kept[0]:
                    latest[key] = kept
            elif known is None:
                self._replay_kept(key, *kept, producer_id)  # even an aborted one creates its group
        self._shard.end_transaction(producer_id, is_commit=is_commit)

    def _flush_open(self) -> Iterator[None]:
        """Replay the buffered offsets of open transactions, and the other values of their keys."""
        transactions, self._open = self._open, defaultdict(dict)
        for producer_id, offsets in transactions.items():
            for key, kept in offsets.items():
                self._flush_key(key)
                self._replay_kept(key, *kept, producer_id)
                yield

    def _flush_key(self, key: bytes) -> None:
        kept = self._latest.pop(key, None)
        if kept is not None:
            self._replay_kept(key, *kept)

    def _take_other(self, offset: int, key: bytes | None, value: bytes | None) -> None:
        """Process a tombstone, or the first value of a key."""
        if key is None or not self._keeps_latest:
            self._replay(offset, key, value, NO_PRODUCER_ID)
            return
        key = encoding.modern_key(key)
        if value is not None and encoding.is_known(key):
            self._latest[key] = (offset, value)
            return
        for _ in self._flush_open():
            pass
        self._flush_key(key)
        self._replay(offset, key, value, NO_PRODUCER_ID)

    def _replay_kept(
        self, key: bytes, offset: int, value: bytes, producer_id: int = NO_PRODUCER_ID
    ) -> None:
        try:
            record = encoding.decode(key, value)
        except (UnknownRecord, ProtocolError) as error:
            raise UnreadableValue(str(error)) from error
        self._shard.replay(record, offset, producer_id)

    def _replay(
        self, offset: int, key: bytes | None, value: bytes | None, producer_id: int
    ) -> None:
        if key is None:
            self._skip("record without a key")
            return
        try:
            record = encoding.decode(key, value)
        except (UnknownRecord, ProtocolError) as error:
            self._skip(str(error))
        else:
            self._shard.replay(record, offset, producer_id)

    def _skip(self, reason: str) -> None:
        count_skipped(self.skipped, reason, 1)

"""Replays a partition's whole log into a group shard.

Only a key's last value matters, and most values are superseded. So non-transactional commits and
group records are buffered as bytes by key, and decoded at the end (`flush`).

Records whose order matters are replayed in place. A tombstone first replays its key's buffered
value, so that a commit's group exists. All transactional records are replayed in place, because
they take effect at their marker.

The result is the same as replaying every record, with one exception: if a key's last value is
unreadable, an earlier one still applies. `UnreadableValue` reports that, and the loader starts over
with `keeps_latest` off.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.runtime.replay import UnreadableValue, count_skipped
from kbroker.storage.record import batch as record_batch
from kbroker.storage.record.batch import NO_PRODUCER_ID, ControlType
from kbroker.wire.errors import ProtocolError

from . import encoding
from .encoding import UnknownRecord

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
            # Buffered values are newer than the transaction's offsets, and override them later.
            for _, key, _ in records:
                kind = record_batch.control_type(key)
                if kind in (ControlType.COMMIT, ControlType.ABORT):
                    is_commit = kind is ControlType.COMMIT
                    self._shard.end_transaction(header.producer_id, is_commit=is_commit)
            return
        is_plain = header.producer_id == NO_PRODUCER_ID
        if not is_plain:
            yield from self.flush()
        for record in records:
            if is_plain:
                self.take((record,))
            else:
                self._replay(*record, header.producer_id)
            yield

    def flush(self) -> Iterator[None]:
        """Replay the buffered values. Raises UnreadableValue if one cannot be decoded."""
        for key in list(self._latest):  # in order, releasing each as it is replayed
            self._replay_kept(key, *self._latest.pop(key))
            yield

    def _take_other(self, offset: int, key: bytes | None, value: bytes | None) -> None:
        """Process a tombstone, or the first value of a key."""
        if key is None or not self._keeps_latest:
            self._replay(offset, key, value, NO_PRODUCER_ID)
            return
        key = encoding.modern_key(key)
        if value is not None and encoding.is_known(key):
            self._latest[key] = (offset, value)
            return
        kept = self._latest.pop(key, None)
        if kept is not None:
            self._replay_kept(key, *kept)
        self._replay(offset, key, value, NO_PRODUCER_ID)

    def _replay_kept(self, key: bytes, offset: int, value: bytes) -> None:
        try:
            record = encoding.decode(key, value)
        except (UnknownRecord, ProtocolError) as error:
            raise UnreadableValue(str(error)) from error
        self._shard.replay(record, offset)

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

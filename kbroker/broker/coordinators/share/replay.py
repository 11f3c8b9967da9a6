"""Replays a partition of __share_group_state into its shard."""

from collections import Counter
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.runtime.replay import count_skipped
from kbroker.wire.errors import ProtocolError

from .records import decode, split_key

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.storage.record.batch import BatchHeader, KeyValue

    from .shard import StateShard


class StateReplay:
    """One pass over one log. Updates wait as bytes, because a snapshot replaces most of them."""

    def __init__(self, shard: StateShard, *, keeps_latest: bool) -> None:
        self._shard = shard
        self._updates: dict[bytes, list[KeyValue]] = {}
        self.skipped: Counter[str] = Counter()

    def take(self, records: Iterable[KeyValue]) -> None:
        for record in records:
            name, is_update = split_key(record[1] or b"")
            if is_update:
                self._updates.setdefault(name, []).append(record)
                continue
            if name in self._updates:
                self._replay(*self._updates[name][-1])  # its leader epoch outlives a reset
            if self._replay(*record):
                self._updates.pop(name, None)

    def take_batch(self, header: BatchHeader, records: Iterable[KeyValue]) -> Iterator[None]:
        if not header.is_control:
            for record in records:
                self.take((record,))
                yield

    def flush(self) -> Iterator[None]:
        while self._updates:
            for update in self._updates.popitem()[1]:
                self._replay(*update)
                yield

    def _replay(self, offset: int, key: bytes | None, value: bytes | None) -> bool:
        """Replay a record. Return False if it is unreadable."""
        try:
            self._shard.replay(decode(key, value), offset)
        except ProtocolError as error:
            count_skipped(self.skipped, str(error), 1)
            return False
        return True

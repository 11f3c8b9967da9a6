"""Replays a partition of __share_group_state into its shard."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from kbroker.coordinators.runtime.replay import count_skipped
from kbroker.wire.errors import ProtocolError

from .records import decode

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.storage.batch import BatchHeader, KeyValue

    from .shard import StateShard


class StateReplay:
    """One pass over one log. Updates build on each other, so every record is replayed."""

    def __init__(self, shard: StateShard, *, keeps_latest: bool) -> None:
        self._shard = shard
        self.skipped: Counter[str] = Counter()

    def take(self, records: Iterable[KeyValue]) -> None:
        for offset, key, value in records:
            try:
                self._shard.replay(decode(key, value), offset)
            except ProtocolError as error:
                count_skipped(self.skipped, str(error), 1)

    def take_batch(self, header: BatchHeader, records: Iterable[KeyValue]) -> Iterator[None]:
        if not header.is_control:
            for record in records:
                self.take((record,))
                yield

    def flush(self) -> Iterator[None]:
        return iter(())

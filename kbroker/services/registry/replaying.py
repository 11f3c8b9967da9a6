"""Replays `_schemas` into a state, without the late records of writers that were replaced.

A writer takes over with a NOOP record, and names itself in a header of each record. All NOOP
records have one key, so compaction removes all but the last, even while the topic is being read.
A record of another writer is therefore void only if no takeover can be missing before it: the
offsets since the previous takeover are complete, or that takeover is the topic's last. The next
writer overwrites void records, so that they stay void when the takeover is gone.
"""

import json
import logging
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.records.reading import BEGINNING, END, Reader, offsets_for

from . import SCHEMAS_TOPIC
from .schema import compact_json
from .state import REPLAY_ERRORS, is_writer_key

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster
    from kbroker.client.records.reading import ConsumedRecord

    from .state import Record, State

_PARTITION: Final = (SCHEMAS_TOPIC, 0)
_FETCH_WAIT_S: Final = 0.1

logger = logging.getLogger("kbroker.registry.store")


class Replay:
    """A state, and how far the topic has been replayed into it."""

    def __init__(self, state: State, lock: trio.Lock | None = None) -> None:
        """Start at the topic's beginning. The state changes only while `lock` is held."""
        self.state = state
        self.position = 0
        self._lock = lock or trio.Lock()
        self._fencing_writer: str | None = None  # None if it is unknown who writes here
        self._has_gap = False  # since that writer was last known to be the current one
        self._void_keys: set[str] = set()  # whose latest record is void

    async def catch_up(self, cluster: Cluster) -> None:
        """Replay the records up to the topic's end. Raises ClientError."""
        end = await _end_offset(cluster)
        reader = Reader(cluster, {_PARTITION: self.position}, reset_to=BEGINNING)
        while self.position < end:
            batches = await reader.read(_FETCH_WAIT_S)
            async with self._lock:
                for record in chain.from_iterable(batches):
                    self._has_gap |= record.offset != self.position
                    await self._replay(cluster, record)
                    self.position = record.offset + 1
                self._has_gap |= reader.positions[_PARTITION] != self.position
                self.position = reader.positions[_PARTITION]

    async def is_truncated(self, cluster: Cluster) -> bool:
        """Return True if the topic has lost records that were replayed. Raises ClientError."""
        position = self.position
        return await _end_offset(cluster) < position

    def overwriting_records(self) -> list[Record]:
        """Return the records that put the state's own values in place of the void ones."""
        return [self.state.record_for(json.loads(each)) for each in sorted(self._void_keys)]

    async def _replay(self, cluster: Cluster, record: ConsumedRecord) -> None:
        try:
            key, value = json.loads(record.key or b""), json.loads(record.value or b"null")
            if not is_writer_key(key) and await self._is_void(cluster, record):
                self.state.record_for(key)  # raises if the key is not one that a writer uses
                self._void_keys.add(compact_json(key))
                return
            self.state.replay(key, value, record.timestamp_ms)
            if self._void_keys:
                self._void_keys.discard(compact_json(key))
            if is_writer_key(key) and value is not None:
                self._fencing_writer, self._has_gap = self.state.writer, False
        except REPLAY_ERRORS as error:
            logger.warning(
                "Skipping the record at offset %d of %s: %s", record.offset, SCHEMAS_TOPIC, error
            )

    async def _is_void(self, cluster: Cluster, record: ConsumedRecord) -> bool:
        writer = dict(record.headers).get("writer")
        if writer is None or self._fencing_writer in (None, writer.decode()):
            return False
        if self._has_gap and await _has_takeover_from(cluster, record.offset):
            self._fencing_writer = None
            return False
        self._has_gap = False
        return True


async def _end_offset(cluster: Cluster) -> int:
    return (await offsets_for(cluster, {_PARTITION: END}))[_PARTITION]


async def _has_takeover_from(cluster: Cluster, offset: int) -> bool:
    """Return True if a NOOP record follows the offset, and so may have replaced earlier ones."""
    reader = Reader(cluster, {_PARTITION: offset}, reset_to=BEGINNING)
    # The end is asked for each time, since a new takeover may replace one that is still unread.
    while reader.positions[_PARTITION] < await _end_offset(cluster):
        for record in chain.from_iterable(await reader.read(_FETCH_WAIT_S)):
            with suppress(*REPLAY_ERRORS):  # reported when the record is replayed
                if is_writer_key(json.loads(record.key or b"")):
                    return True
    return False

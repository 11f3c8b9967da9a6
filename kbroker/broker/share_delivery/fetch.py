"""Acquires records for one ShareFetch from the partitions of its session, and waits for them."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.errors import refusal
from kbroker.storage.errors import StorageError

from .acquisition import Demand

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.share.group import PartitionId
    from kbroker.storage.disk.interface import FileRange
    from kbroker.wire.errors import RequestError
    from kbroker.wire.messages.share_fetch import AcquiredRecords, ShareFetchRequest

    from .delivery import Delivery
    from .partition import SharePartition
    from .sessions import Session

RECORD_LIMIT_MODE: Final = 1


class Fetch:
    """One fetch. Its partitions poll it, so its task wakes only when there is a result."""

    def __init__(
        self, delivery: Delivery, session: Session, request: ShareFetchRequest, bytes_max: int
    ) -> None:
        self.partitions: dict[PartitionId, SharePartition] = {}
        self.acquired: dict[PartitionId, tuple[FileRange, list[AcquiredRecords]]] = {}
        self.errors: dict[PartitionId, RequestError] = {}
        self._delivery = delivery
        self._session = session
        self._request = request
        self._bytes_max = max(bytes_max, 0)
        self._bytes_min = min(request.min_bytes, self._bytes_max)
        self._done = trio.Event()

    async def run(self) -> None:
        """Acquire records as soon as there are `min_bytes`, or what there is at `max_wait_ms`."""
        self.poll()
        if self._done.is_set():
            return
        partitions = list(self.partitions.values())
        for partition in partitions:
            partition.waiting[self] = None
        try:
            with trio.move_on_after(max(self._request.max_wait_ms, 0) / 1000):
                await self._done.wait()
        finally:
            for partition in partitions:
                del partition.waiting[self]
        self._bytes_min = 0
        self.poll()

    def poll(self) -> None:
        if self._done.is_set():
            return
        if not self._session.is_open or self._delivery.is_stopping:
            self._done.set()
            return
        offsets = self._ready()
        if offsets:
            self._acquire(offsets)
        is_content = self._request.min_bytes <= 0 and any(
            each.is_loaded for each in self.partitions.values()
        )
        if (
            self.acquired
            or is_content
            or not self.partitions
            or (offsets and self._request.max_records <= 0)
        ):
            self._done.set()

    def _ready(self) -> dict[PartitionId, int]:
        """Return the next offset of each partition with records, if together they have enough."""
        offsets = {}
        missing_bytes = self._bytes_min if self._bytes_min > 1 else 0
        for place, partition in list(self.partitions.items()):
            try:
                partition.check_open()
                if (offset := partition.next_offset()) is not None:
                    if missing_bytes > 0:
                        missing_bytes -= partition.readable_bytes(offset, missing_bytes)
                    offsets[place] = offset
            except Exception as error:
                self._fail(place, error)
        return offsets if missing_bytes <= 0 else {}

    def _acquire(self, offsets: dict[PartitionId, int]) -> None:
        request = self._request
        wanted = request.max_records
        is_exact = request.share_acquire_mode == RECORD_LIMIT_MODE
        bytes_each = self._bytes_max // len(offsets)
        for place, offset in offsets.items():
            if wanted <= 0:
                return
            demand = Demand(self._session.member_id, wanted, request.batch_size, is_exact)
            try:
                found = self.partitions[place].acquire(
                    offset, demand, bytes_each, min_one=not self.acquired
                )
            except Exception as error:
                self._fail(place, error)
                continue
            if found is not None:
                self.acquired[place] = found
                wanted -= sum(each.last_offset - each.first_offset + 1 for each in found[1])

    def _fail(self, place: PartitionId, error: Exception) -> None:
        replica = self.partitions.pop(place).replica
        if isinstance(error, StorageError):
            replica.note_unreadable(error)
        self.errors[place] = refusal(error, f"ShareFetch from {replica}")

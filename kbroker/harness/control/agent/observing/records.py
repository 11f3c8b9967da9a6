"""Turns the requests that write and read records into events for the checker."""

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.clock import monotonic_s
from kbroker.harness.check.events import (
    LOST,
    NO_OFFSET,
    Described,
    Fetching,
    Initialized,
    Listed,
    OutOfRange,
    Place,
    Polled,
    Served,
    TransactionEnded,
    Written,
)
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import StorageError
from kbroker.storage.record.any_format import SIZE_MIN, batches
from kbroker.storage.segment import batch_scan
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.list_offsets import ListOffsetsRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.produce import ProduceRequest

from .request_watch import Watch, place_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.partitions.partition import Partition
    from kbroker.storage.record.batch import BatchHeader

    from .request_watch import Ended

LATEST: Final = -1  # as the timestamp of ListOffsets
READ_COMMITTED: Final = 1
# Checking whether the client has disconnected costs a system call, so only requests that took
# longer than this are checked.
SLOW_S: Final = 0.02


class ProduceWatch(Watch[ProduceRequest]):
    EVENTS = (Written,)

    def arrived(self) -> None:
        self._writes: dict[tuple[str, int], Written] = {}
        request, by = self.request, self.origin()
        self._arrived_s = by.time_s
        for entry in request.topic_data:
            topic = self.topic(entry)
            name = entry.name if topic is None else topic.name
            for each in entry.partition_data if name else ():
                if isinstance(each.records, memoryview) and len(each.records) >= SIZE_MIN:
                    self._writes[name, each.index] = Written(
                        by,
                        Place(name, each.index, b"" if topic is None else topic.topic_id),
                        bytes(each.records),
                        by.time_s,
                        NO_OFFSET,
                        acks=request.acks,
                        transactional_id=request.transactional_id,
                        partition_count=1 if topic is None else len(topic.partitions),
                    )

    def serving(self, request: ProduceRequest) -> None:
        for key, write in self._writes.items():
            if (partition := self.ctx.services.partitions.get(*key)) is not None:
                write.is_compacted = partition.log.config.compacts
        self.ctx.on_appended = self._note_appended

    def _note_appended(self, partition: Partition, offset: int) -> None:
        """Note where a batch is stored, because a response with an error does not say so."""
        if (write := self._writes.get((partition.topic, partition.index))) is not None:
            write.offset, write.leader_epoch = offset, partition.leader_epoch
            write.has_followers = partition.is_replicated

    def ended(self, response: Any, failure: str | None) -> None:
        self.ctx.on_appended = None  # or only the garbage collector could free the request
        is_slow = monotonic_s() - self._arrived_s > SLOW_S
        connection = self.ctx.connection
        if is_slow and not self.observer.is_connected(connection):
            connection.lost()  # the requests that waited behind this one will not be slow
        if response and connection.is_lost:
            failure = LOST
        request_failure = None
        for entry in response.responses if response else ():
            topic = self.topic(entry)
            for each in entry.partition_responses:
                write = self._writes.get((entry.name if topic is None else topic.name, each.index))
                if write is not None and each.error_code:
                    write.failure = request_failure = ErrorCode(each.error_code).name
                elif write is not None and write.transactional_id is not None:
                    write.offset = each.base_offset  # also of a retry that is not stored again
        by = self.origin()
        for write in self._writes.values():
            write.by, write.epoch_s = by, time.time() - monotonic_s()
            write.has_hung_up, write.request_failure = connection.is_lost, request_failure
            if failure is not None:
                write.failure = failure
            self.observer.add(write, len(write.content))

    def note_failure(self, api: str, response: Any, failure: str | None) -> None:
        """Emit no `Failed` event, because each `Written` event already carries its error."""

    def producer_epoch(self) -> int:
        return max((each.batch.header.producer_epoch for each in self._writes.values()), default=-1)


class FetchWatch(Watch[FetchRequest]):
    EVENTS = (Fetching, OutOfRange, Polled, Served)

    def arrived(self) -> None:
        self._offsets: dict[Place, int] = {}
        by = self.origin()
        if self.request.topics or self.request.session_epoch > 0:  # or it only closes its session
            self.observer.add(Polled(by, self.request.max_wait_ms / 1000))
        for entry in self.request.topics:
            topic = self.topic(entry)
            for each in entry.partitions if topic else ():
                assert topic is not None
                place = place_of(topic, each.partition)
                self._offsets[place] = each.fetch_offset
                self.observer.add(Fetching(by, place, each.fetch_offset))

    def ended(self, response: Any, failure: str | None) -> None:
        is_read_committed = self.request.isolation_level == READ_COMMITTED
        for entry in response.responses if response else ():
            topic = self.topic(entry)
            for each in entry.partitions:
                is_out_of_range = each.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
                if topic is None or not (is_out_of_range or each.records):
                    continue
                place = place_of(topic, each.partition_index)
                offset = self._offset(place)
                if offset is not None and is_out_of_range:
                    self.observer.add(OutOfRange(self.origin(), place, offset))
                elif offset is not None:
                    end = each.last_stable_offset if is_read_committed else each.high_watermark
                    extent = _extent(each.records, offset)
                    self.observer.add(
                        Served(self.origin(), place, offset, end, is_read_committed, *extent)
                    )

    def _offset(self, place: Place) -> int | None:
        """Return a partition's fetch offset, from the fetch session if the request omits it."""
        if place not in self._offsets:
            services = self.ctx.services
            for each in services.fetch_sessions.partitions_of(self.request.session_id):
                if (topic := services.image.topics.get(each.topic)) is not None:
                    self._offsets.setdefault(place_of(topic, each.index), each.fetch_offset)
        return self._offsets.get(place)


def _extent(records: Any, offset: int) -> tuple[int, int, int]:
    """Measure the fetched batches from `offset` on, for a `Served` event.

    Returns the offset after the last batch, the number of records, and the offset after the last
    batch that is not a transaction marker.
    """
    next_offset, count, records_end_offset = offset, 0, offset
    with suppress(StorageError):  # the client cannot read past a partial or damaged batch either
        for header in _headers(records):
            if header.last_offset >= offset:
                next_offset = header.last_offset + 1
                if not header.is_control:
                    count += min(header.record_count, next_offset - offset)
                    records_end_offset = next_offset
    return next_offset, count, records_end_offset


def _headers(records: Any) -> Iterator[BatchHeader]:
    """Iterate over the headers of a response's batches, without reading their records from disk."""
    if isinstance(records, FileRange):
        if records.content is None:
            end = records.position + records.size
            return (each for _, each in batch_scan.headers(records.file, records.position, end, 0))
        records = records.content
    return (each for each, _ in batches(memoryview(records), partial_tail=True))


class ListOffsetsWatch(Watch[ListOffsetsRequest]):
    EVENTS = (Listed,)

    def ended(self, response: Any, failure: str | None) -> None:
        asked = {
            (entry.name, each.partition_index): each.timestamp
            for entry in self.request.topics
            for each in entry.partitions
        }
        for entry in response.topics if response else ():
            for each in entry.partitions:
                key = (entry.name, each.partition_index)
                partition = self.ctx.services.partitions.get(*key)
                offsets = each.old_style_offsets if self.ctx.api_version == 0 else [each.offset]
                if partition is not None and offsets and not each.error_code:
                    place, is_latest = Place(*key, partition.topic_id), asked.get(key) == LATEST
                    start_offset = partition.log.log_start_offset
                    self.observer.add(
                        Listed(self.origin(), place, offsets[0], is_latest, start_offset)
                    )


class MetadataWatch(Watch[MetadataRequest]):
    EVENTS = (Described,)

    def ended(self, response: Any, failure: str | None) -> None:
        asked = self.request.topics
        is_every_topic = asked is None or (not asked and self.ctx.api_version == 0)
        counts = {
            each.name: 0 if each.error_code else len(each.partitions)
            for each in (response.topics if response else ())
            if each.name
        }
        if response and (counts or is_every_topic):
            self.observer.add(Described(self.origin(), counts, is_every_topic), 64 * len(counts))


class TransactionWatch(Watch[EndTxnRequest | InitProducerIdRequest]):
    EVENTS = (Initialized, TransactionEnded)

    def serving(self, request: EndTxnRequest | InitProducerIdRequest) -> Ended:
        def served(response: Any, failure: str | None) -> None:
            if request.transactional_id and response and not response.error_code:
                is_committed = isinstance(request, EndTxnRequest) and request.committed
                ended = TransactionEnded(self.origin(), request.transactional_id, is_committed)
                self.observer.add(ended)
                # With a producer id, it is the same producer that asks for its next epoch.
                if isinstance(request, InitProducerIdRequest) and request.producer_id < 0:
                    name, epoch = request.transactional_id, response.producer_epoch
                    self.observer.add(Initialized(self.origin(), name, epoch))

        return served

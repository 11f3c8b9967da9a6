"""Compacts single batches, keeping the last record of each key.

Source: Kafka's Cleaner and MemoryRecords.filterTo. Offsets never change. Tombstones, and markers of
transactions with no records left, first get a delete horizon (KIP-534), so that lagging readers
still see them. An empty batch may stay because its header records its producer's last sequences or
the end of the log.

Unlike in Kafka, an empty batch also marks the start of each leader epoch. A replica that copies the
log learns the epochs from its batches. If it took a later batch for the start, it would let a
former leader keep its uncommitted records up to there.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.record import any_format
from kbroker.storage.record.batch import (
    CODEC_MASK,
    CONTROL_MASK,
    DELETE_HORIZON_MASK,
    INT64_MAX,
    MAGIC,
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_MASK,
    TRANSACTIONAL_MASK,
    TimestampType,
    payload,
)
from kbroker.storage.record.builder import append_record, encode_batch
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.scanning import MALFORMED, invalid_record, scanner

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.record.compression import Buffer
    from kbroker.storage.record.scanner import Retained
    from kbroker.storage.segment.transaction_index import AbortedTransaction

    from .cleaned_transactions import CleanedTransactions

_KEPT_WITHOUT_RECORDS = TIMESTAMP_TYPE_MASK | TRANSACTIONAL_MASK | CONTROL_MASK


class LastBatch(NamedTuple):
    """The last batch of a producer that may still write."""

    last_offset: int | None  # None if only a marker is left
    producer_epoch: int
    retriable: tuple[int, ...]  # last offsets of all the batches that it may send again


class Kept(NamedTuple):
    """A batch to write to the cleaned segment."""

    batch: Buffer
    max_timestamp: int
    last_offset: int


class BatchCleaner:
    """Filters a log's batches. It must be given all of them, in order."""

    def __init__(
        self,
        latest: dict[bytes, int],
        survivors: set[int],
        start_offset: int,
        end_offset: int,
        transactions: CleanedTransactions,
        producers: Mapping[int, LastBatch],
        *,
        high_watermark: int,
        now_ms: int,
        may_expire: bool,
        delete_retention_ms: int,
        decompressed_bytes_max: int,
    ) -> None:
        """Prepare to clean the range from `start_offset` to `end_offset` (exclusive).

        `latest` maps each key in that range to its last offset, and `survivors` is the set of those
        offsets. Records from `end_offset` on are always kept. Without `may_expire`, tombstones and
        markers stay, and get no delete horizon yet.
        """
        self._latest = latest
        self._survivors = survivors
        self._start_offset = start_offset
        self.looked_into = 0  # batches examined record by record
        self._end_offset = end_offset
        self._transactions = transactions
        self._producers = producers
        self._high_watermark = high_watermark
        self._now_ms = now_ms
        self._decompressed_bytes_max = decompressed_bytes_max
        self._may_expire = may_expire
        self._horizon_ms = min(now_ms + delete_retention_ms, INT64_MAX)
        self._leader_epoch = NO_LEADER_EPOCH  # of the previous batch
        self.aborted: list[AbortedTransaction] = []  # those whose markers were seen and kept

    def clean(self, header: BatchHeader, batch: memoryview) -> Kept | None:
        """Return the batch to keep, or None. Raises InvalidRecord if it is corrupt."""
        if header.magic < MAGIC:
            kept = self._clean_legacy(header, batch)
        elif header.is_control:
            kept = self._clean_marker(header, batch)
        elif self._transactions.is_aborted(header):
            kept = None
        else:
            kept = self._clean_records(header, batch)
        # Epoch 0 has no former leader.
        begins_epoch = header.leader_epoch > 0 and header.leader_epoch != self._leader_epoch
        self._leader_epoch = header.leader_epoch
        # Readers need the last committed batch to see that they have reached the end.
        if kept is None and (
            header.next_offset == self._high_watermark or self._is_last_of_producer(header)
        ):
            return _without_records(header)
        if kept is None and begins_epoch:
            return _epoch_start(header)
        return kept

    def _has_expired(self, header: BatchHeader) -> bool:
        horizon_ms = header.delete_horizon_ms
        return self._may_expire and horizon_ms is not None and horizon_ms <= self._now_ms

    def _gets_horizon(self, header: BatchHeader) -> bool:
        return self._may_expire and header.delete_horizon_ms is None

    def _is_last_of_producer(self, header: BatchHeader) -> bool:
        last = self._producers.get(header.producer_id)
        if last is None:
            return False
        if last.last_offset is None:
            return header.is_control and header.producer_epoch == last.producer_epoch
        # A replica that copies the cleaned log must recognize each retry. The batches of a
        # finished transaction are not retried, and would keep its marker alive.
        return header.last_offset == last.last_offset or (
            not header.is_transactional and header.last_offset in last.retriable
        )

    def _clean_marker(self, header: BatchHeader, batch: memoryview) -> Kept | None:
        is_needless, aborted = self._transactions.end(header, batch)
        if aborted is not None:
            self.aborted.append(aborted)
        if not header.record_count or (is_needless and self._has_expired(header)):
            return None
        if not is_needless or not self._gets_horizon(header):
            return Kept(batch, header.max_timestamp, header.last_offset)
        data = payload(batch, header)
        marker, _ = self._retain(header, data, header.base_offset)
        return _with_records(header, data, marker, self._horizon_ms)

    def _clean_records(self, header: BatchHeader, batch: memoryview) -> Kept | None:
        if (  # no record survives, so skip decompressing it
            self._start_offset <= header.base_offset
            and header.last_offset < self._end_offset
            and self._survivors.isdisjoint(range(header.base_offset, header.next_offset))
        ):
            return None
        self.looked_into += 1
        data = payload(batch, header, self._decompressed_bytes_max)
        if header.record_count > 0 and self._retains_all(header, data):
            return Kept(batch, header.max_timestamp, header.last_offset)
        kept, has_tombstone = self._retain(header, data, self._end_offset)
        if not kept:
            return None
        if has_tombstone and self._gets_horizon(header):
            return _with_records(header, data, kept, self._horizon_ms)
        if len(kept) == header.record_count:
            return Kept(batch, header.max_timestamp, header.last_offset)
        return _with_records(header, data, kept, None)

    def _retains_all(self, header: BatchHeader, data: bytes) -> bool:
        count, base_offset = header.record_count, header.base_offset
        try:
            return scanner.retains_all(data, count, base_offset, self._survivors, self._latest)
        except MALFORMED as error:
            raise invalid_record(error) from error

    def _retain(
        self, header: BatchHeader, data: bytes, end_offset: int
    ) -> tuple[list[Retained], bool]:
        """Call `scanner.retain`, which keeps all records from `end_offset` on."""
        keeps_tombstones = not self._has_expired(header)
        count, base_offset = header.record_count, header.base_offset
        survivors = self._survivors
        try:
            return scanner.retain(
                data, count, base_offset, end_offset, survivors, self._latest, keeps_tombstones
            )
        except MALFORMED as error:
            raise invalid_record(error) from error

    def _clean_legacy(self, header: BatchHeader, batch: memoryview) -> Kept | None:
        """Clean a batch of format 0 or 1, and rewrite it in format 2 as Kafka does."""
        kept = [
            each
            for each in any_format.records(batch, header, self._decompressed_bytes_max)
            if each.offset >= self._end_offset
            or (each.key is not None and self._latest.get(each.key, -1) <= each.offset)
        ]
        if not kept:
            return None
        has_horizon = self._may_expire and any(each.value is None for each in kept)
        base_timestamp = self._horizon_ms if has_horizon else kept[0].timestamp
        base_offset = kept[0].offset
        content = bytearray()
        for each in kept:
            append_record(
                content,
                each.offset - base_offset,
                each.timestamp - base_timestamp,
                each.key,
                each.value,
                each.headers,
            )
        attributes = header.attributes & TIMESTAMP_TYPE_MASK
        max_timestamp = max(each.timestamp for each in kept)
        written = encode_batch(
            content,
            base_offset=base_offset,
            leader_epoch=NO_LEADER_EPOCH,
            attributes=attributes | (DELETE_HORIZON_MASK if has_horizon else 0),
            codec=Codec(header.attributes & CODEC_MASK),
            level=None,
            last_offset_delta=header.last_offset - base_offset,
            base_timestamp=base_timestamp,
            max_timestamp=max_timestamp,
            producer_id=-1,
            producer_epoch=-1,
            base_sequence=-1,
            record_count=len(kept),
        )
        return Kept(written, max_timestamp, header.last_offset)


def _with_records(
    header: BatchHeader, data: bytes, kept: list[Retained], horizon_ms: int | None
) -> Kept:
    """Rebuild the batch with the `kept` records, and give it `horizon_ms` unless it has a horizon.

    As in MemoryRecordsBuilder, the base timestamp is the delete horizon, or else the timestamp of
    the first record.
    """
    if header.delete_horizon_ms is not None:
        horizon_ms = header.delete_horizon_ms
    if header.timestamp_type is TimestampType.CREATE_TIME:
        timestamps = [header.base_timestamp + delta for _, _, delta in kept]
    else:
        timestamps = [header.max_timestamp] * len(kept)
    base_timestamp = timestamps[0] if horizon_ms is None else horizon_ms
    max_timestamp = max(timestamps)
    content = scanner.join(data, kept, [each - base_timestamp for each in timestamps])
    flags = 0 if horizon_ms is None else DELETE_HORIZON_MASK
    batch = encode_batch(
        content,
        base_offset=header.base_offset,
        leader_epoch=header.leader_epoch,
        attributes=header.attributes & _KEPT_WITHOUT_RECORDS | flags,
        codec=header.codec,
        level=None,
        last_offset_delta=header.last_offset_delta,
        base_timestamp=base_timestamp,
        max_timestamp=max_timestamp,
        producer_id=header.producer_id,
        producer_epoch=header.producer_epoch,
        base_sequence=header.base_sequence,
        record_count=len(kept),
    )
    return Kept(batch, max_timestamp, header.last_offset)


def _without_records(header: BatchHeader) -> Kept:
    batch = encode_batch(
        b"",
        base_offset=header.base_offset,
        leader_epoch=header.leader_epoch,
        attributes=header.attributes & _KEPT_WITHOUT_RECORDS,
        codec=Codec.NONE,
        level=None,
        last_offset_delta=header.last_offset_delta,
        base_timestamp=NO_TIMESTAMP,
        max_timestamp=header.max_timestamp,
        producer_id=header.producer_id,
        producer_epoch=header.producer_epoch,
        base_sequence=header.base_sequence,
        record_count=0,
    )
    return Kept(batch, header.max_timestamp, header.last_offset)


def _epoch_start(header: BatchHeader) -> Kept:
    """Build an empty batch with only the offsets and the leader epoch of `header`.

    It stays for good. With a producer it would keep a marker from expiring, and with a timestamp it
    would mislead searches by time. With fewer offsets, a copy could end within the batch of a
    replica that has not compacted it, and could not follow that replica.
    """
    batch = encode_batch(
        b"",
        base_offset=header.base_offset,
        leader_epoch=header.leader_epoch,
        attributes=0,
        codec=Codec.NONE,
        level=None,
        last_offset_delta=header.last_offset_delta,
        base_timestamp=NO_TIMESTAMP,
        max_timestamp=NO_TIMESTAMP,
        producer_id=NO_PRODUCER_ID,
        producer_epoch=NO_PRODUCER_EPOCH,
        base_sequence=NO_SEQUENCE,
        record_count=0,
    )
    return Kept(batch, NO_TIMESTAMP, header.last_offset)

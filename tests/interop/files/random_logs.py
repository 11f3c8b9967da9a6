"""Fills partitions with random batches, transactions and deletions.

The transactions have no coordinator, so that nothing but this module ends one.
"""

import math
from collections import Counter, defaultdict, deque

from kbroker.compat.behaviour.topic_requests import (
    LATEST,
    assert_none,
    list_offset,
    now_ms,
    produce,
)
from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

NO_PRODUCER, IDEMPOTENT, TRANSACTIONAL = -1, (1, 2), (3, 4)
RETRIES = 5  # a broker remembers this many batches of each producer


class RandomLog:
    """The writer of one partition. Each draws its own producers, keys and kinds of operations."""

    def __init__(self, rng, topic, index, *, may_delete):
        self.topic, self.index = topic, index
        self._rng = rng
        self._producers = rng.sample([NO_PRODUCER, *IDEMPOTENT, *TRANSACTIONAL], rng.randint(1, 5))
        self._keys = rng.choice([2, 8, 50])
        self._deletes = may_delete and rng.random() < 0.5
        self._epochs, self._sequences = Counter(), Counter()
        self._open = {}  # the offsets of each producer's open transaction
        self._ended = []  # the first offset of each transaction, and that of its marker
        self.aborted_offsets = set()
        self._sent = defaultdict(lambda: deque(maxlen=RETRIES))

    def step(self, raw):
        """Append a batch, end a transaction, or delete records."""
        rng = self._rng
        producer = rng.choice(self._producers)
        if self._deletes and rng.random() < 0.03:
            self._delete(raw)
        elif producer in self._open and rng.random() < 0.35:
            self._end(raw, producer)
        else:
            self._append(raw, producer)

    @property
    def first_open_offset(self):
        return min((offsets[0] for offsets in self._open.values()), default=math.inf)

    def has_transaction_across(self, offset):
        """Return True if a transaction began before this offset, and did not end before it."""
        return self.first_open_offset < offset or any(a < offset <= b for a, b in self._ended)

    def producers_from(self, start_offset):
        """Return the producers that wrote records at or after this offset."""
        return [each for each, sent in self._sent.items() if sent[-1][0] >= start_offset]

    def retry(self, raw, producers):
        """Send these producers' last batches again. Map their offsets to the responses."""
        responses = {
            offset: self._produce(raw, producer, batch)
            for producer in producers
            for offset, batch in self._sent[producer]
        }
        return {offset: (each.error_code, each.base_offset) for offset, each in responses.items()}

    def _append(self, raw, producer):
        rng = self._rng
        records = [
            NewRecord(
                now_ms() - rng.randrange(60_000),
                b"%d" % rng.randrange(self._keys),
                None if rng.random() < 0.1 else rng.randbytes(rng.randrange(100)),
            )
            for _ in range(rng.randint(1, 4))
        ]
        fields = {"codec": rng.choice([Codec.NONE, Codec.GZIP])}
        if producer != NO_PRODUCER:
            if producer not in self._open and rng.random() < 0.05:
                self._epochs[producer] += 1
                self._sequences[producer] = 0
            fields |= {
                "producer_id": producer,
                "producer_epoch": self._epochs[producer],
                "base_sequence": self._sequences[producer],
                "is_transactional": producer in TRANSACTIONAL,
            }
        batch = build_batch(records, **fields)
        response = self._produce(raw, producer, batch)
        assert_none(response.error_code)
        self._sequences[producer] += len(records)
        if producer != NO_PRODUCER:
            self._sent[producer].append((response.base_offset, batch))
        if producer in TRANSACTIONAL:
            offsets = range(response.base_offset, response.base_offset + len(records))
            self._open.setdefault(producer, []).extend(offsets)

    def _produce(self, raw, producer, batch):
        name = str(producer) if producer in TRANSACTIONAL else None
        return produce(raw, self.topic, batch, partition=self.index, transactional_id=name)

    def _end(self, raw, producer):
        marker = WritableTxnMarker(
            producer_id=producer,
            producer_epoch=self._epochs[producer],
            transaction_result=self._rng.random() < 0.5,
            topics=[WritableTxnMarkerTopic(name=self.topic, partition_indexes=[self.index])],
        )
        response = raw.ask(WriteTxnMarkersRequest(markers=[marker]), 1, WriteTxnMarkersResponse)
        assert_none(response.markers[0].topics[0].partitions[0].error_code)
        offsets = self._open.pop(producer)
        self._ended.append((offsets[0], self._end_offset(raw) - 1))
        if not marker.transaction_result:
            self.aborted_offsets.update(offsets)

    def _end_offset(self, raw):
        return list_offset(raw, self.topic, LATEST, partition=self.index).offset

    def _delete(self, raw):
        offset = self._rng.randint(0, self._end_offset(raw))
        request = request_for.delete_records(self.topic, offset, partition=self.index)
        assert_none(raw.ask(request, 2, DeleteRecordsResponse).topics[0].partitions[0].error_code)

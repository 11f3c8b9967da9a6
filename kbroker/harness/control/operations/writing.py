"""Writes records, batches, offset gaps and transactions, for `produce` and for seed files."""

import logging
import os
import random
import time
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from kbroker.client.admin.admission import Admission
from kbroker.client.admin.transactions import list_transactions
from kbroker.client.cluster import Cluster
from kbroker.client.errors import ClientError
from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.needs import Needs
from kbroker.client.records.producer import BATCH_BYTES, Producer
from kbroker.client.records.reading import END, offsets_for
from kbroker.client.transactional_producer import TransactionalProducer
from kbroker.common.clock import SystemClock
from kbroker.harness.control.batches import Batch, encode
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.entries import Entry, Gap, Transaction
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.polling import SETTLE_S, wait_until
from kbroker.harness.control.seed import named_partitions, records_of
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.scanning import scanner

logger = logging.getLogger("kbroker.seed")


def check_partition(topic: str, partition: int | None, count: int) -> None:
    if partition is not None and partition >= count:
        raise InvalidArgument(f"Topic {topic!r} has no partition {partition}: it has {count}.")


async def write_records(
    cluster: Cluster, topic: str, records: Sequence[GivenRecord], batch_bytes: int = BATCH_BYTES
) -> dict[int, int]:
    """Write records, and return the first offset in each of their partitions."""
    # Seeded, so that records without a key go to the same partitions in every run.
    producer = Producer(cluster, topic, random.Random(0), batch_bytes=batch_bytes)
    await producer.start()
    await _send(producer, topic, records)
    return producer.first_offsets


async def write_entries(
    hub: Hub, cluster: Cluster, topic: str, entries: Sequence[Entry], batch_bytes: int = BATCH_BYTES
) -> None:
    """Write records, batches, offset gaps and transactions to a topic in the given order."""
    count = len((await cluster.topic(topic, create=True, needs_leaders=False)).partitions)
    for each in named_partitions(entries):
        check_partition(topic, each, count)
    batched = (
        Batch([], e.partition, removed_last=e.offsets) if isinstance(e, Gap) else e for e in entries
    )
    for _, alike in groupby(batched, type):
        run = list(alike)
        if records := [each for each in run if isinstance(each, GivenRecord)]:
            _note_writes(hub, topic, await write_records(cluster, topic, records, batch_bytes))
        await _write_batches(hub, cluster, topic, [e for e in run if isinstance(e, Batch)], count)
        for transaction in (each for each in run if isinstance(each, Transaction)):
            _note_writes(hub, topic, await write_transaction(cluster, topic, transaction))


async def write_exported(
    hub: Hub, cluster: Cluster, topic: str, entries: Sequence[Entry], *, may_expire: bool
) -> None:
    """Write the entries of an export as they were, whatever the topic's configs are."""
    admission = Admission(cluster, topic, logger.info, may_expire=may_expire)
    await admission.start({})
    records = records_of(entries)
    needs = Needs()
    needs.add(records, sum(len(scanner.encode_record(0, 0, *each[:3])) for each in records))
    await admission.admit(needs)
    try:
        await write_entries(
            hub, cluster, topic, entries, min(BATCH_BYTES, admission.batch_bytes_max)
        )
    finally:
        await admission.finish()


def _note_writes(hub: Hub, topic: str, first_offsets: dict[int, int]) -> None:
    hub.history.writes.extend((time.time(), (topic, i), at) for i, at in first_offsets.items())


def offsets_needed(entries: Iterable[Entry], partition_count: int) -> int:
    """Return the least number of offsets that `write_entries` takes in all partitions together."""
    count = 0
    for each in entries:
        if isinstance(each, Batch):
            count += sum(b.skipped + b.offset_count for b in _by_partition(each, partition_count))
        elif isinstance(each, Transaction):
            placed = [r for r in each.records if r.partition is not None or r.key is not None]
            markers = len(list(_by_partition(Batch(placed), partition_count)))
            count += len(each.records) + markers
        else:
            count += each.offsets if isinstance(each, Gap) else 1
    return count


async def _write_batches(
    hub: Hub, cluster: Cluster, topic: str, batches: Iterable[Batch], partition_count: int
) -> None:
    """Append all batches of a partition at once, so that one fetch can get them together."""
    now_ms = SystemClock().wall_ms()
    encoded: dict[int, list[tuple[int, bytes, int]]] = {}
    for each in (part for batch in batches for part in _by_partition(batch, partition_count)):
        encoded.setdefault(each.partition, []).append(
            (each.skipped, encode(each, now_ms), each.format)
        )
    ends = {}
    for index, listed in encoded.items():
        (start,) = (await offsets_for(cluster, {(topic, index): END})).values()  # awaits a leader
        _note_writes(hub, topic, {index: start})
        (leader,) = hub.select(cluster.leader(topic, index))
        ends[topic, index] = await leader.ask(
            Calls.append_batches, topic=topic, partition=index, batches=listed
        )

    async def missing() -> str | None:
        found = await offsets_for(cluster, dict.fromkeys(ends, END))
        behind = (index for (_, index), end in ends.items() if found[topic, index] < end)
        return next((f"the replicas of {topic}-{each} lack a batch" for each in behind), None)

    if ends:
        await wait_until(missing, SETTLE_S)


def _by_partition(batch: Batch, partition_count: int) -> Iterator[Batch]:
    found: dict[int, list[GivenRecord]] = {} if batch.records else {batch.partition: []}
    for each in batch.records:
        if (index := each.partition) is None:
            key = each.key
            index = (
                batch.partition if key is None else scanner.partition_for_key(key, partition_count)
            )
        found.setdefault(index, []).append(each)
    return (batch._replace(records=records, partition=index) for index, records in found.items())


async def write_transaction(
    cluster: Cluster, topic: str, transaction: Transaction
) -> dict[int, int]:
    """Write a transaction or a part of one, and return the first offset in each partition."""
    # By default an id of its own, so that two calls at once do not fence each other.
    name = f"kbroker-{transaction.name or os.urandom(8).hex()}"
    producer = TransactionalProducer(cluster, topic, name, random.Random(0), codec=Codec.NONE)
    is_resumed = bool(transaction.name) and await producer.resume()
    if transaction.name and not (is_resumed or transaction.stays_open):
        raise ControlError(
            f"The transaction {transaction.name!r} is not open. It may have timed out."
        )
    if not is_resumed:
        await producer.start()
    try:
        if not (transaction.records or is_resumed):
            await producer.add_partitions([transaction.partition])
        await _send(producer, topic, transaction.records)
    except ClientError:
        await producer.abort()  # or it would hide later records until it times out
        raise
    if transaction.stays_open:
        return producer.first_offsets
    await (producer.commit() if transaction.is_committed else producer.abort())

    async def missing() -> str | None:
        ending = await list_transactions(cluster, states=["PrepareCommit", "PrepareAbort"])
        is_ending = any(each.transactional_id == name for each in ending)
        return "the markers of the transaction are not written yet" if is_ending else None

    await wait_until(missing, SETTLE_S)
    return producer.first_offsets


async def _send(producer: Producer, topic: str, records: Sequence[GivenRecord]) -> None:
    assert not any(each.unencoded for each in records)
    for partition in dict.fromkeys(each.partition for each in records):
        check_partition(topic, partition, producer.partition_count)
    await producer.write(records, SystemClock().wall_ms())

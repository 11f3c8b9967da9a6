"""Writes and reads records."""

import json
import math
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Annotated, Final

import trio

from kbroker.client.admin.topics import create_topic
from kbroker.client.admin.transactions import list_transactions
from kbroker.client.cluster import Cluster, TopicPartition
from kbroker.client.errors import BrokerError
from kbroker.client.record_json.forms import PARTS, SchemaContext, plain_runs, record_fields
from kbroker.client.record_json.notes import Notes
from kbroker.client.records.reading import (
    BEGINNING,
    END,
    ConsumedRecord,
    Isolation,
    Reader,
    offsets_for,
)
from kbroker.harness.control.entries import Entry
from kbroker.harness.control.entry_parsing import parse_entry, placed
from kbroker.harness.control.errors import ControlError, InvalidArgument, WaitTimeout
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.interfaces import Registry
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.polling import wait_until
from kbroker.harness.control.record_texts import subject_parts
from kbroker.harness.control.results import NewBatch, NewGap, NewRecord, NewTransaction
from kbroker.harness.control.seed import (
    NEEDS_REGISTRY,
    named_partitions,
    records_of,
    with_records,
)
from kbroker.harness.control.signatures import About
from kbroker.system.tuning import PROCESS
from kbroker.wire.errors import ErrorCode

from .parameters import OnlyPartition, Topic
from .topics import similar_name, warning
from .writing import check_partition, write_entries

MARKERS_WAIT_S: Final = 5.0
READ_BYTES_MAX: Final = 256 << 20
RECORD_BYTES: Final = 256  # the overhead counted for each record, besides its key and value


async def produce(
    hub: Hub,
    topic: Topic,
    records: Annotated[
        list[object],
        About(
            "each a value, or an object with value and perhaps key, headers, partition, timestamp"
            '; or {"gap": OFFSETS}, or {"transaction": "commit" or "abort", "records": [...]}'
            ', or {"batch": [...]} with the fields of its stored form',
            shape=NewRecord | NewGap | NewTransaction | NewBatch | bytes | None,
        ),
    ],
    partition: Annotated[int | None, About("the partition of records that name none")] = None,
    key_subject: Annotated[
        str | None, About("keys are JSON for the schema of this subject")
    ] = None,
    value_subject: Annotated[
        str | None, About("values are JSON for the schema of this subject")
    ] = None,
    raw: Annotated[
        bool, About("do not encode with the subjects TOPIC-key and TOPIC-value")
    ] = False,
) -> Fields:
    """Write records, and wait until all replicas in sync have them.

    If the registry has a subject for the topic, JSON is encoded with it, and other keys or values
    without a schema id are refused.

    Returns `warnings` if that creates a topic whose name is close to that of another.
    """
    subjects = {"key_subject": key_subject, "value_subject": value_subject}
    defaults = {name: each for name, each in subjects.items() if each is not None}
    context = SchemaContext(topic, hub.registry is not None, defaults, is_raw=raw)
    if hub.registry is not None and not raw:
        found = await hub.registry.subjects()
        parts = PARTS if found is None else subject_parts(found, topic)
        context = context._replace(subject_parts=parts)
    given = _parse_entries(records, partition, context)
    if part := next((part for each in records_of(given) for part in each.unencoded), None):
        registry = _registry(hub, f"{part.where} names a schema.")
        given = with_records(given, await registry.encode(records_of(given)))
    async with hub.client() as cluster:
        await _check_served(hub, cluster, topic, {*named_partitions(given)}, is_write=True)
        similar = None
        if not await cluster.has_topic(topic):
            await cluster.refresh(None)
            similar = similar_name(topic, cluster.topics)
            await _check_new_partitions(cluster, topic, given)
        await write_entries(hub, cluster, topic, given)
    if similar is None:
        return {}
    return warning([f"produce has created the topic {topic!r}. Did you mean {similar!r}?"])


async def read(
    hub: Hub,
    topic: Topic,
    partition: OnlyPartition = None,
    uncommitted: Annotated[bool, About("include open and aborted transactions")] = False,
    decode: Annotated[bool, About("also decode keys and values that have a schema id")] = False,
) -> Fields:
    """Read a whole topic as `records`, ordered by partition and offset."""
    isolation = Isolation.READ_UNCOMMITTED if uncommitted else Isolation.READ_COMMITTED
    registry = _registry(hub, "decode needs schemas.") if decode else None
    async with hub.client() as cluster:
        found = await read_topic(hub, cluster, topic, partition, isolation)
    if registry is None:
        with PROCESS.postponing_collections():
            return {"records": list(map(record_fields, found))}
    return {"records": await _decoded(registry, found)}


async def read_topic(
    hub: Hub,
    cluster: Cluster,
    topic: str,
    partition: int | None = None,
    isolation: Isolation = Isolation.READ_COMMITTED,
) -> list[ConsumedRecord]:
    """Return a topic's records, ordered by partition and offset.

    Raises ControlError if they exceed READ_BYTES_MAX.
    """
    found: list[ConsumedRecord] = []
    size = 0
    partitions = await partitions_of(cluster, topic, partition)
    await _check_served(hub, cluster, topic, {partition}, is_write=False)
    if isolation is Isolation.READ_COMMITTED:
        await _wait_for_markers(hub, topic, partition)
    starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END), isolation)
    for where in partitions:
        reader = Reader(cluster, {where: starts[where]}, isolation, reset_to=BEGINNING)
        while (position := reader.positions[where]) < ends[where]:
            for batch in await reader.read(0):
                found += batch
                size += sum(RECORD_BYTES + len(r.key or b"") + len(r.value or b"") for r in batch)
                if size > READ_BYTES_MAX:
                    raise ControlError(f"Topic {topic!r} is too large to return. Consume it.")
            if reader.positions[where] == position:
                break  # compaction has removed the last batches
    return found


@PROCESS.postponing_collections()
def _parse_entries(
    listed: list[object], partition: int | None, context: SchemaContext
) -> list[Entry]:
    given: list[Entry] = []
    notes = Notes()
    objects = [{"value": each} if isinstance(each, (str, bytes)) else each for each in listed]
    for run in plain_runs(objects, context):
        if isinstance(run, int):
            given.append(parse_entry(listed[run], f"Record {run + 1}", partition, context, notes))
        else:
            given += run if partition is None else (placed(each, partition) for each in run)
    return given


def _registry(hub: Hub, reason: str) -> Registry:
    if hub.registry is None:
        raise InvalidArgument(f"{reason} {NEEDS_REGISTRY}")
    return hub.registry


async def _decoded(registry: Registry, records: list[ConsumedRecord]) -> list[Fields]:
    """Return the fields of records, with their decoded keys and values."""
    contents = [(getattr(r, part), r.schema_header(part)) for r in records for part in PARTS]
    outcomes = iter(await registry.decode_all(contents))
    # Other languages cannot parse an infinite number, or a whole one beyond 64 bits.
    parser = json.JSONDecoder(parse_float=_real, parse_int=_whole, parse_constant=str)

    def described(record: ConsumedRecord) -> Fields:
        fields, errors = record_fields(record), []
        for part in PARTS:
            if isinstance(outcome := next(outcomes), str):
                fields[f"decoded_{part}"] = parser.decode(outcome)
            elif outcome is not None:
                errors.append(f"The {part}: {outcome}")
        return fields | {"decode_error": " ".join(errors)} if errors else fields

    return await trio.to_thread.run_sync(lambda: list(map(described, records)))


def _whole(text: str) -> int | str:
    return number if -(2**63) <= (number := int(text)) < 2**63 else text


def _real(text: str) -> float | str:
    return number if math.isfinite(number := float(text)) else text


async def partitions_of(cluster: Cluster, topic: str, only: int | None) -> list[TopicPartition]:
    """Return all partitions of a topic, or just partition number `only`.

    Raises InvalidArgument or ClientError if the partition or the topic does not exist.
    """
    count = len((await cluster.topic(topic, needs_leaders=False)).partitions)
    check_partition(topic, only, count)
    return [(topic, index) for index in range(count) if only in (None, index)]


async def why_undecided(cluster: Cluster, partitions: Iterable[TopicPartition]) -> str | None:
    """Return a reason to wait if an ended transaction still lacks its markers, or else None.

    Until the markers are written, read_committed consumers may not see all records of `partitions`.
    """
    wanted = dict.fromkeys(partitions, END)
    stable = await offsets_for(cluster, wanted, Isolation.READ_COMMITTED)
    if stable != await offsets_for(cluster, wanted):
        for each in await list_transactions(cluster, states=["PrepareCommit", "PrepareAbort"]):
            return f"the markers of transaction {each.transactional_id} are not written yet"
    return None


async def _wait_for_markers(hub: Hub, topic: str, partition: int | None) -> None:
    """Wait a limited time for the markers of ended transactions, which a fault may block."""
    with suppress(WaitTimeout):
        # A separate client, because a timeout interrupts a request.
        async with hub.client() as cluster:
            partitions = await partitions_of(cluster, topic, partition)
            await wait_until(lambda: why_undecided(cluster, partitions), MARKERS_WAIT_S)


async def _check_new_partitions(cluster: Cluster, topic: str, records: Sequence[Entry]) -> None:
    """Raise InvalidArgument, before a topic is created, if it would lack a record's partition."""
    if highest := max((each or 0 for each in named_partitions(records)), default=0):
        try:
            planned = await create_topic(cluster, topic, None, None, {}, validate_only=True)
        except BrokerError as error:
            # A client may have just created it.
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
        else:
            check_partition(topic, highest, planned.partitions)


async def _check_served(
    hub: Hub, cluster: Cluster, topic: str, wanted: set[int | None], *, is_write: bool
) -> None:
    """Raise ControlError if a partition needs an election, but the quorum has no majority.

    If `wanted` contains None, all partitions of the topic are checked.
    """
    sentence = await hub.lost_majority()
    if sentence is None:
        return
    running = [node.id for node in await hub.running()]
    if not await cluster.has_topic(topic) or any(
        each.leader not in running or (is_write and not {*each.isr} <= {*running})
        for each in cluster.topics[topic].partitions
        if wanted & {None, each.index}
    ):
        raise ControlError(sentence)

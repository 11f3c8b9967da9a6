"""Writes the records that a share group gives up on to its dead letter queue (KIP-1191)."""

import logging
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.broker.coordinators.runtime.peers import until_replaced
from kbroker.broker.errors import refusal
from kbroker.controller.image.parts import NO_LEADER
from kbroker.storage.errors import StorageError
from kbroker.storage.record import any_format
from kbroker.storage.record.batch import HEADER
from kbroker.storage.record.builder import NewRecord, build_batch, record_size
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_topics import CreatableTopic, CreatableTopicConfig
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from kbroker.broker.coordinators.share.records import ShareKey
    from kbroker.broker.partitions.partition import Partition

    from .context import ShareContext
    from .settings import Settings, SettingsCache
    from .window import DeadLetters

    Contents = dict[int, tuple[bytes | None, bytes | None]]  # key and value by offset

BACKOFFS_S: Final = (1, 2, 4, 8)  # between five attempts
RECORDS_A_BATCH_MAX: Final = 500
READ_BYTES: Final = 256 * 1024
QUEUE_CONFIG: Final = {
    "errors.deadletterqueue.group.enable": "true",
    "message.timestamp.type": "CreateTime",
}

log = logging.getLogger("kbroker.share")


class Source(NamedTuple):
    """The share partition whose records a group has given up on."""

    key: ShareKey
    replica: Partition
    all_settings: SettingsCache

    @property
    def settings(self) -> Settings:
        """The group's settings, which may change between two attempts."""
        return self.all_settings.of(self.key.group_id)


async def send_dead_letters(
    context: ShareContext, source: Source, ranges: list[DeadLetters]
) -> tuple[list[DeadLetters], RequestError | None]:
    """Write one record for each offset, from the lowest. Return what is left, and why.

    Nothing is left once the group has no queue any more.
    """
    unsent = sorted(ranges, reverse=True)
    while unsent and (name := source.settings.dead_letter_topic):
        try:
            unsent = await _send_to_leader(context, source, name, unsent)
        except RequestError as error:
            if source.settings.dead_letter_topic == name:
                return unsent, error
        await trio.lowlevel.checkpoint()
    return [], None


async def _send_to_leader(
    context: ShareContext, source: Source, name: str, unsent: list[DeadLetters]
) -> list[DeadLetters]:
    """Write one batch and return what is left. Raises RequestError if all attempts fail.

    Returns at once, with nothing sent, when the queue's leader is replaced.
    """
    index = source.key.partition
    backoffs_s = iter(BACKOFFS_S)
    while source.settings.dead_letter_topic == name:
        leader = _queue_leader(context, name, index)
        try:
            await _ensure_queue(context, name)
            leader = _queue_leader(context, name, index)
            records, rest = _next_records(
                context, source, unsent, context.configs.topic(name).max_message_bytes
            )
            with _while_leading(context, name, index, leader):
                await _produce(context, name, index, bytearray(build_batch(records)))
                return rest
        except (RequestError, StorageError) as failure:
            error = refusal(failure, f"the dead letter queue {name}")
            if _queue_leader(context, name, index) == leader:
                if not error.code.retriable or (backoff_s := next(backoffs_s, None)) is None:
                    raise error from None
                with _while_leading(context, name, index, leader):
                    await trio.sleep(backoff_s)
        if _queue_leader(context, name, index) != leader:
            break
    return unsent


def _queue_leader(context: ShareContext, name: str, source_index: int) -> int:
    topic = context.image.topics.get(name)
    if topic is None:
        return NO_LEADER
    return topic.partitions[source_index % len(topic.partitions)].leader


def _while_leading(
    context: ShareContext, name: str, source_index: int, leader: int
) -> AbstractContextManager[object]:
    return until_replaced(
        context.peers, lambda: _queue_leader(context, name, source_index) != leader
    )


async def _ensure_queue(context: ShareContext, name: str) -> None:
    """Create the topic if that is allowed. Raises RequestError if it may not serve as a queue."""
    prefix = context.config.errors_deadletterqueue_topic_name_prefix
    if name.startswith("__") or not name.startswith(prefix):
        problem = f"must begin with {prefix!r} and not with '__'"
    elif name in context.image.topics:
        if context.configs.topic(name).errors_deadletterqueue_group_enable:
            return
        problem = "does not have errors.deadletterqueue.group.enable=true"
    elif context.config.errors_deadletterqueue_auto_create_topics_enable:
        configs = [CreatableTopicConfig(name=key, value=text) for key, text in QUEUE_CONFIG.items()]
        await context.create_topic(
            CreatableTopic(name=name, num_partitions=-1, replication_factor=-1, configs=configs)
        )
        return
    else:
        problem = "does not exist"
    raise RequestError(ErrorCode.INVALID_CONFIG, f"topic {name!r} {problem}")


def _next_records(
    context: ShareContext, source: Source, unsent: list[DeadLetters], bytes_max: int
) -> tuple[list[NewRecord], list[DeadLetters]]:
    """Return the records of one batch, and what is then left of `unsent`, which descends."""
    rest = list(unsent)
    now_ms = context.clock.wall_ms()
    contents, last = _contents(source, rest[-1].first, rest[0].last)
    records: list[NewRecord] = []
    size = HEADER
    while rest and rest[-1].first <= last and len(records) < RECORDS_A_BATCH_MAX:
        letters = rest[-1]
        key, value = contents.get(letters.first, (None, None))
        headers = _headers(source, letters)
        size += record_size(len(records), 0, key, value, headers)
        if size > bytes_max:
            if records:
                break
            key = value = None  # the headers still tell where the original is
        records.append(NewRecord(now_ms, key, value, headers))
        rest.pop()
        if letters.first < letters.last:
            rest.append(letters._replace(first=letters.first + 1))
    return records, rest


def _contents(source: Source, first: int, last: int) -> tuple[Contents, int]:
    """Read some originals from `first` on. Return them and the last offset that was looked for.

    Raises StorageError if the log is unreadable. A batch that cannot be decoded, which may be why
    its records were rejected, has nothing to copy.
    """
    contents: Contents = {}
    if not source.settings.copies_dead_letters:
        return contents, last
    size = 0
    bytes_max = source.replica.log.config.max_decompressed_batch_bytes
    for batch in source.replica.log.batches(first):
        header = any_format.header_of(batch)
        try:
            if not header.is_control:
                for offset, key, value in any_format.key_values(batch, header, bytes_max):
                    if offset >= source.replica.log_start_offset:  # deleted ones stay deleted
                        contents[offset] = key, value
                    size += len(key or b"") + len(value or b"")
        except StorageError as error:
            log.warning("%s: dead letters lack their originals: %s", source.replica, error)
        size += HEADER
        if header.last_offset >= last or size >= READ_BYTES:
            return contents, header.last_offset
    return contents, last


def _headers(source: Source, letters: DeadLetters) -> list[tuple[str, bytes | None]]:
    cause = "rejected by client" if letters.is_rejected else "delivery count exceeded the threshold"
    fields = {
        "topic": source.replica.topic,
        "partition": source.key.partition,
        "offset": letters.first,
        "group": source.key.group_id,
        "delivery.count": letters.deliveries,
        "message": f"Offset {cause}.",
    }
    return [
        (f"__dlq.errors.{name}", str(value).encode(errors="replace"))
        for name, value in fields.items()
    ]


async def _produce(context: ShareContext, name: str, source_index: int, batch: bytearray) -> None:
    """Append a batch with acks=all. Raises RequestError or StorageError."""
    topic = context.image.topics.get(name)
    if topic is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    index = source_index % len(topic.partitions)
    leader = topic.partitions[index].leader
    timeout_ms = context.config.request_timeout_ms
    if leader == context.config.node_id:
        replica = context.table.leader(name, index)
        replica.check_min_isr()
        written = replica.append_local(batch, context.clock.wall_ms())
        code = await written.result(trio.current_time() + timeout_ms / 1000)
    else:
        part = PartitionProduceData(index=index, records=bytes(batch))
        topics = [TopicProduceData(name=name, topic_id=topic.topic_id, partition_data=[part])]
        response = await context.peers.ask(
            leader, ProduceRequest(acks=-1, timeout_ms=timeout_ms, topic_data=topics)
        )
        code = ErrorCode(response.responses[0].partition_responses[0].error_code)
    if code:
        raise RequestError(code)

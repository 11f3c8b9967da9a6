"""Adapts a Fetch response to old consumers, as Kafka 3 does.

Before v10, a topic with compression.type=zstd is refused. Records are converted to format 0 for
v0-1, and to format 1 for v2-3. Before v3, a batch that exceeds the partition's limit is not sent.

A converted response is built in memory, so it ends with the batch that reaches
CONVERTED_BYTES_MAX or CONVERTED_ENTRIES_MAX. Only `Services.conversions` are built at a time.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.errors import code_of
from kbroker.broker.requests.fetch_reader import CONVERTED_BYTES_MAX, UNCONVERTED_FETCH_VERSION
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import (
    CorruptBatch,
    OffsetOutOfRange,
    StorageError,
    UnsupportedCompression,
)
from kbroker.storage.record.any_format import read_header
from kbroker.storage.record.batch import HEADER, LOG_OVERHEAD
from kbroker.storage.record.down_conversion import filler, to_old_format
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.fetch import FetchResponse

if TYPE_CHECKING:
    from collections.abc import Awaitable, Coroutine

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.record.down_conversion import Converted
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.fetch import FetchRequest, PartitionData

    Waiting = Coroutine[object, object, FetchResponse]

FORMAT_1_VERSION: Final = 2
WHOLE_FIRST_BATCH_VERSION: Final = 3  # KIP-74
# Well compressed records take long to convert, although the response stays small.
CONVERTED_ENTRIES_MAX: Final = 128 * 1024  # records, or `entries_in` their bytes
_WITH_NULL_RECORDS: Final = (ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, ErrorCode.UNSUPPORTED_VERSION)


@dataclass(slots=True)
class _Part:
    """One partition's stored records, and the leadership in which they were found."""

    answer: PartitionData
    partition: Partition
    leadership: object
    fetch_offset: int
    stored: FileRange


@dataclass(slots=True)
class _Budget:
    """The bytes and the work that are left for one response."""

    size_bytes: int
    entries: int

    def is_spent(self) -> bool:
        return self.size_bytes <= 0 or self.entries <= 0

    def paying(self, steps: Steps[Converted]) -> Steps[Converted]:
        """Pass on the steps, and deduct their entries."""
        try:
            while True:
                entries = next(steps)
                self.entries -= entries or 1
                yield entries
        except StopIteration as end:
            converted: Converted = end.value
            return converted


def adapt(
    result: FetchResponse | Awaitable[FetchResponse], request: FetchRequest, ctx: RequestContext
) -> FetchResponse | Waiting:
    """Adapt the result of the Fetch handler."""
    if not isinstance(result, FetchResponse):
        return _adapt_later(result, request, ctx)
    parts = _parts_to_convert(result, request, ctx)
    return _convert(result, parts, ctx) if parts else result


async def _adapt_later(
    waiting: Awaitable[FetchResponse], request: FetchRequest, ctx: RequestContext
) -> FetchResponse:
    result = adapt(await waiting, request, ctx)
    return result if isinstance(result, FetchResponse) else await result


def _parts_to_convert(
    response: FetchResponse, request: FetchRequest, ctx: RequestContext
) -> list[_Part]:
    """Refuse the partitions that the consumer cannot read, and return those to convert."""
    asked = {
        (topic.topic, each.partition): each for topic in request.topics for each in topic.partitions
    }
    parts = []
    for topic in response.responses:
        for answer in topic.partitions:
            partition = ctx.services.partitions.get(topic.topic, answer.partition_index)
            if partition is None or answer.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                continue
            config, stored = partition.log.config, answer.records
            if config.compression_type == "zstd":
                _fail(answer, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)
            elif ctx.api_version >= UNCONVERTED_FETCH_VERSION:
                continue
            elif not config.message_downconversion_enable and request.replica_id < 0:
                _fail(answer, ErrorCode.UNSUPPORTED_VERSION)
            elif isinstance(stored, FileRange):
                answer.records = b""
                want = asked[topic.topic, answer.partition_index]
                fits = len(stored) <= want.partition_max_bytes
                if fits or ctx.api_version >= WHOLE_FIRST_BATCH_VERSION:
                    leadership = partition.leadership
                    parts.append(_Part(answer, partition, leadership, want.fetch_offset, stored))
    return parts


async def _convert(
    response: FetchResponse, parts: list[_Part], ctx: RequestContext
) -> FetchResponse:
    magic = 0 if ctx.api_version < FORMAT_1_VERSION else 1
    # Old consumers always list their partitions in the same order, and none may starve.
    ctx.services.rng.shuffle(parts)
    budget = _Budget(CONVERTED_BYTES_MAX, CONVERTED_ENTRIES_MAX)
    async with ctx.services.conversions:
        for part in parts:
            if budget.is_spent():
                break
            try:
                part.answer.records = messages = await _messages(part, magic, budget)
                budget.size_bytes -= len(messages)
            except RequestError as error:
                _fail(part.answer, _for_old_consumers(error.code))
            except StorageError as error:
                if not isinstance(error, UnsupportedCompression | OffsetOutOfRange):
                    part.partition.note_unreadable(error)
                _fail(part.answer, _for_old_consumers(code_of(error)))
    if ctx.usage is not None:
        ctx.usage.correct_fetched(response)
    return response


async def _messages(part: _Part, magic: int, budget: _Budget) -> bytes:
    """Convert a partition's records within the budget. Raises RequestError or StorageError.

    If the fetched batches are only transaction markers or empty, this goes on to the next that has
    records. An old consumer cannot skip them itself.
    """
    log, end_offset = part.partition.log, part.answer.high_watermark
    stored: FileRange | None = part.stored
    offset = part.fetch_offset
    turns = Turns()
    while stored is not None:
        try:
            content = memoryview(await _read(stored, budget.size_bytes))
            limit = log.config.max_decompressed_batch_bytes
            steps = to_old_format(content, magic, offset, limit, budget.is_spent)
            await turns.pause()
            converted = await turns.run(budget.paying(steps))
        except StorageError:
            _check_leadership(part)  # a truncation explains any damage
            raise
        _check_leadership(part)
        if converted.messages:
            return converted.messages
        if converted.end_offset is None or converted.end_offset <= offset:
            raise CorruptBatch(f"the batch at offset {offset} is incomplete")
        offset = converted.end_offset
        stored = log.read(offset, len(part.stored), end_offset=end_offset).records
    return filler(LOG_OVERHEAD)


async def _read(stored: FileRange, bytes_max: int) -> bytes | bytearray:
    """Read up to `bytes_max`, but at least the first batch."""
    if len(stored) > bytes_max:
        head = await _content(FileRange(stored.file, stored.position, min(HEADER, len(stored))))
        size = max(bytes_max, read_header(bytes(head)).size_bytes)
        stored = FileRange(stored.file, stored.position, min(size, len(stored)))
    return await _content(stored)


async def _content(stored: FileRange) -> bytes | bytearray:
    content = stored.read_resident()
    return await trio.to_thread.run_sync(stored.read) if content is None else content


def _check_leadership(part: _Part) -> None:
    """Raise RequestError if the log may have been truncated since the records were found."""
    part.partition.check_leader(-1)
    if part.partition.leadership is not part.leadership:
        raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)


def _for_old_consumers(code: ErrorCode) -> ErrorCode:
    """Replace the errors that came with Kafka 0.11 or later."""
    return {
        ErrorCode.KAFKA_STORAGE_ERROR: ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.INVALID_RECORD: ErrorCode.CORRUPT_MESSAGE,
    }.get(code, code)


def _fail(answer: PartitionData, code: ErrorCode) -> None:
    answer.error_code = code
    answer.high_watermark = answer.last_stable_offset = answer.log_start_offset = -1
    answer.aborted_transactions = []
    answer.records = None if code in _WITH_NULL_RECORDS else b""

"""DeleteRecords (key 21), v0-2 (KIP-107): deletes the records of partitions below an offset.

The log start offset moves at once, and the next retention pass frees the disk space. The response
waits until the logs of all live replicas start there, and, unlike Kafka's, until each has written
that to its disk. Source: DelayedDeleteRecords.

v1 no change in content - v2 flexible
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.errors import refusal
from kbroker.broker.partitions.deletion import delete_records
from kbroker.controller.topic_names import INTERNAL_TOPICS
from kbroker.storage.errors import DiskError
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.delete_records import (
    DeleteRecordsPartitionResult,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)

if TYPE_CHECKING:
    from kbroker.broker.log_dirs.store import LogStore
    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.log_dir.log_dir import LogDir
    from kbroker.wire.messages.delete_records import DeleteRecordsRequest

    # The path is that of the log directory. A later move checkpoints the new start itself.
    Waiting = list[tuple[Partition, str, CommitFuture, DeleteRecordsPartitionResult]]

UNKNOWN_LOW_WATERMARK: Final = -1


async def handle(request: DeleteRecordsRequest, ctx: RequestContext) -> DeleteRecordsResponse:
    """Return one result per partition. If a partition is listed twice, the last entry wins."""
    waiting: Waiting = []
    wanted: dict[str, dict[int, int]] = {}
    for topic in request.topics:
        for each in topic.partitions:
            wanted.setdefault(topic.name, {})[each.partition_index] = each.offset
    turns = Turns()
    response = DeleteRecordsResponse()
    for name, offsets in wanted.items():
        result = DeleteRecordsTopicResult(name=name)
        response.topics.append(result)
        for index, offset in offsets.items():
            result.partitions.append(_answer(name, index, offset, waiting, ctx))
            await turns.step()
    if waiting:
        await _wait(waiting, request.timeout_ms, ctx.services.log_store)
    return response


def refuse(
    request: DeleteRecordsRequest, version: int, code: ErrorCode, message: str | None
) -> DeleteRecordsResponse:
    return DeleteRecordsResponse(
        topics=[
            DeleteRecordsTopicResult(
                name=topic.name,
                partitions=[
                    DeleteRecordsPartitionResult(
                        partition_index=p.partition_index,
                        low_watermark=UNKNOWN_LOW_WATERMARK,
                        error_code=code,
                    )
                    for p in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def _answer(
    topic: str, index: int, offset: int, waiting: Waiting, ctx: RequestContext
) -> DeleteRecordsPartitionResult:
    """Delete one partition's records, and add it to `waiting` unless that fails."""
    answer = DeleteRecordsPartitionResult(partition_index=index)
    try:
        partition = _partition(topic, index, ctx)
        wait = delete_records(partition, offset)
        answer.low_watermark = wait.watermark
        waiting.append((partition, partition.log.directory.log_dir, wait, answer))
    except Exception as error:
        _fail(answer, refusal(error, f"DeleteRecords of {topic}-{index}").code)
    return answer


def _partition(topic: str, index: int, ctx: RequestContext) -> Partition:
    """Return the partition. Raises RequestError if it is unknown, internal or not led here."""
    known = ctx.services.image.topics.get(topic)
    if known is None or index not in known.partitions:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    if topic in INTERNAL_TOPICS:
        raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION)
    return ctx.services.partitions.leader(topic, index)


async def _checkpoint(store: LogStore, directory: LogDir) -> bool:
    """Write a directory's new log start offsets. Return False if its disk fails or is full."""
    try:
        await store.write_offset_checkpoints(directory)
    except DiskError as error:
        store.report_trouble("the log start offsets cannot be written", error)
        store.report_failure(error.log_dir)
        return False
    return True


async def _wait(waiting: Waiting, timeout_ms: int, store: LogStore) -> None:
    """Wait for the disk and the replicas, and fill in each partition's low watermark or error."""
    deadline_s = trio.current_time() + max(0, timeout_ms) / 1000
    paths = {path for _, path, _, _ in waiting}
    changed = [each for each in store.directories if each.path in paths]
    unsaved = [each.path for each in changed if not await _checkpoint(store, each)]
    for partition, path, wait, answer in waiting:
        if partition.offline or path in unsaved:
            _fail(answer, ErrorCode.KAFKA_STORAGE_ERROR)
            continue
        code = await wait.result(deadline_s)
        if code is ErrorCode.NONE:
            answer.low_watermark = wait.watermark
        elif code is ErrorCode.REQUEST_TIMED_OUT:
            answer.error_code = code
        else:
            _fail(answer, code)


def _fail(answer: DeleteRecordsPartitionResult, code: ErrorCode) -> None:
    answer.low_watermark = UNKNOWN_LOW_WATERMARK
    answer.error_code = code

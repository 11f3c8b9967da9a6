"""AlterReplicaLogDirs (key 34), v0-2 (KIP-113): moves replicas between log directories.

The response is sent once the move has begun on this broker. DescribeLogDirs shows its progress: it
reports the copy as a future replica until the copy replaces the log. A partition that does not
exist yet gets an error, and will be created in that directory.

v2 flexible
"""

import logging
from typing import TYPE_CHECKING, Final

from kbroker.broker.errors import refusal
from kbroker.broker.log_dirs.store import OfflineLogDir, UnknownLogDir
from kbroker.storage.errors import StorageError
from kbroker.turns.driver import ORDINARY_LOGS, Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_replica_log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopicResult,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext, Services

# A copy's directory is named topic-partition.<32 digits>-future, which must fit in a file name.
NAME_BYTES_MAX: Final = 255
FUTURE_SUFFIX_BYTES: Final = len(".") + 32 + len("-future")

log = logging.getLogger("kbroker.moves")


async def handle(
    request: AlterReplicaLogDirsRequest, ctx: RequestContext
) -> AlterReplicaLogDirsResponse:
    # If a partition is listed twice, Kafka uses the last entry.
    wanted = {
        (topic.name, index): directory.path
        for directory in request.dirs
        for topic in directory.topics
        for index in topic.partitions
    }
    results: dict[str, AlterReplicaLogDirTopicResult] = {}
    turns = Turns(ORDINARY_LOGS)
    for (topic_name, index), path in wanted.items():
        await turns.step()
        error = ErrorCode.NONE
        try:
            _alter(topic_name, index, path, ctx.services)
        except Exception as failure:
            refused = refusal(failure, f"AlterReplicaLogDirs of {topic_name}-{index}")
            error = refused.code
            log.info("cannot move %s-%d to %s: %s", topic_name, index, path, refused)
        result = results.setdefault(
            topic_name, AlterReplicaLogDirTopicResult(topic_name=topic_name)
        )
        result.partitions.append(
            AlterReplicaLogDirPartitionResult(partition_index=index, error_code=error)
        )
    await ctx.turns.step(len(wanted))  # a large response is encoded in turns
    return AlterReplicaLogDirsResponse(results=list(results.values()))


def refuse(
    request: AlterReplicaLogDirsRequest, version: int, code: ErrorCode, message: str | None
) -> AlterReplicaLogDirsResponse:
    return AlterReplicaLogDirsResponse(
        results=[
            AlterReplicaLogDirTopicResult(
                topic_name=topic.name,
                partitions=[
                    AlterReplicaLogDirPartitionResult(partition_index=index, error_code=code)
                    for index in topic.partitions
                ],
            )
            for directory in request.dirs
            for topic in directory.topics
        ]
    )


def _alter(topic: str, index: int, path: str, services: Services) -> None:
    """Start moving one replica. Raises RequestError if a check fails, in Kafka's order."""
    store, moves = services.log_store, services.moves
    if len(f"{topic}-{index}") + FUTURE_SUFFIX_BYTES > NAME_BYTES_MAX:
        raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION, "The topic name is too long.")
    try:
        directory = store.directory(path)
    except UnknownLogDir as error:
        raise RequestError(ErrorCode.LOG_DIR_NOT_FOUND, str(error)) from error
    except OfflineLogDir as error:
        raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
    if store.is_cordoned(directory):
        raise RequestError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"{path} is cordoned")
    partition = services.partitions.get(topic, index)
    if partition is None:
        store.prefer(topic, index, directory)
        code = services.partitions.why_missing(topic, index)
        if code is ErrorCode.NOT_LEADER_OR_FOLLOWER:
            code = ErrorCode.REPLICA_NOT_AVAILABLE
        raise RequestError(code)
    if partition.offline:
        raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR, f"{topic}-{index} is offline")
    move = moves.get(partition)
    if move is not None and move.directory is directory:
        return
    moves.cancel(partition)
    if store.directory_of(partition.log) is directory:
        return
    if store.offline_paths:
        # An offline directory may already hold a copy, and there must not be two.
        raise RequestError(
            ErrorCode.KAFKA_STORAGE_ERROR, f"{' and '.join(store.offline_paths)} is offline"
        )
    try:
        moves.begin(partition, directory)
    except StorageError as error:
        store.report_failure(directory.path)
        raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error

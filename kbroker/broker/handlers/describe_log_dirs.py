"""DescribeLogDirs (key 35), v0-5: this broker's log directories, replicas and disk space.

v2 flexible - v3 top-level error code - v4 total and usable bytes (KIP-827) - v5 cordoned (KIP-1066)
"""

import os
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.errors import refusal
from kbroker.controller.features import CORDONED_DIRECTORIES_SINCE
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.turns.steps import converted
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_log_dirs import (
    DescribeLogDirsPartition,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
    DescribeLogDirsTopic,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_dir.log_dir import LogDir
    from kbroker.turns.steps import Steps

UNKNOWN_LAG: Final = -1


async def handle(request: DescribeLogDirsRequest, ctx: RequestContext) -> DescribeLogDirsResponse:
    """Describe the requested partitions that this broker has, or all if the list is null."""
    wanted = None
    if request.topics is not None:
        # A dict, so that a partition requested twice is reported once.
        wanted = {(each.topic, index): None for each in request.topics for index in each.partitions}
    services = ctx.services
    # Read this before any await, so that a directory that fails meanwhile is reported only once.
    offline_paths = services.log_store.offline_paths
    results = [await _describe(each, wanted, ctx) for each in services.log_store.directories]
    results += [
        DescribeLogDirsResult(error_code=ErrorCode.KAFKA_STORAGE_ERROR, log_dir=path)
        for path in offline_paths
    ]
    return DescribeLogDirsResponse(results=results)


async def _describe(
    directory: LogDir, wanted: Collection[tuple[str, int]] | None, ctx: RequestContext
) -> DescribeLogDirsResult:
    path, services = _path(directory), ctx.services
    try:
        total_bytes, usable_bytes = await trio.to_thread.run_sync(directory.space)
        has_cordoning = services.image.metadata_version >= CORDONED_DIRECTORIES_SINCE
        return DescribeLogDirsResult(
            log_dir=path,
            topics=await ctx.turns.run(_topics(directory, wanted, services)),
            total_bytes=total_bytes,
            usable_bytes=usable_bytes,
            is_cordoned=has_cordoning and services.log_store.is_cordoned(directory),
        )
    except Exception as error:
        return DescribeLogDirsResult(
            error_code=refusal(error, f"DescribeLogDirs of {path}").code, log_dir=path
        )


# No fault injection: it only names the directory in the response.
def _path(directory: LogDir) -> str:
    return os.path.abspath(directory.path)


def _topics(
    directory: LogDir, wanted: Collection[tuple[str, int]] | None, services: Services
) -> Steps[list[DescribeLogDirsTopic]]:
    topics: dict[str, DescribeLogDirsTopic] = {}

    def add(logs: Mapping[tuple[str, int], Log], is_future: bool, key: tuple[str, int]) -> None:
        name, index = key
        log = logs.get(key)
        if log is None or log.is_offline or name == CLUSTER_METADATA:
            return
        topic = topics.get(name)
        if topic is None:
            topic = topics[name] = DescribeLogDirsTopic(name=name)
        topic.partitions.append(
            DescribeLogDirsPartition(
                partition_index=index,
                partition_size=log.size,
                offset_lag=_lag(log, services.partitions.get(name, index), is_future),
                is_future_key=is_future,
            )
        )

    for logs, is_future in ((directory.logs.opened, False), (directory.futures.opened, True)):
        yield from converted(logs if wanted is None else wanted, partial(add, logs, is_future))
    return list(topics.values())


def _lag(log: Log, partition: Partition | None, is_future: bool) -> int:
    """Return a future replica's lag behind the log, or a log's behind its high watermark."""
    if partition is None:
        return UNKNOWN_LAG
    if is_future:
        return partition.log_end_offset - log.log_end_offset
    return max(partition.high_watermark - log.log_end_offset, 0)

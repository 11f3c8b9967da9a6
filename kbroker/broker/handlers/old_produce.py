"""Produce v0-2, which Kafka 4.0 removed: converts record formats 0 and 1, then appends as usual.

As in Kafka 3, the version of the request does not restrict the format of its records.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.broker.requests.conversions import Conversion
from kbroker.broker.requests.results import completed
from kbroker.storage.errors import StorageError
from kbroker.storage.stepwise import RECORD_COST
from kbroker.storage.up_conversion import to_format_2
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData

from . import produce
from .produce import FORMAT_2_VERSION, NoBatch, NothingToAppend, append

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.stepwise import Steps
    from kbroker.wire.messages.produce import ProduceResponse

    from .produce import Answer

refuse = produce.refuse


def handle(request: ProduceRequest, ctx: RequestContext) -> Answer:
    if ctx.api_version >= FORMAT_2_VERSION:
        return produce.handle(request, ctx)
    # The connection reuses its buffer once this function returns, so the records are copied.
    copy = ProduceRequest(acks=request.acks, timeout_ms=request.timeout_ms)
    copy.topic_data = [
        TopicProduceData(name=topic.name, partition_data=list(map(_copied, topic.partition_data)))
        for topic in request.topic_data
    ]
    conversion = Conversion(_convert(copy, ctx))
    if conversion.take_turn():
        return append(copy, ctx, None)
    return _append_later(copy, ctx, conversion)


async def _append_later(
    request: ProduceRequest, ctx: RequestContext, conversion: Conversion[None]
) -> ProduceResponse | None:
    async with ctx.services.conversions:
        await conversion.finish()
    response: ProduceResponse | None = await completed(append(request, ctx, None))
    return response


def _copied(wanted: PartitionProduceData) -> PartitionProduceData:
    records = wanted.records
    if isinstance(records, memoryview):
        records = memoryview(bytearray(records))
    return PartitionProduceData(index=wanted.index, records=records)


def _convert(request: ProduceRequest, ctx: RequestContext) -> Steps[None]:
    """Replace each partition's records with one batch of format 2, or with a NoBatch."""
    now_ms = ctx.services.clock.wall_ms()
    for topic in request.topic_data:
        for wanted in topic.partition_data:
            yield RECORD_COST
            partition = ctx.services.partitions.get(topic.name, wanted.index)
            if partition is None:
                # It may exist by the time of the append. The producer retries after this error.
                wanted.records = NoBatch(RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            elif isinstance(wanted.records, memoryview):
                try:
                    batch = yield from to_format_2(wanted.records, partition.log.config, now_ms)
                except StorageError as error:
                    # Its traceback and cause would keep the decompressed records in memory.
                    error.__cause__ = error.__context__ = None
                    wanted.records = NoBatch(error.with_traceback(None))
                else:
                    wanted.records = NoBatch(NothingToAppend()) if batch is None else batch

"""WriteTxnMarkers (key 27), v0-2: a coordinator ends transactions in partitions that this broker
leads (KIP-98), or an admin ends one that was left behind (KIP-664).

v2 transaction version (KIP-890)
"""

from itertools import islice
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.runtime.marker import Marker
from kbroker.turns.driver import ORDINARY_LOGS, Turns
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.coordinators.transaction.marker_writer import Written
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.messages.write_txn_markers import WritableTxnMarker

    Writes = list[tuple[WritableTxnMarker, Written]]


async def handle(request: WriteTxnMarkersRequest, ctx: RequestContext) -> WriteTxnMarkersResponse:
    turns = Turns(ORDINARY_LOGS)
    writes: Writes = []
    for asked in request.markers:
        marker = Marker(
            asked.producer_id,
            asked.producer_epoch,
            asked.transaction_result,
            asked.coordinator_epoch,
            asked.transaction_version,
        )
        left = ((topic.name, index) for topic in asked.topics for index in topic.partition_indexes)
        while partitions := list(islice(left, ORDINARY_LOGS)):
            writes.append((asked, ctx.services.marker_writer.write(marker, partitions)))
            await turns.step(len(partitions))
    for _, written in writes:
        await written.wait()
    return _response(writes)


def refuse(
    request: WriteTxnMarkersRequest, version: int, code: ErrorCode, message: str | None
) -> WriteTxnMarkersResponse:
    return WriteTxnMarkersResponse(
        markers=[
            WritableTxnMarkerResult(
                producer_id=marker.producer_id,
                topics=[
                    WritableTxnMarkerTopicResult(
                        name=topic.name,
                        partitions=[
                            WritableTxnMarkerPartitionResult(partition_index=index, error_code=code)
                            for index in topic.partition_indexes
                        ],
                    )
                    for topic in marker.topics
                ],
            )
            for marker in request.markers
        ]
    )


def _response(writes: Writes) -> WriteTxnMarkersResponse:
    """Build the response, with one result per producer that has partitions, as in Kafka."""
    producers: dict[int, dict[str, dict[int, ErrorCode]]] = {}
    for marker, written in writes:
        for (topic, index), code in written.codes.items():
            topics = producers.setdefault(marker.producer_id, {})
            topics.setdefault(topic, {})[index] = code
    return WriteTxnMarkersResponse(
        markers=[
            WritableTxnMarkerResult(
                producer_id=producer_id,
                topics=[
                    WritableTxnMarkerTopicResult(
                        name=name,
                        partitions=[
                            WritableTxnMarkerPartitionResult(partition_index=index, error_code=code)
                            for index, code in codes.items()
                        ],
                    )
                    for name, codes in topics.items()
                ],
            )
            for producer_id, topics in producers.items()
        ]
    )

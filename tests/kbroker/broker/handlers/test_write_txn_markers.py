from typing import TYPE_CHECKING

import trio

from kbroker.broker.handlers import write_txn_markers
from kbroker.storage.log.flush import begin_flush, finish_flush
from kbroker.storage.log_config import LogConfig
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)

from .data_path import DataPath

if TYPE_CHECKING:
    from pathlib import Path


async def test_write_txn_markers_responds_with_partial_results_before_the_request_timeout(
    tmp_path: Path, autojump_clock: object, nursery
) -> None:
    """Otherwise the coordinator would resend all markers, including the committed ones."""
    path = DataPath(tmp_path)
    path.add("slow", replicas=(1, 2))
    path.add("quick")
    later = path.add("later", config=LogConfig(flush_messages=1))
    topics = [
        WritableTxnMarkerTopic(name=name, partition_indexes=[0])
        for name in ("quick", "slow", "later")
    ]
    request = WriteTxnMarkersRequest(
        markers=[
            WritableTxnMarker(producer_id=producer_id, producer_epoch=0, topics=topics)
            for producer_id in (7, 8)
        ]
    )

    async def flush():
        plan = begin_flush(later.log)
        plan.run()
        finish_flush(later.log, plan)
        later.flushed(plan.end_offset)

    nursery.start_soon(flush)
    with trio.fail_after(path.services.config.request_timeout_ms / 1000 - 1):
        answered = await write_txn_markers.handle(request, path.context(request.API_KEY, 1))
    assert {
        (marker.producer_id, topic.name): topic.partitions[0].error_code
        for marker in answered.markers
        for topic in marker.topics
    } == {
        (producer_id, name): code
        for producer_id in (7, 8)
        for name, code in (
            ("quick", ErrorCode.NONE),
            ("slow", ErrorCode.REQUEST_TIMED_OUT),
            ("later", ErrorCode.NONE),
        )
    }


async def test_a_producer_with_several_entries_gets_one_result_with_all_partitions(
    tmp_path: Path,
) -> None:
    """Apache Kafka's coordinator sends such entries after retries, and reads only one result."""
    path = DataPath(tmp_path)
    path.add("t")
    request = WriteTxnMarkersRequest(
        markers=[
            WritableTxnMarker(
                producer_id=7, topics=[WritableTxnMarkerTopic(name=name, partition_indexes=[0])]
            )
            for name in ("missing", "t")
        ]
    )
    (result,) = (await write_txn_markers.handle(request, path.context(request.API_KEY, 1))).markers
    assert {topic.name: topic.partitions[0].error_code for topic in result.topics} == {
        "missing": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        "t": ErrorCode.NONE,
    }

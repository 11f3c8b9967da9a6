from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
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


def marker(topic: str, producer_epoch: int, coordinator_epoch: int) -> WritableTxnMarker:
    return WritableTxnMarker(
        producer_id=7,
        producer_epoch=producer_epoch,
        coordinator_epoch=coordinator_epoch,
        topics=[WritableTxnMarkerTopic(name=topic, partition_indexes=[0])],
    )


async def codes_for(path: DataPath, *markers: WritableTxnMarker) -> dict[str, int]:
    request = WriteTxnMarkersRequest(markers=list(markers))
    (result,) = (await write_txn_markers.handle(request, path.context(request.API_KEY, 1))).markers
    return {topic.name: each.error_code for topic in result.topics for each in topic.partitions}


@pytest.mark.parametrize("stale", [(3, 4), (2, 5)], ids=["coordinator epoch", "producer epoch"])
@pytest.mark.parametrize("order", [1, -1], ids=["stale first", "stale last"])
@pytest.mark.parametrize(
    ("replicas", "code"), [((1,), ErrorCode.NONE), ((1, 2), ErrorCode.REQUEST_TIMED_OUT)]
)
async def test_a_stale_marker_in_the_same_request_does_not_decide_the_result(
    tmp_path: Path, autojump_clock: object, stale, order, replicas, code
) -> None:
    """If Apache Kafka's coordinator is told that it is fenced, it leaves the transaction open."""
    path = DataPath(tmp_path)
    path.add("t", replicas=replicas)
    markers = [marker("t", *stale), marker("t", 3, 5)][::order]
    assert await codes_for(path, *markers) == {"t": code}


async def test_a_producer_with_several_entries_gets_one_result_with_all_partitions(
    tmp_path: Path,
) -> None:
    """Apache Kafka's coordinator reads one result for each producer."""
    path = DataPath(tmp_path)
    path.add("t")
    assert await codes_for(path, marker("missing", 3, 5), marker("t", 3, 5)) == {
        "missing": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        "t": ErrorCode.NONE,
    }

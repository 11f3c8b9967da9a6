"""Members learn of an epoch only once its records are committed."""

from inspect import iscoroutine

import pytest

from kbroker.broker.coordinators.group.types import CONSUMER
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from tests.kbroker.broker.coordinators.group.modern_shard import CLIENT
from tests.kbroker.broker.coordinators.shards import GROUP, CoordinatorRig, config, join_request


@pytest.mark.parametrize("code", [ErrorCode.NONE, ErrorCode.COORDINATOR_NOT_AVAILABLE])
async def test_joins_of_both_protocols_wait_for_the_high_watermark(nursery, autojump_clock, code):
    rig = CoordinatorRig(config(offsets_topic_num_partitions=1))
    await nursery.start(rig.run)
    await rig.coordinator.find(GROUP)
    rig.partition_of().auto_commit = False
    request = ConsumerGroupHeartbeatRequest(
        group_id=GROUP, member_id="new", subscribed_topic_names=["t"]
    )
    responses = [
        rig.coordinator.decide_modern(
            CONSUMER,
            GROUP,
            lambda rules, now: rules.decide_heartbeat(request, CLIENT, bool, now),
            ConsumerGroupHeartbeatResponse,
        ),
        rig.coordinator.join_group(join_request(), CLIENT),
    ]
    assert all(map(iscoroutine, responses))
    if code is ErrorCode.NONE:
        rig.partition_of().commit()
    assert [(await each).error_code for each in responses] == [code, code]

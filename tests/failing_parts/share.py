"""Three share groups, and the requests that name them."""

from kbroker.wire.messages import describe_share_group_offsets as offsets
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.share_group_describe import ShareGroupDescribeRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.failing_parts.world import Parts


async def groups(world):
    names = world.new_names("g")
    await world.ask(FindCoordinatorRequest(coordinator_keys=list(names)), 4)
    for name in names:
        join = ShareGroupHeartbeatRequest(
            group_id=name, member_id="m", subscribed_topic_names=["absent"]
        )
        assert not (await world.ask(join, 1)).error_code
    return Parts(names)


def describe_request(parts):
    return ShareGroupDescribeRequest(group_ids=list(parts.names))


def offsets_request(parts):
    groups = [offsets.DescribeShareGroupOffsetsRequestGroup(group_id=each) for each in parts.names]
    return offsets.DescribeShareGroupOffsetsRequest(groups=groups)

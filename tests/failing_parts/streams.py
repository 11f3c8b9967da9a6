"""Three streams groups, and the request that names them."""

from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from tests.failing_parts import world as worlds
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request


async def groups(world):
    parts = await worlds.groups(world)
    for name in parts.names:
        assert not (await world.ask(join_request("m", group_id=str(name)), 1)).error_code
    return parts


def describe_request(parts):
    return StreamsGroupDescribeRequest(group_ids=[str(name) for name in parts.names])

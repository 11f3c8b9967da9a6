"""Three streams groups, and the request that names them."""

from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from tests.kbroker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.parts import world as worlds


async def groups(world):
    parts = await worlds.groups(world)
    for name in parts.names:
        assert not (await world.ask(join_request("m", group_id=str(name)), 1)).error_code
    return parts


def describe_request(parts):
    return StreamsGroupDescribeRequest(group_ids=[str(name) for name in parts.names])

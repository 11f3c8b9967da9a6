"""CreatePartitions over the controller."""

from kbroker.broker.handlers import create_partitions, create_topics
from kbroker.compat.kit import request_for
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)

from .admin import admin


async def test_new_partitions_are_in_the_metadata_when_the_response_is_sent() -> None:
    async with admin() as broker:
        await create_topics.handle(
            request_for.create_topic("t"),
            broker.ctx(ApiKey.CREATE_TOPICS, 7),
        )
        response = await create_partitions.handle(
            CreatePartitionsRequest(
                timeout_ms=1_000,
                topics=[
                    CreatePartitionsTopic(name="t", count=4, assignments=None),
                    CreatePartitionsTopic(name="absent", count=4, assignments=None),
                ],
            ),
            broker.ctx(ApiKey.CREATE_PARTITIONS, 3),
        )
        codes = {each.name: each.error_code for each in response.results}
        assert codes == {"t": ErrorCode.NONE, "absent": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
        assert [each.leader for each in broker.image.topics["t"].partitions.values()] == [1] * 4

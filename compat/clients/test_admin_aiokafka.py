"""aiokafka's admin client."""

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat import login
from kbroker.compat.clients.records import Position
from kbroker.compat.kit.waiting import comes_to_asyncio
from kbroker.compat.marks import Needs
from kbroker.compat.placing import endpoints

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.clients.records import StockClient

pytestmark = pytest.mark.client("aiokafka")


def run(broker: Broker, work: Callable[[Any], Awaitable[None]]) -> None:
    """Run the coroutine with an admin client."""
    from aiokafka.admin import AIOKafkaAdminClient

    async def with_client() -> None:
        admin = AIOKafkaAdminClient(**login.for_aiokafka(broker.bootstrap))
        await admin.start()
        try:
            await work(admin)
        finally:
            await admin.close()

    asyncio.run(with_client())


@pytest.mark.shows("CreateTopics", "DeleteTopics", "Metadata")
@pytest.mark.marked(Needs.DELETION)
def test_aiokafka_creates_describes_and_deletes_topics(
    broker: Broker, unique: Callable[[str], str]
) -> None:
    from aiokafka.admin import NewPartitions, NewTopic

    name = unique("topic")

    async def work(admin: Any) -> None:
        async def listed() -> bool:
            return name in await admin.list_topics()

        response = await admin.create_topics([NewTopic(name, 2, 1)])
        assert [error[:2] for error in response.topic_errors] == [(name, 0)]
        again = await admin.create_topics([NewTopic(name, 2, 1)])
        assert again.topic_errors[0][1] == 36  # TOPIC_ALREADY_EXISTS
        await comes_to_asyncio(listed, True)
        await admin.create_partitions({name: NewPartitions(4)})

        async def partitions() -> list[int]:
            return [len(topic["partitions"]) for topic in await admin.describe_topics([name])]

        await comes_to_asyncio(partitions, [4])
        response = await admin.delete_topics([name])
        assert [tuple(one) for one in response.topic_error_codes] == [(name, 0)]
        await comes_to_asyncio(listed, False)

    run(broker, work)


@pytest.mark.shows("DescribeConfigs")
def test_aiokafka_describes_topic_configs(broker: Broker, new_topic: Callable[..., str]) -> None:
    from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType

    topic = new_topic(1, retention_ms="4321")

    async def work(admin: Any) -> None:
        resource = ConfigResource(ConfigResourceType.TOPIC, topic)
        (response,) = await admin.describe_configs([resource])
        (result,) = response.resources
        values = {entry[0]: entry[1] for entry in result[4]}
        assert values["retention.ms"] == "4321"
        assert values["cleanup.policy"] == "delete"

    run(broker, work)


@pytest.mark.shows("DescribeCluster", "DescribeCluster.controller_id", "Metadata.brokers")
def test_aiokafka_describes_the_cluster(broker: Broker) -> None:
    async def work(admin: Any) -> None:
        cluster = await admin.describe_cluster()
        found = [(one["host"], one["port"]) for one in cluster["brokers"]]
        assert sorted(found) == sorted(endpoints(broker).values())

    run(broker, work)


@pytest.mark.shows("ListGroups", "DescribeGroups")
def test_aiokafka_lists_and_describes_groups(
    broker: Broker,
    clients: dict[str, StockClient],
    new_topic: Callable[..., str],
    unique: Callable[[str], str],
) -> None:
    topic, group = new_topic(), unique("group")
    clients["aiokafka"].commit(broker.bootstrap, group, topic, 0, Position(7, "m"), wait=True)

    async def work(admin: Any) -> None:
        is_listed = group in {one[0] for one in await admin.list_consumer_groups()}
        assert is_listed  # a failure must not print other people's groups
        (response,) = await admin.describe_consumer_groups([group])
        ((error, name, state, *_),) = response.groups
        assert (error, name, state) == (0, group, "Empty")
        offsets = await admin.list_consumer_group_offsets(group)
        assert [found.offset for found in offsets.values()] == [7]

    run(broker, work)

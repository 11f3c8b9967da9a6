"""Topics through the client."""

from typing import TYPE_CHECKING

import pytest

from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.admin.log_dirs import move_replicas
from kbroker.client.admin.topics import CreatedTopic, create_topic, delete_records, delete_topic
from kbroker.client.errors import BrokerError, ClientError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.codes import ConfigSource, ResourceType
from tests.sim.simulator.broker import DATA
from tests.sim.simulator.disk import reported_path

from .simulated_cluster import cluster_of

if TYPE_CHECKING:
    from trio.testing import MockClock


async def test_a_topic_is_created_described_and_deleted() -> None:
    async with cluster_of() as (cluster, _):
        created = await create_topic(cluster, "t", 3, None, {"retention.ms": "5"})
        assert created == CreatedTopic(3, 1)
        assert len((await cluster.topic("t")).partitions) == 3
        resource = Resource(ResourceType.TOPIC, "t")
        configs = (await describe_configs(cluster, [resource]))[resource]
        overrides = [c for c in configs if c.source is ConfigSource.DYNAMIC_TOPIC_CONFIG]
        assert [(c.name, c.value) for c in overrides] == [("retention.ms", "5")]
        await delete_topic(cluster, "t")
        await cluster.refresh(None)
        assert cluster.topics == {}


async def test_a_topic_created_without_counts_gets_the_brokers_defaults() -> None:
    async with cluster_of(settings={"num.partitions": "4"}) as (cluster, _):
        assert await create_topic(cluster, "t", None, None, {}) == CreatedTopic(4, 1)


@pytest.mark.parametrize(
    ("name", "partitions", "replicas", "configs", "sentence"),
    [
        ("t", 1, None, {}, "Topic 't' already exists"),
        ("a b", 1, None, {}, "Topic name is invalid: 'a b' contains"),
        ("u", 1, 5, {}, "INVALID_REPLICATION_FACTOR"),
        ("u", 1, None, {"nope": "1"}, "Unknown topic config name: nope"),
        ("u", 1, None, {"retention.ms": "x"}, "Not a number of type LONG"),
    ],
)
async def test_a_rejected_topic_creation_raises_an_error_with_the_brokers_reason(
    name: str, partitions: int, replicas: int | None, configs: dict[str, str], sentence: str
) -> None:
    async with cluster_of(TopicSpec("t")) as (cluster, _):
        with pytest.raises(BrokerError) as raised:
            await create_topic(cluster, name, partitions, replicas, configs)
        assert str(raised.value).startswith(f"Topic '{name}' could not be created: ")
        assert sentence in str(raised.value)


async def test_deleting_an_unknown_topic_raises_an_error() -> None:
    async with cluster_of() as (cluster, _):
        with pytest.raises(ClientError, match=r"There is no topic 'nope'\."):
            await delete_topic(cluster, "nope")


async def test_delete_records_succeeds_for_the_other_partitions_if_one_fails() -> None:
    async with cluster_of(TopicSpec("t", 3)) as (cluster, _):
        await cluster.topic("t")
        outcomes = await delete_records(cluster, {("t", 0): 0, ("t", 1): 7, ("t", 2): 0})
        assert outcomes.done == {("t", 0): 0, ("t", 2): 0}
        (failure,) = outcomes.failures
        assert str(failure).startswith("Partition t-1 could not be emptied: ")


@pytest.mark.parametrize("names", [("t", "nope", "nor this"), ("nope", "t", "nor this")])
async def test_a_move_between_log_directories_reports_unknown_partitions_and_moves_the_rest(
    names: tuple[str, ...], autojump_clock: MockClock
) -> None:
    async with cluster_of(TopicSpec("t")) as (cluster, _):
        partitions = [(name, 0) for name in names]
        outcomes = await move_replicas(cluster, 1, reported_path(DATA), partitions)
        assert list(outcomes.done) == [("t", 0)]
        assert [str(each).partition(" could not be moved: ")[0] for each in outcomes.failures] == [
            "Partition nope-0",
            "Partition nor this-0",
        ]

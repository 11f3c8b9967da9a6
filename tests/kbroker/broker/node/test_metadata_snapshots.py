"""A node that gets a metadata snapshot behaves as one that has replayed the log."""

import gc

import trio

from kbroker.client.admin import configs, topics
from kbroker.controller.image.acl_index import AclIndex
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.image.plain_records import KeptRecords
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.records.topic_record import TopicRecord
from tests.sim.simulator.cluster import DATA, simulate

from .replicated import CONTROLLER, TOPIC, aged, create_on, fetch, produce, records_in
from .several import start

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


def has_fetched_a_snapshot(node):
    names = node.disk.list_dir(f"{DATA}/__cluster_metadata-0")
    return f"{0:020}.log" not in names and any(each.endswith(".checkpoint") for each in names)


async def make_history(cluster, through):
    """Change the metadata until the controller has deleted the start of its log."""
    async with cluster.client(through) as client:
        for number in range(10):
            await topics.create_topic(client, f"filler{number}", 1, 1, {})
            await trio.sleep(1)


def test_a_new_broker_that_gets_a_snapshot_keeps_records_as_the_topics_config_says():
    async def story(cluster):
        await cluster.ready(1, CONTROLLER)
        await make_history(cluster, 1)
        await start(cluster, 2)
        assert has_fetched_a_snapshot(cluster.node(2))
        await create_on(cluster, [2])  # with retention.ms=-1, for records of 1970
        assert not (await produce(cluster, 2, b"old")).error_code
        await trio.sleep(35)  # retention begins 30 s after a start
        assert records_in((await fetch(cluster, 2)).records) == {0: b"old"}

    def settings(node_id):
        return {**aged(node_id), "log.retention.check.interval.ms": "1000"}

    simulate(story, nodes=CONTROLLER, settings=settings, started=[1, CONTROLLER])


def test_a_running_broker_that_gets_a_snapshot_applies_the_configs_that_it_missed():
    async def story(cluster):
        await cluster.ready(1, 2, CONTROLLER)
        await create_on(cluster, [2])
        cluster.network.cut([2], [CONTROLLER])
        await trio.sleep(15)
        async with cluster.client(1) as client:
            change = configs.Change(ConfigOperation.SET, "retention.bytes", "12345")
            resource = configs.Resource(ResourceType.TOPIC, TOPIC)
            await configs.alter_configs(client, resource, [change], validate_only=False)
        await make_history(cluster, 1)
        cluster.network.heal()
        await trio.sleep(15)
        assert has_fetched_a_snapshot(cluster.node(2))
        (replica,) = (each for each in cluster.node(2).partitions if each.topic == TOPIC)
        assert (replica.log.config.retention_ms, replica.log.config.retention_bytes) == (-1, 12345)

    simulate(story, nodes=CONTROLLER, settings=aged, started=[1, 2, CONTROLLER])


def test_only_the_image_keeps_its_containers():
    """A snapshot replaces them, so any other holder would go on with outdated metadata."""

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2])
        assert not (await produce(cluster, 1, b"a")).error_code
        await fetch(cluster, 1)
        assert foreign_holders([node.image for node in cluster.nodes]) == []

    simulate(story, nodes=CONTROLLER, settings=lambda node_id: {**aged(node_id), **AUTHORIZER})


def foreign_holders(images):
    """Return the types of the other objects that refer to a container of the images."""
    owners = images + [each.kept for each in images]
    values = (getattr(owner, name) for owner in owners for name in owner.__slots__)
    containers = tuple(x for x in values if isinstance(x, dict | set | KeptRecords | AclIndex))
    own = {id(each) for each in (*owners, owners, containers)}
    return [type(each) for each in gc.get_referrers(*containers) if id(each) not in own]


def test_new_topics_come_last_after_a_snapshot_in_any_order():
    """Subscriptions by a regular expression notice a new topic by that."""
    image, snapshot = MetadataImage(), MetadataImage()
    for each, names in ((image, "ab"), (snapshot, "cb")):
        records = [TopicRecord(name=name, topic_id=name.encode() * 16) for name in names]
        each.apply(records, 0, 1)
    image.become(snapshot)
    assert [each.name for each in image.topics_by_id.values()] == ["b", "c"]
    assert image.topics["b"] is image.topics_by_id[b"b" * 16]

"""The usual admin and start-up calls of each Python client.

    python -m tests.interop.chaos.start_up CLIENT BOOTSTRAP

It creates the topic "new", lists and describes it, reads its configs and offsets, and writes three
records. Then the group "new" reads and commits until the program is ended. It retries nothing
itself, and accepts only failed commits and evictions. `java/StartUp.java`,
`foreign/js/start_up.js` and `foreign/go/startup` do the same.
"""

import asyncio
import sys
from contextlib import suppress

NAME = "new"
VALUES = (b"a", b"b", b"c")
TIMEOUT_S = 30


def librdkafka(bootstrap: str) -> None:
    from confluent_kafka import Consumer, Producer, TopicCollection, TopicPartition
    from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, OffsetSpec

    common = {"bootstrap.servers": bootstrap, "log_level": 2}
    admin, partition = AdminClient(common), TopicPartition(NAME, 0)
    admin.create_topics([NewTopic(NAME, 1, 1)])[NAME].result()
    assert NAME in admin.list_topics(timeout=TIMEOUT_S).topics
    assert admin.list_topics(NAME, TIMEOUT_S).topics[NAME].error is None
    assert len(admin.describe_topics(TopicCollection([NAME]))[NAME].result().partitions) == 1
    [configs] = admin.describe_configs([ConfigResource("topic", NAME)]).values()
    assert "retention.ms" in configs.result()
    assert admin.list_offsets({partition: OffsetSpec.earliest()})[partition].result().offset == 0

    errors = []
    producer = Producer(common)
    for value in VALUES:
        producer.produce(NAME, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    assert errors == [None] * len(VALUES), errors

    options = {"group.id": NAME, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200}
    consumer = Consumer(common | options)
    assert consumer.committed([partition], TIMEOUT_S)[0].offset < 0
    assert consumer.get_watermark_offsets(partition, TIMEOUT_S)[1] >= len(VALUES)
    consumer.subscribe([NAME])
    while True:
        message = consumer.poll(1)
        assert message is None or message.error() is None, message.error()


def kafka_python(bootstrap: str) -> None:
    from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
    from kafka.admin import ConfigResource, ConfigResourceType, NewTopic

    admin, partition = KafkaAdminClient(bootstrap_servers=bootstrap), TopicPartition(NAME, 0)
    admin.create_topics([NewTopic(NAME, 1, 1)])
    assert NAME in admin.list_topics()
    assert len(admin.describe_topics([NAME])[0]["partitions"]) == 1
    resource = ConfigResource(ConfigResourceType.TOPIC, NAME)
    assert "retention.ms" in str(admin.describe_configs([resource], config_filter="all"))

    producer = KafkaProducer(bootstrap_servers=bootstrap)
    for sent in [producer.send(NAME, value) for value in VALUES]:
        sent.get(TIMEOUT_S)

    consumer = KafkaConsumer(
        NAME,
        bootstrap_servers=bootstrap,
        group_id=NAME,
        auto_offset_reset="earliest",
        auto_commit_interval_ms=200,
    )
    assert consumer.partitions_for_topic(NAME) == {0}
    assert consumer.beginning_offsets([partition]) == {partition: 0}
    assert consumer.committed(partition) is None
    while True:
        consumer.poll(1000)


async def aiokafka(bootstrap: str) -> None:
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
    from aiokafka.admin import AIOKafkaAdminClient, NewTopic
    from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
    from aiokafka.errors import CommitFailedError

    admin, partition = AIOKafkaAdminClient(bootstrap_servers=bootstrap), TopicPartition(NAME, 0)
    await admin.start()
    assert (await admin.create_topics([NewTopic(NAME, 1, 1)])).topic_errors[0][1] == 0
    assert NAME in await admin.list_topics()
    assert len((await admin.describe_topics([NAME]))[0]["partitions"]) == 1
    resource = ConfigResource(ConfigResourceType.TOPIC, NAME)
    assert "retention.ms" in str(await admin.describe_configs([resource]))

    async with AIOKafkaProducer(bootstrap_servers=bootstrap) as producer:
        for value in VALUES:
            await producer.send_and_wait(NAME, value)

    options = {"group_id": NAME, "auto_offset_reset": "earliest", "enable_auto_commit": False}
    async with AIOKafkaConsumer(NAME, bootstrap_servers=bootstrap, **options) as consumer:
        assert await consumer.beginning_offsets([partition]) == {partition: 0}
        assert await consumer.committed(partition) is None
        async for _ in consumer:
            with suppress(CommitFailedError):
                await consumer.commit()


if __name__ == "__main__":
    client, address = sys.argv[1:]
    if client == "aiokafka":
        asyncio.run(aiokafka(address))
    else:
        {"librdkafka": librdkafka, "kafka-python": kafka_python}[client](address)

"""A fix is spelled for the library that is in use, or else in general words."""

import asyncio

import pytest
from aiokafka import AIOKafkaProducer

from kbroker.harness.check.events import LOST, Greeted, Origin
from kbroker.harness.check.libraries import Libraries
from kbroker.wire.api_keys import ApiKey

from .story import Story

APIS = (ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.PRODUCE)


def library_of(versions=(), client_id="billing", software=""):
    libraries = Libraries()
    for api, version in zip(APIS * 2, versions, strict=False):
        libraries.identify(Origin(0, client_id, software, "a", api, version))
    return libraries.identify(Origin(0, client_id, software, "b"))


@pytest.mark.parametrize(
    ("signs", "library"),
    [
        ({"software": "apache-kafka-java 4.4.0", "client_id": "sarama"}, "java"),
        ({"software": "confluent-kafka-go 2.3.0"}, "librdkafka"),
        ({"software": "kafka-python 3.0.13"}, "kafka-python"),
        ({"software": "kgo v1.22.3"}, "franz-go"),
        ({"software": "sarama v1.61.1"}, "sarama"),
        ({"software": "other 1.0", "client_id": "kafkajs", "versions": (2, 6, 7)}, ""),
        ({"client_id": "app@host (github.com/segmentio/kafka-go)"}, "kafka-go"),
        ({"client_id": "nestjs-consumer-server"}, "kafkajs"),
        ({"client_id": "faust-0.11.3"}, "aiokafka"),
        ({"client_id": "backgound-jobs"}, ""),
        ({"versions": (2, 6, 7)}, "kafkajs"),
        ({"versions": (0, 5, 7)}, "aiokafka"),
        ({"versions": (0, 8, 8), "client_id": ""}, "kafka-go"),
        ({"versions": (2, 8, 7)}, ""),  # Java 2.3
        ({"versions": (2, 6)}, ""),
        ({"versions": (2, 6, 7, 0, 5, 7)}, ""),  # two libraries share the client id
    ],
)
def test_a_library_is_known_by_its_software_its_default_id_or_its_versions(signs, library):
    assert library_of(**signs) == library


def test_a_finding_names_the_library_that_its_versions_show():
    story = Story("risky-setting")
    story.tell(Greeted, request=(ApiKey.API_VERSIONS, 2))
    story.tell(Greeted, request=(ApiKey.METADATA, 6))
    story.write("a", 0, request=(ApiKey.PRODUCE, 7))
    (found,) = story.findings()
    assert (found.software, found.fix) == ("", "create the producer with idempotent: true.")
    assert '"app" (kafkajs)' in found.cause


def test_the_finding_for_commits_out_of_order_warns_of_lost_records():
    story = Story("commit-goes-back")
    story.commit(9)
    story.commit(5, 9)
    (found,) = story.findings()
    assert "a crash then loses them" in found.message
    assert found.fix.startswith("commit only below the oldest unfinished record")


def test_a_producer_with_fewer_acks_is_told_to_change_them_for_idempotence():
    story = Story("stored-twice")
    story.write("a", 0, LOST, acks=1, client="sarama")
    story.write("a", 1, acks=1, client="sarama")
    assert "sarama.WaitForAll, and set Producer.Idempotent = true" in story.findings()[0].fix


@pytest.mark.kafka(topics=["orders"], check=True)
def test_aiokafka_is_known_under_another_client_id(kafka):
    async def send():
        async with AIOKafkaProducer(bootstrap_servers=kafka.bootstrap, client_id="app") as producer:
            await producer.send_and_wait("orders", b"one")

    asyncio.run(send())
    (found,) = kafka.findings(clear=True)
    assert found.fix == 'pass acks="all", and pass enable_idempotence=True.'

"""Create hundreds of topics, wait for their leaders, and write to each once."""

from itertools import islice
from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import attempts
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.metadata import (
    MetadataResponse,
)
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from tests.bench.frames import batch
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.raw import RawClient

TIMEOUT_S = 120.0
POLL_S = 0.05
TOPIC_PARTITIONS = 100
TOPICS_A_REQUEST = 10
CREATE, METADATA, PRODUCE, FETCH = 5, 9, 7, 11  # versions
_RECORD_BYTES = 100
_FOR_A_WHILE = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.NOT_LEADER_OR_FOLLOWER)

Topics = dict[str, int]  # name -> partitions
NO_CONFIGS: Mapping[str, str] = {}


def create_topics(
    broker: BrokerProcess,
    topics: Topics,
    *,
    a_request: int,
    configs: Mapping[str, str] = NO_CONFIGS,
) -> None:
    """Create topics in consecutive requests of `a_request` topics each."""
    own = [CreatableTopicConfig(name=key, value=value) for key, value in configs.items()]
    left = iter(topics.items())
    with connect_unguarded(broker.host, broker.port, TIMEOUT_S) as client:
        while some := list(islice(left, a_request)):
            request = CreateTopicsRequest(
                topics=[
                    CreatableTopic(
                        name=name, num_partitions=count, replication_factor=1, configs=own
                    )
                    for name, count in some
                ],
                timeout_ms=int(TIMEOUT_S * 1000),
            )
            for result in client.ask(request, CREATE, CreateTopicsResponse).topics:
                if result.error_code:
                    code = ErrorCode(result.error_code)
                    raise ValueError(f"{result.name}: {code.name} {result.error_message}")


def add_partitions(broker: BrokerProcess, name: str, count: int) -> Topics:
    """Create `count` partitions in topics of a hundred, and wait for their leaders."""
    sizes = [TOPIC_PARTITIONS] * (count // TOPIC_PARTITIONS)
    if count % TOPIC_PARTITIONS:
        sizes.append(count % TOPIC_PARTITIONS)
    topics = {f"{name}-{number}": size for number, size in enumerate(sizes)}
    create_topics(broker, topics, a_request=TOPICS_A_REQUEST)
    await_leaders(broker, topics)
    return topics


def await_leaders(broker: BrokerProcess, topics: Topics) -> None:
    """Return when every partition has a leader."""
    waiting = dict(topics)
    with connect_unguarded(broker.host, broker.port, TIMEOUT_S) as client:
        for _ in attempts(lambda: f"{len(waiting)} topics have no leaders", interval_s=POLL_S):
            request = request_for.metadata(*waiting, allow_auto_topic_creation=False)
            for topic in client.ask(request, METADATA, MetadataResponse).topics:
                led = sum(1 for each in topic.partitions if each.leader_id >= 0)
                if topic.name and led == waiting[topic.name]:
                    del waiting[topic.name]
            if not waiting:
                return


def await_logs(broker: BrokerProcess, topics: Topics) -> None:
    """Return when the broker serves every partition. Apache Kafka names leaders before that."""
    with connect_unguarded(broker.host, broker.port, TIMEOUT_S) as client:
        for name, count in topics.items():
            for index in range(count):
                request = request_for.fetch(name, 0, partition=index)
                for _ in attempts(f"{name}-{index} is not served", interval_s=POLL_S):
                    (topic,) = client.ask(request, FETCH, FetchResponse).responses
                    if not topic.partitions[0].error_code:
                        break


def produce_to_all(broker: BrokerProcess, topics: Topics) -> None:
    """Produce one record to each partition, and retry where the leader is not ready yet."""
    records = batch(1, _RECORD_BYTES)
    with connect_unguarded(broker.host, broker.port, TIMEOUT_S) as client:
        for name, count in topics.items():
            left = list(range(count))
            for _ in attempts(f"partitions of {name} take no records", interval_s=POLL_S):
                if not (left := _produce(client, name, left, records)):
                    break


def _produce(client: RawClient, topic: str, indexes: list[int], records: bytes) -> list[int]:
    """Produce to these partitions, and return those that must be retried."""
    data = [PartitionProduceData(index=index, records=records) for index in indexes]
    request = ProduceRequest(
        acks=1, timeout_ms=30_000, topic_data=[TopicProduceData(name=topic, partition_data=data)]
    )
    (answered,) = client.ask(request, PRODUCE, ProduceResponse).responses
    again = []
    for each in answered.partition_responses:
        if each.error_code in _FOR_A_WHILE:
            again.append(each.index)
        elif each.error_code:
            raise ValueError(f"{topic}-{each.index}: {ErrorCode(each.error_code).name}")
    return again

"""The requests that scenarios share, in their shortest form, and the topics they work on."""

from typing import TYPE_CHECKING, Any

from kbroker.compat.kit import batches, request_for
from kbroker.compat.kit.producers import ProducerState
from kbroker.compat.placing import placed
from kbroker.compat.served import NotServed, require_configs
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
)
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.wire.message import Message

    from .peer import Peer

EARLIEST, LATEST = -2, -1
NO_SUCH_ID = b"\x01" * 16
NAMES_LAST = 12  # the last version of Produce and Fetch that names topics


class Topic:
    """A topic of the scenario's own, under the id that one broker gave it."""

    def __init__(self, name: str, topic_id: bytes, partitions: int) -> None:
        self.name = name
        self.id = topic_id
        self.partitions = partitions


def make_topic(peer: Peer, text: str, partitions: int = 1, **config: str) -> Topic:
    """Create a topic and wait until it can be used. Config keys have _ for dots."""
    name = peer.name(text)
    topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=1)
    try:
        create_topic(peer, topic, config)
    except NotServed as error:
        if not config or peer.connector.guard is None:
            raise
        peer.refused_topics[name] = error  # the steps with other topics can still be judged
        return Topic(name, NO_SUCH_ID, partitions)
    return usable(peer, name, partitions)


def create_topic(peer: Peer, topic: CreatableTopic, config: Mapping[str, str]) -> None:
    """Create a topic without waiting for its leaders. Config keys have _ for dots."""
    topic.configs = [
        CreatableTopicConfig(name=key.replace("_", "."), value=value)
        for key, value in config.items()
    ]
    request = CreateTopicsRequest(topics=[placed(peer.connector, topic)], timeout_ms=30_000)
    made = peer.quietly(request, peer.last(CreateTopicsRequest), CreateTopicsResponse).topics[0]
    require_configs(config, made.error_code)
    assert made.error_code == 0, made


def usable(peer: Peer, name: str, partitions: int) -> Topic:
    """Wait until that many partitions of a topic are usable, and return the topic.

    Apache Kafka responds to CreateTopics before the partitions have leaders, and Metadata may name
    a leader that is not ready.
    """
    found = peer.until(
        request_for.metadata(name, allow_auto_topic_creation=False),
        peer.last(MetadataRequest),
        MetadataResponse,
        lambda answer: (
            not answer.topics[0].error_code and len(answer.topics[0].partitions) >= partitions
        ),
    ).topics[0]
    ends = request_for.list_offset(name, LATEST)
    ends.topics[0].partitions = [
        ListOffsetsPartition(partition_index=i, timestamp=LATEST) for i in range(partitions)
    ]
    peer.wait(
        ends,
        peer.last(ListOffsetsRequest),
        ListOffsetsResponse,
        lambda answer: not any(p.error_code for p in answer.topics[0].partitions),
    )
    peer.topic_ids.setdefault(
        found.topic_id.hex(), f"id {len(peer.topic_ids)} of {name.removeprefix(peer.prefix)}"
    )
    return Topic(name, found.topic_id, partitions)


def probe_new_topic(peer: Peer, step: str, request: Message, version: int) -> None:
    """Compare a response about a topic with the default number of partitions, as if that were 1."""
    if peer.probe(step, request, version):
        response: Any = peer.transcript[-1].answer
        for topic in response["topics"]:
            if topic.get("num_partitions", 0) > 1:
                topic["num_partitions"] = 1
            if "partitions" in topic:
                topic["partitions"] = [p for p in topic["partitions"] if not p["partition_index"]]


def delete(peer: Peer, topic: Topic) -> None:
    """Delete a topic and wait until it is gone.

    Apache Kafka answers before the broker has learnt of it, and Metadata forgets a topic before the
    broker has closed its log.
    """
    removal = DeleteTopicsRequest(topics=[DeleteTopicState(name=topic.name)], timeout_ms=30_000)
    made = peer.quietly(removal, peer.last(DeleteTopicsRequest), DeleteTopicsResponse)
    assert made.responses[0].error_code == 0, made
    await_end(peer, topic.name)


def await_end(peer: Peer, name: str) -> None:
    """Wait until a topic that is being deleted is gone."""
    gone = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    peer.until(
        request_for.metadata(name, allow_auto_topic_creation=False),
        peer.last(MetadataRequest),
        MetadataResponse,
        lambda answer: answer.topics[0].error_code == gone,
    )
    peer.wait(
        request_for.list_offset(name, LATEST),
        peer.last(ListOffsetsRequest),
        ListOffsetsResponse,
        lambda answer: answer.topics[0].partitions[0].error_code == gone,
    )


def timestamps(peer: Peer, count: int) -> list[int]:
    """Return timestamps that are a millisecond apart, from the scenario's start on."""
    return [peer.now_ms + i for i in range(count)]


def batch(peer: Peer, *values: bytes | None, **options: Any) -> bytes:
    """Build a batch that is the same for both brokers."""
    options.setdefault("timestamps", timestamps(peer, len(values)))
    return batches.batch(*values, **options)


def produce_request(
    topic: Topic,
    *records: bytes | None,
    version: int,
    partition: int = 0,
    acks: int = -1,
    timeout_ms: int = 10_000,
    transactional_id: str | None = None,
) -> ProduceRequest:
    """Build a Produce request with one batch each for the partitions from `partition` on."""
    parts = [
        PartitionProduceData(index=partition + i, records=one) for i, one in enumerate(records)
    ]
    topic_id = ZERO_UUID if version <= NAMES_LAST else topic.id
    data = TopicProduceData(name=topic.name, topic_id=topic_id, partition_data=parts)
    return ProduceRequest(
        acks=acks, timeout_ms=timeout_ms, transactional_id=transactional_id, topic_data=[data]
    )


def fill(peer: Peer, topic: Topic, *records: bytes, partition: int = 0) -> None:
    """Append batches, each in its own request, without recording the responses."""
    version = peer.last(ProduceRequest)
    for one in records:
        request = produce_request(topic, one, version=version, partition=partition)
        answer = peer.quietly(request, version, ProduceResponse)
        assert answer.responses[0].partition_responses[0].error_code == 0, answer


def new_producer(peer: Peer) -> int:
    """Get a producer id, and retry: Apache Kafka has none right after its start."""
    return peer.until(
        ProducerState().init_request(),
        peer.last(InitProducerIdRequest),
        InitProducerIdResponse,
        lambda answer: answer.error_code != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ).producer_id

"""Creates, grows, empties and deletes topics."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.errors import ClientError, check
from kbroker.controller.topic_names import (
    CONSUMER_OFFSETS,
    SCHEMAS_TOPIC,
    SEED_TOPIC,
    SHARE_GROUP_STATE,
    TRANSACTION_STATE,
)
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse

from .outcomes import Outcomes

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.client.cluster import Cluster, Topic, TopicPartition

TIMEOUT_MS = 30_000
DELETE_TIMEOUT_MS = 20_000  # so that the leader responds within the request timeout
BROKER_DEFAULT = -1
# For each internal topic, the consequence of deleting its records.
LOSSES: Final = {
    CONSUMER_OFFSETS: "Without its records, all consumer groups lose their committed offsets.",
    TRANSACTION_STATE: "Without its records, the state of all transactions is lost, and open ones "
    "may never end.",
    SHARE_GROUP_STATE: "Without its records, all share groups forget which records they have "
    "acknowledged.",
    SCHEMAS_TOPIC: "Without its records, the schema registry loses all subjects and schemas, and "
    "records that were written with them can no longer be decoded.",
    SEED_TOPIC: "Without its records, a node may write records of a seed that another has written.",
}


class CreatedTopic(NamedTuple):
    """A created topic's dimensions, or -1 if the broker is too old to report them."""

    partitions: int
    replication_factor: int


def is_internal(topic: Topic) -> bool:
    """Return True for Kafka's own topics, and for kbroker's, which brokers do not mark."""
    return topic.is_internal or topic.name in LOSSES


async def create_topic(
    cluster: Cluster,
    name: str,
    partitions: int | None,
    replication_factor: int | None,
    configs: Mapping[str, str],
    *,
    validate_only: bool = False,
    assignment: Sequence[list[int]] = (),
) -> CreatedTopic:
    """Create a topic; None means the broker's default. Raises BrokerError if refused.

    `assignment` has the replicas of each partition, in place of the two numbers.
    """

    async def create() -> CreatedTopic:
        response = await cluster.ask_any(
            CreateTopicsRequest(
                timeout_ms=TIMEOUT_MS,
                validate_only=validate_only,
                topics=[
                    CreatableTopic(
                        name=name,
                        num_partitions=partitions or BROKER_DEFAULT,
                        replication_factor=replication_factor or BROKER_DEFAULT,
                        assignments=[
                            CreatableReplicaAssignment(partition_index=index, broker_ids=replicas)
                            for index, replicas in enumerate(assignment)
                        ],
                        configs=[CreatableTopicConfig(name=k, value=v) for k, v in configs.items()],
                    )
                ],
            ),
            CreateTopicsResponse,
        )
        for result in response.topics:
            check(result.error_code, f"Topic {name!r} could not be created", result.error_message)
            return CreatedTopic(result.num_partitions, result.replication_factor)
        raise ClientError(f"Topic {name!r} could not be created, and the broker gave no reason.")

    return await cluster.retry(create)


async def delete_topic(cluster: Cluster, name: str) -> None:
    """Delete a topic. Raises BrokerError if refused, and ClientError if it does not exist."""

    async def delete() -> None:
        response = await cluster.ask_any(
            DeleteTopicsRequest(topic_names=[name], timeout_ms=TIMEOUT_MS), DeleteTopicsResponse
        )
        for result in response.responses:
            # The topic existed before the first attempt. Either that attempt deleted it and the
            # response was lost, or another client did.
            if result.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                what = f"Topic {name!r} could not be deleted"
                check(result.error_code, what, result.error_message)

    if not await cluster.has_topic(name):
        raise ClientError(f"There is no topic {name!r}.")
    await cluster.retry(delete)


async def add_partitions(
    cluster: Cluster, name: str, count: int, assignment: Sequence[list[int]] | None = None
) -> None:
    """Grow the topic to `count` partitions. Raises BrokerError if the broker refuses.

    `assignment` has the replicas of each new partition.
    """
    assignments = None
    if assignment is not None:
        assignments = [CreatePartitionsAssignment(broker_ids=replicas) for replicas in assignment]

    async def add() -> None:
        response = await cluster.ask_any(
            CreatePartitionsRequest(
                topics=[CreatePartitionsTopic(name=name, count=count, assignments=assignments)],
                timeout_ms=TIMEOUT_MS,
            ),
            CreatePartitionsResponse,
        )
        for result in response.results:
            check(result.error_code, f"Topic {name!r} could not be changed", result.error_message)

    await cluster.topic(name, needs_leaders=False)
    await cluster.retry(add)


async def delete_records(cluster: Cluster, before: Mapping[TopicPartition, int]) -> Outcomes:
    """Delete the records before the given offsets, or all records for END.

    The result's `done` has the new log start offsets. `cluster.topics` must have the topics.
    """
    outcomes = Outcomes(cluster, before, "emptied")

    async def delete() -> None:
        for leader, partitions in outcomes.by_leader().items():
            topics: dict[str, DeleteRecordsTopic] = {}
            for topic, index in partitions:
                topics.setdefault(topic, DeleteRecordsTopic(name=topic)).partitions.append(
                    DeleteRecordsPartition(partition_index=index, offset=before[topic, index])
                )
            request = DeleteRecordsRequest(
                topics=list(topics.values()), timeout_ms=DELETE_TIMEOUT_MS
            )
            response = await outcomes.ask(leader, request, DeleteRecordsResponse)
            for answered in () if response is None else response.topics:
                for result in answered.partitions:
                    start = result.low_watermark
                    outcomes.take(answered.name, result.partition_index, result.error_code, start)

    await outcomes.collect(delete)
    return outcomes

"""Decides CreatePartitions: adds partitions to topics.

Source: ReplicationControlManager.createPartitions.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final

from kbroker.common.containment import refusal
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsResponse,
    CreatePartitionsTopicResult,
)

from .assignments import (
    PARTITIONS_A_REQUEST_MAX,
    check_alive,
    check_assignment,
    new_partition,
)
from .mutation_quotas import MutationQuota
from .placement import PlacementError, place_replicas
from .result import Result

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import MetadataImage, TopicImage
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message
    from kbroker.wire.messages.create_partitions import (
        CreatePartitionsRequest,
        CreatePartitionsTopic,
    )

TOO_MANY_PARTITIONS: Final = "Excessively large number of additional partitions per request."


def decide_create_partitions(
    context: DecisionContext, request: CreatePartitionsRequest
) -> Steps[Result[CreatePartitionsResponse]]:
    """Add partitions to each topic independently, unless the request exceeds its limit.

    A request with no positive timeout times out at once, as in Kafka's controller queue.
    """
    if request.timeout_ms <= 0:
        return _refuse_all(request, ErrorCode.REQUEST_TIMED_OUT, None)
    times = Counter(topic.name for topic in request.topics)
    once = [topic for topic in request.topics if times[topic.name] == 1]
    if _wanted(context.image, once) > PARTITIONS_A_REQUEST_MAX:
        return _refuse_all(request, ErrorCode.POLICY_VIOLATION, TOO_MANY_PARTITIONS)
    twice = [name for name, count in times.items() if count > 1]
    results = [_result(name, ErrorCode.INVALID_REQUEST, "Duplicate topic name.") for name in twice]
    records: list[Message] = []
    quota = MutationQuota(context, refuses_since=3)
    for topic in once:
        yield
        try:
            made = yield from _grow(context, topic)
            quota.charge(len(made))
            result = _result(topic.name, ErrorCode.NONE, None)
        except Exception as error:
            why = refusal(error, f"CreatePartitions of {topic.name!r}")
            made, result = [], _result(topic.name, why.code, why.message or None)
        records += made
        results.append(result)
    response = CreatePartitionsResponse(throttle_time_ms=quota.throttle_ms, results=results)
    return Result(() if request.validate_only else tuple(records), response)


def _refuse_all(
    request: CreatePartitionsRequest, code: ErrorCode, message: str | None
) -> Result[CreatePartitionsResponse]:
    results = [_result(topic.name, code, message) for topic in request.topics]
    return Result((), CreatePartitionsResponse(results=results))


def _wanted(image: MetadataImage, asked: list[CreatePartitionsTopic]) -> int:
    """Count the new partitions that are requested, whether or not they can be created."""
    total = 0
    for each in asked:
        topic = image.topics.get(each.name)
        if topic is not None:
            total += max(each.count - len(topic.partitions), 0)
    return total


def _result(name: str, code: ErrorCode, message: str | None) -> CreatePartitionsTopicResult:
    return CreatePartitionsTopicResult(name=name, error_code=code, error_message=message)


def _grow(context: DecisionContext, asked: CreatePartitionsTopic) -> Steps[list[Message]]:
    """Return the records of a topic's new partitions.

    Raises RequestError if the topic is unknown, or the count or assignment is invalid.
    """
    image = context.image
    topic = image.topics.get(asked.name)
    if topic is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "")
    present = len(topic.partitions)
    if asked.count == present:
        raise RequestError(
            ErrorCode.INVALID_PARTITIONS, f"Topic already has {present} partition(s)."
        )
    if asked.count < present:
        raise RequestError(
            ErrorCode.INVALID_PARTITIONS,
            f"The topic {asked.name} currently has {present} partition(s); {asked.count} would not "
            "be an increase.",
        )
    added = asked.count - present
    if asked.assignments is not None and len(asked.assignments) != added:
        raise RequestError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"Attempted to add {added} additional partition(s), but only "
            f"{len(asked.assignments)} assignment(s) were specified.",
        )
    records: list[Message] = []
    for partition_id, replicas in enumerate(_assign(context, topic, asked), present):
        records.append(new_partition(image, topic.topic_id, partition_id, replicas))
        yield
    return records


def _assign(
    context: DecisionContext, topic: TopicImage, asked: CreatePartitionsTopic
) -> list[list[int]]:
    image = context.image
    present = len(topic.partitions)
    # New partitions get the replication factor of the first partition.
    replication_factor = len(topic.partitions[min(topic.partitions)].replicas)
    if asked.assignments is None:
        try:
            brokers = image.brokers.values()
            return place_replicas(brokers, asked.count - present, replication_factor, context.rng)
        except PlacementError as error:
            reason = error.message(context.settings.release)
            raise RequestError(ErrorCode.INVALID_REPLICATION_FACTOR, reason) from error
    assigned = [assignment.broker_ids for assignment in asked.assignments]
    for partition_id, replicas in enumerate(assigned, present):
        check_assignment(context, replicas, replication_factor)
        check_alive(image, partition_id, replicas)
    return assigned

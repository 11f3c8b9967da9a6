"""Rules of the APIs that describe topics. A refusal does not show whether the topic exists."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.handlers import describe_topic_partitions
from kbroker.broker.handlers.metadata import TOPIC_IDS_VERSION
from kbroker.controller.topic_names import INTERNAL_TOPICS
from kbroker.turns.steps import converted, keep
from kbroker.wire.message import ZERO_UUID, Message
from kbroker.wire.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponseTopic,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)

from .call import (
    CLUSTER,
    DENIED,
    DESCRIBE,
    TOPIC,
    Call,
    changed,
    split,
)
from .topics import may_create

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.turns.steps import Steps


def metadata(request: MetadataRequest, call: Call) -> Result:
    """Require Describe on each topic, and Create to have a missing one created."""
    refused: list[MetadataResponseTopic] = []
    if request.topics:
        by_id = any(topic.topic_id != ZERO_UUID for topic in request.topics)
        if call.ctx.api_version < TOPIC_IDS_VERSION and (
            by_id or any(topic.name is None for topic in request.topics)
        ):
            return call.proceed(request)  # the handler refuses all of it
        allowed, refused = _check_ids(request, call) if by_id else _check_names(request, call)
        request = changed(request, topics=allowed)

    def is_visible(topic: MetadataResponseTopic) -> bool:
        return not refused and call.access.has(DESCRIBE, TOPIC, topic.name or "")

    def restrict(response: MetadataResponse) -> Steps[None]:
        if not request.topics:
            # In v0 an empty list asks for all topics, also where this rule has emptied it.
            yield from keep(response.topics, is_visible)
        if request.include_topic_authorized_operations:
            yield from _restrict_operations(response.topics, call)
        response.topics += refused
        supported = response.cluster_authorized_operations
        response.cluster_authorized_operations = call.authorized_operations(supported, CLUSTER)

    return call.amended(call.proceed(request), restrict)


def _check_ids(
    request: MetadataRequest, call: Call
) -> tuple[list[MetadataRequestTopic], list[MetadataResponseTopic]]:
    ids = dict.fromkeys(topic.topic_id for topic in request.topics or ())
    ids.pop(ZERO_UUID, None)  # names beside ids are ignored
    allowed, denied = split(ids, lambda topic_id: call.allows_topic_id(DESCRIBE, topic_id))
    return [MetadataRequestTopic(topic_id=each) for each in allowed], [
        MetadataResponseTopic(error_code=DENIED[TOPIC], name=None, topic_id=each) for each in denied
    ]


def _check_names(
    request: MetadataRequest, call: Call
) -> tuple[list[MetadataRequestTopic], list[MetadataResponseTopic]]:
    access, services = call.access, call.ctx.services
    names = dict.fromkeys(topic.name or "" for topic in request.topics or ())
    allowed, hidden = split(names, lambda name: access.allows(DESCRIBE, TOPIC, name))
    missing: list[str] = []
    if request.allow_auto_topic_creation and services.config.auto_create_topics_enable:
        allowed, missing = split(
            allowed, lambda name: name in services.image.topics or may_create(name, call)
        )
    refused = [
        MetadataResponseTopic(
            error_code=DENIED[TOPIC], name=name, is_internal=name in INTERNAL_TOPICS
        )
        for name in missing
    ]
    refused += [MetadataResponseTopic(error_code=DENIED[TOPIC], name=name) for name in hidden]
    return [MetadataRequestTopic(name=name) for name in allowed], refused


async def topic_partitions(request: DescribeTopicPartitionsRequest, call: Call) -> Message | None:
    """Require Describe on each topic. Hidden topics neither fill a page nor appear in a cursor."""
    refused: list[DescribeTopicPartitionsResponseTopic] = []

    def is_visible(name: str) -> bool:
        if not request.topics:
            return call.access.has(DESCRIBE, TOPIC, name)
        if call.access.allows(DESCRIBE, TOPIC, name):
            return True
        refused.append(DescribeTopicPartitionsResponseTopic(error_code=DENIED[TOPIC], name=name))
        return False

    response = await describe_topic_partitions.handle(request, call.ctx, is_visible)
    await call.ctx.turns.run(_restrict_operations(response.topics, call))
    response.topics += refused
    return response


def _restrict_operations(topics: list[Any], call: Call) -> Steps[object]:
    def restrict(topic: MetadataResponseTopic | DescribeTopicPartitionsResponseTopic) -> None:
        topic.topic_authorized_operations = call.authorized_operations(
            topic.topic_authorized_operations, TOPIC, topic.name or ""
        )

    return converted(topics, restrict)

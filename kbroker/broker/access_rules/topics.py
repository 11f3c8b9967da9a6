"""Rules of the APIs that create, grow and delete topics.

A topic that a request names twice is passed on unchecked, because the controller refuses it as a
duplicate, as Kafka does before it authorizes. Source: ControllerApis.
"""

from collections import Counter
from typing import TYPE_CHECKING, Any

from kbroker.broker.requests.results import completed
from kbroker.common.security.acl import AclOperation
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import ZERO_UUID, Message
from kbroker.wire.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest

from .call import (
    CLUSTER,
    DENIED,
    DESCRIBE,
    TOPIC,
    Call,
    changed,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.messages.create_partitions import (
        CreatePartitionsRequest,
        CreatePartitionsTopic,
    )
    from kbroker.wire.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse


def may_create(name: str, call: Call) -> bool:
    """Return whether the client has Create on the cluster or on the topic."""
    create = AclOperation.CREATE
    return call.access.has(create, CLUSTER) or call.access.allows(create, TOPIC, name)


async def create_topics(request: CreateTopicsRequest, call: Call) -> Message | None:
    """Require Create, and DescribeConfigs to see the configuration of the new topic."""
    times = Counter(topic.name for topic in request.topics)
    result = call.proceed_with_allowed(
        request,
        ("topics", "topics"),
        TOPIC,
        lambda topic: times[topic.name] > 1 or may_create(topic.name, call),
        message="Authorization failed.",
    )
    response: CreateTopicsResponse = await completed(result)
    for topic in response.topics:
        await call.ctx.turns.step()
        if not (
            topic.error_code or call.access.has(AclOperation.DESCRIBE_CONFIGS, TOPIC, topic.name)
        ):
            topic.topic_config_error_code = DENIED[TOPIC]
            topic.num_partitions = topic.replication_factor = -1
            topic.configs = []
    return response


def create_partitions(request: CreatePartitionsRequest, call: Call) -> Result:
    """Require Alter on each topic."""
    times = Counter(topic.name for topic in request.topics)

    def is_allowed(topic: CreatePartitionsTopic) -> bool:
        return times[topic.name] > 1 or call.access.allows(AclOperation.ALTER, TOPIC, topic.name)

    return call.proceed_with_allowed(request, ("topics", "results"), TOPIC, is_allowed)


async def delete_topics(request: DeleteTopicsRequest, call: Call) -> Any:
    """Require Delete on the cluster, or Delete and Describe on each topic."""
    if call.access.has(AclOperation.DELETE, CLUSTER):
        return await completed(call.proceed(request))
    times = Counter((topic.name, topic.topic_id) for topic in request.topics)
    times.update((name, ZERO_UUID) for name in request.topic_names)
    checked = await call.check_each(
        [key for key, count in times.items() if count == 1],
        lambda key: (key, _refuse_deletion(*key, call)),
    )
    refused = {key: why for key, why in checked if why}
    allowed = changed(
        request,
        topics=[topic for topic in request.topics if (topic.name, topic.topic_id) not in refused],
        topic_names=[name for name in request.topic_names if (name, ZERO_UUID) not in refused],
    )
    response = await completed(call.proceed(allowed))
    response.responses += refused.values()
    return response


def _refuse_deletion(name: str | None, topic_id: bytes, call: Call) -> DeletableTopicResult | None:
    """Return the refusal of one topic, or None to let the controller decide."""
    access, image = call.access, call.ctx.services.image
    if (name is None) == (topic_id == ZERO_UUID):
        return None  # the controller refuses a topic with both a name and an id, or with neither
    code = DENIED[TOPIC]
    if name is None:
        topic = image.topics_by_id.get(topic_id)
        if topic is None:
            code = ErrorCode.UNKNOWN_TOPIC_ID  # not passed on: the controller may know it already
        elif access.allows(AclOperation.DELETE, TOPIC, topic.name):
            return None
        elif access.has(DESCRIBE, TOPIC, topic.name):
            name = topic.name
    elif access.allows(DESCRIBE, TOPIC, name):
        if access.allows(AclOperation.DELETE, TOPIC, name):
            return None
        if name not in image.topics:
            code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return DeletableTopicResult(
        name=name, topic_id=topic_id, error_code=code, error_message=code.message
    )

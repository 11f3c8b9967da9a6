"""Rules of the APIs that write, locate and delete records. Source: KafkaApis."""

from typing import TYPE_CHECKING, Any, Final, NoReturn

from kbroker.broker.requests.refused_batches import RefusedBatch
from kbroker.broker.requests.results import amended, then
from kbroker.broker.requests.services import CloseConnection
from kbroker.broker.requests.transactional import TOPIC_IDS_VERSION, has_transactional_batch
from kbroker.common.security.acl import AclOperation, AclResource
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import ProduceRequest, TopicProduceData, TopicProduceResponse

from .call import (
    CLUSTER,
    DENIED,
    DESCRIBE,
    READ,
    TOPIC,
    TRANSACTIONAL_ID,
    WRITE,
    AccessRule,
    Call,
    Order,
    changed,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.message import Message
    from kbroker.wire.messages.list_offsets import ListOffsetsRequest
    from kbroker.wire.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest


def produce(request: ProduceRequest, call: Call) -> Result:
    """Require Write on each topic, and on the transactional id if a batch is transactional."""
    if request.transactional_id is None:
        for topic in request.topic_data:
            if not call.allows_topic(WRITE, topic, TOPIC_IDS_VERSION):
                break
        else:
            return call.proceed(request)  # it refuses transactional batches itself
    return _produce_in_part(request, call)


def _produce_in_part(request: ProduceRequest, call: Call) -> Result:
    name = request.transactional_id
    if has_transactional_batch(request) and (
        name is None or not call.access.allows(WRITE, TRANSACTIONAL_ID, name)
    ):
        for topic in request.topic_data:
            _report_denial(topic, TRANSACTIONAL_ID, call)
        return call.refuse(request, TRANSACTIONAL_ID) or _close()
    allowed: list[TopicProduceData] = []
    refused: list[TopicProduceResponse] = []
    topics_by_id = call.ctx.services.image.topics_by_id
    for topic in request.topic_data:
        # A transactional Produce may wait before it appends, and an unknown id could become known.
        if call.ctx.api_version >= TOPIC_IDS_VERSION and topic.topic_id not in topics_by_id:
            code = ErrorCode.UNKNOWN_TOPIC_ID
        elif call.allows_topic(WRITE, topic, TOPIC_IDS_VERSION):
            allowed.append(topic)
            continue
        else:
            code = DENIED[TOPIC]
            _report_denial(topic, TOPIC, call)
        alone = ProduceRequest(acks=1, topic_data=[topic])
        refusal: Any = call.api.refuse(alone, call.ctx.api_version, code, None)
        refused += refusal.responses
    if not refused:
        return call.proceed(request)
    result = call.proceed(changed(request, topic_data=allowed))
    if request.acks == 0:
        return then(result, lambda _: _close())
    return amended(result, lambda response: response.responses.extend(refused))


def _report_denial(topic: TopicProduceData, resource: AclResource, call: Call) -> None:
    """Report a topic's first batch as refused. The others have the same reason."""
    ctx, connection = call.ctx, call.ctx.connection
    known = ctx.services.image.topics_by_id.get(topic.topic_id)
    name = known.name if known else topic.name or topic.topic_id.hex()
    what = "topic" if resource is TOPIC else "transactional id"
    reason = f"{connection.principal} lacks the permission Write on the {what}"
    for entry in topic.partition_data[:1]:
        refused = RefusedBatch(
            ctx.client_id or "", connection.peer_host, name, entry.index, DENIED[resource], reason
        )
        ctx.services.refused_batches.report(refused, ctx.services.clock.wall_ms())


def _close() -> NoReturn:
    """Raise CloseConnection, the only way to report an error to a producer with acks=0."""
    raise CloseConnection("a Produce with acks=0 was refused")


def _on_each_topic(
    operation: AclOperation, message: str | None = None, order: Order = Order.REFUSED_LAST
) -> AccessRule:
    def rule(request: Message, call: Call) -> Result:
        return call.proceed_with_allowed(
            request,
            ("topics", "topics"),
            TOPIC,
            lambda topic: call.access.allows(operation, TOPIC, topic.name),
            message=message,
            order=order,
        )

    return rule


_describe_topics: Final = _on_each_topic(DESCRIBE)
delete_records: Final = _on_each_topic(AclOperation.DELETE)
describe_producers: Final = _on_each_topic(READ, DENIED[TOPIC].message, Order.AS_REQUESTED)


def list_offsets(request: ListOffsetsRequest, call: Call) -> Result:
    """Require Describe on each topic, or ClusterAction of a follower."""
    # Kafka always requires Describe, so its follower with only ClusterAction never gets back into
    # the leader's range. That right already lets a follower fetch every record.
    if request.replica_id >= 0 and call.access.has(AclOperation.CLUSTER_ACTION, CLUSTER):
        return call.proceed(request)
    return _describe_topics(request, call)


def offset_for_leader_epoch(request: OffsetForLeaderEpochRequest, call: Call) -> Result:
    """Require ClusterAction, or Describe on each topic."""
    if call.access.has(AclOperation.CLUSTER_ACTION, CLUSTER):
        return call.proceed(request)
    return call.proceed_with_allowed(
        request,
        ("topics", "topics"),
        TOPIC,
        lambda topic: call.access.allows(DESCRIBE, TOPIC, topic.topic),
    )

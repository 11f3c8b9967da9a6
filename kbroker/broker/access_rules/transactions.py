"""Rules of the APIs for producer ids and transactions. Source: KafkaApis."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.requests.results import completed
from kbroker.broker.requests.transactional import ADD_PARTITIONS_BROKERS_VERSION
from kbroker.common.security.acl import AclOperation
from kbroker.turns.steps import keep
from kbroker.wire.errors import ErrorCode

from .call import (
    CLUSTER,
    DESCRIBE,
    GROUP,
    READ,
    TOPIC,
    TRANSACTIONAL_ID,
    WRITE,
    Call,
    Order,
)
from .cluster import action

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.message import Message
    from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
    from kbroker.wire.messages.add_partitions_to_txn import (
        AddPartitionsToTxnRequest,
        AddPartitionsToTxnResponse,
    )
    from kbroker.wire.messages.describe_transactions import (
        DescribeTransactionsRequest,
        DescribeTransactionsResponse,
    )
    from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
    from kbroker.wire.messages.list_transactions import (
        ListTransactionsRequest,
        ListTransactionsResponse,
    )


def init_producer_id(request: InitProducerIdRequest, call: Call) -> Result:
    """Require Write on the transactional id. Without one, IdempotentWrite or Write on any topic."""
    access = call.access
    if request.transactional_id is not None:
        return write(request, call)
    if access.has_any(WRITE, TOPIC) or access.allows(AclOperation.IDEMPOTENT_WRITE, CLUSTER):
        return call.proceed(request)
    return call.refuse(request, CLUSTER)


def write(request: Any, call: Call) -> Result:
    """Require Write on the request's `transactional_id`."""
    if call.access.allows(WRITE, TRANSACTIONAL_ID, request.transactional_id):
        return call.proceed(request)
    return call.refuse(request, TRANSACTIONAL_ID)


def add_offsets(request: AddOffsetsToTxnRequest, call: Call) -> Result:
    """Require Write on the transactional id and Read on the group."""
    if not call.access.allows(WRITE, TRANSACTIONAL_ID, request.transactional_id):
        return call.refuse(request, TRANSACTIONAL_ID)
    if not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    return call.proceed(request)


def add_partitions(request: AddPartitionsToTxnRequest, call: Call) -> Result:
    """Require ClusterAction of brokers, and of producers Write on the id and on every topic."""
    access = call.access
    if call.ctx.api_version >= ADD_PARTITIONS_BROKERS_VERSION:
        return action(request, call)
    if not access.allows(WRITE, TRANSACTIONAL_ID, request.v3_and_below_transactional_id):
        return call.refuse(request, TRANSACTIONAL_ID)
    if all(access.allows(WRITE, TOPIC, topic.name) for topic in request.v3_and_below_topics):
        return call.proceed(request)
    response: AddPartitionsToTxnResponse = call.refusal(request, TOPIC)
    for topic in response.results_by_topic_v3_and_below:
        if access.has(WRITE, TOPIC, topic.name):
            known = call.ctx.services.image.topics.get(topic.name)
            for each in topic.results_by_partition:
                each.partition_error_code = (
                    ErrorCode.OPERATION_NOT_ATTEMPTED
                    if known is not None and each.partition_index in known.partitions
                    else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                )
    return response


async def describe(request: DescribeTransactionsRequest, call: Call) -> Message | None:
    """Require Describe on each transactional id, and omit the topics that may not be described."""
    fields = "transactional_ids", "transaction_states"
    result = call.describe_allowed(request, fields, TRANSACTIONAL_ID, str, Order.AS_REQUESTED)
    response: DescribeTransactionsResponse = await completed(result)
    for state in response.transaction_states:
        await call.ctx.turns.run(
            keep(state.topics, lambda each: call.access.has(DESCRIBE, TOPIC, each.topic))
        )
    return response


async def list_transactions(request: ListTransactionsRequest, call: Call) -> Message | None:
    """List the transactional ids that may be described."""
    response: ListTransactionsResponse = await completed(call.proceed(request))
    await call.ctx.turns.run(
        keep(
            response.transaction_states,
            lambda each: call.access.has(DESCRIBE, TRANSACTIONAL_ID, each.transactional_id),
        )
    )
    return response

"""Rules of the APIs for committed offsets: first the group, then each topic. Source: KafkaApis."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.handlers import offset_commit, txn_offset_commit
from kbroker.broker.handlers.offset_fetch import (
    INVALID_OFFSET,
    VERSION_WITH_GROUPS,
    VERSION_WITH_TOPIC_IDS,
)
from kbroker.broker.requests.results import completed
from kbroker.common.security.acl import AclOperation
from kbroker.turns.steps import keep
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)

from .call import (
    DENIED,
    DESCRIBE,
    GROUP,
    READ,
    TOPIC,
    TRANSACTIONAL_ID,
    WRITE,
    Call,
    Order,
    changed,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import (
        OffsetFetchRequest,
        OffsetFetchRequestGroup,
        OffsetFetchResponse,
    )
    from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest


def commit(
    request: OffsetCommitRequest | TxnOffsetCommitRequest,
    call: Call,
    ids_version: int = offset_commit.VERSION_WITH_TOPIC_IDS,
) -> Result:
    """Require Read on the group and on each topic."""
    if not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    return call.proceed_with_allowed(
        request,
        ("topics", "topics"),
        TOPIC,
        lambda topic: call.allows_topic(READ, topic, ids_version),
        order=Order.REFUSED_FIRST,
    )


async def commit_in_transaction(request: TxnOffsetCommitRequest, call: Call) -> Any:
    """Require Write on the transactional id, and the rights of a commit.

    The handler is a coroutine function. So is this rule, so that both see the same topic ids.
    """
    if not call.access.allows(WRITE, TRANSACTIONAL_ID, request.transactional_id):
        return call.refuse(request, TRANSACTIONAL_ID)
    result = commit(request, call, txn_offset_commit.TOPIC_IDS_VERSION)
    return await completed(result)


async def delete(request: OffsetDeleteRequest, call: Call) -> Message | None:
    """Require Delete on the group and Read on each topic."""
    if not call.access.allows(AclOperation.DELETE, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    allowed, denied = await call.split(
        request.topics, lambda topic: call.access.allows(READ, TOPIC, topic.name)
    )
    response: OffsetDeleteResponse = await completed(call.proceed(changed(request, topics=allowed)))
    if not response.error_code:
        response.topics[:0] = [
            OffsetDeleteResponseTopic(
                name=topic.name,
                partitions=[
                    OffsetDeleteResponsePartition(
                        partition_index=each.partition_index, error_code=DENIED[TOPIC]
                    )
                    for each in topic.partitions
                ],
            )
            for topic in denied
        ]
    return response


def fetch(request: OffsetFetchRequest, call: Call) -> Result:
    """Require Describe on each group and topic. A request for all topics omits the hidden ones."""

    def is_allowed(group: OffsetFetchRequest | OffsetFetchRequestGroup) -> bool:
        return call.access.allows(DESCRIBE, GROUP, group.group_id)

    if call.ctx.api_version < VERSION_WITH_GROUPS:
        if not is_allowed(request):
            return call.refuse(request, GROUP)
        if call.ctx.api_version == 0:
            return call.proceed(request)  # which is refused as unsupported, whatever its topics
        return call.amended(call.proceed(request), lambda response: _hide(request, response, call))

    def hide_in_each(response: OffsetFetchResponse) -> Steps[None]:
        for asked, group in zip(request.groups, response.groups, strict=True):
            yield from _hide(asked, group, call)

    result = call.proceed_with_allowed(
        request, ("groups", "groups"), GROUP, is_allowed, order=Order.AS_REQUESTED
    )
    return call.amended(result, hide_in_each)


def _hide(
    asked: OffsetFetchRequest | OffsetFetchRequestGroup, group: Any, call: Call
) -> Steps[None]:
    """Remove from a group's response the offsets of topics that the client may not describe."""
    if asked.topics is None:
        yield from keep(group.topics, lambda each: call.access.has(DESCRIBE, TOPIC, each.name))
        return
    for topic in group.topics:
        yield
        if topic.name:  # the handler has resolved the id, and the topic may be gone by now
            is_allowed = call.access.allows(DESCRIBE, TOPIC, topic.name)
        else:
            is_allowed = call.allows_topic(DESCRIBE, topic, VERSION_WITH_TOPIC_IDS)
        if not is_allowed:
            topic.partitions = [
                type(each)(
                    partition_index=each.partition_index,
                    committed_offset=INVALID_OFFSET,
                    error_code=DENIED[TOPIC],
                )
                for each in topic.partitions
            ]

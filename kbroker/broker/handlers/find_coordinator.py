"""FindCoordinator (key 10), v0-6: the coordinator of a group, transactional id or share partition.

v1 key types and error messages - v4 several keys (KIP-699) - v6 share groups (KIP-932)
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.coordinators.runtime.finder import FIND_TIMEOUT_S
from kbroker.broker.errors import refusal
from kbroker.config.definition.values import java_integer
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import (
    Coordinator,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from kbroker.wire.uuids import parse_uuid, uuid_text

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.share.coordinator import ShareCoordinator
    from kbroker.broker.coordinators.transaction.coordinator import TransactionCoordinator
    from kbroker.broker.requests.services import RequestContext

GROUP: Final = 0
TRANSACTION: Final = 1
SHARE: Final = 2
VERSION_WITH_KEYS: Final = 4
VERSION_WITH_SHARE: Final = 6
NO_NODE: Final = (-1, "", -1)


async def handle(request: FindCoordinatorRequest, ctx: RequestContext) -> FindCoordinatorResponse:
    """Find coordinators, waiting until they can serve. All keys share one deadline."""
    deadline_s = trio.current_time() + FIND_TIMEOUT_S
    if ctx.api_version < VERSION_WITH_KEYS:
        error, (node_id, host, port) = await _find(request.key_type, request.key, deadline_s, ctx)
        return FindCoordinatorResponse(
            error_code=error, error_message=error.message, node_id=node_id, host=host, port=port
        )
    # As in Kafka, only an error that fails the whole request has a message.
    has_text = request.key_type not in (GROUP, TRANSACTION, SHARE)
    response = FindCoordinatorResponse()
    for key in request.coordinator_keys:
        error, (node_id, host, port) = await _find(request.key_type, key, deadline_s, ctx)
        response.coordinators.append(
            Coordinator(
                key=key,
                node_id=node_id,
                host=host,
                port=port,
                error_code=error,
                error_message=error.message if has_text else "",
            )
        )
    return response


def refuse(
    request: FindCoordinatorRequest, version: int, code: ErrorCode, message: str | None
) -> FindCoordinatorResponse:
    text = code.message if message is None else message
    node_id, host, port = NO_NODE
    if version < VERSION_WITH_KEYS:
        return FindCoordinatorResponse(
            error_code=code, error_message=text, node_id=node_id, host=host, port=port
        )
    return FindCoordinatorResponse(
        coordinators=[
            Coordinator(
                key=key,
                node_id=node_id,
                host=host,
                port=port,
                error_code=code,
                error_message=text,
            )
            for key in request.coordinator_keys
        ]
    )


async def _find(
    key_type: int, key: str, deadline_s: float, ctx: RequestContext
) -> tuple[ErrorCode, tuple[int, str, int]]:
    coordinator: GroupCoordinator | TransactionCoordinator | ShareCoordinator
    if key_type == GROUP:
        coordinator = ctx.services.groups
    elif key_type == TRANSACTION:
        coordinator = ctx.services.transactions
    elif key_type != SHARE or ctx.api_version < VERSION_WITH_SHARE:
        return ErrorCode.INVALID_REQUEST, NO_NODE
    elif not ctx.services.config.release.has_api(ApiKey.READ_SHARE_GROUP_STATE):
        return ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_NODE
    elif share_key := _share_key(key):
        coordinator, key = ctx.services.shares.service.coordinator, share_key
    else:
        return ErrorCode.INVALID_REQUEST, NO_NODE
    try:
        error, leader = await coordinator.find(key, deadline_s)
        if error is not ErrorCode.NONE:
            return error, NO_NODE
        endpoint = ctx.services.endpoint(leader, ctx.connection)
    except Exception as failure:
        return refusal(failure, f"FindCoordinator of {key!r}").code, NO_NODE
    if endpoint is None:
        return ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_NODE
    host, port, _ = endpoint
    return ErrorCode.NONE, (leader, host, port)


def _share_key(key: str) -> str | None:
    """Return `group:topic id:partition` in its canonical form, or None if it is malformed."""
    try:
        group_id, topic_id, number = key.rsplit(":", 2)
        topic_id = uuid_text(parse_uuid(topic_id))
    except ValueError:
        return None
    index = java_integer(number, 31)
    return f"{group_id}:{topic_id}:{index}" if group_id.strip() and index is not None else None

"""With `kbroker.strict`, returns the transient errors that Apache Kafka gives on first use.

A new topic is unknown at first, and coordinators are first missing and then loading. Each of these
errors is returned once, so that they cost a retry and no waiting. kbroker's own clients are spared.
"""

from __future__ import annotations

from dataclasses import replace
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.handlers.find_coordinator import GROUP, TRANSACTION
from kbroker.broker.requests.api import Handler
from kbroker.client.connection import LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.api import Api, Result
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
    from kbroker.wire.messages.find_coordinator import (
        FindCoordinatorRequest,
        FindCoordinatorResponse,
    )
    from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
    from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

    Hook = Callable[[Api, Any, RequestContext], Result]

NEW_TOPIC_S: Final = 5.0  # after that, a topic that nobody has asked for is no longer new
_TOPIC_OF_KEYS: Final = {GROUP: CONSUMER_OFFSETS, TRANSACTION: TRANSACTION_STATE}
# Not Heartbeat, which a loading coordinator accepts, nor LeaveGroup, which clients do not retry.
_TO_GROUP_COORDINATORS: Final = (
    ApiKey.JOIN_GROUP,
    ApiKey.OFFSET_COMMIT,
    ApiKey.OFFSET_FETCH,
    ApiKey.CONSUMER_GROUP_HEARTBEAT,
    ApiKey.SHARE_GROUP_HEARTBEAT,
    ApiKey.STREAMS_GROUP_HEARTBEAT,
)


def with_first_errors(apis: tuple[Api, ...]) -> tuple[Api, ...]:
    """Return one broker's API table, with handlers that first return those transient errors."""
    errors = _FirstErrors()
    hooks: dict[ApiKey, Hook] = {
        ApiKey.CREATE_TOPICS: errors.create_topics,
        ApiKey.METADATA: errors.metadata,
        ApiKey.FIND_COORDINATOR: errors.find_coordinator,
        ApiKey.INIT_PRODUCER_ID: errors.init_producer_id,
        **dict.fromkeys(_TO_GROUP_COORDINATORS, errors.group_request),
    }
    return tuple(_hooked(api, hooks[api.key]) if api.key in hooks else api for api in apis)


def _hooked(api: Api, hook: Hook) -> Api:
    def handle(request: Any, ctx: RequestContext) -> Result:
        if ctx.client_id in (LAUNCHER_CLIENT_ID, NODE_CLIENT_ID):
            return api.handle(request, ctx)
        return hook(api, request, ctx)

    return replace(api, load=lambda: Handler(handle, api.refuse))


class _FirstErrors:
    def __init__(self) -> None:
        self._new_until_s: dict[str, float] = {}  # topics that clients have just created here
        self._loaded: dict[tuple[str, int], int] = {}  # leader epochs, by internal partition
        self._has_producer_ids = False

    async def create_topics(
        self, api: Api, request: CreateTopicsRequest, ctx: RequestContext
    ) -> CreateTopicsResponse:
        response: CreateTopicsResponse = await _response(api, request, ctx)
        now_s = trio.current_time()
        self._new_until_s = {name: s for name, s in self._new_until_s.items() if s > now_s}
        for each in () if request.validate_only else response.topics:
            if each.error_code == ErrorCode.NONE:
                self._new_until_s[each.name] = now_s + NEW_TOPIC_S
        return response

    def metadata(self, api: Api, request: MetadataRequest, ctx: RequestContext) -> Result:
        now_s = trio.current_time()
        new = {
            each.name
            for each in request.topics or ()
            if each.name
            and (
                self._new_until_s.pop(each.name, now_s) > now_s
                or each.name not in ctx.services.image.topics
            )
        }
        return _hiding(new, api, request, ctx) if new else api.handle(request, ctx)

    async def find_coordinator(
        self, api: Api, request: FindCoordinatorRequest, ctx: RequestContext
    ) -> FindCoordinatorResponse:
        topic = _TOPIC_OF_KEYS.get(request.key_type)
        is_missing = topic is not None and topic not in ctx.services.image.topics
        response: FindCoordinatorResponse = await _response(api, request, ctx)  # creates the topic
        if is_missing:
            raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return response

    def init_producer_id(
        self, api: Api, request: InitProducerIdRequest, ctx: RequestContext
    ) -> Result:
        if request.transactional_id:
            index = ctx.services.transactions.partition_for(request.transactional_id)
            self._check_loaded(TRANSACTION_STATE, index, ctx)
        elif not self._has_producer_ids:
            self._has_producer_ids = True  # Kafka asks the controller for a block of them now
            raise RequestError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return api.handle(request, ctx)

    def group_request(self, api: Api, request: Any, ctx: RequestContext) -> Result:
        is_leaving = getattr(request, "member_epoch", 0) < 0
        for each in () if is_leaving else getattr(request, "groups", None) or [request]:
            index = ctx.services.groups.partition_for(each.group_id)
            self._check_loaded(CONSUMER_OFFSETS, index, ctx)
        return api.handle(request, ctx)

    def _check_loaded(self, topic: str, index: int, ctx: RequestContext) -> None:
        """Raise RequestError for the first request since this broker became the coordinator."""
        partition = ctx.services.partitions.get(topic, index)
        if partition is None or not partition.is_leader:
            return
        if self._loaded.get((topic, index)) != partition.leader_epoch:
            self._loaded[topic, index] = partition.leader_epoch
            raise RequestError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)


async def _hiding(
    names: set[str], api: Api, request: MetadataRequest, ctx: RequestContext
) -> MetadataResponse:
    """Serve the request, which may create topics, but report the named ones as unknown."""
    response: MetadataResponse = await _response(api, request, ctx)
    for topic in response.topics:
        if topic.name in names and topic.error_code == ErrorCode.NONE:
            topic.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            topic.topic_id, topic.partitions = ZERO_UUID, []
    return response


async def _response(api: Api, request: Any, ctx: RequestContext) -> Any:
    result = api.handle(request, ctx)
    return await result if isinstance(result, CoroutineType) else result

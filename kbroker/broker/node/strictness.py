"""With `kbroker.strict`, returns the transient errors that Apache Kafka gives on first use.

An automatically created topic is unknown at first, and coordinators are first missing and then
loading. A transaction is still ending when its producer begins the next one. Each of these errors
is returned once, so that they cost a retry and no waiting. kbroker's own clients are spared.

A topic is reported as unknown only while the metadata image lacks it, so one that the node has
shown never vanishes.
"""

from copy import copy
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final, NoReturn

from kbroker.broker.handlers.end_txn import BUMPING_VERSION
from kbroker.broker.handlers.find_coordinator import GROUP, TRANSACTION
from kbroker.broker.requests.results import AWAITABLE, amended, completed
from kbroker.broker.requests.transactional import ADD_PARTITIONS_BROKERS_VERSION
from kbroker.client.connection import LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.common.containment import contained
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.response_errors import error_codes

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    import trio

    from kbroker.broker.requests.api import Api
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
    from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
    from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
    from kbroker.wire.messages.find_coordinator import (
        FindCoordinatorRequest,
        FindCoordinatorResponse,
    )
    from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
    from kbroker.wire.messages.metadata import MetadataRequest

    Hook = Callable[[Api, Any, RequestContext], Result]

CREATING_MAX: Final = 1000  # with more topics under way, a request waits for its own
ENDING_MAX: Final = 1000  # with more ended transactions, the oldest counts as complete
_OF_INVALID_BATCHES: Final = (ErrorCode.INVALID_RECORD, ErrorCode.INVALID_TIMESTAMP)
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


class Strictness:
    """Returns the transient errors of one broker."""

    nursery: trio.Nursery  # for creations of topics; set before clients are served

    def __init__(self) -> None:
        # Is told the API and the error of each refusal, before the client is.
        self.on_refusal: Callable[[str, ErrorCode], Awaitable[None]] | None = None
        self._creating: set[str] = set()  # topics whose automatic creation is under way
        self._loaded: dict[tuple[str, int], int] = {}  # leader epochs, by internal partition
        self._has_producer_ids = False
        self._ending: dict[tuple[str, int, int], None] = {}  # transactional id, producer id, epoch

    def wrap(self, apis: tuple[Api, ...]) -> tuple[Api, ...]:
        """Return the API table with handlers that first return the transient errors."""
        hooks: dict[ApiKey, Hook] = {
            ApiKey.METADATA: self._metadata,
            ApiKey.PRODUCE: self._produce,
            ApiKey.FIND_COORDINATOR: self._find_coordinator,
            ApiKey.INIT_PRODUCER_ID: self._init_producer_id,
            ApiKey.END_TXN: self._end_txn,
            ApiKey.ADD_PARTITIONS_TO_TXN: self._add_partitions,
            ApiKey.ADD_OFFSETS_TO_TXN: self._add_offsets,
            **dict.fromkeys(_TO_GROUP_COORDINATORS, self._group_request),
        }
        return tuple(_hooked(api, hooks[api.key]) if api.key in hooks else api for api in apis)

    def _metadata(self, api: Api, request: MetadataRequest, ctx: RequestContext) -> Result:
        """Respond without waiting for the topics that the request creates, as Kafka does.

        A request that finds their creation under way waits for it, so one retry is enough.
        """
        result = api.handle(request, ctx)
        if not isinstance(result, CoroutineType):  # it creates nothing
            return result
        names = (each.name or "" for each in request.topics or ())
        new = {name for name in names if name not in ctx.services.image.topics} - self._creating
        if not new or len(self._creating) >= CREATING_MAX:
            return result
        self._creating |= new
        return self._respond_early(api, request, ctx, new, result)

    async def _respond_early(
        self,
        api: Api,
        request: MetadataRequest,
        ctx: RequestContext,
        names: set[str],
        creation: Awaitable[object],
    ) -> Any:
        try:
            await self._note(api, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        finally:
            self.nursery.start_soon(self._create, names, creation)
        lookup = copy(request)
        lookup.allow_auto_topic_creation = False
        return api.handle(lookup, ctx)

    async def _create(self, names: set[str], creation: Awaitable[object]) -> None:
        try:
            with contained("the creation of topics"):
                await creation
        finally:
            self._creating -= names

    def _produce(self, api: Api, request: Any, ctx: RequestContext) -> Result:
        result = api.handle(request, ctx)
        if isinstance(result, AWAITABLE) or _invalid_batch_errors(result):
            return self._note_invalid_batches(api, result)
        return result

    async def _note_invalid_batches(self, api: Api, result: Result) -> Any:
        response = await completed(result)
        for code in _invalid_batch_errors(response):
            await self._note(api, code)
        return response

    async def _find_coordinator(
        self, api: Api, request: FindCoordinatorRequest, ctx: RequestContext
    ) -> FindCoordinatorResponse:
        topic = _TOPIC_OF_KEYS.get(request.key_type)
        is_missing = topic is not None and topic not in ctx.services.image.topics
        # This creates the topic.
        response: FindCoordinatorResponse = await completed(api.handle(request, ctx))
        if is_missing:
            await self._refuse(api, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return response

    def _init_producer_id(
        self, api: Api, request: InitProducerIdRequest, ctx: RequestContext
    ) -> Result:
        if request.transactional_id:
            index = ctx.services.transactions.partition_for(request.transactional_id)
            if self._is_loading(TRANSACTION_STATE, index, ctx):
                return self._refuse(api, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        elif not self._has_producer_ids:
            self._has_producer_ids = True  # Kafka asks the controller for a block of them now
            return self._refuse(api, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return api.handle(request, ctx)

    def _end_txn(self, api: Api, request: EndTxnRequest, ctx: RequestContext) -> Result:
        def note(response: EndTxnResponse) -> None:
            # A producer that gets a new epoch leaves the adding, and its retries, to the brokers.
            if response.error_code or ctx.api_version >= BUMPING_VERSION:
                return
            key = request.transactional_id, request.producer_id, request.producer_epoch
            self._ending[key] = None
            if len(self._ending) > ENDING_MAX:
                del self._ending[next(iter(self._ending))]

        return amended(api.handle(request, ctx), note)

    def _add_partitions(
        self, api: Api, request: AddPartitionsToTxnRequest, ctx: RequestContext
    ) -> Result:
        if ctx.api_version < ADD_PARTITIONS_BROKERS_VERSION and self._is_ending(
            request.v3_and_below_transactional_id,
            request.v3_and_below_producer_id,
            request.v3_and_below_producer_epoch,
        ):
            return self._refuse(api, ErrorCode.CONCURRENT_TRANSACTIONS)
        return api.handle(request, ctx)

    def _add_offsets(
        self, api: Api, request: AddOffsetsToTxnRequest, ctx: RequestContext
    ) -> Result:
        if self._is_ending(request.transactional_id, request.producer_id, request.producer_epoch):
            return self._refuse(api, ErrorCode.CONCURRENT_TRANSACTIONS)
        return api.handle(request, ctx)

    def _is_ending(self, transactional_id: str, producer_id: int, epoch: int) -> bool:
        """Return True for the first request since the producer's EndTxn."""
        key = transactional_id, producer_id, epoch
        is_ending = key in self._ending
        self._ending.pop(key, None)
        return is_ending

    def _group_request(self, api: Api, request: Any, ctx: RequestContext) -> Result:
        is_leaving = getattr(request, "member_epoch", 0) < 0
        for each in () if is_leaving else getattr(request, "groups", None) or [request]:
            index = ctx.services.groups.partition_for(each.group_id)
            if self._is_loading(CONSUMER_OFFSETS, index, ctx):
                return self._refuse(api, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return api.handle(request, ctx)

    def _is_loading(self, topic: str, index: int, ctx: RequestContext) -> bool:
        """Return True for the first request since this broker became the coordinator."""
        partition = ctx.services.partitions.get(topic, index)
        if partition is None or not partition.is_leader:
            return False
        if self._loaded.get((topic, index)) == partition.leader_epoch:
            return False
        self._loaded[topic, index] = partition.leader_epoch
        # Most admin clients do not retry OffsetFetch. They rarely need to on a new partition, which
        # Kafka loads while they back off from their first FindCoordinator.
        is_new = partition.leader_epoch == partition.log_end_offset == 0
        return not (is_new and ctx.api_key == ApiKey.OFFSET_FETCH)

    async def _refuse(self, api: Api, code: ErrorCode) -> NoReturn:
        await self._note(api, code)
        raise RequestError(code)

    async def _note(self, api: Api, code: ErrorCode) -> None:
        if self.on_refusal is not None:
            await self.on_refusal(api.name, code)


def _invalid_batch_errors(response: Any) -> list[ErrorCode]:
    codes = set() if response is None else set(error_codes(response))
    return [code for code in _OF_INVALID_BATCHES if code in codes]


def _hooked(api: Api, hook: Hook) -> Api:
    def handle(request: Any, ctx: RequestContext) -> Result:
        if ctx.client_id in (LAUNCHER_CLIENT_ID, NODE_CLIENT_ID):
            return api.handle(request, ctx)
        return hook(api, request, ctx)

    return api.handled_by(handle)

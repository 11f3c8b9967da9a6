"""The quotas of one broker's clients. They wrap the routes only while some quota exists."""

from functools import partial
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.requests.results import timed
from kbroker.broker.requests.transactional import ADD_PARTITIONS_BROKERS_VERSION
from kbroker.broker.requests.usage import Accounts, Usage
from kbroker.common.security.acl import AclOperation, AclResource
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.message import Message

from .address_quotas import AddressQuotas

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from kbroker.broker.requests.api import Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import NodeServices, RequestContext

    from .decoding import Decode, Decoded
    from .route import Route


class ClientQuotas:
    """Decides which requests and connections are measured."""

    def __init__(self, services: NodeServices) -> None:
        config = services.config
        self._accounts = Accounts(config.quota_window_num, config.quota_window_size_seconds)
        self.addresses = AddressQuotas(services.image, self._accounts)

    def wrap(self, route: Route) -> None:
        """Make a route measure its requests, and put the throttle time into their responses."""
        route.decode = partial(self._decode, route.decode)
        route.handle = partial(_handle_and_charge, route.handle)

    def _decode(
        self, decode: Decode, frame: memoryview, position: int, ctx: RequestContext
    ) -> Decoded:
        started_s = trio.current_time()
        request = decode(frame, position, ctx)
        if not isinstance(request, Message):
            return self._decode_wide(request, len(frame), ctx)
        ctx.usage = self._usage(request, ctx, len(frame), started_s)
        return request

    async def _decode_wide(
        self, decoding: Awaitable[Message], size: int, ctx: RequestContext
    ) -> Message:
        turns_s: list[float] = []
        request = await timed(decoding, turns_s.append)
        ctx.usage = self._usage(request, ctx, size, trio.current_time() - sum(turns_s))
        return request

    def _usage(
        self, request: Message, ctx: RequestContext, size: int, started_s: float
    ) -> Usage | None:
        """Start to measure a request of `size` bytes. Return None if it is exempt from quotas."""
        if _is_from_broker(request, ctx):
            return None
        return Usage(
            self._accounts,
            ctx.services.image,
            ctx.connection,
            ctx.client_id or "",
            ctx.api_version,
            produced_bytes=size if ctx.api_key == ApiKey.PRODUCE else None,
            started_s=None if _has_no_acks(request, ctx) else started_s,
        )


def _handle_and_charge(handle: Handle, request: Message, ctx: RequestContext) -> Result:
    result = handle(request, ctx)
    return result if ctx.usage is None else ctx.usage.finish(result)


def _has_no_acks(request: Any, ctx: RequestContext) -> bool:
    """Return whether this is a Produce with acks=0, which Kafka exempts from the request quota."""
    return ctx.api_key == ApiKey.PRODUCE and not request.acks


def _is_from_broker(request: Any, ctx: RequestContext) -> bool:
    """Return whether only brokers send this request, and its client may act as one."""
    if ctx.api_key == ApiKey.FETCH:
        is_internal = max(request.replica_id, request.replica_state.replica_id) >= 0
    elif ctx.api_key == ApiKey.ADD_PARTITIONS_TO_TXN:
        is_internal = ctx.api_version >= ADD_PARTITIONS_BROKERS_VERSION
    else:
        is_internal = ctx.api_key == ApiKey.WRITE_TXN_MARKERS
    authorizer = ctx.services.authorizer
    if not is_internal or authorizer is None:
        return bool(is_internal)
    return authorizer.access(ctx.connection).has(AclOperation.CLUSTER_ACTION, AclResource.CLUSTER)

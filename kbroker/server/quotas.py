"""Measures the bytes and the request time of clients, and throttles those above their quota.

A throttled client gets its response at once, with the throttle time, and its connection takes no
further request for that long (KIP-219). Dispatch comes here only while some quota exists.
Source: ClientQuotaManager, ClientRequestQuotaManager, RequestHandlerHelper.
"""

from __future__ import annotations

import types
from collections import OrderedDict
from functools import cache
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.controller.quota_entities import (
    ACCOUNTS_MAX,
    CONSUMER_BYTE_RATE,
    PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE,
    THROTTLE_MS_MAX,
    Quota,
    find_quota,
)
from kbroker.handlers.add_partitions_to_txn import BROKERS_VERSION
from kbroker.requests.results import amended
from kbroker.security.model.acl import AclOperation, AclResource
from kbroker.wire import codec
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.schema import untagged

from .address_quotas import AddressQuotas
from .rates import SampledRate

if TYPE_CHECKING:
    from collections.abc import Coroutine, Generator

    from kbroker.requests.api import Result
    from kbroker.requests.services import NodeServices, RequestContext
    from kbroker.wire.message import Message

PERCENT: Final = 100
_FETCH_HEADER_BYTES: Final = 4


class ClientQuotas:
    """The usage of the clients of one broker."""

    def __init__(self, services: NodeServices) -> None:
        self.addresses = AddressQuotas(services.image, self)
        self.windows = services.config.quota_window_num
        self.window_s = services.config.quota_window_size_seconds
        self._rates: OrderedDict[tuple[str, str, str], SampledRate] = OrderedDict()

    def usage(
        self, request: Message, ctx: RequestContext, size: int, started_s: float
    ) -> Usage | None:
        """Start to measure a request of `size` bytes. Return None if it is exempt from quotas."""
        return None if _is_from_broker(request, ctx) else Usage(self, ctx, size, started_s)

    def rate(self, quota: Quota) -> SampledRate:
        """Return the measured rate of a quota's account."""
        rate = self._rates.get(quota.account)
        if rate is None:
            if len(self._rates) >= ACCOUNTS_MAX:
                self._rates.popitem(last=False)
            rate = self._rates[quota.account] = SampledRate(self.windows, self.window_s)
        self._rates.move_to_end(quota.account)
        return rate


class Usage:
    """The cost of one request, and the throttle time that results."""

    __slots__ = (
        "_client_id",
        "_connection",
        "_image",
        "_quotas",
        "_started_s",
        "_throttle_ms",
        "_time",
        "_version",
    )

    def __init__(
        self, quotas: ClientQuotas, ctx: RequestContext, size: int, started_s: float
    ) -> None:
        self._quotas = quotas
        # Not the context itself: it refers to this object, and a cycle would delay freeing both.
        self._image = ctx.services.image
        self._connection = ctx.connection
        self._client_id = ctx.client_id or ""
        self._version = ctx.api_version
        self._started_s: float | None = started_s  # None once the handler has returned
        self._throttle_ms = 0
        self._time = self._find(REQUEST_PERCENTAGE)
        if ctx.api_key == ApiKey.PRODUCE and (quota := self._find(PRODUCER_BYTE_RATE)):
            self._charge(quota, size)

    def finish(self, result: Result) -> Result:
        """Charge the handler's time, and put the throttle time into its response."""
        if result is None:
            return None  # a Produce with acks=0 is exempt from the request quota
        if self._time is not None and self._started_s is not None:
            self._charge_time(self._started_s)
            self._started_s = None
            if isinstance(result, types.CoroutineType):
                result = self._timed(result)
        return amended(result, self._report)

    def fetch_bytes_max(self, wanted: int) -> int:
        """Limit a fetch to what the windows allow. A larger one would be throttled forever."""
        quota, quotas = self._find(CONSUMER_BYTE_RATE), self._quotas
        if quota is None:
            return wanted
        return int(min(wanted, quota.limit * (quotas.windows - 1) * quotas.window_s))

    def admit_fetched(self, response: Message) -> bool:
        """Charge a response with records. Return False, without a charge, if it is throttled."""
        quota = self._find(CONSUMER_BYTE_RATE)
        if quota is None:
            return True
        size = self._size_of(response)
        if not self._charge(quota, size):
            return True
        self._quotas.rate(quota).take_back(size)
        return False

    def charge_fetched(self, response: Message) -> None:
        """Charge a response with records that is sent even if its client is throttled."""
        if quota := self._find(CONSUMER_BYTE_RATE):
            self._charge(quota, self._size_of(response))

    def _size_of(self, response: Message) -> int:
        chunks = codec.chunk_encoder(type(response), self._version)(response)
        return _FETCH_HEADER_BYTES + sum(map(len, chunks))

    def _find(self, key: str) -> Quota | None:
        return find_quota(self._image.kept, key, self._connection.principal, self._client_id)

    def _charge(
        self, quota: Quota, amount: float, longest_s: float = THROTTLE_MS_MAX / 1000
    ) -> int:
        """Record usage, throttle the client if it is above the quota, and return for how long."""
        now_s = trio.current_time()
        rate = self._quotas.rate(quota)
        rate.record(now_s, amount)
        throttle_ms = round(rate.delay_s(quota.limit, now_s, longest_s) * 1000)
        self._throttle(throttle_ms)
        return throttle_ms

    def _charge_time(self, since_s: float) -> None:
        assert self._time is not None
        self._charge(self._time, (trio.current_time() - since_s) * PERCENT, self._quotas.window_s)

    def _throttle(self, throttle_ms: int) -> None:
        if throttle_ms > self._throttle_ms:
            self._throttle_ms = throttle_ms
            self._connection.throttled_until_s = trio.current_time() + throttle_ms / 1000

    def _report(self, response: Any) -> None:
        if _has_throttle_time(response.API_KEY, self._version):
            self._throttle(response.throttle_time_ms)  # the controller's, for mutations
            response.throttle_time_ms = self._throttle_ms

    async def _timed(self, handler: Coroutine[Any, Any, Any]) -> Any:
        return await self._steps(handler)

    @types.coroutine
    def _steps(self, handler: Coroutine[Any, Any, Any]) -> Generator[Any, Any, Any]:
        """Run a handler, and charge the time between its waits but not the waits themselves."""
        resumed_with = None
        while True:
            since_s = trio.current_time()
            try:
                # Trio resumes a task only with `send`, even to cancel it.
                trap = handler.send(resumed_with)
            except StopIteration as end:
                return end.value
            finally:
                self._charge_time(since_s)
            resumed_with = yield trap


def _is_from_broker(request: Any, ctx: RequestContext) -> bool:
    """Return whether only brokers send this request, and its client may act as one."""
    if ctx.api_key == ApiKey.FETCH:
        is_internal = max(request.replica_id, request.replica_state.replica_id) >= 0
    elif ctx.api_key == ApiKey.ADD_PARTITIONS_TO_TXN:
        is_internal = ctx.api_version >= BROKERS_VERSION
    else:
        is_internal = ctx.api_key == ApiKey.WRITE_TXN_MARKERS
    authorizer = ctx.services.authorizer
    if not is_internal or authorizer is None:
        return bool(is_internal)
    return authorizer.access(ctx.connection).has(AclOperation.CLUSTER_ACTION, AclResource.CLUSTER)


@cache
def _has_throttle_time(api_key: int, version: int) -> bool:
    return any(
        field.name == "throttle_time_ms" for field in untagged(API_TABLE[api_key].response, version)
    )

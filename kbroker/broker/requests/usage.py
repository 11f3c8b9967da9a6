"""Measures the bytes and the time of a request, and throttles a client above its quota.

A throttled client gets its response at once, with the throttle time, and its connection takes no
further request for that long (KIP-219).
Source: ClientQuotaManager, ClientRequestQuotaManager, RequestHandlerHelper.
"""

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
from kbroker.wire import codec
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.schema import untagged

from .rates import SampledRate
from .results import AWAITABLE, amended, timed

if TYPE_CHECKING:
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.message import Message

    from .results import Result

PERCENT: Final = 100
_FETCH_HEADER_BYTES: Final = 4


class Accounts:
    """The measured rates of one broker's clients. The least recently used one is dropped first."""

    def __init__(self, windows: int, window_s: int) -> None:
        self.windows = windows
        self.window_s = window_s
        self._rates: OrderedDict[tuple[str, str, str], SampledRate] = OrderedDict()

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
        "_accounts",
        "_admitted_bytes",
        "_client_id",
        "_connection",
        "_image",
        "_started_s",
        "_throttle_ms",
        "_time",
        "_version",
    )

    def __init__(
        self,
        accounts: Accounts,
        image: MetadataImage,
        connection: ConnectionInfo,
        client_id: str,
        api_version: int,
        *,
        produced_bytes: int | None,
        started_s: float | None,
    ) -> None:
        """Start to measure a request, and charge `produced_bytes` if it is a Produce.

        Without `started_s`, its time is not charged.
        """
        self._accounts = accounts
        # Not the request context: it refers to this object, and a cycle would delay freeing both.
        self._image = image
        self._connection = connection
        self._client_id = client_id
        self._version = api_version
        self._started_s = started_s  # None once the handler has returned
        self._throttle_ms = self._admitted_bytes = 0
        self._time = self._find(REQUEST_PERCENTAGE)
        if produced_bytes is not None and (quota := self._find(PRODUCER_BYTE_RATE)):
            self._charge(quota, produced_bytes)

    def finish(self, result: Result) -> Result:
        """Charge the handler's time, and put the throttle time into its response."""
        if self._time is not None and self._started_s is not None:
            self._charge_time(trio.current_time() - self._started_s)
            self._started_s = None
            if isinstance(result, AWAITABLE):
                result = timed(result, self._charge_time)
        return amended(result, self._report)

    def fetch_bytes_max(self, wanted: int) -> int:
        """Limit a fetch to what the windows allow. A larger one would be throttled forever."""
        quota, accounts = self._find(CONSUMER_BYTE_RATE), self._accounts
        if quota is None:
            return wanted
        return int(min(wanted, quota.limit * (accounts.windows - 1) * accounts.window_s))

    def admit_fetched(self, response: Message, bytes_max: int | None = None) -> bool:
        """Charge a response with records. Return False, without a charge, if it is throttled.

        `bytes_max` is the size to which the response will be cut.
        """
        quota = self._find(CONSUMER_BYTE_RATE)
        if quota is None:
            return True
        size = self._size_of(response)
        if bytes_max is not None:
            size = min(size, bytes_max)
        if not self._charge(quota, size):
            self._admitted_bytes = size
            return True
        self._accounts.rate(quota).take_back(size)
        return False

    def correct_fetched(self, response: Message) -> None:
        """Charge or refund the bytes by which a response has changed since it was admitted."""
        if quota := self._find(CONSUMER_BYTE_RATE):
            excess = self._size_of(response) - self._admitted_bytes
            if excess > 0:
                self._charge(quota, excess)
            else:
                self._accounts.rate(quota).take_back(-excess)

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
        rate = self._accounts.rate(quota)
        rate.record(now_s, amount)
        throttle_ms = round(rate.delay_s(quota.limit, now_s, longest_s) * 1000)
        self._throttle(throttle_ms)
        return throttle_ms

    def _charge_time(self, seconds: float) -> None:
        assert self._time is not None
        self._charge(self._time, seconds * PERCENT, self._accounts.window_s)

    def _throttle(self, throttle_ms: int) -> None:
        if throttle_ms > self._throttle_ms:
            self._throttle_ms = throttle_ms
            self._connection.throttled_until_s = trio.current_time() + throttle_ms / 1000

    def _report(self, response: Any) -> None:
        if _has_throttle_time(response.API_KEY, self._version):
            self._throttle(response.throttle_time_ms)  # the controller's, for mutations
            response.throttle_time_ms = self._throttle_ms


@cache
def _has_throttle_time(api_key: int, version: int) -> bool:
    return any(
        field.name == "throttle_time_ms" for field in untagged(API_TABLE[api_key].response, version)
    )

"""A row of the API table: the versions of one API that the broker serves, and its functions."""

from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.broker.requests.refusal import refuse as refuse_with_one_code
from kbroker.wire.api_keys import API_TABLE, ApiKey

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.message import Message

    Handle = Callable[[Any, RequestContext], Result]
    # (request, version, code, message) -> the response; None if no response can carry the code.
    Refuse = Callable[[Any, int, ErrorCode, str | None], Message | None]
    # (request, version, services) -> whether it may take effect while earlier ones wait for a sync.
    MayOverlap = Callable[[Any, int, Services], bool]

# Rules that are no function in `kbroker.broker.access_rules`.
OPEN: Final = "open"  # every client that is connected may send the request
IN_HANDLER: Final = "in handler"  # the handler asks `services.authorizer` itself


class Handler(NamedTuple):
    """The functions that serve an API."""

    handle: Handle
    refuse: Refuse
    may_overlap: MayOverlap | None = None


@dataclass(frozen=True, kw_only=True, eq=False)
class Api:
    """An API as served here. Its handler and messages are loaded on first use."""

    key: ApiKey
    min_version: int
    max_version: int
    load: Callable[[], Handler]
    advertised_min_version: int
    is_advertised: bool  # listed in ApiVersions
    rule: str  # who may send it: `module:function` in access_rules/, OPEN or IN_HANDLER
    is_read_only: bool = False  # it changes no data, except that it may create a missing topic

    @property
    def name(self) -> str:
        return API_TABLE[self.key].name

    @property
    def request(self) -> type[Message]:
        return API_TABLE[self.key].request

    @property
    def response(self) -> type[Message]:
        return API_TABLE[self.key].response

    @cached_property
    def handle(self) -> Handle:
        return self.load().handle

    @cached_property
    def refuse(self) -> Refuse:
        return self.load().refuse

    @cached_property
    def may_overlap(self) -> MayOverlap | None:
        return self.load().may_overlap

    def handled_by(self, handle: Handle) -> Api:
        """Return this row with a wrapper of its `handle`, and with its other functions."""
        return replace(self, load=lambda: self.load()._replace(handle=handle))

    @property
    def versions(self) -> str:
        """As advertised: `0-13`, or `0` alone."""
        low, high = self.advertised_min_version, self.max_version
        return f"{low}-{high}" if low < high else str(high)

    def serves(self, version: int) -> bool:
        return self.min_version <= version <= self.max_version

    def within(self, oldest: int, latest: int) -> Api:
        """Return this row for a release that has the versions from `oldest` to `latest`."""
        if oldest == self.min_version and latest >= self.max_version:
            return self
        return replace(
            self,
            min_version=oldest,
            max_version=min(self.max_version, latest),
            advertised_min_version=min(self.advertised_min_version, oldest),
        )


def serve[RequestT: Message](
    request: type[RequestT],
    min_version: int,
    max_version: int,
    handle: Callable[[RequestT, RequestContext], Result],
    *,
    rule: str,
) -> Api:
    """Build a row from a function. A refusal has one error code, for the whole request."""
    return Api(
        key=ApiKey(request.API_KEY or 0),
        min_version=min_version,
        max_version=max_version,
        load=lambda: Handler(handle, refuse_with_one_code),
        advertised_min_version=min_version,
        is_advertised=True,
        rule=rule,
    )

"""The base class that turns one request into checker events, and helpers to see how it ends."""

from typing import TYPE_CHECKING, Any, ClassVar, Final

import trio

from kbroker.broker.requests.results import AWAITABLE
from kbroker.broker.requests.services import CloseConnection
from kbroker.common.clock import monotonic_s
from kbroker.harness.check.events import LOST, Failed, Fenced, Greeted, Origin, Place
from kbroker.harness.control.journal import with_errors
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import Message

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext
    from kbroker.controller.image.parts import TopicImage
    from kbroker.harness.check.events import Event
    from kbroker.harness.control.journal import Entry

    from .observer import Observer

# Takes the response, or else the name of an error or LOST. Both are None after acks=0.
type Ended = Callable[[Any, str | None], None]
_FENCED: Final = {ErrorCode.PRODUCER_FENCED.name, ErrorCode.INVALID_PRODUCER_EPOCH.name}


class Watch[RequestT: Message]:
    """Turns one request into events for the checker.

    The method `serving` sees what the broker does, and the method `ended` what the client is told.
    These can differ, because a fault rule may let only some of the request be served, or none.
    """

    EVENTS: ClassVar[tuple[type[Event], ...]] = ()  # all kinds that it adds, but Failed and Fenced

    def __init__(self, observer: Observer, request: RequestT, ctx: RequestContext) -> None:
        self.observer = observer
        self.request = request
        self.ctx = ctx
        self.entry: Entry | None = None  # in the journal, once the request has reached it

    @property
    def faults(self) -> tuple[int, ...]:
        """The fault rules that have hit the request so far."""
        return () if self.entry is None else self.entry.faults

    def arrived(self) -> None:
        """Inspect the request on arrival, before the broker can modify it."""

    def serving(self, request: RequestT) -> Ended | None:
        """Inspect the broker's state just before the request's handler runs.

        May return a callback, which gets the handler's response.
        """
        return None

    def ended(self, response: Any, failure: str | None) -> None:
        """Inspect how the request ended: the client's `response`, or an error named `failure`."""

    def note_failure(self, api: str, response: Any, failure: str | None) -> None:
        """Emit a `Failed` event if a fault rule has made the request fail."""
        if self.faults:
            self.add_failure(api, response, failure)

    def note_fencing(self, response: Any, failure: str | None) -> None:
        """Emit a `Fenced` event if the broker, not a fault rule, rejected a producer's epoch."""
        name = self._producer_field("transactional_id")
        if name and not self.faults and not _FENCED.isdisjoint(_failures(response, failure)):
            self.observer.add(Fenced(self.origin(), name, self.producer_epoch()))

    def producer_epoch(self) -> int:
        return int(self._producer_field("producer_epoch"))

    def _producer_field(self, name: str) -> Any:
        """Return the request's field `name`, or None. AddPartitionsToTxn prefixes its names."""
        return getattr(self.request, name, getattr(self.request, f"v3_and_below_{name}", None))

    def add_failure(self, api: str, response: Any, failure: str | None) -> None:
        if failures := _failures(response, failure):
            group = getattr(self.request, "group_id", None) or None
            self.observer.add(Failed(self.origin(), api, failures[0], group))

    def origin(self) -> Origin:
        connection = self.ctx.connection
        return Origin(
            monotonic_s(),
            self.ctx.client_id or "",
            f"{connection.client_software_name} {connection.client_software_version}".strip(),
            connection.connection_id,
            int(self.ctx.api_key),
            self.ctx.api_version,
            listener=connection.listener,
            faults=self.faults,
        )

    def topic(self, entry: Any) -> TopicImage | None:
        """Find the topic that an entry of a request or response names, by name or by id."""
        image = self.ctx.services.image
        name = getattr(entry, "name", None) or getattr(entry, "topic", None)
        if name:
            return image.topics.get(name)
        return image.topics_by_id.get(getattr(entry, "topic_id", b""))


class GreetingWatch(Watch[Any]):
    EVENTS = (Greeted,)

    def ended(self, response: Any, failure: str | None) -> None:
        self.observer.add(Greeted(self.origin()))


def place_of(topic: TopicImage, index: int) -> Place:
    return Place(topic.name, index, topic.topic_id)


def follow(call: Callable[[], Result], ended: Ended) -> Result:
    """Return the result of `call`, and pass its eventual response or error to `ended`, once."""
    try:
        result = call()
    except Exception as error:
        ended(None, _failure(error))
        raise
    if isinstance(result, AWAITABLE):
        return _follow_coroutine(result, ended)
    return _follow_response(result, ended)


async def _follow_coroutine(result: Awaitable[Any], ended: Ended) -> Message | None:
    try:
        response = await result
    except (Exception, trio.Cancelled) as error:
        ended(None, _failure(error))
        raise
    return _follow_response(response, ended)


def _follow_response(response: Any, ended: Ended) -> Message | None:
    ended(response, None)
    return response if isinstance(response, Message) else None


def _failures(response: Any, failure: str | None) -> tuple[str, ...]:
    failures = (failure,) if failure else ()
    return failures if response is None else with_errors(failures, response)


def _failure(error: BaseException) -> str:
    if isinstance(error, RequestError):
        return error.code.name
    return LOST if isinstance(error, CloseConnection | trio.Cancelled) else "UNKNOWN_SERVER_ERROR"

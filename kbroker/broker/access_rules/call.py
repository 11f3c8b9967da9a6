"""Puts a rule in front of a handler, and offers the steps that all rules share."""

from copy import copy
from enum import Enum, auto
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.requests.api import IN_HANDLER, OPEN, Api
from kbroker.broker.requests.authorized_operations import NOT_ASKED
from kbroker.broker.requests.results import AWAITABLE, amended, completed
from kbroker.common.security.acl import CLUSTER_NAME, AclOperation, AclResource
from kbroker.turns.driver import Turns
from kbroker.turns.steps import LARGE_ENTRIES, converted
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping

    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext
    from kbroker.security.authorization.authorizer import Access, Authorizer
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message


type AccessRule = Callable[[Any, Call], Result]

TOPIC: Final = AclResource.TOPIC
GROUP: Final = AclResource.GROUP
CLUSTER: Final = AclResource.CLUSTER
TRANSACTIONAL_ID: Final = AclResource.TRANSACTIONAL_ID
READ: Final = AclOperation.READ
WRITE: Final = AclOperation.WRITE
DESCRIBE: Final = AclOperation.DESCRIBE

DENIED: Final[Mapping[AclResource, ErrorCode]] = {
    TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
}


class Order(Enum):
    """Where Kafka puts the results of refused parts in a response."""

    REFUSED_FIRST = auto()
    REFUSED_LAST = auto()
    AS_REQUESTED = auto()  # needs a handler that returns one result for each part


def guarded(api: Api, authorizer: Authorizer) -> Api:
    """Return a row whose handler applies the row's rule."""
    if api.rule in (OPEN, IN_HANDLER):
        return api
    module, _, function = api.rule.partition(":")
    rules = import_module(f".{module}", __package__)
    rule: Callable[[Any, Call], Result] = getattr(rules, function)

    def handle(request: Message, ctx: RequestContext) -> Result:
        return rule(request, Call(api, ctx, authorizer.access(ctx.connection)))

    return api.handled_by(handle)


class Call:
    """A request on its way to its handler, with the rights of its client."""

    __slots__ = ("_unknown_ids", "access", "api", "ctx")

    def __init__(self, api: Api, ctx: RequestContext, access: Access) -> None:
        self.api = api
        self.ctx = ctx
        self.access = access
        self._unknown_ids: list[bytes] = []  # that `allows_topic_id` has let pass

    def proceed(self, request: Message) -> Result:
        """Pass a request to the handler."""
        return self.api.handle(request, self.ctx)

    def amended(self, result: Result, amend: Callable[[Any], Steps[object]]) -> Result:
        """Filter a hot API's response in steps, without a task if it needs no pause."""

        def amending(response: Any) -> Steps[Any]:
            yield from amend(response)
            return response

        async def amend_later() -> Any:
            return await self.ctx.turns.run(amending(await completed(result)))

        if isinstance(result, AWAITABLE):
            return amend_later()
        # Not in `ctx.turns`: the Metadata cache takes a large response to be built after its pause.
        return None if result is None else Turns().run_eagerly(amending(result))

    def refusal(self, request: Message, resource: AclResource, message: str | None = None) -> Any:
        """Build the response that refuses a whole request for lack of rights on a resource."""
        return self.api.refuse(request, self.ctx.api_version, DENIED[resource], message)

    def refuse(
        self, request: Message, resource: AclResource, message: str | None = None
    ) -> Message | None:
        """Return `refusal` as the result of a rule."""
        response: Message | None = self.refusal(request, resource, message)
        return response

    def proceed_with_allowed(
        self,
        request: Message,
        fields: tuple[str, str],
        resource: AclResource,
        is_allowed: Callable[[Any], bool],
        *,
        message: str | None = None,
        order: Order = Order.REFUSED_LAST,
    ) -> Result:
        """Pass the allowed parts of a request to the handler, and add refusals for the others.

        `fields` names the list of parts in the request and the list of results in the response.
        """
        parts = getattr(request, fields[0])

        async def proceed_later() -> Any:
            verdicts = await self.check_each(parts, is_allowed)
            return await completed(
                self._proceed_with(verdicts, request, fields, resource, message, order)
            )

        if len(parts) > LARGE_ENTRIES:
            return proceed_later()
        verdicts = [is_allowed(part) for part in parts]
        return self._proceed_with(verdicts, request, fields, resource, message, order)

    async def check_each[T, R](self, parts: Collection[T], check: Callable[[T], R]) -> list[R]:
        """Return the results of `check`, which are not None. Many parts take turns."""
        verdicts = await self.ctx.turns.run(converted(parts, check))
        # A topic that was created in a pause has passed without a check.
        if not self.ctx.services.image.topics_by_id.keys().isdisjoint(self._unknown_ids):
            verdicts = [check(part) for part in parts]
        return verdicts

    async def split[T](
        self, parts: Collection[T], is_allowed: Callable[[T], bool]
    ) -> tuple[list[T], list[T]]:
        """Return the allowed parts and the denied ones. Many parts take turns."""
        return _split_by(await self.check_each(parts, is_allowed), parts)

    def _proceed_with(
        self,
        verdicts: list[bool],
        request: Message,
        fields: tuple[str, str],
        resource: AclResource,
        message: str | None,
        order: Order,
    ) -> Result:
        parts, results = fields
        if all(verdicts):
            return self.proceed(request)
        allowed, denied = _split_by(verdicts, getattr(request, parts))
        refusal = self.refusal(changed(request, **{parts: denied}), resource, message)

        def add_refused(response: Message) -> None:
            served, refused = getattr(response, results), getattr(refusal, results)
            merged = refused + served if order is Order.REFUSED_FIRST else served + refused
            if order is Order.AS_REQUESTED:
                sources = {True: iter(served), False: iter(refused)}
                merged = [next(sources[verdict]) for verdict in verdicts]
            setattr(response, results, merged)

        return amended(self.proceed(changed(request, **{parts: allowed})), add_refused)

    def describe_allowed(
        self,
        request: Message,
        fields: tuple[str, str],
        resource: AclResource,
        name_of: Callable[[Any], str],
        order: Order,
    ) -> Result:
        """Do as `proceed_with_allowed` does, for the parts with Describe."""

        def is_allowed(part: Any) -> bool:
            return self.access.allows(DESCRIBE, resource, name_of(part))

        return self.proceed_with_allowed(request, fields, resource, is_allowed, order=order)

    def allows_topic(self, operation: AclOperation, topic: Any, ids_version: int) -> bool:
        """Check a part's topic: by its `topic_id` from `ids_version` on, and else by its `name`."""
        if self.ctx.api_version >= ids_version:
            return self.allows_topic_id(operation, topic.topic_id)
        return self.access.allows(operation, TOPIC, topic.name)

    def allows_topic_id(self, operation: AclOperation, topic_id: bytes) -> bool:
        """Check the topic with this id.

        An unknown or zero id passes, for the handler to answer UNKNOWN_TOPIC_ID. The handler must
        look the id up before it first waits, or the topic could appear in between.
        """
        topic = self.ctx.services.image.topics_by_id.get(topic_id)
        if topic is None:
            self._unknown_ids.append(topic_id)
            return True
        return self.access.allows(operation, TOPIC, topic.name)

    def authorized_operations(
        self, supported: int, resource: AclResource, name: str = CLUSTER_NAME
    ) -> int:
        """Reduce a handler's bit set of all operations on a resource to those of the client."""
        if supported == NOT_ASKED:
            return supported
        if resource is CLUSTER and not self.access.has(DESCRIBE, CLUSTER):
            return 0
        return sum(
            1 << operation
            for operation in AclOperation
            if supported >> operation & 1 and self.access.has(operation, resource, name)
        )


def split[T](parts: Iterable[T], is_allowed: Callable[[T], bool]) -> tuple[list[T], list[T]]:
    """Return the allowed parts and the denied ones."""
    allowed: list[T] = []
    denied: list[T] = []
    for part in parts:
        (allowed if is_allowed(part) else denied).append(part)
    return allowed, denied


def _split_by[T](verdicts: list[bool], parts: Iterable[T]) -> tuple[list[T], list[T]]:
    left = iter(verdicts)
    return split(parts, lambda _: next(left))


def changed[T](struct: T, **fields: object) -> T:
    """Return a shallow copy with other values in some fields.

    Rules leave the request itself alone: if the handler fails, dispatch refuses all of its parts.
    """
    other = copy(struct)
    for name, value in fields.items():
        setattr(other, name, value)
    return other

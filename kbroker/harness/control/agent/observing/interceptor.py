"""Passes each client request to its API's `Watch` class, which emits events for the checker.

If a `Watch` raises, its API is no longer observed, and the request is served as if there were no
checker.
"""

import logging
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from kbroker.client.connection import CLIENT_ID, LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.common.clock import monotonic_s
from kbroker.common.failures import report_failure
from kbroker.common.security.principal import CONTROL
from kbroker.harness.check.events import Disturbed, Evicted, Origin

from . import groups, records, shares
from .end_order import EndOrder
from .request_watch import GreetingWatch, Watch, follow

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext
    from kbroker.broker.server.dispatch import Intercept
    from kbroker.harness.control.journal import Journal

    from .end_order import Ending
    from .observer import Observer

_OWN_CLIENTS: Final = (CLIENT_ID, LAUNCHER_CLIENT_ID, NODE_CLIENT_ID)
_WATCHES: Final[dict[str, type[Watch[Any]]]] = {
    "ApiVersions": GreetingWatch,
    "Produce": records.ProduceWatch,
    "Fetch": records.FetchWatch,
    "ListOffsets": records.ListOffsetsWatch,
    "Metadata": records.MetadataWatch,
    "EndTxn": records.TransactionWatch,
    "InitProducerId": records.TransactionWatch,
    "OffsetCommit": groups.CommitWatch,
    "TxnOffsetCommit": groups.CommitWatch,
    "OffsetFetch": groups.OffsetFetchWatch,
    "JoinGroup": groups.MembershipWatch,
    "Heartbeat": groups.MembershipWatch,
    "LeaveGroup": groups.MembershipWatch,
    "ConsumerGroupHeartbeat": groups.MembershipWatch,
    "SyncGroup": groups.SyncWatch,
    "ShareGroupHeartbeat": shares.ShareMembershipWatch,
    "ShareFetch": shares.ShareWatch,
    "ShareAcknowledge": shares.ShareWatch,
    # Only their failures are of interest.
    "AddPartitionsToTxn": Watch,
    "AddOffsetsToTxn": Watch,
}

log = logging.getLogger("kbroker.check")


class Interceptor:
    """Wraps one broker's request handlers, so that requests produce events for the checker."""

    def __init__(self, observer: Observer, journal: Journal) -> None:
        """Create an interceptor. `journal` tells it which fault rules affected each request."""
        self._observer = observer
        self._journal = journal
        self._order = EndOrder()

    def around(self, api: Api, hook: Intercept) -> Intercept:
        return partial(self._intercept, api.name, hook) if api.name in _WATCHES else hook

    def _intercept(
        self, api: str, hook: Intercept, request: Any, ctx: RequestContext, handle: Handle
    ) -> Result:
        if ctx.connection.principal is CONTROL or ctx.client_id in _OWN_CLIENTS:
            if api == "LeaveGroup":
                self._observer.add(Disturbed(Origin(monotonic_s()), request.group_id))
                if ctx.client_id != CLIENT_ID:  # a command leaves only in its own name
                    self._observer.add(Evicted(Origin(monotonic_s()), request.group_id))
            return hook(request, ctx, handle)
        if api in self._observer.unobserved:
            return hook(request, ctx, handle)
        watch = _WATCHES[api](self._observer, request, ctx)
        self._guard(api, watch.arrived)
        ending = self._order.add((ctx.connection.connection_id, api))

        def call() -> Result:
            try:
                return hook(request, ctx, partial(self._serve, api, watch, ending, handle))
            finally:
                self._guard(api, self._note_entry, api, watch)

        return follow(call, partial(ending.last, partial(self._guard, api, self._end, api, watch)))

    def _end(self, api: str, watch: Watch[Any], response: Any, failure: str | None) -> None:
        watch.ended(response, failure)
        watch.note_failure(api, response, failure)
        watch.note_fencing(response, failure)

    def _note_entry(self, api: str, watch: Watch[Any]) -> None:
        watch.entry = self._journal.newest(api)

    def _serve(
        self,
        api: str,
        watch: Watch[Any],
        ending: Ending,
        handle: Handle,
        request: Any,
        ctx: RequestContext,
    ) -> Result:
        served = self._guard(api, watch.serving, request)
        if served is None:
            return handle(request, ctx)
        in_order = partial(ending.step, partial(self._guard, api, served))
        return follow(lambda: handle(request, ctx), in_order)

    def _guard(self, api: str, step: Callable[..., Any], *arguments: Any) -> Any:
        """Call `step`, a method of a `Watch`. If it raises, log that and stop observing the API.

        Returns the method's result, or None if the API is no longer observed.
        """
        if api in self._observer.unobserved:
            return None
        try:
            return step(*arguments)
        except Exception as error:
            report_failure(error, f"the checker's observation of {api}")
            log.exception("The checker has failed to observe a %s request.", api)
            self._observer.unobserved[api] = [kind.__name__ for kind in _WATCHES[api].EVENTS]
            return None

"""Passes each request to the route (`route.py`) of its API and version, and builds those routes.

A frame with an unsupported API or version closes the connection, as in Kafka
(SocketServer.Processor: InvalidRequestException). Only ApiVersions responds to an unknown version.
"""

import logging
from collections import defaultdict
from functools import cached_property
from typing import TYPE_CHECKING, cast

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.requests.memory import RequestMemory
from kbroker.broker.requests.services import CloseConnection, RequestContext
from kbroker.common.containment import contained
from kbroker.wire import codec
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ProtocolError
from kbroker.wire.frame import request_header_fields
from kbroker.wire.limits import NO_LIMITS

from .decoding import DECODED_AT_ONCE_BYTES_MAX, WIDE_DECODINGS_MAX, RequestDecoder
from .encoding import ResponseEncoder
from .large_responses import LargeResponses, UnsentResponses
from .metadata_cache import CachingRoute, MetadataCache
from .route import Route, with_error_responses

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import ControllerServices, Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.wire.limits import Limits
    from kbroker.wire.message import Message

    from .quotas import ClientQuotas
    from .route import Dispatched

    Routes = dict[tuple[int, int], Route | CachingRoute]  # by API key and version
    Intercept = Callable[[Message, RequestContext, Handle], Result]

log = logging.getLogger("kbroker.server")


class Dispatcher:
    """Dispatches the frames of all connections of one broker."""

    def __init__(
        self,
        apis: Iterable[Api],
        request_bytes_max: int,
        services: Services | ControllerServices,
        limits: Limits = NO_LIMITS,
        *,
        enforces_quotas: bool = False,
        queued_request_bytes_max: int = -1,
    ) -> None:
        """Create a dispatcher that decodes requests within `limits`."""
        self.limits = limits
        self.request_bytes_max = request_bytes_max
        # Each table's handlers take the context that its services make.
        self.services = cast("Services", services)
        self.memory = services.request_memory = RequestMemory(queued_request_bytes_max)
        self.unsent = UnsentResponses()
        # Wraps the handler of an API and version in metrics. It is set before any request.
        self.add_metrics: Callable[[Api, int, Handle], Handle] | None = None
        self._enforces_quotas = enforces_quotas
        self._apis: dict[int, Api] = {api.key: api for api in apis}
        self._routes: Routes = {}
        self._routes_with_quotas: Routes = {}  # used instead while any quota exists
        self._intercepts: dict[int, Intercept] = {}
        # Each API has its own queue, so that no producer waits for dashboards.
        self._large_responses: dict[int, LargeResponses] = defaultdict(LargeResponses)
        self._wide_decodings = trio.CapacityLimiter(WIDE_DECODINGS_MAX)
        self._metadata = MetadataCache(self.services)
        self._log_once = LogOnce(trio.current_time)

    def dispatch(self, frame: memoryview, connection: ConnectionInfo) -> Dispatched:
        """Serve a request, whose frame lacks the size prefix and is valid only during this call.

        Returns the response's frame, or a `DelayedOperation` that will produce it. Raises
        CloseConnection if the request is malformed or unsupported.
        """
        try:
            header = request_header_fields(frame, self.limits)
        except ProtocolError as error:
            raise CloseConnection(f"malformed request header: {error}") from error
        key, version, correlation_id, client_id, body_position = header
        cluster_quotas = self.services.image.kept.quotas
        routes = self._routes_with_quotas if cluster_quotas else self._routes
        route = routes.get((key, version)) or self._add_route(routes, key, version)
        ctx = RequestContext(
            self.services,
            connection,
            key,
            version,
            correlation_id,
            client_id,
            route.large_responses,
        )
        return route.dispatch(frame, body_position, ctx)

    def may_overlap(self, frame: memoryview) -> bool:
        """Return whether a request may take effect while earlier ones of its API wait for a sync.

        This has no effect, so no quota, metric or fault rule sees a request that must wait.
        """
        if len(frame) > DECODED_AT_ONCE_BYTES_MAX:
            return False
        try:
            key, version, _, _, body_position = request_header_fields(frame, self.limits)
            api = self._apis.get(key)
            if api is None or api.may_overlap is None or not api.serves(version):
                return False
            decode = codec.decoder(api.request, version, exact=False, limits=self.limits)
            request = decode(frame, body_position)
        except ProtocolError:
            return False  # `dispatch` reports it when its turn has come
        with contained(f"deciding whether a {api.name} may overlap"):
            return api.may_overlap(request, version, self.services)
        return False

    def _add_route(self, routes: Routes, key: int, version: int) -> Route | CachingRoute:
        api = self._apis.get(key)
        if api is not None and key == ApiKey.API_VERSIONS and not api.serves(version):
            return self._route_of_unknown_api_versions(api)
        route = self._with_features(self.plain_route(key, version), version)
        routes[key, version] = route
        return route

    def plain_route(self, key: int, version: int) -> Route:
        """Build a route without wrappers. Raises CloseConnection if it is not supported."""
        api = self._apis.get(key)
        if api is None:
            raise CloseConnection(f"API key {key} is not supported")
        if not api.serves(version):
            raise self._unsupported(api, version)
        decoder = RequestDecoder(api, version, self.limits, self.memory, self._wide_decodings)
        return Route(api, decoder, ResponseEncoder(api, version, self._large_responses[key]))

    def _with_features(self, route: Route, version: int) -> Route | CachingRoute:
        """Wrap a route in the features that are on, from the innermost to the outermost."""
        api, quotas, add_metrics = route.api, self.quotas, self.add_metrics
        hook = self._intercepts.get(api.key)
        if hook:
            handle = route.handle
            route.handle = lambda request, ctx: hook(request, ctx, handle)
        if quotas or add_metrics:
            route.handle = with_error_responses(api, route.handle)
        if quotas:
            quotas.wrap(route)
        if add_metrics:
            route.handle = add_metrics(api, version, route.handle)
        # The other features must see every request, so they rule out the cache.
        if api.key == ApiKey.METADATA and not (hook or quotas or add_metrics):
            return CachingRoute(route, self._metadata)
        return route

    def intercept(self, key: ApiKey, hook: Intercept | None) -> None:
        """Let `hook(request, ctx, handle)` serve every request of an API. None takes it away."""
        if hook is None:
            self._intercepts.pop(key, None)
        else:
            self._intercepts[key] = hook
        self._routes.clear()
        self._routes_with_quotas.clear()

    @property
    def quotas(self) -> ClientQuotas | None:
        """The usage of this broker's clients, or None while no quota exists."""
        return self._quotas if self._enforces_quotas and self.services.image.kept.quotas else None

    @cached_property
    def _quotas(self) -> ClientQuotas:
        from .quotas import ClientQuotas

        return ClientQuotas(self.services)

    def _route_of_unknown_api_versions(self, api: Api) -> Route:
        """Build a route that ignores the request, and names the supported versions in version 0."""
        from kbroker.broker.handlers.api_versions import unsupported_version

        route = self.plain_route(api.key, 0)
        route.decode = lambda *_: api.request()
        route.handle = lambda *_: unsupported_version(api.min_version, api.max_version)
        return route

    def _unsupported(self, api: Api, version: int) -> CloseConnection:
        if 0 <= version < api.min_version and self._log_once.is_news(api.key):
            # Many clients only reconnect, so that their commits or writes fail in silence.
            log.warning(
                "a client sends %s in version %d, which Kafka has removed, so these requests "
                "fail; upgrade the client, or try --as 3.9",
                api.name,
                version,
            )
        return CloseConnection(
            # Not `api.versions`: Produce is advertised from version 0, as in Kafka.
            f"{api.name} is supported in versions {api.min_version}-{api.max_version}, "
            f"not {version}"
        )

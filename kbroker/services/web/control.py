"""The test operations over HTTP: `faults.add` is POST /v1/faults/add, with JSON in and out.

An error has the status 400 for a wrong field (InvalidArgument), 401 for a missing or wrong token,
403 for a foreign Host or Origin, 404 for an unknown operation, 409 for a failure (ControlError),
413 for too large a body, 503 for too many requests at once, and 504 for WaitTimeout.

No operation takes a file path. `kill` and `pause` send no signal: the broker crashes or hangs
inside its process. A node whose process was killed is reached again once it is started with
`kbroker serve --config`. The fixtures, and the nodes of a cluster, do not use this service: they
reach the operations through a separate loopback port with a random secret.
"""

import json
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import trio
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from kbroker.client.record_json.forms import bytes_json
from kbroker.harness.control.errors import ControlError, InvalidArgument, WaitTimeout, unknown
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations import OPERATIONS, perform
from kbroker.harness.control.signatures import http_path

from .connection_quota import connections_max
from .guards import Guarded, error_response
from .openapi import describe

if TYPE_CHECKING:
    from starlette.requests import Request
    from starlette.types import ASGIApp, Scope

    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.messages import Fields

    from .hosts import Hosts

WAITS_SHARE_MAX: Final = 0.75  # of the connections, so that some remain for other calls
ABANDONED_WAITS_MAX: Final = 16
_NAMES: Final = {http_path(name): name for name in OPERATIONS}
_WAITS: Final = [name for name in OPERATIONS if name.startswith("wait.")]
# Not 408 for a wait: some clients repeat a request that gets it.
_STATUSES: Final = (
    (InvalidArgument, HTTPStatus.BAD_REQUEST),
    (WaitTimeout, HTTPStatus.GATEWAY_TIMEOUT),
    (ControlError, HTTPStatus.CONFLICT),
)


class _Guarded(Guarded):
    """Guards under which no call waits behind the calls that it would end.

    Any operation may take long, such as `produce` until `resume`. So each has its own queue.
    """

    def queue_name(self, scope: Scope) -> str:
        return _NAMES.get(scope["path"], "")

    def check_load(self, scope: Scope) -> Response | None:
        if self.queue_name(scope) in _WAITS:
            waits = sum(map(self.pending, _WAITS))
            if waits >= connections_max() * WAITS_SHARE_MAX:
                sentence = f"{waits} waits are open, and other calls need the other connections."
                return self.refuse(HTTPStatus.SERVICE_UNAVAILABLE, sentence)
        return super().check_load(scope)


def control_app(hub: Hub, token: str, hosts: Hosts) -> ASGIApp:
    """Create the application, which requires `token` and one of `hosts`."""
    abandoned: list[trio.CancelScope] = []  # the waits whose clients have left, oldest first

    async def operate(request: Request) -> Response:
        try:
            result = await perform(
                hub, _NAMES[request.scope["path"]], parse_arguments(await request.body())
            )
        except ControlError as error:
            kind, status = next(each for each in _STATUSES if isinstance(error, each[0]))
            return error_response(status, str(error), kind.__name__)
        return Response(json.dumps(result, default=bytes_json), media_type="application/json")

    async def wait(request: Request) -> Response:
        await request.body()  # so that only the disconnect remains to be received
        sentence = f"The clients of over {ABANDONED_WAITS_MAX} waits have closed their connections."
        response = error_response(HTTPStatus.SERVICE_UNAVAILABLE, sentence)
        async with plain_nursery() as nursery:
            nursery.start_soon(_limit_abandoned, request, nursery.cancel_scope, abandoned)
            response = await operate(request)
            nursery.cancel_scope.cancel()
        return response

    routes = [
        Route(path, wait if name in _WAITS else operate, methods=["POST"])
        for path, name in _NAMES.items()
    ]
    routes.append(Route("/openapi.json", _openapi))
    app = Starlette(routes=routes, exception_handlers={HTTPException: _no_route})
    return _Guarded(app, token, hosts=hosts)


def parse_arguments(body: bytes) -> Fields:
    """Parse the body of a call. Raises InvalidArgument unless it is a JSON object or empty."""
    try:
        arguments = json.loads(body.strip() or b"{}")
    except (ValueError, RecursionError) as error:
        raise InvalidArgument(f"The body is not JSON: {error}.") from error
    if not isinstance(arguments, dict):
        raise InvalidArgument("The body must be a JSON object.")
    return arguments


async def _openapi(request: Request) -> Response:
    return JSONResponse(describe(OPERATIONS))


async def _limit_abandoned(
    request: Request, wait: trio.CancelScope, abandoned: list[trio.CancelScope]
) -> None:
    """List a wait once its client has left, and cancel the oldest, which hold others' turns.

    The newest continue, since a client that has closed only its sending side looks the same.
    """
    await request.receive()
    abandoned.append(wait)
    try:
        for each in abandoned[:-ABANDONED_WAITS_MAX]:
            each.cancel()
        await trio.sleep_forever()
    finally:
        abandoned.remove(wait)


async def _no_route(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    if error.status_code == HTTPStatus.METHOD_NOT_ALLOWED:
        allowed = (error.headers or {})["Allow"]
        response = error_response(HTTPStatus.METHOD_NOT_ALLOWED, f"Use {allowed}.")
        response.headers["Allow"] = allowed
        return response
    sentence = unknown("path", request.scope["path"], [*_NAMES, "/openapi.json"])
    return error_response(HTTPStatus.NOT_FOUND, str(sentence))

"""The console's HTTP application: the static files, and with the token, POST /api/CALL."""

import json
from dataclasses import dataclass
from http import HTTPStatus
from importlib.resources import files
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

import trio
from starlette.datastructures import MutableHeaders
from starlette.responses import Response
from starlette.routing import Route, Router

from kbroker.client.admin.topics import LOSSES
from kbroker.client.errors import ClientError
from kbroker.client.record_json.forms import bytes_json
from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import ControlError, InvalidArgument, unknown
from kbroker.harness.control.operations import perform
from kbroker.harness.control.signatures import Operation
from kbroker.services.web.control import parse_arguments
from kbroker.services.web.guards import Guarded, error_response
from kbroker.wire.errors import ErrorCode

from . import cluster, groups, producing, records, rules, schemas, security, topics
from .condition import OPERATORS
from .context import Context

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import AbstractAsyncContextManager

    from starlette.requests import Request
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from kbroker.client.admin.subjects import Request as SendRequest
    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.kept.archive import Manifest
    from kbroker.harness.control.messages import Fields
    from kbroker.services.web.hosts import Hosts

    from .context import Decode, Encode


CALL_TIMEOUT_S: Final = 20.0
CALLS: Final = {
    "cluster": Operation(cluster.overview),
    "quorum": Operation(cluster.liveness),
    "transactions": Operation(cluster.transactions),
    "topics": Operation(topics.listing),
    "topics.partitions": Operation(topics.partitions),
    "topics.configs": Operation(topics.configs),
    "topics.configure": Operation(topics.configure),
    "topics.create": Operation(topics.create),
    "topics.empty": Operation(topics.empty),
    "topics.delete": Operation(topics.delete),
    "records": Operation(records.read),
    "records.tail": Operation(records.tail),
    "records.detail": Operation(records.detail),
    "records.line": Operation(records.line),
    "records.export": Operation(records.export),
    "records.produce": Operation(producing.produce),
    "groups": Operation(groups.listing),
    "groups.describe": Operation(groups.describe),
    "groups.plan": Operation(groups.plan),
    "groups.reset": Operation(groups.reset),
    "groups.delete": Operation(groups.delete),
    "acls": Operation(security.acls),
    "acls.add": Operation(security.add_acl),
    "acls.remove": Operation(security.remove_acl),
    "users": Operation(security.users),
    "users.set": Operation(security.set_user),
    "users.delete": Operation(security.delete_user),
}
# These need no broker.
SCHEMA_CALLS: Final = {
    "schemas": Operation(schemas.listing),
    "schemas.describe": Operation(schemas.describe),
    "schemas.topic": Operation(schemas.topic_subjects),
    "schemas.check": Operation(schemas.check),
    "schemas.register": Operation(schemas.register),
    "schemas.level": Operation(schemas.set_level),
}
_CONTROL: Final = "control."
_MEDIA_TYPES: Final = {
    "html": "text/html",
    "css": "text/css",
    "js": "text/javascript",
    "svg": "image/svg+xml",
}
_HEADERS: Final = {
    # With trusted types and no policy, the browser refuses to parse any string as HTML.
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cache-Control": "no-store",
}


@dataclass(frozen=True, slots=True)
class Console:
    """What the console shows. With `control`, it also offers the test operations of that hub."""

    connect: Callable[[], AbstractAsyncContextManager[Cluster]]
    control: Hub | None = None
    decode: Decode | None = None
    checked: Hub | None = None  # whose findings it shows, even without `control`
    registry: SendRequest | None = None
    encode: Encode | None = None
    kept: Manifest | None = None  # of a failed test, whose brokers refuse changes

    async def call(self, name: str, arguments: Fields) -> Fields:
        """Carry out a call. Raises ControlError or ClientError."""
        if name == "about":
            return {
                "has_control": self.control is not None,
                "has_check": self.checked is not None,
                "has_registry": self.registry is not None,
                "is_read_only": self.kept is not None,
                "has_story": self.kept is not None,
                "choices": _choices(),
                "losses": LOSSES,
                "rules": {} if self.checked is None else rules.descriptions(),
            }
        if name == "story" and self.kept is not None:
            return self.kept.first_page()
        if name in SCHEMA_CALLS:
            return await self._call_registry(SCHEMA_CALLS[name], arguments)
        if name == "findings":
            if self.checked is None:
                raise ControlError("This needs a broker that was started with --console --check.")
            return await perform(self.checked, name, {"running": arguments.get("running")})
        if name.startswith(_CONTROL):
            if self.control is None:
                raise ControlError("This needs a broker that was started with --console --control.")
            return await perform(self.control, name.removeprefix(_CONTROL), arguments)
        if name not in CALLS:
            raise unknown("call", name, CALLS)
        given = CALLS[name].checked(arguments)
        with trio.move_on_after(CALL_TIMEOUT_S):
            async with self.connect() as client:
                context = Context(client, self.decode, encode=self.encode)
                result = await CALLS[name].function(context, **given) or {}
                if name == "cluster" and self.kept is not None:
                    _show_absent_nodes(dict(self.kept.story.absent_nodes), result, context)
                return result | {"warnings": context.warnings}
        raise ControlError(
            f"The cluster did not respond in {CALL_TIMEOUT_S:g} s. A change may still take effect."
        )

    async def _call_registry(self, operation: Operation, arguments: Fields) -> Fields:
        if self.registry is None:
            raise ControlError("This needs --registry, or kbroker console --registry-url URL.")
        given = operation.checked(arguments)
        with trio.move_on_after(CALL_TIMEOUT_S):
            return await operation.function(schemas.Registry(self.registry), **given) or {}
        raise ControlError(
            f"The registry did not respond in {CALL_TIMEOUT_S:g} s. A change may still take effect."
        )


def _show_absent_nodes(states: dict[int, str], overview: Fields, context: Context) -> None:
    """Give the nodes of a failed test their states at the time of the failure."""
    for node in overview["nodes"]:
        node["state"] = states.get(node["id"], node["state"])
    if states:
        context.warnings.append(
            "The nodes' states are those at the failure. Leaders, replicas and the quorum are "
            "those of the opened copy, in which all nodes run."
        )


def console_app(console: Console, token: str, hosts: Hosts) -> ASGIApp:
    """Create the application, with its guards."""

    async def call(request: Request) -> Response:
        try:
            arguments = parse_arguments(await request.body())
            result = await console.call(request.path_params["name"], arguments)
        except InvalidArgument as error:
            return error_response(HTTPStatus.BAD_REQUEST, str(error))
        except (ControlError, ClientError, UserError) as error:
            return error_response(HTTPStatus.CONFLICT, str(error))
        return Response(json.dumps(result, default=bytes_json), media_type="application/json")

    api = Guarded(Router([Route("/api/{name}", call, methods=["POST"])]), token, hosts=hosts)
    static = Guarded(Router(_static_routes()), None, hosts=hosts, body_bytes_max=0)

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).update(_HEADERS)
            await send(message)

        chosen = api if scope.get("path", "").startswith("/api/") else static
        await chosen(scope, receive, send_with_headers)

    return app


def console_url(server_url: str, token: str) -> str:
    """Return the URL to print. The token is in the fragment, which browsers do not send."""
    return f"{server_url}/#token={quote(token, safe='')}"


def _choices() -> dict[str, list[str]]:
    """Return the values that the forms offer, by the name of their field."""
    from kbroker.broker.apis import (
        APIS,  # here, because `kbroker console` starts without the handlers
    )

    return {
        "api": sorted(each.name for each in APIS if not each.name.startswith("Sasl")),
        "operator": list(OPERATORS),
        "error": sorted(code.name for code in ErrorCode if code is not ErrorCode.NONE),
        **{field: list(choices) for field, choices in security.ACL_CHOICES.items()},
    }


def _static_routes() -> list[Route]:
    routes = []
    for file in (files(__package__) / "static").iterdir():
        if media_type := _MEDIA_TYPES.get(file.name.rpartition(".")[2]):
            response = Response(file.read_bytes(), media_type=media_type)
            routes.append(
                Route(f"/{file.name.removesuffix('index.html')}", response, methods=["GET"])
            )
    return routes

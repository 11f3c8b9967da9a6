"""Routes HTTP requests to the handlers."""

import json
from collections.abc import Callable
from http import HTTPStatus
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote

from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route

from kbroker.services.registry.errors import Code, RegistryError, unsupported
from kbroker.services.registry.login import basic_credentials
from kbroker.services.registry.schema import SCHEMA_BYTES_MAX, TYPES
from kbroker.services.web.guards import LOOPBACK, Guarded, error_response

from . import deletion, media_types, reads, registration, settings
from .call import Call
from .tolerance import Tolerance

if TYPE_CHECKING:
    from starlette.requests import Request
    from starlette.types import ASGIApp

    from kbroker.services.registry.state import Record, State
    from kbroker.services.registry.store import Store
    from kbroker.services.web.hosts import Hosts

type Handler = Callable[[Call], object]
type Methods = dict[str, Handler]

BODY_BYTES_MAX: Final = 2 * SCHEMA_BYTES_MAX

_CONFIG: Final[Methods] = {
    "GET": settings.get_config,
    "PUT": settings.set_config,
    "DELETE": settings.delete_config,
}
_MODE: Final[Methods] = {
    "GET": settings.get_mode,
    "PUT": settings.set_mode,
    "DELETE": settings.delete_mode,
}
ROUTES: Final[dict[str, Methods]] = {
    "": {"GET": lambda _: {}},
    "contexts": {"GET": reads.list_contexts},
    "contexts/:context": {"GET": lambda _: {}, "DELETE": deletion.delete_context},
    "v1/metadata/id": {"GET": reads.get_cluster_ids},
    "v1/metadata/version": {"GET": reads.get_server_version},
    "schemas": {"GET": reads.list_schemas},
    "schemas/types": {"GET": lambda _: TYPES},
    "schemas/ids/:id": {"GET": reads.get_schema},
    "schemas/ids/:id/schema": {"GET": lambda call: reads.get_schema(call)["schema"]},
    "schemas/ids/:id/subjects": {"GET": reads.list_subjects_of_id},
    "schemas/ids/:id/versions": {"GET": reads.list_versions_of_id},
    "schemas/guids/:guid": {"GET": reads.get_schema_by_guid},
    "schemas/guids/:guid/ids": {"GET": reads.list_ids_of_guid},
    "subjects": {"GET": reads.list_subjects},
    "subjects/:subject": {"POST": registration.look_up, "DELETE": deletion.delete_subject},
    "subjects/:subject/metadata": {"GET": reads.get_latest_with_metadata},
    "subjects/:subject/versions": {"GET": reads.list_versions, "POST": registration.register},
    "subjects/:subject/versions/:version": {
        "GET": reads.get_version,
        "DELETE": deletion.delete_version,
    },
    "subjects/:subject/versions/:version/schema": {
        "GET": lambda call: reads.get_version(call)["schema"]
    },
    "subjects/:subject/versions/:version/referencedby": {"GET": reads.list_referrers},
    "compatibility/subjects/:subject/versions": {"POST": registration.check_compatibility},
    "compatibility/subjects/:subject/versions/:version": {"POST": registration.check_compatibility},
    "config": _CONFIG,
    "config/:scope": _CONFIG,
    "mode": _MODE,
    "mode/:scope": _MODE,
}


class _Guarded(Guarded):
    """Guards that ask for a login, and refuse in the form that Confluent's clients can read."""

    on_refusal: Callable[[str, str | None], None]
    scheme = "Basic"
    unauthorized = "The login is missing or wrong. Send it with HTTP Basic authentication."

    def refuse(self, status: HTTPStatus, message: str) -> Response:
        self.on_refusal(f"{status:d} {message}", None)
        response = error_response(status, message, error_code=status)
        if status is HTTPStatus.UNAUTHORIZED:
            response.headers["WWW-Authenticate"] = 'Basic realm="Schema Registry"'
        return response


def registry_app(
    store: Store,
    hosts: Hosts = LOOPBACK,
    login: bytes | None = None,
    *,
    validates: bool = True,
    is_strict: bool = False,
    on_refusal: Callable[[str, str | None], None] = lambda *_: None,
    on_registration: Callable[[str], None] = lambda _: None,
) -> ASGIApp:
    """Create the application, which is open to all unless it has a `login`.

    `validates` is the default of the config `validateNewSchemas`. With `is_strict`, the registry
    refuses the requests that Confluent's refuses, instead of warning about them. `on_refusal`
    gets a text, and the subject if something of it was not found.
    """
    tolerance = Tolerance(is_strict=is_strict)

    async def respond(request: Request) -> Response:
        accept = ",".join(request.headers.getlist("accept"))
        media_type = media_types.response_type(accept)
        path: dict[str, str] = {}
        try:
            handle, path = _find_handler(request)
            media_types.check(request.headers.get("content-type"), accept, tolerance)
            text = await serve(request, handle, path)
        except RegistryError as error:
            what = f"{request.method} {request.scope['path']}: {error.status:d} {error}"
            on_refusal(what, path.get("subject") if error.status == HTTPStatus.NOT_FOUND else None)
            content = json.dumps({"error_code": error.code, "message": str(error)})
            return Response(content, error.status, media_type=media_type)
        if handle is registration.register:
            on_registration(path["subject"])
        if text == "null":
            return Response(status_code=HTTPStatus.NO_CONTENT)
        return Response(text, media_type=media_type)

    async def serve(request: Request, handle: Handler, path: dict[str, str]) -> str:
        content = await request.body()

        def decide(state: State) -> tuple[str, list[Record]]:
            call = Call(state, path, request.query_params, content, validates, tolerance)
            result = handle(call)
            return result if isinstance(result, str) else json.dumps(result), call.records

        if request.method in ("GET", "HEAD"):
            return (await store.read(decide))[0]
        return await store.change(decide)

    route = Route("/{path:path}", respond, methods=["GET", "POST", "PUT", "DELETE"])
    token = None if login is None else basic_credentials(login)
    app = _Guarded(Starlette(routes=[route]), token, hosts=hosts, body_bytes_max=BODY_BYTES_MAX)
    app.on_refusal = on_refusal
    return app


def find_route(raw_path: str) -> tuple[Methods, dict[str, str]]:
    """Return a path's handlers and parameters. Raises RegistryError if it is out of scope."""
    # Split before decoding: the subjects of Protobuf imports contain slashes.
    segments = list(map(unquote, raw_path.strip("/").split("/")))
    outer = {}
    match segments:
        case ["contexts", context, _, *_]:
            outer, segments = {"context": context}, segments[2:]
    for pattern, methods in ROUTES.items():
        names = pattern.split("/")
        if len(names) == len(segments):
            pairs = list(zip(names, segments, strict=True))
            if all(name.startswith(":") or name == given for name, given in pairs):
                return methods, outer | {n[1:]: given for n, given in pairs if n.startswith(":")}
    if segments[0] in ("exporters", "dek-registry"):
        raise unsupported(segments[0])
    return {}, {}


def _find_handler(request: Request) -> tuple[Handler, dict[str, str]]:
    """Return a request's handler and its path's parameters. Raises RegistryError."""
    methods, path = find_route(request.scope["raw_path"].decode(errors="replace"))
    method = "GET" if request.method == "HEAD" else request.method
    if not methods:
        raise RegistryError(Code.NOT_FOUND, "HTTP 404 Not Found")
    if method not in methods:
        raise RegistryError(Code.METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed")
    return methods[method], path

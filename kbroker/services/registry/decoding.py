"""Decodes keys and values in Confluent's framing.

The schema id precedes the payload or is in a header. It is a zero byte and a 4-byte number, or, in
a header, a byte of 1 and a 16-byte GUID. For Protobuf, the indexes of the message follow it.
"""

from __future__ import annotations

import json
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import TYPE_CHECKING, Final
from urllib.parse import quote, unquote_to_bytes, urlsplit
from uuid import UUID

import trio

from kbroker.common.inputs import UserError

from .budget import Budget, TooCostly, within
from .cache import SizedCache
from .errors import RegistryError
from .formats import parse_source, source_of
from .login import LOGIN_VARIABLE, basic_credentials, configured_login
from .schema import SCHEMA_BYTES_MAX, compact_json, schema_from
from .subjects import context_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .formats import Source
    from .schema import Reference, Schema
    from .state import State
    from .store import Store

ID_BYTES: Final = 5
GUID_BYTES: Final = 17
TIMEOUT_S: Final = 30.0
RESPONSE_BYTES_MAX: Final = 8 * SCHEMA_BYTES_MAX
FETCHED_BYTES_MAX: Final = 32 << 20
_ENTRY_BYTES: Final = 1024


class Unreachable(ValueError):
    """The registry did not respond properly, so other records would fail too."""


async def decode_stored(store: Store, content: bytes, header: bytes | None = None) -> str | None:
    """Decode like `Decoder.decode`, with the registry of this process."""
    if not _is_framed(content, header):
        return None
    schema_id, payload = _split(content, header)

    def find(state: State) -> Source:
        with _explained(schema_id):
            return source_of(state.using(schema_id)[0].resolvable(), state.resolve)

    try:
        source = await store.read(find)
    except RegistryError as error:
        raise ValueError(str(error)) from error
    # Not in `read`, where the registry's requests would wait for it.
    with _explained(schema_id):
        return await trio.to_thread.run_sync(_decode, source, payload, abandon_on_cancel=True)


class Decoder:
    """Decodes with the schemas of the registry at a URL."""

    def __init__(self, url: str) -> None:
        """Use the login in `url`, or else the configured one. Raises UserError."""
        wrong = UserError("The registry's URL must be http[s]://[USER:PASSWORD@]HOST[:PORT].")
        try:
            parts = urlsplit(url)
            self._address = parts.hostname or "", parts.port
        except ValueError:
            raise wrong from None
        # An @ after the host means that a password has an unescaped / ? or #.
        is_cut = "@" in parts.path + parts.query + parts.fragment and ":" in parts.netloc
        if parts.scheme not in ("http", "https") or not self._address[0] or is_cut:
            raise wrong
        given, _, address = parts.netloc.rpartition("@")
        self._url = parts._replace(netloc=address)  # messages show it
        login = unquote_to_bytes(given) or configured_login()
        self._headers = {"Authorization": f"Basic {basic_credentials(login)}"} if login else {}
        self._sources = SizedCache(self._fetch, FETCHED_BYTES_MAX)

    def decode(self, content: bytes, header: bytes | None = None) -> str | None:
        """Return JSON text, or None if there is no schema id. Blocks. Raises ValueError."""
        if not _is_framed(content, header):
            return None
        schema_id, payload = _split(content, header)
        with _explained(schema_id):
            return _decode(self._sources.get(schema_id), payload)

    async def decode_in_thread(self, content: bytes, header: bytes | None = None) -> str | None:
        if not _is_framed(content, header):
            return None
        return await trio.to_thread.run_sync(self.decode, content, header, abandon_on_cancel=True)

    def _fetch(self, schema_id: int | str) -> tuple[Source, int]:
        kind = "guids" if isinstance(schema_id, str) else "ids"
        source = source_of(self._get(f"/schemas/{kind}/{schema_id}"), self._resolve)
        return source, _ENTRY_BYTES + source.size

    def _resolve(self, reference: Reference) -> Schema:
        subject = quote(reference.subject, safe="")
        return self._get(f"/subjects/{subject}/versions/{reference.version}?deleted=true")

    def request(self, method: str, path: str, body: object = None) -> tuple[int, object]:
        """Return the status and JSON of the registry's response. Blocks. Raises Unreachable."""
        connect = HTTPSConnection if self._url.scheme == "https" else HTTPConnection
        content = None if body is None else json.dumps(body)
        headers = self._headers | ({"Content-Type": "application/json"} if content else {})
        try:
            with closing(connect(*self._address, timeout=TIMEOUT_S)) as connection:
                connection.request(method, self._url.path.rstrip("/") + path, content, headers)
                with connection.getresponse() as response:
                    if response.status == HTTPStatus.UNAUTHORIZED:
                        raise ValueError(f"it needs the right USER:PASSWORD in {LOGIN_VARIABLE}")
                    return response.status, json.loads(response.read(RESPONSE_BYTES_MAX))
        except (OSError, HTTPException, ValueError) as error:
            raise self._unreachable(str(error)) from error

    def _unreachable(self, reason: str) -> Unreachable:
        return Unreachable(f"Cannot use the registry at {self._url.geturl()}: {reason}.")

    def _get(self, path: str) -> Schema:
        status, fields = self.request("GET", path)
        if status == HTTPStatus.NOT_FOUND:
            raise ValueError("the registry does not have it")
        if status != HTTPStatus.OK or not isinstance(fields, dict):
            raise self._unreachable(f"HTTP {status}, {fields!r:.200}")
        return schema_from(fields).in_context(context_of(str(fields.get("subject"))))


def _is_framed(content: bytes, header: bytes | None) -> bool:
    if header is not None:
        return True
    # Ids start at 1, so a small 64-bit integer, which is a common key, does not count.
    return len(content) >= ID_BYTES and content[0] == 0 and any(content[1:ID_BYTES])


def _split(content: bytes, header: bytes | None) -> tuple[int | str, bytes]:
    """Separate the id, which must be within the header if there is one, from the payload."""
    framed, available = (header or b"") + content, len(content if header is None else header)
    if available >= ID_BYTES and framed[0] == 0:
        return int.from_bytes(framed[1:ID_BYTES]), framed[ID_BYTES:]
    if available >= GUID_BYTES and framed[0] == 1:
        return str(UUID(bytes=framed[1:GUID_BYTES])), framed[GUID_BYTES:]
    raise ValueError("Cannot decode: the header has neither a schema id nor a GUID.")


def _decode(source: Source, payload: bytes) -> str:
    parsed = parse_source(source)
    with within(Budget(len(payload))):
        text = compact_json(parsed.decode(payload))
    return text.encode(errors="backslashreplace").decode()  # JSON allows unpaired surrogates


@contextmanager
def _explained(schema_id: int | str) -> Iterator[None]:
    """Turn the failure to decode one record into a ValueError that names the schema."""
    try:
        yield
    except Unreachable:
        raise
    except (ValueError, RecursionError, RegistryError) as error:
        reason = (error.reason if isinstance(error, TooCostly) else str(error)).rstrip(".")
        raise ValueError(f"Cannot decode with schema {schema_id}: {reason:.300}.") from error

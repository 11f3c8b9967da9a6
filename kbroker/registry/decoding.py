"""Decodes keys and values in Confluent's framing: a zero byte, a 4-byte schema id, the payload."""

from __future__ import annotations

import json
from contextlib import closing
from functools import lru_cache
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import TYPE_CHECKING, Final
from urllib.parse import quote, unquote_to_bytes, urlsplit

import trio

from kbroker.local.inputs import UserError

from .errors import RegistryError
from .formats import CACHED_MAX, parse
from .login import LOGIN_VARIABLE, basic_credentials, configured_login
from .schema import SCHEMA_BYTES_MAX, compact_json, schema_from

if TYPE_CHECKING:
    from collections.abc import Callable

    from .formats.parsed import Parsed
    from .schema import Reference, Schema
    from .state import State
    from .store import Store

HEADER_BYTES: Final = 5
TIMEOUT_S: Final = 30.0
RESPONSE_BYTES_MAX: Final = 8 * SCHEMA_BYTES_MAX


class Unreachable(ValueError):
    """The registry did not respond properly, so other records would fail too."""


async def decode_stored(store: Store, content: bytes) -> str | None:
    """Decode like `Decoder.decode`, with the registry of this process."""

    def decode(state: State) -> str:
        return _decode(content, lambda number: parse(state.schema(number), state.resolve))

    try:
        return await store.read(decode) if _is_framed(content) else None
    except RegistryError as error:
        raise ValueError(str(error)) from error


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
        self._find = lru_cache(CACHED_MAX)(self._fetch)

    def decode(self, content: bytes) -> str | None:
        """Return JSON text, or None if there is no schema id. Blocks. Raises ValueError."""
        return _decode(content, self._find) if _is_framed(content) else None

    async def decode_in_thread(self, content: bytes) -> str | None:
        if not _is_framed(content):
            return None
        return await trio.to_thread.run_sync(self.decode, content, abandon_on_cancel=True)

    def _fetch(self, schema_id: int) -> Parsed:
        return parse(self._get(f"/schemas/ids/{schema_id}"), self._resolve)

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
        return schema_from(fields)


def _is_framed(content: bytes) -> bool:
    # Ids start at 1, so a small 64-bit integer, which is a common key, does not count.
    return len(content) >= HEADER_BYTES and content[0] == 0 and any(content[1:HEADER_BYTES])


def _decode(content: bytes, find: Callable[[int], Parsed]) -> str:
    schema_id = int.from_bytes(content[1:HEADER_BYTES])
    try:
        text = compact_json(find(schema_id).decode(content[HEADER_BYTES:]))
    except Unreachable:
        raise
    except (ValueError, RecursionError, RegistryError) as error:
        reason = str(error).rstrip(".")
        raise ValueError(f"Cannot decode with schema {schema_id}: {reason:.300}.") from error
    return text.encode(errors="backslashreplace").decode()  # JSON allows unpaired surrogates

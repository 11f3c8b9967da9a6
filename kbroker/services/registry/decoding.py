"""Decodes keys and values in Confluent's framing.

The schema id precedes the payload or is in a header. It is a zero byte and a 4-byte number, or, in
a header, a byte of 1 and a 16-byte GUID. For Protobuf, the indexes of the message follow it.

Avro's local and nanosecond timestamps, and times outside the years 1 to 9999, become numbers. For
Protobuf, a hyphen in a name becomes `_`, and a schema that repeats a field's number or name cannot
be used.
"""

import json
import ssl
import time
import weakref
from contextlib import ExitStack, suppress
from functools import lru_cache
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import quote, unquote_to_bytes, urlsplit
from uuid import UUID

import trio

from kbroker.client.admin.subjects import Subjects
from kbroker.client.record_json.notes import Notes
from kbroker.client.records.schema_ids import GUID_BYTES, ID_BYTES, is_framed, schema_id_in
from kbroker.common.inputs import UserError
from kbroker.local.secure.registry import LOGIN_VARIABLE
from kbroker.system.trust import trust_the_system

from .budget import TooCostly
from .cache import SizedCache
from .choosing import Catalogue, Chooser
from .encoding import (
    SUBJECTS_MAX,
    decode_payload,
    encode_record,
    no_subject,
    original_bytes,
    schema_hash,
)
from .errors import Code, RegistryError
from .formats import source_of
from .login import basic_credentials, configured_login
from .schema import NUMBER_MAX, SCHEMA_BYTES_MAX, schema_from
from .subjects import context_of

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from http.client import HTTPResponse

    from kbroker.client.record_json.forms import GivenRecord, SchemaName

    from .encoding import Find, Found
    from .formats import Source
    from .formats.parsed import Variant
    from .schema import Fields, Reference, Schema
    from .state import State
    from .store import Store

TIMEOUT_S: Final = 30.0
IDLE_MAX_S: Final = 5.0  # of a connection: a firewall may drop it later without telling
RESPONSE_BYTES_MAX: Final = 8 * SCHEMA_BYTES_MAX
FETCHED_BYTES_MAX: Final = 32 << 20
DECODED_BYTES_MAX: Final = 256 << 20  # of one call of `decode_all_stored`
_ENTRY_BYTES: Final = 1024


class Unreachable(ValueError):
    """The registry did not respond properly, so other records would fail too."""


class Decoded(NamedTuple):
    """JSON text, and what else it takes to encode it again."""

    text: str
    schema_id: int | str
    variant: Variant
    source: Source
    payload: bytes

    @property
    def schema_type(self) -> str:
        return self.source.type

    def schema_fields(self, part: str) -> dict[str, object]:
        """Return the fields by which `produce --json` encodes this "key" or "value" again."""
        fields = {"schema_id": self.schema_id, "schema_hash": schema_hash(self.source)}
        variant = {"message": self.variant.message, "branches": self.variant.branches}
        given = fields | {name: each for name, each in variant.items() if each}
        original = original_bytes(part, self.source, self.text, self.variant, self.payload)
        given |= {} if original is None else {"bytes": original}
        return {f"{part}_{name}": each for name, each in given.items()}


async def decode_stored(
    store: Store, content: bytes, header: bytes | None = None
) -> Decoded | None:
    """Decode like `Decoder.decode`, with the registry of this process."""
    try:
        (decoded,) = await decode_all_stored(store, [(content, header)])
    except RegistryError as error:
        raise ValueError(str(error)) from error
    if isinstance(decoded, ValueError):
        raise decoded
    return decoded


async def decode_all_stored(
    store: Store, contents: Sequence[tuple[bytes | None, bytes | None]]
) -> list[Decoded | ValueError | None]:
    """Decode keys or values, each given with its header, and return each one's outcome.

    Raises RegistryError if the registry cannot be read, or if the texts are too large together.
    """
    ids: dict[int | str, None] = {}
    for content, header in contents:
        if content is not None and is_framed(content, header):
            with suppress(ValueError):  # decoding reports it
                ids[_split(content[:GUID_BYTES], header)[0]] = None

    def find_all(state: State) -> dict[int | str, Source | str]:
        found: dict[int | str, Source | str] = {}
        for each in ids:
            try:
                found[each] = source_of(state.using(each)[0].resolvable(), state.resolve)
            except RegistryError as error:
                found[each] = str(error)
        return found

    def find(schema_id: int | str) -> Source:
        if isinstance(source := sources[schema_id], str):
            raise ValueError(source)
        return source

    def decode_all() -> list[Decoded | ValueError | None]:
        outcomes: list[Decoded | ValueError | None] = []
        size = 0
        for content, header in contents:
            trio.from_thread.check_cancelled()
            try:
                decoded = None if content is None else _decoded(find, content, header)
            except ValueError as error:
                outcomes.append(ValueError(str(error)))  # without the frames of its traceback
                continue
            outcomes.append(decoded)
            if decoded is not None and (size := size + len(decoded.text)) > DECODED_BYTES_MAX:
                raise RegistryError(Code.UNPROCESSABLE, "The records are too large to decode.")
        return outcomes

    if not ids and all(header is None for _, header in contents):
        return [None] * len(contents)
    sources = await store.read(find_all)
    # Not in `read`, where the registry's requests would wait for it.
    return await trio.to_thread.run_sync(decode_all, abandon_on_cancel=True)


class Decoder:
    """Decodes and encodes with the schemas of the registry at a URL."""

    def __init__(self, url: str, login: bytes | None = None) -> None:
        """Use the login in `url`, or `login`, or if that is None the configured one.

        Raises UserError.
        """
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
        login = unquote_to_bytes(given) or (configured_login() if login is None else login)
        self.login_place = "its URL" if given else LOGIN_VARIABLE  # for the error of a refusal
        self._headers = {"Authorization": f"Basic {basic_credentials(login)}"} if login else {}
        # Each with the time of its last use. At most as many as threads have asked at once.
        self._idle: list[tuple[HTTPConnection, float]] = []
        weakref.finalize(self, _close_all, self._idle)
        self.forget()

    def forget(self) -> None:
        """Fetch each schema again when it is next needed. Call this before reading more records.

        A registry that was reset gives its ids to other schemas, and nothing tells of that.
        """
        self._sources = SizedCache(self._fetch, FETCHED_BYTES_MAX)

    def decode(self, content: bytes, header: bytes | None = None) -> Decoded | None:
        """Decode a key or value, or return None without a schema id. Blocks. Raises ValueError."""
        return _decoded(self._sources.get, content, header)

    def versions(self, subject: str) -> list[int]:
        """List the versions of a subject, if it exists. Blocks. Raises UserError."""
        return Subjects(self.request).versions(subject)

    def subjects(self) -> list[str]:
        """List the subjects, if this user may. Blocks. Raises UserError."""
        try:
            listed = self.request("GET", "/subjects")[1]
        except Unreachable as error:
            raise UserError(str(error)) from error
        return list(map(str, listed)) if isinstance(listed, list) else []

    def finder(self) -> Find:
        """Return a function that finds schemas, and asks the registry once for each subject."""
        find_version = lru_cache(SUBJECTS_MAX)(self._find_version)

        def find(name: SchemaName) -> Found:
            try:
                if name.id is None:
                    return find_version(name)
                schema_id = str(UUID(name.id)) if isinstance(name.id, str) else name.id
                return schema_id, self._sources.get(schema_id)
            except Unreachable as error:
                raise UserError(str(error)) from error

        return find

    def catalogue(self) -> Catalogue:
        return Catalogue(self.finder(), self.versions, self.subjects, is_remote=True)

    async def encode(self, records: Sequence[GivenRecord]) -> list[GivenRecord]:
        """Encode the keys and values that are JSON, in a thread. Raises UserError."""
        chooser = Chooser(catalogue := self.catalogue(), Notes())
        return await trio.to_thread.run_sync(
            lambda: [encode_record(chooser.choose(each), catalogue.find) for each in records],
            abandon_on_cancel=True,
        )

    async def decode_in_thread(self, content: bytes, header: bytes | None = None) -> Decoded | None:
        return await trio.to_thread.run_sync(self.decode, content, header, abandon_on_cancel=True)

    def _fetch(self, schema_id: int | str) -> tuple[Source, int]:
        kind = "guids" if isinstance(schema_id, str) else "ids"
        source = source_of(self._get(f"/schemas/{kind}/{schema_id}"), self._resolve)
        return source, _ENTRY_BYTES + source.size

    def _find_version(self, name: SchemaName) -> Found:
        assert name.subject is not None
        path = f"/subjects/{quote(name.subject, safe='')}/versions/{name.version or 'latest'}"
        status, fields = self.request("GET", path)
        if isinstance(fields, dict) and fields.get("error_code") == Code.SUBJECT_NOT_FOUND:
            raise no_subject(name.subject, self.subjects())
        found = self._checked(status, fields)
        if type(schema_id := found.get("id")) is not int or not 0 <= schema_id <= NUMBER_MAX:
            raise self._unreachable("it gave no schema id")
        return schema_id, source_of(_schema_of(found), self._resolve)

    def _resolve(self, reference: Reference) -> Schema:
        subject = quote(reference.subject, safe="")
        return self._get(f"/subjects/{subject}/versions/{reference.version}?deleted=true")

    def request(self, method: str, path: str, body: object = None) -> tuple[int, object]:
        """Return the status and JSON of the registry's response. Blocks. Raises Unreachable."""
        content = None if body is None else json.dumps(body)
        headers = self._headers | ({"Content-Type": "application/json"} if content else {})

        def send() -> HTTPResponse:
            connection.request(method, self._url.path.rstrip("/") + path, content, headers)
            return connection.getresponse()

        try:
            # A POST only checks or finds a schema, or registers it unless it is there already.
            connection = self._connection(IDLE_MAX_S if method in ("GET", "POST") else 0)
            with ExitStack() as unless_reusable:
                unless_reusable.callback(connection.close)
                is_kept = connection.sock is not None
                try:
                    response = send()
                except OSError as error:
                    if not is_kept or isinstance(error, TimeoutError):
                        raise
                    connection.close()  # the registry has closed it, and these can be repeated
                    response = send()
                with response:
                    if response.status == HTTPStatus.UNAUTHORIZED:
                        raise ValueError(f"it needs the right USER:PASSWORD in {self.login_place}")
                    found = json.loads(response.read(RESPONSE_BYTES_MAX))
                    if response.isclosed():  # all of it was read
                        unless_reusable.pop_all()
                        self._idle.append((connection, time.monotonic()))
                    return response.status, found
        except (OSError, HTTPException, ValueError) as error:
            raise self._unreachable(str(error)) from error

    def _connection(self, idle_max_s: float) -> HTTPConnection:
        """Return a connection that no other thread uses. If it is closed, a request opens it."""
        try:
            connection, used_s = self._idle.pop()
        except IndexError:
            if self._url.scheme == "https":
                return https_connection(*self._address)
            return HTTPConnection(*self._address, timeout=TIMEOUT_S)
        if time.monotonic() - used_s >= idle_max_s:
            connection.close()
        return connection

    def _unreachable(self, reason: str) -> Unreachable:
        return Unreachable(f"Cannot use the registry at {self._url.geturl()}: {reason}.")

    def _get(self, path: str) -> Schema:
        return _schema_of(self._checked(*self.request("GET", path)))

    def _checked(self, status: int, fields: object) -> Fields:
        if status == HTTPStatus.NOT_FOUND:
            raise ValueError("the registry does not have it")
        if status != HTTPStatus.OK or not isinstance(fields, dict):
            raise self._unreachable(f"HTTP {status}, {fields!r:.200}")
        return fields


def _close_all(idle: list[tuple[HTTPConnection, float]]) -> None:
    for connection, _ in idle:
        connection.close()


def _schema_of(fields: Fields) -> Schema:
    return schema_from(fields).in_context(context_of(str(fields.get("subject"))))


def _split(content: bytes, header: bytes | None) -> tuple[int | str, bytes]:
    """Separate the id, which must be within the header if there is one, from the payload."""
    if (schema_id := schema_id_in(content if header is None else header)) is None:
        raise ValueError("Cannot decode: the header has neither a schema id nor a GUID.")
    framed = (header or b"") + content
    return schema_id, framed[ID_BYTES if isinstance(schema_id, int) else GUID_BYTES :]


def _decoded(
    find: Callable[[int | str], Source], content: bytes, header: bytes | None
) -> Decoded | None:
    if not is_framed(content, header):
        return None
    schema_id, payload = _split(content, header)
    try:
        source = find(schema_id)
        text, variant = decode_payload(source, payload)
    except Unreachable:
        raise
    except (ValueError, RecursionError, RegistryError) as error:
        reason = (error.reason if isinstance(error, TooCostly) else str(error)).rstrip(".")
        raise ValueError(f"Cannot decode with schema {schema_id}: {reason:.300}.") from error
    return Decoded(text, schema_id, variant, source, payload)


def https_connection(host: str, port: int | None) -> HTTPSConnection:
    context = trust_the_system(ssl.create_default_context())
    return HTTPSConnection(host, port, timeout=TIMEOUT_S, context=context)

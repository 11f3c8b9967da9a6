"""Turns the strings of an export into bytes, and finds those that may not be the record's."""

import re
from base64 import b64decode, b64encode
from contextlib import suppress
from decimal import Decimal
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.client.records.schema_ids import ID_BYTES
from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from kbroker.client.record_json.notes import Notes

type Fields = dict[str, Any]

PARTS: Final = ("key", "value")
TOOL_FIELD: Final = "exported_by"
ENCODINGS: Final = ("text", "base64", "hex", "auto")
MISSING_VALUES: Final = {"tombstone": None, "empty": ""}
EXACT_TOOLS: Final = "Export it with kcat -J or kbroker consume --json."
NOT_UTF_8: Final = re.compile("[\udc80-\udcff]")  # bytes, as surrogate escapes
_REPLACEMENT: Final = "\ufffd"
_BINARY: Final = re.compile(b"[\0-\x08\x0e-\x1a]")
_HEX: Final = re.compile("(?:[0-9a-f]{2})++|(?:[0-9A-F]{2})++")
_NUMBER: Final = re.compile("[1-9][0-9]*")
_VARINT: Final = re.compile(b"[\x80-\xff]{0,9}[\0-\x7f]")
_EXACT_MAX: Final = 2**53 - 1  # of the whole numbers that a double can tell apart
_STRING_OR_NUMBER: Final = re.compile(r'"(?:[^"\\]|\\.)*+"|([0-9][-+.0-9E]*)')
_DEPTH_MAX: Final = 32  # of Protobuf messages


class Tool(StrEnum):
    KBROKER = "kbroker"
    KCAT = "kcat"
    KAF = "kaf"
    KAFKACTL = "kafkactl"
    RPK = "rpk"
    KAFKA_UI = "kafka-ui"
    KAFKA_UI_FILE = "kafka-ui file"
    REDPANDA_CONSOLE = "redpanda-console"
    UNKNOWN = "unknown"


class Source(NamedTuple):
    """Where a record is, and what the user has said about its form."""

    where: str
    topic: str
    named: Mapping[str, str]
    notes: Notes

    def advise(self, name: str, value: str) -> str:
        return self.notes.advise(self.topic, name, value)

    def note(self, kind: str, sentence: str) -> None:
        self.notes.add(kind, f"{self.where}: {sentence}")

    def refusal(self, sentence: str) -> UserError:
        return UserError(f"{self.where}: {sentence}")

    def with_bytes(self, record: Fields) -> Fields:
        """Decode the key and the value, if the user has named their encodings. Raises UserError."""
        decoded = {}
        for part in PARTS:
            text, encoding = record.get(part), self.named.get(f"{part}_encoding")
            if encoding is not None and isinstance(text, str):
                try:
                    decoded[part] = _decoded(text, encoding)
                except ValueError:
                    hint = self.advise(f"{part}_encoding", "auto")
                    raise self.refusal(
                        f"the {part} is not valid {encoding}. If only binary {part}s are in "
                        f"base64, {hint}."
                    ) from None
        return record | decoded

    def with_intact_bytes(self, record: Fields, tool: str, *, only_binary: bool = False) -> Fields:
        """Decode like `with_bytes`, and refuse strings in which `tool` may have replaced bytes."""
        record = self.with_bytes(record)
        for name in replaced_in(record, only_binary=only_binary):
            fix = 'write its bytes as {"base64": "..."}'
            fix = fix if name == "headers" else self.advise(f"{name}_encoding", "text")
            exact = "Use kcat's output unchanged." if only_binary else EXACT_TOOLS
            raise self.refusal(
                f"U+FFFD in the {name} may stand for bytes that {tool} has replaced. {exact} If "
                f"the record has this character, {fix}."
            )
        return record

    def with_nulls(self, record: Fields) -> Fields:
        """Fill in a value or a header's value that is left out. Raises UserError."""
        size = record.get("value_size")
        if type(size) is int and size > 0 and record.get("value") in (None, ""):
            raise self.refusal(
                "the export has only the size of the value. Run rpk without --meta-only."
            )
        if "value" not in record:
            record = record | {"value": self.missing_value()}
        if isinstance(headers := record.get("headers"), list):
            record = record | {"headers": [self._with_null(each) for each in headers]}
        return record

    def missing_value(self) -> str | None:
        """Return what the user has said that a missing value is. Raises UserError otherwise."""
        if (meaning := self.named.get("missing_value")) is None:
            raise self.refusal(
                "the record may be a tombstone or an empty value, which some tools export alike. "
                f"For a tombstone, {self.advise('missing_value', 'tombstone')}. "
                f"Otherwise, {self.advise('missing_value', 'empty')}."
            )
        return MISSING_VALUES[meaning]

    def check_numbers(self, as_json: str, part: str, tool: str, fix: str) -> None:
        """Refuse a number that `tool` has probably rounded, by parsing it as a double."""
        for number in filter(None, _STRING_OR_NUMBER.findall(as_json)):
            # A number with more digits than a float prints has not passed through one. One such as
            # 6.02E+23 was a float before.
            is_long = len(number.partition("E")[0].replace(".", "")) > 15
            if is_long and Decimal(number) == Decimal(repr(float(number))) > _EXACT_MAX:
                self.refuse_number(
                    f"{tool} has probably rounded the number {number[:40]} in the {part}. {fix}"
                )

    def refuse_number(self, problem: str) -> None:
        """Raise UserError, unless the user has said that large numbers are right."""
        if "large_numbers" not in self.named:
            raise self.refusal(f"{problem} If it is right, {self.advise('large_numbers', 'keep')}.")

    def _with_null(self, header: object) -> object:
        match header:
            case {"key": str(name), **rest} if not rest:
                self.note("null header", f"the header {name[:200]!r} has no value, so it is null.")
                return name, None
        return header

    def note_empty_header(self, record: Fields, tool: str) -> None:
        if any(value == "" for _, value in _text_headers(record)):
            self.note(
                "empty header",
                f"a header is empty. {tool} prints a null one in the same way: for that, make its "
                '"value" null.',
            )

    def check_encoded(self, record: Fields) -> None:
        """Warn of text that has the form of base64 or hex. Refuse it if that is hardly chance."""
        for part in PARTS:
            if not isinstance(text := record.get(part), str) or _NUMBER.fullmatch(text):
                continue  # many keys are numbers
            if found := "hex" if _HEX.fullmatch(text) else "base64" if is_base64(text) else None:
                name = f"{part}_encoding"
                # Padding, or the beginning of a JSON object or of a schema id.
                if text.endswith("=") or (found == "base64" and text.startswith(("eyJ", "AAAAA"))):
                    raise self.refusal(
                        f"the {part} {text[:40]!r} is probably base64. To decode it, "
                        f"{self.advise(name, found)}. Otherwise, {self.advise(name, 'text')}."
                    )
                self.note(
                    name,
                    f"the {part} {text[:40]!r} is stored as text. If it is {found}, "
                    f"{self.advise(name, found)}. The encoding text omits this warning.",
                )
        for name, text in _text_headers(record):
            if is_base64(text) and not _NUMBER.fullmatch(text):
                self.note(
                    "base64 header",
                    f"the header {name[:200]!r} is stored as the text {text[:40]!r}. If it is "
                    'base64, write {"base64": "..."}.',
                )

    def check_objects(self, defaults: Mapping[str, object], record: Fields, tool: Tool) -> None:
        """Warn of a key or value that is an object or array, unless a named schema checks it."""
        for part in PARTS:
            content = record.get(part)
            if not isinstance(content, dict | list) or list(content) == ["base64"]:
                continue
            match content:
                case {"type": "Buffer", "data": list(), **rest} if not rest:
                    raise self.refusal(
                        f'the {part} is a Buffer of Node.js. Replace it with {{"base64": "..."}}. '
                        f"To store this JSON, {self.advise(TOOL_FIELD, tool.value)}."
                    )
            schema_fields = (f"{part}_subject", f"{part}_schema_id")
            if not any(record.get(n) or defaults.get(n) for n in schema_fields):
                self.note(
                    f"{part} object",
                    f"the {part} is taken as the record's own JSON. If the export has wrapped the "
                    "record's bytes in it, replace it with a string or "
                    f'{{"base64": "..."}}. To omit this warning, '
                    f"{self.advise(TOOL_FIELD, tool.value)}.",
                )


def is_base64(text: object) -> bool:
    """Return True if encoding some bytes gives exactly this text."""
    with suppress(ValueError):
        return isinstance(text, str) and b64encode(b64decode(text)).decode() == text != ""
    return False


def _is_binary_in_base64(text: object) -> bool:
    if not (isinstance(text, str) and is_base64(text)):
        return False
    return NOT_UTF_8.search(b64decode(text).decode(errors="surrogateescape")) is not None


def is_in_order(fields: Fields, order: Sequence[str]) -> bool:
    """Return True if those fields that a tool prints are in its order."""
    return [each for each in fields if each in order] == [each for each in order if each in fields]


def replaced_in(record: Fields, *, only_binary: bool = False) -> Iterator[str]:
    """Yield "key", "value" or "headers" if it has a U+FFFD that may stand for other bytes."""
    for name in (*PARTS, "headers"):
        content = record.get(name)
        for text in texts_in(content) if name == "headers" or isinstance(content, str) else ():
            if _REPLACEMENT in text:
                encoded = text.encode(errors="replace")
                if not _is_protobuf(encoded) if _BINARY.search(encoded) else not only_binary:
                    yield name


def texts_in(content: object, depth: int = 2) -> Iterator[str]:
    """Yield the strings in a value, or in any form of headers."""
    if isinstance(content, str):
        yield content
    elif depth and isinstance(content, dict | list | tuple):
        for each in [*content, *content.values()] if isinstance(content, dict) else content:
            yield from texts_in(each, depth - 1)


def _text_headers(record: Fields) -> Iterator[tuple[str, str]]:
    """Yield the names and values of the headers that are strings, in any form of headers."""
    headers = record.get("headers")
    if isinstance(headers, dict | list):
        for header in headers.items() if isinstance(headers, dict) else headers:
            match header:
                case (str(name), str(text)) | {"key": str(name), "value": str(text)}:
                    yield name, text


def _decoded(text: str, encoding: str) -> bytes:
    if encoding == "base64" or (encoding == "auto" and _is_binary_in_base64(text)):
        return b64decode(text, validate=True)
    return bytes.fromhex(text) if encoding == "hex" else text.encode(errors="surrogateescape")


def _is_protobuf(content: bytes) -> bool:
    """Return True for a message that has U+FFFD only in strings whose lengths are right.

    Three bytes in the place of one would have made them wrong.
    """
    if content[0] == 0 and len(content) > ID_BYTES:  # a schema id, and the message's indexes
        start = ID_BYTES + 1 + content[ID_BYTES] // 2
        return _REPLACEMENT.encode() not in content[:start] and _is_message(content[start:], 0)
    return _is_message(content, 0)


def _is_message(content: bytes, depth: int) -> bool:
    mark, position = _REPLACEMENT.encode(), 0
    while position < len(content):
        if depth > _DEPTH_MAX or not (tag := _VARINT.match(content, position)) or tag[0][0] < 8:
            return False
        number, kind = _VARINT.match(content, tag.end()), tag[0][0] & 7
        if kind in (1, 5):
            start = end = tag.end() + (8 if kind == 1 else 4)
        elif kind in (0, 2) and number:
            size = sum((byte & 0x7F) << 7 * index for index, byte in enumerate(number[0]))
            start, end = number.end(), number.end() + (size if kind else 0)
        else:
            return False
        inner = content[start:end]
        # Two more bytes, to count a mark that begins in this field and ends after it.
        if end > len(content) or content.count(mark, position, end + 2) != inner.count(mark):
            return False
        if mark in inner and _BINARY.search(inner) and not _is_message(inner, depth + 1):
            return False
        position = end
    return True

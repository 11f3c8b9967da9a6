"""Defines the results of a service: the records that it wrote and the lines of `--results`.

A result consists of fields: `key`, and the members of a JSON object or the columns of a text. Two
results are the same if they come from the same topic or command (their `source`) and have the same
identifying fields.
"""

import json
import re
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.common.text import cut, printable, text_decoder
from kbroker.drills.seed.ids import is_binary

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

# The sources of input records that a share group has given up on. No topic can have these names.
ARCHIVED: Final = "(archived)"
REJECTED: Final = "(rejected)"
LINES: Final = ""  # the source of the lines of --results; no topic has this name
_OF_SERVICE: Final = ":results"  # suffix of a service's name in the source of its lines
KEY: Final = "key"
VALUE: Final = "value"
IDS: Final = "ids"
CACHED_MAX: Final = 100_000  # identities
SHOWN_MAX: Final = 200  # characters of a result in a report
HEX_MAX: Final = 24  # bytes of a binary value in a report
COMPARED_MAX: Final = 100
_AMOUNT: Final = re.compile(r'"?(-?\d{1,8}(?:\.\d+)?)"?(?: \(0x\w+\))?')
_TEXT_RUN: Final = re.compile(rb"[ -~]{3,}")
_SEPARATORS: Final = ("\t", "|", ",", ";")
# The rule under a table's header and psql's count of rows, which both change with the rows.
_DECORATION: Final = re.compile(r"[-+=| ]*|\(\d+ rows?\)")
_SCHEMA_ID: Final = re.compile(rb"\A\x00.{4}(?=\{\s*\")", re.DOTALL)  # in front of a JSON object

type Identity = tuple[str, tuple[tuple[str, str], ...]]


class Output(NamedTuple):
    """One result: a record in an output topic, or a line of `--results`, which has no key."""

    source: str  # a topic, or a name from `lines_of`
    key: bytes | None
    value: bytes | None
    partition: int = 0
    key_json: str | None = None  # if the registry has decoded it
    value_json: str | None = None

    def __str__(self) -> str:
        text = self.value_json or readable(self.value)
        if self.source != LINES:  # the line of a service has no key either
            key = "" if self.key is None else f"{self.key_json or readable(self.key)} = "
            text = f"{self.source}: {key}{text}"
        return printable(cut(text, SHOWN_MAX))

    @property
    def contents(self) -> list[bytes]:
        """The key and the value, as JSON if they were decoded."""
        pairs = ((self.key, self.key_json), (self.value, self.value_json))
        return [(raw or b"") if text is None else text.encode() for raw, text in pairs]

    def changed(self, change: Callable[[bytes], bytes]) -> Output:
        """Return a copy with `change` applied to the key and the value, both raw and decoded."""
        key, value = (each and change(each) for each in (self.key, self.value))
        texts = (
            each and change(each.encode()).decode() for each in (self.key_json, self.value_json)
        )
        return Output(self.source, key, value, self.partition, *texts)


def lines_of(service: str) -> str:
    """Return the name that stands in `Output.source` for a service's `--results` command."""
    return service + _OF_SERVICE if service else LINES


def is_of_lines(source: str) -> bool:
    return source == LINES or source.endswith(_OF_SERVICE)


def place_name(source: str) -> str:
    """Return the topic name, or `--results`, as reports and `[[accept]]` entries spell it."""
    return "--results" if source == LINES else source


def parse_lines(printed: bytes, source: str = LINES) -> list[Output]:
    """Split the output of `--results` into results. Bytes that are not text are escaped."""
    text = text_decoder("utf-8", "backslashreplace").decode(printed, final=True)
    # A stored record can begin with the bytes of a mark. The line ends then show that it is none.
    if b"\n" in printed and "\n" not in text:
        text = printed.decode(errors="backslashreplace")
    # Files that were joined with cat have a byte order mark at the start of each.
    lines = (each.strip(" \t\ufeff") for each in re.split(r"\r\n?|\n", text))
    return [
        Output(source, None, each.encode()) for each in lines if not _DECORATION.fullmatch(each)
    ]


def fields_of(output: Output) -> dict[str, str]:
    """Return the fields by their full names, such as `key`, `value.order.id` and `value.2`."""
    fields = {} if output.key is None else {KEY: _text(output.key)}
    if output.key_json is not None:
        fields = dict(_members(KEY, json.loads(output.key_json)))
    if output.value is None:
        return fields
    if output.value_json is not None:
        return fields | dict(_members(VALUE, json.loads(output.value_json)))
    if is_binary(content := _SCHEMA_ID.sub(b"", output.value)):  # its spaces and commas are numbers
        return fields | {VALUE: _text(output.value)}
    text = content.decode()
    if text.lstrip().startswith("{"):
        try:
            return fields | dict(_members(VALUE, json.loads(text)))
        except ValueError, RecursionError:
            pass  # it only looks like JSON, so it has columns
    separator = next((each for each in _SEPARATORS if each in text), None)
    columns = [each.strip() for each in text.split(separator)]
    if len(columns) <= 1:
        return fields | {VALUE: _text(output.value)}
    return fields | {f"{VALUE}.{number}": each for number, each in enumerate(columns, 1)}


def is_too_high(wrong: Sequence[Output], right: Sequence[Output]) -> bool:
    """Return True if each wrong result equals an expected result except for higher numbers."""

    def exceeds(fields: Mapping[str, str], others: Mapping[str, str]) -> bool:
        pairs = [(text, others.get(name, "")) for name, text in fields.items()]
        differing = [(_amount(a), _amount(b)) for a, b in pairs if a != b]
        return all(a is not None and b is not None and a > b for a, b in differing)

    def amounts(output: Output) -> dict[str, str]:
        is_integer = output.value_json is None and is_binary(output.value or b"")
        return fields_of(output) | ({VALUE: readable(output.value)} if is_integer else {})

    rights = [amounts(each) for each in right[:COMPARED_MAX]]
    return all(any(exceeds(amounts(w), r) for r in rights) for w in wrong[:COMPARED_MAX])


def _amount(text: str) -> float | None:
    """Return the number in a field, unless it is too large for anything but an id or a time."""
    found = _AMOUNT.fullmatch(text)
    return float(found[1]) if found else None


def short_name(field: str) -> str:
    """Return the name of a field as users write it, without `value.` where that is unambiguous."""
    short = field.removeprefix(f"{VALUE}.")
    return field if short.partition(".")[0] in (KEY, VALUE) else short


def is_named(field: str, name: str) -> bool:
    """Return True if a name from --identify means `field` or a JSON object that contains it."""
    return any(f"{each}.".startswith(f"{name}.") for each in (field, short_name(field)))


class Identifier:
    """Computes the identity by which two results count as the same result.

    The identity consists of the fields named with --identify, or else of all fields except the
    masked ones, which differ between runs.
    """

    def __init__(
        self,
        names: Sequence[str] = (),
        masks: Mapping[str, Collection[str]] | None = None,
        ids_in: Callable[[Output], Collection[int]] = lambda _: (),
    ) -> None:
        """Create an identifier. `masks` has, per output, the fields that vary between runs."""
        self.names = names
        self.masks = masks or {}
        self.ids_in = ids_in
        # A round is compared many times while it goes on.
        self._cached = lru_cache(CACHED_MAX)(self._identify)

    def __call__(self, output: Output) -> Identity:
        return self._cached(output)

    def _identify(self, output: Output) -> Identity:
        fields = sorted(fields_of(output).items())
        if named := [each for each in fields if any(is_named(each[0], n) for n in self.names)]:
            return output.source, tuple(named)
        if masked := self.masks.get(output.source):
            # A binary value with a time is masked whole, but its ids still identify it.
            ids = (IDS, " ".join(map(str, sorted(self.ids_in(output)))))
            fields = [*(each for each in fields if each[0] not in masked), ids]
        return output.source, tuple(fields)


def _members(name: str, value: Any) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict) and value:
        for member, inner in value.items():
            yield from _members(f"{name}.{member}", inner)
    else:
        yield name, json.dumps(value, sort_keys=True, ensure_ascii=False)


def readable(content: bytes | None) -> str:
    """Return a key or a value as text, or in hexadecimal if it is binary.

    A fixed integer, as Java's serializers write it, is also given as a number.
    """
    if content is None or not is_binary(content):
        return _text(content)
    if len(content) in (4, 8):
        return f"{int.from_bytes(content, 'big', signed=True)} (0x{content.hex()})"
    texts = [each.decode() for each in _TEXT_RUN.findall(content[:SHOWN_MAX])]
    return f"0x{content[:HEX_MAX].hex()}{'...' * (len(content) > HEX_MAX)}" + (
        f" ({', '.join(texts)})" if texts else ""
    )


def _text(content: bytes | None) -> str:
    return "null" if content is None else content.decode("utf-8", "backslashreplace")

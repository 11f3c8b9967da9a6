"""Finds the strings in an input record, and inserts test characters into them.

The characters are put between `OPENING` and `CLOSING`, so that they can be found in any output,
however the service has escaped them. Strings are changed before schema encoding, so that the schema
can reject the change.
"""

import json
import re
from decimal import Decimal
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.record_json.forms import PARTS
from kbroker.client.record_json.text import json_bytes

from .ids import DIGITS, is_binary

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.client.record_json.forms import GivenRecord

OPENING: Final = "qz"
CLOSING: Final = "zq"
CONTROL: Final = "x"  # an insertion that no encoding or escaping changes
_INSERTED: Final = re.compile(f"{OPENING}(.{{0,24}}?){CLOSING}", re.IGNORECASE | re.DOTALL)
_STRING: Final = re.compile(r'"((?:[^"\\]|\\.)*)"(\s*:)?')
_WORDS: Final = re.compile(r"(?:[\w '-]|[.,] )+")
_UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_LETTER: Final = re.compile(r"[^\W\d_A-Z]")


class Text(NamedTuple):
    """A string value in a record's JSON key or value, or the whole key or value if not JSON."""

    part: str  # "key" or "value"
    member: str  # the name of the last JSON member that begins before it, if any
    text: str
    start: int  # in the part's characters. It is the same in all copies of the seed.
    is_in_json: bool

    def __str__(self) -> str:
        return f"the field {self.member}" if self.member else f"the {self.part}"

    @property
    def has_id(self) -> bool:
        return re.search(f"[0-9]{{{DIGITS}}}", self.text) is not None

    @property
    def is_words(self) -> bool:
        """False for a code, a date, a URL or the like, whose syntax an insertion would break."""
        is_plain = _WORDS.fullmatch(self.text) and not _UUID.search(self.text)
        return bool(is_plain and _LETTER.search(self.text))


class Insertion(NamedTuple):
    place: Text
    characters: str  # a surrogate stands for a byte that is not UTF-8


def texts_of(record: GivenRecord) -> Iterator[Text]:
    """Yield the strings in a record's value and then in its key, before schema encoding."""
    for part in ("value", "key"):
        content = _content(record, part)
        if not content.lstrip().startswith(("{", "[", '"')):
            yield from [Text(part, "", content, 0, is_in_json=False)] * bool(content)
            continue
        member = ""
        for found in _STRING.finditer(content):
            if found[2]:
                member = found[1]
            elif found[1]:
                yield Text(part, member, found[1], found.start(1), is_in_json=True)


def with_insertion(record: GivenRecord, insertion: Insertion) -> GivenRecord:
    """Return a record with characters inserted into one of its strings, without splitting an id.

    The characters go after the first lowercase letter, or at the end if the string has none or has
    escapes. Raises ValueError if they stand for invalid UTF-8 and the string belongs to parsed
    JSON.
    """
    place, characters = insertion
    letter = None if "\\" in place.text else _LETTER.search(place.text)
    at = place.start + (letter.end() if letter else len(place.text))
    if place.is_in_json:
        characters = json.dumps(characters, ensure_ascii=False)[1:-1]
    old = _content(record, place.part)
    new = f"{old[:at]}{OPENING}{characters}{CLOSING}{old[at:]}".encode(errors="surrogateescape")
    parts = {each.name: each for each in record.unencoded}
    if (part := parts.get(place.part)) is None:
        return record._replace(key=new) if place.part == "key" else record._replace(value=new)
    content = (
        new if isinstance(part.content, bytes) else json.loads(new.decode(), parse_float=Decimal)
    )
    parts[place.part] = part._replace(content=content)
    return record._replace(unencoded=tuple(parts.values()))


def insertions_in(text: str) -> list[str]:
    """Return each substring of `text` that stands between `OPENING` and `CLOSING`."""
    return _INSERTED.findall(text)


def _content(record: GivenRecord, part: str) -> str:
    """Return a key or a value as text, which is empty if it is null or binary."""
    stored = dict(zip(PARTS, (record.key, record.value), strict=True))[part]
    content = next((each.content for each in record.unencoded if each.name == part), stored)
    if content is None:
        return ""
    raw = content if isinstance(content, bytes) else json_bytes(content, f"The {part}")
    return "" if is_binary(raw) else raw.decode()

"""Assigns the ids that replace `{{id}}` and `{{round}}` in input, and finds them in output.

The records of the --seed file are written many times, and each such copy gets a block of numbers:
the first for `{{round}}`, and then one for each record. So the ids in an output record tell which
copy it was made from, and adding a constant to them gives the output for another copy. All numbers
have nine digits, fit a 32-bit integer and take five bytes as a varint, so that this addition
changes no length in a binary value.
"""

import re
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

DIGITS: Final = 9
# As a fixed integer, each of these has a byte that no text has, so `is_binary` holds for it.
FIRST_MIN: Final = 0x12000000
FIRST_MAX: Final = 0x19000000
END: Final = 0x1B000000
# These stand for the placeholders while the seed is parsed. They are valid wherever an id is.
ID_MARK: Final = 999_271_828
ROUND_MARK: Final = 999_314_159
_PLACEHOLDER: Final = re.compile(r"\{\{ *(id|round) *\}\}")
_RUN: Final = re.compile(rb"[0-9]{%d,}" % DIGITS)
_VARINT: Final = re.compile(rb"(?=([\x80-\xff]{4}[\x01-\x07]))")
_HIGH_BYTE: Final = re.compile(b"[%c-%c]" % (FIRST_MIN >> 24, END >> 24))
_BINARY: Final = re.compile(rb"[\x00-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f]")
_big_endian: Final = partial(int.to_bytes, length=4, byteorder="big")
_little_endian: Final = partial(int.to_bytes, length=4, byteorder="little")


class _Found(NamedTuple):
    position: int
    number: int
    encode: Callable[[int], bytes]


def mark_placeholders(text: str) -> str:
    """Replace `{{id}}` and `{{round}}` with stand-in numbers, so the --seed file can be parsed."""
    return _PLACEHOLDER.sub(lambda found: str(ID_MARK if found[1] == "id" else ROUND_MARK), text)


def is_binary(content: bytes) -> bool:
    """Return True if content is not UTF-8 or has control bytes, as Avro and Protobuf do."""
    try:
        content.decode()
    except UnicodeDecodeError:
        return True
    return _BINARY.search(content) is not None


class Ids:
    """Allocates a block of ids for each copy of the input records, and finds them in output."""

    def __init__(self, first: int, record_count: int) -> None:
        """Hand out ids from `first` on.

        A random `first` avoids the ids that earlier runs have left in the service's database.
        """
        self._first = first
        self._size = record_count + 1
        self._count = 0

    def new_copy(self) -> int:
        """Reserve ids for another copy of the input records, and return that copy's number.

        Raises UserError if no ids are left.
        """
        if self.round_of(self._count + 1) > END:
            raise UserError("The seed has so many records that the fresh ids have run out.")
        self._count += 1
        return self._count - 1

    def round_of(self, copy: int) -> int:
        """Return the number that replaces the `{{round}}` placeholder in one copy of the input.

        The numbers after it are the ids of that copy's records.
        """
        return self._first + copy * self._size

    def copies_in(self, content: bytes | None) -> set[int]:
        return {self._copy_of(each.number) for each in self._find(content or b"")}

    def issued_in(self, content: bytes) -> set[int]:
        return {each.number for each in self._find(content)} if self._count else set()

    def numbers_in(self, content: bytes | None, copy: int) -> set[int]:
        return {each for each in self.issued_in(content or b"") if self._copy_of(each) == copy}

    def translate(self, content: bytes, source: int, target: int) -> bytes:
        """Return `content` with the ids of one copy of the test input changed to those of another.

        `source` and `target` number the two copies. Each id keeps its encoding, such as decimal
        digits or a varint.
        """
        changed = bytearray(content)
        for position, number, encode in self._find(content):
            if self._copy_of(number) == source:
                encoded = encode(number + (target - source) * self._size)
                changed[position : position + len(encoded)] = encoded
        return bytes(changed)

    def _copy_of(self, number: int) -> int:
        return (number - self._first) // self._size

    def _find(self, content: bytes) -> Iterator[_Found]:
        issued = range(self._first, self.round_of(self._count))
        return (each for each in _numbers(content) if each.number in issued)


def _numbers(content: bytes) -> Iterator[_Found]:
    """Yield everything that could be an id: digits, and in a binary value also integers."""
    for run in _RUN.finditer(content):
        for at in range(run.start(), run.end() - DIGITS + 1):
            yield _Found(at, int(content[at : at + DIGITS]), _digits)
    if not is_binary(content):
        return
    for found in _VARINT.finditer(content):
        number = sum((byte & 0x7F) << 7 * at for at, byte in enumerate(found[1]))
        yield _Found(found.start(), number, _varint)
        if number % 2 == 0:
            yield _Found(found.start(), number // 2, _zigzag)
    for at in (each.start() for each in _HIGH_BYTE.finditer(content)):
        if at + 4 <= len(content):
            yield _Found(at, int.from_bytes(content[at : at + 4], "big"), _big_endian)
        if at >= 3:
            yield _Found(at - 3, int.from_bytes(content[at - 3 : at + 1], "little"), _little_endian)


def _digits(number: int) -> bytes:
    return b"%d" % number


def _varint(number: int) -> bytes:
    return bytes([*(number >> shift & 0x7F | 0x80 for shift in (0, 7, 14, 21)), number >> 28])


def _zigzag(number: int) -> bytes:
    return _varint(2 * number)

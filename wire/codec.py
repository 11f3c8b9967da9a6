"""Converts bytes to messages and back, with functions that are made for one (class, version).

    request = decode(ProduceRequest, 9, view)      bad bytes: ProtocolError, and nothing else
    chunks = encode_chunks(response, 9)            records stay separate chunks

The functions are made on first use. A connection asks for `decoder` and `chunk_encoder` once and
keeps them. `decode_in_steps` and `encode_in_steps` are generators, for messages so large that their
caller must pause.
"""

import struct
from functools import cache
from typing import TYPE_CHECKING, Any, cast

from .errors import EncodeError, ProtocolError
from .limits import NO_LIMITS
from .message import Message
from .schema import check_version

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

    from kbroker.turns.steps import Steps

    from .limits import Limits
    from .message import Blob
    from .varint import Buffer


# What the generated functions raise for bad bytes or messages, besides errors of their own.
_MALFORMED = (struct.error, IndexError)
_INVALID = (struct.error, UnicodeEncodeError, TypeError, AttributeError)


def decode[M: Message](cls: type[M], version: int, buffer: Buffer, position: int = 0) -> M:
    """Decode a message that fills the buffer from `position` to its end.

    Records are memoryviews of the buffer, and all else is copied. Raises ProtocolError for
    malformed bytes, and ValueError for a version that the class lacks.
    """
    return decoder(cls, version)(buffer, position)


def encode(message: Message, version: int) -> bytes:
    """Encode a message, whose records must be bytes-like.

    Raises EncodeError if the version cannot represent it.
    """
    return b"".join(cast("list[bytes]", chunk_encoder(type(message), version)(message)))


def encode_chunks(message: Message, version: int) -> list[bytes | Blob]:
    """Encode a message as chunks. The first is bytes, and records are not copied."""
    return chunk_encoder(type(message), version)(message)


def decoder[M: Message](
    cls: type[M], version: int, exact: bool = True, limits: Limits = NO_LIMITS
) -> Callable[[Buffer, int], M]:
    """Return a `decode` function for one class and version, within `limits`.

    Unless `exact`, trailing bytes are ignored.
    """
    made: Callable[[Buffer, int], M] = _decoder(cast("Hashable", cls), version, exact, limits)
    return made


def chunk_encoder[M: Message](cls: type[M], version: int) -> Callable[[M], list[bytes | Blob]]:
    """Return an `encode_chunks` function for one class and version."""
    made: Callable[[M], list[bytes | Blob]] = _chunk_encoder(cast("Hashable", cls), version)
    return made


def decode_in_steps[M: Message](
    cls: type[M], version: int, buffer: Buffer, position: int, limits: Limits
) -> Steps[M]:
    """Decode as `decoder` does without `exact`, in steps whose entries are array elements."""
    read, wanted = _reader(cast("Hashable", cls), version, False, limits, True)
    try:
        message: M = yield from read(wanted(buffer), position)
    except _MALFORMED as error:
        raise _malformed(cls, version) from error
    return message


def encode_in_steps(message: Message, version: int) -> Steps[list[bytes | Blob]]:
    """Encode as `encode_chunks` does, in steps whose entries are array elements."""
    write = _writer(cast("Hashable", type(message)), version, True)
    try:
        chunks: list[bytes | Blob] = yield from write(message)
    except _INVALID as error:
        raise _invalid(type(message), version, error) from error
    return chunks


@cache
def _reader(
    cls: type[Message], version: int, exact: bool, limits: Limits, in_steps: bool
) -> tuple[Any, Any]:
    """Return the generated function, and the type of buffer that it reads."""
    from .compile_decoder import decoder_source, has_records

    check_version(cls, version)
    source = decoder_source(cls, version, exact, limits, in_steps)
    read = source.function("decode", f"<{cls.__name__} {version} decoder>")
    return read, memoryview if has_records(cls) else bytes


@cache
def _writer(cls: type[Message], version: int, in_steps: bool) -> Any:
    from .compile_encoder import encoder_source

    check_version(cls, version)
    source = encoder_source(cls, version, in_steps)
    return source.function("encode", f"<{cls.__name__} {version} encoder>")


@cache
def _decoder(cls: type[Message], version: int, exact: bool, limits: Limits) -> Any:
    read, wanted = _reader(cast("Hashable", cls), version, exact, limits, False)

    def decode(buffer: Buffer, position: int = 0) -> Message:
        try:
            message: Message = read(buffer if type(buffer) is wanted else wanted(buffer), position)
        except _MALFORMED as error:
            raise _malformed(cls, version) from error
        return message

    return decode


@cache
def _chunk_encoder(cls: type[Message], version: int) -> Any:
    write = _writer(cast("Hashable", cls), version, False)

    def encode_chunks(message: Message) -> list[bytes | Blob]:
        try:
            chunks: list[bytes | Blob] = write(message)
        except _INVALID as error:
            raise _invalid(cls, version, error) from error
        return chunks

    return encode_chunks


def _malformed(cls: type[Message], version: int) -> ProtocolError:
    return ProtocolError(f"{cls.__name__} version {version} is cut short")


def _invalid(cls: type[Message], version: int, error: Exception) -> EncodeError:
    return EncodeError(f"{cls.__name__} version {version}: {error}")

"""The options of `produce` for schemas, and the records that wait for the end of its input."""

from __future__ import annotations

import marshal
from typing import TYPE_CHECKING, Final

from kbroker.client.json_records import DECIMAL_FORMS, PARTS, GivenRecord, SchemaContext
from kbroker.common.inputs import UserError

from .arguments import at_least
from .decoding import add_registry_url, connect_registry, registry_url

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterator
    from typing import IO

    from kbroker.services.registry.encoding import Find

HELD_IN_MEMORY_BYTES: Final = 16 << 20  # more goes to a temporary file
_IMPLIES: Final = "implies --encode, unless --json or a subject is given"
_OPTIONS: Final = [f"{part}_{each}" for part in PARTS for each in ("subject", "version", "message")]


def add_encode(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--encode",
        action="store_true",
        help="values are JSON, to be encoded with the latest schema of the subject TOPIC-value",
    )
    for part in reversed(PARTS):
        parser.add_argument(
            f"--{part}-subject",
            metavar="SUBJECT",
            help=f"{part}s are JSON, to be encoded with a schema of this subject",
        )
        parser.add_argument(
            f"--{part}-version",
            metavar="N",
            type=at_least(1),
            help=f"the version of the {part}s' subject (default: the latest)",
        )
        parser.add_argument(
            f"--{part}-message",
            metavar="NAME",
            help=f"the Protobuf message of the {part}s (default: the first in the schema)",
        )
    parser.add_argument(
        "--decimals",
        choices=DECIMAL_FORMS,
        help='the string of an Avro decimal is text such as "12.50", or bytes as Java writes them; '
        f"{_IMPLIES} (default: text, but bytes in a named branch of a union)",
    )
    add_registry_url(parser, _IMPLIES)
    parser.add_argument(
        "--stream",
        action="store_true",
        help="send records with a schema as they arrive (default: once all of them are valid)",
    )


def schema_context(arguments: argparse.Namespace) -> SchemaContext:
    defaults = {n: value for n in _OPTIONS if (value := getattr(arguments, n)) is not None}
    is_hinted = arguments.registry_url is not None or arguments.decimals is not None
    encodes_values = arguments.encode or (is_hinted and not arguments.json and not defaults)
    if arguments.decimals is not None:
        defaults["decimals"] = arguments.decimals
    has_registry = bool(encodes_values or defaults or registry_url(arguments))
    return SchemaContext(arguments.topic, has_registry, defaults, encodes_values)


class Encoder:
    """Encodes records, and turns to the registry only when one has a schema."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self._arguments = arguments
        self._find: Find | None = None

    def encode(self, record: GivenRecord) -> GivenRecord:
        """Return the record as bytes. Blocks. Raises UserError, which names the line."""
        if self._find is None:
            self._find = connect_registry(self._arguments, "A record with a schema").finder()
        from kbroker.services.registry.encoding import encode_record

        return encode_record(record, self._find)


class Held:
    """Encoded records that are not sent yet. Its methods raise UserError if the disk fails."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._sizes: list[int] = []

    def __bool__(self) -> bool:
        return bool(self._sizes)

    def add(self, records: list[GivenRecord]) -> None:
        from tempfile import SpooledTemporaryFile

        # The file outlives this call, and `close` closes it.
        self._file = self._file or SpooledTemporaryFile(HELD_IN_MEMORY_BYTES)  # noqa: SIM115
        try:
            self._sizes.append(self._file.write(marshal.dumps(list(map(tuple, records)))))
        except OSError as error:
            raise _failure(error) from error

    def chunks(self) -> Iterator[list[GivenRecord]]:
        """Yield the records as they were added."""
        if self._file is None:
            return
        try:
            self._file.seek(0)
            for size in self._sizes:
                yield list(map(GivenRecord._make, marshal.loads(self._file.read(size))))
        except OSError as error:
            raise _failure(error) from error

    def close(self) -> None:
        if self._file is not None:
            self._file.close()


def _failure(error: OSError) -> UserError:
    return UserError(
        f"Cannot keep the records in a temporary file: {error.strerror}. Use --stream."
    )

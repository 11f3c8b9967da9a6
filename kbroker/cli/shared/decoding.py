"""The option --decode of `consume` and `console`."""

from __future__ import annotations

import os
import sys
from dataclasses import replace
from typing import TYPE_CHECKING

import trio

from kbroker.common.inputs import UserError
from kbroker.services.registry import REGISTRY_URL_VARIABLE, require_registry

from .output import printable

if TYPE_CHECKING:
    import argparse

    from kbroker.client.records import ConsumedRecord
    from kbroker.services.registry.decoding import Decoder

DEFAULT_URL = "http://127.0.0.1:8081"


def add_decode(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--decode", action="store_true", help="show keys and values that have a schema id as JSON"
    )
    parser.add_argument(
        "--registry-url",
        metavar="URL",
        help=f"the schema registry; implies --decode (default: ${REGISTRY_URL_VARIABLE} or "
        f"{DEFAULT_URL})",
    )


def decoder_from(arguments: argparse.Namespace) -> Decoder | None:
    """Create the decoder, if the options ask for one. Raises UserError."""
    if not arguments.decode and arguments.registry_url is None:
        return None
    require_registry("--decode")
    from kbroker.services.registry.decoding import Decoder

    return Decoder(arguments.registry_url or os.environ.get(REGISTRY_URL_VARIABLE) or DEFAULT_URL)


async def decode_records(decoder: Decoder, records: list[ConsumedRecord]) -> list[ConsumedRecord]:
    """Replace keys and values with JSON, and warn of those that do not fit their schema.

    Raises UserError if the registry is unreachable.
    """
    from kbroker.services.registry.decoding import Unreachable

    def decode(record: ConsumedRecord, part: str, content: bytes | None) -> bytes | None:
        if content is None:
            return None
        try:
            text = decoder.decode(content, record.schema_header(part))
        except Unreachable as error:
            raise UserError(str(error)) from error
        except ValueError as error:
            where = f"{record.topic}-{record.partition}, offset {record.offset}"
            print(printable(f"{where}: {error}"), file=sys.stderr)
            return content
        return content if text is None else text.encode()

    def decode_all() -> list[ConsumedRecord]:
        return [
            replace(r, key=decode(r, "key", r.key), value=decode(r, "value", r.value))
            for r in records
        ]

    return await trio.to_thread.run_sync(decode_all, abandon_on_cancel=True)

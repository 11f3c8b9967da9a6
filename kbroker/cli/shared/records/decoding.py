"""The option --decode of `consume` and `console`."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.remote import command_config_of
from kbroker.cli.shared.streams.output import printable
from kbroker.client.records.reading import ConsumedRecord
from kbroker.common.inputs import UserError
from kbroker.services.registry import REGISTRY_URL_VARIABLE, require_registry

from .record_json import DecodedRecord

if TYPE_CHECKING:
    import argparse

    from kbroker.services.registry.decoding import Decoder

DEFAULT_URL = "http://127.0.0.1:8081"


def add_decode(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--decode", action="store_true", help="show keys and values that have a schema id as JSON"
    )
    add_registry_url(parser, "implies --decode")


def add_registry_url(parser: argparse.ArgumentParser, effect: str) -> None:
    parser.add_argument(
        "--registry-url",
        metavar="URL",
        help=f"the schema registry; {effect} (default: ${REGISTRY_URL_VARIABLE} or {DEFAULT_URL})",
    )


def registry_url(arguments: argparse.Namespace) -> str | None:
    """Return the URL that the option or the variable gives."""
    return arguments.registry_url or os.environ.get(REGISTRY_URL_VARIABLE) or None


def decoder_from(arguments: argparse.Namespace) -> Decoder | None:
    """Create the decoder, if the options ask for one. Raises UserError."""
    if not arguments.decode and arguments.registry_url is None:
        return None
    return connect_registry(arguments, "--decode")


def connect_registry(arguments: argparse.Namespace, purpose: str) -> Decoder:
    """Create the registry's client. Raises UserError, which may name `purpose`."""
    require_registry(purpose)
    from kbroker.services.registry.decoding import Decoder
    from kbroker.services.registry.login import client_login

    login = client_login(command_config_of(arguments))
    return Decoder(registry_url(arguments) or DEFAULT_URL, login)


async def decode_records(
    decoder: Decoder, records: list[ConsumedRecord], *, is_export: bool
) -> list[ConsumedRecord]:
    """Replace keys and values with JSON, and warn of those that do not fit their schema.

    For an export, they also get the fields that encode them again. Raises UserError if the registry
    is unreachable.
    """
    from kbroker.services.registry.decoding import Unreachable

    def decode(record: DecodedRecord, part: str, content: bytes | None) -> bytes | None:
        if content is None:
            return None
        try:
            decoded = decoder.decode(content, record.schema_header(part))
        except Unreachable as error:
            raise UserError(str(error)) from error
        except ValueError as error:
            where = f"{record.topic}-{record.partition}, offset {record.offset}"
            print(printable(f"{where}: {error}"), file=sys.stderr)
            return content
        if decoded is None:
            return content
        if is_export:
            record.schema_fields |= decoded.schema_fields(part)
        return decoded.text.encode()

    def decode_one(record: ConsumedRecord) -> ConsumedRecord:
        copy = DecodedRecord(*(getattr(record, each) for each in ConsumedRecord.__slots__))
        copy.key, copy.value = decode(copy, "key", copy.key), decode(copy, "value", copy.value)
        return copy

    return await trio.to_thread.run_sync(
        lambda: list(map(decode_one, records)), abandon_on_cancel=True
    )

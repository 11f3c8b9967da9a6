"""The option --decode of `consume` and `console`."""

import os
import sys
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.remote import command_config_of
from kbroker.cli.shared.streams.output import escape_controls
from kbroker.client.record_json.forms import PARTS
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
    return registry_client(arguments)


def registry_client(arguments: argparse.Namespace) -> Decoder:
    """Create a client that can ask about subjects without the extra. Raises UserError."""
    from kbroker.services.registry.decoding import Decoder
    from kbroker.services.registry.login import client_login

    login = client_login(command_config_of(arguments))
    return Decoder(registry_url(arguments) or DEFAULT_URL, login)


class RecordDecoder:
    """Replaces keys and values with JSON, and warns of those that their consumers cannot read.

    For an export, records also get the fields that encode them again, or a `decode_error`.
    """

    def __init__(self, decoder: Decoder, *, is_export: bool) -> None:
        self._decoder = decoder
        self._is_export = is_export
        self._has_subject: dict[str, bool] = {}
        self._unknown: set[str] = set()  # subjects that could not be looked up

    def forget(self) -> None:
        """Ask the registry anew for the next records."""
        self._decoder.forget()
        self._has_subject.clear()

    async def decode(self, records: list[ConsumedRecord]) -> list[ConsumedRecord]:
        """Raise UserError if a record has a schema id, and the registry is unreachable."""
        from kbroker.services.registry.decoding import Unreachable

        def decode_one(record: ConsumedRecord) -> ConsumedRecord:
            copy = DecodedRecord(*(getattr(record, each) for each in ConsumedRecord.__slots__))
            errors = []
            for part in PARTS:
                try:
                    self._decode_part(copy, part)
                except Unreachable as error:
                    raise UserError(str(error)) from error
                except ValueError as error:
                    errors.append(str(error))
            for each in errors:
                where = f"{record.topic}-{record.partition}, offset {record.offset}"
                print(escape_controls(f"{where}: {each}"), file=sys.stderr)
            if errors:
                copy.schema_fields["decode_error"] = " ".join(errors)
            return copy

        return await trio.to_thread.run_sync(
            lambda: list(map(decode_one, records)), abandon_on_cancel=True
        )

    def _decode_part(self, record: DecodedRecord, part: str) -> None:
        """Replace the "key" or "value". Blocks. Raises ValueError."""
        if (content := getattr(record, part)) is None:
            return
        if (decoded := self._decoder.decode(content, record.schema_header(part))) is not None:
            setattr(record, part, decoded.text.encode())
            if self._is_export:
                record.schema_fields |= decoded.schema_fields(part)
        elif self._exists(subject := f"{record.topic}-{part}"):
            raise ValueError(
                f"The {part} has no schema id, although there is a subject {subject!r}."
            )

    def _exists(self, subject: str) -> bool:
        if subject not in self._has_subject and subject not in self._unknown:
            try:
                self._has_subject[subject] = bool(self._decoder.versions(subject))
            except UserError as error:  # the record can be printed without the registry
                self._unknown.add(subject)
                problem = f"Cannot tell whether there is a subject {subject!r}. {error}"
                print(escape_controls(problem), file=sys.stderr)
        return self._has_subject.get(subject, False)

"""Protobuf. Clients send either .proto text or a FileDescriptorProto in base64."""

import base64
import binascii
import re
from functools import cached_property
from typing import TYPE_CHECKING, Final, Self

from google.protobuf.message import DecodeError

from kbroker.services.registry.budget import Budget, within
from kbroker.services.registry.formats.parsed import Mode

from .built_in import built_in_files, descriptor_class
from .codec import Codec
from .compatibility import Comparison
from .from_descriptor import file_tree
from .normal import normal_form
from .old_text import are_same_for_earlier_releases
from .parser import parse_file
from .text import file_text
from .to_descriptor import Builder
from .tree import Names

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.services.registry.formats.parsed import Imports, Payload, Variant

    from .tree import Block

FILE_NAME: Final = "default"  # what Confluent's clients call the schema's own file
_OWN_PATH: Final = "<schema>"  # the same among its references, one of which may be named `default`


class ProtobufSchema:
    """See `Parsed`."""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        self._input_bytes = len(text) + sum(len(each) for _, each in imports)
        is_stored = mode is Mode.STORED
        self._file = _read(text, is_stored=is_stored)
        self.tolerated = self._file.tolerated
        self._files = dict(built_in_files(is_stored=is_stored))
        for path, imported in imports:
            self._files[path] = _read(imported, is_stored=True)
        self._files[_OWN_PATH] = self._file
        self._names = Names(self._files.items())
        self.text = file_text(self._file)
        try:
            self._normalized = file_text(normal_form(self._file, self._names))
        except ValueError:
            if not is_stored:
                raise
            self._normalized = self.text
        if not is_stored:
            parse_file(self._normalized, is_stored=True)  # its options can be nested more deeply
        # Releases up to 0.4.0 stored another layout, in which each map stands where its writer's
        # descriptor had the entry message. Records name nested messages by those positions.
        self._counts_entries = is_stored and text not in (self.text, self._normalized)
        builder = Builder(self._names, self._file, counts_entries=self._counts_entries)
        descriptor = builder.fill(descriptor_class()(), FILE_NAME)
        self.serialized = base64.b64encode(descriptor.SerializeToString()).decode()

    def normalized(self) -> str:
        return self._normalized

    def compare(self, writer: Self, *, is_lenient: bool = False) -> Iterator[str]:
        files = self._compared_file(), writer._compared_file()
        return Comparison(self._names, writer._names).reasons(*files)

    def _compared_file(self) -> Block:
        """Return the schema's file, or the one that it imports publicly if that is all it does."""
        imports = [each for each in self._file.imports if each != ("", "confluent/meta.proto")]
        match self._file.blocks, imports:
            case [], [("public", path)] if path in self._files:
                return self._files[path]
        return self._file

    def is_respelling_of(self, earlier: Self) -> bool:
        """Tell whether the release that stored `earlier` gave this schema the same id."""
        return are_same_for_earlier_releases(self._normalized, earlier._normalized)

    def decode(self, payload: bytes, variant: Variant | None = None) -> object:
        return self._codec.decode(payload, variant)

    def encode(self, value: object, variant: Variant) -> Payload:
        return self._codec.encode(value, variant.message)

    def canonical(self, payload: bytes) -> Payload:
        return self._codec.canonical(payload)

    @cached_property
    def _codec(self) -> Codec:
        with within(Budget(self._input_bytes)):  # the first record costs no more than the others
            return Codec(self._files, self._names, _OWN_PATH, counts_entries=self._counts_entries)


def _read(text: str, *, is_stored: bool) -> Block:
    if re.fullmatch(r"[A-Za-z0-9+/]+=*", text):
        try:
            file = descriptor_class().FromString(base64.b64decode(f"{text}=="))
            if file.syntax == "editions" and not is_stored:
                raise ValueError("it must be proto2 or proto3, since editions are not supported.")
            # A descriptor's names can be anything, so its text is checked like any other.
            text = file_text(file_tree(file))
        except (DecodeError, LookupError, TypeError, AttributeError, binascii.Error) as error:
            raise ValueError(f"it is neither .proto text nor a descriptor: {error}") from error
    return parse_file(text, is_stored=is_stored)

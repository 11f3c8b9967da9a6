"""Protobuf. Clients send either .proto text or a FileDescriptorProto in base64."""

from __future__ import annotations

import base64
import io
import re
from typing import TYPE_CHECKING, Any, Self

from avro.errors import AvroException
from avro.io import BinaryDecoder
from google.protobuf import json_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from .protobuf_compatibility import compare_files
from .protobuf_order import sorted_file
from .protobuf_text import Printer, import_lines
from .protoc import FILE_NAME, compile_files

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .parsed import Imports, Mode


class ProtobufSchema:
    """See `Parsed`. Its text is printed from the descriptor, so both forms get the same id."""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        try:
            if re.fullmatch(r"[A-Za-z0-9+/]+=*", text):
                text = _descriptor_text(base64.b64decode(text), imports)
            self._files = compile_files(text, imports)
            self._pool = _pool(self._files)
            self.text = Printer(self._files[-1], self._pool).text()
            if "map_entry" in text:  # protoc has not checked those entries as maps yet
                compile_files(self.text, imports)
        except (DecodeError, TypeError, LookupError) as error:  # pools raise TypeError
            raise ValueError(f"it is neither .proto text nor a descriptor: {error}") from error
        self.serialized = base64.b64encode(self._files[-1].SerializeToString()).decode()

    def normalized(self) -> str:
        return Printer(sorted_file(self._files[-1]), self._pool).text()

    def compare(self, writer: Self) -> Iterator[str]:
        return compare_files(self._files, writer._files)

    def decode(self, payload: bytes) -> object:
        stream = io.BytesIO(payload)
        try:
            descriptor = self._pool.FindMessageTypeByName(self._read_message_name(stream))
            message = GetMessageClass(descriptor).FromString(stream.read())
            return json_format.MessageToDict(
                message,
                always_print_fields_with_no_presence=True,
                preserving_proto_field_name=True,
                descriptor_pool=self._pool,
            )
        except (DecodeError, json_format.Error, AvroException, TypeError) as error:
            raise ValueError(str(error)) from error

    def _read_message_name(self, stream: io.BytesIO) -> str:
        """Read the path to a nested message: a count and indexes, as zigzag varints like Avro's."""
        varints = BinaryDecoder(stream)
        count = varints.read_long()
        name, messages = self._files[-1].package, self._files[-1].message_type
        for _ in range(max(count, 1)):
            index = varints.read_long() if count else 0  # the path [0] is written as empty
            if not 0 <= index < len(messages):
                raise ValueError("the schema has no message with the record's index")
            name, messages = f"{name}.{messages[index].name}", messages[index].nested_type
        return str(name).lstrip(".")


def _pool(files: list[Any]) -> Any:
    pool = DescriptorPool()
    for file in files:
        pool.Add(file)
    return pool


def _descriptor_text(serialized: bytes, imports: Imports) -> str:
    file = FileDescriptorProto.FromString(serialized)
    file.name = FILE_NAME
    # Custom options can only be printed with the files that define them.
    imported = compile_files("\n".join(import_lines(file)), imports)[:-1] if file.dependency else []
    return Printer(file, _pool([*imported, file])).text()

"""Decodes and encodes Protobuf records, also for valid schemas that the library would refuse."""

import re
import threading
from collections import Counter
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import json_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from kbroker.services.registry.budget import spend, within
from kbroker.services.registry.formats.binary import Input
from kbroker.services.registry.formats.parsed import Payload
from kbroker.storage.record.varint import append_varint

from .cost import UNKNOWN_TYPE, MessageParser
from .encoding import ENUM_SUFFIX, MessageWriter
from .to_descriptor import Builder
from .tree import qualified

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.services.registry.formats.parsed import Variant

    from .tree import Block, Names

_LIBRARY_SCOPE: Final = "google.protobuf."  # the library knows NullValue by its full name


class Codec:
    """Converts the messages of the file at `path`. `Builder` explains `counts_entries`."""

    def __init__(
        self, files: dict[str, Block], names: Names, path: str, *, counts_entries: bool
    ) -> None:
        self._files, self._names, self._counts_entries = files, names, counts_entries
        self._pool: Any = DescriptorPool()
        self._parser = MessageParser(self._pool, self._find_packed)
        self._writer = MessageWriter(self._pool, self._find_packed, self._parser.count_message)
        self._printed_types: Any = _PrintedTypes(self._find_packed)
        self._loading = threading.Lock()
        self._started: set[str] = set()
        try:
            self._file = self._load(path)
        except TypeError as error:  # which is what a pool raises
            raise ValueError(
                f"its schema cannot be used for decoding or encoding: {error}"
            ) from error

    def decode(self, payload: bytes, variant: Variant | None) -> object:
        stream = Input(payload)
        try:
            name = self._read_message_name(stream)
            if variant is not None and name != self._find_message(None)[0]:
                variant.message = name
            descriptor = self._pool.FindMessageTypeByName(name)
            message = self._parser.parse(descriptor, payload[stream.at :])
            return json_format.MessageToDict(
                message,
                always_print_fields_with_no_presence=True,
                preserving_proto_field_name=True,
                descriptor_pool=self._printed_types,
            )
        except (DecodeError, json_format.Error, TypeError, KeyError) as error:
            raise ValueError(str(error)) from error

    def encode(self, value: object, message: str | None) -> Payload:
        name, indexes = self._find_message(message)
        prefix = bytearray()
        for each in [0] if indexes == [0] else [len(indexes), *indexes]:
            append_varint(prefix, each)
        content = self._writer.encode(self._pool.FindMessageTypeByName(name), value)
        return Payload(content, bytes(prefix))

    def canonical(self, payload: bytes) -> Payload:
        stream = Input(payload)
        descriptor = self._pool.FindMessageTypeByName(self._read_message_name(stream))
        message = GetMessageClass(descriptor).FromString(payload[stream.at :])
        return Payload(message.SerializePartialToString(deterministic=True), payload[: stream.at])

    def _find_packed(self, name: str) -> Any:
        """Return the message that an Any names, or None. Its file need not be imported."""
        with self._loading, within(None):  # each file is loaded once
            try:
                if (found := self._names.types.get(name)) and found.path not in self._started:
                    self._load(found.path)
                return self._pool.FindMessageTypeByName(name)
            except KeyError, TypeError:  # the latter if the pool refuses the file or the name
                return None

    def _find_message(self, given: str | None) -> tuple[str, list[int]]:
        """Return the full name and the indexes of a message, or else of the first one."""
        package, messages = self._file.package, self._file.message_type
        if not messages:
            raise ValueError("the schema has no message")
        if given is None:
            return qualified(package, messages[0].name), [0]
        wanted = _identifier(given).removeprefix(".")
        for relative in (wanted.removeprefix(f"{package}."), wanted):
            indexes, level = [], messages
            for part in relative.split("."):
                spend(1 + len(level) // 4)
                names = [None if each.options.map_entry else each.name for each in level]
                if part not in names:
                    break
                indexes.append(names.index(part))
                level = level[indexes[-1]].nested_type
            else:
                return qualified(package, relative), indexes
        listed = ", ".join(each.name for each in messages[:10])
        raise ValueError(f"the schema has no message {given:.100}, but {listed:.150}")

    def _load(self, path: str) -> Any:
        """Add a file to the pool, after those that it imports or takes types from."""
        self._started.add(path)
        builder = Builder(
            self._names, self._files[path], counts_entries=self._counts_entries, has_groups=True
        )
        file = builder.fill(FileDescriptorProto(), path)
        needed = sorted(builder.used_paths.union(file.dependency) & self._files.keys() - {path})
        for each in needed:
            if each not in self._started:
                self._load(each)
        file.dependency[:] = needed
        del file.public_dependency[:], file.service[:]
        if file.package:
            file.package = _identifier(file.package)
        _repair(file, file.message_type, is_proto3=file.syntax == "proto3")
        scoped = FileDescriptorProto()
        scoped.CopyFrom(file)  # records must not be able to name the added messages
        _scope_enums(scoped, scoped.message_type, scoped.package)
        self._pool.Add(scoped)
        return file

    def _read_message_name(self, stream: Input) -> str:
        """Read the path to a nested message: a count and indexes, as zigzag varints like Avro's."""
        count = stream.read_long()
        name, messages = self._file.package, self._file.message_type
        for _ in range(max(count, 1)):
            index = stream.read_long() if count else 0  # the path [0] is written as empty
            if not 0 <= index < len(messages):
                raise ValueError("the schema has no message with the record's index")
            if messages[index].options.map_entry:
                # No record is a map entry. Its writer counted entries that `normalize` removed.
                messages = sorted(messages, key=lambda each: not each.options.map_entry)
            name, messages = qualified(name, messages[index].name), messages[index].nested_type
        return str(name)


class _PrintedTypes:
    """Stands for the pool in which the library looks up the type of an Any that it prints."""

    def __init__(self, find: Callable[[str], Any]) -> None:
        self._find = find

    def FindMessageTypeByName(self, name: str) -> Any:
        return self._find(name) or UNKNOWN_TYPE.DESCRIPTOR


def _repair(parent: Any, messages: Any, *, is_proto3: bool) -> None:
    """Change the names and enums that a pool would refuse."""
    for enum in parent.enum_type:
        enum.name = _identifier(enum.name)
        for value in enum.value:
            value.name = _identifier(value.name)
        if is_proto3:
            if all(value.number for value in enum.value):
                enum.value.add(name=f"{enum.name}_UNSPECIFIED", number=0)
            enum.value.sort(key=lambda value: value.number != 0)
    for field in (*parent.extension, *(each for message in messages for each in message.field)):
        for attribute in ("name", "type_name", "extendee"):
            if field.HasField(attribute):
                setattr(field, attribute, _identifier(getattr(field, attribute)))
        field.ClearField("default_value")  # a field that is not set is not printed
    for message in messages:
        for each in (message, *message.oneof_decl):
            each.name = _identifier(each.name)
        _separate_json_names(message.field)
        _repair(message, message.nested_type, is_proto3=is_proto3)


def _separate_json_names(fields: Any) -> None:
    """Leave only their declared names to fields that share a JSON name, which Java allows."""
    names = [
        each.json_name or re.sub(r"_+(.?)", lambda match: match[1].upper(), each.name)
        for each in fields
    ]
    counts = Counter(names)
    for field, name in zip(fields, names, strict=True):
        if counts[name] > 1:
            field.json_name = field.name


def _scope_enums(parent: Any, messages: Any, scope: str) -> None:
    """Move each enum into a message of its own.

    In a pool, as in C++, the names of an enum's values must be unique in the scope around the enum.
    In Java and in Confluent's registry, they need only be unique in the enum.
    """
    for message in messages:
        _scope_enums(message, message.nested_type, qualified(scope, message.name))
    for field in (*parent.extension, *getattr(parent, "field", ())):
        if field.type == field.TYPE_ENUM and not field.type_name.startswith(f".{_LIBRARY_SCOPE}"):
            field.type_name += ENUM_SUFFIX
    if f"{scope}.".startswith(_LIBRARY_SCOPE):
        return
    for enum in parent.enum_type:
        outer, enum.name = f"{enum.name}{ENUM_SUFFIX}".split(".")
        messages.add(name=outer).enum_type.append(enum)
    del parent.enum_type[:]


def _identifier(name: str) -> str:
    return re.sub(r"-|(?<![^.])(?=\d)", "_", name)

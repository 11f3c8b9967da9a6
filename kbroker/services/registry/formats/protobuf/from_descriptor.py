"""Converts a FileDescriptorProto to a syntax tree, as Confluent's registry does.

Maps stay lists of entry messages, and only the options that the descriptor's class knows are kept.
"""

from typing import TYPE_CHECKING, Any, Final

from google.protobuf import text_encoding
from google.protobuf.descriptor_pb2 import FieldDescriptorProto

from kbroker.services.registry.budget import spend

from .tree import Block, Field, Method, Option, Word

if TYPE_CHECKING:
    from .tree import Span, Value

# Confluent prints these options first. The others follow by number, which has the same result.
_FIRST: Final = {
    "FileOptions": (
        *("java_package", "java_outer_classname", "java_multiple_files"),
        *("java_generate_equals_and_hash", "java_string_check_utf8"),
    ),
    "FieldOptions": ("ctype", "packed", "jstype"),
}


def file_tree(file: Any) -> Block:
    """Convert a file. Raises IndexError if a field names a oneof that does not exist."""
    syntax = file.syntax if file.syntax in ("proto2", "proto3") else ""
    kinds = dict.fromkeys(file.weak_dependency, "weak")
    kinds |= dict.fromkeys(file.public_dependency, "public")
    imports = [(kinds.get(index, ""), path) for index, path in enumerate(file.dependency)]
    blocks = _definitions(file, file.message_type, syntax)
    for service in file.service:
        methods = [
            Method(
                each.name,
                [each.input_type, each.output_type],
                [each.client_streaming, each.server_streaming],
                _options(each),
            )
            for each in service.method
        ]
        blocks.append(Block("service", service.name, options=_options(service), methods=methods))
    return Block("file", file.package, syntax, imports, _options(file), blocks=blocks)


def _definitions(parent: Any, messages: Any, syntax: str) -> list[Block]:
    blocks = [_message(each, syntax) for each in messages]
    for enum in parent.enum_type:
        block = Block("enum", enum.name, options=_options(enum), reserved=_reserved(enum, 0))
        block.fields = [Field(v.name, v.number, options=_options(v)) for v in enum.value]
        blocks.append(block)
    extends: dict[str, list[Field]] = {}
    for each in parent.extension:
        extends.setdefault(each.extendee, []).append(_field(each, syntax))
    return blocks + [Block("extend", name, fields=fields) for name, fields in extends.items()]


def _message(message: Any, syntax: str) -> Block:
    block = Block("message", message.name, options=_options(message))
    oneofs = [Block("oneof", each.name, options=_options(each)) for each in message.oneof_decl]
    for each in message.field:
        field = _field(each, syntax)
        if each.HasField("oneof_index") and not each.proto3_optional:
            field.label = ""
            oneofs[each.oneof_index].fields.append(field)
        else:
            block.fields.append(field)
    block.blocks = [each for each in oneofs if each.fields]
    block.blocks += _definitions(message, message.nested_type, syntax)
    block.reserved = _reserved(message, 1)
    block.extensions = [([_span(each, 1)], _options(each)) for each in message.extension_range]
    return block


def _field(field: Any, syntax: str) -> Field:
    label = FieldDescriptorProto.Label.Name(field.label).removeprefix("LABEL_").lower()
    if syntax == "proto3" and label != "repeated":
        label = "optional" if field.proto3_optional else ""
    scalar = FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
    options = _options(field)
    if field.HasField("default_value") and syntax != "proto3":
        default = field.default_value
        if scalar == "bytes":  # a descriptor holds them escaped
            default = text_encoding.CUnescape(default).decode("latin-1")
        is_quoted = scalar in ("string", "bytes")
        options.append(Option("default", default if is_quoted else Word(default)))
    if field.HasField("json_name"):
        options.append(Option("json_name", field.json_name))
    return Field(field.name, field.number, field.type_name or scalar, label, options)


def _reserved(element: Any, past_end: int) -> list[list[Span]]:
    spans = (_span(each, past_end) for each in element.reserved_range)
    return [[each] for each in (*spans, *element.reserved_name)]


def _span(span: Any, past_end: int) -> Span:
    first, last = int(span.start), int(span.end) - past_end
    return first if first == last else (first, last)


def _options(element: Any) -> list[Option]:
    spend(8)  # two bytes of a descriptor make an element
    first = _FIRST.get(element.options.DESCRIPTOR.name, ())
    options = []
    for field, value in element.options.ListFields():
        converted = _value(field, value)
        name = field.full_name if field.is_extension else field.name
        values = converted if isinstance(converted, list) else [converted]
        options += [Option(name, each, field.is_extension) for each in values if each != {}]
    return sorted(options, key=lambda o: first.index(o.name) if o.name in first else len(first))


def _value(field: Any, value: Any) -> Value:
    if isinstance(value, str):
        return value
    if isinstance(value, bytes):
        return value.decode("latin-1")
    if isinstance(value, int | float):
        return Word(
            field.enum_type.values_by_number[value].name if field.enum_type else str(value).lower()
        )
    if not hasattr(value, "ListFields"):
        return [_value(field, each) for each in value]
    entries = {each.name: _value(each, inner) for each, inner in value.ListFields()}
    if field.full_name == "confluent.Meta.params":
        key, text = value.key, value.value
        is_value_first = key in ("precision", "scale")  # as Confluent prints a decimal's
        return {"value": text, "key": key} if is_value_first else {"key": key, "value": text}
    return entries

"""Decoding shows what a record holds, and producing its line again does not change it."""

import json
from base64 import b64encode

import pytest
from google.protobuf.any_pb2 import Any
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.duration_pb2 import Duration

from kbroker.harness.control.errors import InvalidArgument
from kbroker.services.registry.errors import InvalidSchema
from kbroker.services.registry.formats import Source, parse_source
from kbroker.services.registry.formats.parsed import Mode
from tests.kbroker.services.registry.clients import record
from tests.kbroker.services.registry.payloads import ID, decode, encode, encode_fields

DECIMAL = record(d={"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2})
ANY = "google.protobuf.Any"


def proto2(fields):
    return f'syntax = "proto2"; message M {{ {fields} }}'


def field(number, content):
    return bytes([number << 3 | 2, len(content)]) + content


def packed(name, content):
    return field(2, Any(type_url=f"x/{name}", value=content).SerializeToString())


NUMBER = proto2("optional int32 n = 1;")
PACKING = proto2(f"optional int32 n = 1; optional {ANY} a = 2;")
GROUP = proto2("repeated group G = 1 { optional int32 n = 2; }")
# The registry stores this for a descriptor with groups, as Confluent's does.
GROUP_AS_MESSAGE = proto2("optional G g = 1; optional M m = 3; message G { optional int32 n = 2; }")


def line(kind, schema, payload, part="value"):
    decoded = decode(kind, schema, payload)
    return {"value": None, part: decoded.text, **decoded.schema_fields(part)}


@pytest.mark.parametrize(
    ("kind", "schema", "payload", "shown", "needs_bytes"),
    [
        ("AVRO", DECIMAL, b"\4\x04\xd2", {"d": "12.34"}, False),
        ("AVRO", DECIMAL, b"\6\x12\xd6\x87", {"d": "12345.67"}, True),
        ("AVRO", DECIMAL, b"\6\xed\x29\x79", {"d": "-12345.67"}, True),
        ("PROTOBUF", NUMBER, b"\0\x08\7" + field(9, b"new"), {"n": 7}, True),
        ("PROTOBUF", proto2("enum E { A = 0; } optional E e = 1;"), b"\0\x08\7", {}, True),
        ("PROTOBUF", GROUP, b"\0\x0b\x10\7\x0c", {"g": [{"n": 7}]}, False),
        (
            "PROTOBUF",
            proto2("oneof o { group G = 1 { optional int32 n = 2; } }"),
            b"\0\x0b\x10\7\x0c",
            {"g": {"n": 7}},
            False,
        ),
        (
            "PROTOBUF",
            GROUP_AS_MESSAGE,
            b"\0\x0b\x10\7\x0c" + field(3, b"\x0b\x10\1\x0c\x23\x08\1\x24"),
            {"g": {"n": 7}, "m": {"g": {"n": 1}}},
            True,
        ),
        (
            "PROTOBUF",
            PACKING,
            b"\0" + packed("google.protobuf.Duration", Duration(seconds=2).SerializeToString()),
            {"a": {"@type": "x/google.protobuf.Duration", "value": "2s"}},
            False,
        ),
        (
            "PROTOBUF",
            PACKING,
            b"\0\x08\7" + packed("M", packed("shop.Other", b"\xff")),
            {"n": 7, "a": {"@type": "x/M", "a": {"@type": "x/shop.Other", "value": "/w=="}}},
            True,
        ),
    ],
)
def test_a_decoded_value_is_shown_exactly_and_copied_unchanged(
    kind, schema, payload, shown, needs_bytes
):
    fields = line(kind, schema, payload)
    assert (json.loads(fields["value"]), "value_bytes" in fields) == (shown, needs_bytes)
    assert encode_fields(kind, schema, fields).value == ID + payload


@pytest.mark.parametrize(
    ("kind", "schema", "payload"),
    [
        ("JSON", {}, b'{"id": 7}'),
        ("PROTOBUF", proto2("optional int32 a = 1; optional int32 b = 2;"), b"\0\x10\2\x08\1"),
    ],
)
def test_only_a_key_keeps_its_spaces_and_the_order_of_its_fields(kind, schema, payload):
    assert encode_fields(kind, schema, line(kind, schema, payload, "key")).key == ID + payload
    assert "value_bytes" not in line(kind, schema, payload)


def test_the_message_indexes_of_a_copy_stay_in_its_header():
    fields = line("PROTOBUF", NUMBER, b"\0\x10\7") | {"headers": {"__value_schema_id": ""}}
    copy = encode_fields("PROTOBUF", NUMBER, fields)
    assert (copy.headers, copy.value) == ([("__value_schema_id", ID + b"\0")], b"\x10\7")


def test_an_edited_value_is_refused_until_its_bytes_are_removed():
    fields = line("PROTOBUF", NUMBER, b"\0\x08\7\x10\7") | {"value": '{"n": 8}'}
    with pytest.raises(InvalidArgument, match='remove "value_bytes"'):
        encode_fields("PROTOBUF", NUMBER, fields)
    del fields["value_bytes"]
    assert encode_fields("PROTOBUF", NUMBER, fields).value == ID + b"\0\x08\x08"


def test_a_proto2_string_that_is_not_utf_8_is_not_decoded():
    with pytest.raises(ValueError, match="the field name is not UTF-8"):
        decode("PROTOBUF", proto2("optional string name = 1;"), b"\0" + field(1, b"m\xfcller"))


def test_a_group_does_not_move_the_index_of_a_nested_message():
    schema = proto2("optional group G = 1 {} message N { optional int32 n = 1; }")
    assert encode("PROTOBUF", schema, {"n": 1}, value_message="M.N") == b"\4\0\0\x08\1"


def test_an_edition_is_refused_as_a_descriptor_too():
    file = FileDescriptorProto(name="a", syntax="editions", edition="EDITION_2023")
    text = b64encode(file.SerializeToString()).decode()
    with pytest.raises(InvalidSchema, match="editions are not supported"):
        parse_source(Source("PROTOBUF", text, (), Mode.NEW))

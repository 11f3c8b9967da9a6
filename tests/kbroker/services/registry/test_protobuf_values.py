"""Each Protobuf type at its limits. The bytes are those of the library's own classes."""

import json
from decimal import Decimal

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.any_pb2 import Any
from google.protobuf.duration_pb2 import Duration
from google.protobuf.field_mask_pb2 import FieldMask
from google.protobuf.struct_pb2 import ListValue, Struct, Value
from google.protobuf.timestamp_pb2 import Timestamp
from google.protobuf.wrappers_pb2 import (
    BoolValue,
    BytesValue,
    FloatValue,
    StringValue,
    UInt32Value,
    UInt64Value,
)

from tests.kbroker.services.registry.payloads import decode, encode, refusal

RANGES = {
    **dict.fromkeys(("int32", "sint32", "sfixed32"), (-(2**31), 2**31 - 1)),
    **dict.fromkeys(("int64", "sint64", "sfixed64"), (-(2**63), 2**63 - 1)),
    **dict.fromkeys(("uint32", "fixed32"), (0, 2**32 - 1)),
    **dict.fromkeys(("uint64", "fixed64"), (0, 2**64 - 1)),
}
KNOWN = "google.protobuf."


def schema_of(kind):
    return f'syntax = "proto3"; message M {{ {kind} a = 1; }} enum E {{ ZERO = 0; ONE = 1; }}'


def field(kind, value):
    return encode("PROTOBUF", schema_of(kind), {"a": value}).removeprefix(b"\0")


def written(kind, value):
    file = descriptor_pb2.FileDescriptorProto(name="m.proto", syntax="proto3")
    file.message_type.add(name="M").field.add(name="a", number=1, type=f"TYPE_{kind.upper()}")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    kind = message_factory.GetMessageClass(pool.FindMessageTypeByName("M"))
    return kind(a=value).SerializeToString()


@pytest.mark.parametrize("kind", RANGES)
def test_a_whole_number_fits_up_to_the_limits_of_its_type(kind):
    least, most = RANGES[kind]
    for number in (least, most):
        forms = number, str(number), Decimal(f"{number}.0")
        assert {field(kind, each) for each in forms} == {written(kind, number)}
    for number in (least - 1, most + 1):
        assert refusal("PROTOBUF", schema_of(kind), {"a": number}).startswith("the field a is not")


@pytest.mark.parametrize(
    ("kind", "value", "native"),
    [
        ("int32", "0e30", 0),
        ("int32", 1e2, 100),
        ("float", Decimal("0.1"), 0.1),
        ("float", "-3.4028235e38", -3.4028234663852886e38),
        ("double", "0.1", 0.1),
        ("double", 1e300, 1e300),
        ("double", 3, 3.0),
        *((k, t, float(t)) for k in ("float", "double") for t in ("NaN", "Infinity", "-Infinity")),
        ("bool", True, True),
        ("bool", False, False),
        ("bool", "true", True),
        ("bool", "false", False),
        ("string", "é😀", "é😀"),
        ("string", None, ""),
        *(("bytes", each, b"\xfb\xff") for each in ("+/8=", "-_8", b"\xfb\xff")),
        ("bytes", "YQ==", b"a"),
    ],
)
def test_a_single_value_has_the_bytes_of_the_library(kind, value, native):
    assert field(kind, value) == written(kind, native)


@pytest.mark.parametrize(
    ("value", "number"),
    [
        *((each, 1) for each in ("ONE", 1, "1", 1.0, "1.0", Decimal("1e0"))),
        ("-2147483648", -(2**31)),
        (2**31 - 1, 2**31 - 1),
    ],
)
def test_an_enum_is_a_name_or_any_32_bit_number(value, number):
    assert field("E", value) == written("int32", number)


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ("1970-01-01T23:59:01.000000001+23:59", Timestamp(seconds=1, nanos=1)),
        ("1969-12-31T19:00:00.5-05:00", Timestamp(nanos=500_000_000)),
        ("0001-01-01T00:00:00Z", Timestamp(seconds=-62_135_596_800)),
        ("-1.000000001s", Duration(seconds=-1, nanos=-1)),
        ("315576000000s", Duration(seconds=315_576_000_000)),
        ("a.bC,d", FieldMask(paths=["a.b_c", "d"])),
        ({"k": None}, Struct(fields={"k": Value(null_value=0)})),
        (
            [Decimal("0.5"), "x"],
            ListValue(values=[Value(number_value=0.5), Value(string_value="x")]),
        ),
        (None, Value(null_value=0)),
        (True, Value(bool_value=True)),
        (False, BoolValue()),
        ("true", BoolValue(value=True)),
        (b"a", BytesValue(value=b"a")),
        ("3.4028235e38", FloatValue(value=3.4028234663852886e38)),
        ("a", StringValue(value="a")),
        ("1e1", UInt32Value(value=10)),
        (Decimal(f"{2**64 - 1}.0"), UInt64Value(value=2**64 - 1)),
        ({}, Any()),
        ({"@type": "x/M"}, Any(type_url="x/M")),
        (
            {"@type": f"x/{KNOWN}Any", "value": {"@type": "x/M"}},
            Any(type_url=f"x/{KNOWN}Any", value=Any(type_url="x/M").SerializeToString()),
        ),
    ],
    ids=lambda each: type(each).__name__,
)
def test_a_well_known_type_has_its_own_json(value, message):
    content = message.SerializeToString()
    assert field(message.DESCRIPTOR.full_name, value) == b"\x0a" + bytes([len(content)]) + content


@pytest.mark.parametrize(
    ("kind", "value", "payload"),
    [
        ("repeated int32", [1, "2"], b"\x0a\2\1\2"),
        ("repeated int32", None, b""),
        ("optional int32", 0, b"\x08\0"),
        (f"repeated {KNOWN}Value", [None], b"\x0a\2\x08\0"),
        (f"map<int32, {KNOWN}NullValue>", {"1": 0}, b"\x0a\4\x08\1\x10\0"),
        ("map<bool, int32>", {"true": 2}, b"\x0a\4\x08\1\x10\2"),
        ("map<string, int32>", {"01": 2}, b"\x0a\6\x0a\x0201\x10\2"),
        ("map<sint32, string>", {-1: "v"}, b"\x0a\5\x08\1\x12\1v"),
    ],
)
def test_lists_maps_and_optional_fields_follow_the_wire_format(kind, value, payload):
    assert field(kind, value) == payload


@pytest.mark.parametrize(
    ("kind", "value", "problem"),
    [
        ("int32", [1], " must be a single value, not a list"),
        ("string", {}, " must be a single value, not an object"),
        ("string", b"a", " must be a single value, not bytes"),
        ("string", 1, " must be a string, not 1"),
        ("string", "\udfff", " contains half of a surrogate pair"),
        ("bool", 1, " must be true or false, not 1"),
        ("bool", "True", ' must be true or false, not "True"'),
        ("E", "TWO", " is not valid: Invalid enum value TWO for enum type E."),
        ("uint64", "1e20", " must be a whole number of at most 64 bits"),
        ("double", "nan", " must be a finite number, or one of NaN, Infinity, -Infinity as text"),
        ("bytes", 1, " must be bytes in base64"),
        ("bytes", "YQ==YQ==", " must be bytes in base64"),
        ("bytes", "YQ===", " must be bytes in base64"),
        ("bytes", "Y", " is not valid"),
        *(("E", each, " must be the name or") for each in (2**31, -(2**31) - 1, 1.5, " 1", "1e30")),
        ("repeated int32", [1, 2**31], "[1] is not valid"),
        ("repeated E", ["ONE", None], "[1] is not valid"),
        ("map<int32, int32>", [], " must be an object, not a list"),
        ("map<bool, int32>", {"true": 1, "yes": 1}, ".yes is not valid"),
        (f"{KNOWN}Duration", 1, " must be a duration"),
        (f"{KNOWN}Duration", "315576000001s", " is not valid"),
        (f"{KNOWN}Timestamp", "2024-05-31T13:45:00+24:00", " must be a time with a zone"),
        (f"{KNOWN}Timestamp", "2024-05-31T13:45:00+00:60", " must be a time with a zone"),
        (f"{KNOWN}Timestamp", "2024-05-31T13:45:00.0000000001Z", " "),
        (f"{KNOWN}Any", {"a": 1}, ".@type must be the URL"),
        (f"{KNOWN}Any", {"@type": "x/M", "b": 1}, ".b is not in the schema"),
    ],
)
def test_a_value_beyond_its_type_is_refused(kind, value, problem):
    assert refusal("PROTOBUF", schema_of(kind), {"a": value}).startswith(f"the field a{problem}")


@pytest.mark.parametrize(
    ("definitions", "value", "payload"),
    [
        (
            "message M { A a = 1; map<int32, B> b = 2; } "
            "enum A { UNKNOWN = 0; X = 1; } enum B { UNKNOWN = 0; X = 2; }",
            {"a": "X", "b": {"1": "X"}},
            b"\x08\1\x12\4\x08\1\x10\2",
        ),
        (
            "message M { A a = 1; B b = 2; enum A { UNKNOWN = 0; } enum B { UNKNOWN = 0; } }",
            {"a": "UNKNOWN", "b": "UNKNOWN"},
            b"",
        ),
        ("message M { A a = 1; } enum A { M = 0; A = 1; }", {"a": "A"}, b"\x08\1"),
        ("message M { A X = 1; enum A { Y = 0; X = 1; } }", {"X": "X"}, b"\x08\1"),
    ],
)
def test_the_name_of_an_enum_value_need_only_be_unique_in_its_enum(definitions, value, payload):
    schema = f'syntax = "proto3"; package p; {definitions}'
    assert encode("PROTOBUF", schema, value) == b"\0" + payload
    assert json.loads(decode("PROTOBUF", schema, b"\0" + payload).text) == value


def test_fields_with_one_name_in_camel_case_are_given_by_their_declared_names():
    schema = 'syntax = "proto3"; message M { int32 a_b = 1; int32 aB = 2; int32 c_d = 3; }'
    payload = encode("PROTOBUF", schema, {"a_b": 1, "aB": 2, "cD": 3})
    assert payload == b"\0\x08\1\x10\2\x18\3"
    assert json.loads(decode("PROTOBUF", schema, payload).text) == {"a_b": 1, "aB": 2, "c_d": 3}


def test_an_extension_is_named_in_brackets():
    schema = 'syntax = "proto2"; package p; message M { extensions 2 to 9; } '
    schema += "extend M { optional int64 more = 2; }"
    assert encode("PROTOBUF", schema, {"[p.more]": "1e0"}) == b"\0\x10\1"
    assert "[p.less] is not in the schema" in refusal("PROTOBUF", schema, {"[p.less]": 1})
    assert "(p.more) is not in the schema" in refusal("PROTOBUF", schema, {"(p.more)": 1})


NESTED = 'syntax = "proto3"; package p; message A { message B {} message C { message D {} } } '
NESTED += "message E {} message p { message F {} }"


@pytest.mark.parametrize(
    ("name", "indexes", "decoded"),
    [
        (None, b"\0", None),
        ("A", b"\0", None),
        ("E", b"\2\2", "p.E"),
        ("p.E", b"\2\2", "p.E"),
        (".p.E", b"\2\2", "p.E"),
        ("A.B", b"\4\0\0", "p.A.B"),
        ("p.A.C.D", b"\6\0\2\0", "p.A.C.D"),
        ("p.F", b"\4\4\0", "p.p.F"),
    ],
)
def test_a_message_is_a_count_and_its_indexes_as_zigzag_numbers(name, indexes, decoded):
    assert encode("PROTOBUF", NESTED, {}, value_message=name) == indexes
    text, _, variant, *_ = decode("PROTOBUF", NESTED, indexes)
    assert (json.loads(text), variant.message) == ({}, decoded)


def test_a_message_that_the_schema_lacks_is_refused():
    found = refusal("PROTOBUF", NESTED, {}, value_message="B")
    assert found == "the schema has no message B, but A, E, p."
    found = refusal("PROTOBUF", 'syntax = "proto3"; enum E { A = 0; }', {})
    assert found == "the schema has no message."


REQUIRED = """syntax = "proto2";
    import "google/protobuf/any.proto";
    import "google/protobuf/struct.proto";
    message M {
      map<int32, int32> counts = 1; optional Item one = 2; repeated Item many = 3;
      map<string, Item> named = 4; optional google.protobuf.Any any = 5; optional Null nulls = 6;
    }
    message Item { required int32 item_id = 1; optional int32 size = 2; }
    message Null {
      required google.protobuf.Value a = 1; required google.protobuf.NullValue b = 2;
    }"""


@pytest.mark.parametrize(
    ("value", "place"),
    [
        ({"one": {}}, "one.item_id"),
        ({"one": {"itemId": None}}, "one.item_id"),
        ({"many": [{"itemId": 0}, {}]}, "many[1].item_id"),
        ({"named": {"a": {"item_id": 1}, "b": {}}}, "named.b.item_id"),
        ({"any": {"@type": "a/M", "counts": {"1": 1}, "many": [{}]}}, "any.many[0].item_id"),
        ({"nulls": {"a": None}}, "nulls.b"),
    ],
)
def test_a_required_field_that_is_missing_after_a_map_is_named(value, place):
    problem = refusal("PROTOBUF", REQUIRED, {"counts": {"1": 1}} | value)
    assert problem == f"the field {place} is required."


def test_null_sets_a_required_field_that_can_store_it():
    payload = encode("PROTOBUF", REQUIRED, {"nulls": {"a": None, "b": None}})
    assert payload == b"\0" + b"\x32\6" + b"\x0a\2\x08\0" + b"\x10\0"


def test_a_wrong_field_beside_a_required_one_is_named():
    value = {"one": {"item_id": 1, "size": 2**31}}
    assert refusal("PROTOBUF", REQUIRED, value).startswith("the field one.size is not valid")


def test_a_required_field_that_a_schema_adds_to_a_well_known_type_is_demanded():
    schema = """syntax = "proto2"; package google.protobuf;
        message Duration { optional int64 seconds = 1; optional int32 nanos = 2; required M m = 3; }
        message M {}"""
    assert refusal("PROTOBUF", schema, '"1s"') == "it lacks a required field."

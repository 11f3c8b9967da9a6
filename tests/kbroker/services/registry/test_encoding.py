"""JSON values become payloads that decode to them, or get an error that names the field."""

import json
import random
import re
from decimal import Decimal

import pytest

from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import InvalidArgument
from kbroker.services.registry import encoding
from tests.kbroker.services.registry.clients import record
from tests.kbroker.services.registry.payloads import (
    ID,
    array,
    decode,
    encode,
    encode_fields,
    refusal,
)
from tests.kbroker.services.registry.shop import PRICE, logical

P3 = 'syntax = "proto3"; package p; '
MESSAGES = (
    P3
    + """message M {
      int32 n = 1; repeated M more = 2; bytes raw = 3; map<int32, M> by_id = 4; E e = 5;
      google.protobuf.Timestamp at = 6; google.protobuf.Any any = 7; google.protobuf.Struct s = 8;
      oneof choice { string a = 9; double b = 10; }
      uint64 big = 11; bool flag = 12; float f = 13; google.protobuf.Duration took = 14;
      google.protobuf.Int64Value count = 15; google.protobuf.DoubleValue ratio = 16;
    }
    enum E { ZERO = 0; ONE = 1; }
    message N { map<string, int32> m = 1; message A {} message B { int32 n = 1; } }"""
)
FIXED = {"type": "fixed", "name": "F", "size": 2}
ENUM = {"type": "enum", "name": "E", "symbols": ["A", "B"]}
MILLIS = logical("long", "timestamp-millis")
LONGS = {"type": "map", "values": "long"}
CARDS = [record("a.Card", ref="string"), record("a.Cash", ref="string", due=("int", 0))]


@pytest.mark.parametrize(
    ("kind", "schema", "payload"),
    [
        ("AVRO", ["int", "long"], b"\2\x0a"),
        ("AVRO", ["float", "double"], b"\0\xcd\xcc\xcc\x3d"),
        ("AVRO", ["double", "long"], b"\2\x0a"),
        ("AVRO", ["string", ENUM], b"\2\2"),
        ("AVRO", ["string", "bytes", FIXED], b"\4ab"),
        ("AVRO", ["string", "bytes"], b"\2\4\0\xff"),
        ("AVRO", ["string", MILLIS], b"\2\1"),
        ("AVRO", ["string", PRICE], b"\2\2\x80"),
        ("AVRO", ["string", "double"], b"\2" + bytes(6) + b"\xf0\x7f"),
        ("AVRO", [CARDS[1], record("Same", ref="string", due="int")], b"\2\2r\0"),
        ("AVRO", [record(a="int"), {"type": "map", "values": "int"}], b"\2\2\2a\2\0"),
        ("AVRO", {"type": "map", "values": array(["int", "long"])}, b"\2\6a/~\4\0\2\2\2\0\0"),
        ("AVRO", ["long", LONGS], b"\2\2\x08long\2\0"),
        ("AVRO", ["null", "string"], b"\0"),
        ("AVRO", ["null", "string"], b"\2\x08null"),
        ("AVRO", "bytes", b"\0\xff"),
        ("AVRO", "double", bytes(7) + b"\x80"),
        ("AVRO", record(a=PRICE, b=PRICE), b"\2\0\x14" + (10**23 + 1).to_bytes(10)),
        ("AVRO", record(a=logical("bytes", "decimal", precision=4)), b"\4\0\x80"),
        ("AVRO", record(a=logical("bytes", "decimal", precision=1, scale=2)), b"\2x"),
        ("AVRO", FIXED | {"logicalType": "decimal", "precision": 4, "scale": 4}, b"\xff\xff"),
        ("AVRO", FIXED | {"logicalType": "decimal", "precision": 9}, b"\xff\xff"),
        ("AVRO", logical("int", "date"), b"\x03"),
        ("AVRO", logical("int", "time-millis"), b"\xd2\x0f"),
        ("AVRO", logical("long", "time-micros"), b"\x02"),
        ("AVRO", logical("long", "timestamp-micros"), b"\x01"),
        ("AVRO", logical("long", "timestamp-nanos"), b"\x01"),
        ("PROTOBUF", MESSAGES, b"\0\x08\1\x1a\2\0\xff\x32\4\x08\1\x10\1\x58" + b"\xff" * 9 + b"\1"),
        ("PROTOBUF", MESSAGES, b"\0\x3a\x0b\x0a\5x/p.M\x12\2\x08\1\x4a\0"),
        ("PROTOBUF", MESSAGES, b"\0\x6d\xff\xff\x7f\x7f"),  # the largest float
        ("PROTOBUF", MESSAGES, b"\2\2\x0a\5\x0a\1k\x10\1"),
        ("PROTOBUF", MESSAGES, b"\4\2\2\x08\1"),
        ("JSON", {}, '{"a":[12345678901234567890.10,null],"é":"\\ud800"}'.encode()),
    ],
)
def test_a_decoded_payload_is_encoded_to_the_same_bytes(kind, schema, payload):
    text, _, variant, *_ = decode(kind, schema, payload)
    fields = {"value_message": variant.message, "value_branches": variant.branches}
    assert encode(kind, schema, text, **fields) == payload


EVERYTHING = record(
    a=array(["null", "int", "long", "float", "double", "string", "bytes", ENUM, FIXED, *CARDS]),
    b={"type": "map", "values": ["null", MILLIS, PRICE, "boolean", array("R")]},
)
SAMPLES = {
    "AVRO": (EVERYTHING, {"a": [1, "B", 0.5, {"ref": "r"}], "b": {"x": 1, "y": "1.5", "z": []}}),
    "PROTOBUF": (
        MESSAGES,
        {"n": 1, "more": [{"raw": "AA==", "e": "ONE"}], "by_id": {"1": {"b": 0.5}}, "flag": True}
        | {"at": "2024-05-31T13:45:00Z", "any": {"@type": "x/p.M", "n": 1}, "s": {"a": [1]}},
    ),
    "JSON": (
        {"additionalProperties": {"items": {"multipleOf": 0.5, "enum": [1, "a", 0.5]}}},
        {"a": [1, "a"], "b": {"c": 0.5}},
    ),
}
ODD = [None, True, -1, 2**70, 1e308, float("inf"), "", "A", "1", "\ud800", b"\xff", [], [[]], {}]
ODD += [{"a": None}, {"@type": 1}, Decimal("1e-999"), Decimal("1e999"), Decimal("NaN"), 10**5000]


def mutated(rng, value):
    if not isinstance(value, dict | list) or not value or rng.random() < 0.1:
        return rng.choice(ODD)
    copy = value.copy()
    place = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
    copy[place] = mutated(rng, value[place])
    return copy


@pytest.mark.parametrize("kind", SAMPLES)
def test_an_odd_value_is_refused_or_survives_a_round_trip(kind):
    rng, (schema, sample), fitting = random.Random(0), SAMPLES[kind], 0
    for _ in range(600):
        try:
            payload = encode(kind, schema, mutated(rng, sample) or {})
        except UserError:
            continue
        fitting += 1
        text, _, variant, *_ = decode(kind, schema, payload)
        again = encode(kind, schema, text, value_branches=variant.branches)
        assert decode(kind, schema, again)[:3] == (text, 1, variant)
    assert 50 < fitting < 600


def test_only_a_branch_that_json_does_not_tell_is_noted():
    schema = record(a=["null", "string"], b=array(CARDS))
    text, _, variant, *_ = decode("AVRO", schema, b"\2\0\4\0\0\2\0\0\0")
    assert json.loads(text) == {"a": "", "b": [{"ref": ""}, {"ref": "", "due": 0}]}
    assert variant.branches == {"/b/1": "a.Cash"}


@pytest.mark.parametrize(
    ("schema", "value", "payload"),
    [
        (CARDS, {"ref": "", "due": 1}, b"\2\0\2"),
        (CARDS, {"a.Cash": {"ref": ""}}, b"\2\0\0"),
        (CARDS, {"Cash": {"ref": ""}}, b"\2\0\0"),
        (["null", "int", "long"], {"long": 1}, b"\4\2"),
        ([record("A", a=("string", "tea"), n="int"), record("B", n="string")], {"n": ""}, b"\2\0"),
        ([LONGS, "long"], {"long": 1}, b"\2\2"),
        ([LONGS, "bytes"], {"bytes": 1}, b"\0\2\x0abytes\2\0"),
        (["long", record(long="long")], {"long": 1}, b"\2\2"),
        (["int", "long"], 2**31, b"\2\x80\x80\x80\x80\x10"),
        (["float", "double"], 0.5, b"\2" + bytes(6) + b"\xe0\x3f"),
        (record(a=(PRICE, "\xff"), b=(["null", MILLIS], None)), {}, b"\2\xff\0"),
        ([PRICE], 1.1, b"\0\2\x6e"),
        ([PRICE], "1e-2", b"\0\2\1"),
        (MILLIS, "1970-01-01T01:00:00.001+01:00", b"\2"),
        (MILLIS, "1970-01-01T00:00:00.05Z", b"\x64"),
        (MILLIS, 1, b"\2"),
        (PRICE, "12.50", b"\x04\xe2"),
        (logical("long", "local-timestamp-nanos"), "1970-01-01 00:00:00.000000001", b"\2"),
        ("string", "tea", b"\6tea"),
        ("string", "true", b"\x08true"),
    ],
)
def test_avro_takes_the_forms_that_people_write(schema, value, payload):
    assert encode("AVRO", schema, value) == payload


@pytest.mark.parametrize(
    ("kind", "value", "problem"),
    [
        ("int", True, "must be a whole number, not true"),
        ("int", 2**31, "must be from -2147483648 to 2147483647, not 2147483648"),
        ("float", 1e39, "is too large for a float"),
        ("double", "1", 'must be a number, not "1"'),
        ("string", "\ud800", "contains half of a surrogate pair"),
        ("bytes", "€", "must be a string with one character up to \\u00ff for each byte"),
        (FIXED, "a", "must have 2 bytes, not 1"),
        (ENUM, "C", 'must be one of A, B, not "C"'),
        (["null", "int"], "1", 'must be one of the types null, int, not "1"'),
        (["null", *CARDS], {"ref": "", "due": "x"}, "due must be a whole number"),
        (["null", *CARDS], {"Card": {}}, "ref is missing, and has no default"),
        (CARDS[0], {"ref": "", "reff": 1}, "reff is not in the schema. Did you mean ref?"),
        (record("D", b=("int", "x")), {}, "b is missing, and its default does not fit its type"),
        (PRICE, "0.001", "must be a decimal with at most 2 digits after the point"),
        (PRICE, "1e22", "must be a decimal with at most 22 digits before the point"),
        (PRICE, "1,50", 'must be a decimal number such as "12.50"'),
        (PRICE, 1e16, "has more than 15 digits, so give it as a string"),
        (MILLIS, "2024-05-31T13:45:00", "must be a time with a zone"),
        (MILLIS, "2024-05-31T13:45:00.0001Z", "is more precise than timestamp-millis"),
        (logical("int", "time-millis"), "13:45:00Z", "must be a time without a zone"),
        (logical("int", "date"), "31.05.2024", "must be a date"),
        (logical("string", "uuid"), "1", "must be a UUID"),
        ("int", {1, 2}, "is a set, which JSON cannot express"),
    ],
)
def test_an_avro_misfit_names_its_field(kind, value, problem):
    found = refusal("AVRO", record(a=array(kind)), {"a": [value]})
    assert re.match(rf"the field a\[0\][ .]{re.escape(problem)}", found), found


def test_a_schema_that_is_one_decimal_is_decoded_as_a_decimal():
    assert decode("AVRO", PRICE, b"\xfb\x1e").text == '"-12.50"'


@pytest.mark.parametrize(
    ("schema", "number"),
    [
        (MILLIS, 2**63 - 1),
        (logical("long", "timestamp-micros"), -(2**63)),
        (logical("long", "local-timestamp-millis"), 2**63 - 1),
        (logical("int", "date"), 2**31 - 1),
        (logical("int", "time-millis"), 86_400_000),
        (logical("long", "time-micros"), -1),
    ],
)
def test_a_time_beyond_the_calendar_is_decoded_as_its_number(schema, number):
    assert decode("AVRO", schema, encode("AVRO", schema, number)).text == str(number)


@pytest.mark.parametrize(
    ("schema", "text"),
    [
        (MILLIS, "1969-12-31T23:59:59.999000+00:00"),
        (logical("long", "timestamp-micros"), "9999-12-31T23:59:59.999999+00:00"),
        (logical("long", "timestamp-nanos"), "1677-09-21T00:12:43.145224192+00:00"),
        (logical("long", "timestamp-nanos"), "2024-05-31T13:45:00.000000001+00:00"),
        (logical("long", "local-timestamp-millis"), "2024-05-31T13:45:00.250000"),
        (logical("long", "local-timestamp-micros"), "0001-01-01T00:00:00"),
        (logical("long", "local-timestamp-nanos"), "1969-12-31T23:59:59.999999999"),
        (logical("int", "date"), "0001-01-01"),
        (logical("int", "time-millis"), "13:45:00"),
        (logical("long", "time-micros"), "23:59:59.999999"),
    ],
)
def test_a_time_within_the_calendar_is_decoded_as_text(schema, text):
    assert decode("AVRO", schema, encode("AVRO", schema, text)).text == f'"{text}"'


@pytest.mark.parametrize("place", ["/b", "a", "/a/0", ""])
def test_a_branch_for_a_place_without_a_union_is_refused(place):
    found = refusal("AVRO", record(a=["int", "long"]), {"a": 1}, value_branches={place: "long"})
    assert found == f'it has no union at "{place}", for which a branch is given.'


@pytest.mark.parametrize(("kind", "schema"), [("JSON", {}), ("PROTOBUF", MESSAGES)])
def test_only_avro_takes_branches(kind, schema):
    assert "only Avro has branches" in refusal(kind, schema, {}, value_branches={"/a": "long"})


def test_a_named_branch_must_exist():
    found = refusal("AVRO", ["int", "long"], 1, value_branches={"": "Card"})
    assert found == "it has no branch Card, but int, long."


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ({"n": "x"}, "n must be a whole number"),
        ({"n": "1_0"}, "n must be a whole number"),
        ({"n": 2**31}, "n is not valid: Value out of range"),
        ({"n": 1.5}, "n must be a whole number"),
        ({"big": Decimal("9007199254740993.5")}, "big must be a whole number"),
        ({"e": 2**32 + 1}, "e must be the name or the number of an enum value"),
        ({"e": "4294967297"}, "e must be the name or the number of an enum value"),
        ({"f": "1e39"}, "f is too large for a float"),
        ({"b": "1e400"}, "b is too large for a double"),
        ({"ratio": True}, "ratio must be a number or a string"),
        ({"took": "1.5e-3s"}, "took must be a duration such as"),
        ({"took": "1.0000000001s"}, "took must be a duration such as"),
        ({"at": "2024-05-31T13:45:00"}, "at must be a time with a zone"),
        ({"at": "2024-05-31T13:45:00+99:00"}, "at must be a time with a zone"),
        ({"at": "2024-13-31T13:45:00Z"}, "at is not valid: "),
        ({"any": {"@type": "x/google.protobuf.Duration", "value": "1.5e-3s"}}, "any.value must"),
        ({"by_id": {}, "byId": {}}, "byId is given twice"),
        ({"by_id": {"1": {}, "01": {}}}, "by_id.01 is given twice"),
        ({"any": {"@type": "x/google.protobuf.Duration", "value": "1s", "x": 1}}, "any.x is not"),
        ({"n": True}, "n must be a number or a string"),
        ({"flag": "yes"}, "flag must be true or false"),
        ({"m": 1}, "m is not in the schema"),
        ({"raw": "no base64!"}, "raw must be bytes in base64"),
        ({"more": {}}, "more must be a list"),
        ({"more": [[]]}, "more[0] must be an object"),
        ({"byId": {"7": {"e": "TWO"}}}, "byId.7.e is not valid: Invalid enum value TWO"),
        ({"by_id": {"x": {}}}, "by_id.x must be a whole number"),
        ({"s": {"x": [float("nan")]}}, "s.x[0] must be a finite number"),
        ({"any": {"@type": "\ud800"}}, "any.@type must be the URL"),
        ({"e": "\ud800"}, "e contains half of a surrogate pair"),
        ({"by_id": {"\ud800": {}}}, "by_id.\ud800 must be a whole number"),
        ({"s": {"\ud800": 1}}, "s is not valid"),
        ({"[\ud800]": 1}, "[\ud800] is not in the schema"),
        ({"any": {"@type": "x/Q"}}, "any.@type must be the URL of a message in the schema"),
        ({"a": "", "b": 1}, 'is not valid: Message type "p.M" should not have multiple'),
    ],
)
def test_a_protobuf_misfit_names_its_field(value, problem):
    found = refusal("PROTOBUF", MESSAGES, {"more": [{}, value]})
    assert re.match(rf"the field more\[1\][ .]{re.escape(problem)}", found), found


@pytest.mark.parametrize("field", ["big", "count"])
@pytest.mark.parametrize("number", ["9007199254740993.0", '"9.007199254740993e15"'])
def test_a_64_bit_number_of_protobuf_is_not_rounded(field, number):
    payload = encode("PROTOBUF", MESSAGES, f'{{"{field}": {number}}}')
    assert json.loads(decode("PROTOBUF", MESSAGES, payload).text)[field] == "9007199254740993"


def test_a_64_bit_number_in_an_any_is_not_rounded():
    packed = {"@type": "x/google.protobuf.Int64Value", "value": "9007199254740993.0"}
    text = decode("PROTOBUF", MESSAGES, encode("PROTOBUF", MESSAGES, {"any": packed})).text
    assert json.loads(text)["any"]["value"] == "9007199254740993"


def test_the_indexes_of_a_nested_message_begin_with_the_outermost():
    assert encode("PROTOBUF", MESSAGES, {}, value_message="N.A") == b"\4\2\0"


def test_protobuf_takes_short_message_names_numbers_and_bytes():
    assert encode("PROTOBUF", MESSAGES, {"n": 1}, value_message="N.B") == b"\4\2\2\x08\1"
    value = {"raw": b"\xff", "by_id": {1: {}}, "s": {"x": Decimal("1.5")}}
    text = decode("PROTOBUF", MESSAGES, encode("PROTOBUF", MESSAGES, value)).text
    found = json.loads(text)
    assert (found["raw"], list(found["by_id"]), found["s"]) == ("/w==", ["1"], {"x": 1.5})
    assert "no message N.MEntry, but M, N" in refusal(
        "PROTOBUF", MESSAGES, {}, value_message="N.MEntry"
    )
    required = 'syntax = "proto2"; message M { required int32 a = 1; }'
    assert refusal("PROTOBUF", required, {}) == "the field a is required."


@pytest.mark.parametrize(
    ("schema", "fitting", "value", "problem"),
    [
        ({"type": "integer"}, 1.0, 1.5, 'is 1.5, which violates "type": "integer"'),
        ({"multipleOf": 0.01}, 19.99, 0.001, 'is 0.001, which violates "multipleOf": 0.01'),
        ({"required": ["b"]}, {"b": 1}, {}, "b is missing"),
        ({"pattern": "^\\u00e9+$"}, "é", "e", 'is "e", which violates "pattern"'),
        ({"pattern": "^(a+)+$"}, "a", "a" * 50 + "b", 'is "aaa'),
        ({"pattern": "(?=x)", "maxLength": 1}, "y", "yy", 'is "yy", which violates "maxLength"'),
        ({"uniqueItems": True}, [{"a": 1}, {}], [{}, {}], "is a list, which violates"),
        ({"$ref": "#/$defs/n"}, 1, "1", 'is "1", which violates "type"'),
        ({}, 1, float("nan"), "is NaN, which JSON cannot express"),
        (
            {"patternProperties": {"^x": {"type": "null"}}, "additionalProperties": False},
            {"x1": None},
            {"y": None},
            "y is not in the schema",
        ),
        (
            {"$schema": "http://json-schema.org/draft-07/schema#", "pattern": "^(a+)+$"},
            "a",
            "a" * 50 + "b",
            'is "aaa',
        ),
    ],
)
def test_a_json_schema_misfit_names_its_field(schema, fitting, value, problem):
    whole = {"properties": {"a": schema}, "definitions": {"n": {"type": "number"}}}
    assert json.loads(encode("JSON", whole, {"a": fitting})) == {"a": fitting}
    found = refusal("JSON", whole, {"a": value})
    assert re.match(rf"the field a[ .]{re.escape(problem)}", found), found


@pytest.mark.parametrize(
    "draft",
    [
        *(f"http://json-schema.org/draft-0{number}/schema#" for number in (4, 6, 7)),
        *(f"https://json-schema.org/draft/{name}/schema" for name in ("2019-09", "2020-12")),
    ],
)
def test_each_draft_of_json_schema_validates(draft):
    schema = {"$schema": draft, "properties": {"a": {"$ref": "#/definitions/n"}}}
    schema["definitions"] = {"n": {"type": "integer"}}
    assert encode("JSON", schema, {"a": 1}) == b'{"a":1}'
    assert refusal("JSON", schema, {"a": "1"}).startswith('the field a is "1", which violates')


def test_a_reference_that_a_stored_json_schema_cannot_resolve_is_an_error():
    assert "$ref 'other.json' cannot be resolved" in refusal("JSON", {"$ref": "other.json"}, {})


def test_a_header_for_the_schema_id_takes_the_id_and_the_indexes():
    guid = "00000000-0000-0000-0000-000000000007"
    fields = {"value": {"n": 1}, "value_message": "N.B", "headers": {"__value_schema_id": ""}}
    found = encode_fields("PROTOBUF", MESSAGES, fields | {"value_schema_id": guid})
    header = b"\1" + (7).to_bytes(16) + b"\4\2\2"
    assert (found.headers, found.value) == ([("__value_schema_id", header)], b"\x08\1")
    with pytest.raises(InvalidArgument, match="a GUID needs the header __value_schema_id"):
        encode("AVRO", "int", 1, value_schema_id=guid)


def test_the_id_replaces_no_other_header():
    headers = {"trace": "1", "__key_schema_id": "k", "__value_schema_id": ""}
    found = encode_fields("AVRO", "int", {"value": 1, "headers": headers})
    assert [value for _, value in found.headers] == [b"1", b"k", ID]


def nested(depth, leaf, wrap):
    for level in range(depth):
        leaf = wrap(level, leaf)
    return leaf


def doubled_defaults(level, inner):
    return record(f"R{level}", a=(inner, {}), b=(inner["name"], {}))


ALIKE = record("A", x=["null", "A", record("B", x=["null", "A", "B"])])
DOUBLED = {f"d{n}": {"allOf": [{"$ref": f"#/$defs/d{n + 1}"}] * 2} for n in range(40)} | {"d40": {}}
WIDE = " ".join(f"optional int64 f{n} = {n + 2};" for n in range(300))


@pytest.mark.parametrize(
    ("kind", "schema", "value"),
    [
        ("AVRO", nested(25, record("Leaf"), doubled_defaults), {}),
        ("AVRO", ALIKE, nested(40, 1, lambda _, inner: {"x": inner})),
        ("AVRO", [logical("bytes", "decimal", precision=10**9)], "1e999999"),
        ("JSON", {"$ref": "#/$defs/d0", "$defs": DOUBLED}, 1),
        ("PROTOBUF", f"{P3}message M {{ repeated M m = 1; {WIDE} }}", {"m": [{}] * 9999}),
    ],
    ids=["defaults", "unions", "a decimal", "allOf", "wide messages"],
)
def test_a_short_value_that_takes_much_work_is_refused(monkeypatch, kind, schema, value):
    monkeypatch.setattr("kbroker.services.registry.budget.STEPS_BASE", 20_000)
    assert refusal(kind, schema, value).startswith("it is too complex")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "schema"),
    [
        ("AVRO", record(more=array(record("I", n=["null", "int"])))),
        ("JSON", {"properties": {"more": {"items": {"properties": {"n": {"type": "integer"}}}}}}),
        ("PROTOBUF", MESSAGES),
    ],
    ids=["AVRO", "JSON", "PROTOBUF"],
)
def test_an_ordinary_value_of_20_000_objects_fits_the_budget(kind, schema):
    assert len(encode(kind, schema, {"more": [{"n": 1}] * 20_000})) > 40_000


def test_a_value_that_is_too_deep_or_too_large_is_refused(monkeypatch):
    endless = []
    endless.append(endless)
    assert refusal("JSON", {}, endless) == "it is nested too deeply."
    assert refusal("JSON", {}, "[" * 100_000) == "it is nested too deeply."
    monkeypatch.setattr(encoding, "JSON_BYTES_MAX", 1000)
    for value in (nested(12, 1, lambda _, inner: [inner, inner]), f'"{"x" * 1000}"'):
        assert refusal("JSON", {}, value).startswith("it is larger than")


def test_text_of_exactly_the_limit_is_encoded(monkeypatch):
    monkeypatch.setattr(encoding, "JSON_BYTES_MAX", 10)
    assert encode("JSON", {}, '"12345678"') == b'"12345678"'
    for value in ('"123456789"', ["x" * 10], {"x" * 10: 1}):
        assert refusal("JSON", {}, value).startswith("it is larger than")

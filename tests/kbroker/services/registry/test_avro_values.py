"""Each Avro type at its limits. The bytes are those of Avro's own writer or its specification."""

import io
import json
from datetime import UTC, date, datetime, time
from decimal import Decimal

import avro.io
import avro.schema
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.services.registry.formats.avro.logical import TEMPORAL
from tests.kbroker.services.registry.clients import record
from tests.kbroker.services.registry.payloads import array, decode, encode, refusal
from tests.kbroker.services.registry.shop import PRICE, logical

DATE, TIME = logical("int", "date"), logical("int", "time-millis")
MILLIS, NANOS = logical("long", "timestamp-millis"), logical("long", "timestamp-nanos")
LOCAL = logical("long", "local-timestamp-millis")
ENUM = {"type": "enum", "name": "E", "symbols": ["A", "B"]}
FIXED = {"type": "fixed", "name": "F", "size": 2}
FIXED_PRICE = FIXED | {"logicalType": "decimal", "precision": 4, "scale": 2}
INTS = {"type": "map", "values": "int"}
UUID = "0123abcd-ABCD-4000-8000-00000000000f"
SAME = object()


def written(schema, value):
    stream = io.BytesIO()
    writer = avro.io.DatumWriter(avro.schema.parse(json.dumps(schema)))
    writer.write(value, avro.io.BinaryEncoder(stream))
    return stream.getvalue()


def field(kind, value, **more):
    """Encode a value within a record, where a string is not taken for JSON text."""
    return encode("AVRO", record(a=kind), {"a": value}, **more)


@pytest.mark.parametrize(
    ("kind", "value", "native"),
    [
        ("null", None, SAME),
        *(("boolean", each, SAME) for each in (True, False)),
        *(("int", each, SAME) for each in (-(2**31), -1, 0, 2**31 - 1)),
        *(("long", each, SAME) for each in (-(2**63), 2**31, 2**63 - 1)),
        *(("float", each, SAME) for each in (0.5, -3.4028234663852886e38, 2**-149, 3)),
        *(("double", each, SAME) for each in (0.1, 1.7976931348623157e308, 5e-324, -3)),
        *((k, t, float(t)) for k in ("float", "double") for t in ("NaN", "Infinity", "-Infinity")),
        *(("string", each, SAME) for each in ("", "é😀", "x" * 64)),
        (logical("string", "uuid"), UUID, SAME),
        ("bytes", "\x00\x80\xff", b"\x00\x80\xff"),
        (FIXED, "\xffa", b"\xffa"),
        (ENUM, "B", SAME),
        *((array("int"), each, SAME) for each in ([], [1], [1, 2, 3])),
        *((INTS, each, SAME) for each in ({}, {"": 1, "é": 2})),
        (DATE, "2024-02-29", date(2024, 2, 29)),
        (DATE, "1969-12-31", date(1969, 12, 31)),
        (TIME, "23:59:59.999000", time(23, 59, 59, 999_000)),
        (logical("long", "time-micros"), "00:00:01.000001", time(0, 0, 1, 1)),
        (
            MILLIS,
            "2024-05-31T13:45:00.250000+00:00",
            datetime(2024, 5, 31, 13, 45, 0, 250_000, UTC),
        ),
        (
            logical("long", "timestamp-micros"),
            "1969-12-31T23:59:58.000001+00:00",
            datetime(1969, 12, 31, 23, 59, 58, 1, UTC),
        ),
        *((PRICE, each, Decimal(each)) for each in ("0.00", "1.27", "1.28", "-1.29", "100.00")),
        *((FIXED_PRICE, each, Decimal(each)) for each in ("0.01", "-0.01", "99.99", "-99.99")),
    ],
)
def test_a_value_has_the_bytes_of_avros_own_writer_and_is_decoded_again(kind, value, native):
    payload = written(record(a=kind), {"a": value if native is SAME else native})
    assert field(kind, value) == payload
    assert json.loads(decode("AVRO", record(a=kind), payload).text) == {"a": value}


@pytest.mark.parametrize(
    ("name", "text", "number"),
    [
        ("time-millis", "13:45", 49_500_000),
        ("time-millis", "00:00:01,5", 1500),
        ("timestamp-millis", "2000-01-01T12:00:00+02:00", 946_720_800_000),
        ("timestamp-millis", "2000-01-01 08:00:00-0200", 946_720_800_000),
        ("timestamp-millis", "2000-01-01T11:00+01", 946_720_800_000),
        ("timestamp-micros", "2000-01-01T10:00:00.000001000Z", 946_720_800_000_001),
        ("timestamp-nanos", "2262-04-11T23:47:16.854775807Z", 2**63 - 1),
        ("timestamp-nanos", "1677-09-21T00:12:43.145224192Z", -(2**63)),
        ("local-timestamp-millis", "2000-01-01T12:00:00", 946_728_000_000),
        ("local-timestamp-millis", "1970-01-02", 86_400_000),
        ("local-timestamp-micros", "2000-01-01T12:00:00.5", 946_728_000_500_000),
        ("local-timestamp-nanos", "1969-12-31T23:59:59.999999999", -1),
    ],
)
def test_a_time_is_its_distance_from_the_epoch(name, text, number):
    kind = logical("int" if name == "time-millis" else "long", name)
    assert field(kind, text) == field(kind, number) == written("long", number)


@given(st.sampled_from(sorted(TEMPORAL)), st.integers(-(2**63), 2**63 - 1), st.integers(0, 63))
def test_each_decoded_time_is_encoded_to_the_same_bytes(name, number, shift):
    underlying = TEMPORAL[name][0]
    number >>= max(shift, 32 if underlying == "int" else 0)
    kind, content = logical(underlying, name), written("long", number)
    assert encode("AVRO", kind, json.loads(decode("AVRO", kind, content).text)) == content


@pytest.mark.parametrize("kind", [logical("long", "date"), logical("long", ["x"])])
def test_an_invalid_logical_type_is_decoded_as_a_number(kind):
    assert decode("AVRO", kind, b"\2").text == "1"


@pytest.mark.parametrize(
    ("value", "content"),
    [
        ("-1.28", b"\x80"),
        ("-0", b"\0"),
        ("0e99", b"\0"),
        ("+.5", b"\x32"),
        ("1.", b"\x64"),
        ("1.2700000", b"\x7f"),
        (1, b"\x64"),
        (Decimal("1E+1"), b"\x03\xe8"),
        (9999999999999.99, (10**15 - 1).to_bytes(7)),
        ("9" * 22 + ".99", (10**24 - 1).to_bytes(11)),
    ],
)
def test_a_decimal_is_its_unscaled_number_in_the_fewest_bytes(value, content):
    assert field(PRICE, value) == written("bytes", content)


@pytest.mark.parametrize(
    ("kind", "value", "decimals", "payload"),
    [
        # As Java's JsonDecoder reads them.
        (["null", PRICE], {"bytes": "2"}, None, b"\2\x022"),
        (["null", PRICE], {"bytes": "\x04\xd2"}, None, b"\2\4\4\xd2"),
        (["null", FIXED_PRICE], {"F": "\xff\xfe"}, None, b"\2\xff\xfe"),
        (["null", PRICE], {"bytes": "1.5"}, "bytes", b"\2\x061.5"),
        (PRICE, "2", "bytes", b"\x022"),
        (PRICE, "\0\0\1", "bytes", b"\6\0\0\1"),
        (FIXED_PRICE, "\x04\xd2", "bytes", b"\4\xd2"),
        # As numbers.
        (PRICE, 1, "bytes", b"\2\x64"),
        (["null", PRICE], "1", None, b"\2\2\x64"),
        (["null", PRICE], {"bytes": 1}, None, b"\2\2\x64"),
        (["null", PRICE], {"bytes": "1"}, "text", b"\2\2\x64"),
        (["null", FIXED_PRICE], {"F": "1.00"}, None, b"\2\0\x64"),
        (["null", PRICE | {"precision": 4}], {"bytes": "1.00"}, None, b"\2\2\x64"),
    ],
)
def test_a_decimals_string_is_bytes_in_a_named_branch_or_by_the_option(
    kind, value, decimals, payload
):
    assert field(kind, value, decimals=decimals) == payload


def test_a_branch_that_a_pointer_names_takes_a_decimal_as_decoding_prints_it():
    assert field(["string", PRICE], "1", value_branches={"/a": "bytes"}) == b"\2\2\x64"


@pytest.mark.parametrize(
    ("kind", "value", "decimals", "problem"),
    [
        (PRICE, "\x04\xd2", None, 'give --decimals bytes, or "decimals": "bytes"'),
        (["null", PRICE], {"bytes": "1.5"}, None, "1.5 as text, but 32230.93 as bytes"),
        ([PRICE, {"type": "map", "values": "string"}], {"bytes": "1.5"}, None, "--decimals"),
        (PRICE, "", "bytes", "must have at least one byte"),
        (PRICE, "\u20ac", "bytes", "one character up to"),
        (FIXED_PRICE, "\1", "bytes", "must have 2 bytes, not 1"),
        (FIXED_PRICE, "\x27\x10", "bytes", "more than 4 digits"),
        (FIXED_PRICE, "\xd8\xf0", "bytes", "more than 4 digits"),
    ],
)
def test_a_decimal_that_is_ambiguous_or_has_wrong_bytes_is_refused(kind, value, decimals, problem):
    assert problem in refusal("AVRO", record(a=kind), {"a": value}, decimals=decimals)


@pytest.mark.parametrize("kind", ["int", "long", DATE])
@pytest.mark.parametrize("value", [500.0, Decimal("500.00"), Decimal("5e2")])
def test_a_whole_number_may_have_a_point_or_an_exponent(kind, value):
    assert field(kind, value) == written("long", 500)


def test_a_whole_number_with_a_point_is_not_rounded():
    assert encode("AVRO", "long", "9007199254740993.0") == written("long", 2**53 + 1)


@pytest.mark.parametrize(
    ("kind", "value", "problem"),
    [
        ("null", 0, "must be null, not 0"),
        ("boolean", 1, "must be true or false, not 1"),
        ("boolean", None, "must be true or false, not null"),
        ("int", -(2**31) - 1, "must be from -2147483648 to 2147483647"),
        ("long", 2**63, f"must be from {-(2**63)} to {2**63 - 1}"),
        ("long", -(2**63) - 1, "must be from"),
        ("long", Decimal("1.5"), "must be a whole number, not 1.5"),
        ("long", Decimal("1e999999999"), "must be from"),
        ("long", Decimal("1e-999999999"), "must be a whole number"),
        ("long", Decimal("sNaN"), "must be a whole number"),
        ("long", float(2**53), "is a float that may have been rounded"),
        ("long", True, "must be a whole number"),
        ("long", "1", 'must be a whole number, not "1"'),
        ("double", True, "must be a number, not true"),
        ("double", "inf", "must be a number"),
        ("double", 10**309, "is too large for a double"),
        ("double", Decimal("-1e309"), "is too large for a double"),
        ("string", b"a", "must be a string, not bytes"),
        ("bytes", 1, "must be a string with one character"),
        (FIXED, b"abc", "must have 2 bytes, not 3"),
        (ENUM, 0, "must be one of A, B, not 0"),
        (
            ENUM | {"symbols": list("ABCDEFGHIJ")},
            "",
            "must be one of A, B, C, D, E, F, G, H, I, J, not",
        ),
        (
            ENUM | {"symbols": list("ABCDEFGHIJK")},
            "",
            "must be one of A, B, C, D, E, F, G, H, I, J, ...",
        ),
        (array("int"), {}, "must be a list, not an object"),
        (INTS, [], "must be an object, not a list"),
        (INTS, {None: 1}, "must have strings as its keys"),
        (record("I"), [], "must be an object, not a list"),
        (logical("string", "uuid"), UUID + "0", "must be a UUID"),
        (logical("long", "date"), "2024-05-31", "must be a whole number"),
        (PRICE, True, "must be a decimal number"),
        (PRICE, "NaN", "must be a decimal number"),
        (PRICE, 10000000000000.0, "has more than 15 digits"),
        (PRICE, 0.1 + 0.2, "has more than 15 digits"),
        (FIXED_PRICE, "100", "must be a decimal with at most 2 digits before the point"),
        (DATE, "2023-02-29", "must be a date"),
        (DATE, "2024-05-31T00:00:00", "must be a date"),
        (LOCAL, "2024-05-31T13:45:00Z", "must be a time without a zone"),
        (NANOS, "2262-04-11T23:47:16.854775808Z", "must be from"),
        (NANOS, "2024-05-31T13:45:00.0000000001Z", "is more precise than timestamp-nanos"),
        # Python reads each of these as another time than was meant.
        (TIME, "1000", "must be a time without a zone"),
        (LOCAL, "1701011200000", "must be a time without a zone"),
        (NANOS, "20240531T134500.000000001Z", "must be a time with a zone"),
        (MILLIS, "2024-05-31T13:45:00+01:00:00.5", "must be a time with a zone"),
        (LOCAL, "2024-05-31+02:00", "must be a time without a zone"),
    ],
)
def test_a_value_beyond_its_type_is_refused(kind, value, problem):
    assert refusal("AVRO", record(a=kind), {"a": value}).startswith(f"the field a {problem}")


@pytest.mark.parametrize(
    ("union", "value", "index", "rest"),
    [
        (["int", "boolean"], True, 1, b"\1"),
        (["int", "null"], None, 1, b""),
        (["long", "int"], 1, 0, b"\2"),
        (["double", DATE, "long"], 1, 2, b"\2"),
        (["double", DATE], 1, 1, b"\2"),
        ([PRICE, "float", "double"], 0, 2, bytes(8)),
        ([PRICE, "float"], Decimal("0.0"), 1, bytes(4)),
        (["null", "long"], Decimal("5.0"), 1, b"\x0a"),
        (["null", DATE], 1.0, 1, b"\2"),
        (["long", "double"], 0.0, 1, bytes(8)),
        (["long", PRICE], 1.0, 1, b"\2\x64"),
        ([record("A", n="long"), record("B", n="float")], {"n": 0.0}, 1, bytes(4)),
        ([record("A", n="long"), record("B", n="int"), INTS], {"n": 1.0}, 0, b"\2"),
        (["long", {"type": "map", "values": "float"}], {"long": 1.0}, 0, b"\2"),
        (["int", PRICE], Decimal("0.01"), 1, b"\2\1"),
        (["bytes", "string"], "a", 1, b"\2a"),
        (["string", "bytes"], b"a", 1, b"\2a"),
        (["string", FIXED], b"ab", 1, b"ab"),
        ([FIXED, "bytes"], "a", 1, b"\2a"),
        (["null", FIXED], "ab", 1, b"ab"),
        (["bytes", ENUM], "A", 1, b"\0"),
        ([ENUM, "string"], "C", 1, b"\2C"),
        (["bytes", DATE], "1970-01-02", 1, b"\2"),
        ([FIXED, PRICE], "01", 1, b"\2\x64"),
        ([TIME, "string"], "12", 1, b"\x0412"),
        (["double", "bytes"], "NaN", 1, b"\6NaN"),
        (["float", "double"], "Infinity", 1, bytes(6) + b"\xf0\x7f"),
        (["null", "float"], "Infinity", 1, b"\0\0\x80\x7f"),
        ([INTS, array("int")], [], 1, b"\0"),
        ([INTS, record("I", n="int")], {"n": 1}, 1, b"\2"),
        ([record("I", n="int"), INTS], {"m": 1}, 1, b"\2\2m\2\0"),
        ([record("x.I"), record("y.I")], {"I": {}}, 0, b""),
        ([record("x.I"), record("y.I")], {"y.I": {}}, 1, b""),
        (["long", INTS], {"long": 1, "m": 1}, 1, b"\4\x08long\2\2m\2\0"),
    ],
)
def test_a_union_takes_the_preferred_branch_that_fits(union, value, index, rest):
    assert field(union, value) == bytes([2 * index]) + rest


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ({"n": "x"}, 'a.n must be a whole number, not "x"'),
        ({"m": {"k": "x"}}, "a.m.k must be a whole number"),
        ({"long": "x"}, "a must be a whole number"),
    ],
)
def test_a_unions_error_is_that_of_the_branch_that_was_meant(value, problem):
    union = [record("A", m=INTS), record("B", n="int"), "long"]
    assert refusal("AVRO", record(a=union), {"a": value}).startswith(f"the field {problem}")


def test_a_branch_is_named_by_a_pointer_with_escapes():
    kind = {"type": "map", "values": array(["int", "long"])}
    found = field(kind, {"~/": [1, 1]}, value_branches={"/a/~0~1/1": "long"})
    assert found == b"\2\4~/" + b"\4\0\2\2\2\0" + b"\0"
    assert decode("AVRO", record(a=kind), found).variant.branches == {"/a/~0~1/1": "long"}


@pytest.mark.parametrize(
    ("kind", "default", "payload"),
    [
        ("long", -1, b"\1"),
        ("float", 1, b"\0\0\x80\x3f"),
        (DATE, 1, b"\2"),
        (FIXED_PRICE, "12", b"12"),
        (logical("string", "uuid"), "", b"\0"),
        (["bytes", "string"], "a", b"\0\2a"),
        (["null", "int"], 1, b"\2\2"),
        (array(ENUM), ["B"], b"\2\2\0"),
        (record("I", n=("int", 1), p=PRICE), {"p": "1", "unknown": 0}, b"\2\x021"),
    ],
)
def test_a_default_has_the_form_of_the_underlying_type_and_later_fields_do_not(
    kind, default, payload
):
    schema = record(a=(kind, default), b=PRICE)
    assert encode("AVRO", schema, {"b": "1"}) == payload + b"\2\x64"


def test_fields_are_written_in_the_order_of_the_schema_and_a_value_beats_a_default():
    assert encode("AVRO", record(a=("int", 9), b="int"), {"b": 2, "a": 1}) == b"\2\4"


def test_a_key_that_is_given_as_a_number_and_as_text_is_refused():
    assert refusal("AVRO", INTS, {1: 1, "1": 2}) == "the field 1 is given twice."


@pytest.mark.parametrize(
    ("kind", "text", "payload"),
    [
        ("string", "1.50", b"\x081.50"),
        ("string", '"1"', b"\x021"),
        ("string", "", b"\0"),
        (["string", "int"], "1", b"\2\2"),
        (array("int"), " [1]", b"\2\2\0"),
        ("bytes", "ab", b"ab"),
    ],
)
def test_text_is_json_if_that_fits_and_otherwise_a_string(kind, text, payload):
    assert encode("AVRO", kind, text) == payload


@pytest.mark.parametrize(
    ("kind", "text", "problem"),
    [
        *(("string", each, "it is not JSON: ") for each in ("{a", " [a", '"a')),
        ("string", " [1]", "it must be a string, not a list"),
        ("string", b"\xff", "it is not JSON text in UTF-8"),
        ("int", "1.5", "it must be a whole number, not 1.5"),
        (array("int"), "[1e9999999999999999999]", "it is not JSON: a number has too large"),
    ],
)
def test_text_that_begins_like_json_is_never_taken_for_a_string(kind, text, problem):
    assert refusal("AVRO", kind, text).startswith(problem)


@pytest.mark.parametrize(
    ("kind", "payload", "problem"),
    [
        (["null", "int"], b"\4", "has no index 2"),
        (ENUM, b"\1", "has no index -1"),
        ("int", b"\2\2", "there are bytes after the end"),
    ],
)
def test_a_payload_that_its_schema_cannot_have_written_is_not_decoded(kind, payload, problem):
    with pytest.raises(ValueError, match=problem):
        decode("AVRO", kind, payload)


@pytest.mark.parametrize(
    ("kind", "payload", "reason"),
    [
        ("long", b"\x80", "Read 0 bytes, expected 1"),
        ("long", b"\xff" * 9 + b"\2", "Varint is too long"),
        ("long", b"\xff" * 9 + b"\x81\0", "Varint is too long"),
        ("string", b"\6ab", "Read 2 bytes, expected 3"),
        ("string", b"\1", "Requested -1 bytes"),
        ("string", b"\xfe\xff\xff\x7fa", "only 1 remain"),
        (array("int"), b"\xfe\xff\xff\x7f\0", "Read 0 bytes, expected 1"),
        (["null", "int"], b"\1", "has no index -1"),
    ],
)
def test_a_malformed_payload_is_refused(kind, payload, reason):
    with pytest.raises(ValueError, match=reason):
        decode("AVRO", kind, payload)


def test_blocks_with_and_without_a_size_are_read():
    assert decode("AVRO", array("int"), b"\3\4\2\4" + b"\2\6\0").text == "[1,2,3]"


def test_a_repeated_key_of_a_map_has_the_value_and_the_branch_of_its_last_entry():
    schema = {"type": "map", "values": ["int", "long"]}
    decoded = decode("AVRO", schema, b"\6" + b"\2a\2\2" + b"\4ab\2\4" + b"\2a\0\6" + b"\0")
    assert (decoded.text, decoded.variant.branches) == ('{"a":3,"ab":2}', {"/ab": "long"})


def test_an_array_of_records_that_double_without_bytes_is_refused():
    kind = record("R0", a="null")
    for number in range(1, 30):
        kind = record(f"R{number}", a=kind, b=f"R{number - 1}")
    with pytest.raises(ValueError, match="too complex"):
        decode("AVRO", array(kind), b"\2\0")


def test_a_map_that_repeats_all_its_keys_is_not_too_complex():
    entries = b"".join(b"\2\x08%04d\2\0" % (number % 1000) for number in range(2000))
    decoded = decode("AVRO", {"type": "map", "values": ["int", "long"]}, entries + b"\0")
    assert len(decoded.variant.branches) == 1000


@pytest.mark.parametrize(("precision", "text"), [(6, '"65"'), (7, '"\\u0000\\u0000A"')])
def test_a_fixed_is_no_decimal_if_its_precision_leaves_no_room_for_the_sign(precision, text):
    schema = {"type": "fixed", "name": "F", "size": 3, "logicalType": "decimal"}
    assert decode("AVRO", schema | {"precision": precision}, b"\0\0A").text == text

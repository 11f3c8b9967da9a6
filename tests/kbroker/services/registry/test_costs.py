"""The cost of each kind of work, on a small input that consists mostly of that work.

The figures are recorded. If one falls, work may escape the budget. If one rises, a stored schema
may no longer fit. Change them only on purpose.
"""

import base64

import pytest

from kbroker.services.registry.budget import Budget, within
from kbroker.services.registry.formats import parse
from kbroker.services.registry.formats.parsed import Mode
from kbroker.services.registry.schema import Schema
from tests.kbroker.services.registry import costly
from tests.kbroker.services.registry.clients import record
from tests.kbroker.services.registry.costly import (
    ANY,
    P3,
    array,
    delimited,
    enum,
    fixed,
    names,
    repeat,
    text_of,
    varint,
)

LONG = "n" * 20_000
MANY = names(400)
NULLS = record(**dict.fromkeys(MANY, "null"))
PACKAGE = f"package {LONG};"
EXTENDED = "message M { extensions 1 to 99; } extend M { optional M e = 1; }"


def cost_of(work, *arguments):
    with within(cost := Budget()):
        work(*arguments)
    return cost.steps, cost.kept_bytes


def parsed(kind, schema, mode=Mode.STORED):
    return parse(Schema(kind, text_of(schema)), None, mode)


def parsing(kind, schema, mode=Mode.STORED):
    """Return the cost beyond that of Protobuf's built-in files, which depends on the library."""
    steps, kept_bytes = cost_of(parsed, kind, schema, mode)
    base = cost_of(parsed, kind, P3, mode) if kind == "PROTOBUF" else (0, 0)
    return steps - base[0], kept_bytes - base[1]


def normalizing(kind, schema):
    return cost_of(parsed(kind, schema).normalized)


def comparing(kind, reader, writer=None):
    return cost_of(list, parsed(kind, reader).compare(parsed(kind, writer or reader)))


def decoding(kind, schema, payload):
    return cost_of(parsed(kind, schema).decode, payload)


def nested(depth, wrap, inner):
    return inner if depth == 0 else wrap(nested(depth - 1, wrap, inner))


def each_of(keyword, value):
    return {keyword: dict.fromkeys(MANY, value)}


def recursive(kind):
    return {
        "properties": {"a": {"$ref": "#/anyOf/0"}, "b": {"type": kind}} | {n: {} for n in names(9)}
    }


AVRO = {
    "names": (parsing, record(a=[*map(fixed, MANY)])),
    "long names": (parsing, record(f"{LONG}.R", a=[*map(fixed, names(9))])),
    "a namespace's parts": (parsing, fixed("a." * 99 + f"{LONG}.F"), Mode.NEW),
    "a namespace again": (parsing, record("a." * 99 + "R", a=fixed("F")), Mode.NEW),
    "defaults": (parsing, record(a=(array("int"), [0] * 99)), Mode.NEW),
    "record defaults": (normalizing, record("O", a=(array(NULLS), [{}] * 50))),
    "compared fields": (comparing, NULLS),
    "compared aliases": (
        comparing,
        record() | {"aliases": MANY, "fields": [{"name": "f", "type": "int", "aliases": MANY}]},
    ),
    "dropped fields": (comparing, record(), NULLS),
    "compared symbols": (comparing, enum(MANY)),
    "compared names": (comparing, [fixed(LONG, aliases=names(9))]),
    "conflicts": (comparing, record(a="int", b="int"), record(a="long", b="string")),
    "values": (decoding, array(record(field="null")), varint(200) + b"\0"),
    "symbols": (decoding, enum([LONG]), b"\0"),
    "a decimal": (decoding, record(d=costly.DECIMAL), varint(2000) + bytes(1000)),
}
JSON = {
    "escapes": (parsing, {"title": "\n" * 99}),
    "nesting": (parsing, nested(20, lambda each: {"x": [each]}, LONG)),
    "members": (parsing, {"anyOf": [True] * 400}),
    "ids": (parsing, {"$id": "http://a/" + "n" * 999 + "/", "anyOf": [{"$id": "b"}, {"id": 1}]}),
    "a pointer": (parsing, nested(20, lambda each: {"x": each}, {}) | {"$ref": "#" + "/x" * 20}),
    "an anchor": (
        parsing,
        {
            "$id": "http://a/",
            "$ref": "b#/x",
            "$schema": "https://json-schema.org/draft/2020-12/schema",
            "$defs": {"b": {"$id": "b", "x": {"$ref": "#c"}, "not": {"$anchor": "c"}}},
        },
    ),
    "properties": (comparing, each_of("properties", True), {"type": "object"}),
    "a long property": (comparing, {"properties": {LONG: False}}, {"properties": {LONG: True}}),
    "a pattern": (comparing, {"patternProperties": {"x" * 99: {}}}, {"properties": {LONG: {}}}),
    "a class": (comparing, {"patternProperties": {"\\p{Ogham}": {}}}, {"properties": {"a": {}}}),
    "values": (comparing, {"enum": MANY[:99]}),
    "values again": (comparing, {"anyOf": [{"enum": [*MANY, n]} for n in range(2)]}),
    "a long value": (comparing, {"const": LONG}),
    "equal members": (comparing, {"anyOf": [{"$ref": "#/x"}] * 2 + [True] * 99, "x": {}}),
    "reversed members": (comparing, costly.branches(9, -1), costly.branches(9)),
    "a member without a partner": (
        comparing,
        {"anyOf": [*({"const": n} for n in range(32)), False]},
        {"anyOf": [{"const": n} for n in range(33)]},
    ),
    "dependencies": (comparing, {"dependencies": {LONG: MANY, "a": ["b"]}}),
    "items": (comparing, {"items": [{}] * 20}),
    "numbers": (comparing, f'{{"minimum": {"9" * 400}, "maximum": 1.{"1" * 400}}}'),
    "recursion": (
        comparing,
        {"anyOf": [recursive("null"), {}]},
        {"anyOf": [recursive("string")]},
    ),
}
PROTOBUF = {
    "fields": (parsing, f"{P3} message M {{ {repeat('M f@ = @;', 9)} }}"),
    "a long package": (parsing, f"{PACKAGE} message M {{ optional M m = 1; }}"),
    "a long scope": (parsing, f"message {LONG[:600]} {{}}"),
    "extensions": (parsing, f"{PACKAGE} {EXTENDED} option (e) = {{ [e] {{}} }};"),
    "options": (parsing, "option a = { long_key: [1, 2], b: 'text' }; option (b).c.d = 1;"),
    "a long option": (parsing, f"option a = '{LONG}';"),
    "options of ranges": (parsing, costly.ranges(9, 9)),
    "nesting": (parsing, nested(20, "message M {{ {} }}".format, "")),
    "a descriptor": (parsing, base64.b64encode(delimited(4, delimited(1, b"M"))).decode()),
    "a map entry": (
        comparing,
        f"{P3} message M {{ repeated E e = 1; message E {{ option map_entry = true; "
        "string key = 1; string value = 2; } }",
    ),
    "compared fields": (
        comparing,
        f"{P3} message M {{ oneof o {{ {repeat('bool f@ = @;', 9)} }} }}",
    ),
    "compared names": (comparing, f"{PACKAGE} message M {{ optional M m = 1; }}"),
    "messages": (decoding, costly.wide(20), b"\0" + delimited(1, b"") * 9),
    "a oneof": (
        decoding,
        f"{P3} message M {{ oneof o {{ {repeat('bool f@ = @;', 40)} }} }}",
        b"\0",
    ),
    "unknown fields": (decoding, "message M {}", b"\0" + b"\x08\1" * 9 + b"\x13\x08\1\x14"),
    "a string": (decoding, f"{P3} message M {{ string s = 1; }}", b"\0" + delimited(1, b"a" * 99)),
    "packed enums": (
        decoding,
        f"{P3} message M {{ repeated E e = 1; }} enum E {{ A = 0; LONGEST = 1; }}",
        b"\0" + delimited(1, bytes(9)),
    ),
    "an extension": (decoding, f"package a.b.c; {EXTENDED}", b"\0" + delimited(1, b"")),
    "an Any in a map": (
        decoding,
        f"{P3} message M {{ map<int32, {ANY}> m = 1; string s = 2; }}",
        b"\0"
        + delimited(1, delimited(2, delimited(1, b"x/M") + delimited(2, delimited(2, b"a" * 99)))),
    ),
}
WORK = {"AVRO": AVRO, "JSON": JSON, "PROTOBUF": PROTOBUF}
COSTS = {  # steps and bytes
    "AVRO": {
        "names": (148, 2982),
        "long names": (390, 400049),
        "a namespace's parts": (554, 40400),
        "a namespace again": (202, 795),
        "defaults": (401, 2),
        "record defaults": (1387, 2),
        "compared fields": (1653, 0),
        "compared aliases": (107, 0),
        "dropped fields": (53, 0),
        "compared symbols": (103, 0),
        "compared names": (176, 0),
        "conflicts": (38, 216),
        "values": (603, 500),
        "symbols": (3, 20000),
        "a decimal": (982, 1),
    },
    "JSON": {
        "escapes": (99, 0),
        "nesting": (1560, 0),
        "members": (31, 0),
        "ids": (119, 3029),
        "a pointer": (88, 0),
        "an anchor": (52, 39),
        "properties": (431, 0),
        "a long property": (55, 40024),
        "a pattern": (16367, 26604),
        "a class": (249, 8653),
        "values": (306, 485),
        "values again": (2858, 10768),
        "a long value": (1256, 20002),
        "equal members": (362, 406),
        "reversed members": (319, 572),
        "a member without a partner": (713, 417),
        "dependencies": (74, 0),
        "items": (86, 0),
        "numbers": (213, 0),
        "recursion": (100, 357),
    },
    "PROTOBUF": {
        "fields": (57, 61),
        "a long package": (1738, 120010),
        "a long scope": (9, 1200),
        "extensions": (3215, 320066),
        "options": (137, 181),
        "a long option": (3932, 80007),
        "options of ranges": (1654, 972),
        "nesting": (206, 2168),
        "a descriptor": (22, 2),
        "a map entry": (34, 38),
        "compared fields": (38, 4),
        "compared names": (1038, 80012),
        "messages": (138, 4059),
        "a oneof": (7, 17),
        "unknown fields": (26, 1),
        "a string": (4, 19),
        "packed enums": (12, 89),
        "an extension": (6, 21),
        "an Any in a map": (31, 298),
    },
}


@pytest.mark.parametrize(("kind", "name"), [(kind, name) for kind in WORK for name in WORK[kind]])
def test_each_kind_of_work_has_its_cost(kind, name):
    measure, *arguments = WORK[kind][name]
    tolerance = 0.1 if name in ("a pattern", "a class") else 0  # RE2 decides a program's size
    assert measure(kind, *arguments) == pytest.approx(COSTS[kind][name], rel=tolerance)

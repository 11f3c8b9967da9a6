"""Mutated schemas and records get a result or a clear refusal, and never another exception."""

import base64
import json
import random
import re

import pytest

from kbroker.services.registry.budget import Budget, TooCostly, within
from kbroker.services.registry.formats import parse
from kbroker.services.registry.schema import compact_json
from tests.kbroker.services.registry.clients import Direct, record
from tests.kbroker.services.registry.costly import DECIMAL, array, delimited, enum, fixed, varint

LOGICAL = [
    DECIMAL,
    fixed("D", logicalType="decimal", precision=2),
    {"type": "int", "logicalType": "date"},
    {"type": "int", "logicalType": "time-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "string", "logicalType": "uuid"},
]
AVRO = [
    record(
        "n.R",
        a=(["null", "R"], None),
        b=(array("double"), [1]),
        c=({"type": "map", "values": enum(["A", "B"]) | {"default": "A"}}, {"k": "A"}),
        d=fixed("F", aliases=["G", "m.H"], namespace="m"),
        e=(record("S", f=("float", "1.5")) | {"type": "error", "doc": "d"}, {"f": 1}),
    ),
    *(record(a=each) for each in LOGICAL),
]
JSON = [
    {
        "$schema": f"https://json-schema.org/{draft}/schema",
        "$id": "http://example.com/a",
        "type": ["object", "null"],
        "properties": {"a": {"$ref": "#/$defs/d"}, "b": {"enum": [1, 1.5]}, "c": {"$ref": "n"}},
        "patternProperties": {"^x": {"multipleOf": 2, "minimum": 0.5}},
        "required": ["a"],
        "dependencies": {"a": ["b"], "b": {"not": {"const": 1}}},
        "$defs": {"d": {"oneOf": [{"items": {"$ref": "#"}}, {"$id": "n"}]}},
    }
    for draft in ("draft-07", "draft/2020-12")
]
PROTOBUF = [
    """syntax = "proto3"; package p.q; import public "google/protobuf/any.proto";
    option java_package = "j";
    message M { M m = 1; google.protobuf.Any any = 2; map<string, E> map = 3; repeated E e = 4;
      oneof o { google.protobuf.Timestamp t = 5; google.protobuf.Value v = 6; }
      optional float f = 7 [(confluent.field_meta) = { doc: "d" params: [{ key: "k" }] }];
      reserved 9 to 11, "r"; message N { bytes b = 1 [json_name = "B", deprecated = true]; } }
    enum E { option allow_alias = true; A = 0; B = 0x1; }
    service S { rpc R (stream M) returns (M.N) { option deprecated = true; } }""",
    """syntax = "proto2"; // a comment
    message M { optional M m = 1; required bytes b = 2 [default = "\\001\\xff"];
      optional group G = 3 { optional double d = 1 [default = -1e3]; }
      extensions 100 to max [verification = UNVERIFIED]; repeated sint64 s = 4 [packed = true]; }
    extend M { optional M x = 100; }
    extend google.protobuf.FileOptions { optional M o = 5000; }
    option (o).m.b = "a"; option (o).(x).s = 1;""",
]
SEEDS = {"AVRO": [*map(json.dumps, AVRO)], "JSON": [*map(json.dumps, JSON)], "PROTOBUF": PROTOBUF}
ODD_VALUES = [None, True, 0, -1, 2**31, 10**30, 1e300, "", ".", "a.", "é", "\0", [], {}, [[]], "["]
ODD_TOKENS = ["-1", "0", "2147483647", "536870912", "1e99", ".", "-", '""', '"\\777"', "inf", "{}"]
ODD_TOKENS += ["map_entry", "edition", '"2023"', "key", "value", "features", "[]", "a-b", "1a"]
TOKEN = re.compile(r'"[^"]*"|//.*\n|[\w.-]+|\S')


def mutated_json(rng, text):
    root = [json.loads(text)]
    places = [(root, 0)]
    for parent, key in places:
        if isinstance(node := parent[key], dict | list):
            places += [(node, k) for k in (node if type(node) is dict else range(len(node)))]
    (parent, key), (other, other_key) = rng.choices(places, k=2)
    value = json.loads(json.dumps(rng.choice([other[other_key], rng.choice(ODD_VALUES)])))
    if type(parent) is dict and type(other) is dict and rng.random() < 0.4:
        key = other_key
    parent[key] = value
    return json.dumps(root[0])


def mutated_text(rng, text):
    tokens = TOKEN.findall(text) or [""]
    at, other = rng.randrange(len(tokens)), rng.randrange(len(tokens))
    alike = [each for each in tokens if each[:1].isalpha() == tokens[at][:1].isalpha()]
    if rng.random() < 0.7:
        tokens[at] = rng.choice(rng.choice([alike, ODD_TOKENS]))
        return " ".join(tokens)
    statements = text.split(";")
    at, other = at % len(statements), other % len(statements)
    statements[at : at + rng.randrange(2)] = statements[other : other + rng.randrange(2)]
    return ";".join(statements)


def mutated_bytes(rng, content):
    at = rng.randrange(len(content) + 1)
    return content[:at] + rng.randbytes(rng.randrange(2)) + content[at + rng.randrange(2) :]


def random_message(rng, depth=3):
    fields = []
    for number in rng.choices([1, 2, 3, 4, 5, 6, 7, 100], k=rng.randrange(4)):
        inner = random_message(rng, depth - 1) if depth else b""
        choices = [
            delimited(number, rng.choice([inner, inner, b"x/p.q.M", b"/google.protobuf.Value"])),
            varint(number << 3) + varint(rng.getrandbits(rng.choice([1, 64]))),
            varint(number << 3 | 1) + rng.choice([b"\xff" * 8, rng.randbytes(8)]),
            varint(number << 3 | 3) + inner + varint(number << 3 | 4),
        ]
        fields += rng.choices(choices, [5, 2, 1, 1])
    return b"".join(fields)


def random_payload(rng, kind):
    if kind == "PROTOBUF":
        payload = b"\0" + random_message(rng)
    else:
        numbers = (rng.getrandbits(rng.choice([1, 2, 2, 8, 64])) for _ in range(rng.randrange(9)))
        payload = b"".join(map(varint, numbers))
    return mutated_bytes(rng, payload) if rng.random() < 0.3 else payload


def check_one(rng, kind):
    """Register a mutant after its original, read it back and decode with it. Tell if it passed."""
    api, text = Direct(), rng.choice(SEEDS[kind])
    api("PUT /config", compatibility=rng.choice(["FULL", "NONE"]), normalize=rng.random() < 0.3)
    assert api.register("original", text, kind) == 1, api.message
    if kind == "PROTOBUF" and rng.random() < 0.3:
        descriptor = base64.b64decode(api("GET /schemas/ids/1/schema?format=serialized"))
        text = base64.b64encode(mutated_bytes(rng, descriptor)).decode()
    else:
        for _ in range(rng.randint(1, 2)):
            text = (mutated_text if kind == "PROTOBUF" else mutated_json)(rng, text)
    print(text)  # pytest shows it if the test fails
    assert api.register("original", text, kind) in (1, 2, 40901, 42201), api.message
    # An import skips the checks of new schemas.
    is_import = rng.random() < 0.5
    api("PUT /mode/mutant", mode="IMPORT" if is_import else "READWRITE")
    schema_id = api.register("mutant", text, kind, id=9 if is_import else None)
    if schema_id == 42201:
        return False
    assert schema_id in (1, 2, 9), api.message
    assert api("POST /subjects/mutant", schema=text, schemaType=kind)["id"] == schema_id
    assert isinstance(api(f"GET /schemas/ids/{schema_id}/schema?format=serialized"), str)
    parsed = parse(api.state.using(schema_id)[0].schema, api.state.resolve)
    for payload in (random_payload(rng, kind) for _ in range(10)):
        try:
            with within(Budget(len(payload))):
                compact_json(parsed.decode(payload))
        except (ValueError, RecursionError, TooCostly) as error:
            print(payload, repr(error))
    return True


@pytest.mark.parametrize("kind", SEEDS)
@pytest.mark.parametrize("count", [20, pytest.param(2000, marks=pytest.mark.full)])
def test_a_mutated_schema_is_refused_or_can_be_read_back_and_used(kind, count):
    seed = 0 if count == 20 else random.getrandbits(32)
    print("seed", seed)
    rng = random.Random(seed)
    assert {check_one(rng, kind) for _ in range(count)} == {False, True}

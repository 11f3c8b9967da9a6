"""Every accepted Avro or JSON schema can be parsed again from the text that is stored."""

import json
from random import Random

import pytest

from kbroker.services.registry.formats.avro.schema import AvroSchema
from kbroker.services.registry.formats.json.schema import JsonSchema
from kbroker.services.registry.formats.parsed import Mode

VALUES = (None, True, 1, 2**70, 1.5, 1e-9, "A", "1e3", "\x1f\\u00e9é/*", [], [1], {"b": 1, "a": {}})
NAMES = ("A", "B", "n.A", "n.B", "m.A", "n.int", "n.map", ".A", "a-b.A")


def some(random, **choices):
    return {key: random.choice(values) for key, values in choices.items() if random.random() < 0.2}


def avro_schema(random, depth=3):
    def child():
        return avro_schema(random, depth - 1)

    name = random.choice(NAMES)
    extra = some(random, doc=VALUES, x=VALUES, aliases=[NAMES[:3], NAMES[4:]], namespace=["", "n"])
    match random.randrange(9 if depth else 5):
        case 0 | 1:
            return {"type": random.choice(("null", "long", "double", "string"))} | extra
        case 2:
            return random.choice((name, {"type": name}))
        case 3:
            return {"type": "enum", "name": name, "symbols": ["A"]} | extra
        case 4:
            return {"type": "fixed", "name": name, "size": 1, "logicalType": "decimal"} | extra
        case 5:
            return [child(), {"type": "array", "items": child()} | extra]
    fields = [{"name": each, "type": child()} | some(random, default=VALUES) for each in "ab"]
    return {"type": random.choice(("record", "error")), "name": name, "fields": fields} | extra


def json_schema(random, depth=3):
    if not depth:
        return random.choice((True, {}, {"type": "string"}, {"$ref": "#"}))
    a, b = (json_schema(random, depth - 1) for _ in range(2))
    choices = {
        "$schema": [
            "https://json-schema.org/draft/2020-12/schema",
            "http://json-schema.org/schema",
        ],
        "$id": ["a.json", "http://example.com/b", "#c"],
        "$ref": ["#", "#", "#/$defs/a"],
        "type": ["object", ["integer", "null"]],
        "minimum": [1, 1e22, -0.0],
        **dict.fromkeys(("default", "const"), VALUES),
        **dict.fromkeys(("properties", "definitions"), ({"b": b, "a": a},)),
        **dict.fromkeys(("oneOf", "items"), ([a, b],)),
    }
    return some(random, **choices)


AVRO_IMPORTS = (
    ("n.B", '{"type":"enum","name":"B","namespace":"n","symbols":["A"]}'),
    ("A", '{"type":"record","name":"A","fields":[{"name":"b","type":"n.B"}]}'),
)
JSON_IMPORTS = (("other.json", '{"definitions":{"a":{"type":"string"}},"items":{"$ref":"#"}}'),)


def avro_referrer(random):
    types = avro_schema(random, 1), random.choice(("A", "n.B", {"type": "n.B"}))
    fields = [{"name": name, "type": each} for name, each in zip("ab", types, strict=True)]
    return {"type": "record", "name": random.choice(("R", "n.R")), "fields": fields}


def json_referrer(random):
    target = random.choice(("other.json", "other.json#/definitions/a"))
    return json_schema(random, 2) | {"additionalProperties": {"$ref": target}}


@pytest.mark.parametrize(
    ("parser", "generate", "imports", "mode"),
    [
        (AvroSchema, avro_schema, (), Mode.NEW),
        (AvroSchema, avro_schema, (), Mode.NEW_WITH_ANY_DEFAULTS),
        (AvroSchema, avro_referrer, AVRO_IMPORTS, Mode.NEW),
        (JsonSchema, json_schema, (), Mode.NEW),
        (JsonSchema, json_referrer, JSON_IMPORTS, Mode.NEW),
    ],
)
def test_an_accepted_schema_is_parsed_again_from_its_stored_text(parser, generate, imports, mode):
    random, accepted = Random(mode.name), 0
    for _ in range(120):
        try:
            parsed = parser(json.dumps(generate(random)), imports, mode)
        except ValueError:
            continue
        accepted += 1
        for text in (parsed.text, parsed.normalized()):
            again = parser(text, imports, Mode.STORED)
            assert (again.text, again.normalized()) == (text, parsed.normalized())
            # Only a `$ref` that leads to itself cannot be compared.
            assert [e for e in again.compare(parsed) if not e.startswith("INVALID_REFERENCE")] == []
    assert accepted > 30

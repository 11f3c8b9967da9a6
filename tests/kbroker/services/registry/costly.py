"""Small schemas and records that describe a lot of work, and large ones that are ordinary."""

import json

from tests.kbroker.services.registry.clients import record

P3 = 'syntax = "proto3"; '
ANY = "google.protobuf.Any"


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def delimited(number, content):
    return varint(number << 3 | 2) + varint(len(content)) + content


def repeat(template, count, separator=" "):
    return separator.join(template.replace("@", str(n)) for n in range(1, count + 1))


def fixed(name, **more):
    return {"type": "fixed", "name": name, "size": 1, **more}


def array(items):
    return {"type": "array", "items": items}


def enum(symbols):
    return {"type": "enum", "name": "E", "symbols": symbols}


def names(count):
    return [f"a{n}" for n in range(count)]


def ranges(count, options):
    return f"message M {{ extensions {repeat('@', count, ',')} [{repeat('a=1', options, ',')}]; }}"


def wide(count=5000):
    return (
        f"{P3} message M {{ repeated M m = 1; {ANY} any = 2; {repeat('int64 f@ = 5@;', count)} }}"
    )


def branches(count, step=1, base=0):
    """Build a JSON Schema. With the step -1 it reads the one with 1, in the worst order."""
    members = [{"minimum": base + 100 * n + step} for n in range(count)[::step]]
    return {"anyOf": members}


def text_of(schema):
    return schema if isinstance(schema, str) else json.dumps(schema)


DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}
LONG = "n" * 100_000
EMPTY_MESSAGES = delimited(1, b"") * 100_000

# Each value builds a format and a schema.
SCHEMAS = {
    "aliases in a long namespace": lambda: (
        "AVRO",
        fixed("F", namespace=LONG, aliases=names(30_000)),
    ),
    "types in a namespace of many parts": lambda: (
        "AVRO",
        record(a=[*map(fixed, names(3000))]) | {"namespace": ".".join("a" * 20_000)},
    ),
    "defaults of many branches": lambda: (
        "AVRO",
        record(a=(array([*map(fixed, names(1000)), "int"]), [0] * 1000)),
    ),
    "options of many extension ranges": lambda: ("PROTOBUF", ranges(5000, 5000)),
    "lookups in a package of many parts": lambda: (
        "PROTOBUF",
        f"{P3} package {'a.' * 20_000}a; message M {{ {repeat(f'{ANY} f@ = @;', 1000)} }}",
    ),
    "fields in a long package": lambda: (
        "PROTOBUF",
        f"{P3} package {LONG}; message M {{ {repeat('bool f@ = @;', 1000)} }}",
    ),
    "ids below a long id": lambda: (
        "JSON",
        {"$id": f"http://a/{LONG}/", "anyOf": [{"$id": each} for each in names(5000)]},
    ),
}

# Each value builds a format, and a reader's schema, and the writer's unless it is the same.
COMPARISONS = {
    "a union of types with one name": lambda: (
        "AVRO",
        *([fixed(f"{side}{n}.F", size=n) for n in range(1000)] for side in "rw"),
    ),
    "many branches in another order": lambda: ("JSON", branches(1000, -1), branches(1000)),
    "a pattern of many classes": lambda: (
        "JSON",
        {"patternProperties": {"[\\pL\\pN]" * 1500: {}}},
        {"properties": {"a": {}}},
    ),
    "long numbers": lambda: ("JSON", branches(60, -1, 10**4000), branches(60, 1, 10**4000)),
}

# Each value builds a format, a schema and a payload.
RECORDS = {
    "a long decimal": lambda: ("AVRO", record(d=DECIMAL), varint(600_000) + b"\x11" * 300_000),
    "endless nulls": lambda: ("AVRO", array("null"), varint(2_000_000) + b"\0"),
    "a long field name": lambda: ("AVRO", array(record(**{LONG: "null"})), varint(100_000) + b"\0"),
    "a long symbol": lambda: ("AVRO", array(enum([LONG])), varint(20_000) + bytes(10_001)),
    "empty messages of many fields": lambda: ("PROTOBUF", wide(), b"\0" + EMPTY_MESSAGES),
    "the same in an Any": lambda: (
        "PROTOBUF",
        wide(),
        b"\0" + delimited(2, delimited(1, b"x/M")) + delimited(2, delimited(2, EMPTY_MESSAGES)),
    ),
    "a long enum value": lambda: (
        "PROTOBUF",
        f"{P3} message M {{ repeated E e = 1; }} enum E {{ {LONG} = 0; }}",
        b"\0" + delimited(1, bytes(50_000)),
    ),
}


def ordinary(kind, types):
    """Build a schema of `types` types with 20 fields each."""
    if kind == "PROTOBUF":
        fields = repeat('string text_@ = @ [json_name = "t@"];', 10)
        fields += repeat("Type1 other_@ = 2@;", 10)
        return f"{P3} package com.example.orders.v1; " + repeat(
            "message Type@ { # }", types
        ).replace("#", fields)
    if kind == "AVRO":
        fields = dict.fromkeys(names(20), (["null", "string"], None))
        members = {f"t{n}": record(f"Type{n}", **fields) for n in range(types)}
        return record(**members) | {"namespace": "com.example.orders.v1"}
    fields = {each: {"type": ["null", "string"], "maxLength": 9} for each in names(20)}
    return {
        "$id": "https://example.com/schemas/orders.json",
        "properties": {f"t{n}": {"$ref": f"#/definitions/t{n}"} for n in range(types)},
        "definitions": {f"t{n}": {"type": "object", "properties": fields} for n in range(types)},
    }

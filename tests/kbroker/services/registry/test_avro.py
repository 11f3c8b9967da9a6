"""Validity, text, compatibility and decoding of Avro schemas."""

import json

import pytest

from kbroker.services.registry.formats.avro.schema import AvroSchema
from kbroker.services.registry.formats.parsed import Mode
from tests.kbroker.services.registry.clients import record


def enum(*symbols, **more):
    return {"type": "enum", "name": "E", "symbols": symbols} | more


def fixed(size):
    return {"type": "fixed", "name": "F", "size": size}


def array(items):
    return {"type": "array", "items": items}


def with_field(**keys):
    return record() | {"fields": [{"name": "a", "type": "int"} | keys]}


def parse(schema, mode=Mode.NEW, imports=()):
    return AvroSchema(schema if isinstance(schema, str) else json.dumps(schema), imports, mode)


def accepting_modes(schema):
    found = []
    for mode in Mode:
        try:
            parse(schema, mode)
        except ValueError:
            continue
        found.append(mode)
    return found


@pytest.mark.parametrize(
    ("kind", "good", "bad"),
    [
        ("string", "", None),
        ("null", None, "null"),
        ("boolean", False, 0),
        ("int", 2**31 - 1, 2**31),
        ("int", -(2**31), True),
        ("long", 2**31, 1.0),
        ("double", 1, None),
        ("float", "NaN", []),
        (["null", "int"], 1, "1"),
        (enum("A"), "Z", 0),
        (array("int"), [1], [1, None]),
        ({"type": "map", "values": "int"}, {"k": 1}, {"k": ""}),
        (record("S", x="int", y=("int", 0)), {"x": 1}, {"y": 1}),
    ],
)
def test_a_default_must_fit_its_type_only_in_the_strictest_mode(kind, good, bad):
    assert accepting_modes(record(a=(kind, good))) == list(Mode)
    assert accepting_modes(record(a=(kind, bad))) == [Mode.NEW_WITH_ANY_DEFAULTS, Mode.STORED]


@pytest.mark.parametrize(
    ("schema", "mode_count"),
    [
        (record(a=enum("A"), b={"type": "E"}), 3),
        (record(a="E", b=enum("A"), c=enum("A")), 3),
        ('/* a comment */ {"type": "int", "x": "//"}', 3),
        (record("my-db.R"), 2),
        (record(é="int"), 2),
        (record(a=("E", "A"), b=enum("A")), 2),
        (record(**{"a-b": "int"}), 1),
        (record("1R"), 1),
        (enum("A-B"), 1),
        ([fixed(1), "F"], 1),
        (record("n.R", a=record("R")) | {"type": "error"}, 1),
        (enum("A", default="B"), 1),
        (fixed(-1), 1),
        (with_field(order="up"), 1),
        (with_field(aliases="b"), 1),
        (record(a=("float", "one")), 1),
        ('"int" // a comment', 1),
        (record(a="Missing"), 0),
        (record(a=record()), 0),
        (record(a=enum("A"), b=enum("B")), 0),
        (record("int"), 0),
        (record() | {"fields": with_field()["fields"] * 2}, 0),
        (enum("A", "A"), 0),
        (enum(1), 0),
        ([array("int"), array("long")], 0),
        ([["int"]], 0),
        ({"type": {"type": "int"}}, 0),
    ],
)
def test_each_mode_accepts_all_that_a_stricter_one_does(schema, mode_count):
    assert accepting_modes(schema) == list(Mode)[3 - mode_count :]


def test_canonical_text_has_the_key_order_names_and_numbers_of_java():
    fields = [
        {"z": 1, "order": "IGNORE", "default": 1e10, "type": {"type": "double"}, "name": "a"},
        {"name": "b", "type": enum("A", namespace="n", x=1, default="A")},
        {"name": "c", "type": ["n.E", fixed(1) | {"namespace": ""}], "order": "ascending"},
    ]
    schema = {"aliases": ["n.Q", "m.Q"], "fields": fields, "doc": "", "name": "n.R"}
    assert parse(schema | {"type": "record"}).text == (
        '{"type":"record","name":"R","namespace":"n","doc":"","fields":['
        '{"name":"a","type":"double","default":1.0E10,"order":"ignore","z":1},'
        '{"name":"b","type":{"type":"enum","name":"E","symbols":["A"],"default":"A","x":1}},'
        '{"name":"c","type":["E",{"type":"fixed","name":"F","namespace":"","size":1}]}'
        '],"aliases":["Q","m.Q"]}'
    )


def test_normalized_text_sorts_properties_and_aliases():
    decimal = {"type": "bytes", "a": 1, "scale": 2, "precision": 4, "logicalType": "decimal"}
    schema = record(d=decimal, f=("float", 1)) | {"doc": "", "aliases": ["B", "A"], "y": 1, "x": 1}
    assert parse(schema).normalized() == (
        '{"type":"record","name":"R","fields":['
        '{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2,"a":1}},'
        '{"name":"f","type":"float","default":1.0}],"x":1,"y":1,"aliases":["A","B"]}'
    )


def test_a_referenced_type_is_printed_by_name_and_decoded():
    parsed = parse(array({"type": "E"}), imports=(("E", json.dumps(enum("A", "B"))),))
    assert parsed.text == '{"type":"array","items":"E"}'
    assert parsed.decode(b"\x02\x02\x00") == ["B"]


def test_a_stored_schema_that_would_be_refused_now_still_decodes():
    schema = record("my-db.R", **{"a-b": ("string", None)})
    assert parse(schema, Mode.STORED).decode(b"\x02x") == {"a-b": "x"}


@pytest.mark.parametrize(
    ("old", "new", "conflict"),
    [
        (record("n.R"), record("n.Q") | {"aliases": ["R"]}, "NAME_MISMATCH"),
        (record(b="int"), with_field(aliases=["b"]), "READER_FIELD_MISSING_DEFAULT_VALUE"),
        (record("m.R", a="int"), record("n.R", b=("int", 0)), "READER_FIELD_MISSING_DEFAULT_VALUE"),
        (array("int"), array("long"), "TYPE_MISMATCH"),
        (array("long"), array("float"), "TYPE_MISMATCH"),
        (["string"], ["null", "bytes"], "MISSING_UNION_BRANCH"),
        (enum("A"), enum("A", "B"), "MISSING_ENUM_SYMBOLS"),
        (enum("A", "B"), enum("A", "C", default="A"), "MISSING_ENUM_SYMBOLS"),
        (record(r=["null", "R"], n="float"), record(r=["null", "R"], n="double"), "TYPE_MISMATCH"),
    ],
)
def test_a_new_avro_schema_reads_old_data_but_not_the_reverse(old, new, conflict):
    assert list(parse(new).compare(parse(old))) == []
    assert [each.split()[0] for each in parse(old).compare(parse(new))] == [conflict]


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        (fixed(1), fixed(2), "FIXED_SIZE_MISMATCH"),
        (record("m.R"), record("n.Q") | {"aliases": ["R"]}, "NAME_MISMATCH"),
        (record(a="int", b="int"), with_field(aliases=["b"]), "several fields"),
    ],
)
def test_an_incompatible_avro_change_names_its_reason(old, new, reason):
    assert reason in next(parse(new).compare(parse(old)))


def test_a_record_with_bytes_after_its_value_is_not_decoded():
    schema = AvroSchema('"int"', (), Mode.STORED)
    assert schema.decode(b"\2") == 1
    with pytest.raises(ValueError, match="bytes after the end"):
        schema.decode(b"\2\2")


def test_a_type_whose_name_is_only_a_dot_is_refused_in_a_subject_with_versions(api):
    api.register("s", record())
    assert api.register("s", record(a=fixed(1) | {"name": "."})) == 42201


@pytest.mark.parametrize(
    ("schema", "has_value"),
    [
        (record(a="R"), False),
        (record(a=record("S", b="R")), False),
        (record(a=["R", record("S", b="S")]), False),
        (record(a="int", b=enum()), False),
        (record(a=[]), False),
        (enum(), False),
        (record(a=["R", "null"]), True),
        (record(a=["R", record("S", b="int")], c="S"), True),
        (record(a=array("R"), b={"type": "map", "values": "R"}), True),
        (["null", record(a="R")], True),
        (record(), True),
    ],
)
def test_a_new_schema_is_refused_if_it_has_no_finite_value(schema, has_value):
    assert accepting_modes(schema) == (list(Mode) if has_value else [Mode.STORED])


def test_the_refusal_of_an_endless_record_names_its_field(api):
    assert api.register("s", record(a="int", next="R")) == 42201
    assert "'R.next'" in api.message

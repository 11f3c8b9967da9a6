"""Validity, text, compatibility and references of JSON schemas."""

import json

import pytest

from kbroker.services.registry.formats.json.schema import JsonSchema
from kbroker.services.registry.formats.parsed import Mode
from tests.kbroker.services.registry.clients import reference
from tests.kbroker.services.registry.costly import branches

STRING, INTEGER, NUMBER = ({"type": name} for name in ("string", "integer", "number"))


def opened(**properties):
    return {"type": "object", "properties": properties}


def closed(**properties):
    return opened(**properties) | {"additionalProperties": False}


def modern(schema):
    return schema | {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def draft4(schema):
    return schema | {"$schema": "http://json-schema.org/draft-04/schema#"}


def chained(schema):
    return {"$ref": "#/$defs/a", "$defs": {"a": {"$ref": "#/$defs/b"}, "b": schema}}


def parse(schema, mode=Mode.NEW):
    return JsonSchema(json.dumps(schema), (), mode)


def conflicts(old, new):
    return [each.split()[0] for each in parse(new).compare(parse(old))]


SHORT = STRING | {"maxLength": 3}
NEEDS_A = {"required": ["a"]}
SEALED = {"unevaluatedProperties": False}
DEFAULTED = STRING | {"default": ""}
TUPLE = {"items": [INTEGER]}
WIDENINGS = [
    (INTEGER, NUMBER, "TYPE_NARROWED"),
    (STRING, {}, "TYPE_CHANGED"),
    (False, STRING, "TYPE_CHANGED"),
    (STRING, {"type": ["string", "null"]}, "TYPE_CHANGED"),
    (STRING, {"oneOf": [INTEGER, STRING]}, "TYPE_CHANGED"),
    (STRING | {"enum": ["a"]}, STRING, "TYPE_CHANGED"),
    (INTEGER | {"format": "int32"}, INTEGER, "TYPE_CHANGED"),
    ({"oneOf": [STRING, INTEGER]}, {"anyOf": [STRING, INTEGER]}, "COMBINED_TYPE_CHANGED"),
    ({"anyOf": [STRING]}, {"oneOf": [STRING, INTEGER]}, "SUM_TYPE_NARROWED"),
    ({"anyOf": [STRING, STRING]}, {"anyOf": [STRING, NUMBER]}, "SUM_TYPE_NARROWED"),
    ({"allOf": [STRING, SHORT]}, {"allOf": [STRING]}, "PRODUCT_TYPE_EXTENDED"),
    ({"anyOf": [SHORT, STRING]}, {"anyOf": [{}, SHORT]}, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"),
    ({"enum": [1]}, {"enum": [1, True]}, "ENUM_ARRAY_NARROWED"),
    ({"maxLength": 3}, {"maxLength": 4}, "MAX_LENGTH_DECREASED"),
    ({"minItems": 3}, {"minItems": 2}, "MIN_ITEMS_INCREASED"),
    ({"maxProperties": 3}, opened(), "MAX_PROPERTIES_ADDED"),
    ({"exclusiveMinimum": 0.5}, {"exclusiveMinimum": 0}, "EXCLUSIVE_MINIMUM_INCREASED"),
    ({"multipleOf": 6}, {"multipleOf": 2}, "MULTIPLE_OF_EXPANDED"),
    ({"multipleOf": 1}, {"multipleOf": 0.5}, "MULTIPLE_OF_EXPANDED"),
    ({"multipleOf": 0.3}, {"multipleOf": 0.1}, "MULTIPLE_OF_EXPANDED"),
    ({"multipleOf": 1e300}, {"multipleOf": 1e-300}, "MULTIPLE_OF_EXPANDED"),
    ({"const": 1}, {"enum": [1, 2]}, "ENUM_ARRAY_NARROWED"),
    (STRING | {"const": "a"}, STRING | {"enum": ["a", "b"]}, "COMBINED_TYPE_SUBSCHEMAS_CHANGED"),
    (opened() | NEEDS_A, opened(), "REQUIRED_ATTRIBUTE_ADDED"),
    (opened(a={}) | NEEDS_A, opened(), "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
    (chained(INTEGER), chained(NUMBER), "TYPE_NARROWED"),
    (INTEGER, chained(NUMBER), "TYPE_NARROWED"),
    (
        modern(closed()),
        modern(closed(a=STRING | {"default": None}) | NEEDS_A),
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    ),
    (STRING | {"pattern": "a"}, STRING, "PATTERN_ADDED"),
    ({"uniqueItems": True}, {"uniqueItems": False}, "UNIQUE_ITEMS_ADDED"),
    ({"not": NUMBER}, {"not": INTEGER}, "NOT_TYPE_EXTENDED"),
    ({"items": INTEGER}, {"items": NUMBER}, "TYPE_NARROWED"),
    ({"items": INTEGER}, {"type": "array"}, "SCHEMA_ADDED"),
    ({"items": [INTEGER, STRING]}, TUPLE, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"),
    (TUPLE | {"additionalItems": False}, TUPLE, "ADDITIONAL_ITEMS_REMOVED"),
    (
        modern({"prefixItems": [INTEGER], "items": False}),
        modern({"prefixItems": [INTEGER, STRING], "items": False}),
        "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    ),
    (
        modern({"contains": STRING, "minContains": 2}),
        modern({"contains": STRING}),
        "MIN_CONTAINS_INCREASED",
    ),
    (closed(), closed(b=STRING), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
    (closed(), closed(a=DEFAULTED) | NEEDS_A, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
    (closed(), opened(), "ADDITIONAL_PROPERTIES_REMOVED"),
    ({"additionalProperties": STRING}, opened(), "ADDITIONAL_PROPERTIES_NARROWED"),
    ({"additionalProperties": INTEGER}, {"additionalProperties": NUMBER}, "TYPE_NARROWED"),
    (opened(b=STRING), opened(), "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
    (opened(a=STRING) | NEEDS_A, opened(), "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
    (opened(a=STRING) | NEEDS_A, opened(a=STRING), "REQUIRED_ATTRIBUTE_ADDED"),
    (closed(x1=SHORT), closed() | {"patternProperties": {"^x": STRING}}, "MAX_LENGTH_ADDED"),
    (modern(SEALED), modern(opened()), "UNEVALUATED_PROPERTIES_REMOVED"),
    (
        modern(SEALED),
        modern(opened(a=STRING) | SEALED),
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    ),
    (
        {"dependencies": {"a": ["b", "c"]}},
        {"dependencies": {"a": ["b"]}},
        "DEPENDENCY_ARRAY_EXTENDED",
    ),
    ({"dependencies": {"a": STRING}}, opened(), "DEPENDENCY_SCHEMA_ADDED"),
    (closed(a={"$ref": "#"}, n=INTEGER), closed(a={"$ref": "#"}, n=NUMBER), "TYPE_NARROWED"),
]


@pytest.mark.parametrize(("narrow", "wide", "conflict"), WIDENINGS)
def test_a_schema_may_widen_but_not_narrow(narrow, wide, conflict):
    assert conflicts(narrow, wide) == []
    assert conflicts(wide, narrow)[0] == conflict


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ({"const": 1}, {"enum": [2, 3]}),
        ({"const": 1}, {"const": 2}),
        ({"pattern": "a"}, {"pattern": "b"}),
        ({"multipleOf": 2}, {"multipleOf": 3}),
        ({"multipleOf": 4.5}, {"multipleOf": 2}),
        (chained({"$ref": "#/$defs/a"}), {}),
        ({"exclusiveMaximum": 3}, {"maximum": 3}),
        (STRING, {"oneOf": [INTEGER, opened()]}),
        (closed(), closed(a=STRING) | NEEDS_A),
    ],
)
def test_some_changes_are_refused_in_both_directions(one, other):
    assert conflicts(one, other)
    assert conflicts(other, one)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (
            modern(opened(a=STRING) | SEALED),
            modern(opened(a=STRING) | SEALED | {"description": "d"}),
        ),
        (opened(), opened() | SEALED),  # not a keyword of draft 7
        (opened(), opened(a={})),
        (opened(), opened() | {"propertyNames": SHORT}),
        (opened() | NEEDS_A, opened(a={}) | NEEDS_A),
        ({"const": 1}, {"enum": [1]}),
        ({"multipleOf": 1}, {"multipleOf": 1.0}),
        (opened(a=DEFAULTED), opened(a=DEFAULTED) | NEEDS_A),
        (closed(), closed(a=False)),
        ({"if": STRING, "then": SHORT}, {"if": INTEGER}),
        (STRING, {"allOf": [STRING]}),
        (modern(INTEGER), modern(INTEGER | {"format": "int32"})),
        (STRING | {"connect.type": "bytes"}, NUMBER | {"connect.type": "bytes"}),
        (STRING, {"$ref": "#/$defs/s", "definitions": {"s": STRING}, "maxLength": 1}),
        (draft4({"minimum": 1}), draft4({"minimum": 1, "exclusiveMinimum": True})),
    ],
)
def test_some_changes_are_accepted_in_both_directions(one, other):
    assert conflicts(one, other) == conflicts(other, one) == []


def test_a_conflict_is_found_behind_a_cycle_that_was_first_assumed_to_be_compatible():
    def schema(number, *others):
        a, b = ({"$ref": f"#/definitions/{name}"} for name in "ab")
        definitions = {"a": closed(b=b, n=number), "b": closed(a=a)}
        return closed(first={"anyOf": [a, *others]}, second=b) | {"definitions": definitions}

    assert conflicts(schema(NUMBER), schema(INTEGER, {})) == ["TYPE_NARROWED"]


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_schema_may_refer_to_an_old_meta_schema_by_either_scheme(api, scheme):
    schema = opened(a={"$ref": f"{scheme}://json-schema.org/draft-07/schema#"})
    assert api.register("s", schema, "JSON") == 1


def test_a_json_comparison_that_takes_too_many_steps_is_refused(api, monkeypatch):
    monkeypatch.setattr("kbroker.services.registry.budget.STEPS_BASE", 50)
    versions = branches(30), branches(30, -1)
    assert [api.register("s", each, "JSON") for each in versions] == [1, 40901]
    assert "cannot be decided" in api.message


@pytest.mark.parametrize(
    "schema",
    [
        {"type": "text"},
        {"minLength": "1"},
        {"required": [1]},
        {"title": 1},
        opened(a=1),
        {"exclusiveMinimum": True},
        {"$ref": "#/nothing"},
        draft4(opened(a=True)),
        modern(TUPLE),
        modern({"dependentRequired": {"a": {}}}),
        modern({"$defs": {"unused": {"type": "text"}}}),
    ],
)
def test_a_malformed_keyword_is_refused_unless_the_schema_is_already_stored(schema):
    with pytest.raises(ValueError, match=r"is not a|wrong type|must be strings|is neither"):
        parse(schema)
    assert parse(schema, Mode.STORED).decode(b"[1]") == [1]


@pytest.mark.parametrize(
    "schema",
    [
        {"minLength": -1, "examples": 1, "anyOf": []},
        {"definitions": {"unused": {"properties": 1, "$id": 1}}},
        {"$ref": "http://json-schema.org/draft-07/schema#"},
        {"$ref": "#s", "definitions": {"s": {"$id": "#s"}}},
        draft4(closed()),
    ],
)
def test_a_schema_need_not_satisfy_its_meta_schema(api, schema):
    assert api.register("s", schema, "JSON") == 1


def test_json_text_keeps_the_order_of_keys_and_the_digits_of_numbers():
    parsed = JsonSchema(
        '{"z": [1.50, 1e3, -0.0], "a": {"y": "\\u001f\\u00e9", "x": 1}}', (), Mode.NEW
    )
    assert parsed.text == '{"z":[1.50,1E+3,0.0],"a":{"y":"\\u001Fé","x":1}}'
    assert parsed.normalized() == '{"a":{"x":1,"y":"\\u001Fé"},"z":[1.50,1E+3,0.0]}'


def test_an_incompatible_change_in_a_referenced_schema_is_detected(api):
    outer = closed(n={"$ref": "n.json"}) | {"$id": "schemas/outer.json"}
    api.register("n", INTEGER, "JSON")
    api.register("n", NUMBER, "JSON")
    assert api.register("s", outer, "JSON", references=reference("n.json", "n", 2)) == 3
    assert api.register("s", outer, "JSON", references=reference("n.json", "n", 1)) == 40901


@pytest.mark.parametrize(
    "draft",
    [
        "http://json-schema.org/draft-04/schema#",
        "http://json-schema.org/draft-07/schema#",
        "https://json-schema.org/draft/2020-12/schema",
    ],
)
def test_each_json_schema_draft_is_validated_and_checked_for_compatibility(api, draft):
    base = closed(a={"$ref": "#/$defs/a"}) | {"dependencies": {"a": {}, "b": ["a"]}}
    targets = INTEGER, NUMBER, STRING, {"items": {"type": 1}}
    versions = (base | {"$schema": draft, "$defs": {"a": each}} for each in targets)
    assert [api.register("s", each, "JSON") for each in versions] == [
        1,
        2,
        40901,
        42201,
    ]


def test_a_ref_to_a_local_file_is_refused(api, tmp_path):
    (tmp_path / "s.json").write_text("{}")
    assert api.register("s", {"$ref": (tmp_path / "s.json").as_uri()}, "JSON") == 42201


def test_the_lenient_policy_lets_optional_properties_be_added_to_an_open_schema(api):
    api.register("s", opened(a=STRING), "JSON")
    assert api.register("s", opened(b=STRING), "JSON") == 40901
    assert api("PUT /config/s", compatibilityPolicy="LAX") == 42203
    api("PUT /config/s", compatibilityPolicy="LENIENT", compatibility="FULL")
    assert api.register("s", opened(b=STRING), "JSON") == 2
    assert api.register("s", opened(b=INTEGER), "JSON") == 40901
    assert api.register("s", opened(a=STRING) | NEEDS_A, "JSON") == 40901

"""Compatibility and references of JSON schemas."""

import pytest

from tests.kbroker.registry.clients import reference

STRING, INTEGER, NUMBER = ({"type": name} for name in ("string", "integer", "number"))


def opened(**properties):
    return {"type": "object", "properties": properties}


def closed(**properties):
    return opened(**properties) | {"additionalProperties": False}


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        (INTEGER, NUMBER),
        (STRING, {}),
        ({"items": INTEGER}, {"items": [INTEGER]}),
        (opened() | {"propertyNames": {"pattern": "^a"}}, opened(a={})),
        (STRING, {"type": ["string", "null"]}),
        (STRING, {"oneOf": [STRING, INTEGER]}),
        ({"type": ["string", "integer"]}, {"anyOf": [STRING, NUMBER]}),
        ({"allOf": [STRING, {"maxLength": 3}]}, STRING),
        ({"enum": [1]}, {"enum": [1, True]}),
        ({"maxLength": 3}, {"maxLength": 4}),
        ({"minItems": 3}, {"minItems": 2}),
        ({"exclusiveMaximum": 3}, {"maximum": 3}),
        ({"multipleOf": 0.3}, {"multipleOf": 0.1}),
        (STRING | {"pattern": "a"}, STRING),
        ({"not": NUMBER}, {"not": INTEGER}),
        ({"items": [INTEGER], "additionalItems": False}, {"items": NUMBER}),
        (closed(a=STRING), closed(a=STRING, b=STRING)),
        (closed(a=STRING), opened(a=STRING)),
        (opened(a=STRING, b=STRING), opened(a=STRING)),
        (opened(a=STRING) | {"required": ["a"]}, opened(a=STRING)),
        (closed(x1=STRING), closed() | {"patternProperties": {"^x": STRING}}),
        ({"dependencies": {"a": ["b", "c"]}}, {"dependencies": {"a": ["b"]}}),
        (closed(next={"$ref": "#"}, n=INTEGER), closed(next={"$ref": "#"}, n=NUMBER)),
    ],
)
def test_a_schema_may_widen_but_not_narrow(api, narrow, wide):
    assert [api.register("widened", each, "JSON") for each in (narrow, wide)] == [1, 2]
    assert [api.register("narrowed", each, "JSON") for each in (wide, narrow)] == [2, 40901]


@pytest.mark.parametrize(
    "new", [{"if": STRING, "then": {"minLength": 1}}, {"unevaluatedItems": False}, {"$ref": "#"}]
)
def test_a_json_schema_change_whose_compatibility_is_undecidable_is_refused(api, new):
    api.register("s", STRING, "JSON")
    assert api.register("s", new, "JSON") == 40901
    assert "cannot be decided" in api.message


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
    assert [api.register("s", each, "JSON") for each in versions] == [1, 2, 40901, 42201]


def test_a_ref_to_a_local_file_is_refused(api, tmp_path):
    (tmp_path / "s.json").write_text("{}")
    assert api.register("s", {"$ref": (tmp_path / "s.json").as_uri()}, "JSON") == 42201

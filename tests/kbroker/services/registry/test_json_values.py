"""The keywords of JSON Schema that kbroker checks itself give the verdicts of the library's own."""

import gc
import json
import tracemalloc
import urllib.parse
from contextlib import suppress
from decimal import Decimal

import jsonschema
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.common.inputs import UserError
from kbroker.services.registry.budget import Budget, within
from kbroker.services.registry.formats.json.schema import JsonSchema
from kbroker.services.registry.formats.misfit import Misfit
from kbroker.services.registry.formats.parsed import Mode, Variant
from tests.kbroker.services.registry.payloads import decode, encode, refusal

DRAFTS = [
    *(f"http://json-schema.org/draft-0{number}/schema#" for number in (4, 6, 7)),
    *(f"https://json-schema.org/draft/{name}/schema" for name in ("2019-09", "2020-12")),
]
NUMBER = {"type": "number"}
HAS_A = {"properties": {"a": NUMBER}, "required": ["a"]}
DATE, TIME, AHEAD = {"format": "date"}, {"format": "date-time"}, {"pattern": "(?=a)"}
VALUES = [None, True, 0, 1, 1.0, 1.5, "", "ab", "ba", "é", "\\u00e9", [], ["a"], [1, "a"], {}]
VALUES += [[1, 1], [1, 1.0], [1, True], [0, False], [1, "1"], [[1], [1.0]], [[1, 2], [2, 1]]]
VALUES += [[{"a": 1, "b": 2}, {"b": 2, "a": 1}], [{"a": 1}, {"a": 2}], [[], {}], [None, None]]
VALUES += [[0, 0.0], [1, 10], [1, -1], [100, 1e2], [15, 1.5], [{"a": 1}, {"b": 1}]]
VALUES += [{"a": 1}, {"a": "x"}, {"b": 1}, {"b": "x"}, {"a": 1, "b": "x"}, {"ab": None}]


def fits(schema, value):
    try:
        payload = encode(
            "JSON", schema, json.dumps(value) if isinstance(value, str | None) else value
        )
    except UserError as error:
        if "does not fit" not in str(error):
            raise
        return False
    assert json.loads(payload) == value
    return True


@pytest.mark.parametrize("draft", DRAFTS)
@pytest.mark.parametrize(
    "schema",
    [
        {"type": "integer"},
        {"pattern": "b$"},
        {"pattern": "^\\u00e9"},
        {"pattern": "^\\\\u00e9"},
        {"required": ["a", "b"]},
        {"uniqueItems": True},
        {"uniqueItems": False},
        {"patternProperties": {"^a": NUMBER, "b": {"type": "string"}}},
        {"properties": {"a": {}}, "additionalProperties": NUMBER},
        {"properties": {"b": {}}, "patternProperties": {"^a$": {}}, "additionalProperties": False},
        {"additionalProperties": True},
        {"properties": {"a": {}}, "unevaluatedProperties": False},
        {"items": {"$ref": "#/definitions/n"}, "definitions": {"n": NUMBER}},
        {"enum": [1, "ab"]},
        {"const": 1.5},
        {"if": NUMBER, "then": {"minimum": 1}},
        {"prefixItems": [NUMBER]},
        {"dependentRequired": {"a": ["b"]}},
        {"not": NUMBER},
        {"anyOf": [NUMBER, {"type": "array"}]},
        {"oneOf": [NUMBER, {"minimum": 1}]},
        {"if": NUMBER, "else": {"type": "array"}},
        {"contains": NUMBER},
        {"contains": NUMBER, "minContains": 0, "maxContains": 1},
        {"contains": NUMBER, "minContains": 2},
        {"$ref": "#/$defs/a", "$defs": {"a": HAS_A}, "unevaluatedProperties": False},
        {"anyOf": [HAS_A, {}], "unevaluatedProperties": {"type": "string"}},
        {"if": HAS_A, "then": {"properties": {"b": {}}}, "unevaluatedProperties": False},
        {"dependentSchemas": {"b": HAS_A}, "unevaluatedProperties": {"type": "string"}},
        {"allOf": [{"unevaluatedProperties": True}], "unevaluatedProperties": False},
        {"prefixItems": [NUMBER], "unevaluatedItems": {"type": "string"}},
        {"anyOf": [{"items": NUMBER}, {}], "unevaluatedItems": False},
        {"contains": NUMBER, "unevaluatedItems": False},
    ],
    ids=json.dumps,
)
def test_a_value_fits_if_the_library_finds_it_valid(schema, draft):
    schema = schema | {"$schema": draft}
    validator = jsonschema.validators.validator_for(schema)(schema)
    assert [each for each in VALUES if fits(schema, each) != validator.is_valid(each)] == []


def test_items_that_differ_beyond_the_digits_of_a_float_are_unique():
    text = "[0.10000000000000000001,0.1,1E+999,1E+998]"
    assert encode("JSON", {"uniqueItems": True}, text) == text.encode()
    assert decode("JSON", {}, text.encode()).text == text


@pytest.mark.parametrize(
    "schema",
    [
        {"patternProperties": {"(?=a)": NUMBER}, "additionalProperties": False},
        {"$schema": DRAFTS[-1], "patternProperties": {"^b": {}}, "unevaluatedProperties": False},
        {"additionalProperties": {"format": "email"}},
    ],
)
def test_a_value_is_accepted_if_only_an_unchecked_keyword_would_refuse_it(schema):
    assert fits(schema, {"a": "x"})


@pytest.mark.parametrize(
    ("schema", "value", "is_accepted"),
    [
        ({"oneOf": [DATE, TIME]}, "2024-05-31", True),
        ({"oneOf": [DATE, {}]}, "x", True),
        ({"oneOf": [DATE, {}, {}]}, "x", False),
        ({"oneOf": [DATE | NUMBER, TIME | NUMBER]}, "x", False),
        ({"not": AHEAD}, "x", True),
        ({"not": AHEAD}, 1, False),
        ({"not": {"not": AHEAD}}, "x", True),
        ({"not": {"anyOf": [AHEAD, {}]}}, "x", False),
        ({"not": {"contentMediaType": "application/json"}}, "x", True),
        ({"not": {"patternProperties": {"(?=a)": False}}}, {"a": 1}, True),
        ({"not": {"patternProperties": {"a": {}}, "unevaluatedProperties": False}}, {"b": 1}, True),
        ({"if": DATE, "then": False}, "x", True),
        ({"if": DATE, "then": NUMBER, "else": False}, "x", False),
        ({"contains": DATE, "maxContains": 1}, ["x", "y"], True),
        ({"contains": DATE, "minContains": 3}, ["x", "y"], False),
        ({"allOf": [{"properties": {"a": DATE}}], "unevaluatedProperties": False}, {"a": ""}, True),
        ({"anyOf": [{"properties": {"a": DATE}}], "unevaluatedProperties": False}, {"b": 1}, False),
        (
            {"if": {"propertyNames": DATE}, "else": HAS_A, "unevaluatedProperties": False},
            {"a": 1},
            True,
        ),
    ],
    ids=json.dumps,
)
def test_only_the_keywords_that_are_checked_can_refuse_a_value(schema, value, is_accepted):
    assert fits(schema | {"$schema": DRAFTS[-1]}, value) == is_accepted


def schemas(*leaves):
    def combined(inner):
        keywords = dict.fromkeys(("not", "if", "then", "else", "contains", "items"), inner)
        keywords |= dict.fromkeys(("unevaluatedItems", "unevaluatedProperties"), inner)
        keywords |= dict.fromkeys(
            ("allOf", "anyOf", "oneOf", "prefixItems"), st.lists(inner, min_size=1, max_size=2)
        )
        keywords["properties"] = st.dictionaries(st.sampled_from("ab"), inner)
        keywords["maxContains"] = st.just(1)
        names = st.lists(st.sampled_from(list(keywords)), min_size=1, max_size=3)
        return names.flatmap(lambda some: st.fixed_dictionaries({n: keywords[n] for n in some}))

    simple = st.sampled_from([{}, {"not": {}}, NUMBER, HAS_A, *leaves])
    return st.recursive(simple, combined, max_leaves=8).map(lambda s: s | {"$schema": DRAFTS[-1]})


FEW_VALUES = [1, "x", "2024-05-31", [1, "x"], ["2024-05-31", "x"], {"a": 1, "b": "x"}, {"a": "x"}]


@pytest.mark.slow
@given(schemas())
def test_any_combination_of_checked_keywords_gives_the_verdict_of_the_library(schema):
    validator = jsonschema.Draft202012Validator(schema)
    assert [each for each in FEW_VALUES if fits(schema, each) != validator.is_valid(each)] == []


@pytest.mark.slow
@given(schemas(DATE, AHEAD))
def test_a_value_is_accepted_if_a_validator_that_checks_everything_accepts_it(schema):
    validator = jsonschema.Draft202012Validator(schema, format_checker=jsonschema.FormatChecker())
    assert [each for each in FEW_VALUES if validator.is_valid(each) > fits(schema, each)] == []


@pytest.mark.parametrize(
    ("schema", "value", "problem"),
    [
        ({"patternProperties": {"a": NUMBER}}, {"a": ""}, 'the field a is "", which violates'),
        ({"additionalProperties": {"items": NUMBER}}, {"a": [1, ""]}, 'the field a[1] is ""'),
        (
            {"properties": {"name": {}}, "additionalProperties": False},
            {"nmae": 1},
            "the field nmae is not in the schema. Did you mean name?",
        ),
        ({"properties": {"a": False}}, {"a": 1}, "has something that the schema forbids"),
        ({}, {"a": [b"x"]}, "the field a[0] is bytes, which JSON cannot express"),
        ({}, [Decimal("-Infinity")], "the field [0] is -Infinity, which JSON cannot express"),
        ({"minimum": "1"}, 1, "the schema cannot be applied to it"),
    ],
)
def test_a_refusal_names_the_place(schema, value, problem):
    assert problem in refusal("JSON", schema, value)


def test_a_subschema_that_two_dynamic_scopes_share_follows_each_of_them():
    def list_of(name):
        return {"$id": name, "$ref": "list", "$defs": {"i": {"$dynamicAnchor": "i", "type": name}}}

    generic = {
        "$id": "list",
        "items": {"$dynamicRef": "#i"},
        "$defs": {"i": {"$dynamicAnchor": "i"}},
    }
    schema = {
        "$schema": DRAFTS[-1],
        "$id": "http://a/root",
        "properties": {"a": {"$ref": "string"}, "b": {"$ref": "number"}},
        "$defs": {"list": generic, "string": list_of("string"), "number": list_of("number")},
    }
    values = [{"a": ["x"], "b": [1]}, {"a": [1]}, {"b": ["x"]}]
    assert [fits(schema, each) for each in values * 2] == [True, False, False] * 2


@pytest.mark.parametrize("more", [{}, {"unevaluatedItems": False}])
def test_a_plain_reference_to_a_dynamic_anchor_stays_in_its_own_schema(more):
    inner = {
        "$id": "inner",
        "prefixItems": [{"$ref": "#i"}, {"$dynamicRef": "#i"}],
        "$defs": {"i": {"$dynamicAnchor": "i", "type": "number"}},
    }
    outer = {"$dynamicAnchor": "i", "type": "string"}
    schema = {"$schema": DRAFTS[-1], "$id": "http://a/root", "$ref": "inner", **more}
    schema["$defs"] = {"inner": inner, "i": outer}
    assert [fits(schema, each) for each in ([1, "x"], ["x", "x"], [1, 1])] == [True, False, False]


@pytest.mark.parametrize(
    ("value", "divisor", "is_multiple"),
    [
        ("25000000000.5", "1e-18", True),
        ("25000000000.5", "11e-18", False),
        ("1e999999999999", "0.0625", True),
        ("1e999999999999", "0.3", False),
        ("1e-999999999999", "1", False),
        ("0e-999999999999", "1e300", True),
        (f"{10**40 + 1}", "0.5", True),
        (f"{10**40}.1", "0.5", False),
        ("-7.50", "2.5", True),
    ],
)
def test_a_multiple_is_recognized_exactly_at_any_size(value, divisor, is_multiple):
    schema = f'{{"type": "number", "multipleOf": {divisor}}}'.encode()
    if is_multiple:
        assert Decimal(encode("JSON", schema, value).decode()) == Decimal(value)
    else:
        assert 'violates "multipleOf"' in refusal("JSON", schema, value)


def test_subschemas_beyond_those_that_are_kept_are_applied_too():
    schema = {"allOf": [{}] * 500 + [HAS_A]}
    assert [fits(schema, {"a": each}) for each in (1, "x") * 2] == [True, False] * 2


LONG_ID = {"$schema": DRAFTS[-1], "$id": f"http://a/{'a' * 20_000}/root"}


def test_a_dynamic_reference_costs_as_much_as_a_plain_one():
    for keyword in ("$ref", "$dynamicRef"):
        schema = LONG_ID | {"items": {keyword: "item"}, "$defs": {"item": {"$id": "item"}}}
        with pytest.raises(UserError, match="too complex"):
            encode("JSON", schema, [1] * 2000)


def test_a_recursive_reference_pays_for_the_scopes_that_it_searches():
    inner = {"$id": "inner", "$recursiveAnchor": True, "items": {"$recursiveRef": "#"}}
    schema = LONG_ID | {"$schema": DRAFTS[-2], "$ref": "inner", "$defs": {"inner": inner}}
    with pytest.raises(UserError, match="too complex"):
        encode("JSON", schema, [1] * 2000)


def many_long_uris():
    parts = {"$id": "parts", "$defs": {f"d{n}": {} for n in range(400)}}
    properties = {f"p{n}": {"$dynamicRef": f"parts#/$defs/d{n}"} for n in range(400)}
    schema = LONG_ID | {"properties": properties, "$defs": {"parts": parts}}
    return schema, [{name: 1} for name in properties]


def many_scopes():
    names = ("minimum", "minLength", "minItems", "minProperties")
    shared = {"$id": "shared", "allOf": [dict.fromkeys(names, 0)] * 20}
    scopes = [{"$id": f"s{n}", "$ref": "shared"} for n in range(60)]
    schema = {"$schema": DRAFTS[-1], "$id": "http://a/", "allOf": scopes, "$defs": {"s": shared}}
    return schema, [1, 1.5, '"a"', [], {}, True]


@pytest.mark.parametrize("example", [many_long_uris, many_scopes])
def test_a_schema_keeps_about_as_much_memory_as_the_cache_assumes(example):
    schema, values = example()
    encode("JSON", schema, 1)
    tracemalloc.start()
    try:
        for value in values:
            encode("JSON", schema, value)
        urllib.parse.clear_cache()
        gc.collect()
        kept_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept_bytes < (64 << 10) + 64 * len(json.dumps(schema))


@pytest.mark.parametrize("draft", DRAFTS)
def test_keywords_beside_a_reference_count_only_since_draft_2019(draft):
    schema = {"$schema": draft, "$ref": "#/definitions/n", "definitions": {"n": NUMBER}}
    assert fits(schema | {"minimum": 2}, 1) == (draft in DRAFTS[:3])


@pytest.mark.parametrize("kind", ["integer", ["null", "boolean", "string", "integer"]], ids=str)
def test_a_scalar_costs_as_many_steps_when_its_subschema_is_cached(kind):
    text = json.dumps({"properties": {"a": {"type": kind}}})
    costs = []
    for earlier in ("text", 2):  # only the second has the class of the measured value
        schema = JsonSchema(text, (), Mode.NEW)
        with suppress(Misfit):
            schema.encode({"a": earlier}, Variant())
        with within(budget := Budget()):
            schema.encode({"a": 1}, Variant())
        costs.append(budget.steps)
    assert costs[0] == costs[1]

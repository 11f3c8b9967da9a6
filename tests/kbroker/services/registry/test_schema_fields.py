"""Which schema the fields of a record and the defaults of its topic select."""

import pytest

from kbroker.client.record_json.forms import SchemaContext, SchemaName, parse_record
from kbroker.common.inputs import UserError

PLAIN, REGISTRY = SchemaContext("t", False), SchemaContext("t", True)
DEFAULTS = REGISTRY._replace(defaults={"value_subject": "d", "value_version": 2})
OWN, LARGEST = SchemaName("t-value"), 2**31 - 1


@pytest.mark.parametrize(
    ("context", "fields", "schemas"),
    [
        *((REGISTRY, {"value": v}, [OWN]) for v in ({}, [], 0, False, {"base64": "", "a": 1})),
        *((REGISTRY, {"value": v}, []) for v in ("{}", b"{}", {"base64": ""}, None)),
        (REGISTRY, {"key": {"a": 1}}, [SchemaName("t-key")]),
        (PLAIN._replace(encodes_values=True), {"key": "k"}, [OWN]),
        (PLAIN, {"value_subject": "s"}, [SchemaName("s")]),
        (PLAIN, {"value_subject": None}, []),
        (PLAIN, {"value_message": "M"}, [OWN]),
        (PLAIN, {"value_branches": {}}, [OWN]),
        (PLAIN, {"value_version": LARGEST}, [SchemaName("t-value", LARGEST)]),
        *((PLAIN, {"value_schema_id": n}, [SchemaName(None, None, n)]) for n in (0, LARGEST, "g")),
        (PLAIN, {"value_schema_id": 7, "value_version": 1}, [SchemaName("t-value", 1)]),
        (PLAIN, {"value_schema_id": 7, "value_subject": "s"}, [SchemaName("s")]),
        (DEFAULTS, {"key": "k"}, [SchemaName("d", 2)]),
        (DEFAULTS._replace(has_registry=False), {}, [SchemaName("d", 2)]),
        (DEFAULTS, {"value_subject": "d"}, [SchemaName("d", 2)]),
        (DEFAULTS, {"value_subject": "s"}, [SchemaName("s")]),
        (DEFAULTS, {"value_version": 1}, [SchemaName("d", 1)]),
        (DEFAULTS, {"value": None}, []),
    ],
)
def test_a_record_has_the_schemas_that_it_or_its_topic_names(context, fields, schemas):
    given = parse_record({"value": "1"} | fields, "Line 1", context)
    assert [each.schema for each in given.unencoded] == schemas


@pytest.mark.parametrize(
    ("name", "values", "problem"),
    [
        ("value_subject", ("", 1, "a\n"), "a name"),
        ("value_message", ("", 1, "a\n"), "a name"),
        ("value_version", (0, LARGEST + 1, True), "a whole number from 1 to"),
        ("value_schema_id", (-1, LARGEST + 1, True), "a whole number from 0 to"),
        ("value_branches", ([], {"": "a", "/b": 1}), "an object of strings"),
    ],
)
def test_a_wrong_field_is_named(name, values, problem):
    for each in values:
        with pytest.raises(UserError, match=f"^Line 1: {name} must be {problem}"):
            parse_record({"value": "1", name: each}, "Line 1", REGISTRY)

"""Large schemas, histories and records that 0.6.0 handled, which the budget must not refuse."""

import pytest

from kbroker.services.registry.budget import Budget, within
from kbroker.services.registry.formats import incompatibilities, parse
from kbroker.services.registry.schema import Schema
from tests.kbroker.services.registry import costly
from tests.kbroker.services.registry.clients import record, store
from tests.kbroker.services.registry.costly import P3, delimited, fixed, names, repeat, text_of


def reasons(kind, reader, writer):
    return incompatibilities(Schema(kind, text_of(reader)), Schema(kind, text_of(writer)), None)


def codes(count, title):
    return {"oneOf": [{"const": each, "title": title} for each in names(count)]}


def test_a_long_list_of_codes_evolves_under_a_transitive_level(api):
    api("PUT /config", compatibility="FULL_TRANSITIVE")
    assert [api.register("s", codes(250, str(n)), "JSON") for n in range(4)] == [1, 2, 3, 4]


def test_many_json_branches_are_compared_in_any_order():
    writer = codes(1000, "")
    assert reasons("JSON", {"oneOf": [{"const": 0}, *writer["oneOf"][::-1]]}, writer) == []
    assert reasons("JSON", {"oneOf": [{"const": 0}, *writer["oneOf"][1:]]}, writer) == [
        "COMBINED_TYPE_SUBSCHEMAS_CHANGED at #/"
    ]


def test_a_json_branch_gives_up_its_partner_to_one_that_has_no_other():
    short = {"type": "string", "maxLength": 3}
    reader = {"anyOf": [short, {"type": "string", "minLength": 0, "maxLength": 9, "pattern": "a"}]}
    writer = {"anyOf": [short | {"minLength": 0, "pattern": "a"}, short | {"maxLength": 2}]}
    assert reasons("JSON", reader, writer) == []


def test_one_branch_of_an_all_of_may_be_dropped_but_not_replaced():
    first, second = ({"type": "string", "pattern": each} for each in "ab")
    writer = {"allOf": [first, second, {"type": "string", "pattern": "c"}]}
    assert reasons("JSON", {"allOf": [second, {"type": "string", "pattern": "c"}]}, writer) == []
    assert reasons("JSON", {"allOf": [second, {"type": "string", "pattern": "d"}]}, writer)


def test_a_wide_avro_union_is_compared_by_names_and_aliases():
    branches = [*map(fixed, names(2000))]
    reader = [fixed("n.a0"), fixed("New", aliases=["a1"]), *branches[2:], "long"]
    assert reasons("AVRO", reader, [*branches, "int"]) == []
    (reason,) = reasons("AVRO", reader, [*branches, record("a5x")])
    assert reason.startswith("MISSING_UNION_BRANCH")


def test_fields_that_a_protobuf_record_does_not_set_cost_little():
    text = f"{P3} message L {{ repeated V v = 1; }} "
    text += f"message V {{ oneof o {{ {repeat('int32 field_@ = @;', 60)} }} }}"
    payload = b"\0" + delimited(1, b"\x08\1") * 25_000
    with within(Budget(len(payload))):
        assert parse(Schema("PROTOBUF", text), None).decode(payload)["v"][-1] == {"field_1": 1}


@pytest.mark.slow
def test_costly_protobuf_schemas_of_an_earlier_release_do_not_block_others(api):
    assert api.register("s", "message M {}", "PROTOBUF") == 1
    for n in (2, 3):
        store(api, f"old{n}", 1, n, costly.ranges(1000 + n, 1000), schemaType="PROTOBUF")
    assert api.register("s", "message M { optional int32 a = 1; }", "PROTOBUF") == 4

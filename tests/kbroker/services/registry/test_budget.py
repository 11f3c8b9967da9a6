"""The budget of parsing, comparing and decoding, the caches, and ids that must not repeat."""

import json

import pytest

from kbroker.client.admin.subjects import readable_text
from kbroker.services.registry import budget
from kbroker.services.registry.budget import Budget, TooCostly, within
from kbroker.services.registry.cache import SizedCache
from kbroker.services.registry.errors import RegistryError
from kbroker.services.registry.formats import incompatibilities, parse
from kbroker.services.registry.schema import Schema
from kbroker.services.registry.state import REPLAY_ERRORS, Version, check_readable
from tests.kbroker.services.registry import costly
from tests.kbroker.services.registry.clients import record, store
from tests.kbroker.services.registry.costly import delimited, text_of

KINDS = ("AVRO", "JSON", "PROTOBUF")


def cases(table, *quick):
    return [pytest.param(n, marks=() if n in quick else pytest.mark.slow) for n in table]


def decode(kind, schema, payload):
    parsed = parse(Schema(kind, text_of(schema)), None)
    with within(Budget(len(payload))):
        return parsed.decode(payload)


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    cases(costly.SCHEMAS, "aliases in a long namespace", "types in a namespace of many parts"),
)
def test_a_small_schema_that_costs_too_much_is_refused(api, name):
    kind, schema = costly.SCHEMAS[name]()
    assert api.register("s", schema, kind) == 42201
    assert "too complex" in api.message
    assert api.register("s", '"int"') == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", cases(costly.COMPARISONS, "long numbers"))
def test_a_comparison_that_costs_too_much_is_not_decided(name):
    kind, *schemas = costly.COMPARISONS[name]()
    reader, writer = Schema(kind, text_of(schemas[0])), Schema(kind, text_of(schemas[-1]) + " ")
    (reason,) = incompatibilities(reader, writer, None)
    assert "cannot be decided, because it is too complex" in reason


@pytest.mark.parametrize(
    "name", cases(costly.RECORDS, "a long decimal", "a long field name", "a long symbol")
)
def test_a_small_record_that_costs_too_much_is_refused(name):
    kind, schema, payload = costly.RECORDS[name]()
    assert parse(Schema(kind, text_of(schema)), None).text
    with pytest.raises(TooCostly):
        decode(kind, schema, payload)


@pytest.mark.parametrize("schema", [["int", "null"], costly.enum(["A", "B"])])
@pytest.mark.parametrize(("payload", "index"), [(b"\1", -1), (b"\4", 2)])
def test_an_avro_index_outside_its_choices_is_refused(schema, payload, index):
    with pytest.raises(ValueError, match=f"no index {index}"):
        decode("AVRO", schema, payload)


def test_a_record_with_every_protobuf_wire_type_is_counted_and_decoded():
    schema = f"{costly.P3} message M {{ fixed32 a = 1; fixed64 b = 2; int32 c = 3; M d = 4; }}"
    fields = b"\x0d" + b"\7" * 4 + b"\x11" + b"\7" * 8 + b"\x18\x80\1"
    unknown_group = b"\x2b\x08\1\x2c"
    value = {"a": 0x07070707, "b": str(0x0707070707070707), "c": 128}
    payload = b"\0" + delimited(4, unknown_group + fields) + fields
    assert decode("PROTOBUF", schema, payload) == value | {"d": value}


def test_an_any_is_decoded_if_its_type_is_known():
    def packed(name):
        return b"\0" + delimited(2, delimited(1, b"x/" + name) + delimited(2, b"\x98\3\7"))

    inner = decode("PROTOBUF", costly.wide(1), packed(b"M"))["any"]
    assert inner == {"@type": "x/M", "m": [], "f1": "7"}
    unknown = decode("PROTOBUF", costly.wide(1), packed(b"Unknown"))["any"]
    assert unknown == {"@type": "x/Unknown", "value": "mAMH"}


@pytest.mark.parametrize("kind", KINDS)
def test_an_ordinary_schema_costs_less_than_its_size_adds_to_the_budget(kind):
    """So it fits at any size, and with any number of versions."""
    schema = Schema(kind, text_of(costly.ordinary(kind, 10)))
    with within(cost := Budget()):
        assert incompatibilities(schema, schema, None) == []
    assert 0 < cost.steps < budget.STEPS_PER_BYTE * cost.input_bytes
    assert cost.kept_bytes < budget.BYTES_PER_BYTE * cost.input_bytes


@pytest.mark.full
@pytest.mark.parametrize(("kind", "types"), [("AVRO", 790), ("JSON", 900), ("PROTOBUF", 1400)])
def test_an_ordinary_schema_near_the_size_limit_gets_a_second_version(api, kind, types):
    api("PUT /config", compatibility="FULL" if kind == "PROTOBUF" else "BACKWARD")
    first = text_of(costly.ordinary(kind, types))
    second = first.replace("text_1 ", "renamed ").replace('"string"]', '"string", "boolean"]', 1)
    assert len(first) > 800_000
    assert [api.register("s", each, kind) for each in (first, second)] == [1, 2]


def test_a_schema_costs_the_same_whether_it_is_cached_or_not():
    schema = Schema("JSON", '{"title": "cached", "anyOf": [{"enum": [1]}, {"type": "null"}]}')
    costs = [Budget(), Budget()]
    for each in costs:
        with within(each):
            incompatibilities(schema, schema, None)
    assert costs[0] == costs[1]
    assert costs[0].steps > 0


def test_the_comparisons_of_one_request_share_a_budget(api, monkeypatch):
    def version(number):
        return costly.branches(40, -1 if number == 10 else 1, base=-number)

    monkeypatch.setattr(budget, "STEPS_BASE", 10_000)
    assert [api.register("s", version(n), "JSON") for n in range(10)] == [*range(1, 11)]
    api("PUT /config", compatibility="BACKWARD_TRANSITIVE")
    assert api.register("s", version(10), "JSON") == 40901
    assert "too complex" in api.message
    api("PUT /config", compatibility="BACKWARD")
    assert api.register("s", version(10), "JSON") == 11


@pytest.mark.parametrize("is_canonical", [False, True])
def test_a_stored_schema_that_costs_too_much_is_served_and_can_be_succeeded(api, is_canonical):
    text = text_of(costly.SCHEMAS["types in a namespace of many parts"]()[1])
    store(api, "s", 1, 7, text, canonical=is_canonical)
    assert api("GET /schemas/ids/7/schema") == text
    assert api.register("s", text) == api("POST /subjects/s", schema=text)["id"] == 7
    assert api.register("s", record()) == 40901
    api("PUT /config/s", compatibility="NONE")
    assert api.register("s", record()) == 8


def test_avro_types_that_differ_only_in_their_namespace_are_different_schemas(api):
    assert [api.register("s", record(f"{each}.R")) for each in "ab"] == [1, 2]


def test_the_cache_drops_the_values_used_longest_ago_when_they_take_too_many_bytes():
    computed = []
    cache = SizedCache(lambda size: (computed.append(size), size), 100)
    for size in (30, 31, 32, 30, 33, 30, 32, 31, 500, 500, 30):
        cache.get(size)
    assert computed == [30, 31, 32, 33, 31, 500, 30]


def test_a_schema_that_expands_takes_its_expanded_size_in_the_cache(monkeypatch):
    monkeypatch.setattr("kbroker.services.registry.formats._cache._bytes_max", 1 << 20)
    schemas = [Schema("PROTOBUF", costly.ranges(100, 100 + n)) for n in range(4)]
    first, *_ = [parse(each, None) for each in schemas]
    assert parse(schemas[0], None) is not first


@pytest.mark.parametrize(
    ("text", "query"),
    [("// nothing yet", ""), ('import weak "a";', ""), ('syntax = "proto2";', "?normalize=true")],
)
def test_a_schema_whose_canonical_text_is_empty_is_refused(api, text, query):
    assert api(f"POST /subjects/s/versions{query}", schema=text, schemaType="PROTOBUF") == 42201
    assert "declares nothing" in api.message


def test_a_change_that_could_not_be_read_back_is_refused():
    with pytest.raises(RegistryError, match="could not be read back"):
        check_readable([Version("s", 1, 1, Schema("PROTOBUF", "")).record()])


def test_the_id_of_an_unreadable_record_is_not_given_again(api):
    """0.6.0 stored empty texts, skipped them, and gave their ids to the next schemas."""
    with pytest.raises(REPLAY_ERRORS):
        store(api, "empty", 1, 1, "", schemaType="PROTOBUF", canonical=True)
    store(api, "next", 1, 1, '"int"', canonical=True)
    with pytest.raises(REPLAY_ERRORS):
        store(api, "empty", 1, 2, "", schemaType="PROTOBUF", canonical=True)
    assert api("GET /schemas/ids/1/schema") == '"int"'
    assert api.register("new", '"long"') == 3


def test_the_console_does_not_indent_a_schema_that_would_become_too_long(monkeypatch):
    monkeypatch.setattr("kbroker.client.admin.subjects.INDENTED_LENGTH_MAX", 100)
    short, long = (json.dumps({"enum": [0] * count}) for count in (2, 20))
    assert "\n" in readable_text({"schema": short})
    assert readable_text({"schema": long}) == long

"""How budgets add up, what the caches keep, and the limits of references."""

import json

import pytest

from kbroker.services.registry import budget, decoding, formats, spelling, state
from kbroker.services.registry.api import matching
from kbroker.services.registry.budget import Budget, TooCostly, pay, spend, within
from kbroker.services.registry.cache import SizedCache
from kbroker.services.registry.errors import InvalidSchema
from kbroker.services.registry.formats import incompatibilities, parse
from kbroker.services.registry.schema import Schema
from tests.kbroker.services.registry import costly
from tests.kbroker.services.registry.clients import record, reference, store
from tests.kbroker.services.registry.costly import P3, array, delimited, text_of, varint

ID_1 = b"\0\0\0\0\1"


@pytest.fixture
def parses(monkeypatch):
    """Give the test an empty cache of 1 MiB, and return the texts that are parsed."""
    texts, real = [], formats._parse
    monkeypatch.setattr(formats, "_cache", SizedCache(formats._outcome, 1 << 20))
    monkeypatch.setattr(formats, "_parse", lambda *args: texts.append(args[1]) or real(*args))
    return texts


@pytest.fixture
def small_budget(monkeypatch, parses):
    monkeypatch.setattr(budget, "STEPS_BASE", 100)


@pytest.mark.parametrize("size", [0, 1000])
@pytest.mark.parametrize(("more", "unit"), [((1, 0), "steps"), ((0, 1), "bytes")])
def test_a_budget_ends_exactly_at_its_documented_limits(size, more, unit):
    with within(Budget(size)):
        spend(600_000, 16 << 20)
        spend(size, 32 * size)
        with within(None):
            spend(*more)
            pay(Budget(0, 1, 1), "part")
        with pytest.raises(TooCostly, match=unit):
            spend(*more)
    spend(*more)


def test_a_part_is_paid_once_and_a_refused_one_only_up_to_its_limit():
    with within(total := Budget()):
        for key in "aba":
            pay(Budget(1, 20, 300), key)
        assert total == Budget(2, 40, 600, {"a", "b"})
    with within(total := Budget()):
        pay(Budget(0, 10**9, 10**9), "refused")
        assert (total.steps, total.kept_bytes) == (600_000, 16 << 20)
        for _ in range(2):
            with pytest.raises(TooCostly):
                pay(Budget(0, 1), "one more")


def test_a_request_pays_for_both_schemas_with_their_references_and_for_the_comparison():
    imported = Schema("AVRO", text_of(record("T")))
    references = (formats.Reference("name", "t", 1),)
    reader, writer = (Schema("AVRO", text, references) for text in ('["T"]', '"T"'))
    with within(cost := Budget()):
        assert incompatibilities(reader, writer, lambda _: imported) == []
    assert cost.input_bytes == 2 * (5 + 3 + 2 * (len("name") + len(imported.text)))


def test_the_cache_keeps_two_values_of_any_size_and_all_that_fit():
    computed = []
    cache = SizedCache(lambda size: (computed.append(size), size), 100)
    for size in (500, 501, 500, 501, 20, 30, 50, 20, 30, 50, 1, 20):
        cache.get(size)
    assert computed == [500, 501, 20, 30, 50, 1, 20]


def test_a_value_that_two_threads_compute_at_once_is_counted_once():
    def compute(key):
        computed.append(key)
        return (cache.get(key) if len(computed) == 1 else key), 30

    computed, cache = [], SizedCache(compute, 100)
    assert [cache.get(key) for key in "abcabc"] == [*"abcabc"]
    assert computed == [*"aabc"]


@pytest.mark.parametrize(
    ("template", "kept"),
    [
        ('{"title": "@"}', 15),
        (json.dumps({"title": "@" + "n" * 3000}), 4),
        ("@" + "n" * 16_000, 8),
    ],
    ids=["small", "large", "refused"],
)
def test_the_size_of_a_schema_or_a_refusal_decides_how_many_are_cached(api, parses, template, kept):
    def read(count):
        parses.clear()
        for number in [*range(count)] * 2:
            schema = template.replace("@", f"{count}.{number}")
            api("POST /subjects/s", schema=schema, schemaType="JSON")
        return len(parses)

    api.register("s", "true", "JSON")
    assert (read(kept), read(kept + 1)) == (kept, 2 * (kept + 1))


@pytest.mark.parametrize(
    ("text", "expected"),
    [("[" * 5000 + "]" * 5000, "nested too deeply"), (json.dumps("n" * 5000), "the type 'nnn")],
    ids=["deep", "long"],
)
def test_a_cached_refusal_has_a_short_reason(parses, text, expected):
    for _ in range(2):
        with pytest.raises(InvalidSchema, match=expected) as raised:
            parse(Schema("AVRO", text), None)
        assert not isinstance(raised.value, TooCostly)
        assert len(str(raised.value)) < 1100
    assert parses == [text]


def test_a_comparison_gives_ten_short_reasons_at_most():
    old = costly.repeat(f"message {'M' * 600}@ {{}}", 11)
    reasons = incompatibilities(Schema("PROTOBUF", "message N {}"), Schema("PROTOBUF", old), None)
    assert list(map(len, reasons)) == [500] * 10


def test_a_comparison_that_is_too_deep_is_not_decided():
    chain = {f"t{n}": {"not": {"$ref": f"#/t{n + 1}"}} for n in range(500)}
    schema = Schema("JSON", text_of(chain | {"$ref": "#/t0", "t500": {}}))
    (reason,) = incompatibilities(schema, schema, None)
    assert "nested too deeply" in reason


def store_diamonds(api, count):
    """Store types of which each refers to the two before it."""
    for n in range(count):
        used = range(n)[-2:]
        references = [reference(f"T{each}", f"s{each}")[0] for each in used]
        text = text_of(record(f"T{n}", **{f"f{each}": f"T{each}" for each in used}))
        store(api, f"s{n}", 1, n + 1, text, references=references, canonical=True)


def test_a_schema_may_have_200_references_however_many_paths_lead_to_them(api):
    store_diamonds(api, 201)
    assert api.register("a", ["T199"], references=reference("T199", "s199")) == 202
    assert api.register("b", ["T200"], references=reference("T200", "s200")) == 42201
    assert "more than 200 references" in api.message


def test_references_are_limited_in_length_and_to_the_schemas_format(api, monkeypatch):
    api.register("t", '"int"')
    twice = reference("a", "t") + reference("b", "t")
    assert api.register("s", "{}", "JSON", references=twice) == 42201
    assert "has the type AVRO" in api.message
    for limit, result in (9, 42201), (10, 2):
        monkeypatch.setattr(formats, "REFERENCED_LENGTH_MAX", limit)
        assert api.register("s", '"int"', references=twice) == result


def test_a_stored_text_is_read_once_for_all_versions_and_requests(api, monkeypatch):
    def version(number):
        return {"schema": record(**{f"f{number}": "T"}), "references": reference("T", "t")}

    api("PUT /config", compatibility="NONE")
    api.register("t", record("T"))
    stored, given, real = [], [], spelling.own_structure
    monkeypatch.setattr(state, "own_structure", lambda text: stored.append(text) or real(text))
    monkeypatch.setattr(matching, "own_structure", lambda text: given.append(text) or real(text))
    assert [api.register("s", **version(n)) for n in range(5)] == [2, 3, 4, 5, 6]
    given.clear()
    assert api("POST /subjects/s", schema=record(f0=record("T")))["id"] == 2
    assert len(stored) == len(set(stored)) == 6
    assert len(given) == 1
    assert api("POST /subjects/s", schema=record(f0=record("T", a="int"))) == 40403
    assert api("POST /subjects/s", schema=[record(f0=record("T"))]) == 40403


def test_a_schema_is_not_stored_if_its_canonical_text_exceeds_the_budget(
    api, small_budget, monkeypatch
):
    monkeypatch.setattr(budget, "STEPS_BASE", 0)
    api("PUT /mode", mode="IMPORT")
    text = json.dumps({"x": {"x": {}}, "anyOf": [{"$ref": "#/x/x"}] * 9}) + " " * 999
    monkeypatch.setattr(budget, "STEPS_PER_BYTE", 0.2)
    assert parse(Schema("JSON", text), None).text
    assert api.register("s", text, "JSON", id=1) == 42201


async def decode_here(api, content):
    class Store:
        async def read(self, function):
            return function(api.state)

    decoded = await decoding.decode_stored(Store(), content)
    return decoded and decoded.text


async def test_a_records_budget_grows_with_its_size(api, small_budget):
    api.register("s", record(nulls=array("null"), text="string"))
    nulls = ID_1 + varint(200) + b"\0"
    with pytest.raises(ValueError, match=r"^Cannot decode with schema 1: it is too complex.*s\.$"):
        await decode_here(api, nulls + b"\0")
    assert len(json.loads(await decode_here(api, nulls + varint(600) + bytes(300)))["nulls"]) == 100
    with pytest.raises(ValueError, match="Cannot decode with schema 2: Schema 2 not found"):
        await decode_here(api, b"\0\0\0\0\2")
    assert await decode_here(api, b"plain") is None


def test_preparing_a_protobuf_decoder_has_a_budget_of_its_own(parses, monkeypatch):
    text = P3 + "message A {} " + costly.repeat("message B@ { option deprecated = true; }", 20)
    first, second = (parse(Schema("PROTOBUF", text + end), None) for end in ("", " "))
    monkeypatch.setattr(budget, "STEPS_BASE", 100)
    with within(Budget()):
        assert not first.decode(b"\0")
    monkeypatch.setattr(budget, "STEPS_PER_BYTE", 0)
    with pytest.raises(TooCostly):
        second.decode(b"\0")


def test_a_decoder_keeps_the_schemas_that_it_has_fetched_up_to_a_size(monkeypatch):
    def request(_, path):
        fetched.append(int(path[-1]))
        return 200, {"schema": '"null"'.ljust(1024)}

    monkeypatch.setattr(decoding, "FETCHED_BYTES_MAX", 3 * 2048)
    decoder, fetched = decoding.Decoder("http://127.0.0.1:1"), []
    decoder.request = request
    for number in (1, 2, 3, 1, 4, 2):
        assert decoder.decode(number.to_bytes(5)).text == "null"
    assert fetched == [1, 2, 3, 4, 2]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (b"\x0e", "wrong wire type 6"),
        (b"\x0c", "wrong wire type 4"),
        (delimited(1, b"\x0a\x02") + b"\x10\1", "longer than its message"),
        (b"\x15\0\0\0", "longer than its message"),
        (b"\x10\x80", "truncated"),
        (b"\x10" + b"\x80" * 10 + b"\0", "too long"),
    ],
)
def test_a_malformed_protobuf_record_is_refused_before_the_library_gets_it(content, expected):
    with pytest.raises(ValueError, match=expected):
        parse(Schema("PROTOBUF", f"{P3} message M {{ M m = 1; }}"), None).decode(b"\0" + content)


def test_the_structure_of_a_version_is_forgotten_with_it(api):
    api("PUT /config", compatibility="NONE")
    assert [api.register("s", record(a=kind)) for kind in ("int", "string")] == [1, 2]
    assert api.state._structures
    api("DELETE /subjects/s")
    api("DELETE /subjects/s?permanent=true")
    assert not api.state._structures

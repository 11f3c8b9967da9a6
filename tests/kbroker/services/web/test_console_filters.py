"""The console's filters, for one record and for a whole batch."""

import json
import re
import sys
import tracemalloc
from base64 import b64decode
from contextlib import suppress
from dataclasses import replace

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st
from trio.testing import assert_checkpoints

from kbroker.client.records.reading import ConsumedRecord, FetchedBatch
from kbroker.services.web.console.condition import OPERATORS, Condition
from kbroker.services.web.console.parts import Part
from kbroker.services.web.console.rows import PREVIEW, table_row
from kbroker.services.web.console.search import Search
from kbroker.services.web.console.selector import SAMPLE_RECORDS, Selector
from kbroker.storage.record.batch import BatchHeader, TimestampType
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec

from .calls import decoded

ID = b"\0\0\0\0\1"
# With characters that change their length or become ASCII when their case is folded.
LETTERS = 'aAsStfiknu0 \n\t\b"\\/,=:{]ëËßẞﬃİΣς語🙂𐐀…\u017f\u212a\u00a0\u202e\ufffd'
TEXTS = st.text(LETTERS, max_size=8) | st.text(max_size=3)
SCALARS = TEXTS | st.sampled_from([None, True, 1, -20, 1.5, 1e30])
DOCUMENTS = st.dictionaries(TEXTS, SCALARS | st.lists(SCALARS, max_size=2), max_size=2)
ORDER = """{"id": 12345678901234567891, "total": "12.50", "zip": "007", "note": null, "paid": true,
"at": "2024-05-31", "a.b": {"c": 1e2}, "key": "k",
"header": {"v": 1}, "sent": "2024-05-31T14:00:00.123456+02:00",
"items": [{"name": "Thé"}, {"name": "mate"}]}"""


async def decode(content, _header):
    """Decode a format whose bytes are those of its JSON, backwards."""
    return decoded(content.removeprefix(ID)[::-1].decode())


def batch_of(*records):
    content = memoryview(build_batch([NewRecord(0, *each) for each in records], codec=Codec.LZ4))
    return FetchedBatch(("t", 0), 0, BatchHeader(content), content)


def after_sample(selector):
    """Return a copy that has compared enough records to skip batches."""
    return replace(selector, _checked=SAMPLE_RECORDS)


async def matches(selector, record):
    """Check a record by itself, and assert that the shortcut for its batch does not lose it."""
    batch = batch_of(record)
    is_match = await selector.select(*batch.split(batch.payload())) is not None
    assert not is_match or await after_sample(selector).candidates(batch)
    return is_match


def part_of(draw, text):
    start = draw(st.integers(0, len(text)))
    return text[start : start + draw(st.integers(1, 90))]


def stored(draw, document):
    """Write JSON as some library might."""
    separators = draw(st.sampled_from([(",", ":"), (", ", ": "), ("\r\n,", " : ")]))
    indent = draw(st.sampled_from([None, 2, "\t"]))
    text = json.dumps(
        document, ensure_ascii=draw(st.booleans()), separators=separators, indent=indent
    )
    for plain, escaped in (("/", r"\/"), ("S", r"\u0053"), ("=", r"\u003D")):
        text = text.replace(plain, escaped) if draw(st.booleans()) else text
    return text.encode()


def placed(draw, content, part):
    """Return a decoder or None, and a record with this key or value, perhaps with a schema."""
    decoder, content, headers = draw(
        st.sampled_from(
            [
                (None, content, []),
                (decode, content, []),
                (decode, ID + content[::-1], []),
                (decode, content[::-1], [(f"__{part}_schema_id", ID)]),
            ]
        )
    )
    return decoder, (content, None, headers) if part == "key" else (None, content, headers)


async def is_found(search, value):
    record = ConsumedRecord("t", 0, 0, 0, TimestampType.CREATE_TIME, None, value, ())
    return await Selector(None, Search(search)).select(record) is not None


@pytest.mark.parametrize(("search", "expected"), [("u00EB", True), ("ZOË", True), ("Zoe", False)])
async def test_other_tasks_run_while_a_large_record_is_searched(search, expected):
    with assert_checkpoints():
        assert await is_found(search, b" " * 20_000 + rb"Zo\u00eb") == expected


async def test_a_backslash_that_starts_no_escape_may_follow_one_that_does():
    assert await is_found("ZOË", rb"Zo\u00eb\d")


async def test_a_long_run_of_escapes_is_searched_in_little_memory():
    value = rb"\n" * 100_000
    tracemalloc.start()
    try:
        assert not await is_found("x", value)
        assert tracemalloc.get_traced_memory()[1] < 20 * len(value)
    finally:
        tracemalloc.stop()


@given(st.data(), DOCUMENTS, TEXTS, st.sampled_from(["key", "value"]))
async def test_no_shortcut_loses_a_match_in_json(data, document, text, part):
    """Any part of a string or of the stored JSON is found, with and without the shortcut."""
    document["x"] = text
    content = stored(data.draw, document)
    decoder, record = placed(data.draw, content, part)
    for whole in (text, text.casefold(), content.decode()):
        assert await matches(Selector(decoder, Search(part_of(data.draw, whole))), record)
    for indent in (None, 1):
        reformatted = json.dumps(document, ensure_ascii=False, indent=indent).swapcase()
        await matches(Selector(decoder, Search(part_of(data.draw, reformatted))), record)


@given(st.data(), st.lists(st.binary(max_size=4) | TEXTS.map(str.encode), max_size=4), TEXTS)
async def test_no_shortcut_loses_a_match_in_other_bytes_or_in_headers(data, pieces, name):
    """Any part of the text or hex of a value or of the headers is found."""
    value, headers = b"".join(pieces), [(name, each) for each in pieces]
    for show in (lambda each: each.hex(" "), lambda each: each.decode(errors="replace")):
        listed = ", ".join(f"{name}={show(each)}" for each in pieces)
        for text, record in ((show(value), (None, value)), (listed, (None, None, headers))):
            search = Search(part_of(data.draw, text))
            assert await matches(Selector(None, search, shows_hex=True), record)


@given(st.data(), SCALARS, st.sampled_from(["key", "value"]))
async def test_no_shortcut_loses_a_match_of_a_field(data, value, part):
    """A field equals its own value, and the shortcut agrees with every other comparison."""
    decoder, record = placed(data.draw, stored(data.draw, {"x": value}), part)
    same = Condition(f"{part}.x", "equals", json.dumps(value))
    assert await matches(Selector(decoder, conditions=[same]), record)
    operand = json.dumps(part_of(data.draw, str(value).swapcase()))
    for operator in OPERATORS:
        await matches(
            Selector(decoder, conditions=[Condition(f"{part}.x", operator, operand)]), record
        )


def test_the_shortcut_knows_every_character_that_has_a_case():
    for each in map(chr, range(sys.maxunicode + 1)):
        if each.casefold() != each:
            assert Search(f"<{each.casefold()}>").may_be_in(f"<{each}>".encode())


@pytest.mark.parametrize("text", ['"id": 2', "zoé", "語", "00 ff", "h=w"])
async def test_a_batch_that_cannot_match_is_not_split(monkeypatch, text):
    batch = batch_of((b"2", rb'{"id":1,"name":"Zo\u00eb\n"}', [("h", b"v")]))
    monkeypatch.delattr(FetchedBatch, "split")
    for decoder in (None, decode):
        assert await Selector(decoder, Search(text)).candidates(batch) == []


@pytest.mark.parametrize(
    "condition",
    [
        ("name", "equals", "Zoé"),
        ("customer.name", "contains", "tea"),
        ("id", "equals", "4711"),
        ("key", "equals", "123e4567-e89b-12d3-a456-426614174000"),
        ("key", "contains", "123e4567-e89b"),
        ("header:trace", "equals", "0af7651916cd43dd8448eb211c80319c"),
    ],
)
async def test_a_batch_without_a_conditions_operand_is_skipped_after_a_sample(condition):
    batch = batch_of((b"2", b'{"id":1,"name":"Zoe","at":"2024-05-31T12:00:00Z"}', [("h", b"v")]))
    selector = Selector(None, conditions=[Condition(*condition)])
    for _ in range(SAMPLE_RECORDS):
        assert not selector.has_skipped
        await selector.select(*await selector.candidates(batch))
    assert (await selector.candidates(batch), selector.has_skipped) == ([], True)


@pytest.mark.parametrize(
    ("stored_value", "operand"),
    [
        *((each, "1200") for each in ("1.2e3", "12E2", "1200.00", r'"\u0031200"', "0.012e5")),
        ("-0.0", "0"),
        ('"1969-12-31T23:00:01.2-01:00"', "1200"),
        ('"2024-05-31 12:00"', "1717156800000"),
        ('"2024-05-31T12:00:00.000000001"', "1717156800000000001"),
        ('"1980-01-01T00:00:00+00:00"', "315532800000000000"),
    ],
)
async def test_no_shortcut_loses_another_spelling_of_a_number(stored_value, operand):
    assert (
        await check((None, f'{{"n": {stored_value}}}'.encode()), ("n", "equals", operand)) is True
    )


@pytest.mark.parametrize("record", [(ID + b"aet", None), (None, ID + b"aet")])
async def test_a_record_with_a_schema_is_searched_among_others_without_one(record):
    batch = batch_of((b"", b""), (bytes(8), bytes(8)), record, (b"k", b"v"), (None, None))
    assert [each.offset for each in await Selector(decode, Search("tea")).candidates(batch)] == [2]


@pytest.mark.parametrize(("search", "value"), [("a b", b"ab"), ("ab", b"a b"), ("42", b"B")])
async def test_a_search_does_not_find_what_is_neither_stored_nor_shown(search, value):
    assert not await is_found(search, value)


@pytest.mark.parametrize(
    ("field", "operator", "matching", "other"),
    [
        ("id", "equals", "12345678901234567891", "12345678901234567890"),
        ("total", "equals", "1.25e1", '"12.5"'),
        ("total", "is greater than", "9", "12.5"),
        ("total", "is less than", "100", "-1"),
        ("zip", "equals", "007", "7"),
        ("id", "does not equal", '"12345678901234567891"', "12345678901234567891"),
        ("paid", "equals", "true", '"true"'),
        ("note", "equals", "null", '"null"'),
        ("a.b", "equals", '{"c":1e2}', '{"c":"1e2"}'),
        ("sent", "equals", '"2024-05-31T14:00:00.123456+02:00"', '"2024-05-31T12:00:00.123456Z"'),
        ("at", "is greater than", "2024-05", "2024-06"),
        ("note", "equals", "null", ""),
        ("paid", "does not equal", "false", "true"),
        ("a.b.c", "equals", "100", "1"),
        ("items.name", "equals", "Thé", "thé"),
        ("items.name", "does not equal", "tea", "mate"),
        ("items[0].name", "contains", "HÉ", "mate"),
        ("value.key", "equals", "k", "user"),
        ("key", "equals", "user", "k"),
        ("key", "does not equal", "us…", "user"),
        ("items.name", "equals", r"Th\u00e9", r"Th\u00e8"),
        ("header.v", "equals", "1", "2"),
        ("value", "contains", "MATE", "tea"),
        ("items", "contains", '"name": "mate"', '"name": "tea"'),
        ("a.b", "equals", '{"c":100}', '{"c":100,"d":1}'),
        ("a.b", "does not equal", '{"c":1}', '{"c":100}'),
        ("sent", "equals", "2024-05-31T12:00:00.123456Z", "2024-05-31T14:00:00.123456Z"),
        ("sent", "equals", "1717156800123", "1717156800124"),
        ("sent", "equals", "1717156800123456", "1717156800123457"),
        ("sent", "is less than", "2024-05-31 14:01", "2024-05-31 13:59"),
    ],
)
async def test_a_field_is_compared_as_a_number_or_as_text(field, operator, matching, other):
    for operand in (matching, other):
        selector = Selector(None, conditions=[Condition(field, operator, operand)])
        assert await matches(selector, (b"user", ORDER.encode())) == (operand == matching)


async def check(record, *conditions, decoder=None):
    """Return whether a record matches, or the reason why it was not compared."""
    selector = Selector(decoder, conditions=[Condition(*each) for each in conditions])
    is_match = await matches(selector, record)
    return next(iter(selector.count_uncompared([])), is_match)


@pytest.mark.parametrize(
    ("schema_type", "number", "expected"),
    [
        pytest.param("AVRO", "19.989999771118164", True, id="float"),
        pytest.param("AVRO", "19.9899999", False, id="double that rounds to the float"),
        pytest.param("AVRO", "1.5e+300", False, id="double above any float"),
        pytest.param("AVRO", "-1.5e+300", False, id="double below any float"),
        pytest.param("JSON", "19.989999771118164", False, id="not Avro"),
    ],
)
async def test_only_an_avro_float_is_found_by_its_shortest_spelling(schema_type, number, expected):
    async def decoder(_content, _header):
        return decoded(f'{{"price": {number}}}', schema_type)

    assert await check((None, ID), ("price", "equals", "19.99"), decoder=decoder) is expected
    assert await matches(Selector(decoder, Search("19.99")), (None, ID)) is expected


def cell(field):
    """Return the text that format.js and the browser make of a field in the table."""
    if field is None:
        return "null"
    content, end = b64decode(field["base64"]), "…" * field["is_truncated"]
    if "number" in field:
        return f"{field['number']} ({content.hex(' ')})"
    if field["format"] == "binary":
        return content.hex(" ") + end
    text = field.get("decoded", content.decode("utf-8-sig", errors="ignore"))
    if text.lstrip().startswith(("{", "[", '"')):
        with suppress(ValueError):
            return json.dumps(json.loads(text), ensure_ascii=False)
    return re.sub("[ \t\n\r\f]+", " ", text).strip(" ") + end


@given(st.data(), DOCUMENTS | SCALARS, st.sampled_from(["key", "value", "header:a.b"]))
async def test_each_value_in_the_table_is_found_by_a_condition_on_it(data, document, name):
    """A key, value or header equals and contains its cell's text, and so does each field."""
    as_json = stored(data.draw, document)
    others = st.none() | st.binary(max_size=9) | TEXTS.map(str.encode)
    numbers = st.integers(-(2**63), 2**63 - 1).map(lambda n: n.to_bytes(8, signed=True))
    content = data.draw(
        st.sampled_from([as_json, data.draw(others | numbers), b"x" + as_json * 99])
    )
    decoder, record = None, (content, content, [("a.b", content)])
    has_fields = content == as_json and name in ("key", "value")
    if has_fields:
        decoder, record = placed(data.draw, content, name)
    batch = batch_of(record)
    row = table_row(PREVIEW, await Selector(decoder).select(*batch.split(batch.payload())))
    shown = {name: cell(row[name] if name in row else row["headers"][0][1])}
    if has_fields and isinstance(document, dict):
        shown |= {
            f"{name}.{k}": json.dumps(v, ensure_ascii=False)
            for k, v in document.items()
            if k == k.rstrip()
        }
    for field, text in shown.items():
        for operator in ("equals", "contains", "does not equal"):
            result = await check(record, (field, operator, text), decoder=decoder)
            assert result is (operator != "does not equal"), (field, operator, text)


@given(st.integers(-(2**31), 2**24 - 1), st.sampled_from([4, 8]))
async def test_a_binary_number_is_found_by_its_digits(number, size):
    """Text and conditions find a Java int or long, unless its bytes are text."""
    content = number.to_bytes(size, signed=True)
    assume(Part(content).is_binary)
    for text in (str(number), f"{number} ({content.hex(' ')})"):
        assert await matches(Selector(None, Search(text)), (content, None))
        assert await matches(Selector(None, Search(f"n={text}")), (None, None, [("n", content)]))
    assert await check((content, None), ("key", "contains", str(number)[1:] or "0")) is True
    conditions = ("key", "equals", str(number)), ("header:n", "is less than", str(number + 1))
    assert await check((content, None, [("n", b"x"), ("n", content)]), *conditions) is True


@pytest.mark.parametrize("operator", OPERATORS)
async def test_a_record_without_the_field_is_counted_with_the_reason(operator):
    for value, field, reason in (
        (None, "id", "the value is not a JSON object or array"),
        (b"[" * 100_000, "id", "the value is not a JSON object or array"),
        (b'{"i": 1, "idx": 1}', "id", "there is no field id"),
        (ID, "id", "the value is binary"),
        (b"", "header:h", "there is no header named 'h'"),
    ):
        assert await check((b"k", value), (field, operator, "tea")) == reason
        assert await check((b"k", value), (field, operator, "tea"), ("key", "equals", "x")) is False


@pytest.mark.parametrize(
    "condition",
    [
        ("items.name", "is greater than", "5"),
        ("note", "is less than", "5"),
        ("id", "is less than", "9,5"),
        ("id", "is less than", '"9"'),
        ("id", "equals", "2024-05-31T12:00:00Z"),
        ("sent", "equals", "1717156800"),
        ("a.b", "does not equal", "{c: 100}"),
    ],
)
async def test_values_of_different_types_are_counted_as_not_compared(condition):
    assert "differ in type or unit" in await check((None, ORDER.encode()), condition)


async def test_a_record_that_cannot_be_decoded_is_counted_as_not_compared():
    for selector in (
        Selector(decode, Search("tea")),
        Selector(decode, conditions=[Condition("value", "contains", "tea")]),
    ):
        assert not await matches(selector, (None, ID + b"\xff" * 3))  # as long as a long
        [reason] = selector.count_uncompared([])
        assert "cannot be decoded" in reason


async def test_a_quoted_key_finds_plain_text_and_a_decoded_string_but_no_decoded_number():
    for key, expected in ((b"77", True), (ID + b'"77"', True), (ID + b"77", False)):
        assert await check((key, None), ("key", "equals", '"77"'), decoder=decode) is expected


async def test_a_field_is_found_after_a_byte_order_mark():
    assert await check((None, '\ufeff{"id": 1}'.encode()), ("id", "equals", "1")) is True


async def test_a_tombstones_value_equals_null():
    assert await check((b"k", None), ("value", "equals", "null")) is True
    is_no_tombstone = ("value", "does not equal", "null")
    assert await check((b"k", ID + b"\xff"), is_no_tombstone, decoder=decode) is True

"""The console's filters, for one record and for a whole batch."""

import json
import sys
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st
from trio.testing import assert_checkpoints

from kbroker.client.records.reading import ConsumedRecord, FetchedBatch
from kbroker.services.web.console.condition import OPERATORS, Condition
from kbroker.services.web.console.search import Search
from kbroker.services.web.console.selector import Selector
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
"at": "2024-05-31", "a.b": {"c": 1e2}, "key": "k", "items": [{"name": "Thé"}, {"name": "mate"}]}"""


async def decode(content, _header):
    """Decode a format whose bytes are those of its JSON, backwards."""
    return decoded(content.removeprefix(ID)[::-1].decode())


def batch_of(*records):
    content = memoryview(build_batch([NewRecord(0, *each) for each in records], codec=Codec.LZ4))
    return FetchedBatch(("t", 0), 0, BatchHeader(content), content)


async def matches(selector, record):
    """Check a record by itself, and assert that the shortcut for its batch does not lose it."""
    batch = batch_of(record)
    is_match = await selector.select(*batch.split(batch.payload())) is not None
    assert not is_match or await selector.candidates(batch)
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
    assert await matches(Selector(decoder, condition=same), record)
    operand = json.dumps(part_of(data.draw, str(value).swapcase()))
    for operator in OPERATORS:
        await matches(
            Selector(decoder, condition=Condition(f"{part}.x", operator, operand)), record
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
        ("at", "is greater than", "2024-05", "2024-06"),
        ("note", "equals", "null", ""),
        ("paid", "does not equal", "false", "true"),
        ("a.b.c", "equals", "100", "1"),
        ("items.name", "equals", "Thé", "thé"),
        ("items.name", "does not equal", "tea", "mate"),
        ("items[0].name", "contains", "HÉ", "mate"),
        ("value.key", "equals", "k", "user"),
        ("key", "equals", "user", "k"),
    ],
)
async def test_a_field_is_compared_as_a_number_or_as_text(field, operator, matching, other):
    for operand in (matching, other):
        selector = Selector(None, condition=Condition(field, operator, operand))
        assert await matches(selector, (b"user", ORDER.encode())) == (operand == matching)


@pytest.mark.parametrize("operator", OPERATORS)
def test_a_record_without_the_field_fails_every_comparison(operator):
    for text in (None, "id", '{"i": 1, "idx": 1}', "[" * 100_000):
        assert not Condition("id", operator, "1").holds(text)


def test_a_field_is_found_after_a_byte_order_mark():
    assert Condition("id", "equals", "1").holds('\ufeff{"id": 1}')


async def test_a_tombstones_value_equals_null():
    assert await matches(
        Selector(None, condition=Condition("value", "equals", "null")), (b"k", None)
    )

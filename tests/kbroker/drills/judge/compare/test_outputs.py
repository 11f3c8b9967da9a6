import pytest

from kbroker.drills.faults.definitions.inputs import UNREADABLE_BYTES
from kbroker.drills.judge.compare.outputs import (
    Identifier,
    Output,
    fields_of,
    is_too_high,
    parse_lines,
)
from tests.kbroker.drills.samples import lines, record


@pytest.mark.parametrize(
    "printed",
    [
        "a,é\nb,2\n".encode(),
        "a,é\nb,2".encode(),
        "a,é\r\nb,2\r\n".encode(),
        "a,é\rb,2\r".encode(),
        "\n  a,é \t\n\n \nb,2\n\n".encode(),
        "a,é\r\nb,2\r\n".encode("utf-8-sig"),
        "a,é\n".encode("utf-8-sig") + "b,2\n".encode("utf-8-sig"),
        "a,é\r\nb,2\r\n".encode("utf-16"),
        "\ufeffa,é\nb,2\n".encode("utf-16-be"),
        "-----+----\n a,é\n b,2\n(2 rows)\n\n".encode(),
    ],
)
def test_lines_are_the_same_however_they_were_saved(printed):
    assert parse_lines(printed) == lines("a,é", "b,2")


def test_lines_that_are_not_utf_8_stay_distinct():
    assert parse_lines("é\nè\n".encode("cp1252")) == lines("\\xe9", "\\xe8")


@pytest.mark.parametrize("start", [UNREADABLE_BYTES, b"\xfe\xff", b"\xef\xbb\xbf"])
def test_a_line_that_only_begins_like_a_byte_order_mark_does_not_hide_later_ones(start):
    assert parse_lines(start + b"x\na,1\nb,2\n")[1:] == lines("a,1", "b,2")


def test_a_line_separator_of_unicode_does_not_split_a_line():
    assert parse_lines("a\u2028b\n-1\n".encode()) == lines("a\u2028b", "-1")


@pytest.mark.parametrize(
    ("value", "fields"),
    [
        ({"id": 1, "to": {"name": "é"}}, {"value.id": "1", "value.to.name": '"é"'}),
        ({"items": [1, 2], "more": {}}, {"value.items": "[1, 2]", "value.more": "{}"}),
        ("a|b,c", {"value.1": "a", "value.2": "b,c"}),
        ("a b\tc|d", {"value.1": "a b", "value.2": "c|d"}),
        ("a, b", {"value.1": "a", "value.2": "b"}),
        ("a;b", {"value.1": "a", "value.2": "b"}),
        ("a  b", {"value.1": "a", "value.2": "b"}),
        ("{a,b", {"value.1": "{a", "value.2": "b"}),
        ("plain", {"value": "plain"}),
        ("", {"value": ""}),
        (None, {}),
    ],
)
def test_a_value_is_split_into_fields_by_its_json_members_or_its_columns(value, fields):
    assert fields_of(record(value)) == {"key": "k", **fields}


def test_avro_values_that_differ_only_in_what_looks_like_white_space_are_distinct():
    values = [b"\0\0\0\0\1%c\6bob" % (2 * number) for number in range(64)]
    assert len({Identifier()(Output("t", None, each)) for each in values}) == 64


def test_json_behind_a_schema_id_is_split_into_fields():
    assert fields_of(Output("t", None, b'\0\0\0\0\xc8{"id": 1}')) == {"value.id": "1"}


def test_a_binary_value_is_one_field():
    assert fields_of(Output("t", None, b"\xff,\xfe")) == {"value": "\\xff,\\xfe"}


@pytest.mark.parametrize(
    ("names", "one", "other", "is_same"),
    [
        ([], record('{"a": 1, "b": 2}'), record('{"b":2,"a":1}'), True),
        ([], record("x", partition=1), record("x", partition=2), True),
        ([], record("x", key="a"), record("x", key="b"), False),
        ([], record("x", topic="a"), record("x", topic="b"), False),
        ([], record(""), record(None), False),
        ([], record({"a": 1}), record({"a": "1"}), False),
        ([], *lines("1 | a", "1   | a"), True),
        (["id"], record({"id": 1, "at": 1}, "a"), record({"id": 1, "at": 2}, "b"), True),
        (["id"], record({"id": 1}), record({"id": 2}), False),
        (["id"], record({"id": 1, "idle": 1}), record({"id": 1, "idle": 2}), True),
        (["value.id"], record({"id": 1, "at": 1}), record({"id": 1, "at": 2}), True),
        (["id", "at"], record({"id": 1, "at": 1}), record({"id": 1, "at": 2}), False),
        (["to"], record({"to": {"a": 1}, "at": 1}), record({"to": {"a": 1}, "at": 2}), True),
        (["to"], record({"to": {"a": 1}}), record({"to": {"a": 2}}), False),
        (["key"], record({"key": 1}), record({"key": 2}), True),
        (["value"], record({"a": 1}, "a"), record({"a": 1}, "b"), True),
        (["2"], *lines("1|a", "2|a"), True),
        (["id"], record("without it"), record("also without"), False),
    ],
)
def test_results_are_the_same_if_their_identifying_fields_are(names, one, other, is_same):
    identify = Identifier(names)
    assert (identify(one) == identify(other)) is is_same


def test_a_result_is_shown_on_one_short_line():
    assert str(record("v")) == "out: k = v"
    assert str(record(None, key=None)) == "out: null"
    assert str(*lines("a\x1b[0m")) == "a\\x1b[0m"
    assert len(str(record("x" * 10_000))) < 300


@pytest.mark.parametrize(
    ("key", "text"),
    [
        ("zoë".encode(), "zoë"),
        ((42).to_bytes(8, "big"), "42 (0x000000000000002a)"),
        (b"\x00\x00\x00\x00\x07\x06ada", "0x000000000706616461 (ada)"),
        (b"\xff" * 30, f"0x{'ff' * 24}..."),
    ],
)
def test_a_binary_key_is_shown_as_a_number_or_in_hexadecimal_with_its_text(key, text):
    assert str(Output("out", key, b"v")) == f"out: {text} = v"


@pytest.mark.parametrize(
    ("wrong", "right", "expected"),
    [
        (b"bob|12", b"bob|10", True),
        (b'{"total": 10.5}', b'{"total": 9}', True),
        ((12).to_bytes(8, "big"), (10).to_bytes(8, "big"), True),
        (b"bob|9", b"bob|10", False),
        (b"ada|12", b"bob|10", False),
        (b"bob|1766840000", b"bob|1766830000", False),
    ],
)
def test_a_result_is_too_high_if_only_its_amounts_differ_and_are_higher(wrong, right, expected):
    assert is_too_high([Output("out", None, wrong)], [Output("out", None, right)]) is expected

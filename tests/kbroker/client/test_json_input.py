"""Records as lines of JSON, as arrays and as indented objects."""

import json
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.client.record_json.input import JsonInput
from kbroker.common.inputs import UserError

TEXTS = st.text('{}[]",\\ \né')
VALUES = st.recursive(
    st.none() | st.integers() | TEXTS, lambda each: st.lists(each) | st.dictionaries(TEXTS, each)
)


def read(text):
    return list(JsonInput("Line").read_all(text.split("\n")))


@pytest.mark.slow
@given(
    st.lists(st.dictionaries(TEXTS, VALUES, max_size=3), max_size=4),
    st.sampled_from([None, 0, 2, "\t"]),
    st.sampled_from([None, "", " ", "\n", "\r\n\r\n"]),
)
def test_every_layout_gives_the_same_objects(objects, indent, between):
    if between is None:
        text = json.dumps(objects, indent=indent)
    else:
        text = between.join(json.dumps(each, indent=indent) for each in objects)
    assert [fields for _, fields in read(text)] == objects


def test_an_object_is_named_by_where_it_begins():
    places = [where for where, _ in read('\n[{"a": 1}, {\n"b": 2\n}, {}\n]\n  {}\n[]')]
    assert places == ["Line 2", "Line 2, column 12", "Line 4, column 4", "Line 6"]


def test_an_object_is_returned_with_its_last_line():
    reader = JsonInput("Line")
    lines = ["[", "{", '"a": {', '"b": "}"', "}", "}", ",{", "}", "]"]
    assert [len(list(reader.read([each]))) for each in lines] == [0, 0, 0, 0, 0, 1, 0, 1, 0]


@pytest.mark.parametrize("name", ["key", "value", "records"])
@pytest.mark.parametrize("space", [" ", "\n"])
def test_numbers_in_a_key_or_value_keep_their_digits(name, space):
    assert read(f'{{"{name}":{space}[0.1]}}') == [("Line 1", {name: [Decimal("0.1")]})]
    with pytest.raises(UserError, match="Line 1 has a number with too large an exponent"):
        read(f'{{"{name}":{space}[1e{10**20}]}}')


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("{}\nx", "Line 2 is not JSON: Expecting value at column 1."),
        ('{"a": "b\n"}', "Line 1 is not JSON: Unterminated string starting at column 7."),
        ("{},\n{}", "Line 1 is not JSON: Expecting value at column 3."),
        ("[{}\n {}]", "Line 2 is not JSON: Expecting ',' or ']' at column 2."),
        ("[{},\n]", "Line 2 is not JSON: Expecting value at column 1."),
        ("[,{}]", "Line 1 is not JSON: Expecting value at column 2."),
        ("{}]", "Line 1 is not JSON: Expecting value at column 3."),
        ("\n[\n{}", "Line 2 begins an array that does not end."),
        ('\n{\n"a": 1', "Line 2 begins a value that does not end."),
        (
            '\n [{\n"a": 1,\n"b": 2\n  "c": 3}]',
            "Line 2 begins a value that is not JSON: Expecting ',' delimiter at line 5, column 3.",
        ),
        ('{"a":\n' + "[" * 200_000 + "]" * 200_000 + "}", "Line 1 is nested too deeply."),
        ('{"a": ' + "1" * 5000 + "}", "Line 1 has a number with too many digits."),
    ],
    ids=lambda text: text[:20],
)
def test_an_error_names_the_line(text, sentence):
    with pytest.raises(UserError) as caught:
        read(text)
    assert str(caught.value) == sentence


def test_a_truncated_line_in_a_stream_is_reported_with_the_next_line():
    reader = JsonInput("Line")
    assert list(reader.read(['{"value": "v"'])) == []
    with pytest.raises(UserError, match=r"Line 1 begins a value .* at line 2, column 1"):
        list(reader.read(['{"value": "v"}']))


def test_the_limit_applies_to_each_object_and_not_to_the_array(monkeypatch):
    monkeypatch.setattr("kbroker.client.record_json.input.VALUE_CHARACTERS_MAX", 30)
    assert len(read(json.dumps([{"a": 1}] * 100, indent=1))) == 100
    with pytest.raises(UserError, match="Line 1 begins a value of more than 30 characters"):
        read("{" + "\n" * 31)

"""The corners of Java's .properties format. tests/kbroker/config has the ordinary cases."""

import itertools

import pytest

from kbroker.storage.checkpoint.java_properties import MalformedEscape, parse


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("\f\t a\fb", {"a": "b"}),
        ("\va=\xa0b", {"\va": "\xa0b"}),
        ("a==b", {"a": "=b"}),
        ("a :=b", {"a": "=b"}),
        ("a b=c", {"a": "b=c"}),
        ("a=\\ b", {"a": " b"}),
        ("a\\\\=b", {"a\\": "b"}),
        ("\\#a=b#c", {"#a": "b#c"}),
        ("  # comment\\\na=1", {"a": "1"}),
        ("a=1\\\n\nb=2", {"a": "1", "b": "2"}),
        ("a=1\\\r\n2", {"a": "12"}),
        ("a=1\\\\\\\n2", {"a": "1\\2"}),
        ("a\\\n  b=1", {"ab": "1"}),
        ("\\\n# comment\n\\\n\n", {}),
        ("a=\\t\\n\\r\\f\\b", {"a": "\t\n\r\fb"}),
        ("\\u0041=\\u00C9\\u00e9f", {"A": "Ééf"}),
        ("a=\\u00\\\n  41", {"a": "A"}),
        ("a=\\\\u12", {"a": "\\u12"}),
        ("a=\\ud83d\\ude00", {"a": "😀"}),
        ("a=1\x852\u20283", {"a": "1\x852\u20283"}),
    ],
)
def test_unusual_lines_are_parsed(text, expected):
    assert parse(text) == expected


@pytest.mark.parametrize("digits", ["", "123", "+123", "1_23", " 123", "12g4"])
def test_an_escape_without_four_hexadecimal_digits_is_refused_and_not_quoted(digits):
    with pytest.raises(MalformedEscape, match="Malformed") as refused:
        parse(f"password=\\u{digits}")
    assert "12" not in str(refused.value)


@pytest.mark.parametrize("value", ["\\ud83dx", "\\ude00", "\\t\udcfc"])
def test_half_of_a_character_is_refused_and_not_replaced(value):
    with pytest.raises(MalformedEscape, match="half of a"):
        parse(f"password={value}")


def test_backslashes_before_the_end_of_a_line_or_of_the_text_leave_only_their_pairs():
    for first, second, end in itertools.product((1, 3), range(4), ("", "\n")):
        text = "a=" + "\\" * first + "\n" + "\\" * second + end
        assert parse(text) == {"a": "\\" * (first // 2 + second // 2)}

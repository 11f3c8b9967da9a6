"""`for_each_row` checks every row of a table, and says which one failed."""

import pytest

from .kit.tables import for_each_row


def test_every_row_is_checked_with_the_tests_fixtures():
    seen = []

    @for_each_row(("a", "b"), [(1, 2), (3, 4)])
    def check(a, fixture, b):
        seen.append((a, b, fixture))

    check(fixture="f")
    assert seen == [(1, 2, "f"), (3, 4, "f")]


def test_a_failure_has_the_values_of_its_row():
    @for_each_row("text", ["x", "7"])
    def check(text):
        with pytest.raises(ValueError, match="invalid literal"):
            int(text)

    with pytest.raises(pytest.fail.Exception) as caught:
        check()
    assert caught.value.__notes__ == ["text = '7'"]

"""The difference between two versions of a schema."""

import random
from difflib import unified_diff

from kbroker.services.web.console import difference
from kbroker.services.web.console.difference import unified_difference


def test_a_small_difference_is_that_of_the_library():
    chance = random.Random(1)
    for _ in range(200):
        old, new = (chance.choices("aaaaaabc", k=chance.randrange(25)) for _ in range(2))
        assert unified_difference(old, new) == list(unified_diff(old, new, lineterm=""))[2:]


def test_past_the_bound_the_rest_is_shown_as_replaced(monkeypatch):
    monkeypatch.setattr(difference, "PAIRS_MAX", 1000)
    old = [str(n) for n in range(100)]
    new = [line for each in old for line in (each, "x")]
    _, *lines = unified_difference(old, new)
    assert [each[1:] for each in lines if each[0] in " -"] == old
    assert [each[1:] for each in lines if each[0] in " +"] == new
    assert {" 0", "-99"} <= set(lines)

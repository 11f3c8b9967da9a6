"""Patterns from requests cannot freeze the broker."""

import re
from itertools import product

import pytest

from kbroker.common.patterns import Pattern, PatternError
from kbroker.config.client_metrics import ClientMetricsConfig, match_patterns


def test_a_client_metrics_pattern_does_not_backtrack():
    """With Python's `re`, the first match would never end."""
    config = ClientMetricsConfig({"match": "client_id=([a-z]+-?)+x"})
    pattern = match_patterns(config)["client_id"]
    assert not pattern.matches("a" * 30_000)
    assert pattern.matches("a" * 30_000 + "x")


def test_an_invalid_regular_expression_raises_with_a_readable_reason():
    with pytest.raises(PatternError, match=r"^missing \): \(é$") as raised:
        Pattern("(é")
    assert raised.value.reason == "missing closing )"


@pytest.mark.parametrize(
    "expression",
    [
        "(?!a).*",
        "^(?!ab|b$)(?!.*-)(a|b)+$",
        "(?![)(|]|(a)b).+",
        r".*(?<!-a)\Z",
        "(?!b).*(?<!^a)(?<!b|-)$",
        "(?i)(?!A).*(?<!B)",
    ],
)
def test_negative_lookaround_at_either_end_matches_as_in_release_0_1(expression):
    pattern = match_patterns(ClientMetricsConfig({"match": f"client_id={expression}"}))["client_id"]
    for text in map("".join, product(("", "a", "b", "-", ")"), repeat=3)):
        assert pattern.matches(text) == bool(re.fullmatch(expression, text)), text

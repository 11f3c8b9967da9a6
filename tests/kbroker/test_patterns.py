"""Patterns from requests cannot freeze the broker."""

import pytest

from kbroker.config.client_metrics import ClientMetricsConfig, match_patterns
from kbroker.patterns import Pattern, PatternError


def test_a_client_metrics_pattern_does_not_backtrack():
    """With Python's `re`, the first match would never end."""
    config = ClientMetricsConfig({"match": "client_id=([a-z]+-?)+x"})
    pattern = match_patterns(config)["client_id"]
    assert not pattern.matches("a" * 30_000)
    assert pattern.matches("a" * 30_000 + "x")


def test_an_invalid_expression_is_explained_as_text():
    with pytest.raises(PatternError, match=r"^missing \): \(é$") as raised:
        Pattern("(é")
    assert raised.value.reason == "missing closing )"

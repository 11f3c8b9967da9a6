"""The controller's decision table maps each API to the matching function."""

import re
from annotationlib import Format, get_annotations
from inspect import isgeneratorfunction
from typing import TYPE_CHECKING

import pytest

from kbroker.controller.decisions import DECISIONS, Decision, Reconfiguration
from kbroker.wire.api_keys import API_TABLE

if TYPE_CHECKING:
    from collections.abc import Callable


def hints(function: Callable[..., object]) -> list[str]:
    """Return a function's parameter and return annotations, without module names."""
    texts = get_annotations(function, format=Format.STRING).values()
    return [re.sub(r"\w+\.", "", hint) for hint in texts]


@pytest.mark.parametrize("key", DECISIONS, ids=lambda key: key.name)
def test_each_api_in_the_decision_table_has_a_function_with_matching_name_and_types(
    key: int,
) -> None:
    row = DECISIONS[key]
    api = API_TABLE[key]
    request, response = api.request.__name__, api.response.__name__
    if isinstance(row, Decision):
        assert row.decide.__name__ == f"decide_{api.module}"
        result = f"Result[{response}]"
        if isgeneratorfunction(row.decide):
            result = f"Steps[{result}]"
        assert hints(row.decide) == ["DecisionContext", request, result]
        assert row.refusal in (None, api.response)
    elif isinstance(row, Reconfiguration):
        assert row.decide.__name__ == f"decide_{api.module}"
        assert hints(row.decide)[:2] == ["QuorumContext", request]
        assert hints(row.decide)[2] in ("VoterChange", "Inquiry")
    else:
        assert row.answer.__name__ == f"answer_{api.module}"
        assert hints(row.answer)[:2] == ["QuorumContext", request]
        assert hints(row.answer)[2] == response

"""Check that every API version got a valid, an invalid and a boundary request.

A step is valid if its response has no error. It is invalid if the response has one, or if its bytes
were no request and the connection was closed. A boundary has one field at a limit of its type: the
steps of `scenarios/boundaries.py`, and any whose name begins with "boundary". For a version without
fields, trailing bytes count as a boundary.
"""

from typing import TYPE_CHECKING

from kbroker.compat.compare import CLOSED
from kbroker.compat.tree import fields_in
from kbroker.wire.api_keys import API_TABLE

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kbroker.compat.differential.peer import Entry
    from kbroker.compat.differential.scenario_runner import Observations
    from kbroker.compat.tree import Tree

BY_NAME = {api.name: api for api in API_TABLE.values()}
VALID, INVALID, BOUNDARY = KINDS = ("valid", "invalid", "boundary")
# Requests that no scenario sends, and why.
LEFT_OUT = {
    ("StreamsGroupTopologyDescriptionUpdate", 0, VALID): "needs a Java plugin",
    ("UnregisterBroker", 0, VALID): "the broker would be gone for all that follows",
    **{("DescribeAcls", v, VALID): "needs an authorizer: see test_secured.py" for v in range(4)},
    ("AddRaftVoter", 0, VALID): "needs another controller",
    ("AddRaftVoter", 1, VALID): "needs another controller",
    ("RemoveRaftVoter", 0, VALID): "needs another controller",
    ("UnregisterController", 0, VALID): "needs another controller",
}
LEFT_OUT |= {
    (name, version, VALID): "needs a SASL listener: see tests/interop/authentication"
    for name, api in BY_NAME.items()
    if name.startswith("Sasl") or name.endswith("DelegationToken")
    for version in range(api.max_version + 1)
}


def lacks(
    observed: Mapping[str, Observations], wanted: Iterable[tuple[int, int]]
) -> list[tuple[str, int, str]]:
    """Return (API, version, kind) for each kind of request that a wanted version did not get."""
    asked = {
        (entry.api, entry.version, kind)
        for scenario, one in observed.items()
        for entry in one.transcript
        for kind in kinds(scenario, entry)
    }
    rows = [(API_TABLE[key].name, version) for key, version in wanted]
    every = [(*row, kind) for row in rows for kind in KINDS]
    return [one for one in every if one not in asked and one not in LEFT_OUT]


def kinds(scenario: str, entry: Entry) -> Iterator[str]:
    api = BY_NAME.get(entry.api)
    if api is None:
        return
    if isinstance(entry.answer, dict):
        yield VALID if _is_good(entry.answer) else INVALID
    elif entry.answer == CLOSED:
        yield INVALID
    fields = fields_in(api.request, entry.version)
    at_a_limit = scenario.startswith("boundaries.") and "=" in entry.step
    behind = scenario.startswith("frames.") and not fields and " and " in entry.step
    if at_a_limit or behind or entry.step.startswith(BOUNDARY):
        yield BOUNDARY


def _is_good(value: Tree) -> bool:
    """Return whether a response has no error code anywhere."""
    if isinstance(value, dict):
        return all(
            one == "NONE" if str(name).endswith("error_code") else _is_good(one)
            for name, one in value.items()
        )
    return all(_is_good(one) for one in value) if isinstance(value, list) else True

"""Renders the named drills and the troubles for docs/troubles.md, from their definitions."""

from __future__ import annotations

import re

from kbroker.drills.catalogue import NAMED
from kbroker.drills.suite.plans import DRILLS
from kbroker.drills.troubles.definitions import TROUBLES
from kbroker.drills.troubles.essentials import ESSENTIALS
from kbroker.drills.troubles.moments import ANY_LINK, ANYWHERE, Site
from kbroker.drills.troubles.trouble import Concerns, Exemption, Target, Trouble

_OF_RECORDS = {Exemption.LOSS: "loss", Exemption.REPLAYS: "duplicates"}
_CONCERNED = {
    Concerns.DOUBLED: "that batch",
    Concerns.CALL: "that call's records",
    Concerns.GIVEN: "the records so far",
    Concerns.ALL: "any record",
    Concerns.UNREAD: "any record, except the loss of one that the service fetched and committed",
}
_HEADS = {
    Target.CALL: "the call",
    Target.SYSTEM: "the process or cluster",
    Target.INPUT: "the input or start",
    Target.LOAD: "the load",
}
_USUAL_RANGE = " (0.3s to 312s)"  # the page gives it once


def tables() -> dict[str, str]:
    """Return the tables by the names of their markers."""
    of_troubles = {f"{each.name.lower()} troubles": _troubles(each) for each in Target}
    return {"drills": _drills(), "essential troubles": _essentials(), **of_troubles}


def _essentials() -> str:
    rows = ["| trouble | scenarios | if none of those can happen |", "|---|---|---|"]
    for each in ESSENTIALS:
        first, *others = (
            ", ".join(f"`{scenario}`" for scenario in scenarios) for scenarios in each.choices
        )
        name = ", ".join(filter(None, (each.name, each.setting)))
        rows.append(f"| {name} | {first} | {'; or else '.join(others)} |")
    return "\n".join(rows)


def _drills() -> str:
    rows = ["| drill | trouble | for a test suite | for a service |", "|---|---|---|---|"]
    for name, each in NAMED.items():
        trouble = each.trouble
        if name in DRILLS and DRILLS[name].trouble != trouble:
            trouble = f"{DRILLS[name].trouble} For a service: {trouble}"
        scenarios = ", ".join(f"`{scenario}`" for scenario in each.scenarios)
        if each.at_links:
            scenarios += f", and `{'+'.join(map(str, each.at_links))}` at a call to each link"
        rows.append(f"| `{name}` | {trouble} | {'yes' if name in DRILLS else 'no'} | {scenarios} |")
    return "\n".join(rows)


def _troubles(target: Target) -> str:
    """Render a table, in which troubles that differ only in their HTTP status share a row."""
    names_by_row: dict[str, list[str]] = {}
    for each in (each for each in TROUBLES.values() if each.target is target):
        text = each.manual
        if status := re.match(r"status-(\d+)", each.name):
            text = text.replace(f"the status {status[1]}", "that status")
        if warned := _warned(each):
            text += f" Warns of {warned}."
        elif Exemption.EXITS in each.exemptions:
            text += " A service that keeps exiting gets only a warning."
        for callee, exemption in each.call_fault.exemptions_at.items() if each.call_fault else ():
            if Exemption.STALLS in exemption:
                text += f" At `{callee}`, a service that stalls gets only a warning."
        row = f"{_moments(each)} | {text} | {_sizes(each).replace(_USUAL_RANGE, '')}"
        names_by_row.setdefault(row, []).append(f"`{each.name}`" + " †" * each.is_absorbed)
    rows = (f"| {', '.join(names)} | {row} |" for row, names in names_by_row.items())
    head = f"| {_HEADS[target]} | moments | what happens | sizes |"
    return "\n".join([head, "|---|---|---|---|", *rows])


def _warned(trouble: Trouble) -> str:
    """Name the harm that is only a warning after a trouble."""
    harms = [word for each, word in _OF_RECORDS.items() if each in trouble.exemptions]
    found = ["a stop"] if Exemption.STOPS in trouble.exemptions else []
    if harms:
        found.append(f"{' or '.join(harms)} of {_CONCERNED[trouble.concerns]}")
    return ", and ".join(found)


def _sizes(trouble: Trouble) -> str:
    return "; ".join(
        f"`{each.name}={each.spelled(each.default)}` "
        f"({each.spelled(each.steps[0])} to {each.spelled(each.steps[-1])})"
        for each in trouble.sizes
    )


def _moments(trouble: Trouble) -> str:
    is_most = len(trouble.at) >= len(ANYWHERE) - 1 and ANYWHERE.issuperset(trouble.at)
    wanted = ANYWHERE.difference(trouble.at) if is_most else trouble.at
    listed = (each for each in (*Site, ANY_LINK) if each in wanted)
    names = ", ".join("a link" if each == ANY_LINK else f"`{each}`" for each in listed)
    return (f"all but {names}" if names else "all") if is_most else names

"""Renders the named drills and the faults for docs/drill-faults.md, from their definitions."""

from kbroker.drills.catalogue import NAMED
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.essentials import ESSENTIALS
from kbroker.drills.faults.fault import Concerns, Exemption, Fault, Target
from kbroker.drills.faults.moments import ANY_LINK, ANYWHERE, Site
from kbroker.drills.suite.plans import DRILLS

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
_OF_WRITES = " It hits only POST, PUT and PATCH."  # the page explains its mark
_USUAL_RANGE = " (0.3s to 312s)"  # the page gives it once


def tables() -> dict[str, str]:
    """Return the tables by the names of their markers."""
    of_faults = {f"{each.name.lower()} faults": _faults(each) for each in Target}
    return {"drills": _drills(), "essential faults": _essentials(), **of_faults}


def _essentials() -> str:
    rows = ["| fault | scenarios | if none of those can happen |", "|---|---|---|"]
    for each in ESSENTIALS:
        first, *others = (
            ", ".join(f"`{scenario}`" for scenario in scenarios) for scenarios in each.choices
        )
        name = ", ".join(filter(None, (each.name, each.setting)))
        rows.append(f"| {name} | {first} | {'; or else '.join(others)} |")
    return "\n".join(rows)


def _drills() -> str:
    """Render the drills that test suites have too, the others, and those that are one fault."""
    head = ["| drill | fault | scenarios of a service |", "|---|---|---|"]
    of_both, of_services, plain = [*head], [*head], []
    for name, each in NAMED.items():
        fault = each.fault
        if name in DRILLS and DRILLS[name].fault != fault:
            fault = f"{DRILLS[name].fault} For a service: {fault}"
        scenarios = ", ".join(f"`{scenario}`" for scenario in each.scenarios)
        if each.at_links:
            scenarios += f", and `{'+'.join(map(str, each.at_links))}` at a call to each link"
        row = f"| `{name}` | {fault} | {scenarios} |"
        if name in DRILLS:
            of_both.append(row)
        elif scenarios == f"`idle+{name}`":
            plain.append(f"`{name}`")
        else:
            of_services.append(row)
    return "\n\n".join(
        [
            "These drills are for both test suites and services:",
            "\n".join(of_both),
            "These are only for services:",
            "\n".join(of_services),
            "Each of these drills of a service is [the fault](#the-names-of-faults) of its name at "
            f"the moment `idle`:\n{', '.join(plain)}.",
        ]
    )


def _faults(target: Target) -> str:
    """Describe the loads and the faults of essential scenarios and named drills; list the rest."""
    choices = [choice for each in ESSENTIALS for choice in each.choices]
    choices += [each.scenarios for each in NAMED.values()]
    common = {fault.name for choice in choices for each in choice for fault in each.faults}
    rows = [f"| {_HEADS[target]} | moments | what happens | sizes |", "|---|---|---|---|"]
    others: dict[str, list[str]] = {}
    for each in (each for each in FAULTS.values() if each.target is target):
        marks, warned = " †" * each.is_absorbed + " ‡" * (_OF_WRITES in each.manual), _warned(each)
        if each.name in common or target is Target.LOAD:
            text = each.manual + (f" Warns of {warned}." if warned else "")
            sizes = _sizes(each).replace(_USUAL_RANGE, "")
            rows.append(f"| `{each.name}`{marks} | {_moments(each)} | {text} | {sizes} |")
        else:
            sizes = "".join(f":{size.name}={size.spelled(size.default)}" for size in each.sizes)
            names = others.setdefault(f"{_moments(each)} | {warned}", [])
            names.append(f"`{each.name}{sizes}`{marks}")
    if others:
        rows += ["", "| other faults | moments | warns of |", "|---|---|---|"]
        rows += (f"| {', '.join(names)} | {row} |" for row, names in others.items())
    return "\n".join(rows)


def _warned(fault: Fault) -> str:
    """Name the harm that is only a warning after a fault."""
    harms = [word for each, word in _OF_RECORDS.items() if each in fault.exemptions]
    found = ["a stop"] if Exemption.STOPS in fault.exemptions else []
    if harms:
        found.append(f"{' or '.join(harms)} of {_CONCERNED[fault.concerns]}")
    if not found and Exemption.EXITS in fault.exemptions:
        found.append("repeated exits")
    at_calls = fault.call_fault.exemptions_at.items() if fault.call_fault else ()
    found += (f"a stall at `{callee}`" for callee, each in at_calls if Exemption.STALLS in each)
    return ", and ".join(found)


def _sizes(fault: Fault) -> str:
    return "; ".join(
        f"`{each.name}={each.spelled(each.default)}` "
        f"({each.spelled(each.steps[0])} to {each.spelled(each.steps[-1])})"
        for each in fault.sizes
    )


def _moments(fault: Fault) -> str:
    is_most = len(fault.at) >= len(ANYWHERE) - 1 and ANYWHERE.issuperset(fault.at)
    wanted = ANYWHERE.difference(fault.at) if is_most else fault.at
    listed = (each for each in (*Site, ANY_LINK) if each in wanted)
    names = ", ".join("a link" if each == ANY_LINK else f"`{each}`" for each in listed)
    return (f"all but {names}" if names else "all") if is_most else names

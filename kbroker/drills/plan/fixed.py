"""Plans the scenarios that every run must try, whatever its time budget is.

These are a built-in set of faults, and the earlier failures that the user lists under `[[keep]]` in
the options file. The plan depends on which calls the baseline run has made, and not on how long
they took.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.faults.essentials import EACH_LINK, ESSENTIALS
from kbroker.drills.faults.moments import Party
from kbroker.harness.control.errors import InvalidArgument

from .planning import link_moments, scenario_named, why_impossible
from .targets import at_each_aim, services_of, variants

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.faults.essentials import Essential
    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.faults.scenarios import Scenario


class Fixed(NamedTuple):
    """A built-in fault or a user's regression test that every run must try, with its scenarios.

    If it cannot happen to the service under test, `scenarios` is empty and `reason` says why.
    """

    name: str
    scenarios: tuple[Scenario, ...]
    reason: str = ""
    is_kept: bool = False  # then its scenarios are run in order on one start


def kept_scenarios(
    entry: str, links: Collection[str], services: Collection[str] = ()
) -> tuple[Scenario, ...]:
    """Parse comma-separated scenario names into scenarios. Raises InvalidArgument."""
    scenarios = [scenario_named(each.strip(), links, services) for each in entry.split(",")]
    if None in scenarios:
        raise InvalidArgument(
            f"The kept failure {entry} names a drill. Name its scenario, such as commit+sigkill."
        )
    return tuple(filter(None, scenarios))


def fixed_part(
    profile: Profile, kept: Sequence[str], links: Collection[str], *, has_cluster: bool
) -> list[Fixed]:
    """Return what every run must try: a built-in set of faults, then the user's `kept` entries.

    Each entry has comma-separated scenario names. Raises InvalidArgument if one is not valid.
    """
    found = [
        _derived(each, service, profile, has_cluster)
        for each in ESSENTIALS
        if any(each.has_setting(profile.of(name)) for name in services_of(profile))
        for service in ([""] if each.choices[0][0].hits_all else services_of(profile))
    ]
    for entry in kept:
        found += _kept(entry, kept_scenarios(entry, links, profile.services), profile, has_cluster)
    return list(dict.fromkeys(found))


def _kept(
    entry: str, scenarios: tuple[Scenario, ...], profile: Profile, has_cluster: bool
) -> list[Fixed]:
    """Return a `Fixed` for each service, group, producer or topic that `scenarios` can target.

    If there is none, return a single `Fixed` that says why.
    """
    reasons = {
        each: next(filter(None, (why_impossible(e, profile, has_cluster) for e in each)), "")
        for each in variants(scenarios, profile)
    }
    return [
        Fixed(entry if each == scenarios else ",".join(map(str, each)), each, is_kept=True)
        for each, reason in reasons.items()
        if not reason
    ] or [Fixed(entry, (), next(iter(reasons.values())), is_kept=True)]


def _derived(essential: Essential, service: str, profile: Profile, has_cluster: bool) -> Fixed:
    own, name = profile.of(service), essential.name_for(service)
    choices, reasons = [], ["no call went through a --link"]
    for choice in essential.choices:
        placed = (
            each.in_service(service) for scenario in choice for each in _at_each_link(scenario, own)
        )
        scenarios = [each for scenario in placed for each in at_each_aim(scenario, profile)]
        why = {each: why_impossible(each, profile, has_cluster) for each in scenarios}
        if possible := tuple(each for each in scenarios if why[each] is None):
            choices.append(possible)
        reasons = [*filter(None, why.values())] or reasons
    if not choices:
        return Fixed(name, (), reasons[0])
    first, *others = choices
    if all(each.moment.party is Party.PRODUCER for each in first):
        # Among several groups, some may commit outside of those transactions.
        first += tuple(e for each in others for e in each if e.moment.aim)
    return Fixed(name, first)


def _at_each_link(scenario: Scenario, profile: Profile) -> list[Scenario]:
    if scenario.moment.callee != EACH_LINK:
        return [scenario]
    return [replace(scenario, moment=each) for each in link_moments(profile)]

"""Expands a scenario into one for each service, group, producer or topic that it can target."""

from itertools import product
from typing import TYPE_CHECKING

from kbroker.drills.faults.moments import Party, Site
from kbroker.drills.wording import names_text

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.faults.moments import CallMoment
    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.faults.scenarios import Scenario


def services_of(profile: Profile) -> list[str]:
    """Return the names of the services under test, or `[""]` for a single unnamed service."""
    return list(profile.services) or [""]


def variants(scenarios: Sequence[Scenario], profile: Profile) -> list[tuple[Scenario, ...]]:
    """Return one variant of a scenario sequence for each choice of its unspecified targets.

    Within one variant, all scenarios that named no target get the same service, and the same group,
    producer and topic. The variants are not checked for being possible.
    """
    found: list[tuple[Scenario, ...]] = []
    for service in services_of(profile):
        found += _aimed([each.in_service(each.service or service) for each in scenarios], profile)
    return list(dict.fromkeys(found))


def at_each_aim(scenario: Scenario, profile: Profile) -> list[Scenario]:
    """Return a variant of a scenario for each group, producer or topic that it could target.

    Returns only the scenario itself if it already names one, or there is nothing to choose from.
    """
    return [scenario.aimed(each) for each in _open_aims(scenario, profile)] or [scenario]


def why_no_aim(moment: CallMoment, profile: Profile) -> str | None:
    """Return an explanation if a fault targets an unknown group, producer or topic, else None.

    Unknown means that the baseline run saw no matching request for it.
    """
    if not moment.aim:
        return None
    seen = _aims(moment, profile) or {
        Party.GROUP: profile.groups,
        Party.PRODUCER: profile.producers,
        Party.TOPIC: sorted(profile.writes if moment.callee is Site.WRITE else profile.reads),
    }.get(moment.party or Party.TOPIC, ())
    if moment.aim in seen:
        return None
    only = f", but only of {names_text(seen)}" if seen else ""
    return f"the baseline run saw no such call of the {moment.party} {moment.aim}{only}"


def _aims(moment: CallMoment, profile: Profile) -> tuple[str, ...]:
    site = Site.COMMIT if moment.callee is Site.DUE_COMMIT else moment.callee
    return profile.aims.get(site, ()) if isinstance(site, Site) else ()


def _open_aims(scenario: Scenario, profile: Profile) -> tuple[str, ...]:
    return () if scenario.moment.aim else _aims(scenario.moment, profile.of(scenario.service))


def _aimed(scenarios: Sequence[Scenario], profile: Profile) -> Iterator[tuple[Scenario, ...]]:
    keys = {e: (e.service, e.moment.party) for e in scenarios if _open_aims(e, profile)}
    choices: dict[object, dict[str, None]] = {key: {} for key in keys.values()}
    for scenario, key in keys.items():
        choices[key].update(dict.fromkeys(_open_aims(scenario, profile)))
    for aims in product(*choices.values()):
        chosen = dict(zip(choices, aims, strict=True))
        yield tuple(each.aimed(chosen[keys[each]]) if each in keys else each for each in scenarios)

"""Orders scenarios so that the services, groups, producers and topics they target take turns."""

from collections import Counter
from dataclasses import replace
from itertools import groupby
from typing import TYPE_CHECKING

from .hashing import hash_of
from .ranking import in_order, is_long_wait, with_clusters_together

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.faults.scenarios import Scenario


def in_fair_order(
    scenarios: Collection[Scenario], profile: Profile, number: int, tried: Collection[Scenario] = ()
) -> list[Scenario]:
    """Shuffle scenarios with the random seed `number`, letting their targets take turns.

    A target is a service, or one of its groups, producers or topics. The scenarios are first ranked
    as if there were only one service.
    """
    alike: dict[Scenario, list[Scenario]] = {}
    for each in scenarios:
        alike.setdefault(each.general, []).append(each)
    every = (profile, *profile.services.values())
    merged = replace(profile, calls={key: n for each in every for key, n in each.calls.items()})
    ranked = in_order(alike, merged, number, [each.general for each in tried])
    if len(alike) == len(scenarios):
        return [alike[each][0] for each in ranked]
    found = []
    for (_, is_long), part in groupby(ranked, lambda each: (each.is_absorbed, is_long_wait(each))):
        dealt = list(_dealt([alike[each] for each in part], number))
        found += dealt if is_long else with_clusters_together(dealt)
    return found


def _dealt(ranked: Sequence[list[Scenario]], number: int) -> Iterator[Scenario]:
    """Yield the scenarios of all lists interleaved, and remove each from its list.

    The scenarios of a list differ only in their target: a service, group, producer or topic. The
    nth pick from the kth list is due at position n * k. So new kinds of fault get most of the time,
    and the most promising kinds still reach every service early. Each pick takes the target that
    has been picked least often, comparing services first.
    """
    turns = [
        ((at + 1) * (n + 1), n, at) for at, each in enumerate(ranked) for n in range(len(each))
    ]
    services: Counter[str] = Counter()
    aims: Counter[tuple[str, str]] = Counter()

    def had(scenario: Scenario) -> tuple[int, int, int]:
        service = scenario.service
        return (
            services[service],
            aims[service, scenario.moment.aim],
            hash_of(f"{number} turn {scenario}"),
        )

    for *_, at in sorted(turns):
        ranked[at].remove(scenario := min(ranked[at], key=had))
        services[scenario.service] += 1
        aims[scenario.service, scenario.moment.aim] += 1
        yield scenario

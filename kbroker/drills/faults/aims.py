"""Matches the groups, transactional ids and output topics that a scenario can target.

For example, `commit@billing+eviction` targets the group `billing`. Names can differ between runs
and instances, so the part after `@`, the aim, is a pattern with `*` for numbers and random parts.
"""

import re
from collections import Counter
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Final

from .moments import Site

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from kbroker.harness.control.chaos.facts import Facts

AIMS_MAX: Final = 8  # at one site; further groups and producers are reported as never hit
OF_MEMBERS: Final = (Site.JOIN, Site.SYNC, Site.HEARTBEAT, Site.LEAVE)
OF_GROUPS: Final = (Site.COMMIT, Site.OFFSETS, *OF_MEMBERS)
OF_PRODUCERS: Final = (Site.END, Site.ENLIST, Site.INIT)
_RANDOM: Final = re.compile(
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    r"|(?<![a-z0-9])(?![a-z]+[0-9]{0,2}(?![a-z0-9]))[a-z0-9]{4,}|[^a-z0-9._-]",
    re.IGNORECASE,
)
_UNSAFE: Final = re.compile(r"[^A-Za-z0-9._-]+")
_NUMBER: Final = re.compile(r"([0-9]+)")
_WILDCARDS: Final = re.compile(r"\*(?:[._-]*\*)+")


def patterns_of(names: Iterable[str], *, keeps_numbers: bool = True) -> dict[str, str]:
    """Map each name to a pattern with `*` in place of its random parts and its numbers.

    With `keeps_numbers`, a number stays if it is needed to tell two names apart.
    """
    parts = {name: _NUMBER.split(_RANDOM.sub("*", name)) for name in sorted(names)}
    found = {}
    for name, own in parts.items():
        alike = [each for each in parts.values() if each[::2] == own[::2]] * keeps_numbers
        kept = (
            text if at % 2 == 0 or any(each[at] != text for each in alike) else "*"
            for at, text in enumerate(own)
        )
        found[name] = _WILDCARDS.sub("*", "".join(kept))
    # What looked random may be all that tells two names apart. If it is random, see `fitting`.
    counts = Counter(found.values() if keeps_numbers else ())
    return {n: _UNSAFE.sub("*", n) if counts[each] > 1 else each for n, each in found.items()}


def producer_patterns(topics: Mapping[str, Collection[str]]) -> dict[str, str]:
    """Map each transactional id to a wildcard pattern, given the topics that each has written.

    Ids that differ only by a number and write to a common topic get the same pattern: they are a
    pool of producers, any of which may get a record.
    """
    loose, exact = patterns_of(topics, keeps_numbers=False), patterns_of(topics)

    def is_in_pool(name: str) -> bool:
        others = (each for each in topics if each != name and loose[each] == loose[name])
        return any(not {*topics[name]}.isdisjoint(topics[each]) for each in others)

    return {name: (loose if is_in_pool(name) else exact)[name] for name in loose}


def aim_of(name: str, patterns: Iterable[str]) -> str | None:
    """Return the most specific of the patterns that matches a name, or None if none does."""
    fitting = (each for each in patterns if fnmatchcase(name, each))
    return max(fitting, key=lambda each: len(each.replace("*", "")), default=None)


def fitting(
    aim: str, names: Iterable[str], patterns: Collection[str], known: Collection[str]
) -> list[str]:
    """Return the `names` whose most specific match among `aim` and `patterns` is `aim`.

    If `known` has names and none of them passes that test, `aim` has kept a random part of a name
    from an earlier run. The names that match no pattern are then returned instead.
    """
    patterns = {*patterns, aim}
    wanted = aim if not known or any(aim_of(each, patterns) == aim for each in known) else None
    return [each for each in names if aim_of(each, patterns) == wanted]


def names_in(site: Site, request: Facts) -> list[str]:
    """Return the transactional id, groups or topics that a request of kind `site` is about."""
    if site in OF_PRODUCERS:
        return [request.transactional_id] if request.transactional_id else []
    return request.groups if site in OF_GROUPS else request.topics

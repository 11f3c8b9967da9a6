"""Tells a rule or a config that the broker predates from a bug.

A broker's age is known only from the API versions that it advertises. One that has all of Kafka's
versions predates nothing.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.common.releases.release import RELEASES
from kbroker.compat.differential.peer import names_version
from kbroker.compat.differential.run import KEYS, by_name, paired
from kbroker.compat.reports.results import ORDER, Outcome
from kbroker.config.topic import topic_keys

from .fairness import differing_fields, renumbered

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.releases.release import Release
    from kbroker.compat.differential.scenario_runner import Observations, Served
    from kbroker.compat.reports.results import Check, Difference

    from .target import Target

SLIGHT = ("error_message", ORDER)  # the ends of paths
# The other topic configs of the oldest recording are as old as record format 2.
LATER_CONFIGS = re.compile(r"^(local|remote|max\.compaction)\.|level|before|after|downconversion")
# Rules that Kafka added without a version of their own, before its oldest recording. Each has an
# API version that only brokers with the rule serve, and a pattern for
# "CHECK: STEP = EXPECTED -> ACTUAL".
RULES = {
    "the verification of transactional writes (KIP-890)": (
        ("TxnOffsetCommit", 4),
        r"not_added_to_the_transaction|/(Produce|TxnOffsetCommit)/.* not added"
        r"|/TxnOffsetCommit/.* = .*INVALID_PRODUCER_ID_MAPPING.* -> "
        r"|^transactions\.records/.* first = \[-1\]",  # which repeats the batch before it
    ),
    "capping min.insync.replicas at the replication factor (KIP-966)": (
        ("Produce", 10),
        r"min_isr_exceeds.* -> .*NOT_ENOUGH_REPLICAS",
    ),
    "the refusal of unknown special timestamps": (
        ("ListOffsets", 9),
        r"(/ListOffsets/|list_offsets/).* = .*UNSUPPORTED_VERSION.* -> ",
    ),
    "the configs of client metrics (KIP-714)": (
        ("ListConfigResources", 0),
        r"Configs/v\d+: v\d+ (resource )?16 ",
    ),
    "endpoint types (KIP-919), which kafka-python expects": (
        ("DescribeCluster", 1),
        r"kafka_python_describes_the_cluster: KeyError",
    ),
}


def earlier_releases(reference: Release, served: Served) -> list[Release]:
    """Return the releases since which an API has new versions, and the broker has none."""

    def newest(release: Release, key: int) -> int:
        return (release.api_versions(key) or (-1, -1))[1]

    def lacks_a_later_version(release: Release) -> bool:
        return any(
            0 <= max(versions, default=-1) <= newest(release, key) < newest(reference, key)
            for key, versions in served.items()
        )

    return list(filter(lacks_a_later_version, RELEASES.values()))


def may_have_old_coordinator(reference: Release, target: Target | None) -> bool:
    """Return whether groups may behave as in the coordinator that Kafka 4.0 removed."""
    releases = [reference, *earlier_releases(reference, target.served if target else {})]
    return any(one.behaviour.has_old_group_coordinator for one in releases)


def without_predated(check: Check, why: Callable[[Check, Difference], str]) -> Check:
    """Return the check without the differences for which `why` names what the broker predates."""
    reasons = [(why(check, one), one) for one in check.differences]
    reason = next((found for found, _ in reasons if found), "")
    if not reason:
        return check
    kept = [one for found, one in reasons if not found]
    left_out = [*check.not_compared, *(one.step for found, one in reasons if found)]
    check = replace(check, differences=kept, not_compared=left_out)
    is_different = any(not one.is_preparation for one in kept)
    return check if is_different else replace(check, outcome=Outcome.NOT_SUPPORTED, reason=reason)


class Novelties:
    """The rules and topic configs that are newer than one broker."""

    def __init__(self, reference: Release, target: Target) -> None:
        self._rules = {
            rule: pattern
            for rule, ((api, version), pattern) in RULES.items()
            if target.served.get(KEYS[api], range(0)).stop <= version
        }
        is_older = bool(earlier_releases(reference, target.served))
        recorded_in_all = set(topic_keys(reference)).intersection(
            *map(topic_keys, RELEASES.values())
        )
        self._configs = [
            name
            for name, key in topic_keys(reference).items()
            if is_older and (name not in recorded_in_all or LATER_CONFIGS.search(name))
            if not any(one.name in target.settings for one in key.synonyms)
        ]

    def explaining(self, check: Check, difference: Difference) -> str:
        """Return the reason if the broker predates what a difference is about, or else ""."""
        expected = [one.expected for one in difference.fields]
        actual = [one.actual for one in difference.fields]
        text = f"{check.id}: {difference.step or difference.place} = {expected} -> {actual}"
        if isinstance(difference.actual, str):  # no age explains a missing or unreadable response
            return ""
        for rule, pattern in self._rules.items():
            if re.search(pattern, text):
                return f"the broker predates {rule}"
        if "INVALID_CONFIG" in str(actual):
            for name in self._configs:
                if repr(name) in str(difference.request):
                    return f"the broker lacks the config {name}"
        return ""


def as_recorded(
    software: str, earlier: Observations, observed: Observations
) -> Callable[[Check, Difference], str]:
    """Return a function that gives a reason if an earlier release responded as the broker did."""
    recorded = by_name(earlier.transcript)
    in_any_version = {(one.step, one.api): one for one in earlier.transcript}
    theirs = []
    for step in observed.transcript:
        found = recorded.get((step.step, step.api, step.sent_version))
        if found is None and not names_version(step.step, step.version):
            found = in_any_version.get((step.step, step.api))
        if found is not None:
            theirs.append(replace(found, version=step.version, sent_as=found.version))
    steps = by_name(observed.transcript)
    compared = paired(replace(earlier, transcript=theirs), observed)
    responses = {
        (key[0], key[1], steps[key].sent_version): pair
        for key, pair in zip(compared, renumbered(compared.values()), strict=True)
    }

    def why(_check: Check, difference: Difference) -> str:
        pair = responses.get((difference.step, difference.api, difference.version))
        if pair is None:
            return ""
        # Another text or order does not matter, unless it is all that differs.
        is_slight = all(one.path.endswith(SLIGHT) for one in difference.fields)
        _, fields = differing_fields(*pair)
        if any(is_slight or not one.path.endswith(SLIGHT) for one in fields):
            return ""
        return f"the broker predates a rule, and responds as {software} does"

    return why

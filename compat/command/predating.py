"""Tells a rule or a config that the broker predates from a bug.

A broker's age is known only from the API versions that it advertises. One that has all of Kafka's
versions predates nothing.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.common.releases.release import RELEASES
from kbroker.compat.differential.config_requests import CLIENT_METRICS
from kbroker.compat.differential.peer import names_version
from kbroker.compat.differential.run import KEYS, by_name, paired
from kbroker.compat.marks import Newer
from kbroker.compat.reports.circumstances import error_codes, errors_met, leaves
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
LATER_CONFIGS = """compression.gzip.level compression.lz4.level compression.zstd.level
    local.retention.bytes local.retention.ms max.compaction.lag.ms message.timestamp.after.max.ms
    message.timestamp.before.max.ms remote.log.copy.disable remote.log.delete.on.disable
    remote.storage.enable"""
# For each rule, an API version that only brokers with the rule serve.
SINCE = {
    Newer.VERIFICATION: ("TxnOffsetCommit", 4),
    Newer.CAPPED_MIN_ISR: ("Produce", 10),
    Newer.SPECIAL_TIMESTAMPS: ("ListOffsets", 9),
    Newer.CLIENT_METRICS: ("ListConfigResources", 0),
    Newer.ENDPOINT_TYPES: ("DescribeCluster", 1),
}
UNVERIFIED = {("INVALID_TXN_STATE", "NONE"), ("TRANSACTION_ABORTABLE", "NONE")}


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
        self._rules = [
            rule
            for rule, (api, version) in SINCE.items()
            if target.served.get(KEYS[api], range(0)).stop <= version
        ]
        is_older = bool(earlier_releases(reference, target.served))
        recorded_in_all = set(topic_keys(reference)).intersection(
            *map(topic_keys, RELEASES.values())
        )
        self._configs = [
            name
            for name, key in topic_keys(reference).items()
            if is_older and (name not in recorded_in_all or name in LATER_CONFIGS.split())
            if not any(one.name in target.settings for one in key.synonyms)
        ]

    def explaining(self, _check: Check, difference: Difference) -> str:
        """Return the reason if the broker predates what a difference is about, or else ""."""
        if isinstance(difference.actual, str):  # no age explains a missing or unreadable response
            return ""
        for rule in self._rules:
            if _is_as_before(rule, difference):
                return f"the broker predates {rule.value}"
        if errors_met(difference) == {"INVALID_CONFIG"}:
            for _, name in leaves(difference.request):
                if name in self._configs:
                    return f"the broker lacks the config {name}"
        return ""


def _is_as_before(rule: Newer, difference: Difference) -> bool:
    """Return whether a difference is the one that Apache Kafka showed before it had the rule."""
    wrong = (one for one in difference.fields if one.path.endswith("error_code"))
    codes = {(one.expected, one.actual) for one in wrong} | {difference.codes} - {()}
    expected = {pair[0] for pair in codes}
    request, is_marked = list(leaves(difference.request)), rule in difference.marks
    match rule:
        case Newer.VERIFICATION if not is_marked:  # only the verification looks up the producer
            is_commit = difference.api == "TxnOffsetCommit"
            return is_commit and expected == {"INVALID_PRODUCER_ID_MAPPING"}
        case Newer.VERIFICATION:  # the response to a repeated batch has a time
            is_repeated = all(one.path.endswith(".log_append_time_ms") for one in difference.fields)
            return codes <= UNVERIFIED if codes else is_repeated and not difference.failure
        case Newer.CAPPED_MIN_ISR:
            return is_marked and codes == {("NONE", "NOT_ENOUGH_REPLICAS")}
        case Newer.SPECIAL_TIMESTAMPS:
            return difference.api == "ListOffsets" and expected == {"UNSUPPORTED_VERSION"}
        case Newer.CLIENT_METRICS:
            kinds = {value for name, value in request if name == "resource_type"}
            return kinds == {CLIENT_METRICS} and "NONE" not in error_codes(difference.actual)
        case Newer.ENDPOINT_TYPES:
            return is_marked and difference.raised == "KeyError"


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

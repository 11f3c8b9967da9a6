"""What the checks assume about the broker, so that none is blamed for its ordinary settings.

Apache Kafka was recorded as one node with default settings, but for no initial rebalance delay.
Where the broker is otherwise, the checks that would see it are not judged. A doubt applies to a
check or step by its marks, and to a step also by its API.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from kbroker.common.releases.release import find_release
from kbroker.compat import login
from kbroker.compat.marks import Mark, Needs, Sees
from kbroker.compat.reports.circumstances import DENIALS, errors_met
from kbroker.config.topic import group_keys, topic_keys

from .predating import Novelties, may_have_old_coordinator, without_predated
from .target import DEFAULT_SOURCE

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from kbroker.compat.differential.recording import Recording
    from kbroker.compat.differential.scenario_runner import Observations
    from kbroker.compat.reports.results import Check, Field

    from .plan import RunPlan
    from .target import Target

    Subjects = Collection[Mark | str]  # marks, the names of APIs, and TEST

DISPOSABLE, ONE_BROKER = Needs.DISPOSABLE.value, Needs.ONE_BROKER.value
TEST = "every test"
AUTO_CREATION = "auto.create.topics.enable"
PROTOCOLS = "group.coordinator.rebalance.protocols"

# Kafka verifies concurrent transactional writes together, and the version of the first selects the
# error of all. A behaviour test retries, and so can tell the two apart.
VERIFIED = ("Produce", "TxnOffsetCommit")
UNVERIFIED_CODES = {"INVALID_TXN_STATE", "TRANSACTION_ABORTABLE"}
REPLICAS = (Sees.OTHER_BROKERS, "DescribeQuorum")
TOKENS = (f"{verb}DelegationToken" for verb in ("Create", "Renew", "Expire", "Describe"))
LOGIN: Subjects = (Sees.LOGIN, "SaslHandshake", "SaslAuthenticate", *TOKENS)
CONSUMER_GROUPS = (Sees.CONSUMER_GROUPS, "ConsumerGroupHeartbeat", "ConsumerGroupDescribe")
STREAMS_GROUPS = (Sees.STREAMS_GROUPS, "StreamsGroupHeartbeat", "StreamsGroupDescribe")
TRANSACTIONS = (
    *(Sees.TRANSACTIONS, "InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn"),
    *("TxnOffsetCommit", "WriteTxnMarkers", "DescribeTransactions", "ListTransactions"),
)
RECORDS = (Sees.RECORD_RULES, "Produce", "ListOffsets")
FEATURES = (Sees.FEATURES, "ApiVersions")
# By a pattern for the start of a broker's config.
SEE_SETTINGS: dict[str, Subjects] = {
    r"authorizer\.class\.name": ("CreateAcls", "DescribeAcls", "DeleteAcls"),
    r"broker\.rack": (Sees.RACK,),
    r"group\.(consumer|coordinator)\.": CONSUMER_GROUPS,
    r"group\.streams\.": STREAMS_GROUPS,
    r"(group\.)?share\.": (Sees.SHARE_GROUPS,),
    r"group\.m(in|ax)\.": (Sees.GROUP_LIMITS, "JoinGroup"),
    r"offset\.metadata\.": (Sees.COMMIT_METADATA, "OffsetCommit", "TxnOffsetCommit", "OffsetFetch"),
    r"transaction\.(max|partition|two|abort)": TRANSACTIONS,
    r"log\.message\.timestamp\.after": (Sees.FUTURE_TIMESTAMPS,),
    r"log\.message\.timestamp\.(?!after)|message\.max\.bytes": (*RECORDS, Sees.FUTURE_TIMESTAMPS),
    r"compression\.type|log\.cleanup\.policy": (*RECORDS, "Fetch", "DescribeProducers", TEST),
    r"num\.partitions|default\.replication": (Sees.TOPIC_DEFAULTS,),
    r"offsets\.topic\.num": (Sees.OFFSETS_TOPIC,),
    r"log\.(?!retention\.check)|message\.max|min\.in|unclean": (Sees.CONFIGS,),
}
SEE_FEATURES: dict[str, Subjects] = {
    "metadata.version": (),
    "transaction.version": TRANSACTIONS,
    "group.version": CONSUMER_GROUPS,
    "share.version": (Sees.SHARE_GROUPS,),
    "streams.version": STREAMS_GROUPS,
    "eligible.leader.replicas.version": (
        *(Sees.MIN_ISR, "DescribeConfigs", "AlterConfigs", "IncrementalAlterConfigs"),
    ),
    "kraft.version": ("DescribeQuorum", "AddRaftVoter", "RemoveRaftVoter", "UpdateRaftVoter"),
}


@dataclass(frozen=True)
class Doubt:
    reason: str
    subjects: Subjects
    prevents: bool = False  # whether the check must not even start


class Doubts:
    """The ways in which one broker is unlike the recorded one."""

    def __init__(self, plan: RunPlan, recording: Recording) -> None:
        self._doubts: list[Doubt] = []
        self._touched: set[str] = set()  # the names of configs whose descriptions may differ
        self._node_ids = list(plan.target.nodes) if plan.target else []
        self._is_refused = plan.target is not None and plan.target.refuses_us
        self._novelties = plan.target and Novelties(find_release(plan.release), plan.target)
        if plan.target is None:
            return
        touched = _touched_settings(plan.target, recording)
        self._doubts = [*_of_the_cluster(plan, plan.target, recording), *_of_settings(touched)]
        release = find_release(plan.release)
        self._touched = set(touched) | {
            name
            for keys in (topic_keys(release), group_keys(release))
            for name, key in keys.items()
            if any(synonym.name in touched for synonym in key.synonyms)
        }

    def against(self, subjects: Subjects) -> str:
        """Return why a test, scenario or step cannot be judged whatever it gives, or ""."""
        return _first_reason([one for one in self._doubts if one.prevents], subjects)

    def reconsidered(self, check: Check, marks: Collection[Mark] = ()) -> Check:
        """Return the check without the differences that the broker's age or settings explain."""
        if self._novelties:
            check = without_predated(check, self._novelties.explaining)
        kept, reason = [], ""
        for one in check.differences:
            subjects: Subjects = [*marks, *one.marks, TEST if "/test_" in check.id else one.api]
            found = _first_reason(self._doubts, subjects)
            if self.has_acls and (denials := errors_met(one) & DENIALS):
                found = found or f"the login lacks rights: {min(denials)}"
            if {(f.path, bool(f.expected)) for f in one.fields} == {("throttle_time_ms", False)}:
                found = found or "a quota throttles the run"
            lists_operations = {"authorized_operations" in f.path for f in one.fields} == {True}
            if self.has_acls and (lists_operations or Sees.OPERATIONS in subjects):
                found = found or "the login lacks rights: the broker lists fewer operations"
            if one.fields and all(map(self._is_the_node_id_by_chance, one.fields)):
                found = found or "needs a broker with node id 1"
            if one.api in VERIFIED and any(
                {str(f.expected), str(f.actual)} == UNVERIFIED_CODES for f in one.fields
            ):
                found = found or "on Kafka, a concurrent request can decide between these errors"
            if found:
                reason = found
                check.not_compared.append(one.step)
            else:
                kept.append(one)
        if reason and not kept:
            return replace(check, differences=[]).excused(reason)
        return replace(check, differences=kept)

    def _is_the_node_id_by_chance(self, field: Field) -> bool:
        """Return whether an equal number, such as a default of 0, was taken for the node's id."""
        return field.actual in ("NODE", "A NODE") and field.expected in self._node_ids

    @property
    def has_acls(self) -> bool:
        return self._is_refused or bool(login.chosen()) or "authorizer.class.name" in self._touched

    def without_settings(self, observed: Observations) -> Observations:
        """Return a transcript without the other brokers, and the configs that someone has set."""
        if len(self._node_ids) > 1:
            observed = _without_other_brokers(observed)
        if not self._touched:
            return observed
        transcript = [
            replace(entry, answer=self._stripped(entry.answer))
            if entry.api in ("DescribeConfigs", "CreateTopics", "note")
            else entry
            for entry in observed.transcript
        ]
        return replace(observed, transcript=transcript)

    def _stripped(self, tree: Any) -> Any:
        if isinstance(tree, dict):
            return {
                key: self._stripped(one) for key, one in tree.items() if key not in self._touched
            }
        if isinstance(tree, list):
            return [self._stripped(one) for one in tree if not self._is_inherited(one)]
        return tree

    def _is_inherited(self, tree: Any) -> bool:
        return isinstance(tree, dict) and "config_source" in tree and tree["name"] in self._touched


def _without_other_brokers(observed: Observations) -> Observations:
    transcript = []
    for entry in observed.transcript:
        answer: Any = entry.answer
        if isinstance(answer, dict) and answer.get("brokers"):
            node_id = observed.names.node_id
            own = [b for b in answer["brokers"] if b.get("node_id", b.get("broker_id")) == node_id]
            entry = replace(entry, answer=answer | {"brokers": own})
        transcript.append(entry)
    return replace(observed, transcript=transcript)


def _first_reason(doubts: list[Doubt], subjects: Subjects) -> str:
    return next((d.reason for d in doubts if any(one in subjects for one in d.subjects)), "")


def _touched_settings(target: Target, recording: Recording) -> dict[str, bool]:
    """Return the keys that someone has set differently, and whether each value differs too."""
    theirs: Any = _recorded(recording, "all_keys.of_a_broker", "broker") or {}
    touched = {}
    for name, (value, source) in target.settings.items():
        their_value, their_source, *_ = theirs.get(name, (None, DEFAULT_SOURCE))
        if isinstance(their_value, bool):  # the recording has no value, since it is the node's own
            continue
        is_set = source != DEFAULT_SOURCE or their_source != DEFAULT_SOURCE
        if is_set and (value, source) != (their_value, their_source):
            touched[name] = value != their_value
    return touched


def _recorded(recording: Recording, scenario: str, step: str) -> Any:
    observed = recording.scenarios.get(scenario)
    return observed and next((e.answer for e in observed.transcript if e.step == step), None)


def _of_settings(touched: dict[str, bool]) -> Iterator[Doubt]:
    for keys, subjects in SEE_SETTINGS.items():
        for name, differs in touched.items():
            if re.match(keys, name) and (differs or Sees.CONFIGS in subjects):
                yield Doubt(f"assumes the default of {name}", subjects)


def _of_the_cluster(plan: RunPlan, target: Target, recording: Recording) -> Iterator[Doubt]:
    def value(name: str) -> str | None:
        return target.settings.get(name, (None,))[0]

    if not plan.is_disposable:
        yield Doubt(DISPOSABLE, [Needs.DISPOSABLE], prevents=True)
        if may_have_old_coordinator(find_release(plan.release), target):
            yield Doubt(DISPOSABLE, [Needs.NEW_COORDINATOR], prevents=True)
    yield Doubt("assumes that no share group has been used", [Sees.SHARE_TOPIC])
    if len(target.nodes) > 1:
        yield Doubt(ONE_BROKER, [Needs.ONE_BROKER], prevents=True)
        yield Doubt(ONE_BROKER, REPLICAS)
    if (creates := value(AUTO_CREATION)) != "true":
        yield Doubt(Needs.AUTO_CREATION.value, [Needs.AUTO_CREATION], prevents=creates is not None)
    protocols = value(PROTOCOLS), find_release(plan.release).key("BROKER", PROTOCOLS).default
    is_on, is_on_by_default = (one is None or "consumer" in one.lower() for one in protocols)
    if is_on_by_default and not is_on:
        yield Doubt(f"needs consumer in {PROTOCOLS}", CONSUMER_GROUPS, prevents=True)
    if value("delete.topic.enable") == "false":
        yield Doubt(Needs.DELETION.value, [Needs.DELETION, "DeleteTopics"], prevents=True)
    if str(target.node_id) != recording.settings.get("node.id", "1"):
        yield Doubt("needs a broker with node id 1", [Sees.NODE_ID])
    if login.chosen() is not None:
        yield Doubt("assumes a connection without a login", LOGIN)
    for name, level in _recorded_levels(recording).items():
        if target.features and target.features.get(name, 0) != level and name in SEE_FEATURES:
            # A broker that predates a feature is judged by the versions that it has.
            subjects = SEE_FEATURES[name] if name in target.features else ()
            yield Doubt(f"assumes {name} at level {level}", [*FEATURES, *subjects])


def _recorded_levels(recording: Recording) -> dict[str, int]:
    observed = recording.scenarios.get("api_versions.versions")
    for entry in observed.transcript if observed else ():
        answer: Any = entry.answer
        if isinstance(answer, dict) and answer.get("finalized_features"):
            levels = {one["name"]: one["max_version_level"] for one in answer["finalized_features"]}
            return dict.fromkeys(SEE_FEATURES, 0) | levels
    return {}

"""What the checks assume about the cluster and the login, so that no broker is blamed for those.

Apache Kafka was recorded as one node with id 1, without a login or an authorizer. Where the broker
is otherwise, the checks that would see it are not judged. A doubt applies to a check or step by its
marks, and to a step also by its API. `experiment.py` finds out what other settings change.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from kbroker.common.releases.release import find_release
from kbroker.compat import login
from kbroker.compat.marks import Mark, Needs, Sees
from kbroker.compat.reports.circumstances import DENIALS, errors_met
from kbroker.config.topic import group_keys, topic_keys
from kbroker.controller.features import KRAFT_VERSION

from .predating import Novelties, may_have_old_coordinator, without_predated
from .settings import (
    FIXED_LEVELS,
    changed_levels,
    changed_settings,
    recorded_levels,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from kbroker.compat.differential.recording import Recording
    from kbroker.compat.differential.scenario_runner import Observations
    from kbroker.compat.reports.results import Check, Field

    from .plan import RunPlan
    from .target import Target

    Subjects = Collection[Mark | str]  # marks, and the names of APIs

DISPOSABLE, ONE_BROKER = Needs.DISPOSABLE.value, Needs.ONE_BROKER.value
AUTHORIZER = "authorizer.class.name"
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
FEATURES = (Sees.FEATURES, "ApiVersions")
QUORUM = ("DescribeQuorum", "AddRaftVoter", "RemoveRaftVoter", "UpdateRaftVoter")
TRANSACTION_VERSION = "transaction.version"
TRANSACTIONS = (Needs.TRANSACTION_LEVEL, "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn")
ACLS = ("CreateAcls", "DescribeAcls", "DeleteAcls")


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
        touched = changed_settings(plan.target, recording).keys() | plan.target.overridden
        self._doubts = list(_of_the_cluster(plan, plan.target, recording))
        release = find_release(plan.release)
        self._touched = touched | {
            name
            for keys in (topic_keys(release), group_keys(release))
            for name, key in keys.items()
            if any(synonym.name in touched for synonym in key.synonyms)
        }

    def against(self, subjects: Subjects) -> str:
        """Return why a test, scenario or step cannot be judged whatever it gives, or ""."""
        return _first_reason([one for one in self._doubts if one.prevents], subjects)

    def reconsidered(self, check: Check, marks: Collection[Mark] = ()) -> Check:
        """Return the check without the differences that the broker's age or cluster explain."""
        if self._novelties:
            check = without_predated(check, self._novelties.explaining)
        kept, reason = [], ""
        for one in check.differences:
            subjects: Subjects = [*marks, *one.marks, "" if "/test_" in check.id else one.api]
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
        return self._is_refused or bool(login.chosen()) or AUTHORIZER in self._touched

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
    if value(AUTHORIZER):  # with a login, the scenarios `acls` compare these APIs
        yield Doubt("assumes a broker without an authorizer", ACLS)
    theirs, changed = recorded_levels(recording), changed_levels(target, recording)
    if TRANSACTION_VERSION in changed:
        # Tests choose their versions by the level. Scenarios send the recorded ones, which at
        # level 0 leave Apache Kafka with transactions that cannot end.
        yield Doubt(Needs.TRANSACTION_LEVEL.value, TRANSACTIONS, prevents=True)
    if KRAFT_VERSION in changed:
        yield Doubt(f"assumes {KRAFT_VERSION} at level {theirs.get(KRAFT_VERSION, 0)}", QUORUM)
    # The experiment can give kbroker any other level, but cannot take a feature away from it.
    lacked = [name for name in theirs if target.features and name not in target.features]
    for name in (*(name for name in FIXED_LEVELS if name in changed), *lacked):
        yield Doubt(f"assumes {name} at level {theirs.get(name, 0)}", FEATURES)

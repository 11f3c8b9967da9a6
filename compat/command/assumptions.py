"""What the checks assume about the broker, so that none is blamed for its ordinary settings.

Apache Kafka was recorded as one node with default settings, but for no initial rebalance delay.
Where the broker is otherwise, the checks that would see it are not judged. The patterns here are
searched in a test's id, or in a scenario's "SCENARIO/API STEP".
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from kbroker.common.releases.release import find_release
from kbroker.compat import login
from kbroker.compat.reports.circumstances import DENIALS, errors_met
from kbroker.compat.reports.results import Check, Field, Outcome
from kbroker.config.topic import group_keys, topic_keys

from .predating import Novelties, may_have_old_coordinator, without_predated
from .target import DEFAULT_SOURCE

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.differential.recording import Recording
    from kbroker.compat.differential.scenario_runner import Observations

    from .plan import RunPlan
    from .target import Target

DISPOSABLE = "needs --disposable"
ONE_BROKER = "assumes a cluster of one broker"
AUTO_CREATION = "auto.create.topics.enable"
PROTOCOLS = "group.coordinator.rebalance.protocols"

# The guard stops the heart of these, and what remains would mean nothing.
CHANGING = (
    r"^(frames\.(?!pipelined)|features\.|quotas\.|log_dirs\.|group_offsets\.unnamed)"
    r"|^(boundaries|twice)\."  # extreme values in every field, of which some brokers die
    r"|^twice_groups\.protocols"  # kills kfake, and leaves a group that Kafka cannot delete
    r"|^admin\.config_resources/\S+ v\d( \[(16)?\]|$)"
)
STUCK_IN_THE_OLD_COORDINATOR = r"^groups\.unreadable"  # its groups cannot be deleted there
# These would wait in vain, so they do not start.
NEED_AUTO_CREATION = r"^metadata\.auto_created|^behaviour\.topics/.*auto|created_by_the_first"
NEED_DELETION = r"^deleted_topics|delete|made_again|come_and_go|that_change"
NEED_THE_CONSUMER_PROTOCOL = r"^(behaviour\.)?consumer_|/ConsumerGroup"
NEED_ONE_BROKER = (
    r"^(boundaries|consumer_|group|share_|static_|streams_|transactions|twice\.|twice_groups"
    r"|deleted_topics\.used|frames\.of_|metadata\.auto_created|topics\.made_again"
    r"|twice_admin\.(created|more_partitions)|behaviour\.topics/test_create_partitions_grows)"
)
# These run, and only a difference is not judged.
SEE_OTHER_BROKERS = (
    r"Quorum|CreateTopics|CreatePartitions|Reassignments|ElectLeaders|^(behaviour\.)?topics"
    r"|^behaviour\.cluster|describes_the_cluster|invalid_admin_requests"
)
# Kafka verifies concurrent transactional writes together, and the version of the first selects the
# error of all. A behaviour test retries, and so can tell the two apart.
VERIFIED = ("Produce", "TxnOffsetCommit")
UNVERIFIED_CODES = {"INVALID_TXN_STATE", "TRANSACTION_ABORTABLE"}
MISROUTED = {"NOT_COORDINATOR", "NOT_LEADER_OR_FOLLOWER"}
SEE_THE_SHARE_TOPIC = r"^metadata\.by_name/Metadata .*__share_grou"
SEE_THE_NODE_ID = r"/DescribeConfigs .*resource (4|8) "
# TLS cannot close half a connection, and a certificate need not name the host's IP addresses.
SEE_A_LOGIN = r"Sasl|Token|gone_members/.*(queued|\[end)|^behaviour\.addresses"
SEE_SETTINGS = {
    r"authorizer\.class\.name": r"Acls|operations",
    r"broker\.rack": r"^behaviour\.cluster/",
    r"group\.(consumer|coordinator)\.": r"^(behaviour\.)?consumer_|ConsumerGroup",
    r"group\.streams\.": r"^streams_|StreamsGroup",
    r"(group\.)?share\.": r"^(behaviour\.)?share_",
    r"group\.m(in|ax)\.": r"JoinGroup|^groups\.sessions|^(behaviour|clients)\.(groups|gone)",
    r"offset\.metadata\.": r"OffsetCommit|OffsetFetch|offset_commits",
    r"transaction\.(max|partition|two|abort)": r"transaction|Txn|InitProducerId|fencing",
    r"log\.message\.timestamp\.after": r"timestamp|past_the_last_stable|^old_formats\.",
    r"log\.message\.timestamp\.(?!after)|message\.max\.bytes": (
        r"produce|Produce|timestamp|codecs|offsets"
    ),
    r"(compression\.type|log\.cleanup\.policy)": r"produce|Produce|Fetch|ListOffsets|^[bc]\w+\.",
    r"num\.partitions|default\.replication": (
        r"CreateTopics|topics|auto_created|^streams_|describes_its_own"
    ),
    r"offsets\.topic\.num": r"describes_its_own",
    r"log\.(?!retention\.check)|message\.max|min\.in|unclean": r"^(behaviour|clients)\..*config",
}
SEE_THE_FEATURES = r"^features\.|ApiVersions"
SEE_FEATURES = {
    "metadata.version": SEE_THE_FEATURES,
    "transaction.version": r"transaction|Txn|InitProducerId|ApiVersions",
    "group.version": r"consumer_|ConsumerGroup|ApiVersions",
    "share.version": r"share_|ApiVersions",
    "streams.version": r"streams_|StreamsGroup|ApiVersions",
    "eligible.leader.replicas.version": r"ApiVersions|^all_keys|Configs",
    "kraft.version": r"ApiVersions|Quorum|Voter|^features\.",
}


@dataclass(frozen=True)
class Doubt:
    reason: str
    pattern: str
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

    def against(self, name: str) -> str:
        """Return why a test, scenario or step cannot be judged whatever it gives, or ""."""
        reasons = (d.reason for d in self._doubts if d.prevents and re.search(d.pattern, name))
        return next(reasons, "")

    def reconsidered(self, check: Check) -> Check:
        """Return the check without the differences that the broker's age or settings explain."""
        if self._novelties:
            check = without_predated(check, self._novelties.explaining)
        kept, reason = [], ""
        for one in check.differences:
            name = check.id if "/test_" in check.id else _step_name(check.id, one.step)
            found = next((d.reason for d in self._doubts if re.search(d.pattern, name)), "")
            errors = errors_met(one)
            if self.has_acls and errors & DENIALS:
                found = found or f"the login lacks rights: {min(errors & DENIALS)}"
            if {(f.path, bool(f.expected)) for f in one.fields} == {("throttle_time_ms", False)}:
                found = found or "a quota throttles the run"
            paths = [f.path or name for f in one.fields] or [name]
            if self.has_acls and all("authorized_operations" in path for path in paths):
                found = found or "the login lacks rights: the broker lists fewer operations"
            if one.fields and all(map(self._is_the_node_id_by_chance, one.fields)):
                found = found or "needs a broker with node id 1"
            if one.api in VERIFIED and any(
                {str(f.expected), str(f.actual)} == UNVERIFIED_CODES for f in one.fields
            ):
                found = found or "on Kafka, a concurrent request can decide between these errors"
            if len(self._node_ids) > 1 and one.failure and errors & MISROUTED:
                found = found or ONE_BROKER
            if found:
                reason = found
                check.not_compared.append(one.step)
            else:
                kept.append(one)
        if reason and not kept:
            return replace(check, outcome=Outcome.NOT_JUDGED, reason=reason, differences=[])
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


def _step_name(check_id: str, step: str) -> str:
    return "/".join(check_id.split("/")[:2]) + f" {step}"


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
    for keys, pattern in SEE_SETTINGS.items():
        for name, differs in touched.items():
            if re.match(keys, name) and (differs or "config" in pattern):
                yield Doubt(f"assumes the default of {name}", pattern)


def _of_the_cluster(plan: RunPlan, target: Target, recording: Recording) -> Iterator[Doubt]:
    def value(name: str) -> str | None:
        return target.settings.get(name, (None,))[0]

    if not plan.is_disposable:
        yield Doubt(DISPOSABLE, CHANGING, prevents=True)
        if may_have_old_coordinator(find_release(plan.release), target):
            yield Doubt(DISPOSABLE, STUCK_IN_THE_OLD_COORDINATOR, prevents=True)
    yield Doubt("assumes that no share group has been used", SEE_THE_SHARE_TOPIC)
    if len(target.nodes) > 1:
        yield Doubt(ONE_BROKER, NEED_ONE_BROKER, prevents=True)
        yield Doubt(ONE_BROKER, SEE_OTHER_BROKERS)
    if value(AUTO_CREATION) != "true":
        reason = f"needs {AUTO_CREATION}=true"
        yield Doubt(reason, NEED_AUTO_CREATION, prevents=value(AUTO_CREATION) is not None)
    protocols = value(PROTOCOLS), find_release(plan.release).key("BROKER", PROTOCOLS).default
    is_on, is_on_by_default = (one is None or "consumer" in one.lower() for one in protocols)
    if is_on_by_default and not is_on:
        yield Doubt(f"needs consumer in {PROTOCOLS}", NEED_THE_CONSUMER_PROTOCOL, prevents=True)
    if value("delete.topic.enable") == "false":
        yield Doubt("needs delete.topic.enable=true", NEED_DELETION, prevents=True)
    if str(target.node_id) != recording.settings.get("node.id", "1"):
        yield Doubt("needs a broker with node id 1", SEE_THE_NODE_ID)
    if login.chosen() is not None:
        yield Doubt("assumes a connection without a login", SEE_A_LOGIN)
    for name, level in _recorded_levels(recording).items():
        if target.features and target.features.get(name, 0) != level and name in SEE_FEATURES:
            # A broker that predates a feature is judged by the versions that it has.
            pattern = SEE_FEATURES[name] if name in target.features else SEE_THE_FEATURES
            yield Doubt(f"assumes {name} at level {level}", pattern)


def _recorded_levels(recording: Recording) -> dict[str, int]:
    observed = recording.scenarios.get("api_versions.versions")
    for entry in observed.transcript if observed else ():
        answer: Any = entry.answer
        if isinstance(answer, dict) and answer.get("finalized_features"):
            levels = {one["name"]: one["max_version_level"] for one in answer["finalized_features"]}
            return dict.fromkeys(SEE_FEATURES, 0) | levels
    return {}

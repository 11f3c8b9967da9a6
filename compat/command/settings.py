"""The settings in which a broker is unlike the recorded one, and those that kbroker can take.

The values come from someone else's broker. So a local kbroker gets only numbers, switches and a few
listed words, and never an address, a path, a class, a secret or a setting of the quorum.
"""

import re
from typing import TYPE_CHECKING, Any

from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.broker_values import broker_keys
from kbroker.config.definition.key import BOOLEAN, DOUBLE, INT, LONG, SHORT
from kbroker.controller.features import KRAFT_VERSION, METADATA_VERSION

from .target import DEFAULT_SOURCE

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import Release
    from kbroker.compat.differential.recording import Recording

    from .target import Target

FIXED_LEVELS = METADATA_VERSION, KRAFT_VERSION  # the features that a running kbroker cannot lower
TEXTS = (
    *("broker.rack", "compression.type", "log.cleanup.policy", "log.message.timestamp.type"),
    *("group.consumer.assignors", "group.consumer.migration.policy"),
    *("group.coordinator.rebalance.protocols", "group.streams.rack.aware.assignment.tags"),
    "errors.deadletterqueue.topic.name.prefix",
)
PLAIN_VALUE = re.compile(r"[\w.,:/+-]{0,200}", re.ASCII)
# Numbers and switches of the quorum and of logins, and those that claim memory, disk or threads.
WITHHELD = re.compile(
    r"^(controller\.quorum|(internal\.)?metadata|broker|node|sasl|ssl)\."
    r"|preallocate|buffer\.(size|bytes)|threads|fetchers"
)
PARTITIONS_MAX = 1000  # of a topic with the default number, or of an internal one


def changed_settings(target: Target, recording: Recording) -> dict[str, str | None]:
    """Return the configs that have another value or source, because someone has set them.

    A value is None if it is secret, or if a synonym is set in its place.
    """
    theirs: Any = _recorded(recording, "all_keys.of_a_broker", "broker") or {}
    changed = {}
    for name, (value, source) in target.settings.items():
        their_value, their_source, *_ = theirs.get(name, (None, DEFAULT_SOURCE))
        if isinstance(their_value, bool):  # the recording has no value, since it is the node's own
            continue
        is_set = source != DEFAULT_SOURCE or their_source != DEFAULT_SOURCE
        if is_set and (value, source) != (their_value, their_source):
            changed[name] = value
    return changed


def changed_levels(target: Target, recording: Recording) -> dict[str, int]:
    """Return the features that the broker supports, and has at another level."""
    theirs = recorded_levels(recording)
    return {name: one for name, one in target.features.items() if one != theirs.get(name, 0)}


def recorded_levels(recording: Recording) -> dict[str, int]:
    """Return the recorded broker's features that are above level 0."""
    observed = recording.scenarios.get("api_versions.versions")
    for entry in observed.transcript if observed else ():
        answer: Any = entry.answer
        if isinstance(answer, dict) and answer.get("finalized_features"):
            return {one["name"]: one["max_version_level"] for one in answer["finalized_features"]}
    return {}


def taken_by_kbroker(settings: Mapping[str, str], release: Release) -> dict[str, str]:
    """Return the settings that are safe for a local kbroker, and that it accepts and follows."""
    left = {name: value for name, value in settings.items() if _is_safe(name, value, release)}
    taken: dict[str, str] = {}
    # A value may be valid only after another has moved its bound, so this takes several passes.
    for _ in range(len(left)):
        before = len(taken)
        for name in sorted(left.keys() - taken.keys()):
            if _is_valid(taken | {name: left[name]}, release):
                taken[name] = left[name]
        if len(taken) == before:
            break
    return taken


def _is_safe(name: str, value: str, release: Release) -> bool:
    key = broker_keys(release).get(name)
    if key is None or not PLAIN_VALUE.fullmatch(value):
        return False
    # A default for topics shows in their configs, even if kbroker does not act on it.
    if not (key.has_effect or name.startswith("log.")):
        return False
    if name.endswith(".assignors") and "." in value:  # the name of a class
        return False
    if name.endswith("num.partitions"):
        return value.isdigit() and int(value) <= PARTITIONS_MAX
    is_number = key.type in (BOOLEAN, SHORT, INT, LONG, DOUBLE)
    return name in TEXTS or (is_number and not WITHHELD.search(name))


def _is_valid(settings: Mapping[str, str], release: Release) -> bool:
    try:
        BrokerConfig({**settings, "kbroker.release": release.name})
    except ConfigError:
        return False
    return True


def _recorded(recording: Recording, scenario: str, step: str) -> Any:
    observed = recording.scenarios.get(scenario)
    return observed and next((e.answer for e in observed.transcript if e.step == step), None)

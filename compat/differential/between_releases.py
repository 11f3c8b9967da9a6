"""Differences between two releases of Apache Kafka, and their causes in `kbroker/releases`.

Each difference has a cause in the data of the two releases: an API's versions, a feature's levels,
a key, a limit of the decoder, or a behaviour that has a name there.
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, NamedTuple

from .compare import ABSENT, UNHEARD
from .peer import ANSWERED, CLOSED
from .run import compare_played

if TYPE_CHECKING:
    from kbroker.releases.behaviour import Behaviour
    from kbroker.releases.release import ConfiguredResource, Release
    from kbroker.wire.limits import Limits

    from .compare import Difference
    from .recording import Recording
    from .tree import Tree

API_VERSIONS = 18
METADATA_VERSION = "metadata.version"
FAILS_WITHIN = "a clear error"  # the name of the choice
RESOURCES: tuple[ConfiguredResource, ...] = ("BROKER", "TOPIC", "GROUP", "CLIENT_METRICS")


class Cause(NamedTuple):
    """The cause of a difference. `kind` is api, feature, key, limit or behaviour."""

    kind: str
    name: str


# Behaviours by the steps that show them.
SHOWN = {
    "share_groups.members: * emptied": "assigns_to_empty_groups",
    "share_groups.offsets: * an added partition": "shares_added_partitions_from_start",
    "share_groups.coordinator: negative epochs": "refuses_negative_share_epochs",
    "share_groups.coordinator: from 6": "keeps_highest_share_start_offset",
    "share_groups.coordinator: fenced": "has_one_text_for_state_epochs",
    "share_groups.coordinator: an old state": "has_one_text_for_state_epochs",
    "consumer_groups.states: * emptied": "assigns_to_empty_groups",
    "consumer_groups.settings: * prefers another assignor": "reassigns_for_another_assignor",
    "consumer_migration.online: malformed subscription": "checks_classic_joins_of_consumer_groups",
    "streams_groups.states: * emptied": "assigns_to_empty_groups",
    "streams_groups.static_members: *": "has_static_streams_members",
    "*streams_*: *instance_id*": "has_static_streams_members",
    "streams_groups.standbys: another: *": "changes_task_roles_in_place",
    "boundaries.streams_apis: * topology=None": "tracks_task_offsets",
    "streams_groups.task_offsets: *": "tracks_task_offsets",
    "streams_groups.errors: *warmup_tasks*": "tracks_task_offsets",
    "configs.resources: v* 32 '*' *.ms=1": "shows_bounds_of_group_keys",
    "configs.resources: v* 32 '*' *.replicas=100": "shows_bounds_of_group_keys",
    "configs.resources: v* 4 '*' log.cleanup.policy=*,*": "refuses_repeated_entries",
    "features.telemetry: expands too far": "limits_decompressed_telemetry",
    "cordoned.everywhere: * on demand": "refuses_cordoned_brokers",
}
# Behaviours that need other settings than those of a recording (test_consumer_limits.py).
NOT_RECORDED = {"replaces_members_of_full_groups"}
# Behaviours that clients do not see.
AT_START = {"formats_with_snapshot", "says_that_broker_id_is_deprecated"}


def differences(old: Recording, new: Recording) -> list[Difference]:
    """Return the differences in the steps that both recordings have.

    Steps in which the older release fails internally are left out: kbroker returns a clear error
    there, whichever release it imitates.
    """
    report = compare_played(old, str(new), new.scenarios).report
    return [
        difference
        for parting in report.partings
        for difference, choice in parting.fields
        if difference.path not in ("(end)", UNHEARD) and (choice and choice.name) != FAILS_WITHIN
    ]


def causes(old: Release, new: Release) -> set[Cause]:
    """Return every difference in the two releases' data that clients can see."""
    apis = [key for key in range(200) if old.api_versions(key) != new.api_versions(key)]
    features = [name for name, level in _levels(new).items() if _levels(old).get(name) != level]
    return {
        *(Cause("api", str(key)) for key in apis),
        *(Cause("feature", name) for name in features),
        *(Cause("key", name) for name in _new_keys(old, new)),
        *(Cause("limit", name) for name in _unlike(old.limits, new.limits)),
        *(
            Cause("behaviour", name)
            for name in _unlike(old.behaviour, new.behaviour)
            if name not in AT_START | NOT_RECORDED
        ),
    }


def cause_of(difference: Difference, old: Release, new: Release) -> Cause | None:
    """Return the cause of a difference in the releases' data, or None if there is none."""
    step, path = f"{difference.scenario}: {difference.step}", difference.path
    left, right = difference.left, difference.right
    behaviours = (name for pattern, name in SHOWN.items() if fnmatchcase(step, pattern))
    if behaviour := next(behaviours, None):
        return Cause("behaviour", behaviour)
    if path == "task_offset_interval_ms" or re.match(r"(Task\w+|WarmupTasks) are not", str(left)):
        return Cause("behaviour", "tracks_task_offsets")
    if found := re.fullmatch(r"api_keys\.(\d+)(?:\.max_version)?", path):
        key = int(found[1])
        versions = old.api_versions(key), new.api_versions(key)
        is_so = (_latest(left), _latest(right)) == tuple(each and each[1] for each in versions)
        return Cause("api", found[1]) if is_so else None
    if found := re.fullmatch(r"\w+_features\.(.+)\.\w+_version(?:_level)?", path):
        is_so = (left, right) == (_levels(old)[found[1]], _levels(new)[found[1]])
        return Cause("feature", found[1]) if is_so else None
    if step.startswith("frames.headers: ApiVersions v"):
        return Cause("api", str(API_VERSIONS))  # it lists its own versions
    if (left, right) == (ANSWERED, CLOSED):
        return Cause("limit", "elements_max" if "elements" in step else "tagged_fields_max")
    if difference.scenario.startswith("features."):
        said = f"{step} {left} {right}"
        return next((one for one in causes(old, new) if one.name in said), None)
    return _key(difference, _new_keys(old, new))


def _key(difference: Difference, new: set[str]) -> Cause | None:
    """Return the new config key that a difference is about as its cause, or None."""
    left, right = difference.left, difference.right
    if known := [name for name in new if name in difference.step]:
        pass
    elif left == ABSENT:
        known = [name for name in new if f".{difference.path}".endswith(f".{name}")]
    elif isinstance(left, list) and isinstance(right, list) and difference.path.endswith("configs"):
        names = [config["name"] for config in right if config not in left]
        known = names if new.issuperset(names) else []
    return Cause("key", max(known, key=len)) if known else None


def _levels(release: Release) -> dict[str, int]:
    """Return the highest level of each feature."""
    return {METADATA_VERSION: max(release.metadata_level_names), **release.features}


def _new_keys(old: Release, new: Release) -> set[str]:
    """Return the non-internal config keys that only the newer release has."""
    return {
        name
        for resource in RESOURCES
        for name in set(new.keys(resource)) - set(old.keys(resource))
        if not new.key(resource, name).internal
    }


def _unlike(one: Limits | Behaviour, other: Limits | Behaviour) -> list[str]:
    return [name for name in one._fields if getattr(one, name) != getattr(other, name)]


def _latest(value: Tree) -> Tree:
    """Return the maximum version, from an ApiVersions entry or from its field."""
    if isinstance(value, dict):
        return value["max_version"]
    return None if value == ABSENT else value

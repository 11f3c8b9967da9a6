"""Differences between two releases of Apache Kafka, and their causes in `kbroker/common/releases`.

Each difference has a cause in the data of the two releases: an API's versions, a feature's levels,
a key, a limit of the decoder, or a behaviour that has a name there.
"""

import re
from fnmatch import fnmatchcase
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat.compare import ABSENT, ANSWERED, CLOSED, UNHEARD
from kbroker.compat.differential.choices import plain
from kbroker.compat.differential.run import compare_observed
from kbroker.compat.differential.scenarios.all_keys import OWN_KEYS

from .before_4_0 import FEWER_RECORDS_BEFORE_4_0, MORE_RECORDS_BEFORE_4_0, SHOWN_BEFORE_4_0
from .coverage import BY_NAME

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.behaviour import Behaviour
    from kbroker.common.releases.release import ConfiguredResource, Release
    from kbroker.compat.compare import Difference
    from kbroker.compat.differential.recording import Recording
    from kbroker.compat.tree import Tree
    from kbroker.wire.limits import Limits

PRODUCE, FETCH, API_VERSIONS = 0, 1, 18
METADATA_VERSION = "metadata.version"
FAILS_WITHIN = "a clear error"  # the name of the choice
RESOURCES: tuple[ConfiguredResource, ...] = ("BROKER", "TOPIC", "GROUP", "CLIENT_METRICS")


class Cause(NamedTuple):
    """The cause of a difference. `kind` is api, feature, key, limit or behaviour."""

    kind: str
    name: str


# Behaviours by the steps that show them.
SHOWN = {
    "old_formats.refused: v? zstd from *": "adapts_old_fetches",
    "fetch.wrong_topics: v1[67] a follower": "sends_leader_endpoints_to_followers",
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
# Behaviours that no step of both recordings shows, and why.
NOT_RECORDED = {
    "replaces_members_of_full_groups": "needs other settings: test_consumer_limits.py",
    "has_consumer_protocol_preview": "needs other settings: test_consumer_preview.py",
    "names_missing_cluster_right": "needs an authorizer: test_secured.py",
    "explains_denied_broker_configs": "needs an authorizer: test_secured.py",
    "has_secured_oauth_package": "needs a SASL listener: test_oauthbearer.py",
    "requires_allowed_oauth_urls": "needs a SASL listener: test_oauthbearer.py",
    "requires_token_issuer_and_audience": "needs a SASL listener: test_oauthbearer.py",
    "accepts_repeated_scram_nonce": "needs a SASL listener: test_sasl.py",
    "denies_to_ranges": "kbroker's own rule for 4.3: test_older_releases.py",
    "defers_errors_while_marking": "shows only in the moment while markers are written",
    "keeps_transaction_start_time": "no step describes an id between transactions: test_shard.py",
    "hashes_metadata_partitions": "the comparison ignores this order: test_metadata.py",
    "forgets_disconnected_telemetry": "only the newer release has the preparation that shows it",
    "stores_topic_ids_of_offsets": "shows only in the stored records",
}
# Behaviours that clients do not see.
AT_START = {"formats_with_snapshot", "says_that_broker_id_is_deprecated"}


def differences(old: Recording, new: Recording) -> list[Difference]:
    """Return the differences in the steps that both recordings have.

    Steps in which the older release fails internally are left out: kbroker returns a clear error
    there, whichever release it imitates.
    """
    report = compare_observed(old, str(new), new.scenarios).report
    return [
        difference
        for parting in report.partings
        for difference, choice in parting.fields
        if difference.path not in ("(end)", UNHEARD) and (choice and choice.name) != FAILS_WITHIN
    ]


@cache
def causes(old: Release, new: Release) -> set[Cause]:
    """Return every difference in the two releases' data that clients can see."""
    apis = [key for key in range(200) if old.api_versions(key) != new.api_versions(key)]
    features = [name for name, level in _levels(new).items() if _levels(old).get(name) != level]
    return {
        *(Cause("api", str(key)) for key in apis),
        *(Cause("feature", name) for name in features),
        *(Cause("key", name) for name in _changed_keys(old, new)),
        *(Cause("limit", name) for name in _unlike(old.limits, new.limits)),
        *(
            Cause("behaviour", name)
            for name in _unlike(old.behaviour, new.behaviour)
            if name not in AT_START and name not in NOT_RECORDED
        ),
    }


def cause_of(difference: Difference, old: Release, new: Release) -> Cause | None:
    """Return the cause of a difference in the releases' data, or None if there is none."""
    step, path = f"{difference.scenario}: {difference.step}", difference.path
    left, right = difference.left, difference.right
    shown = (Cause("behaviour", name) for one, name in SHOWN.items() if fnmatchcase(step, one))
    if cause := next((each for each in shown if each in causes(old, new)), None):
        return cause
    if path == "task_offset_interval_ms" or re.match(r"(Task\w+|WarmupTasks) are not", str(left)):
        return Cause("behaviour", "tracks_task_offsets")
    if found := re.fullmatch(r"api_keys\.(\d+)(?:\.(\w+))?", path):
        stated = [_stated(_api(release, int(found[1])), found[2]) for release in (old, new)]
        return Cause("api", found[1]) if [left, right] == stated else None
    if found := re.fullmatch(r"(\w+)_features\.(.+?\.version)(?:\.(\w+))?", path):
        stated = [_stated(_feature(one, found[1], found[2]), found[3]) for one in (old, new)]
        return Cause("feature", found[2]) if [left, right] == stated else None
    if step.startswith("frames.headers: ApiVersions v"):
        return Cause("api", str(API_VERSIONS))  # it lists its own versions
    if (left, right) == (ANSWERED, CLOSED):
        return Cause("limit", "elements_max" if "elements" in step else "tagged_fields_max")
    api = BY_NAME.get(difference.api)
    if api and left == CLOSED and not old.has_api(api.key, difference.version):
        return Cause("api", str(api.key))
    if old.has_api(FETCH, 0) and (cause := _before_4_0(difference)):
        return cause
    if difference.scenario.startswith("features."):
        said = f"{step} {left} {right}"
        return next((one for one in causes(old, new) if one.name in said), None)
    return _key(difference, _changed_keys(old, new))


def _before_4_0(difference: Difference) -> Cause | None:
    d = difference
    if (d.api == "Fetch" and d.path.endswith(".records")) and (
        (d.scenario in MORE_RECORDS_BEFORE_4_0 and _begins_with(d.left, d.right))
        or (d.scenario in FEWER_RECORDS_BEFORE_4_0 and _begins_with(d.right, d.left))
    ):
        return Cause("api", str(PRODUCE))
    text = plain(f"{d.api} {d.scenario}: {d.step} | {d.path} | {d.left} | {d.right}")
    for cause, patterns in SHOWN_BEFORE_4_0.items():
        if any(fnmatchcase(text, pattern) for pattern in patterns):
            return Cause(*cause)
    return None


def _begins_with(longer: Tree, shorter: Tree) -> bool:
    if not (isinstance(longer, list) and isinstance(shorter, list) and shorter):
        return False
    return longer[: len(shorter)] == shorter


def _key(difference: Difference, changed: set[str]) -> Cause | None:
    """Return the changed config key that a difference is about as its cause, or None."""
    left, right, path = difference.left, difference.right, difference.path
    if known := [name for name in changed if name in difference.step]:
        pass
    elif isinstance(left, list) and isinstance(right, list) and path.endswith("configs"):
        names = [config["name"] for config in right if config not in left]
        known = names if changed.issuperset(names) else []
    else:
        key = re.sub(r"^.*\bconfigs\.|(\[\d+\]|\.value|\.synonyms.*)$", "", path)
        known = [key] if key in changed else []
    return Cause("key", max(known, key=len)) if known else None


def _levels(release: Release) -> dict[str, int]:
    """Return the highest level of each feature."""
    return {METADATA_VERSION: max(release.metadata_level_names), **release.features}


@cache
def _changed_keys(old: Release, new: Release) -> set[str]:
    """Return the config keys that only one release describes, or that differ in what is shown."""
    return {
        name
        for resource in RESOURCES
        for name in {*old.keys(resource), *new.keys(resource)}
        if _described(old, resource, name) != _described(new, resource, name)
    }


def _described(release: Release, resource: ConfiguredResource, name: str) -> tuple[object, ...]:
    """Return what clients learn of a key. The scenarios try the limits only of topics' keys."""
    if not release.has_key(resource, name) or (key := release.key(resource, name)).internal:
        return ()
    limits = key.validator if resource == "TOPIC" else None
    return key.type, name in OWN_KEYS or key.default, key.mode == "read-only", limits


def _unlike(one: Limits | Behaviour, other: Limits | Behaviour) -> list[str]:
    return [name for name in one._fields if getattr(one, name) != getattr(other, name)]


def _api(release: Release, key: int) -> Mapping[str, Tree] | None:
    """Return the entry of ApiVersions for an API, or None if the release lacks it."""
    if (versions := release.api_versions(key)) is None:
        return None
    return {"api_key": key, "min_version": versions[0], "max_version": versions[1]}


def _feature(release: Release, listed: str, name: str) -> Mapping[str, Tree] | None:
    """Return a feature's entry among the "supported" or "finalized" ones of a new cluster."""
    if name not in _levels(release):
        return None
    levels = release.metadata_level_names
    if listed == "supported":
        lowest = min(levels) if name == METADATA_VERSION else 0
        return {"name": name, "min_version": lowest, "max_version": _levels(release)[name]}
    level = release.default_levels(max(levels)).get(name, max(levels))
    return {"name": name, "max_version_level": level, "min_version_level": level}


def _stated(entry: Mapping[str, Tree] | None, field: str | None) -> Tree:
    """Return an entry, or one of its fields, as it appears in a difference."""
    return ABSENT if entry is None else entry[field] if field else entry

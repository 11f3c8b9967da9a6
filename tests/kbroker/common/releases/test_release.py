"""The APIs, feature levels, limits and errors of each supported Kafka release."""

import pytest

from kbroker.common.releases.release import (
    NEWEST,
    RELEASES,
    UnknownRelease,
    find_release,
)
from kbroker.wire.errors import ErrorCode

OLD, NEW = RELEASES["4.3"], RELEASES["4.4"]


@pytest.mark.parametrize(
    ("text", "name"), [("4.3", "4.3"), ("4.3.0", "4.3"), ("4.3.2", "4.3"), ("4.4", "4.4")]
)
def test_a_release_is_found_by_its_minor_or_patch_version(text: str, name: str) -> None:
    assert find_release(text) is RELEASES[name]


@pytest.mark.parametrize("text", ["", "4", "4.2", "5.0", "4.4-IV2", "4.4.x", "newest", "4.4."])
def test_an_unknown_release_is_rejected_with_the_list_of_known_ones(text: str) -> None:
    with pytest.raises(UnknownRelease, match=r"it knows 3\.9, 4\.3 and 4\.4"):
        find_release(text)


def test_the_newest_release_has_the_latest_version_of_every_api() -> None:
    assert NEWEST is NEW
    for release in RELEASES.values():
        for key in range(100):
            if (versions := release.api_versions(key)) is not None:
                assert NEWEST.has_api(key, versions[1])


def test_release_3_9_has_apis_that_all_start_at_version_0() -> None:
    release = RELEASES["3.9"]
    keys = [key for key in range(100) if release.has_api(key)]
    assert (len(keys), max(keys)) == (63, 81)  # with the two for telemetry, which need a plugin
    assert all(release.has_api(key, 0) for key in keys)
    assert [release.has_api(0, version) for version in (11, 12)] == [True, False]
    assert [NEW.has_api(0, version) for version in (2, 3)] == [False, True]


def test_release_3_9_has_its_own_features_errors_and_records() -> None:
    release = RELEASES["3.9"]
    assert list(release.metadata_level_names) == list(range(1, 22))
    assert release.features == {"kraft.version": 1}
    assert [release.has_error(code) for code in (127, 128)] == [True, False]
    later = {code: text for code, _, _, text in OLD.errors}
    # No response of that release carries the general text of these two.
    assert {code for code, _, _, text in release.errors if text != later[code]} == {
        ErrorCode.INVALID_GROUP_ID,
        ErrorCode.GROUP_MAX_SIZE_REACHED,
    }
    assert release.record_versions("RegisterBrokerRecord") == (0, 3)
    assert release.record_versions("ClearElrRecord") is None


@pytest.mark.parametrize(
    ("key", "old", "new"),
    [(0, (3, 13), (3, 13)), (18, (0, 4), (0, 5)), (42, (0, 2), (0, 3)), (94, None, (0, 0))],
)
def test_each_release_has_its_own_api_version_ranges(
    key: int, old: tuple[int, int] | None, new: tuple[int, int] | None
) -> None:
    assert (OLD.api_versions(key), NEW.api_versions(key)) == (old, new)


@pytest.mark.parametrize("key", [4, 5, 52, 62])
def test_zookeeper_and_controller_only_apis_are_in_no_release(key: int) -> None:
    assert OLD.api_versions(key) is None
    assert NEW.api_versions(key) is None


def test_each_release_has_its_own_feature_levels_and_defaults() -> None:
    assert max(OLD.metadata_level_names.items()) == (30, "4.3-IV0")
    assert max(NEW.metadata_level_names.items()) == (33, "4.4-IV2")
    assert NEW.metadata_changes - OLD.metadata_changes == {32, 33}
    assert (OLD.features["share.version"], NEW.features["share.version"]) == (1, 2)
    assert list(OLD.default_levels(30).items()) == [
        ("kraft.version", 1),
        ("group.version", 1),
        ("transaction.version", 2),
        ("eligible.leader.replicas.version", 1),
        ("share.version", 1),
        ("streams.version", 1),
    ]
    assert NEW.default_levels(30)["share.version"] == 1
    assert NEW.default_levels(31)["share.version"] == 2
    assert NEW.default_levels(27)["share.version"] == 0
    assert NEW.dependencies("eligible.leader.replicas.version", 1) == {"metadata.version": 23}
    assert NEW.dependencies("share.version", 2) == {}


def test_only_release_4_4_limits_array_lengths_and_tagged_fields() -> None:
    assert (OLD.limits.elements_max, OLD.limits.tagged_fields_max) == (None, None)
    assert (NEW.limits.elements_max, NEW.limits.tagged_fields_max) == (1_000_000, 10_000)


def test_only_the_fenced_state_epoch_message_differs_between_releases() -> None:
    """A handler that returns such an error must take its message from the release."""
    newest = {code: text for code, _, _, text in NEW.errors}
    reworded = {code for code, _, _, text in OLD.errors if text != newest[code]}
    assert reworded == {ErrorCode.FENCED_STATE_EPOCH}  # a share state error


def test_the_error_code_enum_matches_the_newest_release() -> None:
    theirs = [(code, name, retriable, text) for code, name, retriable, text in NEW.errors]
    assert theirs == [(int(e), e.name, e.retriable, e.message) for e in ErrorCode]

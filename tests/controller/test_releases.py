"""The names of metadata.version's levels, as each release of Apache Kafka has them."""

import pytest

from kbroker.common.releases.release import DEFAULT, RELEASES, Release
from kbroker.controller.features import KRAFT_VERSION, METADATA_VERSION, UnsupportedLevel, levels_of
from kbroker.controller.releases import metadata_level, release_levels


@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
def test_every_supported_metadata_version_has_a_unique_name(release: Release) -> None:
    low, high = levels_of(release).supported[METADATA_VERSION]
    names = release.metadata_level_names
    assert list(names) == list(range(low, high + 1))
    assert len(set(names.values())) == len(names)


@pytest.mark.parametrize(
    ("name", "level"),
    [
        ("3.3", 7),
        ("3.3-IV3", 7),
        ("3.7-IV4", 19),
        ("3.9.1", 21),
        ("4.0", 25),
        ("4.0.1", 25),
        ("4.0-IV0", 22),
        ("4.3", 30),
        ("4.3.0", 30),
        ("4.3-IV0", 30),
        ("4.3-IV1", None),
        ("4.3-iv0", None),
        ("4.4", 33),
        ("4.4-IV0", 31),
        ("4.5", None),
        ("4", None),
        ("3.3-IV2", None),
        ("", None),
        ("4.3.0.0", None),
    ],
)
def test_a_metadata_version_is_found_by_its_name_or_by_a_release_number(
    name: str, level: int | None
) -> None:
    assert metadata_level(name, DEFAULT) == level


def test_emulating_kafka_4_3_does_not_accept_metadata_version_4_4() -> None:
    assert metadata_level("4.3", RELEASES["4.3"]) == 30
    assert metadata_level("4.4", RELEASES["4.3"]) is None


@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
def test_the_newest_levels_of_a_release_are_the_fresh_cluster_levels_plus_kraft_version(
    release: Release,
) -> None:
    levels = levels_of(release)
    newest = levels.supported[METADATA_VERSION][1]
    assert release_levels(newest, release) == {**levels.fresh, KRAFT_VERSION: 1}


_4_1 = {
    "kraft.version": 1,
    "group.version": 1,
    "transaction.version": 2,
    "eligible.leader.replicas.version": 1,
}


@pytest.mark.parametrize(
    ("name", "raised"),
    [
        ("3.8", {}),
        ("3.9", {"kraft.version": 1}),
        ("4.0-IV1", {"kraft.version": 1, "group.version": 1}),
        ("4.0", {"kraft.version": 1, "group.version": 1, "transaction.version": 2}),
        ("4.1-IV0", _4_1),
        ("4.1", _4_1),
        ("4.2-IV0", {**_4_1, "share.version": 1}),
        ("4.2-IV1", {**_4_1, "share.version": 1, "streams.version": 1}),
    ],
)
def test_an_older_release_enables_only_the_features_of_its_time(
    name: str, raised: dict[str, int]
) -> None:
    level = metadata_level(name, DEFAULT)
    assert level is not None
    levels = release_levels(level, DEFAULT)
    assert levels.pop(METADATA_VERSION) == level
    assert {feature: number for feature, number in levels.items() if number} == raised


def test_the_preview_levels_of_release_3_9_are_advertised_but_refused() -> None:
    levels = levels_of(RELEASES["3.9"])
    assert levels.supported == {"metadata.version": (1, 21), "kraft.version": (0, 1)}
    levels.check("metadata.version", 7)
    with pytest.raises(UnsupportedLevel, match="KRaft's previews"):
        levels.check("metadata.version", 6)

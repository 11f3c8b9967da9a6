"""UpdateFeatures: the allowed level changes, Kafka's error messages, and the records written."""

from dataclasses import replace

import pytest

from kbroker.controller.features import METADATA_VERSION
from kbroker.controller.image.metadata_image import ControllerImage
from kbroker.controller.image.to_records import controller_record
from kbroker.controller.state.features import decide_update_features
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from kbroker.wire.records.config_record import ConfigRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.no_op_record import NoOpRecord
from tests.controller.parts import LEVELS, SETTINGS, Cluster

MV, ELR, KRAFT = "metadata.version", "eligible.leader.replicas.version", "kraft.version"
UPGRADE, SAFE, UNSAFE = 1, 2, 3
BROKER = 4

HIGHEST = {
    ELR: 1,
    "group.version": 1,
    "share.version": 2,
    "streams.version": 1,
    "transaction.version": 2,
}

# As `kafka-storage format --release-version` leaves it.
RELEASES = {
    "3.3": {MV: 7},
    "3.9": {MV: 21},
    "4.0": {MV: 25, "group.version": 1, "transaction.version": 2},
}


def to(name: str, level: int, upgrade_type: int = UPGRADE) -> FeatureUpdateKey:
    return FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=upgrade_type)


@pytest.mark.parametrize(
    ("update", "problem"),
    [
        (
            to("nosuch", 1),
            "Invalid update version 1 for feature nosuch. Local controller 1 does not support this "
            "feature.",
        ),
        (
            to("nosuch", 0),
            "Invalid update version 0 for feature nosuch. Feature nosuch not found.",
        ),
        (
            to(KRAFT, 2),
            "Invalid update version 2 for feature kraft.version. Local controller 1 only supports "
            "versions 0-1",
        ),
        (
            to(KRAFT, 1, SAFE),
            "Invalid update version 1 for feature kraft.version. Can't downgrade to a newer "
            "version.",
        ),
        *(
            (
                to(name, highest + 1),
                f"Invalid update version {highest + 1} for feature {name}. Local controller 1 only "
                f"supports versions 0-{highest}",
            )
            for name, highest in HIGHEST.items()
        ),
        (
            to(MV, 34),
            "Invalid update version 34 for feature metadata.version. Local controller 1 only "
            "supports versions 7-33",
        ),
        (
            to(MV, 6, SAFE),
            "Invalid update version 6 for feature metadata.version. Local controller 1 only "
            "supports versions 7-33",
        ),
        (
            to(MV, -1, SAFE),
            "Invalid update version -1 for feature metadata.version. A feature version cannot be "
            "less than 0.",
        ),
        (
            to("group.version", 0),
            "Invalid update version 0 for feature group.version. Can't downgrade the version of "
            "this feature without setting the upgrade type to either safe or unsafe downgrade.",
        ),
        (
            to(MV, 29, SAFE),
            "Unsupported metadata.version downgrade from 33 to 29. Refusing to perform the "
            "requested downgrade because it might delete metadata information.",
        ),
        (
            to(MV, 7, UNSAFE),
            "Unsupported metadata.version downgrade from 33 to 7. Unsafe metadata downgrade is not "
            "supported in this version.",
        ),
        *(
            (
                to("group.version", level, upgrade_type),
                f"Invalid update version {level} for feature group.version. The controller does "
                "not support the given upgrade type.",
            )
            for upgrade_type in (0, 4, -1)
            for level in (0, 1, 2)
        ),
    ],
)
def test_one_invalid_feature_update_fails_the_whole_request(
    update: FeatureUpdateKey, problem: str
) -> None:
    response, records = Cluster().update_features(to("share.version", 0, SAFE), update)
    assert response.error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert response.error_message == (
        f"The update failed for all features since the following feature had an error: {problem}"
    )
    assert records == ()


def test_an_upgrade_is_refused_while_a_static_voter_has_not_registered() -> None:
    cluster = Cluster(levels=RELEASES["3.9"])
    settings = replace(SETTINGS, static_voters=(1, 2))
    request = UpdateFeaturesRequest(feature_updates=[to(MV, 25)])
    result = decide_update_features(cluster.context(settings=settings), request)
    assert result.records == ()
    assert result.response.error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert result.response.error_message == (
        "The update failed for all features since the following feature had an error: Invalid "
        f"update version 25 for feature {MV}. controller 2 has not registered, and may not support "
        "this feature"
    )
    other = ControllerImage(
        controller_id=2, incarnation_id=b"i" * 16, endpoints={}, features=dict(LEVELS.supported)
    )
    cluster.commit([controller_record(other)])
    result = decide_update_features(cluster.context(settings=settings), request)
    assert result.response.error_code == ErrorCode.NONE


def test_an_empty_feature_update_succeeds_and_writes_nothing() -> None:
    response, records = Cluster().update_features()
    assert (response.error_code, response.error_message, records) == (0, None, ())


@pytest.mark.parametrize("upgrade_type", [UPGRADE, SAFE, UNSAFE])
def test_setting_a_feature_to_its_current_level_writes_the_record_again(upgrade_type: int) -> None:
    response, records = Cluster().update_features(to("group.version", 1, upgrade_type))
    assert response.error_code == 0
    assert records == (FeatureLevelRecord(name="group.version", feature_level=1),)


@pytest.mark.parametrize("upgrade_type", [UPGRADE, SAFE, UNSAFE])
def test_disabling_a_feature_that_is_already_disabled_succeeds(upgrade_type: int) -> None:
    cluster = Cluster(levels=RELEASES["3.9"])
    response, records = cluster.update_features(to("group.version", 0, upgrade_type))
    assert (response.error_code, response.error_message) == (0, None)
    assert records == (FeatureLevelRecord(name="group.version", feature_level=0),)


@pytest.mark.parametrize("upgrade_type", [SAFE, UNSAFE])
def test_a_feature_can_be_downgraded_and_upgraded_again(upgrade_type: int) -> None:
    cluster = Cluster()
    cluster.update_features(to("transaction.version", 0, upgrade_type))
    assert "transaction.version" not in cluster.image.features
    response, _ = cluster.update_features(to("transaction.version", 1, upgrade_type))
    assert response.error_message is not None
    assert "Can't downgrade to a newer version." in response.error_message
    cluster.update_features(to("transaction.version", 1))
    assert cluster.image.features["transaction.version"] == 1


def test_validate_only_writes_nothing() -> None:
    cluster = Cluster(levels=RELEASES["3.9"])
    response, records = cluster.update_features(to(MV, 30), to(ELR, 1), validate_only=True)
    assert (response.error_code, records) == (0, ())


def test_the_last_update_of_a_duplicate_feature_is_used() -> None:
    _, records = Cluster().update_features(to("group.version", 9), to("group.version", 1))
    assert records == (FeatureLevelRecord(name="group.version", feature_level=1),)


@pytest.mark.parametrize(
    ("current", "lowest"),
    [
        *((30, 30), (29, 23), (28, 23), (23, 23), (22, 17), (21, 17), (16, 15)),
        *((14, 14), (13, 13), (12, 11), (10, 8), (8, 8)),
    ],
)
def test_metadata_version_can_be_downgraded_only_if_no_metadata_is_lost(
    current: int, lowest: int
) -> None:
    for level in range(7, current):
        cluster = Cluster(levels={MV: current})
        response, _ = cluster.update_features(to(MV, level, SAFE))
        assert (response.error_code == 0) == (level >= lowest), level
        assert LEVELS.loses_metadata(current, level) == (level < lowest)


def test_metadata_version_can_be_upgraded_to_any_supported_level() -> None:
    for level in range(7, 31):
        cluster = Cluster(levels=RELEASES["3.3"])
        response, records = cluster.update_features(to(MV, level))
        assert response.error_code == 0
        assert records == (FeatureLevelRecord(name=MV, feature_level=level),)


def test_enabling_elr_requires_a_recent_enough_metadata_version() -> None:
    cluster = Cluster(levels=RELEASES["3.9"])
    response, _ = cluster.update_features(to(ELR, 1))
    assert response.error_message is not None
    assert response.error_message.endswith(
        "Invalid update version 1 for feature eligible.leader.replicas.version. "
        "eligible.leader.replicas.version could not be set to 1 because it depends on "
        "metadata.version level 23"
    )
    response, _ = cluster.update_features(to(ELR, 1), to(MV, 22))
    assert response.error_code == ErrorCode.INVALID_UPDATE_VERSION
    # Other updates in the same request count, in any order.
    response, _ = cluster.update_features(to(ELR, 1), to(MV, 23))
    assert response.error_code == 0
    assert cluster.image.elr_enabled


def test_enabling_elr_replaces_per_broker_min_isr_with_a_cluster_default() -> None:
    cluster = Cluster(levels=RELEASES["4.0"])
    own = ConfigRecord(
        resource_type=BROKER, resource_name="1", name="min.insync.replicas", value="2"
    )
    cluster.commit([own])
    _, records = cluster.update_features(to(ELR, 1))
    assert records == (
        ConfigRecord(resource_type=BROKER, resource_name="", name="min.insync.replicas", value="1"),
        ConfigRecord(
            resource_type=BROKER, resource_name="1", name="min.insync.replicas", value=None
        ),
        FeatureLevelRecord(name=ELR, feature_level=1),
    )
    cluster.update_features(to(ELR, 0, SAFE))
    assert cluster.image.configs == {(BROKER, ""): {"min.insync.replicas": "1"}}
    _, records = cluster.update_features(to(ELR, 1))
    assert records == (FeatureLevelRecord(name=ELR, feature_level=1),)


def test_every_broker_and_controller_must_support_the_level() -> None:
    cluster = Cluster(levels=RELEASES["3.9"])
    cluster.register(2, features={MV: (7, 25), "group.version": (0, 0)})
    response, _ = cluster.update_features(to(MV, 26))
    assert response.error_message is not None
    assert response.error_message.endswith("Broker 2 only supports versions 7-25")
    response, _ = cluster.update_features(to("group.version", 1))
    assert response.error_message is not None
    assert response.error_message.endswith("Broker 2 does not support this feature.")
    other = ControllerImage(
        controller_id=9, incarnation_id=b"i" * 16, endpoints={}, features={MV: (7, 24)}
    )
    cluster.commit([controller_record(other)])
    response, _ = cluster.update_features(to(MV, 25))
    assert response.error_message is not None
    assert response.error_message.endswith("Controller 9 only supports versions 7-24")


def test_kraft_version_is_upgraded_without_a_feature_record_and_cannot_be_downgraded() -> None:
    cluster = Cluster()
    assert cluster.update_features(to(KRAFT, 1), validate_only=True)[1] == ()
    assert cluster.kraft_version == 0
    assert cluster.update_features(to(KRAFT, 0))[1] == (NoOpRecord(),)
    assert cluster.update_features(to(KRAFT, 1))[1] == (NoOpRecord(),)
    assert cluster.kraft_version == 1
    assert cluster.update_features(to(KRAFT, 1))[1] == (NoOpRecord(),)
    assert cluster.update_features(to(KRAFT, 1, SAFE)) == (
        UpdateFeaturesResponse(error_message=None),
        (),
    )
    response, _ = cluster.update_features(to("group.version", 0, SAFE), to(KRAFT, 0, UNSAFE))
    assert response.error_message is not None
    assert response.error_message.endswith(
        "Invalid update version 0 for feature kraft.version. Can't downgrade the version of this "
        "feature."
    )
    assert cluster.kraft_version == 1
    assert cluster.image.features == LEVELS.fresh


def test_every_feature_except_metadata_version_supports_level_zero() -> None:
    lowest = {name: low for name, (low, _) in LEVELS.supported.items()}
    assert lowest.pop(METADATA_VERSION) > 0
    assert len(lowest) > 1
    assert set(lowest.values()) == {0}

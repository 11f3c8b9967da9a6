"""Decides UpdateFeatures: the levels at which the cluster runs (KIP-584, KIP-778, KIP-1022).

Either all of a request is changed or nothing, except in releases that decide each feature alone.

Source: FeatureControlManager, QuorumFeatures, Feature.validateVersion;
ConfigurationControlManager.maybeGenerateElrSafetyRecords.
"""

from typing import TYPE_CHECKING

from kbroker.controller.bootstrap import MIN_INSYNC_REPLICAS, cluster_min_isr
from kbroker.controller.features import (
    BOOTSTRAP_SINCE,
    CONTROLLER_REGISTRATION_SINCE,
    ELIGIBLE_LEADER_REPLICAS,
    KRAFT_VERSION,
    METADATA_VERSION,
)
from kbroker.controller.image.parts import NO_LEADER
from kbroker.wire.codes import CLUSTER_DEFAULT, ResourceType, UpgradeType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.update_features import UpdatableFeatureResult, UpdateFeaturesResponse
from kbroker.wire.records.config_record import ConfigRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.no_op_record import NoOpRecord
from kbroker.wire.records.partition_change_record import PartitionChangeRecord

from .result import Result

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.controller.context import DecisionContext
    from kbroker.controller.features import FeatureLevels
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.settings import ControllerSettings
    from kbroker.wire.message import Message
    from kbroker.wire.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest


_UPGRADE_TYPES = frozenset(UpgradeType)


def decide_update_features(
    context: DecisionContext, request: UpdateFeaturesRequest
) -> Result[UpdateFeaturesResponse]:
    """Update all requested features or none. The handler adds v0-1's per-feature results."""
    image, settings, kraft_version = context.image, context.settings, context.kraft_version
    # If a feature is listed twice, the last entry wins.
    updates = {each.feature: each for each in request.feature_updates}
    proposed = {**image.features, **{k: each.max_version_level for k, each in updates.items()}}
    if not settings.release.behaviour.updates_features_together:
        return _decide_each(context, updates, request.validate_only)
    records: list[Message] = []
    try:
        for update in updates.values():
            record = _update(image, update, proposed, settings, kraft_version)
            if record is not None:
                records.append(record)
    except RequestError as error:
        response = UpdateFeaturesResponse(
            error_code=error.code,
            error_message="The update failed for all features since the following feature had "
            f"an error: {error.message}",
        )
        return Result((), response)
    response = UpdateFeaturesResponse(error_message=None)
    if request.validate_only:
        return Result((), response)
    if ELIGIBLE_LEADER_REPLICAS in updates and proposed[ELIGIBLE_LEADER_REPLICAS] > 0:
        records = [*_min_isr_of_the_cluster(image, settings.min_insync_replicas), *records]
        if not image.elr_enabled:
            records += _forget_eligible_leaders(image)
    wanted = proposed.get(KRAFT_VERSION, kraft_version)
    return Result(
        tuple(records), response, kraft_version=wanted if wanted > kraft_version else None
    )


def _decide_each(
    context: DecisionContext, updates: Mapping[str, FeatureUpdateKey], validate_only: bool
) -> Result[UpdateFeaturesResponse]:
    """Update the features that can be, and give each its result, in the order of their names."""
    image, response = context.image, UpdateFeaturesResponse()
    records: list[Message] = []
    for name, update in sorted(updates.items()):
        result = UpdatableFeatureResult(feature=name, error_message=None)
        try:
            record = _update(image, update, image.features, context.settings, context.kraft_version)
        except RequestError as error:
            result.error_code, result.error_message = error.code, error.message
        else:
            records += [] if record is None or validate_only else [record]
        response.results.append(result)
    return Result(tuple(records), response)


def _update(
    image: MetadataImage,
    update: FeatureUpdateKey,
    proposed: Mapping[str, int],
    settings: ControllerSettings,
    kraft_version: int,
) -> Message | None:
    """Return the record for one feature update. Raises RequestError if the update is invalid."""
    name, level = update.feature, update.max_version_level
    # upgrade_type replaces v0's allow_downgrade, and Kafka's controller reads only upgrade_type.
    if update.upgrade_type not in _UPGRADE_TYPES:
        raise _invalid(update, "The controller does not support the given upgrade type.")
    current = kraft_version if name == KRAFT_VERSION else image.features.get(name, 0)
    if level < 0:
        raise _invalid(update, "A feature version cannot be less than 0.")
    for who, supported in _supporters(image, settings):
        low, high = supported.get(name, (0, 0))
        if not low <= level <= high:
            raise _invalid(
                update,
                f"{who} only supports versions {_range_text(low, high)}"
                if high
                else f"{who} does not support this feature.",
            )
    _check_voters(image, update, settings)
    is_upgrade = update.upgrade_type == UpgradeType.UPGRADE
    if level < current and is_upgrade:
        raise _invalid(
            update,
            "Can't downgrade the version of this feature without setting the upgrade type to "
            "either safe or unsafe downgrade.",
        )
    if level > current and not is_upgrade:
        raise _invalid(update, "Can't downgrade to a newer version.")
    if name == METADATA_VERSION:
        if level < current:
            _check_metadata_downgrade(update, current, settings)
    elif name == KRAFT_VERSION:
        if level < current:
            raise _invalid(update, "Can't downgrade the version of this feature.")
        if level > current and not settings.release.behaviour.upgrades_kraft_version:
            raise _invalid(update, "This level can only be chosen when the cluster is formatted.")
        # The quorum has control records of its own for it.
        return NoOpRecord() if is_upgrade else None
    elif settings.release.behaviour.updates_features_together:
        _check_dependencies(update, proposed, settings.levels)
    else:
        return None  # turning off an unknown feature changes nothing
    return FeatureLevelRecord(name=name, feature_level=level)


def _supporters(
    image: MetadataImage, settings: ControllerSettings
) -> Iterator[tuple[str, Mapping[str, tuple[int, int]]]]:
    """Yield a label and the supported feature ranges of each node that must accept a level."""
    yield f"Local controller {settings.node_id}", settings.levels.supported
    for broker in image.brokers.values():
        yield f"Broker {broker.broker_id}", broker.features
    if image.metadata_version >= CONTROLLER_REGISTRATION_SINCE:
        for controller in image.controllers.values():
            if controller.controller_id != settings.node_id:
                yield f"Controller {controller.controller_id}", controller.features


def _check_voters(
    image: MetadataImage, update: FeatureUpdateKey, settings: ControllerSettings
) -> None:
    """Raise RequestError if a voter has not registered its supported features."""
    if image.metadata_version < CONTROLLER_REGISTRATION_SINCE:
        return
    for voter in settings.static_voters:
        if voter != settings.node_id and voter not in image.controllers:
            raise _invalid(
                update, f"controller {voter} has not registered, and may not support this feature"
            )


def _range_text(low: int, high: int) -> str:
    return f"{low}-{high}" if low < high else str(low)


def _check_metadata_downgrade(
    update: FeatureUpdateKey, current: int, settings: ControllerSettings
) -> None:
    level = update.max_version_level
    if not settings.levels.loses_metadata(current, level):
        return
    if update.upgrade_type == UpgradeType.UNSAFE_DOWNGRADE:
        why = "Unsafe metadata downgrade is not supported in this version."
    else:
        why = (
            "Refusing to perform the requested downgrade because it might delete metadata "
            "information."
        )
    what = f"Unsupported metadata.version downgrade from {current} to {level}."
    if not settings.release.behaviour.updates_features_together:
        what = f"Invalid metadata.version {level}."
        if level < BOOTSTRAP_SINCE:
            first = settings.release.metadata_level_names[BOOTSTRAP_SINCE]
            why = f"Unable to set a metadata.version less than {first}"
    raise RequestError(ErrorCode.INVALID_UPDATE_VERSION, f"{what} {why}")


def _check_dependencies(
    update: FeatureUpdateKey, proposed: Mapping[str, int], levels: FeatureLevels
) -> None:
    name, level = update.feature, update.max_version_level
    if name not in levels.fresh:
        raise _invalid(update, f"Feature {name} not found.")
    for other, needed in levels.dependencies(name, level).items():
        if proposed.get(other, 0) < needed:
            raise _invalid(
                update,
                f"{name} could not be set to {level} because it depends on {other} level {needed}",
            )


def _invalid(update: FeatureUpdateKey, message: str) -> RequestError:
    return RequestError(
        ErrorCode.INVALID_UPDATE_VERSION,
        f"Invalid update version {update.max_version_level} for feature {update.feature}. "
        f"{message}",
    )


def _forget_eligible_leaders(image: MetadataImage) -> Iterator[Message]:
    """Yield records that clear the ELRs of partitions with a leader.

    While the feature was off, ELRs were not maintained, and the leaders may have moved ahead.
    """
    for topic in image.topics.values():
        for index, partition in topic.partitions.items():
            if partition.leader != NO_LEADER and (partition.elr or partition.last_known_elr):
                yield PartitionChangeRecord(
                    topic_id=topic.topic_id,
                    partition_id=index,
                    eligible_leader_replicas=[],
                    last_known_elr=[],
                )


def _min_isr_of_the_cluster(image: MetadataImage, static_min_isr: int) -> Iterator[Message]:
    """Yield records that set min.insync.replicas for the cluster and unset it per broker.

    With ELR enabled the controller uses the value, so brokers cannot have their own.
    """
    if MIN_INSYNC_REPLICAS not in image.configs.get((ResourceType.BROKER, CLUSTER_DEFAULT), {}):
        yield cluster_min_isr(static_min_isr)
    for (resource_type, name), values in image.configs.items():
        if resource_type == ResourceType.BROKER and name and MIN_INSYNC_REPLICAS in values:
            yield ConfigRecord(
                resource_type=resource_type,
                resource_name=name,
                name=MIN_INSYNC_REPLICAS,
                value=None,
            )

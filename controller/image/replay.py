"""How each metadata record changes an image: one function for each record type.

The functions accept every record of a log that Kafka or kbroker wrote. A record that contradicts
what came before it is a broken invariant. A topic or partition that no controller would create
raises InvalidStoredName, before a broker can name a directory after it.

This module and `metadata_image.py` import each other because `MetadataImage.replay` calls these
functions, and they name the image as the type of their argument.
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.controller.features import KRAFT_VERSION
from kbroker.controller.topic_names import InvalidStoredName, invalid_topic_name
from kbroker.wire.codes import ResourceType

from .parts import (
    DAMAGED_DIRECTORY,
    LOST_DIRECTORY,
    MIGRATING_DIRECTORY,
    NO_LEADER,
    BrokerImage,
    ControllerImage,
    EndpointImage,
    LeaderRecovery,
    PartitionImage,
    TopicImage,
    collision_key,
)
from .plain_records import quota_key

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord
    from kbroker.wire.records.broker_registration_change_record import (
        BrokerRegistrationChangeRecord,
    )
    from kbroker.wire.records.clear_elr_record import ClearElrRecord
    from kbroker.wire.records.client_quota_record import ClientQuotaRecord
    from kbroker.wire.records.config_record import ConfigRecord
    from kbroker.wire.records.delegation_token_record import DelegationTokenRecord
    from kbroker.wire.records.feature_level_record import FeatureLevelRecord
    from kbroker.wire.records.fence_broker_record import FenceBrokerRecord
    from kbroker.wire.records.no_op_record import NoOpRecord
    from kbroker.wire.records.partition_change_record import PartitionChangeRecord
    from kbroker.wire.records.partition_record import PartitionRecord
    from kbroker.wire.records.producer_ids_record import ProducerIdsRecord
    from kbroker.wire.records.register_broker_record import RegisterBrokerRecord
    from kbroker.wire.records.register_controller_record import RegisterControllerRecord
    from kbroker.wire.records.remove_access_control_entry_record import (
        RemoveAccessControlEntryRecord,
    )
    from kbroker.wire.records.remove_delegation_token_record import RemoveDelegationTokenRecord
    from kbroker.wire.records.remove_topic_record import RemoveTopicRecord
    from kbroker.wire.records.remove_user_scram_credential_record import (
        RemoveUserScramCredentialRecord,
    )
    from kbroker.wire.records.topic_record import TopicRecord
    from kbroker.wire.records.unfence_broker_record import UnfenceBrokerRecord
    from kbroker.wire.records.unregister_broker_record import UnregisterBrokerRecord
    from kbroker.wire.records.unregister_controller_record import UnregisterControllerRecord
    from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord
    from kbroker.wire.records.zk_migration_state_record import ZkMigrationStateRecord

    from .delta import ImageDelta
    from .metadata_image import MetadataImage

BEGIN_TRANSACTION: Final = 23
END_TRANSACTION: Final = 24
ABORT_TRANSACTION: Final = 25

NO_LEADER_CHANGE: Final = -2


# Topics and partitions


def topic(image: MetadataImage, record: TopicRecord, delta: ImageDelta) -> None:
    if invalid_topic_name(record.name):
        raise InvalidStoredName(f"the metadata log has the invalid topic name {record.name!r:.300}")
    assert record.name not in image.topics, f"topic {record.name} exists"
    assert record.topic_id not in image.topics_by_id, f"topic id of {record.name} exists"
    made = TopicImage(record.name, record.topic_id)
    image.topics[record.name] = image.topics_by_id[record.topic_id] = made
    key = collision_key(record.name)
    if key is not None:
        image.collisions.setdefault(key, set()).add(record.name)
    delta.note_topic_created(made)


def remove_topic(image: MetadataImage, record: RemoveTopicRecord, delta: ImageDelta) -> None:
    gone = image.topics_by_id.pop(record.topic_id)
    del image.topics[gone.name]
    key = collision_key(gone.name)
    if key is not None:
        image.collisions[key].discard(gone.name)
        if not image.collisions[key]:
            del image.collisions[key]
    for partition_id, old in gone.partitions.items():
        _count(image, old, -1)
        image.leaderless.discard((gone.topic_id, partition_id))
        image.imbalanced.discard((gone.topic_id, partition_id))
    image.configs.pop((ResourceType.TOPIC, gone.name), None)
    delta.note_topic_deleted(gone)


def partition(image: MetadataImage, record: PartitionRecord, delta: ImageDelta) -> None:
    of = image.topics_by_id[record.topic_id]
    if record.partition_id < 0:  # partition -1 of `a` would take the directory of 1 of `a-`
        raise InvalidStoredName(
            f"the metadata log has the invalid partition {record.partition_id} of {of.name}"
        )
    old = of.partitions.get(record.partition_id)
    if old is not None:
        _count(image, old, -1)
    made = PartitionImage(
        replicas=record.replicas,
        isr=record.isr,
        leader=record.leader,
        leader_epoch=record.leader_epoch,
        partition_epoch=record.partition_epoch,
        directories=record.directories or [MIGRATING_DIRECTORY] * len(record.replicas),
        elr=record.eligible_leader_replicas or [],
        last_known_elr=record.last_known_elr or [],
        adding_replicas=record.adding_replicas,
        removing_replicas=record.removing_replicas,
        leader_recovery_state=record.leader_recovery_state,
    )
    of.partitions[record.partition_id] = made
    _index(image, of.topic_id, record.partition_id, made)
    delta.note_partition(of.topic_id, record.partition_id)


def partition_change(
    image: MetadataImage, record: PartitionChangeRecord, delta: ImageDelta
) -> None:
    """Apply a partition change.

    Fields that are None, and a leader of -2, mean no change. Any other leader, even the current
    one, starts a new leader epoch.
    """
    of = image.topics_by_id[record.topic_id]
    changed = of.partitions[record.partition_id]
    _count(image, changed, -1)
    changed.partition_epoch += 1
    _note_replica_history(image, changed, record)
    if record.leader != NO_LEADER_CHANGE:
        changed.leader = record.leader
        changed.leader_epoch += 1
    if record.isr is not None:
        changed.isr = record.isr
    if record.replicas is not None:
        changed.replicas = record.replicas
    if record.removing_replicas is not None:
        changed.removing_replicas = record.removing_replicas
    if record.adding_replicas is not None:
        changed.adding_replicas = record.adding_replicas
    if record.directories is not None:
        changed.directories = record.directories
    elif len(changed.directories) != len(changed.replicas):
        # The partition was reassigned at a metadata.version without directory support.
        changed.directories = [MIGRATING_DIRECTORY] * len(changed.replicas)
    if record.eligible_leader_replicas is not None:
        changed.elr = record.eligible_leader_replicas
    if record.last_known_elr is not None:
        changed.last_known_elr = record.last_known_elr
    if record.leader_recovery_state != LeaderRecovery.NO_CHANGE:
        changed.leader_recovery_state = record.leader_recovery_state
    assert len(changed.directories) == len(changed.replicas), f"directories of {record}"
    _index(image, of.topic_id, record.partition_id, changed)
    delta.note_partition(of.topic_id, record.partition_id)


def _note_replica_history(
    image: MetadataImage, partition: PartitionImage, record: PartitionChangeRecord
) -> None:
    """Update `left_isr`, `emptied` and `lost_from`, before the record is applied."""
    if len(partition.replicas) == 1 and record.replicas is None:
        return
    isr = partition.isr if record.isr is None else record.isr
    outside = [each for each in record.replicas or partition.replicas if each not in isr]
    left_at = dict(partition.left_isr) | dict.fromkeys(partition.isr, partition.partition_epoch)
    partition.left_isr = tuple((each, left_at[each]) for each in outside if each in left_at)
    emptied = list(partition.emptied)
    if record.directories is not None and record.replicas is None:
        moves = [
            (each, partition.last_directory_of(each), new)
            for each, _, new in zip(
                partition.replicas, partition.directories, record.directories, strict=False
            )
        ]
        emptied += [
            each
            for each, old, new in moves
            if each in image.brokers and image.brokers[each].is_replacement(old, new)
        ]
        partition.lost_from = tuple(
            (each, old) for each, old, new in moves if new in (LOST_DIRECTORY, DAMAGED_DIRECTORY)
        )
    elif record.replicas is not None:
        partition.lost_from = tuple(x for x in partition.lost_from if x[0] in record.replicas)
    partition.emptied = tuple(each for each in outside if each in emptied)


def clear_elr(image: MetadataImage, record: ClearElrRecord, delta: ImageDelta) -> None:
    """Clear the ELRs of one topic, or of all if none is named. Visits each of their partitions."""
    topics: Iterable[TopicImage] = image.topics.values()
    if record.topic_name:
        topics = [image.topics[record.topic_name]]
    for each in topics:
        for partition_id, cleared in each.partitions.items():
            if cleared.elr or cleared.last_known_elr:
                cleared.elr, cleared.last_known_elr = [], []
                cleared.partition_epoch += 1
                delta.note_partition(each.topic_id, partition_id)


def _count(image: MetadataImage, counted: PartitionImage, sign: int) -> None:
    for broker_id in counted.replicas:
        image.replica_counts[broker_id] = image.replica_counts.get(broker_id, 0) + sign
    if counted.leader != NO_LEADER:
        leader = counted.leader
        image.leader_counts[leader] = image.leader_counts.get(leader, 0) + sign


def _index(
    image: MetadataImage, topic_id: bytes, partition_id: int, indexed: PartitionImage
) -> None:
    _count(image, indexed, 1)
    key = (topic_id, partition_id)
    image.leaderless.discard(key)
    image.imbalanced.discard(key)
    if indexed.leader == NO_LEADER:
        image.leaderless.add(key)
    if not indexed.has_preferred_leader:
        image.imbalanced.add(key)


# Configurations, features, producer ids


def config(image: MetadataImage, record: ConfigRecord, delta: ImageDelta) -> None:
    resource = (record.resource_type, record.resource_name)
    if record.value is not None:
        image.configs.setdefault(resource, {})[record.name] = record.value
    else:
        values = image.configs.get(resource, {})
        values.pop(record.name, None)
        if not values:
            image.configs.pop(resource, None)
    delta.note_config(resource, record.name, record.value)


def feature_level(image: MetadataImage, record: FeatureLevelRecord, delta: ImageDelta) -> None:
    """Set a feature level.

    Raises UnsupportedLevel if it is not supported, because later records might be misread.
    """
    image.levels.check(record.name, record.feature_level)
    if record.name == KRAFT_VERSION:
        return
    if record.feature_level:
        image.features[record.name] = record.feature_level
    else:
        image.features.pop(record.name, None)
    delta.features_changed[record.name] = record.feature_level


def producer_ids(image: MetadataImage, record: ProducerIdsRecord, delta: ImageDelta) -> None:
    assert record.next_producer_id >= image.next_producer_id, f"producer ids fall: {record}"
    image.next_producer_id = record.next_producer_id
    delta.producer_ids_changed = True


def no_op(image: MetadataImage, record: NoOpRecord, delta: ImageDelta) -> None:
    """Do nothing: the record only advances the offset."""


# Brokers and controllers


def register_broker(image: MetadataImage, record: RegisterBrokerRecord, delta: ImageDelta) -> None:
    image.brokers[record.broker_id] = BrokerImage(
        broker_id=record.broker_id,
        epoch=record.broker_epoch,
        incarnation_id=record.incarnation_id,
        endpoints={
            each.name: EndpointImage(each.host, each.port, each.security_protocol)
            for each in record.end_points
        },
        features={
            each.name: (each.min_supported_version, each.max_supported_version)
            for each in record.features
        },
        rack=record.rack,
        fenced=record.fenced,
        in_controlled_shutdown=record.in_controlled_shutdown,
        log_dirs=record.log_dirs,
        cordoned_log_dirs=record.cordoned_log_dirs,
        is_migrating=record.is_migrating_zk_broker,
    )
    delta.brokers_changed.add(record.broker_id)


def unregister_broker(
    image: MetadataImage, record: UnregisterBrokerRecord, delta: ImageDelta
) -> None:
    _broker(image, record.broker_id, record.broker_epoch)
    del image.brokers[record.broker_id]
    delta.brokers_changed.add(record.broker_id)


def fence_broker(image: MetadataImage, record: FenceBrokerRecord, delta: ImageDelta) -> None:
    _broker(image, record.id, record.epoch).fenced = True
    delta.brokers_changed.add(record.id)


def unfence_broker(image: MetadataImage, record: UnfenceBrokerRecord, delta: ImageDelta) -> None:
    _broker(image, record.id, record.epoch).fenced = False
    delta.brokers_changed.add(record.id)


def broker_registration_change(
    image: MetadataImage, record: BrokerRegistrationChangeRecord, delta: ImageDelta
) -> None:
    """Apply a registration change.

    `fenced` is 1 to fence, -1 to unfence, or 0 for no change. A controlled shutdown can begin but
    is never revoked.
    """
    changed = _broker(image, record.broker_id, record.broker_epoch)
    if record.fenced:
        changed.fenced = record.fenced > 0
    if record.in_controlled_shutdown:
        changed.in_controlled_shutdown = record.in_controlled_shutdown > 0
    if record.log_dirs:
        changed.log_dirs = record.log_dirs
    if record.cordoned_log_dirs is not None:
        changed.cordoned_log_dirs = record.cordoned_log_dirs
    delta.brokers_changed.add(record.broker_id)


def _broker(image: MetadataImage, broker_id: int, epoch: int) -> BrokerImage:
    found = image.brokers.get(broker_id)
    assert found is not None, f"broker {broker_id} is not registered"
    assert found.epoch == epoch, f"broker {broker_id} has epoch {found.epoch}, not {epoch}"
    return found


def register_controller(
    image: MetadataImage, record: RegisterControllerRecord, delta: ImageDelta
) -> None:
    image.controllers[record.controller_id] = ControllerImage(
        controller_id=record.controller_id,
        incarnation_id=record.incarnation_id,
        endpoints={
            each.name: EndpointImage(each.host, each.port, each.security_protocol)
            for each in record.end_points
        },
        features={
            each.name: (each.min_supported_version, each.max_supported_version)
            for each in record.features
        },
        zk_migration_ready=record.zk_migration_ready,
    )
    delta.other_changes = True


def unregister_controller(
    image: MetadataImage, record: UnregisterControllerRecord, delta: ImageDelta
) -> None:
    del image.controllers[record.controller_id]
    delta.other_changes = True


# Security, quotas and the ZooKeeper migration


def acl(image: MetadataImage, record: AccessControlEntryRecord, delta: ImageDelta) -> None:
    image.kept.acls.add(record)
    delta.other_changes = True


def remove_acl(
    image: MetadataImage, record: RemoveAccessControlEntryRecord, delta: ImageDelta
) -> None:
    image.kept.acls.remove(record.id)
    delta.other_changes = True


def scram(image: MetadataImage, record: UserScramCredentialRecord, delta: ImageDelta) -> None:
    image.kept.scram[record.name, record.mechanism] = record
    delta.other_changes = True


def remove_scram(
    image: MetadataImage, record: RemoveUserScramCredentialRecord, delta: ImageDelta
) -> None:
    image.kept.scram.pop((record.name, record.mechanism), None)
    delta.other_changes = True


def quota(image: MetadataImage, record: ClientQuotaRecord, delta: ImageDelta) -> None:
    key = quota_key(record)
    image.kept.quota_revision = object()
    if record.remove:
        image.kept.quotas.pop(key, None)
    else:
        image.kept.quotas[key] = record
    delta.other_changes = True


def token(image: MetadataImage, record: DelegationTokenRecord, delta: ImageDelta) -> None:
    image.kept.tokens[record.token_id] = record
    delta.other_changes = True


def remove_token(
    image: MetadataImage, record: RemoveDelegationTokenRecord, delta: ImageDelta
) -> None:
    image.kept.tokens.pop(record.token_id, None)
    delta.other_changes = True


def zk_migration(image: MetadataImage, record: ZkMigrationStateRecord, delta: ImageDelta) -> None:
    image.kept.zk_migration[0] = record
    delta.other_changes = True


REPLAY: Final[Mapping[int, Callable[[MetadataImage, Any, ImageDelta], None]]] = {
    0: register_broker,
    1: unregister_broker,
    2: topic,
    3: partition,
    4: config,
    5: partition_change,
    7: fence_broker,
    8: unfence_broker,
    9: remove_topic,
    10: token,
    11: scram,
    12: feature_level,
    14: quota,
    15: producer_ids,
    17: broker_registration_change,
    18: acl,
    19: remove_acl,
    20: no_op,
    21: zk_migration,
    22: remove_scram,
    26: remove_token,
    27: register_controller,
    28: clear_elr,
    29: unregister_controller,
}

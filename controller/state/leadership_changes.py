"""How partitions change when brokers come and go: their leaders, ISRs and eligible replicas.

Each function looks at every partition. Brokers come and go rarely, while an index of partitions by
broker would always take memory. Source: ReplicationControlManager.generateLeaderAndIsrUpdates.
"""

from typing import TYPE_CHECKING

from kbroker.controller.image.parts import NO_LEADER, PLACEHOLDER_DIRECTORIES

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.records.partition_change_record import PartitionChangeRecord

    from .config_schema import ConfigSchema

NOBODY = -1
EVERYBODY = -2


def when_broker_leaves(
    image: MetadataImage, schema: ConfigSchema, broker_id: int
) -> list[PartitionChangeRecord]:
    """Return the changes that take a fenced or stopping broker out of ISRs and leadership."""
    return _update(image, schema, _with_in_isr(image, broker_id), leaves=broker_id)


def when_cluster_stops(image: MetadataImage, schema: ConfigSchema) -> list[PartitionChangeRecord]:
    """Take the leader from every partition, and keep its ISR."""
    led = [
        (topic.topic_id, partition_id)
        for topic in image.topics.values()
        for partition_id, partition in topic.partitions.items()
        if partition.leader != NO_LEADER
    ]
    return _update(image, schema, led, leaves=EVERYBODY)


def when_all_directories_are_new(
    image: MetadataImage, broker_id: int
) -> list[PartitionChangeRecord]:
    """Assign the broker's replicas whose directory is unknown to one of its former directories.

    They cannot lead then, and count as emptied when the broker assigns them to a new one.
    """
    from kbroker.wire.records.partition_change_record import PartitionChangeRecord

    former = image.brokers[broker_id].log_dirs[0]
    return [
        PartitionChangeRecord(
            topic_id=topic.topic_id,
            partition_id=partition_id,
            directories=[
                former if each == broker_id else partition.directory_of(each)
                for each in partition.replicas
            ],
        )
        for topic in image.topics.values()
        for partition_id, partition in topic.partitions.items()
        if broker_id in partition.replicas
        and len(partition.replicas) > 1
        and partition.directory_of(broker_id) in PLACEHOLDER_DIRECTORIES
    ]


def when_broker_returns(
    image: MetadataImage, schema: ConfigSchema, broker_id: int
) -> list[PartitionChangeRecord]:
    """Return the partition changes for a broker that registers after a clean shutdown.

    Its replicas in directories that had already failed may have lost data.
    """
    log_dirs = image.brokers[broker_id].log_dirs
    in_isr = _with_in_isr(image, broker_id)
    # Without a leader it has missed nothing, and stays in the ISR.
    led = [each for each in in_isr if each not in image.leaderless]
    if not log_dirs:
        return _update(image, schema, led, leaves=broker_id)  # it had not reported them yet
    online = {*log_dirs, *PLACEHOLDER_DIRECTORIES}
    failed: dict[tuple[bytes, int], None] = {}
    for topic_id, partition_id in (*in_isr, *_with_in_elr(image, broker_id)):
        partition = image.topics_by_id[topic_id].partitions[partition_id]
        if broker_id in partition.replicas and partition.directory_of(broker_id) not in online:
            failed[topic_id, partition_id] = None
    return [
        *_update(image, schema, [each for each in led if each not in failed], leaves=broker_id),
        *_update(image, schema, list(failed), killed=broker_id),
    ]


def when_broker_was_killed(
    image: MetadataImage, schema: ConfigSchema, broker_id: int
) -> list[PartitionChangeRecord]:
    """Return the partition changes for a broker that registers after an unclean shutdown.

    It may have lost unsynced records.
    """
    if not image.elr_enabled:
        return when_broker_leaves(image, schema, broker_id)
    touched = [*_with_in_isr(image, broker_id), *_with_in_elr(image, broker_id)]
    return _update(image, schema, touched, killed=broker_id)


def when_broker_is_unregistered(
    image: MetadataImage, schema: ConfigSchema, broker_id: int
) -> list[PartitionChangeRecord]:
    """Return the partition changes for an unregistered broker, whose replicas stay assigned."""
    touched = [*_with_in_isr(image, broker_id), *_with_in_elr(image, broker_id)]
    return _update(image, schema, touched, leaves=broker_id)


def when_broker_arrives(
    image: MetadataImage, schema: ConfigSchema, broker_id: int
) -> list[PartitionChangeRecord]:
    """Return the elections of leaderless partitions that an unfenced broker makes possible."""
    return _update(image, schema, sorted(image.leaderless), arrives=broker_id)


def when_directory_fails(
    image: MetadataImage, schema: ConfigSchema, broker_id: int, directories: Iterable[bytes]
) -> list[PartitionChangeRecord]:
    """Return the changes that take a broker's replicas in failed directories out of ISRs."""
    failed = set(directories)
    touched = [
        (topic_id, partition_id)
        for topic_id, partition_id in _with_in_isr(image, broker_id)
        if image.topics_by_id[topic_id].partitions[partition_id].directory_of(broker_id) in failed
    ]
    return _update(image, schema, touched, leaves=broker_id)


def when_replicas_are_lost(
    image: MetadataImage,
    schema: ConfigSchema,
    broker_id: int,
    partitions: Sequence[tuple[bytes, int]],
) -> list[PartitionChangeRecord]:
    """Return the changes for partitions whose replica on the broker is in an offline directory."""
    return _update(image, schema, partitions, leaves=broker_id)


def leads_any(image: MetadataImage, broker_id: int) -> bool:
    return image.leader_counts.get(broker_id, 0) > 0


def _with_in_isr(image: MetadataImage, broker_id: int) -> list[tuple[bytes, int]]:
    return [
        (topic.topic_id, partition_id)
        for topic in image.topics.values()
        for partition_id, partition in topic.partitions.items()
        if broker_id in partition.isr
    ]


def _with_in_elr(image: MetadataImage, broker_id: int) -> list[tuple[bytes, int]]:
    return [
        (topic.topic_id, partition_id)
        for topic in image.topics.values()
        for partition_id, partition in topic.partitions.items()
        if broker_id in partition.elr
    ]


def _update(
    image: MetadataImage,
    schema: ConfigSchema,
    partitions: Sequence[tuple[bytes, int]],
    *,
    leaves: int = NOBODY,
    arrives: int = NOBODY,
    killed: int = NOBODY,
) -> list[PartitionChangeRecord]:
    if not partitions:
        return []
    # Imported late: a first start has no partitions, and need not wait for the import.
    from .elections import Change, Election, change_partition, leader_acceptor
    from .topic_settings import allows_unclean_election, topic_min_isr

    def may_lead(broker_id: int) -> bool:
        # The image does not show yet that the broker arrives or leaves.
        if leaves == EVERYBODY or broker_id in (leaves, killed):
            return False
        return broker_id == arrives or image.is_active(broker_id)

    records: list[PartitionChangeRecord] = []
    for topic_id, partition_id in partitions:
        topic = image.topics_by_id[topic_id]
        partition = topic.partitions[partition_id]
        unclean = allows_unclean_election(image, schema, topic.name)
        record = change_partition(
            image,
            topic_id,
            partition_id,
            Change(
                election=Election.UNCLEAN if unclean else Election.ONLINE,
                isr=[each for each in partition.isr if each not in (leaves, killed)],
                unclean_shutdown=(killed,) if killed != NOBODY else (),
                min_isr=topic_min_isr(image, schema, topic.name, len(partition.replicas)),
                elr_enabled=image.elr_enabled,
            ),
            leader_acceptor(image, partition, may_lead),
        )
        if record is not None:
            records.append(record)
    return records

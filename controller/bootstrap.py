"""The first records of a cluster, which come from a file that formatting a directory leaves.

The file is `bootstrap.checkpoint` beside the metadata log (up to Kafka 4.3) or the log's snapshot
up to offset 0 (from 4.4 on). It is not state: its records count when the first leader has written
them into the log. Source: BootstrapMetadata, Formatter, QuorumController.handleLoadBootstrap,
ActivationRecordsGenerator.
"""

from typing import TYPE_CHECKING, Final

from kbroker.wire.codes import CLUSTER_DEFAULT, ResourceType
from kbroker.wire.records.begin_transaction_record import BeginTransactionRecord
from kbroker.wire.records.config_record import ConfigRecord
from kbroker.wire.records.end_transaction_record import EndTransactionRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord

from .features import (
    ELIGIBLE_LEADER_REPLICAS,
    METADATA_TRANSACTIONS_SINCE,
    METADATA_VERSION,
)
from .raft.control import quorum_records
from .raft.log import SnapshotId
from .raft.voters import Membership
from .records import decode_record

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.wire.message import Message

    from .features import FeatureLevels
    from .image.metadata_image import MetadataImage
    from .raft.log import LogBatch, NewBatch
    from .raft.voters import VoterSet

BOOTSTRAP_FILE: Final = "bootstrap.checkpoint"
BOOTSTRAP_SNAPSHOT: Final = SnapshotId(end_offset=0, epoch=0)
TRANSACTION_NAME: Final = "Bootstrap records"
MIN_INSYNC_REPLICAS: Final = "min.insync.replicas"


def bootstrap_records(features: Mapping[str, int]) -> list[Message]:
    """Return a new cluster's first records: its feature levels, metadata.version first."""
    rest = sorted(features.keys() - {METADATA_VERSION})
    return [
        FeatureLevelRecord(name=name, feature_level=features[name])
        for name in (METADATA_VERSION, *rest)
        if features[name] > 0
    ]


def default_bootstrap(levels: FeatureLevels) -> list[Message]:
    """Return the records that Kafka uses if a directory has no `bootstrap.checkpoint`."""
    return bootstrap_records({METADATA_VERSION: levels.fresh[METADATA_VERSION]})


def bootstrap_batches(
    features: Mapping[str, int],
    timestamp_ms: int,
    voters: VoterSet | None = None,
    credentials: Iterable[Message] = (),
) -> list[NewBatch]:
    """Return the batches of the bootstrap file, with `timestamp_ms` in its header.

    `voters` are the first voters of a dynamic quorum, and `credentials` the first SCRAM users.
    """
    from .snapshot import snapshot_batches

    return list(
        snapshot_batches(
            [*bootstrap_records(features), *credentials],
            metadata_version=features[METADATA_VERSION],
            epoch=0,
            control=() if voters is None else quorum_records(Membership(1, voters)),
            last_contained_timestamp_ms=timestamp_ms,
        )
    )


def records_of(batches: Iterable[LogBatch]) -> list[Message]:
    """Decode the metadata records of a checkpoint, which other software may have written."""
    return [
        decode_record(value) for batch in batches if not batch.is_control for value in batch.values
    ]


def first_records(
    bootstrap: Iterable[Message], static_min_isr: int, first_min_isr: int | None = None
) -> list[Message]:
    """Return the first leader's first batch: the bootstrap, in one metadata transaction."""
    features = levels_in(bootstrap)
    records = list(bootstrap)
    if first_min_isr or features.get(ELIGIBLE_LEADER_REPLICAS, 0) > 0:
        records.append(cluster_min_isr(first_min_isr or static_min_isr))
    return _in_transaction(records, features[METADATA_VERSION])


def late_records(
    image: MetadataImage, bootstrap: Iterable[Message], static_min_isr: int
) -> list[Message]:
    """Return the bootstrap records for a log that began without them.

    `image` holds the bootstrap state and all later changes. Kafka takes its state from the log
    alone, and must arrive at the same image.
    """
    records = bootstrap_records(image.features)
    records += [each for each in bootstrap if not isinstance(each, FeatureLevelRecord)]
    of_cluster = image.configs.get((ResourceType.BROKER, CLUSTER_DEFAULT), {})
    if image.elr_enabled and MIN_INSYNC_REPLICAS not in of_cluster:
        records.append(cluster_min_isr(static_min_isr))
    return _in_transaction(records, image.metadata_version)


def begins_with_bootstrap(first: Message) -> bool:
    """Return True if `first`, a log's first metadata record, starts the bootstrap records."""
    return isinstance(first, BeginTransactionRecord | FeatureLevelRecord)


def _in_transaction(records: list[Message], metadata_version: int) -> list[Message]:
    if metadata_version < METADATA_TRANSACTIONS_SINCE:
        return records
    return [BeginTransactionRecord(name=TRANSACTION_NAME), *records, EndTransactionRecord()]


def levels_in(bootstrap: Iterable[Message]) -> dict[str, int]:
    """Return the levels that the records set, by feature name."""
    return {
        record.name: record.feature_level
        for record in bootstrap
        if isinstance(record, FeatureLevelRecord)
    }


def cluster_min_isr(value: int) -> ConfigRecord:
    """Build the record that sets the cluster-wide min.insync.replicas."""
    return ConfigRecord(
        resource_type=ResourceType.BROKER,
        resource_name=CLUSTER_DEFAULT,
        name=MIN_INSYNC_REPLICAS,
        value=str(value),
    )

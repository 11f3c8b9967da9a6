"""Opens the log directories of a node, the metadata log in one of them, and the controller.

An empty directory is formatted (meta.properties, bootstrap.checkpoint), as
`kafka-storage format --standalone` would do. A directory that Apache Kafka formatted is used as it
is; it gets a directory.id if it is older than Kafka 3.7.
"""

import logging
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.metadata_log.format import format_log_dir, read_bootstrap
from kbroker.broker.metadata_log.log import PARTITION, MetadataLogConfig, open_metadata_log
from kbroker.broker.node.quorum_config import check_implicit_format, raft_config, static_voters
from kbroker.config.checks.roles import CONTROLLER, meets_others
from kbroker.config.files.image_conventions import IMAGE_CLUSTER_ID
from kbroker.config.parsers.authorizer import why_nodes_are_denied
from kbroker.config.schema import ConfigSchema
from kbroker.controller.bootstrap import BOOTSTRAP_FILE
from kbroker.controller.controller import Controller
from kbroker.controller.features import levels_of
from kbroker.controller.image.parts import RESERVED_DIRECTORIES_MAX
from kbroker.controller.raft.voters import ReplicaKey
from kbroker.controller.settings import ControllerSettings
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.storage.checkpoint.checkpoint_files import META_PROPERTIES, read_meta_properties
from kbroker.storage.errors import CorruptFile, DiskError
from kbroker.storage.log_dir.directory_contents import ForeignLogDir
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.storage.record.scanning import WHY_NOT_COMPILED
from kbroker.wire.uuids import random_uuid, uuid_text

from .formatting import check_release, format_others, new_levels

if TYPE_CHECKING:
    import random
    from collections.abc import Iterable, Mapping, Sequence

    from kbroker.broker.node.channels.peers import Peers
    from kbroker.client.connection import Connect
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.image.parts import EndpointImage
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_dir.log_dir import LogDir

    from .log_paths import LogPaths

log = logging.getLogger("kbroker.logs")


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class Node:
    """The resources that `open_node` opened. `close` flushes them and marks them clean."""

    store: LogStore
    controller: Controller
    cluster_id: str
    is_temporary: bool
    peers: Peers | None  # None if there can be no other nodes

    @property
    def closed_epoch(self) -> int:
        """The broker epoch of the last clean shutdown of all log directories, or -1."""
        if self.store.offline_paths:
            return -1
        epoch, *others = [each.closed_epoch for each in self.store.directories]
        return -1 if epoch is None or any(each != epoch for each in others) else epoch

    async def close(self, broker_epoch: int) -> None:
        """Flush and close all logs. Raises DiskError on failure.

        `broker_epoch` goes into the clean-shutdown marker. Pass `closed_epoch` if the broker never
        registered.
        """
        await self.store.close(broker_epoch)


def open_node(
    disk: Disk,
    log_paths: LogPaths,
    config: BrokerConfig,
    *,
    connect: Connect,
    connect_plain: Connect,
    endpoints: Mapping[str, EndpointImage],
    rng: random.Random,
    clock: Clock,
    is_temporary: bool,
    cluster_id: str | None = None,
    reserve_bytes: int = 0,
    first_min_isr: int | None = None,
) -> Node:
    """Open a node's log directories, metadata log and controller.

    `connect` reaches controllers, and `connect_plain` any port, without TLS or a login. `endpoints`
    are this controller's addresses. `cluster_id` and `first_min_isr` apply only to a new metadata
    log. A failed log directory is skipped, unless it holds the metadata log or is the only one.
    Raises StorageError or ValueError with a message for the user, leaving the data intact, if the
    node cannot be opened.
    """
    if WHY_NOT_COMPILED:
        log.info("records are validated in Python, which is slower: %s", WHY_NOT_COMPILED)
    else:
        log.info("records are validated by the compiled scanner")
    now_ms = clock.wall_ms()
    paths, metadata_path = log_paths
    if not is_temporary:
        check_release(disk, [metadata_path, *paths], config.release)
        if CONTROLLER in config.process_roles:
            _check_migration(disk, metadata_path)
    opened: dict[str, LogDir] = {}
    try:
        quorum = _open(disk, metadata_path, config, rng, now_ms, cluster_id=None)
        opened[metadata_path] = quorum
        failed = _open_others(disk, paths, config, rng, now_ms, opened)
        directories = [opened[path] for path in paths if path in opened]
        if not directories:
            raise ValueError(f"none of the log directories {', '.join(paths)} can be used")
        _check_metadata_log(quorum, opened.values())
        _check_founding(disk, quorum, directories, config)
        _check_unique(disk, directories, opened.values())
        for each in opened.values():
            each.reserve.begin(0 if is_temporary else reserve_bytes)
        opened_controller = _open_controller(
            disk,
            quorum,
            config,
            connect=connect,
            connect_plain=connect_plain,
            endpoints=endpoints,
            rng=rng,
            clock=clock,
            new_cluster_id=cluster_id,
            first_min_isr=first_min_isr,
        )
        controller, cluster_id, peers = opened_controller
        if any(each.meta is None for each in directories):
            _check_none_missing(directories, controller.read_stored_image(), config, cluster_id)
        format_others(directories, cluster_id, config, rng)
        for each in directories:
            if each.meta is not None and each.meta.directory_id is None:
                _identify(each, random_uuid(rng))
    except BaseException as error:
        for each in opened.values():
            each.abandon()
        from .refusals import damaged_metadata_text  # a usual start does without it

        if text := damaged_metadata_text(error, config, metadata_path):
            raise ValueError(text) from error
        raise
    return Node(
        store=LogStore(
            directories,
            clock,
            quorum=quorum,
            offline=failed,
            cordoned=lambda: config.cordoned_log_dirs or (),
        ),
        controller=controller,
        cluster_id=cluster_id,
        is_temporary=is_temporary,
        peers=peers,
    )


def _check_migration(disk: Disk, path: str) -> None:
    """Raise ForeignLogDir if the directory's cluster is still migrating from ZooKeeper.

    Only the log of a directory from before Kafka 4.4 is read: it has a bootstrap file, or is a
    ZooKeeper broker's.
    """
    meta_path = f"{path}/{META_PROPERTIES}"
    if not disk.exists(meta_path) or disk.is_dir(meta_path):
        return  # it is new, or opening it says what is wrong
    meta = read_meta_properties(disk, path)
    if meta is not None and (meta.version == 0 or disk.exists(f"{path}/{BOOTSTRAP_FILE}")):
        from kbroker.broker.metadata_log.readable import check_migration

        check_migration(disk, path)


def _open(
    disk: Disk,
    path: str,
    config: BrokerConfig,
    rng: random.Random,
    now_ms: int,
    *,
    cluster_id: str | None,
) -> LogDir:
    return open_log_dir(
        disk,
        path,
        rng=rng,
        now_ms=now_ms,
        node_id=config.node_id,
        cluster_id=cluster_id,
        deletion_delay_ms=config.log_segment_delete_delay_ms,
    )


def _open_others(
    disk: Disk,
    paths: Sequence[str],
    config: BrokerConfig,
    rng: random.Random,
    now_ms: int,
    opened: dict[str, LogDir],
) -> list[str]:
    """Open the remaining directories into `opened`, and return the paths that failed."""
    (quorum,) = opened.values()
    failed = []
    for path in paths:
        if path in opened:
            continue
        cluster_id = None if quorum.meta is None else quorum.meta.cluster_id
        try:
            found = _open(disk, path, config, rng, now_ms, cluster_id=cluster_id)
        except (DiskError, CorruptFile) as error:
            log.error("log directory %s is offline: %s", path, error)
            failed.append(path)
            continue
        opened[path] = found
        if found.meta is not None and quorum.meta is None:
            raise ForeignLogDir(
                quorum.path,
                "the metadata log belongs in this directory, but the directory is empty, and "
                f"{path} is already in use by cluster {found.meta.cluster_id}",
            )
    return failed


def _identify(directory: LogDir, directory_id: bytes) -> None:
    """Assign an id to a directory from Kafka 3.3 to 3.6, which has none."""
    log.info("%s is given the directory.id %s", directory.path, uuid_text(directory_id))
    directory.assign_directory_id(directory_id)


def _check_metadata_log(quorum: LogDir, directories: Iterable[LogDir]) -> None:
    """Raise ForeignLogDir if the metadata is stored elsewhere.

    A new metadata log would turn every partition into a stray.
    """
    is_new = not quorum.logs.holds(CLUSTER_METADATA, PARTITION)
    for each in directories:
        if each is not quorum and each.logs.holds(CLUSTER_METADATA, PARTITION):
            raise ForeignLogDir(
                each.path,
                f"it holds a metadata log, {CLUSTER_METADATA}-{PARTITION}, but the metadata log of "
                f"this broker belongs in {quorum.path} (set by metadata.log.dir, else the first of "
                "log.dirs)",
            )
        partitions = each.logs.partitions()
        if is_new and partitions and each.meta is not None and each.meta.version == 0:
            topic, index = partitions[0]
            raise ForeignLogDir(
                each.path,
                f"its {META_PROPERTIES} is of version 0, from a Kafka with ZooKeeper, and no "
                f"metadata log describes its partitions ({topic}-{index}); migrate the cluster to "
                "KRaft with Kafka 3.9 first",
            )


def _check_none_missing(
    directories: Sequence[LogDir], image: MetadataImage, config: BrokerConfig, cluster_id: str
) -> None:
    """Raise ValueError if an empty directory may stand in for one with a partition's only replica.

    It may be the mount point of a volume. Records written there would vanish under that volume.
    """
    present = {each.meta.directory_id for each in directories if each.meta is not None}
    missing = [
        (topic.name, index)
        for topic in image.topics.values()
        for index, partition in topic.partitions.items()
        if partition.replicas == [config.node_id]
        and int.from_bytes(partition.directories[0]) > RESERVED_DIRECTORIES_MAX
        and partition.directories[0] not in present
        and not any(each.logs.holds(topic.name, index) for each in directories)
    ]
    if missing:
        from .refusals import missing_replicas_text  # a usual start does without it

        empty = next(each.path for each in directories if each.meta is None)
        raise ValueError(missing_replicas_text(empty, missing, cluster_id))


def _check_founding(
    disk: Disk, quorum: LogDir, directories: Iterable[LogDir], config: BrokerConfig
) -> None:
    """Raise ValueError if a controller that has lost its metadata log would found a new quorum.

    Only that log may have named the other voters. Formatting leaves a metadata log or a bootstrap
    file, and no partitions.
    """
    if quorum.meta is None or quorum.logs.holds(CLUSTER_METADATA, PARTITION):
        return
    if config.controller_quorum_voters or not static_voters(config) or not meets_others(config):
        return
    if any(each.logs for each in directories) or not disk.exists(f"{quorum.path}/{BOOTSTRAP_FILE}"):
        raise ValueError(
            f"{quorum.path} is formatted, but its metadata log, {CLUSTER_METADATA}-{PARTITION}, is "
            "missing. If the quorum has other controllers, list them in "
            "controller.quorum.bootstrap.servers, and this node fetches the metadata from them. "
            "Otherwise put the metadata log back, or start a new cluster in empty directories"
        )


def _check_unique(disk: Disk, directories: Sequence[LogDir], with_quorum: Iterable[LogDir]) -> None:
    """Raise ValueError if two directories have the same id or hold the same partition."""
    ids: dict[bytes, LogDir] = {}
    for directory in with_quorum:
        directory_id = None if directory.meta is None else directory.meta.directory_id
        twin = directory if directory_id is None else ids.setdefault(directory_id, directory)
        if twin is not directory:
            raise ValueError(
                f"{twin.path} and {directory.path} have the same directory.id in their "
                f"{META_PROPERTIES}: one is a copy of the other"
            )
    if len(directories) == 1:
        return
    holders: dict[tuple[str, int], list[LogDir]] = {}
    for directory in directories:
        for key in directory.logs.partitions():
            holders.setdefault(key, []).append(directory)
    if duplicates := {key: found for key, found in holders.items() if len(found) > 1}:
        from .refusals import duplicates_text  # a usual start does without it

        raise ValueError(duplicates_text(disk, duplicates))


def _open_controller(
    disk: Disk,
    quorum: LogDir,
    config: BrokerConfig,
    *,
    connect: Connect,
    connect_plain: Connect,
    endpoints: Mapping[str, EndpointImage],
    rng: random.Random,
    clock: Clock,
    new_cluster_id: str | None,
    first_min_isr: int | None,
) -> tuple[Controller, str, Peers | None]:
    """Open the metadata log in `quorum`, formatting the directory if needed.

    Returns the controller, the cluster id and the peers.
    """
    now_ms, path = clock.wall_ms(), quorum.path
    voters = static_voters(config)
    if quorum.meta is None:
        check_implicit_format(config)
    if quorum.meta is None and new_cluster_id is None and not voters.is_only(_own_key(config)):
        raise ValueError(
            f"{path} is not formatted. Nodes of one quorum must have the same cluster id: run "
            "`kbroker format --cluster-id ID` on each of them"
        )
    meta = quorum.meta or format_log_dir(
        disk,
        quorum,
        node_id=config.node_id,
        cluster_id=new_cluster_id,
        release=config.release,
        rng=rng,
        now_ms=now_ms,
        features=new_levels(config),
    )
    if new_cluster_id not in (None, IMAGE_CLUSTER_ID, meta.cluster_id):
        log.warning(
            "%s belongs to cluster %s, not to cluster %s", path, meta.cluster_id, new_cluster_id
        )
    cluster_id = meta.cluster_id
    assert cluster_id is not None, f"{path} was opened without one"
    directory_id = meta.directory_id or random_uuid(rng)
    metadata_log = open_metadata_log(
        disk,
        quorum,
        MetadataLogConfig(
            segment_bytes=config.internal_metadata_log_segment_bytes
            or config.metadata_log_segment_bytes,
            segment_ms=config.metadata_log_segment_ms,
            retention_bytes=config.metadata_max_retention_bytes,
            retention_ms=config.metadata_max_retention_ms,
            delete_delay_ms=config.log_segment_delete_delay_ms,
        ),
        now_ms=now_ms,
    )
    if sentence := why_nodes_are_denied(config):
        if not metadata_log.end_offset:
            raise ValueError(sentence)
        log.warning("%s", sentence)  # it can still follow a leader that the others elect
    peers = None
    if meets_others(config):
        from kbroker.broker.node.channels.peers import Peers

        peers = Peers(
            connect,
            connect_plain,
            cluster_id=cluster_id,
            node_id=config.node_id,
            listener=config.controller_listener_names[0],
            request_timeout_ms=config.controller_quorum_request_timeout_ms,
            fetch_max_wait_ms=raft_config(config).fetch_max_wait_ms,
            release=config.release,
        )
    controller = Controller(
        metadata_log,
        ControllerSettings(
            node_id=config.node_id,
            cluster_id=cluster_id,
            directory_id=directory_id,
            release=config.release,
            endpoints=endpoints,
            raft=raft_config(config),
            controller_listener_names=config.controller_listener_names,
            static_voters=(
                tuple(each.key.id for each in voters) if config.controller_quorum_voters else ()
            ),
            disk_ignores_case=quorum.ignores_case,
            num_partitions=config.num_partitions,
            default_replication_factor=config.default_replication_factor,
            min_insync_replicas=config.min_insync_replicas,
            first_min_isr=first_min_isr,
            has_authorizer=bool(config.authorizer_class_name),
            mutation_burst_s=config.controller_quota_window_num
            * config.controller_quota_window_size_seconds,
            delegation_token_secret_key=config.delegation_token_secret_key,
            delegation_token_max_lifetime_ms=config.delegation_token_max_lifetime_ms,
            delegation_token_expiry_time_ms=config.delegation_token_expiry_time_ms,
            delegation_token_expiry_check_interval_ms=config.delegation_token_expiry_check_interval_ms,
            delete_topic_enable=config.delete_topic_enable,
            auto_leader_rebalance_enable=config.auto_leader_rebalance_enable,
            leader_imbalance_check_interval_seconds=config.leader_imbalance_check_interval_seconds,
            unclean_leader_election_interval_ms=config.unclean_leader_election_interval_ms,
            broker_session_timeout_ms=config.broker_session_timeout_ms,
            broker_suspect_ms=config.kbroker_broker_suspect_ms,
            metadata_max_idle_interval_ms=config.metadata_max_idle_interval_ms,
            metadata_log_max_record_bytes_between_snapshots=(
                config.metadata_log_max_record_bytes_between_snapshots
            ),
            metadata_log_max_snapshot_interval_ms=config.metadata_log_max_snapshot_interval_ms,
        ),
        ConfigSchema(config),
        bootstrap=read_bootstrap(
            disk, path, metadata_log.latest_snapshot(), levels_of(config.release)
        ),
        voters=voters,
        rng=rng,
        wall_ms=clock.wall_ms,
        transport=peers,
    )
    if meta.directory_id is None:
        _identify(quorum, directory_id)
    return controller, cluster_id, peers


def _own_key(config: BrokerConfig) -> ReplicaKey:
    return ReplicaKey(config.node_id)

"""Creates the parts that keep a broker's replicas: their replication, placement and upkeep."""

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from kbroker.broker.log_dirs.assignments import Assignments
from kbroker.broker.log_dirs.cleaner import LogCleaner
from kbroker.broker.log_dirs.failures import FailureWatch
from kbroker.broker.log_dirs.maintenance import Maintenance
from kbroker.broker.log_dirs.moves import Moves
from kbroker.broker.log_dirs.withdrawals import Withdrawals
from kbroker.broker.partitions.flusher import Flusher
from kbroker.broker.partitions.throttles import follower_throttle
from kbroker.broker.replication.dependencies import FetcherDependencies
from kbroker.broker.replication.fetchers import Fetchers
from kbroker.broker.replication.isr_changes import IsrChanges
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE

from .metadata_barrier import MetadataBarrier
from .publisher import Publisher

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.client.connection import Connect
    from kbroker.common.clock import Clock
    from kbroker.config import DynamicConfigs
    from kbroker.controller.channel import ForwardingChannel
    from kbroker.storage.disk.interface import Disk

    from .coordination import Coordination
    from .directories.opening import Node
    from .registration import Registration


class ReplicaKeeping(NamedTuple):
    """The parts that make the logs match the metadata, and look after them in the background."""

    flusher: Flusher
    assignments: Assignments
    withdrawals: Withdrawals
    moves: Moves
    fetchers: Fetchers
    isr_changes: IsrChanges
    publisher: Publisher
    failures: FailureWatch
    maintenance: Maintenance
    cleaner: LogCleaner


def create_replica_keeping(
    node: Node,
    configs: DynamicConfigs,
    table: PartitionTable,
    coordination: Coordination,
    *,
    channel: ForwardingChannel,
    registration: Registration,
    connect: Connect,
    address_of: Callable[[int], tuple[str, int] | None],
    clock: Clock,
    disk: Disk,
) -> ReplicaKeeping:
    """Create the parts. Followers reach their leaders with `connect` and `address_of`."""
    config, store, image = configs.broker, node.store, node.controller.image
    flusher = Flusher(clock)
    assignments = Assignments(channel, config.node_id, lambda: registration.broker_epoch)
    moves = Moves(store, assignments, config, configs, clock)
    fetchers = Fetchers(
        FetcherDependencies(
            config=config,
            clock=clock,
            connect=connect,
            store=store,
            moves=moves,
            rolls=table.rolls,
            throttle=follower_throttle(configs),
            own_epoch=lambda: registration.broker_epoch,
            address_of=address_of,
        )
    )
    isr_changes = IsrChanges(channel, image, config, table, lambda: registration.broker_epoch)
    withdrawals = Withdrawals(assignments, moves, image, table, store)
    store.on_full = withdrawals.withdraw
    publisher = Publisher(
        config.node_id,
        table,
        store,
        configs,
        {
            CONSUMER_OFFSETS: coordination.groups,
            TRANSACTION_STATE: coordination.transactions,
            SHARE_GROUP_STATE: coordination.shares,
        },
        flusher.request,
        assignments,
        withdrawals,
        moves,
        fetchers,
        isr_changes,
        partial(registration.is_in, image),
    )
    return ReplicaKeeping(
        flusher=flusher,
        assignments=assignments,
        withdrawals=withdrawals,
        moves=moves,
        fetchers=fetchers,
        isr_changes=isr_changes,
        publisher=publisher,
        failures=FailureWatch(
            disk, store, table, moves, config, withdrawals, registration.on_directory_failed
        ),
        maintenance=Maintenance(
            table,
            store,
            config,
            clock,
            flusher.request,
            lambda: publisher.open_awaiting_space(image),
        ),
        cleaner=LogCleaner(
            table, store, config, clock, MetadataBarrier(channel, node.controller).wait
        ),
    )

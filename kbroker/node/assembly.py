"""Creates the parts of a broker. Each gets everything that it needs when it is created.

Nothing runs yet: `Broker` starts the parts in their order.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.apis import apis_of
from kbroker.config import DynamicConfigs
from kbroker.config.listeners import inter_broker_listener
from kbroker.controller.features import levels_of
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from kbroker.coordinators.runtime.internal_topics import internal_topic
from kbroker.coordinators.runtime.lazy import LazyCoordinator
from kbroker.coordinators.transaction.gate import TransactionGate
from kbroker.coordinators.transaction.marker_writer import MarkerWriter
from kbroker.handlers import api_versions
from kbroker.log_dirs.assignments import Assignments
from kbroker.log_dirs.cleaner import LogCleaner
from kbroker.log_dirs.failures import FailureWatch
from kbroker.log_dirs.maintenance import Maintenance
from kbroker.log_dirs.moves import Moves
from kbroker.log_dirs.withdrawals import Withdrawals
from kbroker.partitions.fetch_sessions import FetchSessionCache
from kbroker.partitions.flusher import Flusher
from kbroker.partitions.producer_ids import ProducerIdPool
from kbroker.partitions.table import PartitionTable
from kbroker.partitions.throttles import follower_throttle, leader_throttle
from kbroker.replication.fetchers import Fetchers
from kbroker.replication.isr_changes import IsrChanges
from kbroker.replication.surroundings import Surroundings
from kbroker.requests.services import Services
from kbroker.server.dispatch import Dispatcher
from kbroker.server.limits import ConnectionLimits
from kbroker.server.server import Server
from kbroker.share_delivery.host import ShareHost
from kbroker.telemetry import Telemetry

from .addresses import broker_address
from .authorization import with_authorizer
from .broker_channel import BrokerChannel
from .publisher import Publisher
from .quorum_member import QuorumMember
from .registration import Registration
from .topics import create_topic

if TYPE_CHECKING:
    import random

    from kbroker.client.connection import Connect
    from kbroker.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.controller.controller import Controller
    from kbroker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.coordinators.transaction.coordinator import TransactionCoordinator
    from kbroker.log_dirs.store import LogStore
    from kbroker.network.transport import Network
    from kbroker.server.binding import BoundListeners
    from kbroker.storage.disk import Disk

    from .authentication import NodeAuthentication
    from .opening import Node

GRACE_S = 0.75  # for requests in flight when the broker stops


class Parts(NamedTuple):
    """The parts of a broker that `Broker` runs or uses."""

    controller: Controller
    store: LogStore
    table: PartitionTable
    flusher: Flusher
    groups: LazyCoordinator[GroupCoordinator]
    transactions: LazyCoordinator[TransactionCoordinator]
    transaction_gate: TransactionGate
    peers: BrokerChannel
    registration: Registration
    assignments: Assignments
    withdrawals: Withdrawals
    moves: Moves
    fetchers: Fetchers
    isr_changes: IsrChanges
    failures: FailureWatch
    maintenance: Maintenance
    cleaner: LogCleaner
    services: Services
    dispatcher: Dispatcher
    server: Server
    member: QuorumMember
    stopping: trio.Event  # as in Services


def assemble(
    node: Node,
    listeners: BoundListeners,
    of_controllers: BoundListeners,
    config: BrokerConfig,
    *,
    clock: Clock,
    disk: Disk,
    network: Network,
    authentication: NodeAuthentication | None,
    rng: random.Random,
) -> Parts:
    """Create the parts of a broker. Raises ConfigError if the configuration is invalid."""
    controller, store = node.controller, node.store
    image = controller.image
    configs = DynamicConfigs(config, node.controller.image.configs)
    member = QuorumMember(node, of_controllers, configs, network)
    channel = member.channel
    table = PartitionTable(image)
    flusher = Flusher(clock)
    stopping = trio.Event()

    def to_brokers(connect: Connect) -> Connect:
        if authentication is None:
            return connect
        return authentication.secure(connect, inter_broker_listener(config))

    async def ensure_topic(name: str) -> None:
        await create_topic(channel, internal_topic(name, config))

    def create_groups() -> GroupCoordinator:
        from kbroker.coordinators.group.coordinator import GroupCoordinator

        return GroupCoordinator(
            node_id=config.node_id,
            config=config,
            clock=clock,
            rng=rng,
            image=image,
            ensure_topic=ensure_topic,
        )

    groups = LazyCoordinator(create_groups)
    registration = Registration(
        channel,
        config.node_id,
        lambda: config.broker_heartbeat_interval_ms,
        lambda: controller.applied_offset,
        cordoned=lambda: store.cordoned_ids,
        failure_timeout_ms=config.log_dir_failure_timeout_ms,
        is_stalled=lambda: controller.is_stalled,
        has_quorum=lambda: controller.has_quorum,
        set_suspended=lambda is_suspended: server.set_suspended(is_suspended),
    )
    address_of = partial(broker_address, image, inter_broker_listener(config))
    peers = BrokerChannel(config, to_brokers(network.open_stream), address_of)
    producer_ids = ProducerIdPool(channel, config.node_id, lambda: registration.broker_epoch)
    marker_writer = MarkerWriter(table, groups, clock, config)

    def create_transactions() -> TransactionCoordinator:
        from kbroker.coordinators.transaction.coordinator import TransactionCoordinator

        return TransactionCoordinator(
            node_id=config.node_id,
            config=config,
            clock=clock,
            image=image,
            ensure_topic=ensure_topic,
            producer_ids=producer_ids,
            writer=marker_writer,
            peers=peers,
        )

    transactions = LazyCoordinator(create_transactions)
    transaction_gate = TransactionGate(config.node_id, config, transactions, peers)
    shares = ShareHost(
        config=config,
        configs=configs,
        image=image,
        clock=clock,
        table=table,
        groups=groups,
        peers=peers,
        create_topic=partial(create_topic, channel),
    )
    assignments = Assignments(channel, config.node_id, lambda: registration.broker_epoch)
    moves = Moves(store, assignments, config, configs, clock)
    fetchers = Fetchers(
        Surroundings(
            config=config,
            clock=clock,
            connect=to_brokers(
                partial(network.open_stream, receive_buffer=_follower_buffer(config))
            ),
            store=store,
            moves=moves,
            throttle=follower_throttle(configs),
            own_epoch=lambda: registration.broker_epoch,
            address_of=address_of,
        )
    )
    isr_changes = IsrChanges(channel, image, config, table, lambda: registration.broker_epoch)
    publisher = Publisher(
        config.node_id,
        table,
        store,
        configs,
        {CONSUMER_OFFSETS: groups, TRANSACTION_STATE: transactions, SHARE_GROUP_STATE: shares},
        flusher.request,
        assignments,
        moves,
        fetchers,
        isr_changes,
        partial(registration.is_in, image),
    )
    withdrawals = Withdrawals(assignments, moves, image)
    store.on_full = withdrawals.withdraw
    telemetry = Telemetry(image, rng, lambda: config.telemetry_max_bytes)
    controller.add_listener(lambda delta, offset, epoch: publisher.apply(delta, image))
    controller.add_listener(lambda delta, offset, epoch: registration.on_metadata(delta, image))
    controller.add_listener(lambda delta, offset, epoch: telemetry.on_metadata(delta))
    controller.add_listener(lambda delta, offset, epoch: isr_changes.on_metadata(delta))
    if authentication is not None:
        controller.add_listener(lambda delta, offset, epoch: authentication.on_metadata(delta))
        configs.checks.append(authentication.check_update)
    apis, authorizer = with_authorizer(apis_of(config.release), config, controller)
    services = Services(
        node_id=config.node_id,
        cluster_id=node.cluster_id,
        config=config,
        configs=configs,
        image=image,
        authorizer=authorizer,
        controller=channel,
        partitions=table,
        log_store=store,
        moves=moves,
        lazy_groups=groups,
        lazy_transactions=transactions,
        transaction_gate=transaction_gate,
        marker_writer=marker_writer,
        shares=shares,
        fetch_sessions=FetchSessionCache(config.max_incremental_fetch_session_cache_slots, rng),
        producer_ids=producer_ids,
        clock=clock,
        rng=rng,
        api_versions=api_versions.rows(
            [
                (api.key, api.advertised_min_version, api.max_version)
                for api in apis
                if api.is_advertised
            ]
        ),
        kraft_version=lambda: controller.kraft_version,
        supported_features=levels_of(config.release).supported,
        leader_throttle=leader_throttle(configs),
        telemetry=telemetry,
        stopping=stopping,
    )
    dispatcher = Dispatcher(
        apis, config.socket_request_max_bytes, services, config.release.limits, enforces_quotas=True
    )
    server: Server = Server(
        listeners,
        dispatcher,
        ConnectionLimits(config, network.look_up),
        grace_s=GRACE_S,
        queued_request_bytes_max=config.queued_max_request_bytes,
    )
    for limits_changed in (server.limits_changed, member.limits_changed):
        configs.on_broker_change(limits_changed)
        limits_changed(configs.broker.set_names)
    configs.on_broker_change(fetchers.resize)
    return Parts(
        controller=controller,
        store=store,
        table=table,
        flusher=flusher,
        groups=groups,
        transactions=transactions,
        transaction_gate=transaction_gate,
        peers=peers,
        registration=registration,
        assignments=assignments,
        withdrawals=withdrawals,
        moves=moves,
        fetchers=fetchers,
        isr_changes=isr_changes,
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
        cleaner=LogCleaner(table, store, config, clock),
        services=services,
        dispatcher=dispatcher,
        server=server,
        member=member,
        stopping=stopping,
    )


def _follower_buffer(config: BrokerConfig) -> int:
    """Return the configured receive buffer, or -1: Kafka's default would disable autotuning."""
    is_set = "replica.socket.receive.buffer.bytes" in config.set_names
    return config.replica_socket_receive_buffer_bytes if is_set else -1

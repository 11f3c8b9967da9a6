"""Creates the parts of a broker. Each gets everything that it needs when it is created.

Nothing runs yet: `Broker` starts the parts in their order.
"""

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.broker.apis import apis_of
from kbroker.broker.handlers import api_versions
from kbroker.broker.partitions.fetch_sessions import FetchSessionCache
from kbroker.broker.partitions.table import PartitionTable
from kbroker.broker.partitions.throttles import leader_throttle
from kbroker.broker.requests.services import Services
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.broker.server.limits import ConnectionLimits
from kbroker.broker.server.server import Server
from kbroker.broker.telemetry import Telemetry
from kbroker.config import DynamicConfigs
from kbroker.config.checks.roles import BROKER
from kbroker.config.parsers.listeners import inter_broker_listener
from kbroker.controller.features import (
    CONTROLLER_REGISTRATION_SINCE,
    CORDONED_DIRECTORIES_SINCE,
    levels_of,
)
from kbroker.turns.driver import Turns

from .addresses import broker_address
from .channels.broker_channel import BrokerChannel
from .coordination import Coordination, create_coordination
from .directory_status import DirectoryStatus
from .quorum.member import QuorumMember
from .registration import Registration
from .replica_keeping import ReplicaKeeping, create_replica_keeping
from .security.authorization import with_authorizer
from .session import Session

if TYPE_CHECKING:
    import random

    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
    from kbroker.broker.coordinators.transaction.coordinator import TransactionCoordinator
    from kbroker.broker.coordinators.transaction.gate import TransactionGate
    from kbroker.broker.log_dirs.moves import Moves
    from kbroker.broker.log_dirs.store import LogStore
    from kbroker.broker.server.binding import BoundListeners
    from kbroker.client.connection import Connect
    from kbroker.common.clock import Clock
    from kbroker.common.network.transport import Network
    from kbroker.config import BrokerConfig
    from kbroker.controller.channel import ForwardingChannel
    from kbroker.controller.controller import Controller
    from kbroker.storage.disk.interface import Disk

    from .directories.opening import Node
    from .security.authentication import NodeAuthentication
    from .strictness import Strictness

GRACE_S = 0.75  # for requests in flight when the broker stops


class Parts(NamedTuple):
    """The parts of a broker that `Broker` runs or uses."""

    controller: Controller
    store: LogStore
    table: PartitionTable
    groups: LazyCoordinator[GroupCoordinator]
    transactions: LazyCoordinator[TransactionCoordinator]
    transaction_gate: TransactionGate
    peers: BrokerChannel
    registration: Registration
    replicas: ReplicaKeeping
    services: Services
    dispatcher: Dispatcher
    server: Server
    member: QuorumMember
    stopping: trio.Event  # as in Services
    strictness: Strictness | None  # with kbroker.strict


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
    controller = node.controller
    image = controller.image
    configs = DynamicConfigs(config, lambda: image.configs)
    member = QuorumMember(node, of_controllers, configs, network)
    table = PartitionTable(image)

    def to_brokers(connect: Connect) -> Connect:
        if authentication is None:
            return connect
        return authentication.secure(connect, inter_broker_listener(config))

    def cordoned() -> list[bytes] | None:
        has_cordoning = controller.image.metadata_version >= CORDONED_DIRECTORIES_SINCE
        return node.store.cordoned_ids if has_cordoning else None

    session = Session(config.broker_session_timeout_ms, clock, lambda: controller.follows_metadata)
    registration = Registration(
        member.channel,
        config.node_id,
        lambda: config.broker_heartbeat_interval_ms,
        lambda: controller.applied_offset,
        directories=DirectoryStatus(cordoned, config.log_dir_failure_timeout_ms),
        session=session,
        session_timeout_ms=config.broker_session_timeout_ms,
        is_stalled=lambda: controller.is_stalled,
        has_quorum=lambda: controller.has_quorum,
        set_suspended=lambda is_suspended: server.set_suspended(is_suspended),
    )
    address_of = partial(broker_address, image, inter_broker_listener(config))
    peers = BrokerChannel(config, image, to_brokers(network.open_stream), address_of)
    coordination = create_coordination(
        configs,
        image,
        table,
        channel=member.channel,
        peers=peers,
        broker_epoch=lambda: registration.broker_epoch,
        has_session=session.is_certain,
        clock=clock,
        rng=rng,
    )
    replicas = create_replica_keeping(
        node,
        configs,
        table,
        coordination,
        channel=member.channel,
        registration=registration,
        connect=to_brokers(partial(network.open_stream, receive_buffer=_follower_buffer(config))),
        address_of=address_of,
        clock=clock,
        disk=disk,
    )
    telemetry = Telemetry(image, rng, lambda: config.telemetry_max_bytes, config.release.behaviour)
    controller.add_listener(lambda delta, offset, epoch: replicas.publisher.apply(delta, image))
    controller.add_listener(lambda delta, offset, epoch: registration.on_metadata(delta, image))
    controller.add_listener(lambda delta, offset, epoch: Turns().run(telemetry.on_metadata(delta)))
    controller.add_listener(lambda delta, offset, epoch: replicas.isr_changes.on_metadata(delta))
    controller.add_listener(lambda delta, offset, epoch: peers.on_metadata(delta))
    if authentication is not None:
        is_current = (
            partial(registration.is_in, image)
            if BROKER in config.process_roles
            else partial(_is_registered_controller, controller)
        )
        controller.add_listener(
            lambda delta, offset, epoch: authentication.on_metadata(delta, is_current=is_current())
        )
        configs.checks.append(authentication.check_update)
    strictness = _strictness(config)
    services, dispatcher = _request_path(
        node,
        configs,
        table,
        coordination,
        replicas.moves,
        channel=member.channel,
        registration=registration,
        telemetry=telemetry,
        strictness=strictness,
        clock=clock,
        rng=rng,
    )
    server: Server = Server(
        listeners,
        dispatcher,
        ConnectionLimits(config, network.look_up),
        grace_s=GRACE_S,
        on_serving=replicas.flusher.serve,
    )
    for limits_changed in (server.limits_changed, member.limits_changed):
        configs.on_broker_change(limits_changed)
        limits_changed(configs.broker.set_names)
    configs.on_broker_change(replicas.fetchers.resize)
    return Parts(
        controller=controller,
        store=node.store,
        table=table,
        groups=coordination.groups,
        transactions=coordination.transactions,
        transaction_gate=coordination.transaction_gate,
        peers=peers,
        registration=registration,
        replicas=replicas,
        services=services,
        dispatcher=dispatcher,
        server=server,
        member=member,
        stopping=services.stopping,
        strictness=strictness,
    )


def _strictness(config: BrokerConfig) -> Strictness | None:
    if not config.is_strict:
        return None
    from .strictness import Strictness

    return Strictness()


def _request_path(
    node: Node,
    configs: DynamicConfigs,
    table: PartitionTable,
    coordination: Coordination,
    moves: Moves,
    *,
    channel: ForwardingChannel,
    registration: Registration,
    telemetry: Telemetry,
    strictness: Strictness | None,
    clock: Clock,
    rng: random.Random,
) -> tuple[Services, Dispatcher]:
    """Create the services that handlers use, and the dispatcher that calls the handlers."""
    config, controller = configs.broker, node.controller
    apis = apis_of(config.release)
    if strictness is not None:
        apis = strictness.wrap(apis)
    apis, authorizer = with_authorizer(apis, config, controller)
    services = Services(
        node_id=config.node_id,
        cluster_id=node.cluster_id,
        config=config,
        configs=configs,
        image=controller.image,
        authorizer=authorizer,
        controller=channel,
        partitions=table,
        log_store=node.store,
        moves=moves,
        lazy_groups=coordination.groups,
        lazy_transactions=coordination.transactions,
        transaction_gate=coordination.transaction_gate,
        marker_writer=coordination.marker_writer,
        shares=coordination.shares,
        fetch_sessions=FetchSessionCache(config.max_incremental_fetch_session_cache_slots, rng),
        producer_ids=coordination.producer_ids,
        controller_requests=coordination.controller_requests,
        await_cordoning=registration.directories.await_cordoning,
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
        stopping=trio.Event(),
    )
    dispatcher = Dispatcher(
        apis,
        config.socket_request_max_bytes,
        services,
        config.release.limits,
        enforces_quotas=True,
        queued_request_bytes_max=config.queued_max_request_bytes,
    )
    return services, dispatcher


def _follower_buffer(config: BrokerConfig) -> int:
    """Return the configured receive buffer, or -1: Kafka's default would disable autotuning."""
    is_set = "replica.socket.receive.buffer.bytes" in config.set_names
    return config.replica_socket_receive_buffer_bytes if is_set else -1


def _is_registered_controller(controller: Controller) -> bool:
    """Return True if the image has this process's registration, or is too old to have any."""
    image, me = controller.image, controller.own_image
    is_old = image.metadata_version < CONTROLLER_REGISTRATION_SINCE
    return is_old or image.controllers.get(me.controller_id) == me

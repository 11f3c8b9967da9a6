"""Creates the coordinators of a broker, and the parts that connect them to partitions."""

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from kbroker.broker.controller_requests import PATIENCE_ALONE_S, PATIENCE_S, ControllerRequests
from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
from kbroker.broker.coordinators.transaction.gate import TransactionGate
from kbroker.broker.coordinators.transaction.marker_writer import MarkerWriter
from kbroker.broker.partitions.producer_ids import ProducerIdPool
from kbroker.broker.share_delivery.host import ShareHost
from kbroker.config.checks.roles import meets_others

from .topics import InternalTopics, create_topic

if TYPE_CHECKING:
    import random
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.transaction.coordinator import TransactionCoordinator
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.common.clock import Clock
    from kbroker.config import DynamicConfigs
    from kbroker.controller.channel import ForwardingChannel
    from kbroker.controller.image.metadata_image import MetadataImage

    from .channels.broker_channel import BrokerChannel


class Coordination(NamedTuple):
    """The parts that serve groups, transactions and share groups."""

    groups: LazyCoordinator[GroupCoordinator]
    transactions: LazyCoordinator[TransactionCoordinator]
    transaction_gate: TransactionGate
    marker_writer: MarkerWriter
    producer_ids: ProducerIdPool
    shares: ShareHost
    controller_requests: ControllerRequests


def create_coordination(
    configs: DynamicConfigs,
    image: MetadataImage,
    table: PartitionTable,
    *,
    channel: ForwardingChannel,
    peers: BrokerChannel,
    broker_epoch: Callable[[], int],
    has_session: Callable[[], bool],
    clock: Clock,
    rng: random.Random,
) -> Coordination:
    """Create the parts. A coordinator itself is imported and created at its first use."""
    config = configs.broker
    controller_requests = ControllerRequests(
        PATIENCE_S if meets_others(config) else PATIENCE_ALONE_S
    )
    ensure_topic = InternalTopics(channel, config, controller_requests).ensure

    def create_groups() -> GroupCoordinator:
        from kbroker.broker.coordinators.group.choice import coordinator_class

        return coordinator_class(config)(
            node_id=config.node_id,
            config=config,
            clock=clock,
            rng=rng,
            image=image,
            ensure_topic=ensure_topic,
            has_session=has_session,
        )

    groups = LazyCoordinator(create_groups)
    producer_ids = ProducerIdPool(channel, controller_requests, config.node_id, broker_epoch)
    marker_writer = MarkerWriter(table, groups, clock, config)

    def create_transactions() -> TransactionCoordinator:
        from kbroker.broker.coordinators.transaction.coordinator import TransactionCoordinator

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
        ensure_topic=ensure_topic,
    )
    return Coordination(
        groups,
        transactions,
        transaction_gate,
        marker_writer,
        producer_ids,
        shares,
        controller_requests,
    )

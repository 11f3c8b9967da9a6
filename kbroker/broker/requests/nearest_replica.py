"""Sends consumers to a replica in their own rack (KIP-392).

Source: RackAwareReplicaSelector, ReplicaManager.findPreferredReadReplica.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.common.network.connection_info import ConnectionInfo

    from .services import Services


def nearest_replica(
    partition: Partition, rack: str, offset: int, services: Services, connection: ConnectionInfo
) -> int | None:
    """Return the preferred read replica for a consumer in `rack`, or None for this broker.

    The most caught-up ISR member wins. An out-of-sync replica would soon send the consumer back.
    """
    followers = partition.followers
    own = services.image.brokers.get(services.node_id)
    if followers is None or own is None or own.rack == rack:
        return None
    nearest = None
    most = (-1, 0, -1)
    for broker_id, follower in followers.all:
        broker = services.image.brokers.get(broker_id)
        if (
            broker is not None
            and broker.rack == rack
            and not broker.fenced
            and connection.listener in broker.endpoints
            and broker_id in followers.isr
            and follower.start_offset <= offset <= follower.end_offset
        ):
            has = (follower.end_offset, follower.caught_up_ms, broker_id)
            if has > most:
                nearest, most = broker_id, has
    return nearest

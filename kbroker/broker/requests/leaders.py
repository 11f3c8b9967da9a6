"""Leader hints for clients that have asked the wrong broker (KIP-951)."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.common.java_order import hash_map_order
from kbroker.controller.image.parts import NO_LEADER
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeResponse
    from kbroker.wire.messages.share_fetch import ShareFetchResponse

    from .services import RequestContext, Services


_MOVED: Final = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)


class Leader(NamedTuple):
    """A broker, and the epoch in which it leads; each -1 where it is not known."""

    leader_id: int
    leader_epoch: int


def current_leader(
    partition: Partition | None, topic: str, index: int, services: Services
) -> Leader:
    """Return the leader, preferring the local replica, which may be ahead of the image."""
    if partition is not None:
        return Leader(partition.leader_id, partition.leader_epoch)
    known = services.image.topics.get(topic)
    state = None if known is None else known.partitions.get(index)
    return Leader(NO_LEADER, -1) if state is None else Leader(state.leader, state.leader_epoch)


def add_share_leaders(
    response: ShareFetchResponse | ShareAcknowledgeResponse,
    endpoint_class: type[Any],
    ctx: RequestContext,
) -> None:
    """Name the leader of each partition that has moved, and say where those leaders are."""
    services = ctx.services
    leader_ids = []
    for answered in response.responses:
        topic = services.image.topics_by_id.get(answered.topic_id)
        for each in answered.partitions:
            if topic is None or each.error_code not in _MOVED:
                continue
            replica = services.partitions.get_by_id(topic.topic_id, each.partition_index)
            node_id, epoch = current_leader(replica, topic.name, each.partition_index, services)
            each.current_leader.leader_id, each.current_leader.leader_epoch = node_id, epoch
            leader_ids.append(node_id)
    response.node_endpoints = leader_endpoints(leader_ids, endpoint_class, ctx)


def leader_endpoints[E](
    leader_ids: Iterable[int], endpoint_class: Callable[..., E], ctx: RequestContext
) -> list[E]:
    """Return the endpoint of each known leader once, in the order of Kafka's hash map."""
    endpoints = []
    for node_id in hash_map_order(sorted(set(leader_ids)), int):
        if endpoint := ctx.services.endpoint(node_id, ctx.connection):
            host, port, rack = endpoint
            endpoints.append(endpoint_class(node_id=node_id, host=host, port=port, rack=rack))
    return endpoints

"""Lets brokers that are told to stop at the same time leave together.

A controlled shutdown removes a broker from every ISR. If all brokers went through it in turn, the
last one would hold the only eligible replica of every partition. So a shutdown first waits briefly
for the other brokers. If all of them ask too, the partitions lose their leaders and keep their
ISRs: nothing can be committed without a leader, so every member stays complete.
"""

from typing import TYPE_CHECKING, Final

from kbroker.controller.image.parts import NO_LEADER
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatResponse
from kbroker.wire.records.broker_registration_change_record import BrokerRegistrationChangeRecord

from . import brokers
from .leadership_changes import when_cluster_stops
from .result import Result

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest

# How long a controlled shutdown waits for the other brokers. The broker serves meanwhile.
GATHER_MS: Final = 150


def decide_broker_heartbeat(
    context: DecisionContext, request: BrokerHeartbeatRequest
) -> Result[BrokerHeartbeatResponse]:
    """Decide a heartbeat that may be part of a stop of the whole cluster.

    Raises RequestError if the broker epoch is stale.
    """
    image, sessions = context.image, context.sessions
    broker = brokers.broker_with_epoch(image, request.broker_id, request.broker_epoch)
    is_healthy = not request.want_fence and not set(request.offline_log_dirs) & set(broker.log_dirs)
    if not (request.want_shut_down and is_healthy and _shares_an_isr(image, broker.broker_id)):
        return brokers.decide_broker_heartbeat(context, request)
    response = BrokerHeartbeatResponse(
        is_caught_up=request.current_metadata_offset >= broker.epoch, is_fenced=False
    )
    active = [each for each in image.brokers.values() if each.is_active]
    others = (each.broker_id for each in active if each is not broker)
    if all(sessions.stopping_since_ms(each) is not None for each in others):
        response.is_fenced = response.should_shut_down = True
        fences = [
            BrokerRegistrationChangeRecord(
                broker_id=each.broker_id, broker_epoch=each.epoch, fenced=brokers.FENCE
            )
            for each in active
        ]
        return Result((*when_cluster_stops(image, context.schema), *fences), response)
    since_ms = sessions.stopping_since_ms(broker.broker_id)
    if since_ms is None or context.now_ms < since_ms + GATHER_MS:
        return Result((), response)
    return brokers.decide_broker_heartbeat(context, request)


def _shares_an_isr(image: MetadataImage, broker_id: int) -> bool:
    """Return whether the broker is active, and in sync with another one in an online partition."""
    return image.is_active(broker_id) and any(
        len(partition.isr) > 1 and broker_id in partition.isr and partition.leader != NO_LEADER
        for topic in image.topics.values()
        for partition in topic.partitions.values()
    )

"""StreamsGroupTopologyDescriptionUpdate (key 93), v0: a member uploads its processor graph
(KIP-1331).

Kafka hands the graph to a Java plugin, and has none by default. kbroker cannot load one, so it
responds as Kafka does without a plugin. Clients send this only if a heartbeat asks them to.
"""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.types import STREAMS
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.streams_group_topology_description_update import (
    StreamsGroupTopologyDescriptionUpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext


def handle(
    request: StreamsGroupTopologyDescriptionUpdateRequest, ctx: RequestContext
) -> StreamsGroupTopologyDescriptionUpdateResponse:
    message = None
    if STREAMS.is_enabled(ctx.services.config, ctx.services.image):
        message = "The broker has no streams group topology description plugin configured."
    return StreamsGroupTopologyDescriptionUpdateResponse(
        error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=message
    )

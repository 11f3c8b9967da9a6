"""StreamsGroupHeartbeat (key 88), v0-1: a thread of Kafka Streams joins, stays in or leaves a
streams group, and learns its tasks (KIP-1071). Creates the internal topics of its topology.

v1 the acceptable recovery lag, and the status MISSING_CLIENT_TAGS
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.types import STREAMS
from kbroker.broker.requests.results import completed
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
)

from .join_group import client_of
from .metadata import auto_create

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.create_topics import CreatableTopic


FAILURES_SHOWN: Final = 3
# A timeout ends only the heartbeat's short wait, and the creation goes on.
_NOT_FAILED: Final = (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS, ErrorCode.REQUEST_TIMED_OUT)


async def handle(
    request: StreamsGroupHeartbeatRequest,
    ctx: RequestContext,
    may_create: Callable[[str], bool] = lambda topic: True,
) -> StreamsGroupHeartbeatResponse:
    """Serve a heartbeat. Internal topics are created only if `may_create` allows all of them."""
    services = ctx.services
    if not STREAMS.is_enabled(services.config, services.image):
        return StreamsGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
    STREAMS.rules_class.check_size(request, services.configs)
    STREAMS.rules_class.check_heartbeat(request, services.config.release.behaviour)
    missing: list[CreatableTopic] = []
    result = services.groups.decide_modern(
        STREAMS,
        request.group_id,
        lambda rules, now: rules.decide_heartbeat(request, client_of(ctx), missing.extend, now),
        StreamsGroupHeartbeatResponse,
    )
    response: StreamsGroupHeartbeatResponse = await completed(result)
    if missing:
        await _create_missing(response, missing, may_create, ctx)
    return response


async def _create_missing(
    response: StreamsGroupHeartbeatResponse,
    topics: list[CreatableTopic],
    may_create: Callable[[str], bool],
    ctx: RequestContext,
) -> None:
    from kbroker.broker.coordinators.group.streams.status import StatusCode

    # A heartbeat whose records were not committed has no status, and so creates nothing.
    for status in response.status or ():
        if status.status_code == StatusCode.MISSING_INTERNAL_TOPICS:
            if denied := [each.name for each in topics if not may_create(each.name)]:
                status.status_detail += f"; Unauthorized to CREATE on topics {','.join(denied)}."
            elif failures := await _create(topics, ctx):
                status.status_detail += f"; Creation failed: {failures}."


async def _create(topics: list[CreatableTopic], ctx: RequestContext) -> str:
    """Create topics and return a summary of the failures. The next heartbeat tries them again."""
    failures = [
        f"{each.name} ({each.error_message or ErrorCode(each.error_code).message})"
        for each in await auto_create(topics, ctx)
        if each.error_code not in _NOT_FAILED
    ]
    rest = len(failures) - FAILURES_SHOWN
    return ", ".join(failures[:FAILURES_SHOWN]) + (f" and {rest} more" if rest > 0 else "")

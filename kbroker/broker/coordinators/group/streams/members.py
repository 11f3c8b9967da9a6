"""Applies a heartbeat to the facts about its member. A null field means "unchanged"."""

from operator import attrgetter
from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH
from kbroker.broker.coordinators.group.modern.validation import UNCHANGED_TIMEOUT, invalid_request
from kbroker.wire.records.streams_group_member_metadata_value import Endpoint, KeyValue

from .group import NO_TOPOLOGY_EPOCH, Member, Progress
from .layout import TASKS_MAX

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.wire.messages.streams_group_heartbeat import (
        StreamsGroupHeartbeatRequest,
        TaskOffset,
    )

    from .tasks import Task

NEW_MEMBER: Final = Member(instance_id=None, rack_id=None, topology_epoch=NO_TOPOLOGY_EPOCH)

_placement = attrgetter("topology_epoch", "rack_id", "client_tags", "process_id")


def updated_member(known: Member, request: StreamsGroupHeartbeatRequest, client: Client) -> Member:
    endpoint = None if request.member_epoch == JOIN_EPOCH else known.user_endpoint
    if request.user_endpoint is not None:
        endpoint = Endpoint(host=request.user_endpoint.host, port=request.user_endpoint.port)
    tags = known.client_tags
    if request.client_tags is not None:
        given = {tag.key: tag.value for tag in request.client_tags}
        if len(given) < len(request.client_tags):
            raise invalid_request("ClientTags must not contain a key more than once.")
        tags = [KeyValue(key=key, value=given[key]) for key in sorted(given)]
    timed = known if request.rebalance_timeout_ms == UNCHANGED_TIMEOUT else request
    return Member(
        instance_id=request.instance_id or known.instance_id,
        rack_id=request.rack_id or known.rack_id,
        client_id=client.client_id,
        client_host=client.host,
        rebalance_timeout_ms=timed.rebalance_timeout_ms,
        topology_epoch=request.topology.epoch if request.topology else known.topology_epoch,
        process_id=known.process_id if request.process_id is None else request.process_id,
        user_endpoint=endpoint,
        client_tags=tags,
    )


def needs_rebalance(known: Member, member: Member) -> bool:
    """Return True if a member's change raises the group epoch. A static one may change hosts."""
    if member.instance_id is None:
        return member != known
    return _placement(member) != _placement(known)


def updated_progress(known: Progress, request: StreamsGroupHeartbeatRequest) -> Progress:
    """Return the member's task offsets. Raises RequestError if a task is listed twice."""
    return Progress(
        _offsets(request.task_offsets, known.offsets),
        _offsets(request.task_end_offsets, known.end_offsets),
    )


def _offsets(entries: list[TaskOffset] | None, known: dict[Task, int]) -> dict[Task, int]:
    if entries is None:
        return known
    if len(entries) > TASKS_MAX:
        raise invalid_request(f"Task offsets contain more than {TASKS_MAX} entries.")
    offsets = {}
    for each in entries:
        if (each.subtopology_id, each.partition) in offsets:
            raise invalid_request(
                f"Task offsets contain a duplicate entry for subtopology {each.subtopology_id} and "
                f"partition {each.partition}."
            )
        offsets[each.subtopology_id, each.partition] = each.offset
    return offsets

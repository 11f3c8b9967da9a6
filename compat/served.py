"""Chooses the version of each request whose version is not under test.

A check writes such a request for the version that it prefers. A broker that lacks this version gets
the nearest one that says the same, and the check gets the response in the form that it expects.
"""

from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Any

from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.find_coordinator import Coordinator, FindCoordinatorRequest
from kbroker.wire.messages.leave_group import LeaveGroupRequest, MemberResponse
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)
from kbroker.wire.schema import fields_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from kbroker.wire.message import Message, Struct


IS_REFUSED = "is refused"  # ends the reason for a config that the broker lacks
BLIND_WAIT_S = 0.2  # for something that the broker has no working API to tell
# Earlier versions have other record formats, list segments, or keep offsets in ZooKeeper.
OLDEST_ALIKE: Mapping[int, int] = {
    ApiKey.PRODUCE: 3,
    ApiKey.FETCH: 4,
    ApiKey.LIST_OFFSETS: 1,
    ApiKey.OFFSET_COMMIT: 1,
    ApiKey.OFFSET_FETCH: 1,
}
# The first version that takes a list of structs or keys, and the fields that its response gained.
BATCHED: Mapping[int, tuple[int, set[str]]] = {
    ApiKey.FIND_COORDINATOR: (4, {"coordinators"}),
    ApiKey.OFFSET_FETCH: (8, {"groups"}),
    ApiKey.LEAVE_GROUP: (3, {"members"}),
    ApiKey.DELETE_TOPICS: (6, set()),
}
# From these versions on, an API has only the ids of topics, which clients learn from Metadata.
BY_TOPIC_ID: Mapping[int, int] = {
    ApiKey.PRODUCE: 13,
    ApiKey.FETCH: 13,
    ApiKey.OFFSET_COMMIT: 10,
    ApiKey.OFFSET_FETCH: 10,
    ApiKey.TXN_OFFSET_COMMIT: 6,
    ApiKey.CONSUMER_GROUP_HEARTBEAT: 0,
    ApiKey.SHARE_GROUP_HEARTBEAT: 0,
    ApiKey.SHARE_FETCH: 0,
    ApiKey.SHARE_ACKNOWLEDGE: 0,
}
TOPIC_IDS_SINCE = 10  # of Metadata
SHARE_KEY_TYPE, SHARE_KEYS_SINCE = 2, 6  # of FindCoordinator
# A valid request has the same effect without these.
DISPENSABLE = frozenset(
    (
        "timeout_ms",
        "protocol_type",
        "protocol_name",
        "client_software_name",
        "client_software_version",
    )
)


class NotServed(ValueError):
    """The broker lacks an API, a version or a config that a check needs."""


@dataclass(frozen=True, slots=True)
class Prefer:
    """The version for which a request is written, and the oldest one that may replace it."""

    version: int
    oldest: int = 0


def require_topic_ids(served: Mapping[int, range], key: int, version: int) -> None:
    """Raise NotServed if this version needs the ids of topics, and Metadata does not tell them."""
    if version in served.get(key, ()) and version not in _usable(served, key):
        raise NotServed(f"Metadata v{TOPIC_IDS_SINCE} is not advertised")


def nearest(served: Mapping[int, range], key: int, wanted: Prefer) -> int | None:
    """Return the served version that replaces the preferred one, or None if there is none.

    That is the newest up to the preferred one, or else a later one that has all its fields.
    """
    api, offered = API_TABLE[key], _usable(served, key)
    preferred = min(wanted.version, api.max_version)
    if preferred in offered:
        return preferred
    if not offered or offered.start > api.max_version:
        return None
    if offered[-1] < preferred:
        return offered[-1] if offered[-1] >= max(wanted.oldest, OLDEST_ALIKE.get(key, 0)) else None
    is_reshaped = key in BATCHED and preferred < BATCHED[key][0] <= offered.start
    if is_reshaped or _names(key, "request", preferred) - _names(key, "request", offered.start):
        return None
    return offered.start


def fitted(request: Message, wanted: Prefer, served: Mapping[int, range]) -> tuple[Message, int]:
    """Return the request to send and its version. Raises NotServed if none says the same."""
    key = request.API_KEY or 0
    if isinstance(request, FindCoordinatorRequest) and request.key_type == SHARE_KEY_TYPE:
        wanted = Prefer(wanted.version, oldest=SHARE_KEYS_SINCE)
    version = nearest(served, key, wanted)
    if version == wanted.version:
        return request, version
    if version is not None:
        is_reshaped = _is_reshaped(key, wanted.version, version)
        sent = _unbatched(request) if is_reshaped else request
        written_for = BATCHED[key][0] - 1 if is_reshaped else wanted.version
        if sent is not None and not any(_dropped(sent, written_for, version)):
            return sent, version
    require_topic_ids(served, key, wanted.version)
    lacking = f" v{wanted.version}" if key in served else ""
    raise NotServed(f"{API_TABLE[key].name}{lacking} is not advertised")


def restored[R: Message](request: Any, wanted: Prefer, version: int, response: R) -> R:
    """Fill in the fields in which the preferred version has the results, and return `response`."""
    found: Any = response
    if not _is_reshaped(request.API_KEY, wanted.version, version):
        return response
    match request:
        case FindCoordinatorRequest(coordinator_keys=[key]):
            found.coordinators = [_copied(found, Coordinator, key=key)]
        case OffsetFetchRequest(groups=[group]):
            topics = [
                OffsetFetchResponseTopics(
                    name=one.name,
                    partitions=[_copied(p, OffsetFetchResponsePartitions) for p in one.partitions],
                )
                for one in found.topics
            ]
            found.groups = [OffsetFetchResponseGroup(group.group_id, topics, found.error_code)]
        case LeaveGroupRequest(members=[member]):
            found.members = [MemberResponse(member.member_id, None, found.error_code)]
    return response


def unshared_fields(key: int, versions: Collection[int]) -> frozenset[str]:
    """Return the names of the fields that a restored response has in only some of the versions."""
    _, filled = BATCHED.get(key, (0, set()))
    names = [_names(key, "response", version) for version in versions]
    return frozenset.union(*names) - frozenset.intersection(*names) - filled


def require_configs(names: Collection[str], error_code: int) -> None:
    """Raise NotServed if the broker refused to prepare a topic because of these valid configs."""
    if names and error_code == ErrorCode.INVALID_CONFIG:
        raise NotServed(f"{' or '.join(names).replace('_', '.')} {IS_REFUSED}")


def _usable(served: Mapping[int, range], key: int) -> range:
    offered = served.get(key, range(0))
    has_ids = max(served.get(ApiKey.METADATA, ()), default=TOPIC_IDS_SINCE) >= TOPIC_IDS_SINCE
    if has_ids or key not in BY_TOPIC_ID:
        return offered
    return range(offered.start, min(offered.stop, BY_TOPIC_ID[key]))


def _is_reshaped(key: int, preferred: int, version: int) -> bool:
    return key in BATCHED and version < BATCHED[key][0] <= preferred


def _unbatched(request: Message) -> Message | None:
    """Return a request in its form before the BATCHED version, or None if that cannot say it."""
    match request:
        case FindCoordinatorRequest(coordinator_keys=[key]):
            return FindCoordinatorRequest(key=key, key_type=request.key_type)
        case OffsetFetchRequest(groups=[group]) if group.member_id is None:
            topics = [_copied(one, OffsetFetchRequestTopic) for one in group.topics or ()]
            asked = None if group.topics is None else topics
            return OffsetFetchRequest(group.group_id, asked, require_stable=request.require_stable)
        case LeaveGroupRequest(members=[member]) if member.group_instance_id is None:
            return LeaveGroupRequest(request.group_id, member.member_id)
        case DeleteTopicsRequest() if all(t.name and not any(t.topic_id) for t in request.topics):
            names = [one.name or "" for one in request.topics]
            return DeleteTopicsRequest(topic_names=names, timeout_ms=request.timeout_ms)
    return None


def _copied[S: Struct](source: Struct, kind: type[S], **more: object) -> S:
    shared = {name: getattr(source, name) for name in kind.__slots__ if name in source.__slots__}
    return kind(**shared, **more)


def _dropped(struct: Any, preferred: int, version: int) -> Iterator[str]:
    """Yield the fields that are set and matter, and that `version` cannot carry."""
    for field in fields_of(struct.__class__):
        value = getattr(struct, field.name)
        if preferred not in field.versions:
            continue
        if version not in field.versions:
            has_name = getattr(struct, "name", None) or getattr(struct, "topic", None)
            is_spare = field.name in DISPENSABLE or (field.name == "topic_id" and has_name)
            if not (field.is_default(value) or (is_spare and field.ignorable)):
                yield field.name
        elif value is None:
            if version not in field.nullable:
                yield field.name
        elif not isinstance(field.element, str):
            for one in value if field.is_array else [value]:
                yield from _dropped(one, preferred, version)


@cache
def _names(key: int, message: str, version: int) -> frozenset[str]:
    """Return the names of the fields of an API's "request" or "response", at any depth."""

    def below(struct: Any) -> Iterator[str]:
        for field in fields_of(struct):
            if version in field.versions:
                yield field.name
                if not isinstance(field.element, str):
                    yield from below(field.element)

    return frozenset(below(getattr(API_TABLE[key], message)))

"""Injects errors for some partitions, topics or groups of a request, and serves the rest.

A request that changes something is split, so that the failed entries are never carried out. Fetch
and Metadata are served whole and their responses amended, because they can cover partitions that
they do not name: those of a fetch session, or all.
"""

from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.requests.fetch_reader import READ_COMMITTED
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.harness.control.rules import READ_REPLICA_VERSION
from kbroker.harness.control.targets import Target, select, targets_of, topic_of
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID, Struct
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
from kbroker.wire.messages.fetch import (
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeRequest
from kbroker.wire.messages.share_fetch import ShareFetchRequest

from .damage import damage

if TYPE_CHECKING:
    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.services import RequestContext
    from kbroker.harness.control.targets import TopicName
    from kbroker.wire.message import Message
    from kbroker.wire.messages.metadata import MetadataResponse
    from kbroker.wire.messages.offset_fetch import OffsetFetchResponse

# Clients look for these only at the top of a response.
_OF_WHOLE_REQUESTS: Final = (
    ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
    ErrorCode.INVALID_FETCH_SESSION_EPOCH,
    ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
    ErrorCode.REBOOTSTRAP_REQUIRED,
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.SHARE_SESSION_LIMIT_REACHED,
)
# Two entries of a response with the same values of these fields are about the same thing.
_IDENTITY: Final = ("name", "topic", "topic_name", "topic_id", "group_id", "transactional_id")


class Refusals:
    """Collects the errors to inject into one request, by partition or group, and responds to it."""

    def __init__(self, request: Message, ctx: RequestContext, topic_name: TopicName) -> None:
        self._request = request
        self._ctx = ctx
        self.topic_name = topic_name
        self._errors: dict[Target, ErrorCode] = {}
        self._is_by_topic = False
        self._redirected: dict[Target, PartitionData] = {}
        self.damaged: set[Target] = set()  # of a Fetch
        self.served = self._all_targets() or [Target()]

    def add(self, targets: list[Target], code: ErrorCode, *, is_by_topic: bool) -> None:
        """Fail these partitions or groups of the request with `code`.

        Set `is_by_topic` if the fault rule names a topic or partition.
        """
        self._errors |= dict.fromkeys(targets, code)
        self._is_by_topic |= is_by_topic
        self.served = [each for each in self.served if each not in self._errors]

    def redirect(self, targets: list[Target]) -> None:
        """Redirect a Fetch to an in-sync follower, as a replica selector does (KIP-392).

        Skips the partitions that this broker does not lead, or that have no in-sync follower.
        """
        services = self._ctx.services
        for each in targets if self._ctx.api_version >= READ_REPLICA_VERSION else ():
            partition = services.partitions.get(each.topic or "", each.partition or 0)
            if partition is None or partition.followers is None:
                continue
            if others := set(partition.followers.isr) - {services.node_id}:
                self._redirected[each] = PartitionData(
                    partition_index=partition.index,
                    high_watermark=partition.high_watermark,
                    last_stable_offset=partition.readable_end(READ_COMMITTED),
                    log_start_offset=partition.log_start_offset,
                    preferred_read_replica=min(others),
                    records=b"",
                )

    async def carry_out(self, targets: list[Target], proceed: Handle) -> Message | None:
        """Run the handler on only these partitions or groups, and return its response.

        Raises what the handler raises.
        """
        request = select(self._request, set(targets), self.topic_name)
        response: Message | None = await completed(proceed(request, self._ctx))
        return response

    async def respond(self, api: Api, proceed: Handle) -> Message | None:
        """Serve the request, and return its response with the injected errors.

        Raises CloseConnection if there is no response to carry an error (acks=0).
        """
        response = await self._serve_and_refuse(api, proceed)
        for topic in response.responses if isinstance(response, FetchResponse) else ():
            name = topic_of(topic, self.topic_name)
            for each in topic.partitions:
                if Target(None, name, each.partition_index) in self.damaged:
                    damage(each)
        return response

    async def _serve_and_refuse(self, api: Api, proceed: Handle) -> Message | None:
        request, ctx = self._request, self._ctx
        if not (self._errors or self._redirected):
            response: Message | None = await completed(proceed(request, ctx))
            return response
        for code in self._errors.values():
            if code is ErrorCode.FETCH_SESSION_ID_NOT_FOUND and isinstance(request, FetchRequest):
                ctx.services.fetch_sessions.remove(request.session_id)
            if isinstance(request, ShareFetchRequest | ShareAcknowledgeRequest):
                await _prepare_share_refusal(request, code, ctx)
            if code in _OF_WHOLE_REQUESTS:
                raise RequestError(code)
        match request:
            case FetchRequest():
                request.max_wait_ms = 0  # Kafka responds at once after an error or a redirect
                return self._amend_fetch(await completed(proceed(request, ctx)))
            case ShareFetchRequest() | ShareAcknowledgeRequest():
                self._refuse_in_share_session()
                served: Message = await completed(proceed(request, ctx))
                return served
            case MetadataRequest():
                return self._amend_metadata(await completed(proceed(request, ctx)))
            case OffsetFetchRequest() if self._is_by_topic:
                return self._amend_offsets(await completed(proceed(request, ctx)))
            case AddPartitionsToTxnRequest() if self._is_by_topic:
                # Kafka adds either all partitions of a request, or none.
                self.add(self.served, ErrorCode.OPERATION_NOT_ATTEMPTED, is_by_topic=True)
        return await self._split(api, proceed)

    def _all_targets(self) -> list[Target]:
        request, services = self._request, self._ctx.services
        named = targets_of(request, self.topic_name)
        if isinstance(request, FetchRequest) and request.session_epoch > 0:
            forgotten = {
                Target(None, topic_of(topic, self.topic_name), index)
                for topic in request.forgotten_topics_data
                for index in topic.partitions
            }
            for each in services.fetch_sessions.partitions_of(request.session_id):
                named.append(Target(None, each.topic, each.index))
            return [each for each in dict.fromkeys(named) if each.topic and each not in forgotten]
        if isinstance(request, ShareFetchRequest) and request.share_session_epoch > 0:
            sessions = services.shares.service.delivery.sessions
            session = sessions.find(request.group_id or "", request.member_id or "")
            for topic_id, index in session.partitions if session else ():
                named.append(Target(request.group_id, self.topic_name(topic_id), index))
            return [each for each in dict.fromkeys(named) if each.topic] or named
        if isinstance(request, MetadataRequest):
            topics = services.image.topics
            names = list(topics) if request.topics is None else [each.topic or "" for each in named]
            return [
                Target(None, name, index)
                for name in names
                for index in (None, *(topics[name].partitions if name in topics else ()))
            ]
        return named

    def _refuse_in_share_session(self) -> None:
        """Make the chosen partitions of a share request fail, but let its session epoch advance.

        No records are acquired or acknowledged in those partitions.
        """
        errors: dict[tuple[str, int], ErrorCode] = {}
        for (_, name, index, _), code in self._errors.items():
            if name is None or index is None or code is ErrorCode.GROUP_AUTHORIZATION_FAILED:
                raise RequestError(code)
            errors[name, index] = code

        def check(topic: str, index: int) -> None:
            if code := errors.get((topic, index)):
                raise RequestError(code)

        self._ctx.add_partition_check(check)

    async def _split(self, api: Api, proceed: Handle) -> Message:
        responses: list[Message | None] = []
        if self.served:
            rest = select(self._request, set(self.served), self.topic_name)
            responses.append(await completed(proceed(rest, self._ctx)))
        for code in dict.fromkeys(self._errors.values()):
            targets = {each for each, its in self._errors.items() if its is code}
            part = select(self._request, targets, self.topic_name)
            if isinstance(part, OffsetDeleteRequest) and self._is_by_topic:
                responses.append(_refuse_deletions(part, code))
            else:
                responses.append(api.refuse(part, self._ctx.api_version, code, None))
        first, *others = responses
        if first is None:
            raise CloseConnection(f"a fault rule refuses a {api.name} that has no response")
        for other in filter(None, others):
            if not _merge(first, other):
                return other  # this API has only one error code, for the whole request
        return first

    def _amend_fetch(self, response: FetchResponse) -> FetchResponse:
        replaced = dict(self._redirected)
        for target, code in self._errors.items():
            if target.topic is None or target.partition is None:
                response.error_code = code
            else:
                replaced[target] = PartitionData(
                    partition_index=target.partition,
                    error_code=code,
                    high_watermark=-1,
                    records=b"",
                )
        for answered in response.responses:
            name = topic_of(answered, self.topic_name)
            answered.partitions = [
                each
                for each in answered.partitions
                if Target(None, name, each.partition_index) not in replaced
            ]
        by_name = {topic_of(each, self.topic_name): each for each in response.responses}
        for target, answer in replaced.items():
            if (name := target.topic or "") not in by_name:
                known = self._ctx.services.image.topics.get(name)
                topic_id = ZERO_UUID if known is None else known.topic_id
                by_name[name] = FetchableTopicResponse(topic=name, topic_id=topic_id)
                response.responses.append(by_name[name])
            by_name[name].partitions.append(answer)
        return response

    def _amend_metadata(self, response: MetadataResponse) -> MetadataResponse:
        for topic in response.topics:
            if code := self._errors.get(Target(None, topic.name)):
                topic.error_code, topic.partitions = code, []
            for partition in topic.partitions:
                if code := self._errors.get(Target(None, topic.name, partition.partition_index)):
                    partition.error_code = code
                    if code in (ErrorCode.LEADER_NOT_AVAILABLE, ErrorCode.LISTENER_NOT_FOUND):
                        partition.leader_id = -1
        return response

    def _amend_offsets(self, response: OffsetFetchResponse) -> OffsetFetchResponse:
        assert isinstance(self._request, OffsetFetchRequest)
        groups: list[tuple[str, list[Any]]] = [(self._request.group_id, response.topics)]
        groups += [(each.group_id, each.topics) for each in response.groups]
        for group, topics in groups:
            for topic in topics:
                name = topic_of(topic, self.topic_name)
                for each in topic.partitions:
                    if code := self._errors.get(Target(group, name, each.partition_index)):
                        each.error_code, each.committed_offset = code, -1
        return response


async def _prepare_share_refusal(
    request: ShareFetchRequest | ShareAcknowledgeRequest, code: ErrorCode, ctx: RequestContext
) -> None:
    """Do what a real broker does before it returns this share session error.

    For SHARE_SESSION_NOT_FOUND, close the session. For SHARE_SESSION_LIMIT_REACHED, wait for the
    ShareFetch's `max_wait_ms`.
    """
    if code is ErrorCode.SHARE_SESSION_NOT_FOUND:
        delivery = ctx.services.shares.service.delivery
        if session := delivery.sessions.find(request.group_id or "", request.member_id or ""):
            delivery.close_session(session)
    elif code is ErrorCode.SHARE_SESSION_LIMIT_REACHED and isinstance(request, ShareFetchRequest):
        with trio.move_on_after(max(request.max_wait_ms, 0) / 1000):
            await ctx.services.stopping.wait()


def _refuse_deletions(request: OffsetDeleteRequest, code: ErrorCode) -> OffsetDeleteResponse:
    response = OffsetDeleteResponse()
    for topic in request.topics:
        partitions = [
            OffsetDeleteResponsePartition(partition_index=each.partition_index, error_code=code)
            for each in topic.partitions
        ]
        response.topics.append(OffsetDeleteResponseTopic(name=topic.name, partitions=partitions))
    return response


def _merge(into: Struct, other: Struct) -> bool:
    """Merge each list field of `other` into `into`. Return False if `other` has no list entries."""
    has_entries = False
    for field in other.__slots__:
        added = getattr(other, field)
        if not isinstance(added, list) or not added:
            continue
        has_entries = True
        entries = list(getattr(into, field) or ())
        known = {_identity(each): each for each in entries}
        for entry in added:
            identity = _identity(entry)
            if not (identity and identity in known and _merge(known[identity], entry)):
                entries.append(entry)
        setattr(into, field, entries)
    return has_entries


def _identity(entry: object) -> tuple[object, ...]:
    return tuple(getattr(entry, field) for field in _IDENTITY if hasattr(entry, field))

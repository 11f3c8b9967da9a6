"""Metadata (key 3), v0-13: the brokers, and topics by name, by id or all of them.

A topic that does not exist is created if the request and `auto.create.topics.enable` allow it. It
is answered with its leaders at once. Apache Kafka answers UNKNOWN_TOPIC_OR_PARTITION, and the
client has to ask again.
v1 controller, racks, internal topics - v2 cluster id - v4 no auto-creation (KIP-204) - v5 offline
replicas (KIP-112) - v6 LISTENER_NOT_FOUND - v7 leader epochs (KIP-320) - v8 authorized operations
(KIP-430) - v12 topics by id (KIP-516) - v13 rebootstrap (KIP-1102)
"""

import logging
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.coordinators.runtime.internal_topics import internal_topic
from kbroker.broker.errors import refusal
from kbroker.broker.handlers import create_topics
from kbroker.broker.requests.authorized_operations import (
    CLUSTER_OPERATIONS,
    NOT_ASKED,
    TOPIC_OPERATIONS,
)
from kbroker.broker.requests.cluster_view import NO_NODE, ClusterView, at_one_offset, copies
from kbroker.broker.requests.forward import forward_or_refuse
from kbroker.broker.requests.results import completed
from kbroker.common.java_order import combined_hash, scala_set_order
from kbroker.controller.topic_names import (
    INTERNAL_TOPICS,
    invalid_topic_name,
)
from kbroker.turns.steps import LARGE_ENTRIES, converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreatableTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Coroutine, Mapping

    from kbroker.broker.requests.cluster_view import PartitionCopy
    from kbroker.broker.requests.services import RequestContext
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage, TopicImage
    from kbroker.turns.steps import Steps

    Wanted = Collection[str] | Collection[bytes] | None  # names, ids, or None for all topics
    # A wanted name or id, its topic if that exists, and the topic's indexes and partitions.
    Copied = tuple[Any, TopicImage | None, list[int], list[PartitionCopy]]

TOPIC_IDS_VERSION = 12
LISTENER_NOT_FOUND_VERSION = 6
CLUSTER_OPERATIONS_VERSION_MAX = 10
ERROR_CODE_VERSION = 13
# Creation errors that are passed on to the client. After any other, the client may retry.
TOLD_OF_A_TOPIC = (ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.UNKNOWN_SERVER_ERROR)

# Limits the wait for missing topics, also on a single node, whose controller requests may take
# longer. Clients use the same connection for topics that exist.
CREATION_S_MAX = 1.0

log = logging.getLogger("kbroker.metadata")


def handle(
    request: MetadataRequest, ctx: RequestContext
) -> MetadataResponse | Coroutine[object, object, MetadataResponse]:
    image = ctx.services.image
    answer = _Answer(request, ctx)
    if request.topics is None or (not request.topics and ctx.api_version == 0):
        if sum(image.replica_counts.values()) > LARGE_ENTRIES:
            return ctx.turns.run_eagerly(answer.in_steps(None, by_id=False))
        for topic in image.topics.values():
            answer.add(topic)
        return answer.response()
    if ctx.api_version < TOPIC_IDS_VERSION:
        _check_named(request, ctx.api_version)
    if any(topic.topic_id != ZERO_UUID for topic in request.topics):
        return _respond_by_id(answer, request, ctx)
    names = dict.fromkeys(topic.name or "" for topic in request.topics)
    if request.allow_auto_topic_creation and ctx.services.config.auto_create_topics_enable:
        creatable = [name for name in names if name not in image.topics and answer.is_legal(name)]
        if creatable:
            return _create(answer, creatable, names, ctx)
    return _respond_by_name(answer, names, ctx)


def refuse(
    request: MetadataRequest, version: int, code: ErrorCode, message: str | None
) -> MetadataResponse:
    return MetadataResponse(
        error_code=code if version >= ERROR_CODE_VERSION else ErrorCode.NONE,
        topics=[
            MetadataResponseTopic(
                error_code=code,
                name=topic.name if version >= TOPIC_IDS_VERSION else topic.name or "",
                topic_id=topic.topic_id,
            )
            for topic in request.topics or ()
        ],
    )


def _respond_by_id(
    answer: _Answer, request: MetadataRequest, ctx: RequestContext
) -> MetadataResponse | Coroutine[object, object, MetadataResponse]:
    topics = ctx.services.image.topics_by_id
    known = []
    for topic_id in dict.fromkeys(topic.topic_id for topic in request.topics or ()):
        # The access rule has let unknown ids pass, so they must stay unknown after a pause.
        if topic_id in topics:
            known.append(topic_id)
        elif topic_id != ZERO_UUID:
            answer.add_missing(topic_id)
    if _is_large(known, topics):
        return ctx.turns.run_eagerly(answer.in_steps(known, by_id=True))
    for topic_id in known:
        answer.add(topics[topic_id])
    return answer.response()


def _respond_by_name(
    answer: _Answer, names: Collection[str], ctx: RequestContext
) -> MetadataResponse | Coroutine[object, object, MetadataResponse]:
    topics = ctx.services.image.topics
    if _is_large(names, topics):
        return ctx.turns.run_eagerly(answer.in_steps(names, by_id=False))
    for name in names:
        if name in topics:
            answer.add(topics[name])
        else:
            answer.add_missing(name)
    return answer.response()


def _is_large(wanted: Collection[Any], topics: Mapping[Any, TopicImage]) -> bool:
    entries = 0
    for key in wanted:
        entries += len(topics[key].partitions) if key in topics else 1
        if entries > LARGE_ENTRIES:
            return True
    return False


def _check_named(request: MetadataRequest, version: int) -> None:
    """Raise RequestError for a null name or a topic id. v10-11 have the id field, but brokers do
    not support it.
    """
    for topic in request.topics or ():
        if topic.name is None:
            raise RequestError(
                ErrorCode.INVALID_REQUEST, f"Topic name can not be null for version {version}"
            )
        if topic.topic_id != ZERO_UUID:
            raise RequestError(
                ErrorCode.INVALID_REQUEST,
                f"Topic IDs are not supported in requests for version {version}",
            )


async def _create(
    answer: _Answer, creatable: list[str], names: Collection[str], ctx: RequestContext
) -> MetadataResponse:
    config = ctx.services.config
    topics: list[CreatableTopic] = []
    for name in creatable:
        try:
            topics.append(_creatable_topic(name, config))
        except Exception as error:
            answer.refused[name] = refusal(error, f"Metadata of topic {name}").code
    for result in await auto_create(topics, ctx):
        if result.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
            reason = result.error_message or f"error {result.error_code}"
            log.info("cannot create topic %s: %s", result.name, reason)
            if result.error_code in TOLD_OF_A_TOPIC:
                answer.refused[result.name] = ErrorCode(result.error_code)
    response: MetadataResponse = await completed(_respond_by_name(answer, names, ctx))
    return response


async def auto_create(
    topics: list[CreatableTopic], ctx: RequestContext
) -> list[CreatableTopicResult]:
    """Create topics for the client and return a result for each, within CREATION_S_MAX."""
    request = CreateTopicsRequest(topics=topics, timeout_ms=ctx.services.config.request_timeout_ms)
    what = f"the automatic creation of {sorted(each.name for each in topics)}"

    async def create() -> CreateTopicsResponse:
        response = await forward_or_refuse(request, ctx, create_topics.refuse, what, version=None)
        for notify in ctx.services.on_auto_creation:
            for each in response.topics:
                if each.error_code == ErrorCode.NONE:
                    notify(each.topic_id, each.name)
        return response

    # Only the wait can fail, since a failed creation is a response.
    with trio.move_on_after(CREATION_S_MAX), suppress(RequestError):
        return (await ctx.services.controller_requests.result(what, create)).topics
    return create_topics.refuse(
        request, request.MAX_VERSION, ErrorCode.REQUEST_TIMED_OUT, None
    ).topics


def _creatable_topic(name: str, config: BrokerConfig) -> CreatableTopic:
    if name in INTERNAL_TOPICS:
        return internal_topic(name, config)
    return CreatableTopic(
        name=name,
        num_partitions=config.num_partitions,
        replication_factor=config.default_replication_factor,
    )


class _Answer:
    """Builds a Metadata response."""

    def __init__(self, request: MetadataRequest, ctx: RequestContext) -> None:
        self.view = ClusterView(ctx.services, ctx.connection)
        self.refused: dict[str, ErrorCode] = {}  # errors by topic name
        self._image: MetadataImage = ctx.services.image
        self._cluster_id = ctx.services.cluster_id
        self._version = ctx.api_version
        self._hashes_partitions = ctx.services.config.release.behaviour.hashes_metadata_partitions
        self._cluster_operations = (
            CLUSTER_OPERATIONS
            if request.include_cluster_authorized_operations
            and ctx.api_version <= CLUSTER_OPERATIONS_VERSION_MAX
            else NOT_ASKED
        )
        self._topic_operations = (
            TOPIC_OPERATIONS if request.include_topic_authorized_operations else NOT_ASKED
        )
        # The response lists them in this order (KafkaApis.handleTopicMetadataRequest).
        self._unknown_ids: list[MetadataResponseTopic] = []
        self._topics: list[MetadataResponseTopic] = []
        self._missing: list[MetadataResponseTopic] = []

    def is_legal(self, name: str) -> bool:
        """Return True if the topic name is valid, and False if not or if the check fails."""
        try:
            return not invalid_topic_name(name)
        except Exception as error:
            self.refused[name] = refusal(error, f"Metadata of topic {name}").code
            return False

    def add(self, topic: TopicImage) -> None:
        try:
            partitions = [self._partition(i, p) for i, p in topic.partitions.items()]
            if self._hashes_partitions:
                partitions = scala_set_order(partitions, _hash_code)
            answer = self._known(topic, partitions)
        except Exception as error:
            answer = _refused(error, topic.name, topic.topic_id)
        self._topics.append(answer)

    def in_steps(self, wanted: Wanted, *, by_id: bool) -> Steps[MetadataResponse]:
        """Build a large response from the metadata of one moment, as Kafka does."""
        yield LARGE_ENTRIES + 1  # at least; the cache relies on this pause before any reading
        copied = yield from at_one_offset(self._image, lambda: self._copy(wanted, by_id=by_id))
        copied.reverse()
        while copied:
            key, topic, indexes, partitions = copied.pop()
            if topic is None:
                self.add_missing(key)
                yield
            else:
                try:
                    answer = self._known(topic, (yield from self._partitions(indexes, partitions)))
                except Exception as error:
                    answer = _refused(error, topic.name, topic.topic_id)
                self._topics.append(answer)
        return self.response()

    def _copy(self, wanted: Wanted, *, by_id: bool) -> Steps[list[Copied]]:
        self.view.freeze()
        topics: Mapping[Any, TopicImage] = self._image.topics_by_id if by_id else self._image.topics
        copied: list[Copied] = []
        for key in topics if wanted is None else wanted:
            topic = topics.get(key)
            partitions = {} if topic is None else topic.partitions
            left = iter(partitions.values())
            found = copies(islice(left, LARGE_ENTRIES))
            while len(found) < len(partitions):
                yield
                found += copies(islice(left, LARGE_ENTRIES))
            copied.append((key, topic, list(partitions), found))
            yield
        return copied

    def _partitions(
        self, indexes: list[int], partitions: list[PartitionCopy]
    ) -> Steps[list[MetadataResponsePartition]]:
        partitions.reverse()  # each copy is freed once it is used
        entries = yield from converted(indexes, lambda i: self._partition(i, partitions.pop()))
        if not self._hashes_partitions:
            return entries
        hashes = dict(zip(indexes, (yield from converted(entries, _hash_code)), strict=True))
        return scala_set_order(entries, lambda entry: hashes[entry.partition_index])

    # No fault injection: the methods that it calls catch the errors.
    def add_missing(self, name: str | bytes) -> None:
        """Add the error for a name or an id that no topic has."""
        if isinstance(name, bytes):
            self._unknown_ids.append(
                MetadataResponseTopic(
                    error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=name
                )
            )
            return
        error = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        if name not in self.refused and not self.is_legal(name):
            error = ErrorCode.INVALID_TOPIC_EXCEPTION
        self._missing.append(
            MetadataResponseTopic(
                error_code=self.refused.get(name, error),
                name=name,
                is_internal=name in INTERNAL_TOPICS,
                topic_authorized_operations=self._topic_operations,
            )
        )

    def response(self) -> MetadataResponse:
        return MetadataResponse(
            brokers=[
                MetadataResponseBroker(node_id=n.node_id, host=n.host, port=n.port, rack=n.rack)
                for n in self.view.nodes()
            ],
            cluster_id=self._cluster_id,
            controller_id=self.view.controller_id(),
            topics=[*self._unknown_ids, *self._topics, *self._missing],
            cluster_authorized_operations=self._cluster_operations,
        )

    def _known(
        self, topic: TopicImage, partitions: list[MetadataResponsePartition]
    ) -> MetadataResponseTopic:
        return MetadataResponseTopic(
            name=topic.name,
            topic_id=topic.topic_id,
            is_internal=topic.name in INTERNAL_TOPICS,
            partitions=partitions,
            topic_authorized_operations=self._topic_operations,
        )

    def _partition(
        self, index: int, partition: PartitionImage | PartitionCopy
    ) -> MetadataResponsePartition:
        view = self.view
        replicas, isr = partition.replicas, partition.isr
        error = ErrorCode.NONE
        if self._version == 0:
            # v0 omits unreachable replicas and reports an error. Later versions list all.
            replicas, isr = view.reachable(replicas), view.reachable(isr)
            if len(replicas) < len(partition.replicas) or len(isr) < len(partition.isr):
                error = ErrorCode.REPLICA_NOT_AVAILABLE
        leader = partition.leader
        if view.node(leader) is None:
            error = ErrorCode.LEADER_NOT_AVAILABLE
            if self._version >= LISTENER_NOT_FOUND_VERSION and view.is_registered(leader):
                error = ErrorCode.LISTENER_NOT_FOUND
            leader = NO_NODE
        return MetadataResponsePartition(
            error_code=error,
            partition_index=index,
            leader_id=leader,
            leader_epoch=partition.leader_epoch,
            replica_nodes=replicas,
            isr_nodes=isr,
            offline_replicas=view.offline_replicas(partition),
        )


def _hash_code(entry: MetadataResponsePartition) -> int:
    """Compute the hashCode of Kafka's class, which covers the fields of all versions."""
    numbers = entry.error_code, entry.partition_index, entry.leader_id, entry.leader_epoch
    lists = entry.replica_nodes, entry.isr_nodes, entry.offline_replicas
    return combined_hash((*numbers, *map(combined_hash, lists)), start=0)


def _refused(error: Exception, name: str, topic_id: bytes) -> MetadataResponseTopic:
    code = refusal(error, f"Metadata of topic {name}").code
    return MetadataResponseTopic(error_code=code, name=name, topic_id=topic_id)

"""Metadata (key 3), v0-13: the brokers, and topics by name, by id or all of them.

A topic that does not exist is created if the request and `auto.create.topics.enable` allow it. It
is answered with its leaders at once. Apache Kafka answers UNKNOWN_TOPIC_OR_PARTITION, and the
client has to ask again.
v1 controller, racks, internal topics - v2 cluster id - v4 no auto-creation (KIP-204) - v5 offline
replicas (KIP-112) - v6 LISTENER_NOT_FOUND - v7 leader epochs (KIP-320) - v8 authorized operations
(KIP-430) - v12 topics by id (KIP-516) - v13 rebootstrap (KIP-1102)
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

import trio

from kbroker.broker.coordinators.runtime.internal_topics import internal_topic
from kbroker.broker.errors import refusal
from kbroker.broker.handlers import create_topics
from kbroker.broker.requests.authorized_operations import (
    CLUSTER_OPERATIONS,
    NOT_ASKED,
    TOPIC_OPERATIONS,
)
from kbroker.broker.requests.cluster_view import NO_NODE, ClusterView
from kbroker.broker.requests.forward import forward_or_refuse
from kbroker.common.java_order import combined_hash, scala_set_order
from kbroker.controller.topic_names import (
    INTERNAL_TOPICS,
    invalid_topic_name,
)
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreatableTopicResult,
    CreateTopicsRequest,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine, Iterable

    from kbroker.broker.requests.services import RequestContext
    from kbroker.config import BrokerConfig
    from kbroker.controller.image import MetadataImage, PartitionImage, TopicImage

TOPIC_IDS_VERSION = 12
LISTENER_NOT_FOUND_VERSION = 6
CLUSTER_OPERATIONS_VERSION_MAX = 10
ERROR_CODE_VERSION = 13
# Creation errors that are passed on to the client. After any other, the client may retry.
TOLD_OF_A_TOPIC = (ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.UNKNOWN_SERVER_ERROR)

# Limits the wait when no controller creates the missing topics: clients use the same connection for
# topics that exist.
CREATION_S_MAX = 1.0

log = logging.getLogger("kbroker.metadata")


def handle(
    request: MetadataRequest, ctx: RequestContext
) -> MetadataResponse | Coroutine[object, object, MetadataResponse]:
    image = ctx.services.image
    answer = _Answer(request, ctx)
    if request.topics is None or (not request.topics and ctx.api_version == 0):
        for topic in image.topics.values():
            answer.add(topic)
        return answer.response()
    if ctx.api_version < TOPIC_IDS_VERSION:
        _check_named(request, ctx.api_version)
    if any(topic.topic_id != ZERO_UUID for topic in request.topics):
        for topic_id in dict.fromkeys(topic.topic_id for topic in request.topics):
            if topic_id != ZERO_UUID:
                answer.add_by_id(topic_id)
        return answer.response()
    names = dict.fromkeys(topic.name or "" for topic in request.topics)
    if request.allow_auto_topic_creation and ctx.services.config.auto_create_topics_enable:
        creatable = [name for name in names if name not in image.topics and answer.is_legal(name)]
        if creatable:
            return _create(answer, creatable, names, ctx)
    for name in names:
        answer.add_by_name(name)
    return answer.response()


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
    answer: _Answer, creatable: list[str], names: Iterable[str], ctx: RequestContext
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
    for name in names:
        answer.add_by_name(name)
    return answer.response()


async def auto_create(
    topics: list[CreatableTopic], ctx: RequestContext
) -> list[CreatableTopicResult]:
    """Create topics for the client and return a result for each, within CREATION_S_MAX."""
    request = CreateTopicsRequest(topics=topics, timeout_ms=ctx.services.config.request_timeout_ms)
    what = "the automatic creation of topics"
    with trio.move_on_after(CREATION_S_MAX):
        response = await forward_or_refuse(request, ctx, create_topics.refuse, what, version=None)
        return response.topics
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
            answer = self._known(topic)
        except Exception as error:
            answer = _refused(error, topic.name, topic.topic_id)
        self._topics.append(answer)

    def add_by_id(self, topic_id: bytes) -> None:
        topic = self._image.topics_by_id.get(topic_id)
        if topic is not None:
            self.add(topic)
        else:
            self._unknown_ids.append(
                MetadataResponseTopic(
                    error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=topic_id
                )
            )

    def add_by_name(self, name: str) -> None:
        topic = self._image.topics.get(name)
        if topic is not None:
            self.add(topic)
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

    def _known(self, topic: TopicImage) -> MetadataResponseTopic:
        partitions = [self._partition(i, p) for i, p in topic.partitions.items()]
        if self._hashes_partitions:
            partitions = scala_set_order(partitions, _hash_code)
        return MetadataResponseTopic(
            name=topic.name,
            topic_id=topic.topic_id,
            is_internal=topic.name in INTERNAL_TOPICS,
            partitions=partitions,
            topic_authorized_operations=self._topic_operations,
        )

    def _partition(self, index: int, partition: PartitionImage) -> MetadataResponsePartition:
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

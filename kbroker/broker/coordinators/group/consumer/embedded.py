"""The subscriptions and assignments that classic consumers embed in JoinGroup and SyncGroup.

Each is a version as an int16, followed by a message. Later versions only append fields.
"""

from typing import TYPE_CHECKING

from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError
from kbroker.wire.records.consumer_group_member_metadata_value import (
    ClassicMemberMetadata,
    ClassicProtocol,
)
from kbroker.wire.records.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.records.consumer_protocol_subscription import TopicPartition as OwnedTopic

    from .assignors import Assignment


def decode_embedded[EmbeddedT: (ConsumerProtocolAssignment, ConsumerProtocolSubscription)](
    cls: type[EmbeddedT], payload: bytes
) -> EmbeddedT:
    """Decode a subscription or an assignment. Raises ProtocolError if it is malformed."""
    version = int.from_bytes(payload[:2], signed=True)
    if len(payload) < 2 or version < 0:
        raise ProtocolError(f"{cls.__name__} does not begin with a version")
    return codec.decoder(cls, min(version, cls.MAX_VERSION), exact=False)(payload, 2)


def encode_assignment(assignment: Assignment, subscription: bytes, image: MetadataImage) -> bytes:
    """Encode an assignment in the version of the member's subscription."""
    version = min(int.from_bytes(subscription[:2]), ConsumerProtocolAssignment.MAX_VERSION)
    topics = [
        TopicPartition(topic=topic.name, partitions=indexes)
        for topic_id, indexes in assignment.items()
        if (topic := image.topics_by_id.get(topic_id)) is not None
    ]
    message = ConsumerProtocolAssignment(assigned_partitions=topics)
    return version.to_bytes(2) + codec.encode(message, version)


def by_topic_id(topics: Iterable[TopicPartition | OwnedTopic], image: MetadataImage) -> Assignment:
    """Replace topic names by ids, and leave out the topics that do not exist."""
    return {
        image.topics[each.topic].topic_id: sorted(set(each.partitions))
        for each in topics
        if each.topic in image.topics
    }


def classic_metadata(
    session_timeout_ms: int, protocols: Iterable[tuple[str, bytes]]
) -> ClassicMemberMetadata:
    supported = [ClassicProtocol(name=name, metadata=metadata) for name, metadata in protocols]
    return ClassicMemberMetadata(
        session_timeout_ms=session_timeout_ms, supported_protocols=supported
    )

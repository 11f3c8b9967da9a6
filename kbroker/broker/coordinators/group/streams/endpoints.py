"""Lists the partitions behind each member's `application.server`, for interactive queries."""

from typing import TYPE_CHECKING

from kbroker.wire.messages.streams_group_heartbeat import (
    EndpointToPartitions,
    StreamsGroupHeartbeatResponseEndpoint,
    TopicPartition,
)

from .topology import input_topics

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.controller.image.metadata_image import MetadataImage

    from .group import StreamsGroup
    from .tasks import TaskIds


def list_endpoints(
    group: StreamsGroup, recipient_id: str, image: MetadataImage
) -> list[EndpointToPartitions]:
    """Return an entry for each member that has an endpoint. The recipient's comes last."""
    inputs = {
        part.subtopology_id: {
            name: len(image.topics[name].partitions)
            for name in input_topics(part)
            if name in image.topics
        }
        for part in group.topology.subtopologies
    }

    def partitions(tasks: Iterable[TaskIds]) -> list[TopicPartition]:
        return [
            TopicPartition(topic=name, partitions=indexes)
            for entry in tasks
            for name, count in inputs[entry.subtopology_id].items()
            if (indexes := [index for index in entry.partitions if index < count])
        ]

    return [
        EndpointToPartitions(
            user_endpoint=StreamsGroupHeartbeatResponseEndpoint(
                host=endpoint.host, port=endpoint.port
            ),
            active_partitions=partitions(group.current(member_id).active_tasks),
            standby_partitions=partitions(group.current(member_id).standby_tasks),
        )
        for member_id in sorted(group.members, key=lambda each: each == recipient_id)
        if (endpoint := group.members[member_id].user_endpoint)
    ]

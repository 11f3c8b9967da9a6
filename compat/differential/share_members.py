"""Share groups for scenarios: the methods that take a `step` are compared."""

from typing import TYPE_CHECKING, Any

from kbroker.wire.messages import alter_share_group_offsets as alteration
from kbroker.wire.messages import delete_share_group_offsets as deletion
from kbroker.wire.messages import describe_share_group_offsets as description
from kbroker.wire.messages import read_share_group_state_summary as summary
from kbroker.wire.messages import share_acknowledge, share_fetch
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from kbroker.wire.messages.share_group_describe import ShareGroupDescribeRequest
from kbroker.wire.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from kbroker.wire.uuids import uuid_text

from .classic_members import await_coordinator
from .config_requests import GROUP, SET, Applied, alter
from .topic_requests import batch, fill, make_topic

if TYPE_CHECKING:
    from .peer import Peer
    from .topic_requests import Topic

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
Range = tuple[int, ...]  # the first offset, the last offset, and the acknowledgement types
SHORT_WAIT_MS = 200  # where no records are expected


class Stage:
    """A topic whose partition 0 has batches of the given sizes, and a ready share coordinator."""

    def __init__(self, peer: Peer, *sizes: int) -> None:
        self.peer = peer
        self.topic = topic = make_topic(peer, "t")
        self.applied = Applied(peer)
        fill(peer, topic, *(batch(peer, *[b"v"] * size) for size in sizes))
        find = FindCoordinatorRequest(key_type=2, coordinator_keys=[f"g:{uuid_text(topic.id)}:0"])
        peer.until(find, 6, FindCoordinatorResponse, lambda r: not r.coordinators[0].error_code)
        # Enough keys to reach every partition of __share_group_state.
        parts = [summary.PartitionData(partition=each) for each in range(400)]
        topics = [summary.ReadStateSummaryData(topic_id=topic.id, partitions=parts)]
        peer.until(
            summary.ReadShareGroupStateSummaryRequest(group_id="g", topics=topics),
            0,
            summary.ReadShareGroupStateSummaryResponse,
            lambda r: all(each.error_code in (0, 3) for each in r.results[0].partitions),
        )

    def group(self, label: str, start: int | None = 0, **config: str) -> Group:
        """Return a group that starts at an offset, unless it is None. Keys have _ for dots."""
        group = Group(self.peer, self.topic, label)
        await_coordinator(self.peer, group.id)
        if config:
            changes = [(key.replace("_", "."), SET, value) for key, value in config.items()]
            response = self.peer.quietly(
                alter(GROUP, group.id, *changes), 1, IncrementalAlterConfigsResponse
            )
            assert not response.responses[0].error_code, response
            self.applied.wait()
        if start is not None:
            group.alter("starts", {0: start})
        return group


class Group:
    def __init__(self, peer: Peer, topic: Topic, label: str) -> None:
        self.peer, self.topic, self.label, self.id = peer, topic, label, peer.coordinated(label)

    def probe(self, step: str, request: Any, version: int) -> None:
        self.peer.probe(f"{self.label}: {step}", request, version)

    def beat(self, step: str, member: str, epoch: int = 0, **fields: Any) -> int:
        """Send a heartbeat, and return the member's epoch."""
        usual: dict[str, Any] = {
            "group_id": self.id,
            "subscribed_topic_names": None if epoch else [self.topic.name],
        }
        request = ShareGroupHeartbeatRequest(member_id=member, member_epoch=epoch, **usual | fields)
        step = f"{self.label}: {member} {step}"
        return self.peer.ask(step, request, 1, ShareGroupHeartbeatResponse).member_epoch

    def look(self, step: str) -> None:
        self.probe(
            step,
            ShareGroupDescribeRequest(group_ids=[self.id], include_authorized_operations=True),
            1,
        )

    def offsets_request(self, topics: dict[str, list[int]] | None = None) -> Any:
        group = description.DescribeShareGroupOffsetsRequestGroup(group_id=self.id, topics=None)
        if topics is not None:
            group.topics = [
                description.DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=each)
                for name, each in topics.items()
            ]
        return description.DescribeShareGroupOffsetsRequest(groups=[group])

    def offsets(self, step: str, topics: dict[str, list[int]] | None = None) -> None:
        for version in (0, 1):
            self.probe(step, self.offsets_request(topics), version)

    def await_initialized(self, count: int) -> None:
        self.peer.until(
            self.offsets_request(),
            0,
            description.DescribeShareGroupOffsetsResponse,
            lambda r: sum(len(each.partitions) for each in r.groups[0].topics) == count,
        )

    def alter(self, step: str, offsets: dict[int, int], name: str = "") -> None:
        partitions = [
            alteration.AlterShareGroupOffsetsRequestPartition(
                partition_index=index, start_offset=at
            )
            for index, at in offsets.items()
        ]
        topic = alteration.AlterShareGroupOffsetsRequestTopic(
            topic_name=name or self.topic.name, partitions=partitions
        )
        self.probe(
            step, alteration.AlterShareGroupOffsetsRequest(group_id=self.id, topics=[topic]), 0
        )

    def delete_offsets(self, step: str, *names: str) -> None:
        topics = [deletion.DeleteShareGroupOffsetsRequestTopic(topic_name=each) for each in names]
        self.probe(
            step, deletion.DeleteShareGroupOffsetsRequest(group_id=self.id, topics=topics), 0
        )


class Session:
    """A share session on a connection of its own."""

    def __init__(self, group: Group, member: str, version: int = 2) -> None:
        self.group, self.member, self.version = group, member, version
        self.connection = f"{group.label}: {member}"
        self.epoch = 0

    def fetch(
        self, step: str, *ranges: Range, index: int = 0, topic_id: bytes = b"", **fields: Any
    ) -> None:
        batches = _batches(ranges, share_fetch.AcknowledgementBatch)
        part = share_fetch.FetchPartition(partition_index=index, acknowledgement_batches=batches)
        topic = share_fetch.FetchTopic(topic_id=topic_id or self.group.topic.id, partitions=[part])
        usual = {
            "max_wait_ms": 5000,
            "min_bytes": 1,
            "max_records": 500,
            "batch_size": 500,
            "topics": [topic],
        }
        self._send(step, share_fetch.ShareFetchRequest, usual | fields)

    def fetch_nothing(self, step: str, *ranges: Range, **fields: Any) -> None:
        fields.setdefault("max_wait_ms", SHORT_WAIT_MS)
        self.fetch(step, *ranges, **fields)

    def acknowledge(
        self, step: str, *ranges: Range, index: int = 0, topic_id: bytes = b"", **fields: Any
    ) -> None:
        batches = _batches(ranges, share_acknowledge.AcknowledgementBatch)
        part = share_acknowledge.AcknowledgePartition(
            partition_index=index, acknowledgement_batches=batches
        )
        topic = share_acknowledge.AcknowledgeTopic(
            topic_id=topic_id or self.group.topic.id, partitions=[part]
        )
        self._send(step, share_acknowledge.ShareAcknowledgeRequest, {"topics": [topic]} | fields)

    def _send(self, step: str, request_class: type[Any], fields: dict[str, Any]) -> None:
        identity = {
            "group_id": self.group.id,
            "member_id": self.member,
            "share_session_epoch": self.epoch,
        }
        request = request_class(**identity | fields)
        response: Any = self.group.peer.probe(
            f"{self.connection} {step}", request, self.version, connection=self.connection
        )
        if response is not None and not response.error_code:
            self.epoch = request.share_session_epoch + 1


def _batches(ranges: tuple[Range, ...], struct: type[Any]) -> list[Any]:
    return [
        struct(first_offset=first, last_offset=last, acknowledge_types=types)
        for first, last, *types in ranges
    ]

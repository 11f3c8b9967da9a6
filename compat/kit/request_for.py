"""Build requests for one topic or one group, without their nested structures.

Use the module's name: `request_for.fetch("t", 0)`. In each function, `fields` are further fields
of the request itself. Where a test needs several topics, it builds the request by hand.
"""

from typing import TYPE_CHECKING, Any

from kbroker.wire.messages import alter_partition_reassignments as _reassignments
from kbroker.wire.messages import create_topics as _create_topics
from kbroker.wire.messages import delete_records as _delete_records
from kbroker.wire.messages import describe_log_dirs as _log_dirs
from kbroker.wire.messages import fetch as _fetch
from kbroker.wire.messages import list_offsets as _list_offsets
from kbroker.wire.messages import metadata as _metadata
from kbroker.wire.messages import offset_commit as _offset_commit
from kbroker.wire.messages import offset_delete as _offset_delete
from kbroker.wire.messages import offset_fetch as _offset_fetch
from kbroker.wire.messages import offset_for_leader_epoch as _epochs
from kbroker.wire.messages import produce as _produce

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

NO_ID = bytes(16)


def metadata(*topics: str, **fields: Any) -> _metadata.MetadataRequest:
    named = [_metadata.MetadataRequestTopic(name=name) for name in topics]
    return _metadata.MetadataRequest(topics=named, **fields)


def create_topic(
    topic: str,
    partitions: int = 1,
    replicas: int = 1,
    *,
    configs: Mapping[str, str | None] | None = None,
    **fields: Any,
) -> _create_topics.CreateTopicsRequest:
    own = [_create_topics.CreatableTopicConfig(name=k, value=v) for k, v in (configs or {}).items()]
    one = _create_topics.CreatableTopic(
        name=topic, num_partitions=partitions, replication_factor=replicas, configs=own
    )
    return _create_topics.CreateTopicsRequest(topics=[one], **fields)


def reassign(
    topic: str, replicas: Mapping[int, list[int] | None], **fields: Any
) -> _reassignments.AlterPartitionReassignmentsRequest:
    """`replicas` maps each partition to its new brokers, or to None to cancel a reassignment."""
    partitions = [
        _reassignments.ReassignablePartition(partition_index=index, replicas=brokers)
        for index, brokers in replicas.items()
    ]
    one = _reassignments.ReassignableTopic(name=topic, partitions=partitions)
    return _reassignments.AlterPartitionReassignmentsRequest(topics=[one], **fields)


def produce(
    topic: str,
    records: bytes | None,
    *,
    partition: int = 0,
    topic_id: bytes = NO_ID,
    acks: int = -1,
    timeout_ms: int = 10_000,
    **fields: Any,
) -> _produce.ProduceRequest:
    data = _produce.PartitionProduceData(index=partition, records=records)
    one = _produce.TopicProduceData(name=topic, topic_id=topic_id, partition_data=[data])
    return _produce.ProduceRequest(acks=acks, timeout_ms=timeout_ms, topic_data=[one], **fields)


def fetch(
    topic: str,
    offset: int,
    *,
    partition: int = 0,
    topic_id: bytes = NO_ID,
    partition_max_bytes: int = 1 << 20,
    leader_epoch: int = -1,
    **fields: Any,
) -> _fetch.FetchRequest:
    wanted = _fetch.FetchPartition(
        partition=partition,
        fetch_offset=offset,
        partition_max_bytes=partition_max_bytes,
        current_leader_epoch=leader_epoch,
    )
    one = _fetch.FetchTopic(topic=topic, topic_id=topic_id, partitions=[wanted])
    return _fetch.FetchRequest(topics=[one], **fields)


def list_offset(
    topic: str,
    timestamp: int,
    *,
    partition: int = 0,
    leader_epoch: int = -1,
    replica_id: int = -1,
    timeout_ms: int = 30_000,
    **fields: Any,
) -> _list_offsets.ListOffsetsRequest:
    wanted = _list_offsets.ListOffsetsPartition(
        partition_index=partition, timestamp=timestamp, current_leader_epoch=leader_epoch
    )
    one = _list_offsets.ListOffsetsTopic(name=topic, partitions=[wanted])
    return _list_offsets.ListOffsetsRequest(
        replica_id=replica_id, timeout_ms=timeout_ms, topics=[one], **fields
    )


def end_of_epoch(
    topic: str, epoch: int, *, partition: int = 0, current_epoch: int = -1, replica_id: int = -1
) -> _epochs.OffsetForLeaderEpochRequest:
    wanted = _epochs.OffsetForLeaderPartition(
        partition=partition, leader_epoch=epoch, current_leader_epoch=current_epoch
    )
    one = _epochs.OffsetForLeaderTopic(topic=topic, partitions=[wanted])
    return _epochs.OffsetForLeaderEpochRequest(replica_id=replica_id, topics=[one])


def log_dirs(topic: str, *partitions: int) -> _log_dirs.DescribeLogDirsRequest:
    one = _log_dirs.DescribableLogDirTopic(topic=topic, partitions=list(partitions))
    return _log_dirs.DescribeLogDirsRequest(topics=[one])


def delete_records(
    topic: str, offset: int, *, partition: int = 0, timeout_ms: int = 10_000
) -> _delete_records.DeleteRecordsRequest:
    before = _delete_records.DeleteRecordsPartition(partition_index=partition, offset=offset)
    one = _delete_records.DeleteRecordsTopic(name=topic, partitions=[before])
    return _delete_records.DeleteRecordsRequest(topics=[one], timeout_ms=timeout_ms)


def commit(
    group: str,
    topic: str,
    offsets: Mapping[int, int],
    *,
    topic_id: bytes = NO_ID,
    generation: int = -1,
    metadata: str | None = "",
    leader_epoch: int = -1,
    **fields: Any,
) -> _offset_commit.OffsetCommitRequest:
    """`offsets` maps partitions to offsets. `generation` may also be a member epoch."""
    partitions = [
        _offset_commit.OffsetCommitRequestPartition(
            partition_index=index,
            committed_offset=offset,
            committed_leader_epoch=leader_epoch,
            committed_metadata=metadata,
        )
        for index, offset in offsets.items()
    ]
    one = _offset_commit.OffsetCommitRequestTopic(
        name=topic, topic_id=topic_id, partitions=partitions
    )
    return _offset_commit.OffsetCommitRequest(
        group_id=group, generation_id_or_member_epoch=generation, topics=[one], **fields
    )


def committed_offsets(group: str, **fields: Any) -> _offset_fetch.OffsetFetchRequest:
    """Build an OffsetFetch request, of version 8 or later, for all topics."""
    one = _offset_fetch.OffsetFetchRequestGroup(group_id=group, topics=None)
    return _offset_fetch.OffsetFetchRequest(groups=[one], **fields)


def delete_offsets(
    group: str, partitions: Mapping[str, Iterable[int]]
) -> _offset_delete.OffsetDeleteRequest:
    """`partitions` maps topics to lists of partitions."""
    topics = [
        _offset_delete.OffsetDeleteRequestTopic(
            name=name,
            partitions=[
                _offset_delete.OffsetDeleteRequestPartition(partition_index=i) for i in indexes
            ],
        )
        for name, indexes in partitions.items()
    ]
    return _offset_delete.OffsetDeleteRequest(group_id=group, topics=topics)

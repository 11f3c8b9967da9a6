"""AlterPartition: the ISR changes that a leader may make."""

import pytest

from kbroker.common.security.principal import ANONYMOUS
from kbroker.controller.channel import Caller
from kbroker.controller.state.alter_partition import decide_alter_partition
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionRequestPartitionData,
    AlterPartitionRequestTopicData,
    AlterPartitionResponsePartitionData,
    BrokerState,
)
from tests.controller.parts import Cluster, topic


@pytest.fixture
def cluster() -> Cluster:
    """Create four brokers. Broker 1 leads `t`-0, with followers 2 and 3."""
    made = Cluster(brokers=4)
    made.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3])]))
    return made


def alter(cluster: Cluster, *isr: int, broker: int = 1, **fields: int) -> ErrorCode:
    """Send AlterPartition and return the partition's error code."""
    return ErrorCode(answer(cluster, *isr, broker=broker, **fields).error_code)


def answer(
    cluster: Cluster, *isr: int, broker: int = 1, broker_epoch: int | None = None, **fields: int
) -> AlterPartitionResponsePartitionData:
    brokers = cluster.image.brokers
    partition = cluster.image.topics["t"].partitions[0]
    asked = AlterPartitionRequestPartitionData(
        new_isr_with_epochs=[
            BrokerState(broker_id=each, broker_epoch=brokers[each].epoch) for each in isr
        ],
        leader_epoch=fields.get("leader_epoch", partition.leader_epoch),
        partition_epoch=fields.get("partition_epoch", partition.partition_epoch),
        leader_recovery_state=fields.get("leader_recovery_state", 0),
    )
    request = AlterPartitionRequest(
        broker_id=broker,
        broker_epoch=brokers[broker].epoch if broker_epoch is None else broker_epoch,
        topics=[
            AlterPartitionRequestTopicData(
                topic_id=cluster.image.topics["t"].topic_id, partitions=[asked]
            )
        ],
    )
    result = decide_alter_partition(cluster.context(), request)
    cluster.commit(result.records)
    return result.response.topics[0].partitions[0]


def test_a_leader_can_shrink_and_expand_the_isr(cluster: Cluster) -> None:
    partition = cluster.image.topics["t"].partitions[0]
    before = partition.partition_epoch
    shrunk = answer(cluster, 1, 3)
    assert (shrunk.error_code, shrunk.isr, shrunk.partition_epoch) == (0, [1, 3], before + 1)
    assert (partition.isr, partition.partition_epoch) == ([1, 3], before + 1)
    assert shrunk.leader_epoch == partition.leader_epoch
    assert alter(cluster, 1, 2, 3) is ErrorCode.NONE
    assert partition.isr == [1, 2, 3]


def test_proposing_the_current_isr_writes_no_record(cluster: Cluster) -> None:
    before = cluster.image.offset
    same = answer(cluster, 1, 2, 3)
    assert (same.error_code, same.isr) == (0, [1, 2, 3])
    assert cluster.image.offset == before


@pytest.mark.parametrize(
    ("isr", "fields", "code"),
    [
        ((1, 2), {"leader_epoch": 7}, ErrorCode.NOT_CONTROLLER),
        ((1, 2), {"partition_epoch": 7}, ErrorCode.NOT_CONTROLLER),
        ((1, 2), {"leader_epoch": -1}, ErrorCode.FENCED_LEADER_EPOCH),
        ((1, 2), {"partition_epoch": -1}, ErrorCode.INVALID_UPDATE_VERSION),
        ((1, 2), {"broker": 2}, ErrorCode.INVALID_REQUEST),
        ((2, 3), {}, ErrorCode.INVALID_REQUEST),
        ((1, 4), {}, ErrorCode.INVALID_REQUEST),
        ((1, 2, 2), {}, ErrorCode.INVALID_REQUEST),
        ((), {}, ErrorCode.INVALID_REQUEST),
        ((1,), {"leader_recovery_state": 1}, ErrorCode.INVALID_REQUEST),
    ],
)
def test_an_invalid_isr_change_is_refused_and_writes_no_record(
    cluster: Cluster, isr: tuple[int, ...], fields: dict[str, int], code: ErrorCode
) -> None:
    before = cluster.image.offset
    assert alter(cluster, *isr, **fields) is code
    assert cluster.image.offset == before


def test_a_fenced_replica_or_one_with_a_stale_broker_epoch_cannot_join_the_isr(
    cluster: Cluster,
) -> None:
    assert alter(cluster, 1, 3) is ErrorCode.NONE
    cluster.heartbeat(2, want_fence=True)
    assert alter(cluster, 1, 2, 3) is ErrorCode.INELIGIBLE_REPLICA
    met = cluster.image.brokers[2].epoch
    cluster.register(2, incarnation=2, previous_epoch=met)
    cluster.heartbeat(2)
    partition = cluster.image.topics["t"].partitions[0]
    stale = BrokerState(broker_id=2, broker_epoch=met)
    request = AlterPartitionRequest(
        broker_id=1,
        broker_epoch=cluster.image.brokers[1].epoch,
        topics=[
            AlterPartitionRequestTopicData(
                topic_id=cluster.image.topics["t"].topic_id,
                partitions=[
                    AlterPartitionRequestPartitionData(
                        leader_epoch=partition.leader_epoch,
                        partition_epoch=partition.partition_epoch,
                        new_isr_with_epochs=[BrokerState(broker_id=1), stale],
                    )
                ],
            )
        ],
    )
    result = decide_alter_partition(cluster.context(), request)
    assert result.response.topics[0].partitions[0].error_code == ErrorCode.INELIGIBLE_REPLICA
    assert result.records == ()
    assert alter(cluster, 1, 2, 3) is ErrorCode.NONE


def test_a_request_with_a_stale_broker_epoch_is_refused_entirely(cluster: Cluster) -> None:
    with pytest.raises(RequestError) as refused:
        alter(cluster, 1, 2, broker_epoch=0)
    assert refused.value.code is ErrorCode.STALE_BROKER_EPOCH


def test_an_isr_change_without_broker_epochs_is_accepted_at_version_2(cluster: Cluster) -> None:
    partition, brokers = cluster.image.topics["t"].partitions[0], cluster.image.brokers
    sent = AlterPartitionRequest(
        broker_id=1,
        broker_epoch=brokers[1].epoch,
        topics=[
            AlterPartitionRequestTopicData(
                topic_id=cluster.image.topics["t"].topic_id,
                partitions=[AlterPartitionRequestPartitionData(new_isr=[1, 3])],
            )
        ],
    )
    request = decode(AlterPartitionRequest, 2, encode(sent, 2))
    result = decide_alter_partition(cluster.context(), request)
    assert result.response.topics[0].partitions[0].error_code == ErrorCode.NONE
    cluster.commit(result.records)
    assert partition.isr == [1, 3]


def alter_by_name(cluster: Cluster, name: str, *isr: int) -> tuple[str, ErrorCode]:
    """Send version 1, and return the topic's name and the error code from the response."""
    partition = cluster.image.topics["t"].partitions[0]
    asked = AlterPartitionRequestPartitionData(
        new_isr=list(isr),
        leader_epoch=partition.leader_epoch,
        partition_epoch=partition.partition_epoch,
    )
    request = AlterPartitionRequest(
        broker_id=1,
        broker_epoch=cluster.image.brokers[1].epoch,
        topics=[AlterPartitionRequestTopicData(topic_name=name, partitions=[asked])],
    )
    result = decide_alter_partition(cluster.context(caller=Caller(ANONYMOUS, "", "", 1)), request)
    cluster.commit(result.records)
    (found,) = decode(type(result.response), 1, encode(result.response, 1)).topics
    return found.topic_name, ErrorCode(found.partitions[0].error_code)


def test_versions_before_2_name_their_topics_and_get_older_error_codes(cluster: Cluster) -> None:
    assert alter_by_name(cluster, "t", 1, 3) == ("t", ErrorCode.NONE)
    assert cluster.image.topics["t"].partitions[0].isr == [1, 3]
    assert alter_by_name(cluster, "x", 1) == ("x", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    cluster.heartbeat(2, want_fence=True)
    assert alter_by_name(cluster, "t", 1, 2, 3) == ("t", ErrorCode.OPERATION_NOT_ATTEMPTED)

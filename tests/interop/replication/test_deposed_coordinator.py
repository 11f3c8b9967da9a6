"""A stock client meets a replaced coordinator, and Apache Kafka loads a coordinator's proofs."""

import signal

import pytest
import trio
from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.client.connection import Connection
from kbroker.common.network.transport import open_stream
from kbroker.compat.kit.producers import TransactionalState
from kbroker.compat.kit.waiting import read_until
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import read_share_group_state_summary as summary
from kbroker.wire.messages.end_txn import EndTxnResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from tests.interop.quorum.nodes import BROKER, CONTROLLER, nodes, started
from tests.interop.replication.cluster_admin import PATIENCE_S

TOPIC = "t"
SETTINGS = {
    "broker.session.timeout.ms": "4000",
    "broker.heartbeat.interval.ms": "300",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}


def cluster_of(folder, ours):
    roles = {1: BROKER, 2: BROKER, 3: CONTROLLER}
    return nodes(folder, ours=frozenset(ours), roles=roles, settings=SETTINGS)


def ask(broker, request, response_class, version):
    async def once():
        spoken = {request.API_KEY: (version, version)}
        connection = await Connection.open(broker.host, broker.port, open_stream, spoken=spoken)
        try:
            return await connection.ask(request, response_class)
        finally:
            await connection.close()

    return trio.run(once)


def create(broker, *names):
    """Create topics that broker 1 leads and broker 2 follows."""
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    topics = [NewTopic(name, 1, replica_assignment=[[1, 2]]) for name in names]
    for created in admin.create_topics(topics).values():
        created.result(PATIENCE_S)


def described(broker, topic):
    request = MetadataRequest(
        topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False
    )
    return ask(broker, request, MetadataResponse, 12).topics[0]


def wait_leading(broker, topic):
    read_until(
        lambda: [each.leader_id for each in described(broker, topic).partitions],
        lambda leaders: leaders == [broker.id],
        timeout_s=PATIENCE_S,
    )


def consumer_at(broker):
    return Consumer({"bootstrap.servers": broker.bootstrap, "group.id": "g"})


def commit(consumer, offset):
    consumer.commit(offsets=[TopicPartition(TOPIC, 0, offset)], asynchronous=False)


def committed(consumer):
    """Return the committed offset, or None if the request fails."""
    try:
        return consumer.committed([TopicPartition(TOPIC, 0)], timeout=2)[0].offset
    except KafkaException:
        return None


def first_committed(consumer):
    return read_until(
        lambda: committed(consumer), lambda found: found is not None, timeout_s=PATIENCE_S
    )


@pytest.mark.slow
def test_a_thawed_coordinator_does_not_give_librdkafka_an_old_offset(tmp_path):
    old, new, controller = cluster = cluster_of(tmp_path, {1, 2, 3})
    with started(cluster[::-1]):
        create(old, CONSUMER_OFFSETS, TOPIC)
        with consumer_at(old) as first:
            commit(first, 1)
        old.send(signal.SIGSTOP)
        wait_leading(new, CONSUMER_OFFSETS)
        with consumer_at(new) as second:
            commit(second, 2)
        # With both frozen, neither the thawed broker nor the client can learn of the change.
        controller.send(signal.SIGSTOP)
        new.send(signal.SIGSTOP)
        old.send(signal.SIGCONT)
        with consumer_at(old) as third:
            assert committed(third) is None
            controller.send(signal.SIGCONT)
            new.send(signal.SIGCONT)
            assert first_committed(third) == 2


def unknown_state_codes(broker):
    """Ask both other coordinators about state that does not exist, until they have loaded."""
    topic_id = described(broker, TOPIC).topic_id
    part = summary.ReadStateSummaryData(topic_id=topic_id, partitions=[summary.PartitionData()])
    share = summary.ReadShareGroupStateSummaryRequest(group_id="shared", topics=[part])
    end = TransactionalState("unknown", 5, 0).end_request(committed=True)

    def codes():
        state = ask(broker, share, summary.ReadShareGroupStateSummaryResponse, 0)
        ended = ask(broker, end, EndTxnResponse, 3)
        return [ErrorCode(each.error_code) for each in (state.results[0].partitions[0], ended)]

    return read_until(
        codes, lambda found: not any(each.retriable for each in found), timeout_s=PATIENCE_S
    )


@pytest.mark.full
def test_apache_kafka_takes_over_coordinators_whose_logs_hold_proofs(tmp_path):
    ours, apache, _ = cluster = cluster_of(tmp_path, {1, 3})
    internal = (CONSUMER_OFFSETS, TRANSACTION_STATE, SHARE_GROUP_STATE)
    with started(cluster[::-1]):
        create(ours, *internal, TOPIC)
        for broker in (ours, apache):
            for topic in internal:
                wait_leading(broker, topic)
            with consumer_at(broker) as consumer:
                if broker is ours:
                    commit(consumer, 1)
                assert first_committed(consumer) == 1
            codes = unknown_state_codes(broker)
            assert codes == [ErrorCode.NONE, ErrorCode.INVALID_PRODUCER_ID_MAPPING]
            if broker is ours:
                for topic in internal:
                    assert (apache.data / f"{topic}-0" / f"{0:020}.log").stat().st_size
                ours.kill()

"""Apache Kafka and kbroker take over each other's share groups with records in flight."""

import pytest

from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.behaviour.share_groups import (
    ACCEPT,
    OPENING,
    REJECT,
    RELEASE,
    ShareMember,
    configure,
    lag,
)
from kbroker.compat.behaviour.topic_requests import assert_none, make_topic, produce
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.full

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "7",  # both must choose the same one
    "share.coordinator.snapshot.update.records.per.snapshot": "2",
}


def begin(raw, name):
    configure(raw, name, {"share.auto.offset.reset": "earliest"})
    member = ShareMember(raw, name, [name], make_topic(raw, name))
    member.join()
    assert_none(produce(raw, name, batch(*[b"v"] * 6)).error_code)
    member.take(6)
    for offset, kind in ((0, ACCEPT), (2, REJECT), (3, RELEASE), (4, ACCEPT)):
        assert_none(member.acknowledge({offset: kind}))
    return member


def finish(raw, member):
    member.raw, member.session_epoch = raw, OPENING
    assigned = member.assigned
    member.beat(topics=member.topics)
    assert member.assigned == assigned
    comes_to(lambda: lag(raw, member.group, member.group), 3)
    assert [(each.offset, each.count) for each in member.take(3)] == [(1, 1), (3, 2), (5, 1)]
    assert_none(member.acknowledge(dict.fromkeys((1, 3, 5), ACCEPT)))
    assert lag(raw, member.group, member.group) == 0
    assert_none(member.leave().error_code)


def test_share_group_members_continue_when_kbroker_and_apache_kafka_swap(tmp_path):
    member = None
    for turn, kind in enumerate((Kbroker, ApacheKafka, Kbroker)):
        broker = kind(tmp_path, SETTINGS)
        broker.start()
        with connect_unguarded(broker.host, broker.port) as raw:
            try:
                coordinate(raw, "any")
                if member is not None:
                    finish(raw, member)
                member = begin(raw, f"turn{turn}")
            finally:
                broker.kill()  # before the connection ends, which would release the locks

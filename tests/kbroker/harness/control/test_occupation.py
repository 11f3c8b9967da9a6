"""A member that takes the place of a group's own, and a quota that another client has used up."""

import pytest

from kbroker.compat.kit.waiting import until
from kbroker.drills.faults.definitions.changes import configured
from kbroker.drills.faults.definitions.members import OF_STANDBYS, STANDBYS
from kbroker.testing import ControlError, InvalidArgument
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.create_topics import CreatableTopic, CreateTopicsRequest

from .clients import ask

SMALL = {"offsets.topic.num.partitions": 1, "group.initial.rebalance.delay.ms": 0}

pytestmark = pytest.mark.kafka(topics=["t:2"], settings=SMALL)


class ContextOf:
    """Lets the action of a fault change the configs of a fixture's broker."""

    def __init__(self, kafka):
        self.brokers, self._configs = self, kafka.configs

    async def perform(self, operation, **arguments):
        return {"configs": getattr(self._configs, operation.removeprefix("configs."))(**arguments)}


def errors_of(kafka, api):
    return {error for each in kafka.requests(api=api, failed=True) for error in each.errors}


def test_a_static_member_of_a_classic_group_is_fenced(kafka, clients):
    clients.consume("g", "t", group_instance_id="one")
    kafka.wait.reading("g")
    member = kafka.occupy_group("g", instance_id="one")
    until(lambda: "FENCED_INSTANCE_ID" in errors_of(kafka, "Heartbeat"))
    assert kafka.evict("g") == [member]


def test_a_consumer_with_another_assignor_is_kept_out(kafka, clients):
    clients.consume("g", "t")
    kafka.wait.reading("g")
    member = kafka.occupy_group("g", assignor="another")
    until(lambda: "INCONSISTENT_GROUP_PROTOCOL" in errors_of(kafka, "JoinGroup"))
    assert kafka.evict("g") == [member]


def test_an_instance_id_of_a_consumer_group_is_taken_until_its_occupant_is_evicted(kafka):
    def beat(epoch):
        fields = {"subscribed_topic_names": ["t"], "topic_partitions": [], "member_epoch": epoch}
        request = ConsumerGroupHeartbeatRequest(
            group_id="g", member_id="m", instance_id="one", rebalance_timeout_ms=1000, **fields
        )
        return ask(kafka, request).error_code

    kafka.move_coordinator("g", to=1)
    until(lambda: beat(0) == ErrorCode.NONE)
    with pytest.raises(InvalidArgument, match="need not agree"):
        kafka.occupy_group("g", assignor="range")
    member = kafka.occupy_group("g", instance_id="one")
    assert (beat(1), beat(0)) == (ErrorCode.FENCED_INSTANCE_ID, ErrorCode.UNRELEASED_INSTANCE_ID)
    kafka.evict("g", member)
    assert beat(0) == ErrorCode.NONE


@pytest.mark.parametrize("configs", [STANDBYS, OF_STANDBYS])
async def test_a_fault_gives_a_group_other_configs_and_then_its_old_ones(kafka, configs):
    before = kafka.configs.get(group="g")
    async with configured(ContextOf(kafka), ["g"], configs, kind="group"):
        assert kafka.configs.get(group="g") == before | configs != before
    assert kafka.configs.get(group="g") == before


def test_an_exhausted_quota_refuses_the_topics_of_its_client_id_until_it_is_removed(kafka):
    def create(name, client_id):
        topic = CreatableTopic(name=name, num_partitions=1, replication_factor=1)
        request = CreateTopicsRequest(topics=[topic], timeout_ms=1000)
        return ask(kafka, request, client_id=client_id)

    kafka.quotas.exhaust("app", 600)
    refused = create("a", "app")
    assert refused.topics[0].error_code == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    assert 500_000 < refused.throttle_time_ms <= 600_000
    with pytest.raises(ControlError, match="used up already"):
        kafka.quotas.exhaust("app", 1)
    assert create("b", "other").topics[0].error_code == ErrorCode.NONE
    kafka.quotas.remove(client_id="app")
    assert create("a", "app").topics[0].error_code == ErrorCode.NONE
    with pytest.raises(InvalidArgument, match="name one"):
        kafka.quotas.exhaust("<default>", 1)

"""The journal of requests, and the report of a failed test."""

from dataclasses import replace

import pytest

from kbroker.broker.requests.services import RequestContext
from kbroker.compat.kit import request_for
from kbroker.harness.control.errors import ControlWarning
from kbroker.harness.control.journal import (
    BYTES_MAX,
    ENTRIES_MAX,
    ITEMS_MAX,
    Journal,
    body_of,
    new_entry,
)
from kbroker.harness.control.targets import Filter
from kbroker.testing.report import sections
from kbroker.wire.messages.alter_configs import (
    AlterableConfig,
    AlterConfigsRequest,
    AlterConfigsResource,
)
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.testing.inner import Session

from .clients import ask, send

FAILING = """
import pytest
from confluent_kafka import Consumer, TopicPartition

@pytest.mark.kafka(topics=["t"])
def test_it(kafka):
    kafka.produce("t", ["a", "b", "c"])
    kafka.faults.add(api="OffsetCommit", error="COORDINATOR_LOAD_IN_PROGRESS", count=1)
    consumer = Consumer({"bootstrap.servers": kafka.bootstrap, "group.id": "billing"})
    consumer.commit(offsets=[TopicPartition("t", 0, 1)], asynchronous=False)
    consumer.close()
    kafka.wait.group("billing", lag=0, timeout=0)
"""


@pytest.mark.kafka(topics=["t:2:cleanup.policy=compact"])
def test_the_request_journal_records_decoded_requests_and_their_errors(kafka, clients):
    producer = clients.producer(client_id="shop", acks=1)
    assert send(producer, "t", b"private", key=b"k", partition=0) is None
    assert send(producer, "t", b"without a key", partition=1) == "INVALID_RECORD"
    first, second = kafka.requests(api="Produce", topic="t", client_id="shop")
    assert (first.errors, second.errors) == ([], ["INVALID_RECORD"])
    assert (first.body["acks"], first.topics, first.node) == (1, ["t"], 1)
    assert "private" not in repr(first)
    assert kafka.requests(partition=1) == kafka.requests(failed=True) == [second]
    assert kafka.requests(api="Produce", last=1) == [second]


def test_the_request_journal_hides_secrets():
    assert body_of(SaslAuthenticateRequest(auth_bytes=b"\0u\0secret"), 1) == {
        "auth_bytes": {"bytes": 9}
    }
    names = ("ssl.key.password", "listener.name.a.plain.sasl.jaas.config", "custom", "retention.ms")
    resource = AlterConfigsResource(configs=[AlterableConfig(name=n, value="1") for n in names])
    configs = body_of(AlterConfigsRequest(resources=[resource]), 1)["resources"][0]["configs"]
    assert [each["value"] for each in configs] == ["[hidden]"] * 3 + ["1"]


async def test_the_journal_is_bounded_and_frequent_requests_do_not_push_out_rare_ones():
    *kept, rest = body_of(DeleteGroupsRequest(groups_names=["g" * 999] * 150), 1)["groups_names"]
    assert (len(kept), len(kept[0]), rest) == (ITEMS_MAX, 259, {"more": 50})
    journal = Journal()
    for each in [entry_of("InitProducerId")] + [entry_of("Fetch")] * (ENTRIES_MAX + 1):
        journal.add(each)
    assert len(journal.find(Filter("Fetch"), None)) == ENTRIES_MAX
    assert len(journal.find(Filter("InitProducerId"), None)) == 1
    successor = Journal()
    successor.take_over(*journal.hand_over())
    assert (list(successor.dropped), journal.dropped) == ([(1, "Fetch")], {})
    # The API that takes the most now loses its entries, not the one that has had the most.
    for api in ["Fetch"] * 10 + ["Produce"] * 5:
        journal.add(replace(entry_of(api), size_bytes=BYTES_MAX // 5))
    assert [len(journal.find(Filter(api), None)) for api in ("Fetch", "Produce")] == [2, 3]


def entry_of(api):
    ctx = RequestContext(new_services(), connection(), DeleteGroupsRequest.API_KEY, 1, 1, "c")
    return new_entry(api, DeleteGroupsRequest(groups_names=["g"]), ctx, {}.get)


def test_a_journal_of_large_requests_drops_the_oldest_and_warns(kafka):
    ask(kafka, DeleteGroupsRequest(groups_names=["rare"]))
    large = request_for.delete_offsets("g", {f"{n:032000}": [0] for n in range(ITEMS_MAX)})
    for _ in range(22):
        ask(kafka, large)
    with pytest.warns(ControlWarning, match="dropped older requests of OffsetDelete.* 64 MiB"):
        assert kafka.requests(client_id="another") == []
    assert len(kafka.requests(api="OffsetDelete", last=1)) == 1
    assert len(kafka.requests(api="DeleteGroups")) == 1


@pytest.mark.slow
def test_the_report_of_a_failed_test_has_the_last_errors_and_the_groups(tmp_path):
    out = Session(tmp_path, FAILING).run()
    assert "billing has a lag of 2" in out
    assert (
        "OffsetCommit billing t from rdkafka to node 1: COORDINATOR_LOAD_IN_PROGRESS (fault rule 1)"
        in out
    )
    assert "Group billing: Empty, 0 members, lag 2" in out


@pytest.mark.kafka(topics=["t"], settings={"offsets.topic.num.partitions": 1})
def test_the_pytest_failure_report_omits_member_id_required_errors(kafka, clients):
    clients.consume("g", "t")
    kafka.wait.group("g", members=1)
    assert kafka.requests(api="JoinGroup")[0].errors == ["MEMBER_ID_REQUIRED"]
    assert "MEMBER_ID_REQUIRED" not in dict(sections())[f"Kafka at {kafka.bootstrap}"]


@pytest.mark.parametrize(("version", "is_shown"), [(0, True), (1, False)])
def test_a_field_of_a_removed_version_is_shown_only_at_such_a_version(version, is_shown):
    body = body_of(request_for.list_offset("t", -1), version)
    assert ("max_num_offsets" in body["topics"][0]["partitions"][0]) is is_shown

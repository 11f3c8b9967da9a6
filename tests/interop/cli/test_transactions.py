"""`kbroker transactions` and Apache Kafka's own tool, on the same broker.

They see the same, and each ends what the other finds.
"""

import time
from typing import TYPE_CHECKING, Any

import pytest
from confluent_kafka import Producer

from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from kbroker.wire.messages.produce import (
    ProduceResponse,
)
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker

    Run = Callable[..., str]

pytestmark = [pytest.mark.usefixtures("transactions")]

VERIFICATION = "transaction.partition.verification.enable"


def rows(table: str) -> list[dict[str, str]]:
    """Parse a table of Apache Kafka's tools, whose cells are aligned with tabs or spaces."""
    heading, *lines = [line.split() for line in table.splitlines() if line.strip()]
    return [dict(zip(heading, line, strict=False)) for line in lines]


def test_kbroker_and_kafkas_tool_describe_an_open_transaction_alike(
    broker: Broker,
    ours_json: Callable[..., Any],
    theirs: Run,
    new_topic: Run,
    unique: Callable[[str], str],
) -> None:
    topic, name = new_topic(2), unique("tx")
    producer = Producer(
        {"bootstrap.servers": broker.bootstrap, "transactional.id": name, "log_level": 0}
    )
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(topic, b"value", partition=1)
    assert producer.flush(TIMEOUT_S) == 0
    listed = {row["TransactionalId"]: row for row in rows(theirs("transactions", "list"))}
    (found,) = ours_json("transactions", "list", "--pattern", name)
    assert listed[name] == {
        "TransactionalId": name,
        "Coordinator": str(found["coordinator"]),
        "ProducerId": str(found["producer_id"]),
        "TransactionState": found["state"],
    }
    (described,) = ours_json("transactions", "describe", name)
    (told,) = rows(theirs("transactions", "describe", "--transactional-id", name))
    assert told["TransactionState"] == described["state"] == "Ongoing"
    assert told["TransactionTimeoutMs"] == str(described["timeout_ms"])
    assert told["TopicPartitions"] == f"{topic}-1"
    assert described["partitions"] == [{"topic": topic, "partition": 1}]
    producer.commit_transaction(TIMEOUT_S)


def leave_behind(broker: Broker, topic: str, producer_id: int) -> None:
    """Write a transaction that no coordinator knows, old enough to hang but not to expire."""
    an_hour_ago_ms = int((time.time() - 3600) * 1000)
    batch = build_batch(
        [NewRecord(an_hour_ago_ms, None, b"value")],
        producer_id=producer_id,
        producer_epoch=0,
        base_sequence=0,
        is_transactional=True,
    )
    request = request_for.produce(topic, batch, transactional_id="nobody")
    with connect_unguarded(broker.host, broker.port) as raw:
        answer = raw.ask(request, 11, ProduceResponse)
    assert answer.responses[0].partition_responses[0].error_code == 0


def open_in(broker: Broker, topic: str) -> int:
    request = DescribeProducersRequest(topics=[TopicRequest(name=topic, partition_indexes=[0])])
    with connect_unguarded(broker.host, broker.port) as raw:
        answer = raw.ask(request, 0, DescribeProducersResponse)
    producers = answer.topics[0].partitions[0].active_producers
    return sum(each.current_txn_start_offset >= 0 for each in producers)


def test_kbroker_and_kafkas_tool_abort_hanging_transactions_that_the_other_finds(
    broker: Broker, ours: Run, ours_json: Callable[..., Any], theirs: Run, new_topic: Run
) -> None:
    topics = new_topic(), new_topic()
    ours("configs", "set", "--broker-defaults", f"{VERIFICATION}=false")
    try:
        for number, topic in enumerate(topics):
            leave_behind(broker, topic, 10**9 + number)
    finally:
        ours("configs", "unset", "--broker-defaults", VERIFICATION)
    one, other = topics
    hanging = theirs("transactions", "find-hanging", "--topic", one, "--partition", 0)
    (found,) = rows(hanging)
    assert (found["Topic"], found["Partition"], found["StartOffset"]) == (one, "0", "0")
    ours("transactions", "abort", f"{one}:0", "--start-offset", 0)
    assert open_in(broker, one) == 0
    (row,) = ours_json("transactions", "find-hanging", other)
    offset = row["start_offset"]
    theirs("transactions", "abort", "--topic", other, "--partition", 0, "--start-offset", offset)
    assert open_in(broker, other) == 0
    assert ours("transactions", "find-hanging", *topics) == "No transaction hangs.\n"

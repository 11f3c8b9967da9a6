"""The state that the tests of restarts leave on a broker before it stops.

Each function takes a connection and a new name, for its topic, group and transactional id. It
returns what its test needs afterwards.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to, until
from kbroker.compat.patience import patience
from kbroker.compat.served import Prefer
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse

from .groups import commit, coordinate
from .idempotent_producer import Producer
from .topic_requests import assert_none, describe, list_offset, make_topic, now_ms, produce
from .transactions import TransactionalProducer, ends

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient

VALUES = [b"%d" % number for number in range(60)]
BY_NAME = Prefer(5)  # the last version in which DeleteTopics has a list of names
TRANSACTION_TIMEOUT_MS = 600_000  # longer than any restart


def one_record(raw: RawClient, name: str) -> None:
    make_topic(raw, name)
    assert_none(produce(raw, name, batch(b"v")).error_code)


def timed_records(raw: RawClient, name: str) -> list[int]:
    make_topic(raw, name)
    timestamps = [now_ms() - age_ms for age_ms in (30_000, 20_000, 10_000)]
    for timestamp in timestamps:
        assert_none(produce(raw, name, batch(bytes(5000), timestamps=[timestamp])).error_code)
    if [list_offset(raw, name, timestamp).offset for timestamp in timestamps] != [0, 1, 2]:
        pytest.skip("a search by time goes wrong even before the restart")
    return timestamps


def deleted_topic(raw: RawClient, name: str) -> None:
    one_record(raw, name)
    request = DeleteTopicsRequest(topic_names=[name], timeout_ms=30_000)
    assert_none(raw.ask(request, BY_NAME, DeleteTopicsResponse).responses[0].error_code)
    until(lambda: describe(raw, name).error_code, "the deleted topic is still listed")


def commits(raw: RawClient, name: str) -> None:
    make_topic(raw, name)
    assert_none(produce(raw, name, batch(*VALUES)).error_code)
    coordinate(raw, name)
    for offset in (5, 9, 7):  # the last one counts, and not the largest
        assert_none(commit(raw, name, name, offset, metadata=f"at {offset}"))


def deleted_group(raw: RawClient, name: str) -> None:
    commits(raw, name)
    request = DeleteGroupsRequest(groups_names=[name])
    assert_none(raw.ask(request, Prefer(2), DeleteGroupsResponse).results[0].error_code)


def open_transaction(raw: RawClient, name: str) -> TransactionalProducer:
    one_record(raw, name)
    producer = TransactionalProducer(raw, name, 1, TRANSACTION_TIMEOUT_MS)
    assert_none(producer.send(name, b"in a transaction").error_code)
    with patience(raw.connector, "open transaction") as timeout_s:
        comes_to(lambda: ends(raw, name), (1, 2), timeout_s=timeout_s)
    return producer


def aborted_transaction(raw: RawClient, name: str) -> int:
    producer = open_transaction(raw, name)
    producer.abort()
    comes_to(lambda: ends(raw, name), (3, 3))
    return producer.id


def idempotent_batches(raw: RawClient, name: str) -> Producer:
    make_topic(raw, name)
    producer = Producer(raw, name)
    for sequence in (0, 2):
        assert_none(producer.send(sequence, 2).error_code)
    return producer


def many_batches(raw: RawClient, name: str) -> None:
    make_topic(raw, name)
    for first in range(0, len(VALUES), 3):
        assert_none(produce(raw, name, batch(*VALUES[first : first + 3])).error_code)


# The last ones are acknowledged just before the signal.
PREPARATIONS = (
    *(one_record, timed_records, deleted_topic, deleted_group, aborted_transaction),
    *(open_transaction, commits, idempotent_batches, many_batches),
)

"""Offsets committed in a transaction are pending until it ends, then applied or dropped."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import commit
from kbroker.compat.behaviour.release import versions
from kbroker.compat.behaviour.topic_requests import assert_none, make_topic
from kbroker.compat.behaviour.transactions import assert_unverified
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.marks import Newer
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchResponse,
)
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.behaviour.conftest import NewProducer
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(19)

UNSTABLE = (ErrorCode.UNSTABLE_OFFSET_COMMIT, -1)


@pytest.fixture
def topic(raw: RawClient, unique: Callable[[str], str]) -> tuple[str, bytes]:
    """Create a topic with two partitions, and return its name and id."""
    name = unique("positions")
    return name, make_topic(raw, name, 2)


def positions(
    raw: RawClient,
    group: str,
    topic: tuple[str, bytes],
    *,
    stable: bool = True,
    version: int | Prefer = Prefer(9),
) -> list[tuple[int, int]]:
    """Return (error code, committed offset) for both partitions."""
    form = version if isinstance(version, int) else version.version
    request = group_requests.fetch_offsets(form, group, [(*topic, [0, 1])], require_stable=stable)
    answer = raw.ask(request, version, OffsetFetchResponse)
    found = answer if form < 8 else answer.groups[0]
    assert_none(found.error_code)
    return [(p.error_code, p.committed_offset) for p in found.topics[0].partitions]


@pytest.mark.parametrize("committed", [True, False], ids=["commit", "abort"])
@pytest.mark.parametrize("version", versions(OffsetFetchRequest, 7, 10))
def test_a_transactional_offset_is_unstable_until_its_transaction_ends(
    raw: RawClient,
    new_producer: NewProducer,
    group: str,
    topic: tuple[str, bytes],
    version: int,
    committed: bool,
) -> None:
    def found(*, stable: bool) -> list[tuple[int, int]]:
        return positions(raw, group, topic, stable=stable, version=version)

    for partition in (0, 1):
        assert_none(commit(raw, group, topic[0], 5, partition=partition))
    assert found(stable=True) == [(0, 5), (0, 5)]
    producer = new_producer()
    assert_none(producer.commit_offset(group, topic[0], 9))
    assert found(stable=True) == [UNSTABLE, (0, 5)]
    assert found(stable=False) == [(0, 5), (0, 5)]
    assert_none(producer.end(committed=committed).error_code)
    comes_to(lambda: found(stable=True), [(0, 9 if committed else 5), (0, 5)])
    assert found(stable=False) == found(stable=True)


def test_a_first_offset_commit_in_a_transaction_is_also_unstable(
    raw: RawClient, new_producer: NewProducer, group: str, topic: tuple[str, bytes]
) -> None:
    producer = new_producer()
    assert_none(producer.commit_offset(group, topic[0], 3))
    assert positions(raw, group, topic) == [UNSTABLE, (0, -1)]
    assert positions(raw, group, topic, stable=False) == [(0, -1), (0, -1)]
    producer.abort()
    comes_to(lambda: positions(raw, group, topic), [(0, -1), (0, -1)])
    assert_none(producer.commit_offset(group, topic[0], 4))
    producer.commit()
    comes_to(lambda: positions(raw, group, topic), [(0, 4), (0, -1)])


def test_the_later_written_of_a_plain_and_a_transactional_offset_commit_wins(
    raw: RawClient, new_producer: NewProducer, group: str, topic: tuple[str, bytes]
) -> None:
    """The order of the writes decides, and not the time at which the transaction commits."""
    producer = new_producer()
    assert_none(producer.commit_offset(group, topic[0], 9))
    assert_none(producer.commit_offset(group, topic[0], 9, partition=1))
    assert_none(commit(raw, group, topic[0], 7))
    assert positions(raw, group, topic) == [UNSTABLE, UNSTABLE]
    assert positions(raw, group, topic, stable=False) == [(0, 7), (0, -1)]
    producer.commit()
    comes_to(lambda: positions(raw, group, topic), [(0, 7), (0, 9)])
    assert_none(producer.commit_offset(group, topic[0], 8))
    producer.commit()
    comes_to(lambda: positions(raw, group, topic), [(0, 8), (0, 9)])


def test_the_last_offset_committed_within_a_transaction_wins(
    raw: RawClient, new_producer: NewProducer, group: str, topic: tuple[str, bytes]
) -> None:
    producer = new_producer()
    for offset in (3, 8, 6):
        assert_none(producer.commit_offset(group, topic[0], offset))
    producer.commit()
    comes_to(lambda: positions(raw, group, topic), [(0, 6), (0, -1)])


def test_an_offset_stays_unstable_until_all_pending_transactions_end(
    raw: RawClient, new_producer: NewProducer, group: str, topic: tuple[str, bytes]
) -> None:
    one, other = new_producer(), new_producer()
    assert_none(one.commit_offset(group, topic[0], 3))
    assert_none(other.commit_offset(group, topic[0], 8))
    one.abort()
    # The other transaction keeps partition 0 unstable, so partition 1 shows that the first has
    # ended.
    assert_none(one.commit_offset(group, topic[0], 4, partition=1))
    one.commit()
    comes_to(lambda: positions(raw, group, topic), [UNSTABLE, (0, 4)])
    other.commit()
    comes_to(lambda: positions(raw, group, topic), [(0, 8), (0, 4)])


@pytest.mark.parametrize("version", versions(TxnOffsetCommitRequest, last=5))
def test_every_txn_offset_commit_version_commits_the_offset(
    raw: RawClient, new_producer: NewProducer, group: str, topic: tuple[str, bytes], version: int
) -> None:
    producer = new_producer()
    if version < 5 or not producer.is_implicit:
        assert_none(producer.add_group(group, version=Prefer(min(version, 4))))
    assert_none(producer.txn_offset_commit(group, topic[0], 9, version=version))
    assert positions(raw, group, topic) == [UNSTABLE, (0, -1)]
    producer.commit()
    comes_to(lambda: positions(raw, group, topic), [(0, 9), (0, -1)])


@pytest.mark.marked(Newer.VERIFICATION)
def test_an_offset_commit_for_a_group_not_added_to_the_transaction_is_refused(
    raw: RawClient, new_producer: NewProducer, group: str, topic: tuple[str, bytes]
) -> None:
    """Old TxnOffsetCommit versions do not add the group themselves."""
    producer = new_producer()
    assert_unverified(
        lambda: producer.txn_offset_commit(group, topic[0], 9, version=3),
        ErrorCode.INVALID_TXN_STATE,
    )
    assert positions(raw, group, topic) == [(0, -1), (0, -1)]

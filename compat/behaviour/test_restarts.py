"""A broker keeps what it has acknowledged across a clean stop and across a SIGKILL.

A start may be slow, so all tests share one restart for each signal. `restarting.py` has their
first halves. If the broker keeps nothing, one test fails and the others are skipped.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat.behaviour import restarting as before
from kbroker.compat.behaviour.groups import coordinate, fetch_offsets
from kbroker.compat.behaviour.topic_requests import (
    LATEST,
    READ_COMMITTED,
    TopicId,
    assert_error,
    assert_none,
    describe,
    fetch,
    fetch_request,
    list_offset,
    make_topic,
    produce,
    records_of,
)
from kbroker.compat.behaviour.transactions import coordinate_transactions, ends
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import attempts, comes_to
from kbroker.compat.marks import Needs
from kbroker.compat.patience import patience
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

    Restartable = tuple[Broker, Callable[[str], None]]


pytestmark = [pytest.mark.restarts]


@dataclass
class Restarted:
    """A broker after its restart, and the name and the result or error of each preparation."""

    broker: Broker
    results: dict[object, tuple[str, Any]] = field(default_factory=dict)
    last_exchanges: dict[object, Any] = field(default_factory=dict)  # of those that failed
    keeps_data: bool = False

    def prepared[T](self, preparation: Callable[[RawClient, str], T]) -> tuple[str, T]:
        name, result = self.results[preparation]
        if isinstance(result, BaseException):
            self.broker.connector.latest = self.last_exchanges[preparation]
            raise result
        return name, result

    def loaded[T](self, preparation: Callable[[RawClient, str], T]) -> tuple[str, T]:
        """Do as `prepared`, and wait until the topic has a leader."""
        name, result = self.prepared(preparation)
        assert self.end_offset(name) is not None, "the topic is gone"
        return name, result

    def end_offset(self, topic: str) -> int | None:
        """Return a topic's latest offset, or None if it is gone. Waits only while it is loading."""
        with self.broker.connect() as raw, patience(raw.connector, "leader") as timeout_s:
            for attempt in attempts("the topic has no leader", timeout_s=timeout_s):
                if describe(raw, topic).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    break
                attempt.result = found = list_offset(raw, topic, LATEST)
                if not found.error_code:
                    return found.offset
        return None


@pytest.fixture(scope="module")
def restartable(request: pytest.FixtureRequest) -> Iterator[Restartable]:
    """Provide the broker of --start or else a new one, and a function that restarts it."""
    if by_the_command := request.config.getoption("restart", None):
        yield request.getfixturevalue("broker"), by_the_command
        return
    process = request.getfixturevalue("start_broker")({})

    def restart(signal_name: str) -> None:
        {"SIGTERM": process.stop, "SIGKILL": process.kill}[signal_name]()
        process.start()

    yield process, restart
    process.wipe()


@pytest.fixture(scope="module", params=["SIGTERM", "SIGKILL"])
def restarted(
    request: pytest.FixtureRequest, restartable: Restartable, unique: Callable[[str], str]
) -> Restarted:
    broker, restart = restartable
    state = Restarted(broker)
    for preparation in before.PREPARATIONS:
        name = unique("both")
        try:
            with broker.connect() as raw:
                state.results[preparation] = name, preparation(raw, name)
        except (Exception, pytest.skip.Exception, pytest.fail.Exception) as error:
            state.results[preparation] = name, error  # its own test raises it
            state.last_exchanges[preparation] = broker.connector.latest
    oldest, _ = state.prepared(before.one_record)
    restart(request.param)
    state.keeps_data = (state.end_offset(oldest) or 0) > 0
    return state


@pytest.fixture
def raw(restarted: Restarted) -> Iterator[RawClient]:
    if not restarted.keeps_data:
        pytest.skip("the broker keeps no data across this restart")
    with restarted.broker.connect() as client:
        yield client


def committed(raw: RawClient, name: str) -> tuple[int, str | None]:
    coordinate(raw, name)
    (found,) = fetch_offsets(raw, name, {name: [0]}).topics[0].partitions
    return found.committed_offset, found.metadata


def test_the_broker_keeps_data_across_a_restart(restarted: Restarted) -> None:
    restarted.broker.connector.latest = None  # so that the report ranks the loss, not the last poll
    records_kept = int(restarted.keeps_data)
    assert records_kept == 1, "even the oldest topic is gone or empty"


def test_acknowledged_records_keep_their_offsets_and_order_across_a_restart(
    raw: RawClient, restarted: Restarted
) -> None:
    name, _ = restarted.loaded(before.many_batches)
    topic_id = TopicId.of(describe(raw, name))
    found: list[tuple[int, bytes | None]] = []
    while len(found) < len(before.VALUES) and (
        more := records_of(fetch(raw, fetch_request(topic_id, len(found))))
    ):
        found += [(one.offset, one.value) for one in more]
    assert found == list(enumerate(before.VALUES))
    assert produce(raw, name, batch(b"next")).base_offset == len(before.VALUES)


def test_a_batch_that_is_retried_after_a_restart_is_stored_once(
    raw: RawClient, restarted: Restarted
) -> None:
    _, producer = restarted.loaded(before.idempotent_batches)
    producer.raw = raw
    retried = producer.send(2, 2)
    assert_none(retried.error_code)
    assert (retried.base_offset, producer.end()) == (2, 4)
    assert producer.send(4).base_offset == 4


def test_the_last_commit_survives_a_restart(raw: RawClient, restarted: Restarted) -> None:
    name, _ = restarted.loaded(before.commits)
    assert committed(raw, name) == (7, "at 7")


def test_an_open_transaction_stays_hidden_and_can_commit_after_a_restart(
    raw: RawClient, restarted: Restarted
) -> None:
    name, producer = restarted.loaded(before.open_transaction)
    assert ends(raw, name) == (1, 2), "the last stable offset and the latest offset"
    producer.raw = raw
    coordinate_transactions(raw, name)
    producer.commit()
    comes_to(lambda: ends(raw, name), (3, 3))


def test_an_aborted_transaction_stays_aborted_after_a_restart(
    raw: RawClient, restarted: Restarted
) -> None:
    name, producer_id = restarted.loaded(before.aborted_transaction)
    request = fetch_request(TopicId.of(describe(raw, name)), 1, isolation_level=READ_COMMITTED)
    aborted = fetch(raw, request).aborted_transactions or []
    assert [(one.producer_id, one.first_offset) for one in aborted] == [(producer_id, 1)]


def test_a_deleted_group_has_no_offsets_after_a_restart(
    raw: RawClient, restarted: Restarted
) -> None:
    name, _ = restarted.loaded(before.deleted_group)
    offset, _ = committed(raw, name)
    assert offset == -1


@pytest.mark.marked(Needs.DELETION)
def test_a_deleted_topic_and_its_records_stay_deleted_after_a_restart(
    raw: RawClient, restarted: Restarted
) -> None:
    name, _ = restarted.prepared(before.deleted_topic)
    assert_error(describe(raw, name).error_code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    make_topic(raw, name)
    assert list_offset(raw, name, LATEST).offset == 0


def test_a_search_by_time_finds_the_same_records_after_a_restart(
    raw: RawClient, restarted: Restarted
) -> None:
    name, timestamps = restarted.loaded(before.timed_records)
    assert [list_offset(raw, name, timestamp).offset for timestamp in timestamps] == [0, 1, 2]

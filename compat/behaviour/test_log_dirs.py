"""Two log directories: moving a partition between them, and the failure of one.

The expected responses are Apache Kafka's.
"""

import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.log_dirs import (
    TwoDirectories,
    alter,
    leader_and_offline,
    lies,
    produce_one,
)
from kbroker.compat.behaviour.topic_requests import make_topic
from kbroker.compat.brokers import ApacheKafka, BrokerProcess, Kbroker
from kbroker.compat.kit.waiting import comes_to
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.own_broker

KINDS: dict[str, type[BrokerProcess]] = {"kbroker": Kbroker, "apache": ApacheKafka}


@pytest.fixture
def two(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[TwoDirectories]:
    """Start a broker of the kind under test with two log directories."""
    kind = KINDS[request.config.getoption("--broker")]
    made = TwoDirectories(kind, tmp_path_factory.mktemp("two"))
    made.broker.start()
    try:
        yield made
    finally:
        made.broker.wipe()


def test_moving_a_partition_between_log_directories_keeps_its_offsets_and_leader(
    two: TwoDirectories,
) -> None:
    with two.broker.connect() as raw:
        make_topic(raw, "moves", 2)
        for offset in range(20):
            assert produce_one(raw, "moves", 0) == (ErrorCode.NONE, offset)
        for turn in range(3):
            (home,) = lies(raw, "moves", 0)
            target = two.other(home)
            assert alter(raw, target, "moves", 0) is ErrorCode.NONE
            comes_to(lambda: lies(raw, "moves", 0), {target: False})
            assert produce_one(raw, "moves", 0) == (ErrorCode.NONE, 20 + turn)
            assert leader_and_offline(raw, "moves", 0) == (ErrorCode.NONE, 1, [])
        assert alter(raw, "/no/such/directory", "moves", 0) is ErrorCode.LOG_DIR_NOT_FOUND
        (home,) = lies(raw, "moves", 0)
        assert alter(raw, home, "later", 0) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        make_topic(raw, "later", 1)
        assert lies(raw, "later", 0) == {home: False}


@pytest.mark.full
def test_a_failed_log_directory_takes_only_its_own_partitions_offline(two: TwoDirectories) -> None:
    with two.broker.connect() as raw:
        make_topic(raw, "fails", 2)
        for index in range(2):
            assert produce_one(raw, "fails", index) == (ErrorCode.NONE, 0)
        gone = next(i for i in range(2) if lies(raw, "fails", i) == {two.second: False})
        kept = 1 - gone
        two.take_second_away()
        comes_to(lambda: leader_and_offline(raw, "fails", gone)[1], -1)
        assert leader_and_offline(raw, "fails", gone) == (ErrorCode.LEADER_NOT_AVAILABLE, -1, [1])
        assert produce_one(raw, "fails", gone) == (ErrorCode.KAFKA_STORAGE_ERROR, -1)
        assert produce_one(raw, "fails", kept) == (ErrorCode.NONE, 1)
        assert alter(raw, two.second, "fails", kept) is ErrorCode.KAFKA_STORAGE_ERROR
        assert alter(raw, two.first, "fails", gone) is ErrorCode.KAFKA_STORAGE_ERROR
    two.broker.restart()
    with two.broker.connect() as raw:
        comes_to(lambda: leader_and_offline(raw, "fails", kept)[1], 1)
        time.sleep(1)
        assert leader_and_offline(raw, "fails", gone) == (ErrorCode.LEADER_NOT_AVAILABLE, -1, [1])
        # Apache Kafka returns either, depending on when its startup finds the failed directory.
        error, _ = produce_one(raw, "fails", gone)
        assert error in (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.KAFKA_STORAGE_ERROR)
        error = alter(raw, two.first, "fails", gone)
        assert error in (ErrorCode.REPLICA_NOT_AVAILABLE, ErrorCode.KAFKA_STORAGE_ERROR)
    two.broker.stop()
    two.give_second_back()
    two.broker.start()
    with two.broker.connect() as raw:
        comes_to(lambda: leader_and_offline(raw, "fails", gone)[1], 1)
        comes_to(lambda: produce_one(raw, "fails", gone), (ErrorCode.NONE, 1))

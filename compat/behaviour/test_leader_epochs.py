"""OffsetForLeaderEpoch, over a change of the leader epoch by a restart."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.release import versions
from kbroker.compat.behaviour.topic_requests import (
    await_leaders,
    describe,
    list_offset,
    make_topic,
    produce,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.fixtures import NewBroker
    from kbroker.compat.raw import RawClient

pytestmark = [pytest.mark.item(14)]


def end_of(
    raw: RawClient, topic: str, epoch: int, *, current: int = -1, version: int | Prefer = Prefer(4)
) -> tuple[int, int, int]:
    """Send OffsetForLeaderEpoch and return (error code, epoch, end offset)."""
    request = request_for.end_of_epoch(topic, epoch, current_epoch=current)
    response = raw.ask(request, version, OffsetForLeaderEpochResponse)
    answer: EpochEndOffset = response.topics[0].partitions[0]
    return answer.error_code, answer.leader_epoch, answer.end_offset


@pytest.mark.parametrize("version", versions(OffsetForLeaderEpochRequest, first=1))
def test_the_current_leader_epoch_ends_at_the_log_end_offset(
    raw: RawClient, unique: Callable[[str], str], version: int
) -> None:
    topic = unique("epochs")
    make_topic(raw, topic)
    assert end_of(raw, topic, 0, version=version) == (0, 0, 0)
    produce(raw, topic, batch(b"a", b"b", b"c"))
    assert end_of(raw, topic, 0, version=version) == (0, 0, 3)
    assert end_of(raw, topic, 1, version=version) == (0, -1, -1)
    assert end_of(raw, topic, 99, version=version) == (0, -1, -1)


def test_offset_for_leader_epoch_refuses_future_epochs_and_unknown_topics(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    topic = unique("epochs")
    make_topic(raw, topic)
    assert end_of(raw, topic, 0, current=7)[0] == ErrorCode.UNKNOWN_LEADER_EPOCH
    assert end_of(raw, topic, 0, current=0)[0] == ErrorCode.NONE
    absent = end_of(raw, unique("absent"), 0)
    assert absent == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1, -1)


def test_a_past_leader_epoch_returns_its_end_offset(new_broker: NewBroker) -> None:
    broker = new_broker()
    with broker.connect() as raw:
        make_topic(raw, "epochs")
        produce(raw, "epochs", batch(b"a", b"b"))
    epochs = [0]
    for _ in range(2):
        broker.restart()
        with broker.connect() as raw:
            await_leaders(raw, "epochs", 1)
            epochs.append(describe(raw, "epochs").partitions[0].leader_epoch)
            produce(raw, "epochs", batch(b"a", b"b"))
    assert epochs == sorted(set(epochs)), "each start of the leader is an epoch of its own"
    with broker.connect() as raw:
        assert end_of(raw, "epochs", epochs[0]) == (0, epochs[0], 2)
        assert end_of(raw, "epochs", epochs[1]) == (0, epochs[1], 4)
        assert end_of(raw, "epochs", epochs[2]) == (0, epochs[2], 6)
        assert end_of(raw, "epochs", epochs[2] + 1) == (0, -1, -1)
        stale = end_of(raw, "epochs", epochs[0], current=epochs[0])
        assert stale[0] == ErrorCode.FENCED_LEADER_EPOCH
        answer = list_offset(raw, "epochs", -1, leader_epoch=epochs[0])
        assert answer.error_code == ErrorCode.FENCED_LEADER_EPOCH
        assert list_offset(raw, "epochs", -2).leader_epoch == epochs[0]
        assert list_offset(raw, "epochs", -1).leader_epoch == epochs[2]

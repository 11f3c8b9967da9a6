"""A leader's view of its followers: the ISR, the committed offset, and proposed ISR changes."""

from dataclasses import replace

import pytest

from kbroker.broker.partitions.followers import Followers, IsrChange
from kbroker.controller.image.parts import PartitionImage
from kbroker.wire.errors import ErrorCode, RequestError
from tests.kbroker.broker.broker_parts import Isrs

LEADER = 1
LAG_MS = 30_000
STATE = PartitionImage(
    replicas=[1, 2, 3],
    isr=[1, 2, 3],
    leader=LEADER,
    leader_epoch=5,
    partition_epoch=7,
    directories=[b""] * 3,
)


class Leader:
    """A leader with followers 2 and 3. Its epoch starts at its log end offset, `end`."""

    def __init__(self, *isr: int, end: int = 10) -> None:
        self.rules = Isrs()
        self.rules.epochs = {1: 100, 2: 200, 3: 300}
        self.end = end
        state = replace(STATE, isr=list(isr or (1, 2, 3)))
        self.followers = Followers(LEADER, self.rules, state, end, self.rules.now_ms())

    def fetched(self, broker_id: int, end: int | None = None, epoch: int | None = None) -> bool:
        """Record a follower's fetch at the offset `end`, or at the log end if that is None."""
        return self.followers.fetched(
            broker_id,
            self.rules.epochs[broker_id] if epoch is None else epoch,
            end_offset=self.end if end is None else end,
            start_offset=0,
            leader_end=self.end,
            now_ms=self.rules.now_ms(),
        )

    def committed(self) -> int:
        return self.followers.committed_end(self.end, self.rules.now_ms())

    def expand(self, high_watermark: int = 0) -> IsrChange | None:
        return self.followers.expand(high_watermark)

    def shrink(self) -> IsrChange | None:
        return self.followers.shrink(self.end, self.rules.now_ms())

    def learn(self, **changes: object) -> None:
        """Apply a metadata update with these changes."""
        state = replace(STATE, **changes)  # type: ignore[arg-type]
        self.followers.apply(state, self.end, self.rules.now_ms())


def test_nothing_is_committed_before_every_member_of_the_isr_has_fetched() -> None:
    leader = Leader()
    assert leader.committed() < 0
    leader.fetched(2)
    assert leader.committed() < 0
    leader.fetched(3, 8)
    assert leader.committed() == 8
    leader.fetched(3)
    assert leader.committed() == 10


def test_a_lagging_replica_outside_the_isr_does_not_hold_back_the_high_watermark() -> None:
    leader = Leader(1, 2)
    leader.fetched(2)
    leader.fetched(3, 4)
    assert leader.committed() == 10


def test_a_caught_up_replica_outside_the_isr_holds_back_the_high_watermark_until_it_lags() -> None:
    leader = Leader(1, 2)
    leader.fetched(2)
    leader.fetched(3)
    leader.end = 12
    leader.fetched(2)
    assert leader.committed() == 10
    leader.rules.time_ms += LAG_MS + 1
    assert leader.committed() == 12


@pytest.mark.parametrize(("has", "high_watermark", "joins"), [(9, 8, False), (10, 8, True)])
def test_a_replica_cannot_join_the_isr_below_the_leader_epochs_start_offset(
    has: int, high_watermark: int, joins: bool
) -> None:
    """Earlier records may be committed even though the high watermark does not show it yet."""
    leader = Leader(1, 2)
    leader.fetched(3, has)
    assert (leader.expand(high_watermark) is not None) is joins


@pytest.mark.parametrize(("has", "joins"), [(14, False), (15, True)])
def test_a_replica_cannot_join_the_isr_below_the_high_watermark(has: int, joins: bool) -> None:
    leader = Leader(1, 2)
    leader.end = 20
    leader.fetched(3, has)
    assert (leader.expand(15) is not None) is joins


def test_a_pending_isr_expansion_already_holds_back_the_high_watermark() -> None:
    leader = Leader(1, 2)
    leader.fetched(2)
    leader.fetched(3)
    change = leader.expand()
    assert change == IsrChange(((1, -1), (2, 200), (3, 300)), 5, 7)
    leader.end = 12
    leader.fetched(2)
    leader.rules.time_ms += LAG_MS + 1  # it would not be waited for otherwise
    assert leader.followers.isr == [1, 2]
    assert leader.committed() == 10


def test_a_pending_isr_shrink_advances_the_high_watermark_only_once_it_is_confirmed() -> None:
    leader = Leader()
    leader.fetched(2)
    leader.fetched(3, 4)
    leader.rules.time_ms += LAG_MS + 1
    leader.fetched(2)
    change = leader.shrink()
    assert change is not None
    assert change.broker_ids == [1, 2]
    assert leader.committed() == 4
    leader.followers.decided(change, [1, 2], 5, 8)
    assert (leader.followers.isr, leader.committed()) == ([1, 2], 10)


def test_only_one_isr_change_is_pending_at_a_time() -> None:
    leader = Leader(1, 2)
    leader.fetched(2, 4)
    leader.fetched(3)
    change = leader.expand()
    assert change is not None
    leader.rules.time_ms += LAG_MS + 1
    assert leader.shrink() is None
    assert leader.expand() is None
    leader.followers.decided(change, [1, 2, 3], 5, 8)
    assert leader.shrink() is not None
    leader.fetched(2)
    leader.fetched(3)
    assert leader.expand() is None


def test_a_caught_up_follower_stays_in_the_isr_without_fetching() -> None:
    """Nothing was written since."""
    leader = Leader()
    leader.fetched(2)
    leader.fetched(3)
    leader.rules.time_ms += 10 * LAG_MS
    assert leader.shrink() is None


def test_after_a_new_record_an_idle_follower_has_the_lag_time_from_its_last_fetch() -> None:
    """After a long idle time, the next record arrives just before the leader's check."""
    leader = Leader()
    leader.fetched(2)
    leader.fetched(3)
    for _ in range(4):
        assert leader.shrink() is None
        leader.rules.time_ms += LAG_MS // 2 + 1
    leader.followers[3].stayed_until(leader.rules.now_ms())
    leader.end += 1
    leader.fetched(2)
    for _ in range(2):
        assert leader.shrink() is None
        leader.rules.time_ms += LAG_MS // 2 + 1
    change = leader.shrink()
    assert change is not None
    assert change.broker_ids == [1, 2]


def test_a_follower_that_is_always_one_fetch_behind_stays_in_the_isr() -> None:
    leader = Leader()
    for _ in range(10):
        had, leader.end = leader.end, leader.end + 5
        leader.fetched(2, had)
        leader.fetched(3, 10)
        leader.rules.time_ms += LAG_MS // 3
    change = leader.shrink()
    assert change is not None
    assert change.broker_ids == [1, 2]


@pytest.mark.parametrize(
    ("leader_epoch", "partition_epoch", "counts"),
    [(5, 8, True), (5, 7, True), (5, 6, False), (4, 8, False), (6, 8, False)],
)
def test_an_alter_partition_response_with_a_stale_or_wrong_epoch_is_ignored(
    leader_epoch: int, partition_epoch: int, counts: bool
) -> None:
    leader = Leader(1, 2)
    leader.fetched(3)
    change = leader.expand()
    assert change is not None
    leader.followers.decided(change, [1, 2, 3], leader_epoch, partition_epoch)
    assert leader.followers.isr == ([1, 2, 3] if counts else [1, 2])
    assert leader.followers.change is (None if counts else change)


def test_the_response_to_a_superseded_isr_change_is_ignored() -> None:
    leader = Leader(1, 2)
    leader.fetched(3)
    first = leader.expand()
    assert first is not None
    leader.learn(isr=[1], partition_epoch=8)
    leader.fetched(3)
    second = leader.expand()
    assert second is not None
    assert second is not first
    leader.followers.decided(first, [1, 2, 3], 5, 9)
    leader.followers.refused(first, ErrorCode.INELIGIBLE_REPLICA)
    assert (leader.followers.isr, leader.followers.change) == ([1], second)


def test_metadata_for_an_already_applied_isr_change_keeps_the_next_one_pending() -> None:
    leader = Leader(1)
    leader.fetched(3)
    change = leader.expand()
    assert change is not None
    leader.followers.decided(change, [1, 3], 5, 8)
    leader.fetched(2)
    change = leader.expand()
    leader.learn(isr=[1, 3], partition_epoch=8)
    assert (leader.followers.isr, leader.followers.change) == ([1, 3], change)
    leader.learn(isr=[1], partition_epoch=7)
    assert (leader.followers.isr, leader.followers.change) == ([1, 3], change)


@pytest.mark.parametrize(
    ("code", "was_not_done"),
    [
        (ErrorCode.INELIGIBLE_REPLICA, True),
        (ErrorCode.OPERATION_NOT_ATTEMPTED, True),
        (ErrorCode.INVALID_UPDATE_VERSION, False),
        (ErrorCode.FENCED_LEADER_EPOCH, False),
        (ErrorCode.NEW_LEADER_ELECTED, False),
    ],
)
def test_an_isr_change_stays_pending_after_an_error_that_may_hide_its_success(
    code: ErrorCode, was_not_done: bool
) -> None:
    leader = Leader(1, 2)
    leader.fetched(2)
    leader.fetched(3)
    change = leader.expand()
    assert change is not None
    leader.followers.refused(change, code)
    leader.end = 12
    leader.fetched(2)
    leader.rules.time_ms += LAG_MS + 1
    assert (leader.committed() == 12) is was_not_done
    assert (leader.followers.change is None) is was_not_done


def test_a_fetch_with_a_stale_broker_epoch_is_rejected_and_changes_nothing() -> None:
    leader = Leader()
    leader.fetched(3)
    leader.rules.epochs[2] = 250
    leader.fetched(2, 4)
    with pytest.raises(RequestError) as refused:
        leader.fetched(2, 10, epoch=200)
    assert refused.value.code is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert leader.committed() == 4


@pytest.mark.parametrize("latest", [None, 250])
def test_a_follower_that_was_fenced_or_restarted_since_its_fetch_cannot_join_the_isr(
    latest: int | None,
) -> None:
    leader = Leader(1, 2)
    leader.fetched(3)
    if latest is None:
        del leader.rules.epochs[3]  # fenced, or about to stop
    else:
        leader.rules.epochs[3] = latest
    assert leader.expand() is None
    leader.rules.epochs[3] = 300
    assert leader.expand() is not None


def test_a_replica_removed_from_the_isr_must_fetch_again_before_it_rejoins() -> None:
    """Its log may have failed, which the leader learns only from the ISR."""
    leader = Leader()
    leader.fetched(2)
    leader.fetched(3)
    leader.learn(isr=[1, 2], partition_epoch=8)
    leader.end = 12
    leader.fetched(2)
    assert leader.expand() is None
    assert leader.committed() == 12
    leader.fetched(3)
    assert leader.expand() is not None


def test_a_replica_must_fetch_again_in_a_new_leader_epoch_before_it_joins_the_isr() -> None:
    """It may have been removed and added back within one metadata update."""
    leader = Leader(1, 2)
    leader.fetched(3)
    leader.learn(isr=[1, 2], leader_epoch=6, partition_epoch=9)
    leader.fetched(2)
    assert leader.expand() is None
    leader.fetched(3)
    assert leader.expand() is not None


def test_the_leader_tracks_followers_that_a_reassignment_adds_and_removes() -> None:
    leader = Leader()
    for broker_id in (2, 3):
        leader.fetched(broker_id)
    leader.learn(replicas=[1, 3, 4], isr=[1, 3], partition_epoch=8)
    assert [each for each in range(1, 5) if each in leader.followers] == [3, 4]
    assert leader.committed() == 10

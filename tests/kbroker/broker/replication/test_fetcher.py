"""A follower fetches and appends, and a fault of one partition does not delay the others."""

import pytest
import trio
import trio.lowlevel
import trio.testing

from kbroker.broker.replication.fetcher import INTERRUPTED_AFTER_S, INTERRUPTED_EVERY_S
from kbroker.broker.replication.followed_replica import RETRY_S
from kbroker.storage.errors import StorageError
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from tests.kbroker.broker.cluster_image import NODE_ID

from .follower import EPOCH, LEADER, asked_for, failed, following, some
from .leader import SESSION, Line


async def test_a_follower_appends_fetched_batches_and_fetches_from_its_new_log_end(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following() as rig:
        asked = await rig.leader.asked()
        assert asked.positions == {0: (0, -1)}
        asked.answer(some((0, 2, 3), (2, 1, 5), high_watermark=2))
        asked = await rig.leader.asked()
        assert asked.positions == {0: (3, 5)}
        assert (rig.partition.high_watermark, rig.partition.log_end_offset) == (2, 3)
        asked.answer()
        assert (await rig.leader.asked()).positions == {}
        assert rig.leader.connections == 1


async def test_a_partition_that_waits_for_its_epochs_to_roll_does_not_delay_the_others(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(2, {"internal.segment.bytes": "400"}) as rig:
        log = rig.partition.log
        rig.disk.put(f"{log.epochs.path}.tmp", b"")
        synced = rig.disk.hold_syncs(f"{log.epochs.path}.tmp")
        try:
            (await rig.leader.asked()).answer(some((0, 1, 3), (1, 1, 5)))
            (await rig.leader.asked()).answer(some((2, 1, 5)), some((0, 1, 7), index=1))
            asked = await rig.leader.asked()
            assert (asked.positions, asked.forgotten) == ({1: (1, 7)}, [0])
        finally:
            synced.set()
        asked.answer()
        asked = await asked_for(rig, 0)
        assert asked.positions == {0: (2, 5)}
        asked.answer(some((2, 1, 5)))
        assert (await rig.leader.asked()).positions == {0: (3, 5)}
        assert [each.base_offset for each in log.segments] == [0, 2]


async def test_a_follower_reports_its_new_log_start_offset_after_retention(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The leader needs it for DeleteRecords and for choosing a preferred read replica."""
    async with following(1, {"internal.segment.bytes": "70", "retention.bytes": "1"}) as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7)))
        (await rig.leader.asked()).answer(some((1, 1, 7), high_watermark=2))
        asked = await rig.leader.asked()
        await rig.maintenance.delete_old_segments()
        assert rig.partition.log_start_offset == 1
        asked.answer()
        asked = await rig.leader.asked()
        assert asked.starts == {0: 1}
        asked.answer()
        assert (await rig.leader.asked()).starts == {}


@pytest.mark.parametrize(
    "code",
    [
        *(ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.UNKNOWN_LEADER_EPOCH),
        *(ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.KAFKA_STORAGE_ERROR),
    ],
)
async def test_a_partition_with_a_fetch_error_backs_off_without_delaying_the_others(
    autojump_clock: trio.testing.MockClock, code: ErrorCode
) -> None:
    async with following(2) as rig:
        asked = await rig.leader.asked()
        asked.answer(failed(code), some((0, 1, 7), index=1))
        asked = await rig.leader.asked()
        assert (asked.positions, asked.forgotten) == ({1: (1, 7)}, [0])
        await trio.sleep(0.1)
        asked.answer()
        asked = await rig.leader.asked()
        assert (asked.positions, asked.forgotten) == ({0: (0, -1)}, [])


@pytest.mark.parametrize(
    "code", [ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.INVALID_FETCH_SESSION_EPOCH]
)
async def test_a_follower_sends_a_full_fetch_after_a_fetch_session_error(
    autojump_clock: trio.testing.MockClock, code: ErrorCode
) -> None:
    async with following(2) as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7)))
        (await rig.leader.asked()).respond(FetchResponse(error_code=code, session_id=SESSION))
        assert (await rig.leader.asked()).positions == {0: (1, 7), 1: (0, -1)}


async def test_each_fetch_has_the_whole_socket_timeout_and_then_a_new_connection(autojump_clock):
    async with following() as rig:
        for _ in range(3):
            asked = await rig.leader.asked()
            await trio.sleep(29)
            asked.answer()
        await rig.leader.asked()
        for connections, pause_s in ((2, RETRY_S), (3, 2 * RETRY_S)):
            asked_s = trio.current_time()
            asked = await rig.leader.asked()
            assert trio.current_time() - asked_s == pytest.approx(30 + pause_s)
            assert (rig.leader.connections, asked.positions) == (connections, {0: (0, -1)})
        asked.answer()
        await rig.leader.asked()
        asked_s = trio.current_time()
        await rig.leader.asked()
        assert trio.current_time() - asked_s == pytest.approx(30 + RETRY_S)


async def test_a_fetcher_without_a_request_in_flight_keeps_its_connection(autojump_clock):
    async with following() as rig:
        asked = await rig.leader.asked()
        await rig.hear(NODE_ID, EPOCH + 1)
        asked.answer()
        await trio.sleep(100)
        await rig.hear(LEADER, EPOCH + 2)
        await rig.leader.asked()
        await trio.sleep(1)
        assert rig.leader.connections == 1


async def test_an_added_partition_interrupts_a_waiting_fetch_but_not_too_often(autojump_clock):
    async with following() as rig:
        await rig.leader.asked()
        for epoch, after_s in ((1, INTERRUPTED_AFTER_S), (2, INTERRUPTED_EVERY_S)):
            added_s = trio.current_time()
            await rig.hear(LEADER, EPOCH + epoch)
            assert (await rig.leader.asked()).positions == {0: (0, -1)}
            assert trio.current_time() - added_s == pytest.approx(after_s)
        assert rig.leader.connections == 3


async def test_further_added_partitions_do_not_postpone_the_interruption(autojump_clock):
    async with following() as rig:
        await rig.leader.asked()
        added_s = trio.current_time()
        await rig.hear(LEADER, EPOCH + 1)
        await trio.sleep(INTERRUPTED_AFTER_S / 2)
        await rig.hear(LEADER, EPOCH + 2)
        await rig.leader.asked()
        assert trio.current_time() - added_s == pytest.approx(INTERRUPTED_AFTER_S)


async def test_a_pending_interruption_is_dropped_when_the_fetch_response_arrives_first(
    autojump_clock,
):
    async with following() as rig:
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        asked.answer()
        await rig.leader.asked()
        await trio.sleep(1)
        assert rig.leader.connections == 1


async def test_a_response_that_arrives_with_the_interruption_is_fetched_again(
    autojump_clock, monkeypatch
):
    async def receive_despite_cancellation(line):
        with trio.CancelScope(shield=True):
            return await receive_some(line)

    receive_some = Line.receive_some
    monkeypatch.setattr(Line, "receive_some", receive_despite_cancellation)
    async with following(2) as rig:
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1, index=1)
        await trio.sleep(1)
        asked.answer(some((0, 1, 7)))
        asked = await rig.leader.asked()
        asked.answer()
        assert (asked.positions, rig.leader.connections) == ({0: (0, -1), 1: (0, -1)}, 2)
        monkeypatch.undo()
        await rig.leader.asked()


async def test_a_round_of_replication_opens_no_cancel_scope(autojump_clock, monkeypatch):
    async with following() as rig:
        asked = await rig.leader.asked()
        with monkeypatch.context() as patch:
            patch.delattr(trio.CancelScope, "__enter__")
            asked.answer(some((0, 1, 7)))
            assert (await rig.leader.asked()).positions == {0: (1, 7)}


@pytest.mark.parametrize("cut_after", [0, 3, 30, 150])
async def test_a_truncated_fetch_response_is_retried_on_a_new_connection(
    autojump_clock: trio.testing.MockClock, cut_after: int
) -> None:
    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7), (1, 1, 7)), cut_after=cut_after)
        asked = await rig.leader.asked()
        assert asked.positions == {0: (0, -1)}
        asked.answer(some((0, 1, 7)))
        assert (await rig.leader.asked()).positions == {0: (1, 7)}
        assert rig.leader.connections == 2


@pytest.mark.parametrize("at", [5, 17, 80, 300])
async def test_a_corrupt_fetched_batch_is_not_appended_and_is_fetched_again(
    autojump_clock: trio.testing.MockClock, at: int
) -> None:
    async with following() as rig:
        data = some((0, 1, 7), (1, 1, 7))
        assert isinstance(data.records, bytes)
        spoilt = bytearray(data.records)
        spoilt[at] ^= 1
        data.records = bytes(spoilt)
        (await rig.leader.asked()).answer(data)
        asked = await rig.leader.asked()
        assert asked.positions == {0: (0, -1)}
        assert rig.partition.log_end_offset == 0


async def test_a_fetch_response_from_before_a_leader_epoch_change_is_discarded(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following() as rig:
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        asked.answer(some((0, 1, 7)))
        asked = await rig.leader.asked()
        assert asked.positions == {0: (0, -1)}
        assert rig.partition.log_end_offset == 0
        await rig.hear(NODE_ID, EPOCH + 2)
        asked.answer(some((0, 1, 7)))
        await trio.sleep(5)
        assert rig.partition.log_end_offset == 0


@pytest.mark.parametrize("is_back_in_time", [True, False])
async def test_a_follower_sends_a_full_fetch_after_it_has_discarded_a_high_watermark(
    autojump_clock, is_back_in_time
):
    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7)))
        asked = await rig.leader.asked()
        await rig.hear(LEADER if is_back_in_time else -1, EPOCH + 1)
        asked.answer(some(high_watermark=1))
        if not is_back_in_time:
            await trio.sleep(1)
            await rig.hear(LEADER, EPOCH + 2)
        asked = await rig.leader.asked()
        assert (asked.request.session_id, asked.request.session_epoch) == (SESSION, 0)
        asked.answer(some(high_watermark=1))
        assert (await rig.leader.asked()).request.session_epoch == 1
        assert (rig.partition.high_watermark, rig.leader.connections) == (1, 1)


async def test_a_follower_sends_a_full_fetch_after_it_has_failed_to_apply_offsets(
    autojump_clock, monkeypatch
):
    def fail(*_):
        raise StorageError("injected")

    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7)))
        asked = await rig.leader.asked()
        monkeypatch.setattr("kbroker.broker.replication.fetcher.append_fetched", fail)
        asked.answer(some(high_watermark=1))
        assert (await rig.leader.asked()).request.session_epoch == 0


async def test_a_partition_that_is_removed_twice_during_one_fetch_leaves_the_session(
    autojump_clock,
):
    """Otherwise the leader would answer every fetch at once, with an error for that partition."""
    async with following(2) as rig:
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        await rig.hear(NODE_ID, EPOCH + 2)
        asked.answer(failed(ErrorCode.FENCED_LEADER_EPOCH))
        assert (await rig.leader.asked()).forgotten == [0]


async def test_a_full_disk_pauses_replication_only_for_its_own_partition(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(2) as rig:
        rig.disk.limit("/data/t-0", rig.disk.used("/data/t-0"))
        (await rig.leader.asked()).answer(some((0, 1, 7)), some((0, 1, 7), index=1))
        asked = await rig.leader.asked()
        assert (asked.positions, asked.forgotten) == ({1: (1, 7)}, [0])
        rig.disk.limit("/data/t-0", None)
        await trio.sleep(1)
        asked.answer()
        asked = await rig.leader.asked()
        assert asked.positions == {0: (0, -1)}
        asked.answer(some((0, 1, 7)))
        assert (await rig.leader.asked()).positions == {0: (1, 7)}


async def test_a_hanging_fsync_pauses_replication_only_for_its_own_partition(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(2, {"flush.messages": "1"}) as rig:
        gate = rig.disk.hold_syncs(f"/data/t-0/{0:020}.log")
        (await rig.leader.asked()).answer(some((0, 1, 7)), some((0, 1, 7), index=1))
        asked = await asked_for(rig, 1)
        assert asked.positions == {1: (1, 7)}
        asked.answer()
        gate.set()
        assert (await asked_for(rig, 0)).positions[0] == (1, 7)


async def test_with_flush_messages_a_follower_does_not_acknowledge_unflushed_records(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Not even in the next leader epoch, because producers rely on it."""
    async with following(2, {"flush.messages": "1"}) as rig:
        gate = rig.disk.hold_syncs(f"/data/t-0/{0:020}.log")
        (await rig.leader.asked()).answer(some((0, 1, 7)))
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        asked.answer(some((0, 1, 7), index=1))
        asked = await asked_for(rig, 1)
        gate.set()
        assert 0 not in asked.positions
        asked.answer()
        assert (await asked_for(rig, 0)).positions[0] == (1, 7)


async def test_an_offline_log_is_removed_from_the_fetch_session(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Otherwise the leader would take it for a fully caught-up replica."""
    async with following(2) as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7)), some((0, 1, 7), index=1))
        asked = await rig.leader.asked()
        rig.of(0).go_offline()
        asked.answer(some((1, 1, 7), index=1))
        asked = await rig.leader.asked()
        assert (asked.positions, asked.forgotten) == ({1: (2, 7)}, [0])
        asked.answer()
        await trio.sleep(60)
        assert (await rig.leader.asked()).positions == {}


async def test_a_leader_can_still_be_published_after_the_fetchers_have_stopped(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following() as rig:
        await rig.leader.asked()
    other = LEADER + 1
    await rig.publish(rig.cluster.add_topic("u", 1, replicas=[other, NODE_ID], leader_epoch=EPOCH))
    assert rig.fetchers.is_right(rig.table.get("u", 0), other, EPOCH)

"""A lasting problem is logged when it begins, and not by every request that meets it."""

import errno
import logging
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.log_once import CALM_S, KEPT_MAX, LogOnce
from kbroker.broker.node.errors import BrokerStopped
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from tests.kbroker.broker.broker_parts import WallClock
from tests.kbroker.broker.log_dirs.two_dirs import create
from tests.sim.simulator.broker import DATA, Machine

if TYPE_CHECKING:
    from tests.sim.simulator.broker import Client

PARTITIONS = 12
NOW_MS = 1_700_000_000_000


def test_a_lasting_problem_is_reported_once_and_again_only_after_a_quiet_period() -> None:
    now_s = 5.0
    log_once = LogOnce(lambda: now_s)
    assert log_once.is_news("a")
    assert log_once.is_news("b")
    for _ in range(10):  # the problem outlasts the quiet period
        now_s += CALM_S / 2
        assert not log_once.is_news("a")
    assert log_once.is_news("b")
    now_s += CALM_S
    assert log_once.is_news("a")


def test_only_a_bounded_number_of_recent_problems_is_remembered() -> None:
    log_once = LogOnce(lambda: 0.0)
    assert log_once.is_news("first")
    assert all(log_once.is_news(n) for n in range(KEPT_MAX - 1))
    assert not log_once.is_news("first")
    assert log_once.is_news("one more")
    assert not log_once.is_news("first")
    assert log_once.is_news(0)


async def failures(client: Client) -> set[ErrorCode]:
    """Produce to and fetch from every partition, and return the error codes."""
    found = set()
    record = NewRecord(NOW_MS, b"k", b"v" * 100)
    for index in range(PARTITIONS):
        found.add((await client.produce("t", build_batch([record]), index=index))[0])
    wanted = [
        FetchPartition(partition=index, fetch_offset=0, partition_max_bytes=1000)
        for index in range(PARTITIONS)
    ]
    request = FetchRequest(
        max_wait_ms=0, max_bytes=1 << 20, topics=[FetchTopic(topic="t", partitions=wanted)]
    )
    response = await client.call(request, FetchResponse, 12)
    answers = response.responses[0].partitions
    return found | {ErrorCode(each.error_code) for each in answers}


@pytest.mark.parametrize(
    ("error", "sentences"),
    [
        (errno.EMFILE, ("Too many open files", "ulimit -n", "LimitNOFILE=")),
        (errno.ENOSPC, ("No space left on device", f"{DATA} is full")),
    ],
)
async def test_a_disk_or_descriptor_shortage_is_logged_once_for_all_partitions(
    error: int, sentences: tuple[str, ...], caplog: pytest.LogCaptureFixture
) -> None:
    machine, time = Machine(), WallClock()

    def said() -> list[str]:
        return [each.getMessage() for each in caplog.records if each.levelno >= logging.WARNING]

    async with machine.broker(TopicSpec("t", PARTITIONS), clock=time) as client:
        assert await failures(client) == {ErrorCode.NONE}
        before = said()
        for shortages in (1, 2):
            for index in range(PARTITIONS):
                machine.disk.break_down(f"{DATA}/t-{index}", error)
            for _ in range(3):
                assert await failures(client) == {ErrorCode.KAFKA_STORAGE_ERROR}
                time.now_ms += 20_000
            lines = said()[len(before) :]
            assert len(lines) == shortages
            assert all(sentence in lines[-1] for sentence in sentences)
            for index in range(PARTITIONS):
                machine.disk.mend(f"{DATA}/t-{index}")
            assert await failures(client) == {ErrorCode.NONE}
            time.now_ms += round(CALM_S * 1000)


async def test_partitions_that_cannot_be_opened_for_lack_of_descriptors_are_logged_once(
    caplog: pytest.LogCaptureFixture,
) -> None:
    machine = Machine()
    async with machine.broker(clock=WallClock()) as client:
        for index in range(PARTITIONS):
            machine.disk.break_down(f"{DATA}/t-{index}", errno.EMFILE)
        await client.call(*create("t", PARTITIONS))
        lines = [each for each in caplog.messages if "Too many open files" in each]
        assert len(lines) == 1
        assert lines[0].startswith("t-0 cannot be opened: ")
        for index in range(PARTITIONS):
            machine.disk.mend(f"{DATA}/t-{index}")


@pytest.mark.parametrize("is_stopped", [False, True])
async def test_running_out_of_descriptors_during_a_sync_takes_no_partition_offline(
    is_stopped: bool, caplog: pytest.LogCaptureFixture
) -> None:
    machine = Machine()
    batch = build_batch([NewRecord(NOW_MS, b"k", b"v")])

    async def live() -> None:
        async with machine.broker(TopicSpec("t", 1, {"flush.messages": "1"})) as client:
            for _ in range(1000 if is_stopped else 3):
                machine.disk.fail_next("fsync_dir", errno.EMFILE, "/t-0")
            with trio.move_on_after(0.5 if is_stopped else 60) as waiting:
                assert await client.produce("t", batch) == (ErrorCode.NONE, 0)
            assert waiting.cancelled_caught is is_stopped

    if is_stopped:
        with pytest.raises(BrokerStopped, match="the next start will check the logs"):
            await live()
    else:
        await live()
    assert "t-0 cannot be synced: " in caplog.text
    assert "offline" not in caplog.text
    assert (".kafka_cleanshutdown" in machine.disk.list_dir(DATA)) is not is_stopped

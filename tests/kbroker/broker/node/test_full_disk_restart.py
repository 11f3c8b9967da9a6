"""A broker starts on a full disk, serves reads and deletes topics, thanks to its reserve."""

import random

import pytest
import trio

from kbroker.broker.node.errors import StartupError
from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.disk.reserved_space import RESERVE_FILE, RESERVE_INODES
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from tests.kbroker.broker.log_dirs.two_dirs import OTHER, Admin, TwoDirs, create
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA

RESERVE_BYTES = 256 * 1024
RESERVE = f"{DATA}/{RESERVE_FILE}"
TOPICS = TopicSpec("big", 1, {"internal.segment.bytes": "100000"}), TopicSpec("kept", 1)
SETTINGS = {"log.segment.delete.delay.ms": "0"}


@pytest.fixture(autouse=True)
def _small_indexes(monkeypatch):
    """Shrink the metadata log's sparse indexes, whose whole size the simulated disk counts."""
    monkeypatch.setattr("kbroker.broker.metadata_log.log.INDEX_BYTES_MAX", 4096)


class Laptop(TwoDirs):
    def __init__(self, reserve_bytes=RESERVE_BYTES):
        super().__init__()
        self.reserve_bytes = reserve_bytes

    def fill_up(self, path=DATA):
        """Let another program take all free space."""
        self.disk.limit(path, self.disk.used(path))

    async def fill_and_stop(self, ending, settings=SETTINGS, full=DATA):
        """Write to both topics, fill the disk, and return the values of `big`."""
        values = [b"%d" % i + bytes(20_000) for i in range(20)]
        async with self.broker(*TOPICS, settings=settings) as client:
            assert await Admin(client).produce("kept", b"a") is ErrorCode.NONE
            for value in values:
                assert await Admin(client).produce("big", value) is ErrorCode.NONE
            if ending != "clean stop":
                self.running.abandon()
        self.disk.process_ended()
        self.fill_up(full)
        return values


async def is_writable(admin):
    return await admin.produce("kept", bytes(20_000)) is ErrorCode.NONE


async def test_records_are_deleted_on_a_full_disk(autojump_clock):
    laptop = Laptop()
    async with laptop.broker(*TOPICS, settings=SETTINGS) as client:
        assert await Admin(client).produce("kept", b"a") is ErrorCode.NONE
        laptop.fill_up()
        response = await client.call(request_for.delete_records("kept", 1), DeleteRecordsResponse)
        (deleted,) = response.topics[0].partitions
        assert (deleted.error_code, deleted.low_watermark) == (ErrorCode.NONE, 1)
        laptop.disk.limit(DATA, None)


@pytest.mark.parametrize("ending", ["clean stop", "kill"])
async def test_a_broker_restarted_on_a_full_disk_serves_reads_and_deletes_the_topic(
    autojump_clock, ending
):
    laptop = Laptop()
    values = await laptop.fill_and_stop(ending)
    async with laptop.broker(settings=SETTINGS) as client:
        admin = Admin(client)
        assert await admin.values("big") == values
        assert await admin.produce("big", bytes(20_000)) is ErrorCode.KAFKA_STORAGE_ERROR
        laptop.fill_up()
        assert await admin.delete("big") is ErrorCode.NONE
        await until_async(lambda: is_writable(admin))
        await trio.sleep(2)
        assert laptop.disk.size(RESERVE) == RESERVE_BYTES
    laptop.disk.power_loss(random.Random(1))
    async with laptop.broker(settings=SETTINGS) as client:
        assert await Admin(client).values("kept") == [b"a", bytes(20_000)]
        assert not laptop.holders("big")


async def test_a_broker_that_is_killed_again_and_again_on_a_full_disk_keeps_starting(
    autojump_clock,
):
    laptop = Laptop()
    await laptop.fill_and_stop("kill")
    for _ in range(8):
        async with laptop.broker(settings=SETTINGS) as client:
            assert await Admin(client).values("kept") == [b"a"]
            laptop.running.abandon()
        laptop.disk.process_ended()
        laptop.fill_up()
    assert laptop.disk.size(RESERVE) > RESERVE_BYTES * 0.75


async def test_metadata_changes_on_a_full_disk_leave_half_of_the_reserve_for_a_start(
    autojump_clock,
):
    laptop = Laptop(32 * 1024)
    async with laptop.broker(*TOPICS, settings=SETTINGS) as client:
        for number in range(10):
            laptop.fill_up()
            response = await client.call(*create(f"t{number}", 1))
        assert response.topics[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR
        assert laptop.disk.size(RESERVE) == 16 * 1024
        laptop.running.abandon()
    laptop.disk.process_ended()
    async with laptop.broker(settings=SETTINGS) as client:
        assert await Admin(client).delete("big") is ErrorCode.NONE


async def test_a_deleted_topic_frees_its_space_even_if_its_log_could_not_be_recovered(
    autojump_clock,
):
    laptop, settings = Laptop(0), SETTINGS | {"log.dirs": OTHER, "metadata.log.dir": DATA}
    await laptop.fill_and_stop("kill", settings, OTHER)
    laptop.disk.limit(OTHER, 0)
    async with laptop.broker(settings=settings) as client:
        admin = Admin(client)
        assert await admin.produce("big", b"a") is ErrorCode.KAFKA_STORAGE_ERROR
        assert await admin.delete("big") is ErrorCode.NONE
        await trio.sleep(2)
        assert not [name for name in laptop.disk.names(OTHER) if name.startswith("big")]
        laptop.disk.limit(OTHER, None)
        await until_async(lambda: is_writable(admin))


async def test_a_start_on_a_full_disk_without_a_reserve_says_what_to_do(autojump_clock):
    laptop = Laptop(0)
    await laptop.fill_and_stop("kill")
    with pytest.raises(StartupError, match=r"No space left on device\. Free 10 MB"):
        async with laptop.broker(settings=SETTINGS):
            pass


@pytest.mark.parametrize("ending", ["clean stop", "kill"])
async def test_a_broker_restarted_without_a_free_inode_serves_reads_and_deletes_the_topic(
    autojump_clock, ending
):
    laptop = Laptop()
    values = await laptop.fill_and_stop(ending)
    laptop.disk.limit(DATA, None)
    laptop.disk.files_max = laptop.disk.count_files()
    async with laptop.broker(settings=SETTINGS) as client:
        admin = Admin(client)
        assert await admin.values("kept") == [b"a"]
        if ending == "clean stop":
            assert await admin.values("big") == values
        assert await admin.delete("big") is ErrorCode.NONE
        await until_async(lambda: is_writable(admin))
        await trio.sleep(2)
        assert laptop.disk.exists(f"{RESERVE}.{RESERVE_INODES}")


async def test_a_start_without_a_free_inode_or_a_reserve_advises_deleting_files(autojump_clock):
    laptop = Laptop(0)
    await laptop.fill_and_stop("kill")
    laptop.disk.limit(DATA, None)
    laptop.disk.files_max = 0
    with pytest.raises(StartupError, match=r"no free inode\. Delete 100 files"):
        async with laptop.broker(settings=SETTINGS):
            pass

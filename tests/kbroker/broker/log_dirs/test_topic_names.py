"""Every legal topic name survives each file and directory name that stores it."""

import pytest

from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsResponse

from .two_dirs import TwoDirs, elsewhere

MOVABLE_MAX = 213  # characters of a name, for the directory of a future log
NAMES = [
    *("...", "." * 249, ".a", "._a", "a.", "-", "-1", "0", "a-1", "a-0.b", ".lock"),
    *(
        "a-0.b-delete",
        "a-0.b-future",
        "a-stray",
        "a-checkpoint",
        "a.tmp",
        "x" * MOVABLE_MAX,
        "y" * (MOVABLE_MAX + 1),
    ),
]
VALUES = [b"0", b"1", b"2"]


async def fill(admin, name):
    for value in VALUES:
        assert await admin.produce(name, value) is ErrorCode.NONE


async def delete_before(admin, name, offset):
    request = request_for.delete_records(name, offset, timeout_ms=5000)
    response = await admin.client.call(request, DeleteRecordsResponse)
    assert response.topics[0].partitions[0].error_code == 0


@pytest.mark.parametrize("name", NAMES, ids=lambda name: f"{name[:12]} {len(name)}")
async def test_a_topic_keeps_its_records_and_its_start_over_a_move_and_restarts(
    autojump_clock, caplog, name
):
    machine = TwoDirs()
    async with machine.two(TopicSpec(name, 1)) as admin:
        await fill(admin, name)
        await delete_before(admin, name, 1)
    async with machine.two() as admin:
        assert await admin.start_offset(name) == 1
        target = elsewhere(machine, name)
        code = await admin.move(target, name)
        if len(name) <= MOVABLE_MAX:
            await admin.moved(target, name)
        else:
            assert code is ErrorCode.INVALID_TOPIC_EXCEPTION
        await delete_before(admin, name, 2)
    async with machine.two() as admin:
        assert await admin.start_offset(name) == 2
        assert await admin.values(name, 2) == VALUES[2:]
        assert await admin.delete(name) is ErrorCode.NONE
    async with machine.two():
        assert machine.holders(name) == []
    assert [each.message for each in caplog.records if each.name.startswith("kbroker.stor")] == []

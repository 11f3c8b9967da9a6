"""The console's search in one record."""

import tracemalloc

import pytest
from trio.testing import assert_checkpoints

from kbroker.client.records.reading import ConsumedRecord
from kbroker.services.web.console.rows import PREVIEW, Selector
from kbroker.storage.record.batch import TimestampType


async def is_found(search, value):
    record = ConsumedRecord("t", 0, 0, 0, TimestampType.CREATE_TIME, None, value, ())
    return await Selector(PREVIEW, None, search).select(record) is not None


@pytest.mark.parametrize(("search", "expected"), [("u00EB", True), ("ZOË", True), ("Zoe", False)])
async def test_other_tasks_run_while_a_large_record_is_searched(search, expected):
    with assert_checkpoints():
        assert await is_found(search, b" " * 20_000 + rb"Zo\u00eb") == expected


async def test_a_backslash_that_starts_no_escape_may_follow_one_that_does():
    assert await is_found("ZOË", rb"Zo\u00eb\d")


async def test_a_long_run_of_escapes_is_searched_in_little_memory():
    value = rb"\n" * 100_000
    tracemalloc.start()
    try:
        assert not await is_found("x", value)
        assert tracemalloc.get_traced_memory()[1] < 20 * len(value)
    finally:
        tracemalloc.stop()

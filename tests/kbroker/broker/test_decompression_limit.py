"""kbroker.max.decompressed.batch.bytes applies wherever the broker reads compressed records."""

import pytest

from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record.batch import batches
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.list_offsets import (
    ListOffsetsResponse,
)
from kbroker.wire.messages.produce import (
    ProduceResponse,
)
from tests.sim.simulator.broker import Machine

from .context import COMPACTED, NOW_MS, SETTINGS, TrioClock, pass_time

KEY = "kbroker.max.decompressed.batch.bytes"


def broker(machine, limit):
    settings = {**SETTINGS, **COMPACTED, KEY: str(limit)}
    return machine.broker(TopicSpec("t", 1), settings=settings, clock=TrioClock())


async def produce(client, codec, size):
    batch = build_batch([NewRecord(NOW_MS, codec.name.encode(), bytes(size))], codec=codec)
    request = request_for.produce("t", batch, timeout_ms=1000)
    return (await client.call(request, ProduceResponse, 12)).responses[0].partition_responses[0]


async def test_a_produce_over_the_decompression_limit_is_refused_with_the_config_name(
    autojump_clock, caplog
):
    async with broker(Machine(), 5000) as client:
        for codec in (Codec.GZIP, Codec.SNAPPY, Codec.LZ4, Codec.ZSTD):
            assert (await produce(client, codec, 4900)).error_code == ErrorCode.NONE
            refused = await produce(client, codec, 5000)
            assert refused.error_code == ErrorCode.MESSAGE_TOO_LARGE  # so Java splits it
            assert "5000 bytes" in refused.error_message
            assert KEY in refused.error_message
        assert (await produce(client, Codec.NONE, 5000)).error_code == ErrorCode.NONE
    assert caplog.text.count(KEY) == 1


@pytest.mark.parametrize(("limit", "fits"), [(5000, False), (6000, True)])
async def test_timestamp_searches_and_compaction_obey_the_decompression_limit(
    autojump_clock, caplog, limit, fits
):
    machine = Machine()
    async with broker(machine, 6000) as client:
        await produce(client, Codec.ZSTD, 5000)
        await produce(client, Codec.ZSTD, 5000)
    async with broker(machine, limit) as client:
        request = request_for.list_offset("t", NOW_MS)
        found = (await client.call(request, ListOffsetsResponse, 7)).topics[0].partitions[0]
        assert found.offset == (0 if fits else -1)
        for _ in range(3):  # to finish the segment
            await produce(client, Codec.NONE, 400_000)
        caplog.clear()
        await pass_time(20)
        first, _ = next(batches(memoryview(await client.fetch("t", 0))))
        assert first.base_offset == (1 if fits else 0)
        assert (KEY in caplog.text) is not fits

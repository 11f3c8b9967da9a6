"""A running broker in virtual time with one empty topic, for observing the effect of configs."""

import random
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit import request_for
from kbroker.storage.record.batch import BatchHeader
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsResponse,
)
from tests.sim.simulator.broker import DATA

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.wire.errors import ErrorCode
    from tests.sim.simulator.broker import Client, Machine

NOW_MS = 1_700_000_000_000
TOPIC = "t"
NODE = "1"
HOUR_S = 3600
# With the defaults, background jobs would not run for a long virtual time.
SETTINGS = {
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "1000",
    "producer.id.expiration.check.interval.ms": "1000",
    "metadata.max.idle.interval.ms": "0",
    "connections.max.idle.ms": "-1",
}


class TrioClock:
    """A wall clock that follows Trio's clock, starting `ahead_ms` after NOW_MS."""

    ahead_ms = 0

    def wall_ms(self) -> int:
        return NOW_MS + self.ahead_ms + round(trio.current_time() * 1000)


@dataclass
class Context:
    """A running broker with one empty topic."""

    machine: Machine
    client: Client
    address: tuple[str, int] = ("broker", 0)

    async def produce(
        self,
        size: int = 10,
        *,
        key: bytes | None = b"k",
        ago_s: float = 0,
        value: bytes | None = None,
        producer_id: int = -1,
        codec: Codec = Codec.NONE,
    ) -> ErrorCode:
        timestamp = TrioClock().wall_ms() - round(ago_s * 1000)
        record = NewRecord(timestamp, key, value or random.Random(1).randbytes(size))
        batch = build_batch(
            [record],
            codec=codec,
            producer_id=producer_id,
            producer_epoch=0 if producer_id >= 0 else -1,
            base_sequence=0 if producer_id >= 0 else -1,
        )
        error, _ = await self.client.produce(TOPIC, batch)
        return error

    async def stored(self) -> BatchHeader:
        return BatchHeader(await self.client.fetch(TOPIC, 0))

    def files(self, suffix: str = ".log") -> list[str]:
        folder = f"{DATA}/{TOPIC}-0"
        return [f"{folder}/{n}" for n in self.machine.disk.list_dir(folder) if n.endswith(suffix)]

    def syncs(self) -> int:
        return sum(
            f"fsync {DATA}/{TOPIC}-0/" in line and line.endswith(".log")
            for line in self.machine.disk.trace
        )

    async def earliest(self) -> int:
        request = request_for.list_offset(TOPIC, -2, replica_id=0)
        answer = await self.client.call(request, ListOffsetsResponse, 7)
        return answer.topics[0].partitions[0].offset


async def records_left(context: Context) -> int:
    """Produce eight records with one key, two per segment, and return how many remain."""
    for _ in range(8):
        await context.produce(400_000)
    await pass_time(30)
    size = sum(map(context.machine.disk.size, context.files()))
    return size // 400_000


COMPACTED = {
    "log.cleanup.policy": "compact",
    "log.cleaner.backoff.ms": "1000",
    "log.segment.bytes": "1048576",
}


async def pass_time(seconds: int) -> None:
    """Sleep at least this long, and wait for worker threads, which the virtual clock does not."""
    for _ in range(seconds):
        await trio.sleep(1)
        await trio.testing.wait_all_threads_completed()


@dataclass(frozen=True)
class Case:
    """A config key, a non-default value, and what `look` observes without and with it."""

    key: str
    value: str
    look: Callable[[Context], Awaitable[object]]
    without: object
    with_it: object
    beneath: dict[str, str] = field(default_factory=dict)  # the broker's own settings


async def producers(context: Context) -> object:
    await context.produce(producer_id=7)
    await pass_time(30)
    request = DescribeProducersRequest(topics=[TopicRequest(name=TOPIC, partition_indexes=[0])])
    answer = await context.client.call(request, DescribeProducersResponse)
    return len(answer.topics[0].partitions[0].active_producers)


async def first_offset(context: Context) -> object:
    for _ in range(4):
        await context.produce(400_000)
    await pass_time(60)
    return await context.earliest()

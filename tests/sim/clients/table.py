"""A simulated client that keeps a table in a compacted topic, and checks each key's last value."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.records.reading import Reader
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from tests.kit.reading import next_batches
from tests.sim.checks.model import Violation
from tests.sim.simulator.cluster import BEGAN_MS

from .common import AGAIN_S, ANSWER_S, MAY_PASS, new_producer

if TYPE_CHECKING:
    from random import Random

    from .common import Context

CONFIG: Final = {
    "cleanup.policy": "compact",
    "internal.segment.bytes": "300",
    "min.cleanable.dirty.ratio": "0.01",
    "delete.retention.ms": "1000",
}
KEYS: Final = 6
PAUSE_S: Final = 0.1

Values = dict[bytes, bytes]


def keep(values: Values, key: bytes, value: bytes | None) -> None:
    """Apply a record to a table: a value replaces the key's entry, and a tombstone removes it."""
    values.pop(key, None)
    if value is not None:
        values[key] = value


class Table:
    """One partition, and its only producer. It is idempotent: an attempt that arrives late must not
    bring back an old value.
    """

    def __init__(self, context: Context, topic: str, rng: Random) -> None:
        self._context = context
        self._where = (topic, 0)
        self._rng = rng
        self._producer: tuple[int, int] | None = None
        self._sequence = 0
        self._values: Values = {}

    async def run(self) -> None:
        keys = [b"k%d" % each for each in range(KEYS)]
        while not self._context.finish.is_set():
            key = self._rng.choice(keys)
            value = None if self._rng.random() < 0.2 else b"%d" % self._sequence
            await self._write(key, value)
            keep(self._values, key, value)
            if value is None and self._rng.random() < 0.5:  # so that its tombstone can expire
                keys[keys.index(key)] = b"k%d.%d" % (keys.index(key), self._sequence)
            await self._context.pause(self._rng.uniform(0, 2 * PAUSE_S))

    async def _write(self, key: bytes, value: bytes | None) -> None:
        while True:
            try:
                async with self._context.leader(self._where) as leader:
                    if self._producer is None:
                        self._producer = await new_producer(leader)
                    batch = build_batch(
                        [NewRecord(BEGAN_MS, key, value)],
                        producer_id=self._producer[0],
                        producer_epoch=self._producer[1],
                        base_sequence=self._sequence,
                    )
                    with trio.fail_after(ANSWER_S):
                        code, _ = await leader.produce(self._where[0], batch)
                if code is ErrorCode.NONE:
                    self._sequence += 1
                    return
                if not code.retriable:
                    raise Violation(f"the table's record {self._sequence} is refused: {code.name}")
            except MAY_PASS:
                pass
            await self._context.pause(AGAIN_S)

    async def check(self) -> None:
        """Read the topic from its start and compare it with the writes. Raises ClientError."""
        found: Values = {}
        async with self._context.client() as client:
            await client.refresh([self._where[0]])
            reader = Reader(client, {self._where: 0})
            while batches := await next_batches(reader, 1):
                for record in (each for batch in batches for each in batch):
                    assert record.key is not None
                    keep(found, record.key, record.value)
        self._context.model.count("a table has its last values", self._where[0], bool(self._values))
        if found != self._values:
            raise Violation(f"the table has {found}, and {self._values} was written")

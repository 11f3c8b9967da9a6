"""The topic that `kbroker produce` writes to: creates it, and checks records against its limits."""

import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.records.expiry import DESCRIBE_S, Expiry
from kbroker.cli.shared.times import now_ms
from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.admin.topics import add_partitions
from kbroker.client.errors import BrokerError, ClientError
from kbroker.client.records.needs import Needs
from kbroker.client.records.producer import REQUEST_BYTES_MAX
from kbroker.common.inputs import PARTITION_COUNT_MAX, UserError
from kbroker.common.text import count_text
from kbroker.services.registry import SCHEMAS_TOPIC
from kbroker.storage.record.compression import Codec
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable
    from contextlib import AbstractAsyncContextManager

    from kbroker.client.cluster import Cluster
    from kbroker.client.records.producer import Producer
    from kbroker.storage.record.scanner import New

STALLED_S: Final = 6.0  # before a missing quorum is suspected
_BATCH_LIMITS: Final = ("max.message.bytes", "segment.bytes", "internal.segment.bytes")


class Destination:
    """Call `look_up` first, and `prepare` before records are written.

    A missing topic is created only by `prepare`, so a refused file leaves none behind that has too
    few partitions. The methods raise ClientError, and UserError for records that do not fit.
    """

    def __init__(self, cluster: Cluster, producer: Producer, arguments: argparse.Namespace) -> None:
        self.cluster = cluster
        self.producer = producer
        self.topic: str = arguments.topic
        self.is_new = False
        self.partition_max = PARTITION_COUNT_MAX
        self._arguments = arguments
        self._expiry: Expiry | None = None  # until the producer is started
        self._configs: dict[str, str] = {}
        self._has_hashed_keys = False

    async def look_up(self) -> None:
        self.is_new = not await self.cluster.has_topic(self.topic)
        if not self.is_new:
            await self.prepare(Needs())
            self.partition_max = self.producer.partition_count - 1
        elif self.topic == SCHEMAS_TOPIC:
            self.partition_max = 0
        if (partition := self._arguments.partition or 0) > self.partition_max:
            raise UserError(
                f"--partition {partition}: the partitions of {self.topic} are 0 to "
                f"{self.partition_max}."
            )

    async def prepare(self, needs: Needs) -> None:
        """Make the topic ready for records, or refuse them."""
        expiry = self._expiry or await self._start(needs.partition_count)
        if needs.partition_count > self.producer.partition_count:
            await self._grow(needs.partition_count)
            count = self.producer.partition_count
            print(f"Topic {self.topic!r} now has {count} partitions.", file=sys.stderr)
        await expiry.check(needs.oldest_ms)
        self._check_limits(needs)

    async def write(self, records: list[New], buffered_bytes_max: int) -> None:
        if self.is_new and self._arguments.json and not self._has_hashed_keys:
            self._has_hashed_keys = any(r[4] is None and r[0] is not None for r in records)
        await self.producer.write(records, now_ms(), buffered_bytes_max)

    async def _start(self, partition_count: int) -> Expiry:
        if self.is_new and self.topic == SCHEMAS_TOPIC:
            from kbroker.services.registry.store import create_schemas_topic

            await create_schemas_topic(self.cluster, trio.lowlevel.checkpoint)
        await start_producer(self.cluster, self.producer)
        if self.is_new:
            try:
                await self._grow(max(partition_count, (self._arguments.partition or 0) + 1))
            finally:
                count = count_text(self.producer.partition_count, "partition")
                notice = f"Topic {self.topic!r} did not exist, and was created with {count}."
                print(notice, file=sys.stderr)
        await self._read_configs()
        is_allowed = self._arguments.allow_expired
        self._expiry = Expiry(self.cluster, self.topic, is_new=self.is_new, is_allowed=is_allowed)
        return self._expiry

    async def _grow(self, count: int) -> None:
        """Give a topic that this command has created at least `count` partitions."""
        if count <= self.producer.partition_count:
            return
        if self._has_hashed_keys:
            raise UserError(
                f"A record names partition {count - 1}, but with more partitions, the keys of "
                f"earlier records would go to other ones. Create {self.topic!r} with all of them "
                "first, or add --repartition."
            )
        try:
            await add_partitions(self.cluster, self.topic, count)
        except BrokerError as error:
            if error.code is not ErrorCode.INVALID_PARTITIONS:  # it may have them already
                raise ClientError(
                    f"The records need {count} partitions. {error} --repartition lets keys decide."
                ) from error
        await self.producer.await_partitions(count)

    async def _read_configs(self) -> None:
        # The right to write does not include DescribeConfigs. Without it, only the broker checks.
        with trio.move_on_after(DESCRIBE_S), suppress(ClientError):
            resource = Resource(ResourceType.TOPIC, self.topic)
            listed = (await describe_configs(self.cluster, [resource]))[resource]
            self._configs = {each.name: each.value for each in listed if each.value}
        if limits := [int(self._configs[name]) for name in _BATCH_LIMITS if name in self._configs]:
            # Half, since compression can also enlarge a batch.
            self.producer.batch_bytes = min(min(limits) // 2, REQUEST_BYTES_MAX)

    def _check_limits(self, needs: Needs) -> None:
        configs = self._configs
        size_max = int(configs.get("max.message.bytes", sys.maxsize))
        if needs.largest_bytes > size_max and self.producer.codec is Codec.NONE:
            raise UserError(
                f"Record {needs.largest_number} needs {needs.largest_bytes} bytes, but "
                f"{self._setting('max.message.bytes')}. Raise that, or add --compression zstd."
            )
        if needs.keyless_number and "compact" in configs.get("cleanup.policy", ""):
            raise UserError(
                f"Record {needs.keyless_number} has no key, but "
                f"{self._setting('cleanup.policy')}, which needs one."
            )
        if configs.get("message.timestamp.type") != "CreateTime":
            return
        times = (("before", needs.oldest_ms, -1), ("after", needs.newest_ms, 1))
        for side, time_ms, sign in times:
            name = f"message.timestamp.{side}.max.ms"
            if time_ms is not None and sign * (time_ms - now_ms()) > int(
                configs.get(name, sys.maxsize)
            ):
                raise UserError(
                    f"A record has the timestamp {time_ms}, but {self._setting(name)}. Raise "
                    "that, or add --timestamp now."
                )

    def _setting(self, name: str) -> str:
        return f"topic {self.topic!r} has {name}={self._configs[name]}"


async def start_producer(cluster: Cluster, producer: Producer) -> None:
    """Start the producer. Raises ClientError if that fails, and early if the quorum is lost.

    A broker that gets no producer ids from a controller only reports a loading coordinator.
    """
    with trio.move_on_after(STALLED_S):
        await producer.start()
        return
    from kbroker.client.admin.liveness import check_quorum

    await check_quorum(cluster)
    await producer.start()


async def warn_of_lost_quorum(
    producer: Producer, connect: Callable[[], AbstractAsyncContextManager[Cluster]]
) -> None:
    """Print one warning if records are stuck while there is no quorum; the producer keeps trying.

    The check needs connections of its own, because the producer's are waiting for responses.
    """
    while True:
        sent_count = producer.sent_count
        await trio.sleep(STALLED_S)
        if not producer.buffered_bytes or producer.sent_count != sent_count:
            continue
        from kbroker.client.admin.liveness import check_quorum

        with suppress(ClientError):  # if no broker responds, the producer's own error says so
            async with connect() as cluster:
                try:
                    await check_quorum(cluster)
                except ClientError as error:
                    print(f"{error} Still trying.", file=sys.stderr)
                    return

"""Writes the topics of a load or a copy, whole or not at all.

A topic that has records gets no more unless the user says so, so a second run doubles nothing.
After a failure, the topics that were created are deleted again.
"""

import random
import signal
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.remote import first_of
from kbroker.client.admin.admission import PATIENCE_S, POLL_S, Admission
from kbroker.client.admin.topics import add_partitions, create_topic, delete_topic
from kbroker.client.errors import ClientError
from kbroker.client.records.producer import CopiedBatch, Producer
from kbroker.client.records.reading import BEGINNING, END, offsets_for
from kbroker.common.clock import SystemClock
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.storage.record.compression import Codec
from kbroker.system.processes import hang_up_signals

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterable, Sequence

    from kbroker.cli.shared.remote import Access
    from kbroker.client.cluster import Cluster
    from kbroker.client.records.needs import Needs
    from kbroker.common.inputs import TopicArgument
    from kbroker.storage.record.scanner import New

BATCH_BYTES: Final = 256 * 1024
BUFFER_BYTES: Final = 4 * 1024 * 1024


class TargetTopic:
    """One topic to write. Its methods raise ClientError."""

    def __init__(
        self, cluster: Cluster, wanted: TopicArgument, admission: Admission, partitions_min: int
    ) -> None:
        self.name = wanted.name
        self.is_created = False
        self.has_records = False  # before the transfer
        self.other_count = 0  # of the records that other producers have written for the transfer
        self._cluster = cluster
        self._wanted = wanted
        self._admission = admission
        self._partitions_min = partitions_min
        self._partition_count = 0  # 0 while it does not exist
        self._producer: Producer | None = None

    @property
    def stored_count(self) -> int:
        return self.other_count + (self._producer.sent_count if self._producer else 0)

    @property
    def has_begun(self) -> bool:
        """Whether records may have been stored. A response can be lost."""
        return self._producer is not None or self.other_count > 0

    @property
    def batch_bytes_max(self) -> int:
        return self._admission.batch_bytes_max

    async def check(self) -> None:
        """Look the topic up, or else check that it can be created."""
        cluster, (name, count, configs) = self._cluster, self._wanted
        if not await cluster.has_topic(name):
            await create_topic(cluster, name, count, None, configs, validate_only=True)
            return
        partitions = [(name, each.index) for each in (await cluster.topic(name)).partitions]
        starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
        self.has_records = starts != await offsets_for(cluster, dict.fromkeys(partitions, END))
        self._partition_count = len(partitions)

    async def prepare(self, access: Access) -> None:
        """Create the topic. An empty one gets the partitions and configs that it lacks."""
        cluster, (name, count, configs) = self._cluster, self._wanted
        needed = max(self._partitions_min, 0 if self.has_records else count or 0)
        if not self._partition_count:
            count = count or (needed if needed > 1 else None)
            await create_topic(cluster, name, count, None, configs)
            self.is_created = True
        elif self._partition_count < needed:
            if self.has_records:
                cure = access.command("topics", "alter", name, "--partitions", str(needed))
                raise ClientError(
                    f"Topic {name!r} has too few partitions for the records. To add some, run "
                    f"{cure}."
                )
            await add_partitions(cluster, name, needed)
        deadline = trio.current_time() + PATIENCE_S
        # Apache Kafka responds before its brokers know of the change.
        while not await cluster.has_topic(name) or len(cluster.topics[name].partitions) < needed:
            if trio.current_time() >= deadline:
                raise ClientError(f"The brokers have not learned of the partitions of {name!r}.")
            await trio.sleep(POLL_S)
        await self._admission.start({} if self.has_records else configs)

    async def admit(self, needs: Needs) -> None:
        """Prepare for all records so far. A topic that had records keeps its configs, or fails."""
        if self.has_records and (changes := self._admission.changes(needs)):
            raise ClientError(self._admission.shortfall(changes))
        await self._admission.admit(needs)

    async def write(self, records: Sequence[New], codec: Codec = Codec.NONE) -> None:
        producer = await self._started()
        producer.codec = codec
        await producer.write(records, SystemClock().wall_ms(), BUFFER_BYTES)

    async def write_batches(self, batches: Iterable[memoryview], partition: int) -> None:
        producer = await self._started()
        for each in batches:
            producer.send_batch(CopiedBatch(each), partition)
        await producer.flush()

    async def finish(self) -> None:
        await self._admission.finish()

    async def _started(self) -> Producer:
        if self._producer is None:
            size = min(BATCH_BYTES, self.batch_bytes_max)
            # As in a seed, records without a key go to the same partitions in every run.
            self._producer = Producer(self._cluster, self.name, random.Random(0), batch_bytes=size)
            await self._producer.start()
        return self._producer


class Target:
    """The topics of one transfer."""

    def __init__(
        self, cluster: Cluster, access: Access, warn: Callable[[str], None], *, appends: bool
    ) -> None:
        self.topics: dict[str, TargetTopic] = {}
        self._cluster = cluster
        self._access = access
        self._warn = warn
        self._appends = appends
        self._written: list[TargetTopic] = []  # those that get records

    def add(self, wanted: TopicArgument, partitions_min: int | None, *, may_expire: bool) -> None:
        """Add a topic. `partitions_min` is what its records need, or None if it gets none."""
        if wanted.name in self.topics:
            raise UserError(f"Two topics would be named {wanted.name!r}.")
        admission = Admission(self._cluster, wanted.name, self._warn, may_expire=may_expire)
        topic = TargetTopic(self._cluster, wanted, admission, partitions_min or 0)
        self.topics[wanted.name] = topic
        if partitions_min is not None:
            self._written.append(topic)

    async def check(self) -> None:
        """Raise ClientError if a topic cannot be created or has records. Changes nothing."""
        for topic in self.topics.values():
            await topic.check()
        if not self._appends and (full := [e.name for e in self._written if e.has_records]):
            raise ClientError(
                f"There are records in {_names(full)} already, so nothing was stored. Choose "
                f"another name with --rename, add to them with --append, or replace them after "
                f"{self._access.command('topics', 'delete', *full)}."
            )

    @asynccontextmanager
    async def writing(self) -> AsyncIterator[None]:
        """Create the topics for the block. Its error is told what is left of them."""
        try:
            async with _failing_when_stopped():
                for topic in self.topics.values():
                    await topic.prepare(self._access)
                yield
                for topic in self.topics.values():
                    await topic.finish()
        except BaseException as error:
            with trio.CancelScope(shield=True):
                outcome = await self._undo()
            if isinstance(error, ClientError | UserError):
                raise UserError(f"{error} {outcome}") from error
            self._warn(outcome)
            raise

    async def _undo(self) -> str:
        """Delete the created topics, and say what stays."""
        left, problem = dict(self.topics), "The cluster does not respond."
        with trio.move_on_after(PATIENCE_S):
            try:
                for topic in self.topics.values():
                    if topic.is_created:
                        await delete_topic(self._cluster, topic.name)
                        del left[topic.name]
                    else:
                        await topic.finish()
                problem = ""
            except ClientError as error:
                problem = str(error)
        sentences = [f"Undoing the changes has failed: {problem}"] if problem else []
        if not (stained := [each for each in left.values() if each.has_begun]):
            return " ".join([*sentences, "No record was stored, so the command can be run again."])
        count = count_text(sum(each.stored_count for each in stained), "record was", "records were")
        names = [each.name for each in stained]
        sentences.append(f"At least {count} stored in {_names(names)}.")
        if any(each.has_records for each in stained):
            sentences.append("Another --append stores them again, but --rename avoids duplicates.")
        else:
            cure = self._access.command("topics", "delete", *names)
            sentences.append(f"To go on without duplicates, run {cure} and this command again.")
        return " ".join(sentences)


@asynccontextmanager
async def _failing_when_stopped() -> AsyncIterator[None]:
    """Raise UserError for the signals that would end the process before it can undo anything."""

    async def fail(signals: AsyncIterator[int]) -> None:
        raise UserError(f"Stopped by {signal.Signals(await anext(signals)).name}.")

    try:
        with receiving_stop_signals(signal.SIGTERM, *hang_up_signals()) as signals:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(fail, signals)
                yield
                nursery.cancel_scope.cancel()
    except BaseExceptionGroup as group:
        raise first_of(group) from None


def _names(names: Sequence[str]) -> str:
    return ", ".join(map(repr, names))

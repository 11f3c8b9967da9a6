"""Polls topics, groups and --results, and records the services' output in the `Ledger`."""

from collections import deque
from dataclasses import replace
from fnmatch import fnmatchcase
from itertools import repeat, zip_longest
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin.groups import DESCRIBED_TYPES, SHARE_TYPE, describe_group, list_groups
from kbroker.client.errors import ClientError
from kbroker.client.record_json.forms import PARTS
from kbroker.client.records.reading import BEGINNING, Reader
from kbroker.drills.events.trace import Location
from kbroker.drills.faults.events import Archived, Settled
from kbroker.drills.judge.compare.outputs import ARCHIVED, REJECTED, Output
from kbroker.drills.run.services import share_groups
from kbroker.harness.check.libraries import is_inner_topic
from kbroker.harness.control.errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.drills.events.readings import Readings
    from kbroker.drills.faults.events import Event
    from kbroker.drills.faults.fault import Fault
    from kbroker.drills.judge.compare.ledger import Ledger
    from kbroker.harness.control.hub import Hub

    from .results_command import Lines

type OnLocation = Callable[[Location], None]

# Brokers are read after each event. They finish some work later, such as a transaction's markers
# or the end of a session, so a few more reads follow at growing intervals.
REREAD_S_MIN: Final = 0.04
REREAD_S_MAX: Final = 1.0
FETCHES_MAX: Final = 1000  # in one look, since the service may write faster than we read


def is_internal(topic: str, groups: Collection[str]) -> bool:
    """Return True for an internal topic of Kafka, the schema registry or a stream framework."""
    return topic.startswith("_") or is_inner_topic(topic, groups)


class Watch:
    """Polls the consumer groups, the records in all topics, and the output of --results."""

    def __init__(
        self,
        hub: Hub,
        readings: Readings,
        ledger: Ledger,
        lines: Lines,
        ignored: Sequence[str] = (),
    ) -> None:
        """Create a watch. `ignored` are patterns for the topics that hold no results."""
        self.internal_topics: set[str] = set()
        self._hub = hub
        self._readings = readings
        self._ledger = ledger
        self._ignored = ignored
        self._lines = lines
        self._positions: dict[TopicPartition, int] = {}
        self._seeded: dict[tuple[str, bytes | None, bytes | None], deque[OnLocation | None]] = {}
        self._new: list[ConsumedRecord] = []  # read, but not yet among the results
        self._share_groups: set[str] = set()  # that have been prepared
        self._given_up: list[tuple[str, TopicPartition, range]] = []  # each with its source
        self._taking = trio.Lock()
        self._reread_s = REREAD_S_MIN
        self._brokers_due_s = float("-inf")

    def note_change(self) -> None:
        """Note that topics or groups may have changed, so that the next poll reads them."""
        self._brokers_due_s, self._reread_s = float("-inf"), REREAD_S_MIN

    def note_giving_up(self, event: Event, faults: Sequence[Fault]) -> None:
        """Note the records that a share group gives up on, which are judged apart from others.

        It does so at the delivery limit, and at a rejection during a fault that makes one record
        fail. Any other rejection is an ordinary loss.
        """
        if isinstance(event, Archived):
            self._given_up.append((ARCHIVED, event.where, event.offsets))
        elif isinstance(event, Settled) and event.verb == "rejected" and not event.failure:
            is_excused = any(each.fails_one_record for each in faults)
            self._given_up += [(REJECTED, event.where, event.offsets)] * is_excused

    def note_truncation(self, ends: Mapping[TopicPartition, int]) -> None:
        """Rewind the tracked offsets to `ends`, the new end offsets of truncated partitions."""
        for each in self._readings:
            each.offsets.truncate(ends)
        for where in ends.keys() & self._positions.keys():
            self._positions[where] = min(self._positions[where], ends[where])
        self.note_change()

    def expect_seeded(
        self,
        topic: str,
        records: Iterable[GivenRecord],
        on_locations: Iterable[OnLocation | None] = (),
    ) -> None:
        """Register input records that kbroker writes, so they are not taken for service output.

        Each callback in `on_locations` gets its record's partition and offset, once those are
        known.
        """
        for each, on_location in zip_longest(records, on_locations):
            self._seeded.setdefault((topic, each.key, each.value), deque()).append(on_location)

    async def look(self, *, lines: bool = True) -> bool:
        """Poll the brokers and, with `lines`, the user's --results commands, each only if due.

        Returns False if a broker is down.
        """
        try:
            await self._catch_up()
            if (now_s := trio.current_time()) >= self._brokers_due_s:
                self._brokers_due_s = now_s + self._reread_s
                self._reread_s = min(4 * self._reread_s, REREAD_S_MAX)
                await self.look_at_brokers()
        except ClientError, ControlError:  # a drill may have stopped a node
            self.note_change()
            return False
        if lines:
            await self._lines.read_if_due()
        return True

    async def look_finally(self) -> None:
        """Read the results of a service that has stopped. Raises ClientError or ControlError."""
        await self.look_at_brokers()
        await self._lines.read()

    async def look_at_brokers(self) -> None:
        """Read the groups and the new records. Raises ClientError or ControlError."""
        await self._catch_up()
        async with self._hub.client() as cluster:
            # Commits before records, so that the records behind a commit are never missed.
            listed = [each for each in await list_groups(cluster) if each.type in DESCRIBED_TYPES]
            groups = [await describe_group(cluster, each) for each in listed]
            await self._follow_share_groups(cluster, groups)
            await self._read_records(cluster, [each.group_id for each in listed])
        self._readings.set_groups(groups)

    async def _follow_share_groups(self, cluster: Cluster, groups: list[GroupDescription]) -> None:
        for name in {e.group_id for e in groups if e.type == SHARE_TYPE} - self._share_groups:
            await share_groups.start_at_earliest(self._hub, cluster, name)
            self._share_groups.add(name)
        async with self._taking:
            while self._given_up:
                source, where, offsets = self._given_up[0]
                found = await share_groups.records_at(cluster, where, offsets)
                self._new += [replace(each, topic=source) for each in found]
                del self._given_up[0]

    async def _catch_up(self) -> None:
        assert self._hub.checking is not None, "a drill implies the checker"
        await self._hub.checking.catch_up()

    async def _read_records(self, cluster: Cluster, groups: list[str]) -> None:
        await cluster.refresh(None)
        internal = {name for name in cluster.topics if is_internal(name, groups)}
        self.internal_topics |= internal
        inputs = {topic for topic, _ in self._readings.inputs}
        positions = {
            (topic.name, each.index): self._positions.get((topic.name, each.index), 0)
            for topic in cluster.topics.values()
            if topic.name in inputs or not topic.name.startswith("_")
            for each in topic.partitions
        }
        reader = Reader(cluster, positions, reset_to=BEGINNING)
        self._positions = reader.positions
        for _ in range(FETCHES_MAX):
            before = dict(reader.positions)
            for batch in await reader.read(0):
                topic, partition = batch[0].topic, batch[0].partition
                self._readings.note_end((topic, partition), batch[-1].offset + 1)
                for each in () if topic in internal else batch:
                    self._add(each)
            async with self._taking:
                await self._take_new()
            if reader.positions == before:
                break

    def _add(self, record: ConsumedRecord) -> None:
        if waiting := self._seeded.get(content := (record.topic, record.key, record.value)):
            where = record.topic, record.partition
            self._readings.note_seeded_end(where, record.offset + 1)
            if (on_location := waiting.popleft()) is not None:
                on_location(Location(where, record.offset, trio.current_time()))
            if not waiting:
                del self._seeded[content]
        elif not any(fnmatchcase(record.topic, each) for each in self._ignored):
            self._new.append(record)

    async def _take_new(self) -> None:
        """Decode the newly read records, and add them to the `Ledger` as results.

        They stay queued if the schema registry cannot be read now.
        """
        new = list(self._new)
        outcomes: Iterable[object] = repeat(None)
        if new and self._hub.registry is not None:
            contents = [(getattr(r, part), r.schema_header(part)) for r in new for part in PARTS]
            outcomes = await self._hub.registry.decode_all(contents)
        # What cannot be decoded is compared as bytes.
        texts = (each if isinstance(each, str) else None for each in outcomes)
        for each in new:
            decoded = next(texts), next(texts)
            output = Output(each.topic, each.key, each.value, each.partition, *decoded)
            self._ledger.add(output, each.headers)
        del self._new[: len(new)]

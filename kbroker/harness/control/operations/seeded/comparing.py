"""Decides which entries of a seed a topic still needs. It writes nothing.

The topic's note says what earlier starts have written. Its records are read only where the note
cannot tell: after an interrupted start, and for records that may have been exported from it.
"""

import logging
from collections import Counter
from dataclasses import dataclass
from functools import cached_property, partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.reading import BEGINNING, END, offsets_for
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.operations.writing import offsets_needed
from kbroker.harness.control.seed import records_of
from kbroker.wire.codes import ResourceType

from . import digests
from .finding import search
from .text_digests import text_digests

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.harness.control.calls import SeedNote, Writing
    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.seed import Seed

    from .finding import Search

_EXPIRED: Final = (
    "The records of topic %r have expired or were deleted, and it is not seeded again. To seed it, "
    'delete the topic. To keep its records, give it "configs": {"retention.ms": -1} in the seed.'
)
_UNCOMPARED: Final = (
    "Topic %r already has records, which cannot be compared with the seed's, so it is not seeded. "
    "If you have edited the seed, delete the topic and start again."
)
_INCOMPLETE: Final = "only a part of the seed's records, as after an interrupted or failed start"
_EDITED: Final = "other records than the seed, as after an edit of the seed"

logger = logging.getLogger("kbroker.seed")


class Conflict(Exception):
    """No writing makes a topic agree with the seed. The message says what the topic has."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The entries to write to a topic, and its notes meanwhile and afterwards."""

    topic_id: bytes
    given: list[Entry]  # all of the topic's entries, before schemas encode them
    encoded: list[Entry]
    indexes: list[int]  # of those to write
    new: list[int]  # of those that no note has as written, even if they are in the topic
    ends: list[int]  # of the partitions, before any of the new entries was written
    is_empty: bool = False  # the topic was never written to

    def note_before(self) -> SeedNote:
        writing = (digests.digest(self.encoded[each] for each in self.new), self.ends)
        return {"written": digests.summary(self.given, self.new), "writing": writing}

    def note_after(self) -> SeedNote:
        return {"written": digests.summary(self.given), "writing": None}


class Comparison:
    """Compares the topics of a cluster with a seed."""

    def __init__(self, cluster: Cluster, seed: Seed) -> None:
        self._cluster = cluster
        self._seed = seed

    async def plan(self, topic: str, notes: Mapping[str, SeedNote | str]) -> Plan | None:
        """Return None if a topic and its note stay as they are. Raises Conflict or ClientError."""
        stored = await self._cluster.topic(topic, needs_leaders=False)
        note = notes.get(stored.topic_id.hex())
        is_offline = any(each.leader < 0 for each in stored.partitions)
        has_records = topic in self._seed.extents or topic in self._seed.records
        if not has_records and (note or is_offline):
            return None
        ends = await self._offsets(topic, END)
        encoded = self._seed.records.get(topic, [])
        given = self._seed.unencoded.get(topic, encoded) if encoded else []
        begun, plan = list(ends.values()), partial(Plan, stored.topic_id, given, encoded)
        if not any(begun):
            every = list(range(len(encoded)))
            return plan(every, every, begun, is_empty=True)
        if has_records and ends == await self._offsets(topic, BEGINNING):
            logger.warning(_EXPIRED, topic)
        if not encoded:
            return None
        if not isinstance(note, dict):
            new = await self._new_without_note(topic, note, ends)
            return plan(await self._unexported(topic, new, ends), new, begun)
        appended = await trio.to_thread.run_sync(digests.appended, given, note["written"])
        if appended is None:
            new = await self._after_stored(topic, ends)
            return plan(new, new, begun)
        new = missing = appended
        if note["writing"] is not None:
            missing = await self._unwritten(topic, new, note["writing"], ends)
            begun = note["writing"][1]
        elif not new:
            return None
        return plan(await self._unexported(topic, missing, ends), new, begun)

    async def _after_stored(self, topic: str, ends: Mapping[TopicPartition, int]) -> list[int]:
        """Return the rest of an export that begins with all the records that the topic has.

        It differs from the former seed if that had other schema ids, or no partitions or times.
        """
        counts, stored, offsets = Counter[int](), dict[int, GivenRecord](), dict[int, int]()
        entries = self._seed.records[topic]
        for index, each in enumerate(entries):
            if not isinstance(each, GivenRecord) or each.partition is None:
                raise Conflict(_EDITED)
            if counts[each.partition] < ends.get((topic, each.partition), 0):
                stored[index], offsets[index] = each, counts[each.partition]
                counts[each.partition] += 1
        is_exact = all(each.timestamp_ms is not None for each in stored.values())
        if not is_exact or len(stored) < sum(ends.values()):
            raise Conflict(_EDITED)
        if (await self._search(stored, dict.fromkeys(ends, 0), ends, offsets)).missing:
            raise Conflict(_EDITED)
        return [index for index in range(len(entries)) if index not in stored]

    async def _unwritten(
        self, topic: str, new: list[int], writing: Writing, ends: Mapping[TopicPartition, int]
    ) -> list[int]:
        """Return those of the new entries that an interrupted start has not written."""
        digest, begun = writing
        starts = dict.fromkeys(ends, 0) | dict(zip(ends, begun, strict=False))
        if starts == ends:
            return new
        found = await self._search_written(topic, new, starts, ends)
        if found is None or (found.missing and found.unread):
            raise Conflict(_INCOMPLETE)
        # Other records are those of clients, unless the seed has changed since.
        entries = self._seed.records[topic]
        if found.missing and found.others and digests.digest(entries[i] for i in new) != digest:
            raise Conflict(_EDITED)
        return found.missing

    async def _unexported(
        self, topic: str, new: list[int], ends: Mapping[TopicPartition, int]
    ) -> list[int]:
        """Leave out new records that the topic has with their timestamps, as after its export."""
        entries, is_new = self._seed.records[topic], set(new)
        stamped = {
            index: each
            for index, each in enumerate(entries)
            if isinstance(each, GivenRecord) and each.timestamp_ms is not None
        }
        if not (times := [stamped[each].timestamp_ms or 0 for each in is_new & stamped.keys()]):
            return new
        # The written ones come first, so that a line which repeats one of them is still new.
        wanted = {i: stamped[i] for i in sorted(stamped, key=is_new.__contains__)}
        starts = await self._offsets(topic, max(min(times), 0))
        stored = stamped.keys() - (await self._search(wanted, starts, ends)).missing
        return [each for each in new if each not in stored]

    async def _new_without_note(
        self, topic: str, text_digest: str | None, ends: Mapping[TopicPartition, int]
    ) -> list[int]:
        """Return the entries that a topic lacks if clients or an earlier release have filled it."""
        entries, starts = self._seed.records[topic], dict.fromkeys(ends, 0)
        if text_digest:
            by_topic = await trio.to_thread.run_sync(lambda: self._text_digests)
            if text_digest in (listed := by_topic.get(topic, [])):
                return list(range(listed.index(text_digest) + 1, len(entries)))
        found = await self._search_written(topic, range(len(entries)), starts, ends)
        if found is not None and not (found.missing and (found.others or found.unread)):
            return found.missing
        # The records may have been written when the topic had fewer partitions, and so markers.
        spare = sum(ends.values()) - min(offsets_needed(entries, each) for each in {1, len(ends)})
        if text_digest == "" or (spare < 0 and not text_digest):
            raise Conflict(_INCOMPLETE)
        records = [e._replace(partition=None, timestamp_ms=None) for e in records_of(entries)]
        found = await self._search(dict(enumerate(records)), starts, ends)
        # Deleted records may have been the seed's, and a schema may have changed their bytes.
        deleted = found.unread - (sum(ends.values()) - spare - len(records))
        may_agree = not text_digest and (len(found.missing) <= deleted or self._seed.schemas)
        if spare < 0 or (found.missing and not may_agree):
            raise Conflict(_EDITED)
        if found.missing:
            logger.warning(_UNCOMPARED, topic)
        return []

    @cached_property
    def _text_digests(self) -> dict[str, list[str]]:
        return text_digests(self._seed.paths)

    async def _search_written(
        self,
        topic: str,
        indexes: Iterable[int],
        starts: Mapping[TopicPartition, int],
        ends: Mapping[TopicPartition, int],
    ) -> Search | None:
        """Look for entries as a start stores them. Return None unless all are single records."""
        resource = Resource(ResourceType.TOPIC, topic)
        configs = (await describe_configs(self._cluster, [resource]))[resource]
        is_restamped = ("message.timestamp.type", "LogAppendTime") in (
            (each.name, each.value) for each in configs
        )
        wanted = {}
        for index in indexes:
            if not isinstance(entry := self._seed.records[topic][index], GivenRecord):
                return None
            wanted[index] = entry._replace(timestamp_ms=None) if is_restamped else entry
        return await self._search(wanted, starts, ends)

    async def _search(
        self,
        wanted: Mapping[int, GivenRecord],
        starts: Mapping[TopicPartition, int],
        ends: Mapping[TopicPartition, int],
        offsets: Mapping[int, int] | None = None,
    ) -> Search:
        has_schemas = bool(self._seed.schemas)  # whose ids depend on what the registry had
        return await search(
            self._cluster, wanted, starts, ends, ignores_ids=has_schemas, offsets=offsets
        )

    async def _offsets(self, topic: str, timestamp: int) -> dict[TopicPartition, int]:
        partitions = await partitions_of(self._cluster, topic, None)
        found = await offsets_for(self._cluster, dict.fromkeys(partitions, timestamp))
        return {each: found[each] for each in partitions}

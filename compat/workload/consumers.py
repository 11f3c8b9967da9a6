"""A consumer of the workload, which fetches and commits. `members.py` adds the groups."""

import time
from typing import TYPE_CHECKING

from kbroker.compat.behaviour.groups import fetch_offsets
from kbroker.compat.behaviour.topic_requests import FETCH_VERSION, assert_none, bytes_of
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.request_for import NO_ID
from kbroker.compat.kit.waiting import read_until
from kbroker.compat.marks import Invariant
from kbroker.compat.served import Prefer
from kbroker.storage.record.batch import ControlType, TimestampType, batches, control_type, records
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    ForgottenTopic,
)
from kbroker.wire.messages.offset_commit import OffsetCommitResponse

from .clients import Client, by_topic
from .ledger import NO_COMMIT, Broken, Partition
from .settings import Setting, value_of

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.compat.behaviour.transactions import TransactionalProducer
    from kbroker.wire.messages.fetch import PartitionData

    from .clients import Shared

WAIT_MS, PAUSE_S = 400, 0.4  # in a fetch, and after one that has reached the end
COMMIT_INTERVAL_S = 2.0
COMMITS_SHARE = 0.7  # of the transactions with offsets
SEEKS_SHARE, SEEK_RECORDS_MAX = 0.1, 30  # the first is of the fetches
BYTES_MAX, SMALL_BYTES_MAX, MIN_BYTES = 1 << 20, 240, 20_000  # the limits are for a partition
# Of fetches in a row that return nothing for a partition with records. On Kafka, partitions take
# turns: in the order of the request, or in one that the session rotates (KIP-74, KIP-227).
PASSED_OVER_MAX = 20
NO_SESSION = 0


class Consumer(Client):
    """A consumer without a group, which reads all partitions."""

    def __init__(self, shared: Shared, number: int) -> None:
        super().__init__(shared, number)
        self.positions: dict[Partition, int] = {}
        self.member_id, self.generation = "", -1
        self.instance: str | None = None
        self._commits = 0
        self._commit_at = 0.0
        self._committer: TransactionalProducer | None = None
        self._session_id, self._session_epoch = NO_SESSION, 0
        self._in_session: dict[Partition, int] = {}  # the positions that the broker knows
        self._ends: dict[Partition, int] = {}  # up to which the broker has said that it may read
        self._passed_over: dict[Partition, int] = {}

    def prepare(self) -> None:
        super().prepare()
        if Setting.TRANSACTIONAL_COMMITS in self.settings:
            self._committer = self.new_transactional_producer()

    def connect(self) -> None:
        super().connect()
        self._session_epoch = 0
        if self._committer:
            self._committer.raw = self.raw

    def run(self) -> None:
        self.own(self.shared.partitions)
        while True:
            self.step_began = time.monotonic()
            self.poll()

    def poll(self) -> None:
        """Fetch once, and commit if it is time. Raises Stopped when the application has ended."""
        has_begun = Setting.SMALL_FETCHES not in self.settings or self.shared.has_backlog
        has_more = bool(self.positions) and has_begun and self._fetch()
        if time.monotonic() > self._commit_at:
            self.commit()
            self._commit_at = time.monotonic() + COMMIT_INTERVAL_S
        self.shared.sleep(0 if has_more else PAUSE_S)

    def own(self, partitions: Collection[Partition]) -> None:
        """Give up all other partitions, and resume the new ones at their committed offsets."""
        revoked = self.positions.keys() - set(partitions)
        added = sorted(set(partitions) - self.positions.keys())
        if revoked and Setting.REBALANCE_COMMITS in self.settings:
            self.commit()
        self.ledger.release(revoked)
        self.positions = {one: at for one, at in self.positions.items() if one not in revoked}
        self.ledger.take(self.number, added)
        if added and value_of(self.settings, "commits"):
            self._check_commits(added)
            starts = {one: max(self.ledger.committed.get(one, NO_COMMIT)[0], 0) for one in added}
        else:
            starts = {one: self.ledger.reached[one] for one in added}
        self.positions |= starts

    def commit(self) -> None:
        """Commit the positions if the application commits at all, and read them back."""
        began = time.monotonic()
        if not (self.positions and value_of(self.settings, "commits")):
            return
        self._commits += 1
        metadata = f"commit {self._commits} of member {self.number}"
        if self._committer:
            committed = self._commit_in_transaction(self._committer, metadata)
        else:
            committed = self._commit_directly(metadata)
        self.ledger.committed.update((one, (self.positions[one], metadata)) for one in committed)
        self._check_commits(self.positions)
        self.shared.note_lateness(began)  # each response may be prompt while markers are late

    def abort_a_commit(self) -> None:
        """Send an offset in a transaction, as a producer does whatever the state of the group."""
        if by := self._committer:
            one = self.random.choice(self.shared.partitions)
            assert_none(by.commit_offset(self.shared.group, one.topic, 0, partition=one.number))
            by.abort()

    def _commit_directly(self, metadata: str) -> list[Partition]:
        topics = [
            (topic, NO_ID, {n: self.positions[Partition(topic, n)] for n in numbers})
            for topic, numbers in by_topic(self.positions).items()
        ]
        request = group_requests.commit(
            self.shared.group,
            topics,
            member_id=self.member_id,
            generation=self.generation,
            instance=self.instance if self.raw.has(ApiKey.OFFSET_COMMIT, 7) else None,
            metadata=metadata,
        )
        for topic in self.raw.ask(request, Prefer(9), OffsetCommitResponse).topics:
            for one in topic.partitions:
                assert_none(one.error_code)
        return list(self.positions)

    def _commit_in_transaction(self, by: TransactionalProducer, metadata: str) -> list[Partition]:
        one, position = self.random.choice(sorted(self.positions.items()))
        group, commits = self.shared.group, self.random.random() < COMMITS_SHARE
        assert_none(
            by.commit_offset(group, one.topic, position, metadata=metadata, partition=one.number)
        )
        assert_none(by.end(committed=commits).error_code)
        return [one] if commits else []

    def _check_commits(self, partitions: Collection[Partition]) -> None:
        """Compare the committed offsets of partitions that no other member may commit."""
        group, topics = self.shared.group, by_topic(partitions)
        response = read_until(
            lambda: fetch_offsets(self.raw, group, topics, require_stable=bool(self._committer)),
            lambda found: all(
                one.error_code != ErrorCode.UNSTABLE_OFFSET_COMMIT
                for topic in found.topics
                for one in topic.partitions
            ),
            timeout_s=self.timeout_s,
        )
        # Some brokers say so of a group without members or offsets, and clients accept that.
        if response.error_code != ErrorCode.GROUP_ID_NOT_FOUND:
            assert_none(response.error_code)
        found = {}
        for topic in response.topics:
            for one in topic.partitions:
                assert_none(one.error_code)
                found[topic.name, one.partition_index] = one.committed_offset, one.metadata or ""
        for partition in partitions:
            self.ledger.check_commit(partition, found.get(partition, NO_COMMIT))

    def _fetch(self) -> bool:
        """Fetch and judge the next records. Return whether more can be had at once."""
        may_seek = Setting.SEEKS in self.settings and not self.shared.produced.is_set()
        if may_seek and self.random.random() < SEEKS_SHARE:
            sought, position = self.random.choice(sorted(self.positions.items()))
            self.positions[sought] = max(position - self.random.randint(1, SEEK_RECORDS_MAX), 0)
        waiting = self._waiting()
        replicated = self.ledger.replicated.copy()
        response = self.raw.ask(self._request(), FETCH_VERSION, FetchResponse)
        if response.error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND:  # it may evict any
            self._session_id, self._session_epoch = NO_SESSION, 0
            return False
        assert_none(response.error_code)
        if Setting.FETCH_SESSION in self.settings:
            self._session_id, self._in_session = response.session_id, dict(self.positions)
            self._session_epoch = self._session_epoch + 1 if response.session_id else 0
        for topic in response.responses:
            for one in topic.partitions:
                assert_none(one.error_code)
                partition = self.shared.partition(topic.topic, topic.topic_id, one.partition_index)
                if one.high_watermark < replicated[partition]:
                    ends = f"{one.high_watermark} after acks=all up to {replicated[partition]}"
                    raise Broken(Invariant.OFFSETS, f"the high watermark of {partition} is {ends}")
                self._advance(partition, one)
        self.ledger.fetches.update(self.positions.keys())
        passed = [one for one in waiting if waiting[one] == self.positions[one]]
        self._passed_over = {one: self._passed_over.get(one, 0) + 1 for one in passed}
        for partition, count in self._passed_over.items():
            if count > PASSED_OVER_MAX:
                detail = f"{partition} has records, and gets none in {count} fetches in a row"
                raise Broken(Invariant.ADVANCES, detail)
        return self._waiting() not in ({}, waiting)

    def _waiting(self) -> dict[Partition, int]:
        """Return the positions that are known to have records."""
        return {one: at for one, at in self.positions.items() if at < self._ends.get(one, 0)}

    def _advance(self, partition: Partition, fetched: PartitionData) -> None:
        if partition not in self.positions:
            raise Broken(Invariant.RESPONSES, f"{partition} is no longer being fetched")
        is_stable = Setting.READ_COMMITTED in self.settings
        self._ends[partition] = fetched.last_stable_offset if is_stable else fetched.high_watermark
        if (position := self._read(partition, fetched)) > self.positions[partition]:
            self.positions[partition] = position
            if position > self.ledger.reached[partition]:
                self.shared.grown_at = time.monotonic()
            self.ledger.advanced(partition, position, fetched.high_watermark)

    def _request(self) -> FetchRequest:
        known = self._in_session if self._session_epoch else {}
        changed = [one for one, position in self.positions.items() if known.get(one) != position]
        changed.sort(key=lambda one: -self._passed_over.get(one, 0))
        bytes_max = SMALL_BYTES_MAX if Setting.SMALL_FETCHES in self.settings else BYTES_MAX
        has_epochs = self.raw.has(ApiKey.FETCH, 9)

        def asked(partition: Partition) -> FetchPartition:
            return FetchPartition(
                partition=partition.number,
                fetch_offset=self.positions[partition],
                partition_max_bytes=bytes_max,
                current_leader_epoch=self.shared.leader_epoch(partition) if has_epochs else -1,
            )

        topics = self.shared.topics
        return FetchRequest(
            max_wait_ms=WAIT_MS,
            min_bytes=MIN_BYTES if Setting.MIN_BYTES in self.settings else 1,
            max_bytes=bytes_max + bytes_max // 2,
            isolation_level=int(Setting.READ_COMMITTED in self.settings),
            rack_id=f"rack-{self.number}" if Setting.RACK in self.settings else "",
            session_id=self._session_id,
            session_epoch=self._session_epoch if Setting.FETCH_SESSION in self.settings else -1,
            topics=[
                FetchTopic(name, topics[name].topic_id, [asked(Partition(name, n)) for n in some])
                for name, some in by_topic(changed).items()
            ],
            forgotten_topics_data=[
                ForgottenTopic(name, topics[name].topic_id, some)
                for name, some in by_topic(known.keys() - self.positions.keys()).items()
            ],
        )

    def _read(self, partition: Partition, fetched: PartitionData) -> int:
        """Judge the records that a stock consumer would return, and return the next position."""
        position = self.positions[partition]
        listed = fetched.aborted_transactions if Setting.READ_COMMITTED in self.settings else None
        upcoming = sorted((one.first_offset, one.producer_id) for one in listed or ())
        aborted = set()  # producer ids
        view = memoryview(bytes_of(fetched))
        for header, batch in batches(view, check_crc=True, partial_tail=True):
            while upcoming and upcoming[0][0] <= header.last_offset:
                aborted.add(upcoming.pop(0)[1])
            if header.is_control:
                if any(control_type(one.key) == ControlType.ABORT for one in records(batch)):
                    aborted.discard(header.producer_id)
            elif not (header.is_transactional and header.producer_id in aborted):
                has_create_time = header.timestamp_type == TimestampType.CREATE_TIME
                for record in records(batch, header):
                    if record.offset >= position:
                        self.ledger.read(partition, record, has_create_time=has_create_time)
                        position = record.offset + 1
            position = max(position, header.next_offset)
        return position

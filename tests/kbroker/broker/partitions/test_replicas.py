"""Three replicas and their controller lose no record under any order of events.

The leaders, followers and controller are real, but there is no network and no task between them.
Hypothesis delays, drops and repeats requests, and lets brokers lag behind the metadata. The
followers' steps between two requests follow `replication/fetcher.py`.
"""

import random
from collections import Counter
from typing import TYPE_CHECKING, ClassVar

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    invariant,
    rule,
    run_state_machine_as_test,
)

from kbroker.broker.handlers import fetch
from kbroker.broker.partitions.follower_writes import append_fetched
from kbroker.broker.partitions.isr_upkeep import check_followers, isr_decided, isr_refused
from kbroker.broker.partitions.partition import Partition
from kbroker.broker.replication.divergence import truncation_offset
from kbroker.broker.replication.fetcher import position
from kbroker.broker.replication.isr_changes import FINAL, isr_request
from kbroker.broker.requests.services import RequestContext
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.state.alter_partition import decide_alter_partition
from kbroker.controller.state.elect_leaders import decide_elect_leaders
from kbroker.storage.append_origin import Origin
from kbroker.storage.loader.log_loader import open_log
from kbroker.storage.log.truncation import truncate_to
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.any_format import batches, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.turns.steps import at_once
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest
from kbroker.wire.messages.fetch import (
    FetchRequest,
    FetchResponse,
    FetchTopic,
    PartitionData,
    ReplicaState,
)
from tests.controller.parts import Cluster, topic
from tests.kbroker.broker.broker_parts import NOW_MS, connection, new_services
from tests.sim.simulator.disk import SimDisk

if TYPE_CHECKING:
    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.broker.partitions.followers import IsrChange

MIN_ISR = 2
LAG_MS = 30_000
FETCH_VERSION = 18
NODES = st.sampled_from([1, 2, 3])
PATH = "/data/t-0"


class Asked:
    """A fetch in flight, with its sender's leader epoch."""

    def __init__(self, leader: int, leader_epoch: int, request: FetchRequest) -> None:
        self.leader = leader
        self.leader_epoch = leader_epoch
        self.request = request


class Node:
    """A broker across restarts, with its replica and its metadata image."""

    def __init__(self, node_id: int, cluster: Cluster) -> None:
        self.id = node_id
        self.cluster = cluster
        self.disk = SimDisk(random.Random(node_id))
        self.disk.make_dir("/data")
        self.epoch = -1
        self.is_up = False
        self.asked: Asked | None = None
        self.answer: PartitionData | None = None
        self.change: IsrChange | None = None

    def start(self, partition_of: int = 0) -> None:
        self.is_up = True
        self.asked = self.answer = self.change = None
        self.image = MetadataImage()
        self.known = 0
        self.services = new_services(image=self.image)
        self.disk.process_ended()  # the previous incarnation
        self.log = open_log(
            self.disk,
            PATH,
            LogConfig(min_insync_replicas=MIN_ISR),
            now_ms=NOW_MS,
            rng=random.Random(1),
        )
        self.partition: Partition | None = None

    # The IsrKeeper interface

    def now_ms(self) -> int:
        return self.cluster.now_ms

    def lag_ms_max(self) -> int:
        return LAG_MS

    def broker_epoch(self, broker_id: int) -> int | None:
        broker = self.image.brokers.get(broker_id)
        return broker.epoch if broker is not None and broker.is_active else None

    def ask(self, partition: Partition, change: IsrChange) -> None:
        self.change = change

    # Metadata

    def learn(self, end: int) -> None:
        """Apply the metadata log up to `end` as one update."""
        self.image.apply(self.cluster.log[self.known : end], self.known, 1)
        self.known = max(self.known, end)
        if "t" not in self.image.topics:
            return
        found = self.image.topics["t"]
        if self.partition is not None:
            self.partition.apply(found.partitions[0])
            return
        self.partition = Partition(
            *("t", 0, found.topic_id, self.log, found.partitions[0], self.id, 0),
            lambda partition: None,
            self.services.log_store,
            self,
        )
        self.services.partitions.add(self.partition)

    @property
    def leads(self) -> bool:
        return self.is_up and self.partition is not None and self.partition.is_leader

    def values(self, end: int | None = None) -> dict[int, bytes]:
        """Return the record values below `end` by offset."""
        found = self.log.read(self.log.log_start_offset, 1 << 20, end_offset=end).records
        return {
            record.offset: record.value or b""
            for header, batch in batches(memoryview(b"" if found is None else found.read()))
            for record in records(batch, header)
        }


class Replicas(RuleBasedStateMachine):
    """The state machine of three replicas, with broker 1 as the preferred leader.

    After a node has lost unsynced records, no other is killed until all have caught up. The
    controller assumes that any killed node has lost records, and could only choose blindly.
    """

    seen_in_all: ClassVar[Counter[str]] = Counter()

    def __init__(self) -> None:
        super().__init__()
        self.cluster = Cluster(brokers=3)
        self.cluster.create(
            topic("t", -1, -1, assignments=[(0, [1, 2, 3])], configs={"min.insync.replicas": "2"})
        )
        self.ends = [len(self.cluster.log)]  # of the metadata log after each decision
        self.nodes = {node_id: Node(node_id, self.cluster) for node_id in (1, 2, 3)}
        self.incarnation = 100
        self.late: list[Asked] = []
        self.sent = 0
        self.waiting: list[tuple[CommitFuture, int, bytes]] = []
        self.acknowledged: dict[int, bytes] = {}
        self.read: dict[int, bytes] = {}
        self.marks: dict[tuple[int, int, int], int] = {}
        self.loser: int | None = None  # the node that lost records and may not have caught up
        for node in self.nodes.values():
            node.start()
            node.epoch = self.cluster.image.brokers[node.id].epoch
            node.learn(self.ends[-1])

    def note_decision(self) -> None:
        if len(self.cluster.log) > self.ends[-1]:
            self.ends.append(len(self.cluster.log))

    # Clients

    @rule(node_id=NODES)
    def produce(self, node_id: int) -> None:
        node = self.nodes[node_id]
        if not node.leads:
            return
        assert node.partition is not None
        self.sent += 1
        value = b"%d" % self.sent
        batch = memoryview(bytearray(build_batch([NewRecord(NOW_MS, None, value)])))
        try:
            node.partition.check_min_isr()
        except RequestError:
            if self.sent % 2:
                node.partition.append(batch, NOW_MS, Origin.CLIENT)  # with acks=1
            return
        future = node.partition.append(batch, NOW_MS, Origin.CLIENT)
        self.waiting.append((future, future.last_offset, value))

    # Replication

    @rule(node_id=NODES)
    def ask(self, node_id: int) -> None:
        node = self.nodes[node_id]
        partition = node.partition
        if not node.is_up or partition is None or node.leads or partition.leader_id < 0:
            return
        wanted = FetchTopic(topic_id=partition.topic_id, partitions=[position(partition, 1 << 20)])
        request = FetchRequest(
            replica_state=ReplicaState(replica_id=node_id, replica_epoch=node.epoch),
            session_epoch=-1,
            topics=[wanted],
        )
        node.asked = Asked(partition.leader_id, partition.leader_epoch, request)
        node.answer = None
        self.late.append(node.asked)

    def answered(self, asked: Asked) -> PartitionData | None:
        leader = self.nodes[asked.leader]
        if not leader.is_up:
            return None
        context = RequestContext(
            leader.services, connection(), ApiKey.FETCH, FETCH_VERSION, 1, "another broker"
        )
        response = fetch.handle(asked.request, context)
        assert isinstance(response, FetchResponse)
        return response.responses[0].partitions[0]

    @rule(node_id=NODES)
    def reply(self, node_id: int) -> None:
        node = self.nodes[node_id]
        if node.asked is not None:
            node.answer = self.answered(node.asked)

    @rule(which=st.integers(0, 1000))
    def come_once_more(self, which: int) -> None:
        """Replay any earlier fetch, even one from before a restart."""
        if self.late:
            self.answered(self.late[-1 - which % len(self.late)])

    @rule(node_id=NODES)
    def take(self, node_id: int) -> None:
        node = self.nodes[node_id]
        asked, answer, partition = node.asked, node.answer, node.partition
        node.asked = node.answer = None
        if not node.is_up or asked is None or answer is None or partition is None:
            return
        if (partition.leader_id, partition.leader_epoch) != (asked.leader, asked.leader_epoch):
            return
        diverging = answer.diverging_epoch
        log = node.log
        if answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            offset = self.nodes[asked.leader].log.log_end_offset
        elif answer.error_code:
            return
        elif diverging.epoch >= 0:
            offset = truncation_offset(
                log.epochs, log.log_end_offset, diverging.epoch, diverging.end_offset
            )
            assert offset < log.log_end_offset
        else:
            found = answer.records
            content = memoryview(b"" if not found else found.read())  # type: ignore[attr-defined]
            append_fetched(partition, content, answer.high_watermark, 0, NOW_MS)
            return
        self.seen_in_all["truncated"] += 1
        truncate_to(log, offset, NOW_MS)

    @rule(node_id=NODES)
    def follow(self, node_id: int) -> None:
        """Run two whole fetches, so that the leader learns what the first one delivered."""
        for _ in range(2):
            self.ask(node_id)
            self.reply(node_id)
            self.take(node_id)

    # The controller

    @rule(node_id=NODES, decisions=st.integers(1, 4))
    def learn(self, node_id: int, decisions: int) -> None:
        node = self.nodes[node_id]
        if node.is_up:
            ahead = [end for end in self.ends if end > node.known]
            if ahead:
                node.learn(ahead[:decisions][-1])

    @rule(node_id=NODES, is_lost=st.booleans())
    def alter(self, node_id: int, is_lost: bool) -> None:
        """Send the pending ISR change. If `is_lost`, drop the response so that it is retried."""
        node = self.nodes[node_id]
        change, partition = node.change, node.partition
        if not node.is_up or change is None or partition is None:
            return
        request = isr_request({partition: change}, node_id, node.epoch)
        try:
            result = decide_alter_partition(self.cluster.context(), request)
        except RequestError:
            return
        self.cluster.commit(result.records)
        self.note_decision()
        answer = result.response.topics[0].partitions[0]
        if is_lost or (answer.error_code and answer.error_code not in FINAL):
            return
        node.change = None
        if answer.error_code:
            isr_refused(partition, change, ErrorCode(answer.error_code))
        else:
            self.seen_in_all[f"ISR of {len(answer.isr)}"] += 1
            isr_decided(partition, change, answer.isr, answer.leader_epoch, answer.partition_epoch)

    @rule(seconds=st.integers(1, 40))
    def wait(self, seconds: int) -> None:
        self.cluster.now_ms += seconds * 1000
        for node in self.nodes.values():
            if node.leads:
                assert node.partition is not None
                check_followers(node.partition)

    @rule()
    def leave_followers_behind(self) -> None:
        """Let the ISR shrink, which the three separate steps do too rarely."""
        for node_id in self.nodes:
            self.produce(node_id)
        self.wait(40)
        for node_id in self.nodes:
            self.alter(node_id, False)

    @rule(node_id=NODES)
    def fence(self, node_id: int) -> None:
        """Fence a broker, which may be alive and unaware of it."""
        self.cluster.heartbeat(node_id, want_fence=True)
        self.note_decision()

    @rule(node_id=NODES)
    def unfence(self, node_id: int) -> None:
        node = self.nodes[node_id]
        if node.is_up and node.epoch == self.cluster.image.brokers[node_id].epoch:
            node.learn(self.ends[-1])
            self.cluster.heartbeat(node_id)
            self.note_decision()

    @rule()
    def elect_preferred_leader(self) -> None:
        request = ElectLeadersRequest(election_type=0, topic_partitions=None, timeout_ms=1000)
        self.cluster.commit(at_once(decide_elect_leaders(self.cluster.context(), request)).records)
        self.note_decision()

    # Kills and restarts

    @rule(node_id=NODES, lost=st.integers(0, 5))
    def kill(self, node_id: int, lost: int) -> None:
        """Kill a node, which loses up to `lost` unsynced records."""
        node = self.nodes[node_id]
        partition = self.cluster.image.topics["t"].partitions[0]
        if len(partition.isr) == 3 and self.all_have_what_is_acknowledged():
            self.loser = None
        if not node.is_up or self.loser not in (None, node_id):
            return
        node.is_up = False
        assert node.partition is not None
        node.partition.remove()  # its waiting clients get no response
        others = [each for each in self.nodes.values() if each is not node]
        safe = [
            each
            for each in others
            if each.id in (*partition.isr, *partition.elr)
            and self.acknowledged.items() <= each.values().items()
        ]
        if lost and safe and all(each.is_up for each in others):
            self.seen_in_all["lost"] += 1
            self.loser = node_id
            truncate_to(node.log, max(node.log.log_end_offset - lost, 0), NOW_MS)

    def all_have_what_is_acknowledged(self) -> bool:
        return all(
            self.acknowledged.items() <= node.values().items() for node in self.nodes.values()
        )

    @rule(node_id=NODES)
    def start(self, node_id: int) -> None:
        node = self.nodes[node_id]
        if node.is_up:
            return
        self.incarnation += 1
        self.cluster.register(node_id, incarnation=self.incarnation)
        self.note_decision()
        node.start()
        node.epoch = self.cluster.image.brokers[node_id].epoch
        node.learn(self.ends[-1])
        self.cluster.heartbeat(node_id)
        self.note_decision()

    # Invariants

    @invariant()
    def what_was_read_stays(self) -> None:
        """Check that consumers of every leader, including deposed ones, see the same records."""
        for node in self.nodes.values():
            if not node.leads:
                continue
            partition = node.partition
            assert partition is not None
            key = node.id, node.epoch, partition.leader_epoch
            assert partition.high_watermark >= self.marks.get(key, 0)
            self.marks[key] = partition.high_watermark
            for offset, value in node.values(partition.high_watermark).items():
                assert self.read.setdefault(offset, value) == value

    @invariant()
    def what_is_acknowledged_can_be_read(self) -> None:
        waiting, self.waiting = self.waiting, []
        for wait, offset, value in waiting:
            if wait.outcome is None:
                self.waiting.append((wait, offset, value))
            elif wait.outcome is ErrorCode.NONE:
                self.seen_in_all["acknowledged"] += 1
                assert self.acknowledged.setdefault(offset, value) == value
                assert self.read.get(offset, value) == value

    def teardown(self) -> None:
        """Check that all replicas converge and rejoin the ISR once the faults stop."""
        for _ in range(6):
            for node_id in self.nodes:
                self.start(node_id)
                self.unfence(node_id)
            self.wait(1)
            for node_id in self.nodes:
                self.learn(node_id, len(self.ends))
            for node_id in self.nodes:
                self.follow(node_id)
                self.follow(node_id)
            for node_id in self.nodes:
                self.alter(node_id, False)
        self.what_was_read_stays()
        self.what_is_acknowledged_can_be_read()
        partition = self.cluster.image.topics["t"].partitions[0]
        assert sorted(partition.isr) == [1, 2, 3]
        contents = [node.values() for node in self.nodes.values()]
        assert contents[0] == contents[1] == contents[2]
        assert self.acknowledged.items() <= contents[0].items()
        assert self.read.items() <= contents[0].items()


@pytest.mark.slow
def test_three_replicas_lose_no_acknowledged_record_under_any_order_of_events() -> None:
    Replicas.seen_in_all.clear()
    expected = {"acknowledged", "truncated", "lost", "ISR of 1", "ISR of 2", "ISR of 3"}
    run_state_machine_as_test(Replicas, settings=settings(max_examples=300, stateful_step_count=40))
    assert expected <= Replicas.seen_in_all.keys()

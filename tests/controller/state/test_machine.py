"""Any sequence of requests preserves the metadata invariants, and replay gives the same state."""

import random
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, ClassVar

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.records import decode_record, encode_record
from kbroker.controller.snapshot import snapshot_records
from kbroker.controller.state.automatic_elections import AutomaticElections
from kbroker.controller.state.brokers import decide_broker_heartbeat, decide_fence_silent_brokers
from kbroker.controller.state.configs import decide_incremental_alter_configs
from kbroker.controller.state.create_partitions import decide_create_partitions
from kbroker.controller.state.create_topics import decide_create_topics
from kbroker.controller.state.delete_topics import decide_delete_topics
from kbroker.turns.steps import at_once
from kbroker.wire.errors import RequestError
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest
from kbroker.wire.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from kbroker.wire.messages.create_topics import CreateTopicsRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tests.controller.parts import SETTINGS, Cluster, topic

if TYPE_CHECKING:
    from kbroker.wire.message import Message

NAMES = st.sampled_from(["a", "b", "c.d", "c_d", "", "bad name"])
BROKERS = st.integers(1, 4)
SELDOM = st.sampled_from([False] * 5 + [True])


class Controller(RuleBasedStateMachine):
    """Decides a request, checks that deciding changed nothing, and replays the encoded records."""

    seen: ClassVar[Counter[str]] = Counter()  # cases that the invariants saw, in all runs

    def __init__(self) -> None:
        super().__init__()
        self.cluster = Cluster(brokers=3)  # unfenced, so that topics can be created at once
        self.follower = MetadataImage()
        self.follower.apply(self.cluster.log, 0, 1)
        self.followed = len(self.cluster.log)
        self.incarnation = 100
        self.asked = 0
        self.leaderless: set[tuple[bytes, int]] = set()  # now or earlier
        self.elections = AutomaticElections(SETTINGS, 0)

    def take(self, records: tuple[Message, ...], before: MetadataImage) -> None:
        assert self.cluster.image == before, "a decision changed the image"
        self.cluster.commit(records)

    @rule(
        name=NAMES,
        partitions=st.integers(-2, 4),
        replicas=st.integers(-2, 4),
        seed=st.integers(0, 99),
        value=st.sampled_from([None, "true", "2", "nonsense"]),
    )
    def create(
        self, name: str, partitions: int, replicas: int, seed: int, value: str | None
    ) -> None:
        before = self.cluster.image.copy()
        self.asked += 1
        key = "min.insync.replicas" if value == "2" else "unclean.leader.election.enable"
        asked = topic(name, partitions, replicas, configs={} if value is None else {key: value})
        result = at_once(
            decide_create_topics(
                # Use a separate generator, or two topics would get the same id.
                self.cluster.context(rng=random.Random(f"{seed} {self.asked}")),
                CreateTopicsRequest(topics=[asked, topic("x", 1, 9)]),
            )
        )
        assert len(result.response.topics) == 2
        self.take(result.records, before)

    @rule(name=NAMES)
    def delete(self, name: str) -> None:
        before = self.cluster.image.copy()
        result = at_once(
            decide_delete_topics(
                self.cluster.context(rng=random.Random(1)),
                DeleteTopicsRequest(topic_names=[name], timeout_ms=1_000),
            )
        )
        self.take(result.records, before)

    @rule(name=NAMES, count=st.integers(-1, 7), seed=st.integers(0, 99))
    def grow(self, name: str, count: int, seed: int) -> None:
        before = self.cluster.image.copy()
        result = at_once(
            decide_create_partitions(
                self.cluster.context(rng=random.Random(seed)),
                CreatePartitionsRequest(
                    timeout_ms=1_000,
                    topics=[CreatePartitionsTopic(name=name, count=count, assignments=None)],
                ),
            )
        )
        self.take(result.records, before)

    @rule(
        name=NAMES,
        operation=st.integers(0, 4),
        value=st.sampled_from(["1", "compact", None]),
        key=st.sampled_from(["min.insync.replicas", "cleanup.policy", "nope"]),
    )
    def alter(self, name: str, operation: int, value: str | None, key: str) -> None:
        before = self.cluster.image.copy()
        result = at_once(
            decide_incremental_alter_configs(
                self.cluster.context(),
                IncrementalAlterConfigsRequest(
                    resources=[
                        AlterConfigsResource(
                            resource_type=2,
                            resource_name=name,
                            configs=[
                                AlterableConfig(name=key, config_operation=operation, value=value)
                            ],
                        )
                    ]
                ),
            )
        )
        self.take(result.records, before)

    @rule(broker_id=BROKERS, clean=st.booleans())
    def register(self, broker_id: int, clean: bool) -> None:
        self.incarnation += 1
        known = self.cluster.image.brokers.get(broker_id)
        epoch = known.epoch if known is not None and clean else -1
        self.cluster.register(broker_id, incarnation=self.incarnation, previous_epoch=epoch)

    @rule(broker_id=BROKERS, fence=SELDOM, stop=SELDOM, behind=SELDOM)
    def heartbeat(self, broker_id: int, fence: bool, stop: bool, behind: bool) -> None:
        before = self.cluster.image.copy()
        known = self.cluster.image.brokers.get(broker_id)
        offset = 0 if behind else self.cluster.image.offset
        request = BrokerHeartbeatRequest(
            broker_id=broker_id,
            broker_epoch=-1 if known is None else known.epoch,
            current_metadata_offset=offset,
            want_fence=fence,
            want_shut_down=stop,
        )
        with suppress(RequestError):
            result = decide_broker_heartbeat(self.cluster.context(), request)
            self.take(result.records, before)
            self.cluster.sessions.touch(
                broker_id, request.broker_epoch, offset, self.cluster.now_ms
            )

    @rule()
    def all_are_heard(self) -> None:
        """Unfence all brokers with a heartbeat."""
        for broker_id in self.cluster.image.brokers:
            self.cluster.heartbeat(broker_id)

    @precondition(lambda self: self.cluster.image.brokers)
    @rule(wait_ms=st.integers(1, 20_000))
    def time_passes(self, wait_ms: int) -> None:
        self.cluster.now_ms += wait_ms
        before = self.cluster.image.copy()
        result = decide_fence_silent_brokers(self.cluster.context())
        self.take(result.records, before)

    @rule()
    def elections_are_due(self) -> None:
        before = self.cluster.image.copy()
        records = self.elections.decide(self.cluster.context(now_ms=self.elections.due_ms))
        self.seen["elections that nobody asked for"] += len(records)
        self.take(tuple(records), before)

    @rule()
    def load_a_snapshot(self) -> None:
        loaded = MetadataImage()
        version = self.cluster.image.metadata_version
        records = [
            decode_record(encode_record(r, version)) for r in snapshot_records(self.cluster.image)
        ]
        loaded.apply(records, 0, 1)
        loaded.offset = self.cluster.image.offset
        assert loaded == self.cluster.image
        self.seen["topics in snapshots"] += len(loaded.topics)

    @invariant()
    def a_follower_that_replays_the_bytes_has_the_same_image(self) -> None:
        new = self.cluster.log[self.followed :]
        values = [encode_record(record, 30) for record in new]
        if values:
            self.follower.apply(map(decode_record, values), self.follower.offset + 1, 1)
        self.followed = len(self.cluster.log)
        assert self.follower == self.cluster.image

    @invariant()
    def leaders_and_replicas_are_sound(self) -> None:
        image = self.cluster.image
        replicas: dict[int, int] = {}
        leaders: dict[int, int] = {}
        for each in image.topics.values():
            assert sorted(each.partitions) == list(range(len(each.partitions)))
            for index, partition in each.partitions.items():
                assert len(set(partition.replicas)) == len(partition.replicas)
                assert set(partition.isr) <= set(partition.replicas)
                assert set(partition.elr) <= set(partition.replicas)
                assert not set(partition.elr) & set(partition.isr)
                if partition.leader == -1:
                    assert (each.topic_id, index) in image.leaderless
                    self.seen["without a leader"] += 1
                    self.leaderless.add((each.topic_id, index))
                else:
                    assert partition.leader in partition.isr
                    # Apache Kafka lets an unfenced broker lead even in controlled shutdown.
                    assert not image.brokers[partition.leader].fenced
                    assert (each.topic_id, index) not in image.leaderless
                    self.seen["with a leader"] += 1
                    self.seen["with one again"] += (each.topic_id, index) in self.leaderless
                    leaders[partition.leader] = leaders.get(partition.leader, 0) + 1
                is_imbalanced = partition.leader != partition.replicas[0]
                assert ((each.topic_id, index) in image.imbalanced) == is_imbalanced
                for replica in partition.replicas:
                    replicas[replica] = replicas.get(replica, 0) + 1
        assert {k: n for k, n in image.replica_counts.items() if n} == replicas
        assert {k: n for k, n in image.leader_counts.items() if n} == leaders
        indexed = image.leaderless | image.imbalanced
        assert all(topic_id in image.topics_by_id for topic_id, _ in indexed)


@pytest.mark.slow
def test_any_sequence_of_requests_preserves_the_metadata_invariants() -> None:
    Controller.seen.clear()
    expected = {"with a leader", "without a leader", "topics in snapshots"}
    run_state_machine_as_test(
        Controller, settings=settings(max_examples=300, stateful_step_count=30)
    )
    assert expected <= (+Controller.seen).keys()


def test_the_invariants_hold_when_a_partition_loses_and_regains_its_leader() -> None:
    state = Controller()
    state.create(name="a", partitions=2, replicas=1, seed=0, value=None)
    for broker_id in list(state.cluster.image.brokers):
        state.heartbeat(broker_id=broker_id, fence=True, stop=False, behind=False)
    Controller.seen.clear()
    state.leaders_and_replicas_are_sound()
    state.all_are_heard()
    state.leaders_and_replicas_are_sound()
    assert Controller.seen == {"without a leader": 2, "with a leader": 2, "with one again": 2}

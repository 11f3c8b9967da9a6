"""When the simulation accepts the loss of a committed record, and when it expects a warning."""

from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from random import Random

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.partitions.partition import Partition
from kbroker.controller.image.delta import ImageDelta
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.storage.append_origin import Origin
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.truncation import truncate_fully_and_start_at
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.topic_record import TopicRecord
from kbroker.wire.uuids import uuid_text
from tests.kbroker.broker.broker_parts import NOW_MS, Isrs, new_directory
from tests.kbroker.broker.cluster_image import directory_id
from tests.kbroker.broker.handlers.data_path import batch, partition_state

from .checks.history import History
from .checks.losses import Cause, check_warned, destroy, note_start
from .checks.model import Model, Violation
from .checks.replicas import Replicas
from .checks.stored import ABORT_KEY, Files, Record
from .simulator.cluster import Node, SimCluster
from .simulator.disk import SimDisk
from .simulator.world import World

COMMIT = None
TWO = {"replicas": [1, 2], "isr": [1, 2], "elr": []}
ADDING = {**TWO, "replicas": [1, 2, 3]}
THREE = {**ADDING, "isr": [1, 2, 3]}
ONE_LEFT = {**ADDING, "isr": [1], "elr": [2]}
# min.insync.replicas, the partition's states and commits, and the copies that are guaranteed
CASES = {
    "a new replica is still empty": (3, [TWO, COMMIT, ADDING], 2),
    "a new replica has joined the ISR": (3, [TWO, COMMIT, ADDING, THREE], 3),
    "the ELR has a copy": (3, [TWO, COMMIT, ADDING, ONE_LEFT, {**ONE_LEFT, "isr": [1, 3]}], 3),
    "the ISR has shrunk since the commit": (3, [THREE, COMMIT, ONE_LEFT], 3),
    "a replica was removed before the commit": (3, [THREE, TWO, COMMIT, ADDING], 2),
    "the ELR lists a removed replica": (3, [TWO, COMMIT, {**TWO, "elr": [3]}], 2),
    "a faulty leader has committed below the minimum": (3, [ONE_LEFT, COMMIT], 3),
    "the ISR exceeds the minimum": (2, [TWO, COMMIT, THREE], 2),
}


@pytest.mark.parametrize("case", CASES)
def test_a_lost_record_is_a_violation_unless_all_guaranteed_copies_failed(case: str) -> None:
    min_isr, steps, copies = CASES[case]
    with pytest.raises(Violation, match=f"Only {copies - 1} of its replicas"):
        lose_record(min_isr, steps, failed=copies - 1)
    assert lose_record(min_isr, steps, failed=copies).has_lost


def test_a_gap_in_one_replica_does_not_excuse_a_record_that_another_skips():
    history, record = lose_record(2, [TWO, COMMIT], failed=2), object()
    history.needed.add(record)
    *_, third = history.replicas.values()
    third.destroyed[record] = Cause.UNNOTICED
    assert (history.owed_by("node1"), history.owed_by("node3")) == ({record}, set())


@pytest.mark.parametrize(("end_offset", "must_warn"), [(6, True), (5, False)])
def test_a_gap_needs_a_warning_unless_damage_took_all_segments_behind_it(end_offset, must_warn):
    history, record = lose_record(2, [TWO, COMMIT], failed=2), Record(5, 0, None, None, 0)
    history.needed.add(record)
    *_, third = history.replicas.values()
    third.destroyed[record], third.unreported = Cause.ROLL, {record}

    third.files.end_offset = end_offset
    destroy(history, third, {Record(6, 0, None, None, 0)}, Cause.UNNOTICED, end_offset=7)
    third.files.end_offset = 7  # it has copied a leader that lacks the record too

    with pytest.raises(Violation, match="without a warning") if must_warn else nullcontext():
        check_warned(history, third)


@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_a_superseded_record_is_needed_until_its_topic_switches_to_compaction(policy):
    history = lose_record(2, [TWO, COMMIT], failed=2)
    history.is_compacted, leader = True, history.replicas[1]
    older, newer = leader.files.records = {Record(each, 0, b"k", b"v", 0) for each in (0, 1)}
    history.commit(leader, end_offset=2)
    assert history.needed == {older, newer}

    history.model.configs.request("t", {"cleanup.policy": policy})
    leader.is_changed = True  # its disk has neither
    with pytest.raises(Violation, match=f"removed {2 if policy == 'delete' else 1} records"):
        history.check()


@pytest.mark.parametrize(
    ("epoch", "kept_to"),
    [(0, 1), (1, 2), (2, 1), (None, 2)],
    ids=["older", "equal", "newer", "a gap is no divergence"],
)
def test_the_successor_of_an_emptied_leader_loses_the_records_from_where_it_diverges(
    epoch, kept_to
):
    history, successor, leader = with_two_records()
    leader.is_emptied = leader.is_suspect = True
    first, second = sorted(history.needed, key=lambda each: each.offset)
    successor.files.records = {first}
    if epoch is not None:
        successor.files.records.add(second if epoch == 1 else replace(second, epoch=epoch))
    elect(history, successor, end_offset=2)
    assert (history.end_offset, len(history.needed)) == (kept_to, kept_to)


# What happens to the replica in /more, and whether it may lead afterwards
RETURNS = {
    "lose": False,
    "lose return": True,
    "lose assign-data return": False,
    "lose return assign-data": True,
    "lose assign-data return assign-more": False,
    "lose return lose": False,
    "lose return lose return": True,
    "lose lose return": False,  # its disk was replaced before the new one was left out
}


@pytest.mark.parametrize("steps", RETURNS)
def test_an_emptied_replica_may_lead_only_if_its_assigned_directory_has_returned(
    steps, monkeypatch
):
    history, emptied, other = with_two_records()
    node, replicas = emptied.node, Replicas(SimCluster(World(1), 3, lambda _: {}))
    replicas._by_name[node.id, history.name] = history, emptied
    monkeypatch.setattr(Files, "directory", "/more/t-0")
    node.disk.put("/more/meta.properties", f"directory.id={uuid_text(directory_id(1))}".encode())
    state = replace(partition_state(1, (1, 2), leader_epoch=8), isr=[1])
    for epoch, step in enumerate(["assign-more", *steps.split()], start=10):
        if step == "lose":
            with replicas.loss_of(node, ["/more"]):
                emptied.has_lost_end = True
        elif step == "return":
            replicas.note_return(node, "/more")
        else:
            state.directories[0] = directory_id(1 if step == "assign-more" else 3)
            history.elections.note_state(replace(state, partition_epoch=epoch))
    history.has_elr, other.files.end_offset = False, 2
    with nullcontext() if RETURNS[steps] else pytest.raises(Violation, match="disk was replaced"):
        elect(history, emptied, end_offset=0)
    assert history.end_offset == (0 if RETURNS[steps] else 2)


@pytest.mark.parametrize(
    ("lost", "was_ready", "is_emptied"),
    [
        (["/data", "/more"], False, True),
        (["/data", "/more"], True, False),
        (["/more"], False, False),
    ],
)
def test_a_new_replica_counts_as_emptied_only_during_a_start_after_the_loss_of_all_disks(
    lost, was_ready, is_emptied
):
    cluster = SimCluster(World(1), 3, lambda _: {"log.dirs": "/data,/more"})
    node, replicas = cluster.node(1), Replicas(cluster)
    with replicas.loss_of(node, lost):
        pass
    replicas.before_start(node)
    node.is_ready = was_ready
    replicas.look()
    replicas._attach(node, empty_partition(node, partition_state(1), LogConfig()))
    (history,) = replicas.histories.values()
    assert history.replicas[1].is_emptied == is_emptied


@pytest.mark.parametrize("leader", [1, -1])
@pytest.mark.parametrize(("isr", "elr"), [([1], []), ([1, 2], []), ([1], [2])], ids=str)
def test_the_election_of_a_short_replica_is_judged_by_the_state_just_before_it(
    isr, elr, leader, monkeypatch
):
    history, short, _ = with_two_records()
    short.has_lost_end, history.has_elr = True, False
    replicas, is_last_resort = Replicas(SimCluster(World(1), 3, lambda _: {})), 2 not in isr + elr
    replicas.histories[bytes(16), 0] = history
    committed, uncommitted = MetadataImage(), MetadataImage()
    monkeypatch.setattr(Node, "image", committed)
    state = PartitionRecord(partition_id=0, replicas=[1, 2], leader=1, leader_epoch=8)
    change = partial(PartitionChangeRecord, partition_id=0)
    with replicas._noting_epoch_ends():
        for image, shrink in (
            (committed, change(isr=isr, eligible_leader_replicas=elr)),
            (uncommitted, change(isr=[1, 2] if is_last_resort else [1])),
        ):
            records = [TopicRecord(name="t"), state, shrink, change(leader=leader)]
            image.apply(records, 0, 0, ImageDelta())
    with nullcontext() if is_last_resort else pytest.raises(Violation, match="node2 was eligible"):
        elect(history, short, end_offset=0)
    assert history.end_offset == (0 if is_last_resort else 2)


@pytest.mark.parametrize("end_offset", [0, 1])
def test_a_short_replica_may_lead_only_if_it_ends_in_the_gap_at_its_leaders_end(end_offset):
    history, successor, _ = with_two_records()
    history.end_gaps.add(range(1, 2))
    history.has_lost = False
    with nullcontext() if end_offset else pytest.raises(Violation, match="2 were committed"):
        elect(history, successor, end_offset)
    assert history.end_offset == (1 if end_offset else 2)
    assert not history.has_lost


@pytest.mark.parametrize("cause", ["compaction", "a fault", "the log start", None])
def test_a_follower_in_a_gap_at_its_leaders_end_has_caught_up_only_if_the_gap_has_a_cause(cause):
    history, _, _ = with_two_records()
    history.is_compacted = cause == "compaction"
    history.ever_destroyed = {Record(2, 1, None, None, 0)} if cause == "a fault" else set()
    history.start_offset = 5 if cause == "the log start" else 0
    history.note_end_gap(range(2, 5))
    assert history.past_gap(2) == (5 if cause else 2)


def test_a_gap_at_a_leaders_end_excuses_nothing_once_a_record_in_it_is_committed():
    history, successor, leader = with_two_records()
    history.end_gaps.add(range(2, 5))
    leader.files.records.add(Record(2, 1, None, None, 0))
    history.commit(leader, end_offset=3)
    with pytest.raises(Violation, match="3 were committed"):
        elect(history, successor, end_offset=2)


def test_a_follower_that_stays_diverged_in_a_compacted_log_is_a_violation():
    history, deposed, _ = with_two_records()
    history.is_compacted = True
    history.rewinds.clear()
    deposed.files.records = {Record(1, 0, b"a", b"diverged", 0)}
    with pytest.raises(Violation, match="another batch at 1"):
        history._compare(deposed, high_watermark=2)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_copy_of_a_compacted_log_must_know_where_an_epoch_begins_unless_there_was_damage(
    is_damaged,
):
    history = lose_record(1, [TWO, COMMIT], failed=1)
    history.is_compacted, history.end_offset = True, 0
    history.rewinds.clear()
    copy, leader, _ = history.replicas.values()
    removed, latest = (Record(each, 3, b"k", b"v", 0) for each in (0, 1))
    leader.files.records, copy.files.records = {removed, latest}, {latest}
    history.commit(leader, end_offset=2)
    if is_damaged:
        history.note_damage()
    history._compare(copy, high_watermark=2)
    assert min(copy.epochs.bounds()) == (1 if is_damaged else 0, 3)


def test_a_follower_that_starts_over_must_know_the_epoch_of_its_first_new_batch():
    node, *_ = SimCluster(World(1), 3, lambda _: {}).nodes
    partition = empty_partition(node, partition_state(2, (1, 2)), LogConfig())
    history, log = History(partition, Model(print), has_elr=True), partition.log
    follower = history.replica_on(node)
    follower.partition, follower.is_changed, node.is_ready = partition, False, True

    def fetch(offset):
        built = build_batch([NewRecord(NOW_MS, b"k", b"v")], base_offset=offset, leader_epoch=2)
        append_assigned(
            log, memoryview(built), leader_epoch=2, now_ms=NOW_MS, origin=Origin.REPLICATION
        )
        follower.files.records = {Record(offset, 2, b"k", b"v", NOW_MS)}
        history.end_offset = offset + 1
        partition.advance_high_watermark(offset + 1)
        history.check()

    fetch(0)
    truncate_fully_and_start_at(log, 5, NOW_MS)
    assert log.epochs.latest_epoch is None  # its next fetch would send that as its last epoch
    fetch(7)  # compaction has removed 5 and 6 from its leader
    assert log.epochs.entries == [(2, 5)]

    log.epochs.clear()  # the batch at 7 stays, and has been compared already
    with pytest.raises(Violation, match="has epoch None for offset 7"):
        fetch(8)


OLD = Record(0, 0, b"a", b"old", 0)
NEW = Record(1, 0, b"a", b"new", 0)
IN_TRANSACTION = replace(NEW, transaction_of=7)
COMMIT_MARKER = Record(2, 0, b"\0\0\0\1", b"", 0, transaction_of=7, is_marker=True)
ABORT_MARKER = replace(COMMIT_MARKER, key=ABORT_KEY)
# What a follower has in its leader's gap, its high watermark, and whether OLD is superseded
IN_THE_GAP = {
    "a newer value": ({NEW}, 4, True),
    "a tombstone": ({replace(NEW, value=None)}, 4, True),
    "a committed transaction": ({IN_TRANSACTION, COMMIT_MARKER}, 4, True),
    "nothing": (set(), 4, False),
    "another key": ({replace(NEW, key=b"b")}, 4, False),
    "a value above its high watermark": ({NEW}, 1, False),
    "an open transaction": ({IN_TRANSACTION}, 4, False),
    "an aborted transaction": ({IN_TRANSACTION, ABORT_MARKER}, 4, False),
    "a marker above its high watermark": ({IN_TRANSACTION, COMMIT_MARKER}, 2, False),
}


@pytest.mark.parametrize("case", IN_THE_GAP)
def test_a_record_that_the_leader_lost_before_the_commit_supersedes_only_where_it_is_stored(case):
    records, high_watermark, is_superseded = IN_THE_GAP[case]
    history = lose_record(1, [TWO, COMMIT], failed=1)
    history.is_compacted, history.end_offset = True, 0
    history.rewinds.clear()
    _, leader, follower = history.replicas.values()
    leader.files.records = {OLD, Record(3, 0, b"c", b"last", 0)}
    history.commit(leader, end_offset=4)
    follower.files.records = leader.files.records | records
    history._compare(leader, high_watermark=4)
    history._compare(follower, high_watermark)

    with pytest.raises(Violation, match="node2 has removed 1 records from 0"):
        compact(history, leader, OLD)
    with nullcontext() if is_superseded else pytest.raises(Violation, match="node3 has removed"):
        compact(history, follower, OLD)


@pytest.mark.parametrize("is_needed", [False, True])
def test_a_marker_may_expire_only_when_the_records_of_its_transaction_are_gone(is_needed):
    history = lose_record(1, [TWO, COMMIT], failed=1)
    history.is_compacted, history.end_offset = True, 0
    history.config = replace(history.config, delete_retention_ms=1000)
    _, leader, _ = history.replicas.values()
    leader.files.records = {IN_TRANSACTION, ABORT_MARKER}
    history.commit(leader, end_offset=3)
    if not is_needed:
        compact(history, leader, IN_TRANSACTION)
    with pytest.raises(Violation, match="node2 has removed") if is_needed else nullcontext():
        compact(history, leader, ABORT_MARKER)


def test_a_commit_counts_though_its_leader_resigns_before_the_next_look(monkeypatch):
    cluster = SimCluster(World(1), 3, lambda _: {})
    state = partition_state(3, (1, 2, 3))
    partitions = {node.id: empty_partition(node, state, LogConfig()) for node in cluster.nodes}
    monkeypatch.setattr(Node, "partitions", property(lambda node: [partitions[node.id]]))
    replicas = Replicas(cluster)

    async def commit_and_resign():
        async with trio.open_nursery() as nursery:
            nursery.start_soon(replicas.watch)
            await wait_all_tasks_blocked()
            partitions[3].append(batch(b"v"), NOW_MS, Origin.CLIENT)
            partitions[3].advance_high_watermark(1)
            for each in partitions.values():
                each.apply(replace(state, leader=1, leader_epoch=state.leader_epoch + 1))
            nursery.cancel_scope.cancel()

    trio.run(commit_and_resign)
    with pytest.raises(Violation, match="node1 leads t-0 in epoch 6 from 0, and 1 were committed"):
        replicas.look()


@pytest.mark.parametrize("is_assigned", [False, True])
def test_a_starting_node_may_remove_a_replica_only_if_the_metadata_do_not_assign_it(is_assigned):
    cluster = SimCluster(World(1), 3, lambda _: {})
    node, replicas, image = cluster.node(1), Replicas(cluster), MetadataImage()
    assigned = [1, 2] if is_assigned else [2]
    state = PartitionRecord(partition_id=0, replicas=assigned, isr=[2], leader=2, leader_epoch=8)
    image.apply([TopicRecord(name="t"), state], 0, 0, ImageDelta())
    partition, key = empty_partition(node, partition_state(2, (1, 2)), LogConfig()), (bytes(16), 0)
    history = replicas.histories[key] = History(partition, Model(print), has_elr=True)
    replicas._check(key, history, image)  # the state is known before the replica is
    replicas._attach(node, partition)
    replica = history.replicas[node.id]
    replica.files.records = {Record(0, 0, None, None, 0)}  # its disk no longer has it
    history.commit(replica, end_offset=1)

    partition.remove()
    assert not node.is_ready
    with pytest.raises(Violation, match="node1 has removed") if is_assigned else nullcontext():
        replicas._check(key, history, image)


def empty_partition(node, state, config):
    log = new_directory(SimDisk(Random(1))).open_log("t", 0, config, now_ms=NOW_MS)
    store = LogStore([], node.clock)
    return Partition("t", 0, bytes(16), log, state, node.id, 0, lambda _: None, store, Isrs())


def compact(history, replica, record):
    """Let the check find that a replica of a compacted topic has removed a record."""

    def read():
        replica.files.records = replica.files.records - {record}
        return {record}

    history.model.configs.request("t", {"cleanup.policy": "compact"})
    replica.files.read, replica.is_discarded = read, False
    history._check_removals(replica)


def with_two_records():
    """Return a history in which only node 2 is eligible, and the replicas of nodes 1 and 2."""
    history = lose_record(1, [TWO, COMMIT], failed=1)
    history.elections.note_state(replace(partition_state(1), partition_epoch=9, isr=[2]))
    successor, leader, _ = history.replicas.values()
    successor.has_lost_end = successor.is_suspect = False
    leader.files.records = {Record(each, each, None, None, 0) for each in (0, 1)}
    history.commit(leader, end_offset=2)
    return history, successor, leader


def elect(history, replica, end_offset):
    partition = replica.partition
    partition.leader_epoch, partition.epoch_start = 9, end_offset
    history.elections._check_election(replica, partition)


def lose_record(min_isr: int, steps: list[dict[str, list[int]] | None], failed: int) -> History:
    """Take the steps, crash `failed` replicas, and elect node 1 with an empty log."""
    nodes = SimCluster(World(1), 3, lambda _: {}).nodes
    config, state = LogConfig(min_insync_replicas=min_isr), partition_state(1)
    partition = empty_partition(nodes[0], state, config)
    history = History(partition, Model(print), has_elr=True)
    replicas = [history.replica_on(node) for node in nodes]
    for epoch, step in enumerate([*steps, {**ADDING, "isr": [1]}]):
        if step is COMMIT:
            history.commit(replicas[0], end_offset=1)
        else:
            history.elections.note_state(replace(state, partition_epoch=epoch, **step))
    for replica in replicas[:failed]:
        note_start(history, replica, is_clean=False)
    replicas[0].partition, replicas[0].has_lost_end = partition, True
    history.check()
    return history

"""Randomized simulations, with seeds that once failed and with new ones.

KBROKER_STORM_S sets for how many seconds new seeds of each kind are tried, on three nodes too.
Without it, three nodes get a few fixed seeds. `python -m tests.sim.storm` tries many.
"""

import os
import random
import re
import time
from collections import Counter
from dataclasses import replace
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.broker.coordinators.group.records import GroupRemoved, OffsetRemoved
from kbroker.broker.coordinators.group.shard import GroupShard
from kbroker.broker.handlers import list_offsets, old_fetch
from kbroker.broker.log_dirs.maintenance import Maintenance
from kbroker.broker.partitions.partition import Partition
from kbroker.storage.log.unified_log import Log
from tests.kit.seeds import full_after_first

from .checks.audit import table, uncompared
from .checks.model import Model, Violation
from .clients.long_lived import Client
from .clients.operator.groups import Groups
from .faults.drawn import Fault
from .faults.features import (
    AGE,
    MISTAKES,
    OPERATOR,
    RANDOM_TURNS,
)
from .faults.mistakes import NEW_DISKS, OF_NODES
from .kept import FALSE_ALARMS, KEPT
from .storm import AUDITED_SEEDS, SEEDS, failure, shrunk
from .storms.aimed_storm import AimedStorm
from .storms.consumer_storm import ConsumerStorm
from .storms.long_storm import LongStorm
from .storms.quorum_storm import QuorumStorm
from .storms.record_storm import RecordStorm
from .storms.share_storm import ShareStorm
from .storms.streams_storm import StreamsStorm

if TYPE_CHECKING:
    from collections.abc import Callable

    from .storm import Storm

STORM_S = float(os.environ.get("KBROKER_STORM_S", "5"))
AUDITED_S = 60  # from this length on, seeds are tried until each invariant has compared something


@pytest.mark.slow
def test_a_record_that_a_reader_does_not_get_is_a_violation(monkeypatch):
    records_of = Client._records_of

    def only_the_last(client, result):
        return set(sorted(records_of(client, result), key=lambda each: each.offset)[-1:])

    monkeypatch.setattr(Client, "_records_of", only_the_last)
    assert "Violation: a reader of " in str(failure(LongStorm(1)))


@pytest.mark.slow
@pytest.mark.parametrize("storm", KEPT.values(), ids=KEPT.keys())
def test_simulations_that_once_found_a_bug_now_pass(storm: RecordStorm) -> None:
    assert failure(storm) is None


@pytest.mark.full
@pytest.mark.parametrize("storm", FALSE_ALARMS.values(), ids=FALSE_ALARMS.keys())
def test_seeds_that_once_raised_a_false_alarm_now_pass(storm: RecordStorm) -> None:
    assert failure(storm) is None


@pytest.mark.parametrize("seed", full_after_first([3001, 3002]))
def test_three_node_fault_simulations_violate_no_invariant(seed: int) -> None:
    assert failure(RecordStorm(seed, nodes=3)) is None


def test_a_three_node_fault_simulation_as_3_9_violates_no_invariant():
    storm = RecordStorm(3, nodes=3, clients=("transactions", "group"), release="3.9")
    assert failure(storm) is None


@pytest.mark.parametrize("seed", full_after_first([1, 2, 3]))
@pytest.mark.parametrize("first", [0, 15])
def test_long_lives_with_damaged_files_violate_no_invariant(first, seed):
    assert failure(LongStorm(first + seed).with_drawn_features()) is None


@pytest.mark.slow
def test_transactions_on_a_compacted_topic_under_an_authorizer_violate_no_invariant():
    storm = RecordStorm(1, nodes=3, clients=("transactions", "group"))
    assert failure(replace(storm, features=(*storm.possible_features, RANDOM_TURNS))) is None


@pytest.mark.slow
@pytest.mark.parametrize("mistake", OF_NODES)
def test_a_mistake_in_an_old_cluster_with_an_operator_violates_no_invariant(mistake):
    faults, features = (Fault(4.0, mistake, 2.0, 1),), (AGE, OPERATOR, MISTAKES)
    storm, counts = RecordStorm(1, faults, 3, ("transactions",), features=features), Counter()
    assert failure(storm, counts=counts) is None
    assert counts[f"fault: {mistake}", ""]


@pytest.mark.slow
def test_the_operator_elects_a_leader_if_the_successor_of_an_emptied_one_is_unknown():
    """Only some seeds restart the controller from a snapshot before the disks are replaced."""
    faults, counts = (Fault(4.0, NEW_DISKS, 2.0, 2),), Counter()
    for seed in range(2, 31):
        storm = AimedStorm(seed, faults, clients=(), features=(MISTAKES,))
        assert failure(storm, counts=counts) is None
        if counts["fault: an operator elects the successor of an emptied leader", ""]:
            return
    pytest.fail("the operator has elected no leader")


@pytest.mark.slow
@pytest.mark.parametrize("kind", [ConsumerStorm, ShareStorm, StreamsStorm])
def test_groups_in_an_old_cluster_with_an_operator_and_mistakes_violate_no_invariant(kind):
    assert failure(kind(1, features=(AGE, OPERATOR, MISTAKES))) is None


async def pretend_to_reset(groups):
    await groups._offset.change(1, None, do_nothing())


async def do_nothing(*_):
    await trio.lowlevel.checkpoint()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("feature", "owner", "name", "broken", "what"),
    [
        (AGE, Maintenance, "_expire_producers", do_nothing, "after a week, node1 knows producers"),
        (OPERATOR, Partition, "reconfigure", lambda *_: None, "operated-0"),
        (OPERATOR, Groups, "_reset", pretend_to_reset, "the offset of the group operated is None"),
    ],
    ids=["a producer stays", "a config is ignored", "an offset is not stored"],
)
def test_an_expiry_or_a_change_that_has_no_effect_is_a_violation(
    feature, owner, name, broken, what, monkeypatch
):
    monkeypatch.setattr(owner, name, broken)
    storm = RecordStorm(1, (Fault(60.0, "reset", 0.0),), clients=(), features=(feature,))
    assert what in str(failure(storm))


async def convert_nothing(*_):
    await trio.lowlevel.checkpoint()
    return b""


@pytest.mark.parametrize(
    ("owner", "name", "broken", "what"),
    [
        (list_offsets, "offset_of_max_timestamp", lambda *_: None, "finds no highest timestamp"),
        (old_fetch, "_messages", convert_nothing, "does not get its record"),
    ],
    ids=["the highest timestamp", "a fetch in an old format"],
)
def test_an_empty_response_about_committed_records_is_a_violation(
    owner, name, broken, what, monkeypatch
):
    monkeypatch.setattr(owner, name, broken)
    faults = (Fault(60.0, "reset", 0.0),)
    storm = RecordStorm(1, faults, clients=(), features=(OPERATOR,), release="3.9")
    assert what in str(failure(storm))


@pytest.mark.slow
def test_a_deleted_offset_that_stays_under_the_same_coordinator_is_a_violation(monkeypatch):
    """Among five nodes, the coordinator lacks a replica of the other partition of offsets."""
    monkeypatch.setattr(GroupShard, "replay", ignoring_deletions(GroupShard.replay))
    faults = (Fault(20.0, "reset", 0.0),)
    storm = RecordStorm(1, faults, 5, clients=(), features=(OPERATOR,), release="3.9")
    assert "and None was acknowledged" in str(failure(storm))


def ignoring_deletions(replay):
    def broken(shard, record, *rest):
        if not isinstance(record, OffsetRemoved | GroupRemoved):
            replay(shard, record, *rest)

    return broken


@pytest.mark.slow
def test_faults_aimed_at_pending_writes_violate_no_invariant() -> None:
    assert failure(AimedStorm(34)) is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", full_after_first([1, 2, 3]))
def test_consumer_group_fault_simulations_violate_no_invariant(seed):
    assert failure(ConsumerStorm(seed)) is None


@pytest.mark.slow
def test_a_consumer_group_fault_simulation_as_3_9_violates_no_invariant():
    assert failure(ConsumerStorm(1, release="3.9")) is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", full_after_first([1, 2]))
def test_share_group_fault_simulations_violate_no_invariant(seed):
    assert failure(ShareStorm(seed)) is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", full_after_first([1, 3]))
def test_streams_group_fault_simulations_violate_no_invariant(seed):
    assert failure(StreamsStorm(seed)) is None


KINDS: dict[str, Callable[[int], Storm]] = {
    "of a quorum": QuorumStorm.of,
    "over one node": RecordStorm.of,
    "of a consumer group": ConsumerStorm,
    "of a streams group": StreamsStorm,
}
if "KBROKER_STORM_S" in os.environ:
    KINDS["over three nodes"] = partial(RecordStorm.of, nodes=3)
    KINDS["of a share group"] = ShareStorm
    KINDS["with aimed faults"] = AimedStorm
    KINDS["of a long life"] = LongStorm
    KINDS["over three nodes as 3.9"] = lambda seed: replace(RecordStorm.of(seed, 3), release="3.9")
    KINDS["with aimed faults as 3.9"] = partial(AimedStorm, release="3.9")
    KINDS["of a quorum as 3.9"] = lambda seed: replace(QuorumStorm.of(seed), release="3.9")


@pytest.mark.parametrize("seed", full_after_first([1, 2, 3]))
@pytest.mark.parametrize("kind", [QuorumStorm, RecordStorm])
def test_quorum_and_record_simulations_with_fixed_seeds_violate_no_invariant(kind, seed):
    assert failure(kind.of(seed)) is None


@pytest.mark.full
@pytest.mark.parametrize("storm_of", KINDS.values(), ids=KINDS.keys())
def test_fault_simulations_with_random_seeds_violate_no_invariant(
    storm_of: Callable[[int], Storm],
) -> None:
    ends_s = time.monotonic() + STORM_S
    counts, first = Counter(), random.SystemRandom().randrange(SEEDS)
    for done in count(1):
        storm = storm_of(first + done).with_drawn_features()
        found = failure(storm, counts=counts)
        if found is not None:
            # Reducing dozens of faults would outlast the watchdog.
            pytest.fail(f"{found}\n{storm if isinstance(storm, LongStorm) else shrunk(storm)}")
        missing = uncompared(storm.comparisons, counts) if STORM_S >= AUDITED_S else ""
        if time.monotonic() >= ends_s and (not missing or done >= AUDITED_SEEDS):
            assert not missing, f"{done} seeds from {first + 1} never compared: {missing}"
            return


def test_the_audit_names_the_invariants_that_had_nothing_to_compare():
    storm, counts = RecordStorm(1, (Fault(1.0, "reset", 0.0),), clients=()), Counter()
    assert failure(storm, counts=counts) is None
    assert re.search(r"^a leader has all committed records +[1-9]\d*$", table(counts), re.MULTILINE)
    missing = uncompared(storm.comparisons, counts)
    assert "a leader has all committed records (compacted)" in missing
    assert "a leader has all committed records (ordinary)" not in missing


@pytest.mark.parametrize(
    ("error", "what"),
    [(AssertionError("once"), "node1 has crashed"), (KeyError("once"), "a node has logged")],
)
def test_a_simulation_fails_on_server_errors_that_clients_recover_from(
    error: Exception, what: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    errors, append = [error], Log.append

    def fail_once(log: Log, *arguments: Any, **options: Any) -> object:
        if errors and log.topic == "__consumer_offsets":
            raise errors.pop()
        return append(log, *arguments, **options)

    monkeypatch.setattr(Log, "append", fail_once)
    storm = RecordStorm(1, (Fault(2.0, "reset", 0.0),), clients=("lone commits",))
    assert what in str(failure(storm))


def test_a_failing_simulation_is_shrunk_to_the_faults_that_cause_the_failure() -> None:
    faults = tuple(Fault(float(i), kind, 2.0) for i, kind in enumerate(("cut", "kill", "slow") * 3))
    asked = []

    def fails(storm: RecordStorm) -> bool:
        assert storm.faults is not None
        asked.append(storm)
        kinds = [fault.kind for fault in storm.faults]
        return kinds.count("kill") >= 2 and any(f.kind == "cut" and f.for_s for f in storm.faults)

    found = shrunk(RecordStorm(1, faults), fails)
    assert found.faults is not None
    assert sorted((f.kind, f.for_s) for f in found.faults) == [
        ("cut", 2.0),
        ("kill", 0.0),
        ("kill", 0.0),
    ]
    assert len(asked) < 40


T = ("t", 0)


@pytest.mark.parametrize(
    ("told", "what"),
    [
        ([("acknowledged_at", T, 3, [b"a", b"b"]), ("acknowledged_at", T, 4, [b"c"])], "was b'b'"),
        ([("acknowledged_at", T, 3, [b"a"]), ("acknowledged_at", T, 4, [b"a"])], "b'a' is at"),
        ([("acknowledged_at", T, 0, [b"a"]), ("read_from", T, 0, [(0, b"b")], 9)], "was b'a'"),
        (
            [("acknowledged_at", T, 1, [b"c"]), ("read_from", T, 0, [(0, b"a"), (2, b"b")], 9)],
            "t-0 at 2 follows 0",
        ),
        ([("read_from", T, 3, [(2, b"a")], 9)], "t-0 at 2 follows 2"),
        ([("read_from", T, 0, [(0, b"a"), (1, b"b")], 1)], "above the end"),
        ([("told_end", T, 4, 5, "latest")], "was 5 before"),
        ([("acknowledged_at", T, 0, [b"a", b"b"]), ("read_whole", T, 1)], "2 acknowledged"),
        ([("stored", T, [b"a"]), ("read_whole", T, 0)], "b'a' is missing"),
        ([("joined", "g", 1, "m", {T: 3}, {T: 4})], "was committed"),
        ([("joined", "g", 1, "m", {T: 3}, {}), ("joined", "g", 1, "n", {T: 3}, {})], "m and n"),
        ([("topic_is", "t", True), ("listed", [], {"t": True})], "topic t is gone"),
        ([("topic_is", "t", False), ("listed", ["t"], {"t": False})], "topic t is there again"),
    ],
)
def test_the_model_raises_a_violation_for_contradictory_observations(
    told: list[tuple[Any, ...]], what: str
) -> None:
    model = Model(str)
    *before, last = told
    for name, *arguments in before:
        getattr(model, name)(*arguments)
    with pytest.raises(Violation, match=what):
        getattr(model, last[0])(*last[1:])


@pytest.mark.parametrize(("second", "compared"), [("m", 0), ("n", 1)])
def test_owners_count_as_compared_only_between_two_members(second, compared):
    counts = Counter()
    model = Model(str, counts)
    model.joined("g", 1, "m", {T: 0}, {})
    model.joined("g", 1, second, {("t", 1): 0}, {})
    assert counts["a generation has one owner for each partition", ""] == compared


def test_the_model_accepts_observations_that_kafka_allows() -> None:
    model = Model(str)
    model.topic_is("t", True)
    asked = model.topics
    model.topic_is("t", None)
    model.listed([], asked)  # it was deleted meanwhile
    model.acknowledged_at(T, 0, [b"a"])
    assert model.read_from(T, 0, [(0, b"a"), (1, b"never acknowledged")], 2) == 2
    model.acknowledged_at(T, 1, [b"never acknowledged"])  # but later
    assert model.read_from(T, 2, [(4, b"behind a gap")], 5) == 5
    model.committed("g", {T: 2})
    model.joined("g", 1, "m", {T: 2}, model.commits_of("g"))
    model.joined("g", 2, "n", {T: 2}, model.commits_of("g"))
    model.told_end(T, 5, model.end_of(T), "latest")
    assert model.end_of(T) == 5

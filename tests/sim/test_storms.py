"""Randomized simulations, with seeds that once failed and with new ones.

KBROKER_STORM_S sets for how many seconds new seeds of each kind are tried, on three nodes too.
Without it, three nodes get a few fixed seeds. `python -m tests.sim.storm` tries many.
"""

from __future__ import annotations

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
from tests.kit.seeds import slow_after_first

from .checks.audit import table, uncompared
from .checks.model import Model, Violation
from .clients.long_lived import Client
from .clients.operator.groups import Groups
from .faults.drawn import Fault, overloads_of
from .faults.features import (
    AGE,
    AUTHORIZER,
    BUSY_STARTS,
    COMPACTED_TRANSACTIONS,
    DEFAULT_SYNC,
    FULL_DISK,
    MISTAKES,
    OPERATOR,
    RANDOM_TURNS,
)
from .faults.mistakes import EMPTY_VOLUME, NEW_DISKS, OF_NODES, REMOVED_LOG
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


def without_overload(seed: int, nodes: int) -> RecordStorm:
    """Return a seed's simulation with the faults that it had before overloads were drawn."""
    storm, added = RecordStorm.of(seed, nodes), set(overloads_of(seed, nodes))
    return replace(storm, faults=tuple(each for each in storm.all_faults if each not in added))


# Runs that once failed, named for the bug in the product or in the simulated clients.
KEPT = {
    "a renewal waited for the writes of other members until its lock had expired": ShareStorm(
        4196923489,
        (
            *(Fault(0.013, "cut from", 0.0, 1), Fault(0.485, "flipped byte", 0.0, 4)),
            *(Fault(0.643, "kill", 0.223, 3), Fault(0.868, "kill", 0.015, 2)),
            *(Fault(1.352, "flipped byte", 0.0, 4), Fault(8.642, "stop all", 0.187, 1)),
            *(Fault(4.075, "slow", 3.011, 4), Fault(7.086, "pause", 7.769, 4)),
        ),
    ),
    "sent again after a restart that its answer did not survive, a batch was written twice": (
        RecordStorm(1, (Fault(1.0, "unheard stop", 0.0),))
    ),
    "of several such batches a restarted broker knows the last alone, as Apache Kafka does": (
        RecordStorm(2, tuple(Fault(at_s, "unheard stop", 0.0) for at_s in (1.0, 3.0)))
    ),
    "a power loss while a segment was begun left a gap, of records that were not acknowledged": (
        RecordStorm(
            600020,
            (
                *(Fault(0.993, "skew", 0.0), Fault(1.333, "power", 0.0)),
                *(Fault(5.581, "pause", 0.0), Fault(6.064, "stop", 0.0)),
                Fault(6.988, "stop", 0.0),
            ),
        )
    ),
    "the same, and no record had come behind the gap when somebody looked": RecordStorm(
        3427013582, (Fault(2.477, "kill", 0.0), Fault(2.846, "power", 0.96))
    ),
    "after a kill, the name of a new partition's directory was taken to be synced": RecordStorm(
        3142728932,
        (
            *(Fault(7.196, "power", 0.0), Fault(6.065, "kill", 0.0), Fault(6.127, "kill", 0.0)),
            *(Fault(3.949, "kill", 0.0), Fault(4.104, "stop", 0.0)),
        ),
        clients=("lone commits", "more producers", "topic changes", "transactions"),
    ),
    "an empty replica began anew at an earlier log start, as it may": StreamsStorm(
        3201227015, (Fault(1.762, "full disk", 7.744), Fault(2.129, "power", 0.711))
    ),
    "a node fell silent while late heartbeats still ended the sessions of the others": (
        ConsumerStorm(3517866084, (Fault(4.537, "slow", 11.718, 4), Fault(8.85, "pause", 7.405, 3)))
    ),
    "a replica that had lost records in its middle went on behind them": RecordStorm(
        2011,
        (
            *(Fault(6.422, "slow disk", 0.0, 1), Fault(6.446, "power", 0.0, 2)),
            Fault(8.933, "kill", 0.0, 2),
        ),
        nodes=3,
    ),
    "of a compacted log a power loss took a segment in the middle, and nobody noticed": RecordStorm(
        50055, (Fault(1.099, "power", 0.0, 3),), nodes=3
    ),
    "a follower that had left the ISR, and had everything, did not say so": RecordStorm(
        5,
        (
            *(Fault(7.044, "kill", 3.881, 2), Fault(2.097, "failed sync", 7.106, 2)),
            *(Fault(6.704, "full disk", 0.329, 3), Fault(7.185, "full disk", 0.705, 1)),
            *(Fault(7.654, "slow disk", 0.0, 1), Fault(9.09, "full disk", 0.0, 3)),
            Fault(1.435, "kill", 0.349, 2),
        ),
        nodes=3,
    ),
    "a restarted coordinator aborted a transaction in the epoch of its last life": (
        without_overload(23, nodes=3)
    ),
    "a reassignment waited for replicas that the next one had taken back": (
        RecordStorm.of(60, nodes=5)
    ),
    "the same with other replicas": without_overload(5021, nodes=5),
    "a broker that a full disk had fenced was asked before its next heartbeat": QuorumStorm(
        722699722, (Fault(1.196, "full disk", 3.291, 3),), nodes=3, release="3.9"
    ),
    "the same for a broker that is also a controller": QuorumStorm(
        3508145013, (Fault(4.614, "full disk", 3.116, 4), Fault(2.117, "stop", 1.563, 4)), nodes=4
    ),
    "nobody restarted a voter that a full disk had ended, while others waited for it": replace(
        QuorumStorm.of(1891354779), release="3.9"
    ),
    "the model took an offline leader's log for empty": LongStorm(
        121004,
        features=(COMPACTED_TRANSACTIONS, FULL_DISK, RANDOM_TURNS),
    ),
    "an operator deleted a replica that a reassignment had removed": LongStorm(1174951445),
    "a power loss undid a truncation, and brought back the records of an older epoch": LongStorm(
        34, features=(FULL_DISK,)
    ),
    "a start on a disk that was nearly full ended with a traceback": RecordStorm.of(80730),
    "a replica was away for longer than tombstones were kept": without_overload(1201, nodes=3),
    "the same after a power loss": RecordStorm(
        1, (Fault(1.0, "power", 120.0, 3),), 3, features=(DEFAULT_SYNC,), clients=("compaction",)
    ),
    "replicas were compared while records were still on a slow link": RecordStorm.of(1409, nodes=3),
    "a deposed coordinator told old offsets": ConsumerStorm(
        9, features=(AGE, MISTAKES, RANDOM_TURNS)
    ),
    "a deposed leader was judged as the latest, whose node was dead": without_overload(
        2076, nodes=3
    ),
    "the same behind a cut": RecordStorm.of(6106, nodes=3),
    "a replica that had led without writing later truncated committed records": AimedStorm(
        232834952,
        (
            *(Fault(0.707, "commit", 3.578), Fault(0.806, "ISR change", 3.578)),
            *(Fault(4.759, "marker", 3.804), Fault(7.374, "ISR change", 0.0)),
            *(Fault(8.57, "marker", 2.906), Fault(9.804, "ISR change", 0.0)),
        ),
        release="3.9",
    ),
    "a deposed coordinator confirmed a partition of the previous transaction": AimedStorm(
        1082523589,
        (
            *(Fault(0.852, "marker", 2.277), Fault(3.401, "commit", 3.437)),
            Fault(5.564, "ISR change", 3.437),
        ),
        release="3.9",
    ),
    "removed controllers raised their epochs above the leader's, and could not follow it": replace(
        QuorumStorm.of(3736078668), release="3.9"
    ),
    "a follower of an idle partition never heard the high watermark after a truncation": AimedStorm(
        1214128042,
        (
            Fault(0.443, "commit", 1.557),
            Fault(2.205, "marker", 0.0),
            Fault(2.822, "ISR change", 0.0),
        ),
    ),
    "a deposed coordinator acknowledged a commit": RecordStorm.of(6036, nodes=3),
    "a reader without a leader epoch was out of range at a follower": RecordStorm.of(6099, nodes=3),
    "the storm allowed a power loss, and two kills before it came": RecordStorm.of(643, nodes=3),
    "batches stored behind an unacknowledged one made it expire": RecordStorm.of(56, nodes=3),
    "the operator did not format the new disk of a partition's only replica": ConsumerStorm(
        2239752761, (Fault(9.861, "a disk is replaced", 2.279, 4),), features=(OPERATOR, MISTAKES)
    ),
    "a replica that had been reported as lost led on a new disk": replace(
        RecordStorm.of(972305738, nodes=3),
        release="3.9",
        features=(COMPACTED_TRANSACTIONS, AUTHORIZER, MISTAKES, RANDOM_TURNS),
    ),
    "a killed node waited for a thread that the simulator had ended": without_overload(
        5368, nodes=5
    ),
    "the last check stopped reading at a segment that held only markers": RecordStorm(
        82440645,
        (Fault(7.108, "stop", 0.0),),
        features=(COMPACTED_TRANSACTIONS,),
        clients=("lone commits", "transactions"),
    ),
    "a late fetch of its killed process kept an idle follower out of the ISR": RecordStorm(
        3141500149,
        (
            *(Fault(0.31, "kill", 7.047, 1), Fault(0.653, "cut from", 5.151, 2)),
            *(Fault(0.871, "kill", 0.657, 2), Fault(6.057, "slow", 0.0, 1)),
            Fault(6.289, "slow", 0.0, 1),
        ),
        nodes=3,
        release="3.9",
        clients=("transactions", "lone commits"),
    ),
    "a leader that had copied a compacted log let a follower stay diverged": RecordStorm(
        2542125712,
        (
            Fault(4.286, "slow", 9.784, 3),
            Fault(6.97, "the controller starts on an empty volume", 0.0, 2),
            Fault(4.029, "a topic is created again while a broker is down", 0.0, 2),
        ),
        nodes=3,
        features=(AUTHORIZER, AGE, MISTAKES, RANDOM_TURNS),
        clients=("more producers", "readers of followers", "lone commits", "group"),
    ),
    "a reader did not expect the flipped bit in a batch that compaction had emptied": LongStorm(
        1766884011, features=(FULL_DISK,)
    ),
    "a check expected the election of a replica that a reassignment had deleted": LongStorm(
        2829723989, features=(FULL_DISK,)
    ),
    "a check looked for new records in a replica that a reassignment had deleted": LongStorm(
        691797542, features=(COMPACTED_TRANSACTIONS, FULL_DISK)
    ),
    "a reader did not expect the gap that damage had left in the follower that served it": (
        LongStorm(190864810, features=(COMPACTED_TRANSACTIONS,))
    ),
    "a start was expected to warn of a gap, though all later segments had been deleted": LongStorm(
        2404525109,
        (
            Fault(5.472, "power loss in a roll with lost segment", 0.916, 2),
            Fault(7.091, "stop when rejoining", 0.0, 1),
            Fault(9.014, "stop with shortened segment", 0.0, 1),
        ),
        features=(AUTHORIZER,),
    ),
    "the metadata logs were compared during an election that a slow link had caused": RecordStorm(
        1150535537,
        (
            *(Fault(0.361, "kill", 0.0, 2), Fault(6.546, "slow", 0.0, 1)),
            *(Fault(0.681, "kill", 0.0, 1), Fault(8.488, "kill", 0.0, 3)),
            Fault(9.509, "slow", 0.247, 2),
        ),
        nodes=3,
        features=(COMPACTED_TRANSACTIONS,),
        clients=("readers of followers",),
    ),
    "a follower discarded the last high watermark because the leader epoch had changed": ShareStorm(
        2150499717,
        (
            *(Fault(0.04, "reset", 0.0, 3), Fault(0.321, "skew", 0.0, 3)),
            *(Fault(8.252, "cut", 0.0, 3), Fault(8.666, "reset", 0.462, 4)),
        ),
    ),
    "the storm replaced the disk of one of two voters before a third was committed": QuorumStorm(
        3996790950,
        (
            *(Fault(0.44, "pause", 3.172, 2), Fault(0.669, "flipped byte", 0.0, 2)),
            *(Fault(0.826, "kill", 1.675, 3), Fault(1.093, "flipped byte", 0.0, 3)),
            Fault(2.39, "new disk", 0.0, 1),
        ),
        nodes=4,
        release="3.9",
    ),
    "the same while a request to remove the third was on its way": QuorumStorm.of(161),
    "injected pauses were counted as the turns of an idle node": StreamsStorm(
        3671261811,
        (Fault(7.563, "stop", 2.651, 4), Fault(2.47, "power", 0.0, 1)),
        features=(RANDOM_TURNS,),
        clients=(),
    ),
    "the ISR shrank and a leader was elected between two looks of the model": RecordStorm(
        601775263,
        (
            *(Fault(4.636, "cut", 7.574, 2), Fault(5.494, "power", 2.487, 1)),
            Fault(5.386, "stop all", 0.289, 1),
        ),
        nodes=3,
        release="3.9",
        features=(COMPACTED_TRANSACTIONS, OPERATOR),
        clients=("readers of followers", "more producers"),
    ),
    "a directory returned before a full controller had assigned its replicas elsewhere": LongStorm(
        107506232, nodes=4, features=(FULL_DISK, AGE, OPERATOR, MISTAKES), clients=()
    ),
    "a check expected a future timestamp in a lost segment to hold back retention": LongStorm(
        3943017576,
        nodes=4,
        features=(AUTHORIZER, FULL_DISK, AGE, MISTAKES, BUSY_STARTS),
        clients=(),
    ),
    "the operator asked for an unclean election while the replica with records was fenced": (
        RecordStorm(
            966784577,
            (
                *(Fault(4.845, "slow", 1.325, 2), Fault(6.17, "pause", 11.019, 2)),
                Fault(7.666, "a disk is replaced", 2.395, 1),
            ),
            nodes=3,
            features=(COMPACTED_TRANSACTIONS, OPERATOR, MISTAKES),
            clients=("compaction", "more producers", "group"),
        )
    ),
    "a follower that had started over was expected to know the epoch of a compacted offset": (
        AimedStorm(
            2290242597,
            (
                *(Fault(0.231, "commit", 3.168), Fault(2.077, "ISR change", 3.168)),
                *(Fault(4.199, "commit", 3.593), Fault(4.874, REMOVED_LOG, 2.901, 2)),
                Fault(6.749, EMPTY_VOLUME, 3.99, 2),
            ),
            release="3.9",
            features=(AUTHORIZER, OPERATOR, MISTAKES, RANDOM_TURNS),
            clients=("transactions", "lone commits"),
        )
    ),
    "a new member got the epoch of one whose group had expired": ConsumerStorm(
        3027746458,
        (
            *(Fault(0.259, "power", 7.602, 4), Fault(0.586, "power", 7.747, 2)),
            Fault(0.581, "slow", 12.647, 2),
        ),
        features=(AGE, RANDOM_TURNS),
    ),
    "the model dated a marker's expiry by the clock of its writer, which was hours ahead": (
        replace(
            RecordStorm.of(33, nodes=3),
            features=(COMPACTED_TRANSACTIONS, AUTHORIZER, AGE, OPERATOR, BUSY_STARTS, RANDOM_TURNS),
        )
    ),
    "nobody restarted a node that was still closing its logs when the faults ended": ShareStorm(
        1418048067,
        (
            *(Fault(6.517, "full disk", 6.897, 4), Fault(4.839, "slow", 0.0, 3)),
            Fault(6.347, "clock jump", 4.16, 3),
        ),
        features=(AGE, RANDOM_TURNS),
    ),
    "a follower that started over at its leader's log start was taken to expire a tombstone": (
        AimedStorm(
            3551173012,
            (
                *(Fault(0.352, "commit", 1.928), Fault(0.584, "ISR change", 0.0)),
                *(Fault(3.041, "marker", 3.484), Fault(4.92, "ISR change", 3.484)),
                Fault(8.85, "a live broker is unregistered", 1.995, 3),
                Fault(9.215, "a live broker is unregistered", 0.0, 3),
                Fault(7.58, "power loss of all nodes", 0.788),
                Fault(8.645, "power loss of all nodes", 0.515),
            ),
            features=(OPERATOR, MISTAKES, DEFAULT_SYNC),
            clients=("transactions", "lone commits"),
        )
    ),
}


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


@pytest.mark.parametrize("seed", slow_after_first([3001, 3002]))
def test_three_node_fault_simulations_violate_no_invariant(seed: int) -> None:
    assert failure(RecordStorm(seed, nodes=3)) is None


def test_a_three_node_fault_simulation_as_3_9_violates_no_invariant():
    storm = RecordStorm(3, nodes=3, clients=("transactions", "group"), release="3.9")
    assert failure(storm) is None


@pytest.mark.parametrize("seed", slow_after_first([1, 2, 3]))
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
    for seed in range(1, 31):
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
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_consumer_group_fault_simulations_violate_no_invariant(seed):
    assert failure(ConsumerStorm(seed)) is None


@pytest.mark.slow
def test_a_consumer_group_fault_simulation_as_3_9_violates_no_invariant():
    assert failure(ConsumerStorm(1, release="3.9")) is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_share_group_fault_simulations_violate_no_invariant(seed):
    assert failure(ShareStorm(seed)) is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 3])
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


@pytest.mark.parametrize("seed", slow_after_first([1, 2, 3]))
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

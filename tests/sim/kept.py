"""Simulations that once failed. `test_storms.py` runs each of them."""

from dataclasses import replace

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
from .faults.mistakes import EMPTY_VOLUME, LEFT_OUT, NEW_DISKS, REMOVED_LOG, UNREGISTERED
from .storms.aimed_storm import AimedStorm
from .storms.consumer_storm import ConsumerStorm
from .storms.long_storm import LongStorm
from .storms.quorum_storm import QuorumStorm
from .storms.record_storm import RecordStorm
from .storms.share_storm import ShareStorm
from .storms.streams_storm import StreamsStorm


def without_overload(seed: int, nodes: int) -> RecordStorm:
    """Return a seed's simulation with the faults that it had before overloads were drawn."""
    storm, added = RecordStorm.of(seed, nodes), set(overloads_of(seed, nodes))
    return replace(storm, faults=tuple(each for each in storm.all_faults if each not in added))


EMPTIED_UNOPENED = replace(
    RecordStorm.of(3884097466, nodes=3),
    release="3.9",
    features=(
        *(COMPACTED_TRANSACTIONS, AUTHORIZER, OPERATOR, MISTAKES, BUSY_STARTS),
        *(DEFAULT_SYNC, RANDOM_TURNS),
    ),
)
# Runs that once failed, named for the bug in the product or in the simulated clients.
KEPT = {
    "a follower that was truncated into a gap of compaction led from a lower end after a restart": (
        LongStorm(
            3509958401,
            nodes=4,
            features=(
                *(COMPACTED_TRANSACTIONS, AUTHORIZER, FULL_DISK, AGE),
                *(OPERATOR, MISTAKES, BUSY_STARTS),
            ),
            clients=(),
        )
    ),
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
    "a power loss undid a truncation, and brought back the records of an older epoch": LongStorm(
        34, features=(FULL_DISK,)
    ),
    "a start on a disk that was nearly full ended with a traceback": RecordStorm.of(80730),
    "a replica was away for longer than tombstones were kept": without_overload(1201, nodes=3),
    "the same after a power loss": RecordStorm(
        1, (Fault(1.0, "power", 120.0, 3),), 3, features=(DEFAULT_SYNC,), clients=("compaction",)
    ),
    "a deposed coordinator told old offsets": ConsumerStorm(
        9, features=(AGE, MISTAKES, RANDOM_TURNS)
    ),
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
    "batches stored behind an unacknowledged one made it expire": RecordStorm.of(56, nodes=3),
    "the operator did not format the new disk of a partition's only replica": ConsumerStorm(
        2239752761, (Fault(9.861, "a disk is replaced", 2.279, 4),), features=(OPERATOR, MISTAKES)
    ),
    "a replica that had been reported as lost led on a new disk": replace(
        RecordStorm.of(972305738, nodes=3),
        release="3.9",
        features=(COMPACTED_TRANSACTIONS, AUTHORIZER, MISTAKES, RANDOM_TURNS),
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
    "a full log directory took a replica in another one offline": replace(
        EMPTIED_UNOPENED, seed=7, faults=EMPTIED_UNOPENED.all_faults, release="4.4"
    ),
    "retention rolled a segment before its leader epoch was saved": (
        LongStorm(67428899).with_drawn_features()
    ),
    "a member that had never joined left a group that did not exist yet": ConsumerStorm(
        379854984, features=(DEFAULT_SYNC, RANDOM_TURNS)
    ),
    "side files were damaged while a replica had the file of an unfinished copy": (
        LongStorm(4229375229).with_drawn_features()
    ),
    "an emptied replica led while the only one with records was unregistered": RecordStorm(
        2803839108,
        (Fault(5.348, UNREGISTERED, 2.223, 2), Fault(6.32, NEW_DISKS, 3.085, 2)),
        nodes=3,
        release="3.9",
        features=(MISTAKES, BUSY_STARTS, DEFAULT_SYNC, RANDOM_TURNS),
        clients=("topic changes", "transactions"),
    ),
    "the operator overlooked an emptied leader that had never opened its replica": EMPTIED_UNOPENED,
    "a coordinator that was fenced early told an old offset while it caught up": AimedStorm(
        2526381409,
        (
            Fault(0.047, "marker", 2.717),
            Fault(1.274, "ISR change", 2.717),
            Fault(3.587, "commit", 3.981),
        ),
        release="3.9",
        features=(AGE, BUSY_STARTS, RANDOM_TURNS),
    ),
    "a coordinator that had been paused confirmed a deletion of nothing": StreamsStorm(
        608236765,
        (
            *(Fault(3.384, "cut", 0.688, 3), Fault(7.306, "slow disk", 7.044, 2)),
            *(Fault(5.505, "kill", 0.416, 2), Fault(2.655, "stop all", 0.763, 1)),
            *(Fault(1.197, "slow", 7.909, 1), Fault(3.715, "pause", 5.391, 3)),
            *(Fault(5.064, LEFT_OUT, 1.84, 4), Fault(8.963, "power loss of all nodes", 0.996, 1)),
        ),
        nodes=4,
        features=(OPERATOR, MISTAKES, BUSY_STARTS, DEFAULT_SYNC, RANDOM_TURNS),
    ),
}
# Further seeds of those kinds, with all their drawn faults, in which the simulation itself was
# wrong. They take long, so only `.ci/full` runs them.
FALSE_ALARMS = {
    "the model took an offline leader's log for empty": LongStorm(
        121004,
        features=(COMPACTED_TRANSACTIONS, FULL_DISK, RANDOM_TURNS),
    ),
    "an operator deleted a replica that a reassignment had removed": LongStorm(1174951445),
    "replicas were compared while records were still on a slow link": RecordStorm.of(1409, nodes=3),
    "a deposed leader was judged as the latest, whose node was dead": without_overload(
        2076, nodes=3
    ),
    "the same behind a cut": RecordStorm.of(6106, nodes=3),
    "the storm allowed a power loss, and two kills before it came": RecordStorm.of(643, nodes=3),
    "a killed node waited for a thread that the simulator had ended": without_overload(
        5368, nodes=5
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
    "a check expected a future timestamp in a lost segment to hold back retention": LongStorm(
        3943017576,
        nodes=4,
        features=(AUTHORIZER, FULL_DISK, AGE, MISTAKES, BUSY_STARTS),
        clients=(),
    ),
    "the model dated a marker's expiry by the clock of its writer, which was hours ahead": (
        replace(
            RecordStorm.of(33, nodes=3),
            features=(COMPACTED_TRANSACTIONS, AUTHORIZER, AGE, OPERATOR, BUSY_STARTS, RANDOM_TURNS),
        )
    ),
}

"""Faults that make the brokers respond with Apache Kafka's error codes.

Each simulates a broker state, with the error that each API and version gets in that state. The
comments name the classes of Apache Kafka that return those errors.
"""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.conditions import Condition, Scope, since
from kbroker.drills.faults.events import Fetched
from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    MAY_STOP,
    OUTAGE_S,
    CallFault,
    Does,
    Exemption,
    HeldRequest,
    Need,
    Nodes,
    Start,
    Target,
    Timing,
    proof,
)
from kbroker.drills.faults.moments import LOOKUPS, SITE_OF_API, Phase, Site, apis_at
from kbroker.drills.faults.profile import Trait
from kbroker.drills.faults.sizes import lasting
from kbroker.harness.control.acknowledgements import SHARE_APIS
from kbroker.harness.control.rules import Effect

from .calls import fault_at_call
from .changes import IN_CLASSIC_GROUP, IN_GROUP, has_trait
from .inputs import unusual_input

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.drills.faults.conditions import Error
    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.moments import CallMoment
    from kbroker.harness.control.chaos.facts import Facts

_MOVED: Final = "NOT_LEADER_OR_FOLLOWER"
_UNKNOWN: Final = "UNKNOWN_TOPIC_OR_PARTITION"
_LOADING: Final = "COORDINATOR_LOAD_IN_PROGRESS"
_UNAVAILABLE: Final = "COORDINATOR_NOT_AVAILABLE"
_READS: Final = ("Fetch", "ListOffsets", "OffsetForLeaderEpoch")
_OF_LEADERS: Final = ("Produce", *_READS, *SHARE_APIS, "DeleteRecords", "DescribeProducers")
_OF_TRANSACTIONS: Final = ("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn")
_HEARTBEATS: Final = ("ConsumerGroupHeartbeat", "StreamsGroupHeartbeat", "ShareGroupHeartbeat")
_OF_COORDINATORS: Final = (
    *("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", *_HEARTBEATS),
    *("OffsetFetch", "OffsetCommit", "TxnOffsetCommit", *_OF_TRANSACTIONS),
    *apis_at(Site.DESCRIBE_GROUPS),
)
_AT_LEADERS: Final = (Site.FETCH, Site.WRITE, Site.LIST_OFFSETS, Site.DELETE_RECORDS)
_AT_TRANSACTIONS: Final = (Site.INIT, Site.ENLIST, Site.END)
_AT_COORDINATORS: Final = (
    *(Site.JOIN, Site.SYNC, Site.OFFSETS, Site.HEARTBEAT, Site.COMMIT, Site.LEAVE),
    *(*_AT_TRANSACTIONS, Site.DESCRIBE_GROUPS),
)
# A client may give up on an error that it could have retried, and then its service exits.
_OF_RETRIES: Final = Exemption.DUPLICATES | Exemption.RESTARTS | Exemption.COMMITS_GOING_BACK


def is_planned(moment: CallMoment) -> bool:
    """Return True if the drill should by default inject an error response at this call.

    Calls before a new group's first commit are skipped, except those that a service may make only
    while it has no offsets or no topics.
    """
    return moment.phase is not Phase.FIRST or moment.is_in_fresh_start


def _is_alone_or_with_a_process(scenario: ScenarioView) -> bool:
    """Return False if the scenario changes the cluster, which could contradict injected errors.

    Faults that restart the service or add an instance are allowed.
    """
    return scenario.of(Target.SYSTEM) is None or scenario.does(Does.RESTART | Does.START_SECOND)


def refusing(
    errors: Mapping[str, Error],
    scope: Scope = Scope.ALL,
    until: str | None = None,
    pauses_sessions: bool = False,
    timing: Timing = Timing.OUTAGE,
) -> CallFault:
    """Make the brokers respond with errors for the fault's time, or as `Condition.until` says."""
    condition = Condition(errors, scope, until, pauses_sessions)
    return CallFault(effect=condition.effect_on, condition=condition, timing=timing)


refusing_once: Final = partial(refusing, timing=Timing.ONCE)
_refusal: Final = partial(
    fault_at_call,
    goes_with=_is_alone_or_with_a_process,
    exemptions=_OF_RETRIES,
    planned=is_planned,
    is_absorbed=True,
)
_lasting: Final = partial(_refusal, sizes=(lasting(OUTAGE_S),))


def _of_coordinators(error: str) -> dict[str, Error]:
    def unless_idempotent(request: Facts) -> str | None:
        return error if request.transactional_id else None  # any broker serves such a producer

    return {**dict.fromkeys(_OF_COORDINATORS, error), "InitProducerId": unless_idempotent}


# ReplicaManager.getPartitionOrError and Partition.localLogWithEpochOrThrow.
OLD_LEADER: Final = _refusal(
    name="old-leader",
    clause="goes to a former leader, which refuses the client until it asks for metadata",
    past="went to a former leader, which refused the client until it asked for metadata",
    call_fault=refusing(dict.fromkeys(_OF_LEADERS, _MOVED), Scope.PARTITION, until="Metadata"),
    manual="One partition refuses a client until that asks for the metadata of its topic.",
    in_production="a partition gets another leader, as at each restart of a broker",
    at=_AT_LEADERS,
    promise=2,
)
# KRaftMetadataCache.getPartitionMetadata lists the partition with the leader -1.
NO_LEADER: Final = _lasting(
    name="no-leader",
    clause="concerns a partition that has no leader for a while",
    past="concerned a partition that had no leader for a while",
    call_fault=refusing(
        {**dict.fromkeys(_OF_LEADERS, _MOVED), "Metadata": "LEADER_NOT_AVAILABLE"},
        Scope.PARTITION,
    ),
    manual=f"For {OUTAGE_S:g} s, one partition refuses all requests, and has no leader in the "
    "metadata.",
    in_production="all in-sync replicas of a partition are down, or a leader is being elected",
    at=(*_AT_LEADERS, Site.METADATA),
    promise=4,
)


def _of_lagging_leader(request: Facts) -> str:
    return "UNKNOWN_LEADER_EPOCH" if request.has_leader_epoch else _MOVED


# Partition.checkCurrentLeaderEpoch. A consumer validates its committed offsets right after it has
# fetched them, so that is the moment for OffsetForLeaderEpoch.
LAGGING_LEADER: Final = _lasting(
    name="lagging-leader",
    clause="comes while a new leader does not know of its election for a while",
    past="came while a new leader did not know of its election for a while",
    call_fault=refusing(
        {**dict.fromkeys(_OF_LEADERS, _MOVED), **dict.fromkeys(_READS, _of_lagging_leader)},
        Scope.PARTITION,
    ),
    manual=f"For {OUTAGE_S:g} s, the leader of one partition does not know the client's leader "
    "epoch.",
    in_production="a client learns of an election before the new leader does",
    at=(Site.FETCH, Site.LIST_OFFSETS, Site.OFFSETS),
    needs=(has_trait(Trait.LEADER_EPOCHS, "its requests have no leader epochs"),),
)


def _of_unsettled_end(request: Facts) -> str | None:
    error = "OFFSET_NOT_AVAILABLE" if request.version >= 5 else "LEADER_NOT_AVAILABLE"
    return error if request.asks_latest else None


# Partition.fetchOffsetForTimestamp, which always knows the earliest offset.
NO_END_OFFSET: Final = _lasting(
    name="no-end-offset",
    clause="finds the end of a partition unknown for a while",
    past="found the end of a partition unknown for a while",
    call_fault=refusing({"ListOffsets": _of_unsettled_end}, Scope.PARTITION),
    manual=f"For {OUTAGE_S:g} s, one partition cannot tell its latest offset.",
    in_production="the high watermark of a new leader has yet to catch up",
    at=(Site.LIST_OFFSETS,),
    needs=(Need("the service never asks for a latest offset", lambda _, p: p.may_skip),),
)
# ReplicaManager.getPartitionOrError. ProduceResponse and KafkaApis.handleFetchRequest convert the
# error for versions that are older than it.
FAILED_DISK: Final = _lasting(
    name="failed-disk",
    clause="concerns a partition whose disk fails for a while",
    past="concerned a partition whose disk failed for a while",
    call_fault=refusing(
        {
            **dict.fromkeys(_OF_LEADERS, "KAFKA_STORAGE_ERROR"),
            "Produce": since(4, "KAFKA_STORAGE_ERROR", _MOVED),
            "Fetch": since(6, "KAFKA_STORAGE_ERROR", _MOVED),
        },
        Scope.PARTITION,
    ),
    manual=f"For {OUTAGE_S:g} s, one partition responds with `KAFKA_STORAGE_ERROR`.",
    in_production="a broker's disk fails, until another replica takes over",
    at=_AT_LEADERS,
)

# KafkaApis checks each of these against the metadata of the broker that serves it, while the client
# has its own from another. The versions are those that name topics by their ids.
_BY_ID: Final = {"Produce": 13, "Fetch": 13, "OffsetCommit": 10, "TxnOffsetCommit": 6}
_OF_UNKNOWN: Final = dict.fromkeys((*_OF_LEADERS, *_BY_ID, "AddPartitionsToTxn"), _UNKNOWN)
_AT_PARTITIONS: Final = (*_AT_LEADERS, Site.COMMIT, Site.ENLIST)
UNKNOWN_TOPIC: Final = _lasting(
    name="unknown-topic",
    clause="goes to a broker that does not know its topic for a while",
    past="went to a broker that did not know its topic for a while",
    call_fault=refusing(
        {
            **_OF_UNKNOWN,
            **dict.fromkeys(apis_at(Site.DESCRIBE_TOPICS), _UNKNOWN),
            **{api: since(n, "UNKNOWN_TOPIC_ID", _UNKNOWN) for api, n in _BY_ID.items()},
            **dict.fromkeys(SHARE_APIS, "UNKNOWN_TOPIC_ID"),
        },
        Scope.TOPIC,
    ),
    manual=f"For {OUTAGE_S:g} s, leaders and coordinators do not know a topic that the "
    "metadata lists.",
    in_production="a topic is new, and one broker learns of it later than another",
    at=(*_AT_PARTITIONS, Site.DESCRIBE_TOPICS),
)
UNKNOWN_PARTITION: Final = _lasting(
    name="unknown-partition",
    clause="goes to a broker that does not know one of its partitions for a while",
    past="went to a broker that did not know one of its partitions for a while",
    call_fault=refusing(_OF_UNKNOWN, Scope.PARTITION),
    manual=f"For {OUTAGE_S:g} s, leaders and coordinators do not know one partition. The "
    "others of a request succeed.",
    in_production="a partition is new, and one broker learns of it later than another",
    at=_AT_PARTITIONS,
    promise=2,
)

# CoordinatorRuntime.withActiveContextOrThrow and TransactionStateManager.getTransactionState.
OLD_COORDINATOR: Final = _refusal(
    name="old-coordinator",
    clause="goes to a former coordinator, which refuses the client until it looks for the new one",
    past="went to a former coordinator, which refused the client until it looked for the new one",
    call_fault=refusing(
        _of_coordinators("NOT_COORDINATOR"), Scope.COORDINATOR, until="FindCoordinator"
    ),
    manual="The coordinator of the call refuses a client until that looks it up again.",
    in_production="a coordinator moves, as at each restart of its broker",
    at=_AT_COORDINATORS,
    promise=4,
)
# KafkaApis.getCoordinator without a leader, and GroupCoordinatorService while it is not active.
NO_COORDINATOR: Final = _lasting(
    name="no-coordinator",
    clause="comes while there is no coordinator for a while",
    past="came while there was no coordinator for a while",
    call_fault=refusing(
        {**_of_coordinators(_UNAVAILABLE), "FindCoordinator": _UNAVAILABLE},
        pauses_sessions=True,
    ),
    manual=f"For {OUTAGE_S:g} s, groups and transactions have no coordinator, and none can be "
    "found.",
    in_production="the broker of a coordinator stops, until another has taken over",
    at=(*_AT_COORDINATORS, Site.COORDINATOR),
    promise=3,
)
# GroupCoordinatorService accepts each Heartbeat while it loads, and makes a SyncGroup start over.
# RPCProducerIdManager returns this error too, until it has a block of ids.
LOADING_COORDINATOR: Final = _lasting(
    name="loading-coordinator",
    clause="comes while the coordinators load their state for a while",
    past="came while the coordinators loaded their state for a while",
    call_fault=refusing(
        {
            **{api: _LOADING for api in _OF_COORDINATORS if api != "Heartbeat"},
            **dict.fromkeys(("ListGroups", "ListTransactions"), _LOADING),
            "SyncGroup": "REBALANCE_IN_PROGRESS",
            "TxnOffsetCommit": since(2, _LOADING, _UNAVAILABLE),
        },
        pauses_sessions=True,
    ),
    manual=f"For {OUTAGE_S:g} s, the coordinators are loading, and producers get no ids.",
    in_production="a broker has just started, or has become a coordinator",
    at=(*_AT_COORDINATORS, Site.PRODUCER_ID),
    needs=(
        Need(
            "a coordinator that loads accepts the heartbeats of a classic group",
            lambda scenario, p: (
                scenario.moment.callee is not Site.HEARTBEAT
                or not IN_CLASSIC_GROUP.is_met(scenario, p)
            ),
        ),
    ),
    promise=3,
)
# OffsetMetadataManager.fetchOffsets, for a partition with a pending transactional offset.
UNSTABLE_OFFSETS: Final = _lasting(
    name="unstable-offsets",
    clause="finds an offset pending in a transaction for a while",
    past="found an offset pending in a transaction for a while",
    call_fault=refusing(
        {"OffsetFetch": lambda e: "UNSTABLE_OFFSET_COMMIT" if e.requires_stable else None},
        Scope.PARTITION,
    ),
    manual=f"For {OUTAGE_S:g} s, the offset of one partition is pending in a transaction.",
    in_production="the former owner of a partition has left a transaction open",
    at=(Site.OFFSETS,),
    needs=(
        Need("no transaction had offsets", lambda _, p: p.has_transactional_offsets),
        has_trait(Trait.STABLE_OFFSETS, "the service does not wait for pending offsets"),
    ),
    promise=2,
)


def _of_busy_transaction(request: Facts) -> str | None:
    return "CONCURRENT_TRANSACTIONS" if request.transactional_id else None


# TransactionCoordinator, while a change of the transaction's state is being written.
BUSY_TRANSACTION: Final = _lasting(
    name="busy-transaction",
    clause="must wait for the transaction's last change for a while",
    past="had to wait for the transaction's last change for a while",
    call_fault=refusing(dict.fromkeys(_OF_TRANSACTIONS, _of_busy_transaction)),
    manual=f"For {OUTAGE_S:g} s, transactions get `CONCURRENT_TRANSACTIONS`.",
    in_production="the markers or the state of a transaction are slow to replicate",
    at=_AT_TRANSACTIONS,
)


def _of_full_group(request: Facts) -> str | None:
    return "GROUP_MAX_SIZE_REACHED" if request.is_new_member else None


# GroupMetadataManager, for a new member of each type of group.
FULL_GROUP: Final = _lasting(
    name="full-group",
    clause="comes while the group is full for a while",
    past="came while the group was full for a while",
    call_fault=refusing(dict.fromkeys(("JoinGroup", *_HEARTBEATS), _of_full_group)),
    manual=f"For {OUTAGE_S:g} s, the group takes no new member.",
    in_production="`group.max.size` leaves no room for the instances of a deployment",
    at=(Site.COORDINATOR,),
    needs=(IN_GROUP,),
    exemptions=MAY_STOP,
    promise=0.5,
    phases=(Phase.START,),
    is_absorbed=False,
)


def _of_exception(request: Facts) -> str | None:
    # Most versions of these have an error only for each topic.
    is_empty = request.api in ("Metadata", "Fetch") and not request.places
    return None if is_empty else "UNKNOWN_SERVER_ERROR"


# KafkaApis.handle turns any unexpected exception into this error, whatever the API is.
_EXCEPTION: Final = refusing_once(dict.fromkeys(SITE_OF_API, _of_exception))
SERVER_ERROR: Final = _refusal(
    name="server-error",
    clause="gets an error that no client expects",
    past="got an error that no client expects",
    manual="The call has no effect, and gets `UNKNOWN_SERVER_ERROR`.",
    in_production="a broker or one of its plugins meets an unexpected exception",
    at={*_AT_LEADERS, *_AT_COORDINATORS, *LOOKUPS},
    exemptions=AFTER_FATAL,
    promise=4,
    does=Does.FAIL_WRITES_FOR_GOOD,
    # The Java client's Metadata asks again only after metadata.max.age.ms, which is five minutes.
    call_fault=replace(_EXCEPTION, exemptions_at={Site.METADATA: Exemption.STALLS}),
    is_absorbed=False,
)
# UnifiedLog.analyzeAndValidateRecords checks each checksum, and FileLogInputStream each size.
CORRUPT: Final = _refusal(
    name="corrupt",
    clause="finds the records of one partition corrupt",
    past="found the records of one partition corrupt",
    call_fault=refusing_once(
        dict.fromkeys(("Produce", "Fetch", "ShareFetch"), "CORRUPT_MESSAGE"), Scope.PARTITION
    ),
    manual="One partition of the call gets `CORRUPT_MESSAGE`.",
    in_production="a network or a disk damages some bytes",
    at=(Site.FETCH, Site.WRITE),
    exemptions=AFTER_FATAL,
    promise=2,
    is_absorbed=False,
)

# ReplicaManager.findPreferredReadReplica asks a plugin, which may choose any in-sync replica.
READ_REPLICA: Final = fault_at_call(
    name="read-replica",
    clause="is sent on to a follower",
    past="was sent on to a follower",
    manual="The leader tells the client to fetch from a follower.",
    in_production="the brokers have a `replica.selector.class`, as for reads within a rack",
    at=(Site.FETCH,),
    needs=(has_trait(Trait.READ_REPLICAS, "its fetches are too old to be sent to a follower"),),
    nodes=Nodes.CLUSTER_NEEDED,
    start=Start.OWN,  # brokers have a selector from their start, and clients keep to its choice
    held=HeldRequest(fits=lambda request: request.may_read_follower and request.has_other_nodes),
    call_fault=CallFault(effect=lambda _: Effect(redirect=True)),
    exemptions=Exemption.NOTHING,
    planned=is_planned,
    is_absorbed=True,
)

_SESSIONS: Final = (has_trait(Trait.FETCH_SESSIONS, "the service uses no fetch sessions"),)
# FetchSessionCacheShard.tryEvict. The agent removes the session that it says is not found.
EVICTED_SESSION: Final = _refusal(
    name="evicted-session",
    clause="finds its session evicted",
    past="found its session evicted",
    call_fault=refusing_once(
        {"Fetch": lambda e: "FETCH_SESSION_ID_NOT_FOUND" if e.has_session else None}
    ),
    manual="The broker evicts the session of the fetch.",
    in_production="a broker has more readers than slots for their fetch sessions",
    at=(Site.FETCH,),
    needs=_SESSIONS,
    promise=0.5,
)
# FetchSessionCacheShard.maybeCreateSession then returns the session id 0.
NO_SESSIONS: Final = unusual_input(
    name="no-sessions",
    clause="the brokers have no room for fetch sessions",
    past="the brokers had no room for fetch sessions",
    manual="The brokers create no fetch sessions, so each fetch must name all its partitions.",
    in_production="a broker has more readers than slots for their fetch sessions",
    needs=_SESSIONS,
    broker_settings={"max.incremental.fetch.session.cache.slots": "0"},
    evidence=(proof("nothing was fetched", Fetched),),
    exemptions=Exemption.NOTHING,
    promise=0.3,
    is_absorbed=True,
)

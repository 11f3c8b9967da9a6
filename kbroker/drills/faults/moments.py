"""Defines the points in a service's work at which a fault can begin, and parses their names."""

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.control.acknowledgements import SHARE_APIS

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.harness.control.chaos.facts import Facts


class Site(StrEnum):
    """A kind of request to Kafka at which a fault can begin, or a timed point in the work."""

    FETCH = "fetch"
    WRITE = "write"
    COMMIT = "commit"
    END = "end"  # the commit of a transaction
    ENLIST = "enlist"  # adds a partition or a group to a transaction
    INIT = "init"
    JOIN = "join"
    OFFSETS = "offsets"
    HEARTBEAT = "heartbeat"
    # The names of links have no hyphens, so these take none away.
    SYNC = "sync-group"
    LEAVE = "leave-group"
    COORDINATOR = "find-coordinator"
    METADATA = "get-metadata"
    LIST_OFFSETS = "list-offsets"
    PRODUCER_ID = "producer-id"  # of an idempotent producer without transactions
    CREATE = "create-topics"  # or partitions
    ALTER_CONFIGS = "alter-configs"
    DELETE_RECORDS = "delete-records"
    DESCRIBE_TOPICS = "describe-topics"
    DESCRIBE_GROUPS = "describe-groups"  # or transactions
    DESCRIBE_CLUSTER = "describe-cluster"
    # A commit that falls due during a pause of the process, as after a slow record.
    DUE_COMMIT = "due-commit"
    WORK = "work"  # timed: its number is the percentage of the work that is done
    IDLE = "idle"  # between two portions of the input
    BUSY = "busy"  # while further copies of the seed keep coming


class Link(NamedTuple):
    """A database, cache or HTTP server that the service calls through the drill's proxy."""

    name: str

    def __str__(self) -> str:
        return self.name


type Callee = Site | Link


class Party(StrEnum):
    """The kind of thing that a scenario targets by the name after `@`, as in `commit@billing`."""

    GROUP = "group"
    PRODUCER = "transactional producer"
    TOPIC = "topic"


class Phase(StrEnum):
    WORKING = ""
    FIRST = "first"  # the first work of a new group, which has no committed offsets
    START = "start"
    STOP = "stop"  # after SIGTERM


ANY_LINK: Final = Link("")  # stands for all links in a definition
OF_ADMINS: Final = (
    *(Site.CREATE, Site.ALTER_CONFIGS, Site.DELETE_RECORDS),
    *(Site.DESCRIBE_TOPICS, Site.DESCRIBE_GROUPS, Site.DESCRIBE_CLUSTER),
)
# These calls are no part of the work, so only their own errors are tried there.
LOOKUPS: Final = frozenset(
    (Site.COORDINATOR, Site.METADATA, Site.LIST_OFFSETS, Site.PRODUCER_ID, Site.LEAVE, *OF_ADMINS)
)
ANYWHERE: Final[frozenset[Callee]] = frozenset((*Site, ANY_LINK)) - LOOKUPS
# A service at work makes these calls only when it must join its group again.
OF_A_REJOIN: Final = (Site.JOIN, Site.SYNC, Site.OFFSETS)
ANY_PHASE: Final = frozenset(Phase)
RESERVED_NAMES: Final = frozenset(map(str, (*Site, *Phase)))
SITE_OF_API: Final = {
    "Fetch": Site.FETCH,
    "Produce": Site.WRITE,
    **dict.fromkeys(("OffsetCommit", "TxnOffsetCommit"), Site.COMMIT),
    "EndTxn": Site.END,
    **dict.fromkeys(("AddPartitionsToTxn", "AddOffsetsToTxn"), Site.ENLIST),
    "InitProducerId": Site.INIT,
    "JoinGroup": Site.JOIN,
    "SyncGroup": Site.SYNC,
    "LeaveGroup": Site.LEAVE,
    "FindCoordinator": Site.COORDINATOR,
    "Metadata": Site.METADATA,
    "ListOffsets": Site.LIST_OFFSETS,
    "OffsetFetch": Site.OFFSETS,
    **dict.fromkeys(("Heartbeat", "ConsumerGroupHeartbeat"), Site.HEARTBEAT),
    **dict.fromkeys(("StreamsGroupHeartbeat", "ShareGroupHeartbeat"), Site.HEARTBEAT),
    "ShareFetch": Site.FETCH,
    "ShareAcknowledge": Site.COMMIT,
    **dict.fromkeys(("CreateTopics", "CreatePartitions"), Site.CREATE),
    **dict.fromkeys(("AlterConfigs", "IncrementalAlterConfigs"), Site.ALTER_CONFIGS),
    "DeleteRecords": Site.DELETE_RECORDS,
    **dict.fromkeys(
        ("DescribeConfigs", "DescribeTopicPartitions", "DescribeProducers"), Site.DESCRIBE_TOPICS
    ),
    **dict.fromkeys(
        ("DescribeGroups", "ConsumerGroupDescribe", "DescribeTransactions"), Site.DESCRIBE_GROUPS
    ),
    **dict.fromkeys(("DescribeCluster", "ListGroups", "ListTransactions"), Site.DESCRIBE_CLUSTER),
}
_NAME: Final = re.compile(
    r"(?:(first|start|stop)\.)?([^.@]+)(?:\.([1-9][0-9]{0,3}))?(?:@([A-Za-z0-9._*-]+))?"
)
_PARTIES: Final[dict[Callee, Party]] = {
    **dict.fromkeys((Site.COMMIT, Site.DUE_COMMIT, Site.HEARTBEAT, Site.LEAVE), Party.GROUP),
    **dict.fromkeys(OF_A_REJOIN, Party.GROUP),
    **dict.fromkeys((Site.END, Site.ENLIST, Site.INIT), Party.PRODUCER),
    **dict.fromkeys((Site.WRITE, Site.FETCH), Party.TOPIC),
}
_CALLS: Final = {
    Site.FETCH: "a fetch",
    Site.WRITE: "a write",
    Site.COMMIT: "a commit",
    Site.END: "the commit of a transaction",
    Site.ENLIST: "a request that adds to a transaction",
    Site.INIT: "a request for a producer's id",
    Site.JOIN: "a request to join the group",
    Site.OFFSETS: "a request for the group's offsets",
    Site.HEARTBEAT: "a heartbeat",
    Site.SYNC: "a request for the group's assignment",
    Site.LEAVE: "a request to leave the group",
    Site.COORDINATOR: "a request for a coordinator",
    Site.METADATA: "a request for metadata",
    Site.LIST_OFFSETS: "a request for the first or last offset",
    Site.PRODUCER_ID: "a request for an idempotent producer's id",
    Site.CREATE: "a request to create topics or partitions",
    Site.ALTER_CONFIGS: "a request to change configs",
    Site.DELETE_RECORDS: "a request to delete records",
    Site.DESCRIBE_TOPICS: "a request to describe topics",
    Site.DESCRIBE_GROUPS: "a request to describe groups or transactions",
    Site.DESCRIBE_CLUSTER: "a request to describe the cluster",
    Site.DUE_COMMIT: "a commit that falls due during a pause",
}
_PHASES: Final = {
    Phase.WORKING: "",
    Phase.FIRST: "Before the group's first commit is stored, ",
    Phase.START: "While the service starts, ",
    Phase.STOP: "While the service stops, ",
}


@dataclass(frozen=True, slots=True)
class CallMoment:
    """When a fault begins: at call `number` to `callee`, counted from the start of `phase`."""

    callee: Callee
    number: int = 1
    phase: Phase = Phase.WORKING
    # If the service has several groups or transactional producers, a pattern for the one whose
    # calls count. See `aims.py`.
    aim: str = ""

    def __str__(self) -> str:
        has_number = self.number > 1 or self.is_on_link
        parts = (self.phase, self.callee, self.number if has_number else "")
        return ".".join(filter(None, map(str, parts))) + (f"@{self.aim}" if self.aim else "")

    @property
    def is_on_link(self) -> bool:
        return isinstance(self.callee, Link)

    @property
    def is_timed(self) -> bool:
        return self.callee in (Site.WORK, Site.IDLE, Site.BUSY)

    @property
    def is_in_restart(self) -> bool:
        return self.phase in (Phase.START, Phase.STOP)

    @property
    def is_in_rejoin(self) -> bool:
        """True if the call is part of a rejoin, so the drill must first evict the service."""
        return self.callee in OF_A_REJOIN and not self.is_in_restart

    @property
    def is_in_fresh_start(self) -> bool:
        """True for a call that a service may make only while it has no offsets or no topics."""
        return self.callee in (Site.LIST_OFFSETS, Site.CREATE) and self.phase is Phase.FIRST

    @property
    def party(self) -> Party | None:
        """What a fault at this call can be limited to: a group, producer or topic, or None."""
        return _PARTIES.get(self.callee)

    def is_among(self, callees: Collection[Callee]) -> bool:
        return (ANY_LINK if self.is_on_link else self.callee) in callees

    @property
    def call_text(self) -> str:
        """The call as a noun, such as "a commit"."""
        if isinstance(self.callee, Link):
            return f"call {self.number} to {self.callee}"
        return f"{self.callee} {self.number}" if self.number > 1 else _CALLS[self.callee]

    @property
    def opening(self) -> str:
        """The opening words of a scenario's description, such as "While the service starts, "."""
        if self.callee is Site.WORK:
            return f"After about {self.number} % of its work, "
        if self.is_in_fresh_start:
            lacking = "its topics" if self.callee is Site.CREATE else "a committed offset"
            return f"While the service starts without {lacking}, "
        if self.is_in_rejoin:
            first = " before its first commit" * (self.phase is Phase.FIRST)
            return f"After the service was evicted from its group{first}, "
        return "While input keeps coming, " if self.callee is Site.BUSY else _PHASES[self.phase]


IDLE: Final = CallMoment(Site.IDLE)


def apis_at(*sites: Site) -> tuple[str, ...]:
    return tuple(api for api, site in SITE_OF_API.items() if site in sites)


def site_of(request: Facts) -> Site | None:
    """Classify a request as a fetch, write, commit and so on, or None if no fault targets it."""
    site = None if request.is_dry_run else SITE_OF_API.get(request.api)
    if site is Site.DESCRIBE_TOPICS and not request.topics:  # such as the configs of a broker
        return Site.DESCRIBE_CLUSTER
    if request.api in SHARE_APIS:
        # Acknowledgements are the commits of a share group, and a fetch may carry them.
        return Site.COMMIT if request.offered else site if site is Site.FETCH else None
    if site is Site.INIT and not request.transactional_id:
        return Site.PRODUCER_ID
    return None if site is Site.END and not request.commits_transaction else site


def parse_moment(name: str, links: Collection[str]) -> CallMoment | None:
    if (found := _NAME.fullmatch(name)) is None:
        return None
    phase, callee, number, aim = found.groups()
    if callee not in links and callee not in list(Site):
        return None
    called = Link(callee) if callee in links else Site(callee)
    return CallMoment(called, int(number or 1), Phase(phase or ""), aim or "")

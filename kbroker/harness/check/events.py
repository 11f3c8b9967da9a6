"""The events that describe client requests to the checker, which gets them in time order."""

from dataclasses import dataclass, fields
from functools import cached_property
from typing import Any, Final, Literal, NamedTuple, Protocol

from .batches import Batch

NO_OFFSET: Final = -1
LOST: Final = "a lost response"  # the `failure` of a write whose client got no response
SERVICE_LISTENER: Final = "KBROKER_SERVICE_"  # how the name of a service's own listener begins

type ClientKey = tuple[str, str]


class Origin(NamedTuple):
    """The time, client and API of the request that caused an event.

    `faults` describes the faults injected into the request, as `kbroker control` commands.
    """

    time_s: float
    client_id: str = ""
    software: str = ""  # the name and version that the client gave, if any
    connection: str = ""
    api_key: int = -1
    version: int = -1
    library: str = ""  # set by the checker, if it recognises one
    framework: str = ""  # set by the checker, if it was told of one
    listener: str = ""  # empty for an event without a request
    faults: tuple[Any, ...] = ()

    @property
    def service(self) -> str:
        """The listener's name if it is dedicated to one service under test, or else ""."""
        return self.listener if self.listener.startswith(SERVICE_LISTENER) else ""

    @property
    def client(self) -> ClientKey:
        """A key that identifies a client across connections, even if services share client ids."""
        return self.service, self.client_id


class Place(NamedTuple):
    """A topic partition. `topic_id` tells a recreated topic from the deleted one."""

    topic: str
    partition: int
    topic_id: bytes = b""

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition}"


@dataclass
class Event:
    by: Origin


@dataclass
class Greeted(Event):
    """A client has sent ApiVersions, as most do first on a connection."""


@dataclass
class Failed(Event):
    """A commit has failed, or a fault rule has failed a request other than a Produce."""

    api: str
    failure: str  # the name of an error, or LOST
    group: str | None = None


@dataclass
class Written(Event):
    """The outcome of a Produce request for one partition.

    The batch may have been stored even if the client got an error or no response.
    """

    place: Place
    content: bytes
    arrived_s: float
    offset: int  # NO_OFFSET unless this request has appended the batch
    failure: str | None = None  # the name of an error, or LOST
    acks: int = -1
    transactional_id: str | None = None
    leader_epoch: int = 0
    partition_count: int = 1
    is_compacted: bool = False
    has_followers: bool = False  # so that a new leader can truncate the batch
    has_hung_up: bool = False  # the response was lost because the client closed the connection
    request_failure: str | None = None  # an error for any partition of the same request
    epoch_s: float = 0.0  # the Unix time at which `time_s` was 0, to compare it with timestamps

    @cached_property
    def batch(self) -> Batch:
        return Batch(self.content)

    @property
    def is_stored(self) -> bool:
        return self.offset != NO_OFFSET


class Subjects(Protocol):
    """A read-only view of the subjects and schema ids in a schema registry."""

    def registered_ms(self, subject: str) -> int | None:
        """Return the Unix time of a subject's oldest version, or None if it has none."""

    def has_given(self, schema_id: int | str) -> bool:
        """Return True if the registry has ever issued this schema id or GUID, in any context.

        Deleted schemas count too.
        """


@dataclass
class Registered(Event):
    """The schema registry's contents, passed to the rules before the writes that they check.

    `subjects` is None if the registry cannot be read.
    """

    subjects: Subjects | None


@dataclass
class Fetching(Event):
    """A consumer has asked for the records from an offset on."""

    place: Place
    offset: int


@dataclass
class Polled(Event):
    """A consumer has sent a Fetch. In a fetch session, it need not name any partition."""

    wait_s: float = 0.0  # how long the broker may hold it


@dataclass
class Served(Event):
    """A consumer was sent records from `offset` on. The readable log ended at `end_offset`."""

    place: Place
    offset: int
    end_offset: int
    is_read_committed: bool = False
    next_offset: int = NO_OFFSET  # after the last batch of the response
    record_count: int = 0
    records_end_offset: int = NO_OFFSET  # like `next_offset`, but before any markers at the end


@dataclass
class OutOfRange(Event):
    """A consumer got OFFSET_OUT_OF_RANGE for this offset."""

    place: Place
    offset: int


@dataclass
class Listed(Event):
    """A client was told an offset by ListOffsets."""

    place: Place
    offset: int
    is_latest: bool
    log_start_offset: int = 0


@dataclass
class Resumed(Event):
    """A client has fetched a group's committed offset (or NO_OFFSET) for a named partition."""

    group: str
    place: Place
    offset: int
    partition_count: int = 1


@dataclass
class Committed(Event):
    """A group's offset was committed, or is pending in a transaction."""

    group: str
    member: str  # empty for a commit from outside the group
    place: Place
    offset: int
    previous: int = NO_OFFSET
    owner: str | None = None  # the client id of the partition's owner, if that is another member
    log_end_offset: int = NO_OFFSET  # known only if the coordinator also leads the partition
    transactional_id: str | None = None


@dataclass
class CommitFailed(Event):
    """A consumer's commit of a partition got an error or no response. It may have been stored."""

    group: str
    member: str  # librdkafka sends none between an eviction and its next join
    place: Place
    offset: int
    failure: str = LOST


@dataclass
class Initialized(Event):
    """A new producer has taken a transactional id, which fences the one that had it."""

    transactional_id: str
    epoch: int


@dataclass
class Fenced(Event):
    """A producer was told that its epoch is not that of its transactional id."""

    transactional_id: str
    epoch: int


@dataclass
class TransactionEnded(Event):
    """A producer has ended its transaction, or sent InitProducerId, which aborts any open one."""

    transactional_id: str
    is_committed: bool


@dataclass
class Joined(Event):
    """A client has asked to join a group, or to stay in it through a rebalance."""

    group: str
    rebalance_timeout_s: float  # which clients set to their max.poll.interval.ms


@dataclass
class Heard(Event):
    """A member's heartbeat was accepted."""

    group: str
    member: str


@dataclass
class Left(Event):
    """A member has left its group."""

    group: str
    reason: str = ""


@dataclass
class Dropped(Event):
    """A client was told that it is no longer a member of its group."""

    group: str
    # The member id and generation, which identify repeated errors for the same eviction.
    membership: str


@dataclass
class Disturbed(Event):
    """The test or the broker has done something that can remove members from their group."""

    group: str | None = None  # None stands for all groups


@dataclass
class Evicted(Event):
    """A fault rule or a test operation has removed members from a group."""

    group: str


@dataclass
class Described(Event):
    """A client was told the partition counts of topics. A topic with an error has 0."""

    counts: dict[str, int]
    is_every_topic: bool = False


# A member's client id, its subscribed topics, and the partitions that it had and has now.
type Share = tuple[str, list[str], list[tuple[str, int]], list[tuple[str, int]]]


@dataclass
class Assigned(Event):
    """The leader of a classic consumer group has assigned the partitions."""

    group: str
    assignor: str
    shares: list[Share]
    counts: dict[str, int]  # of the partitions of the subscribed topics that exist


@dataclass
class ShareMemberChanged(Event):
    """A client has asked to join a share group, or has left it."""

    group: str
    has_left: bool


@dataclass
class SharePolled(Event):
    """A member of a share group has asked for more records."""

    group: str
    member: str


@dataclass
class ShareAcquired(Event):
    """Records were locked for a member of a share group."""

    group: str
    place: Place
    offset: int
    end_offset: int
    delivery_count: int = 1
    is_last: bool = False  # they have reached the group's delivery limit
    is_read_committed: bool = False


type Verb = Literal["accepted", "released", "rejected", "renewed"]


@dataclass
class ShareAcknowledged(Event):
    """A share group member has acknowledged records. If `failure` is set, that had no effect."""

    group: str
    place: Place
    ranges: list[tuple[int, int, Verb]]  # each with its first offset and its end offset
    served_s: float  # a ShareFetch applies them at once, and then waits for records
    failure: str | None = None  # the name of an error, or LOST


@dataclass
class ShareStarts(Event):
    """A share group's start offsets on one broker. All records below them are finished."""

    group: str
    offsets: dict[tuple[str, int], int]


type Packed = tuple[str, tuple[Any, ...], list[Any]]
_KINDS: Final = {kind.__name__: kind for kind in Event.__subclasses__()}
_NAMES: Final = {name: [each.name for each in fields(kind)][1:] for name, kind in _KINDS.items()}


def pack(event: Event) -> Packed:
    """Turn an event into built-in types, which can be sent to another process."""
    kind = type(event).__name__
    values = (getattr(event, name) for name in _NAMES[kind])
    return kind, tuple(event.by), [tuple(v) if type(v) is Place else v for v in values]


def unpack(packed: Packed, faults: tuple[str, ...]) -> Event:
    """Rebuild an event that `pack` has serialized.

    `faults` describes the faults injected into the event's request, and replaces their ids.
    """
    kind, by, values = packed
    named = zip(_NAMES[kind], values, strict=True)
    origin = Origin._make((*by[:-1], faults))
    return _KINDS[kind](origin, *(Place(*v) if name == "place" else v for name, v in named))

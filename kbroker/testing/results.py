"""The values that operations return to a Python test."""

from dataclasses import dataclass, field
from typing import Any, Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """A record in a topic. `timestamp` is in milliseconds since the Unix epoch.

    With `decode=True`, a key or value that has a schema id is also decoded, or else `decode_error`
    tells why not.
    """

    topic: str
    partition: int
    offset: int
    timestamp: int
    timestamp_type: str
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    decoded_key: Any = None
    decoded_value: Any = None
    decode_error: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """A mistake of a client. The evidence is that of the first of its `count` occurrences."""

    rule: str
    level: Literal["error", "warning", "note"]
    message: str  # what harm was done
    cause: str  # what the client did
    fix: str
    client_id: str
    software: str
    topic: str | None
    partition: int | None
    group: str | None
    offsets: list[int]
    provoked_by: list[str]  # the commands of the fault rules that hit its requests
    count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A request of a client, from the journal."""

    time: float  # of its arrival, as time.time() has it
    node: int
    api: str
    version: int
    client_id: str | None
    principal: str
    listener: str = ""  # the name of the one that it came through
    groups: list[str]
    topics: list[str]
    outcome: Literal["pending", "done", "disconnected", "no_response"]
    errors: list[str]  # the names of the error codes in its response
    faults: list[int]  # the ids of the rules that hit it
    body: dict[str, Any]  # its fields, by Kafka's names in snake case


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """A member of a group, with the topics and partitions that it is assigned."""

    member_id: str
    instance_id: str | None
    client_id: str
    partitions: list[tuple[str, int]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """A consumer group. `offsets` are its committed ones, by topic and partition."""

    group_id: str
    state: str
    type: str
    coordinator: int
    members: list[Member]
    offsets: dict[tuple[str, int], int]
    lag: int  # in offsets, over the partitions that have a committed offset


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeStatus:
    """A node's state. It has no address while it is stopped."""

    id: int
    state: Literal["running", "starting", "stopped", "paused", "isolated"]
    address: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """The nodes, the names of the snapshots, and the seconds by which the clock was advanced."""

    nodes: list[NodeStatus]
    snapshots: list[str]
    advanced: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Chaos:
    """The seed, or None without chaos, and the words for `kbroker control` that repeat its hits."""

    seed: int | None
    hits: int
    commands: list[str]
    strict_refusals: dict[str, int] = field(default_factory=dict)  # by API and error


@dataclass(frozen=True, slots=True, kw_only=True)
class Acl:
    """An ACL, with names in lower case, such as "topic", "literal", "read" and "allow"."""

    resource_type: str
    resource_name: str
    pattern_type: str
    principal: str
    host: str
    operation: str
    permission: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Quota:
    """The limits of a user, a client id, a pair of them, or an IP address."""

    user: str | None
    client_id: str | None
    ip: str | None
    limits: dict[str, float]


def status_from(fields: dict[str, Any]) -> Status:
    fields["nodes"] = [NodeStatus(**each) for each in fields["nodes"]]
    return Status(**fields)


def record_from(fields: dict[str, Any]) -> Record:
    fields["headers"] = [tuple(each) for each in fields["headers"]]
    return Record(**fields)


def group_from(fields: dict[str, Any]) -> Group:
    committed = [each for each in fields["partitions"] if each["committed"] is not None]
    return Group(
        group_id=fields["group_id"],
        state=fields["state"],
        type=fields["type"],
        coordinator=fields["coordinator"],
        members=[
            Member(**{key: each[key] for key in Member.__slots__}) for each in fields["members"]
        ],
        offsets={(each["topic"], each["partition"]): each["committed"] for each in committed},
        lag=sum(each["lag"] or 0 for each in committed),
    )

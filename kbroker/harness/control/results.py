"""The shapes of the operations' results as JSON, for the OpenAPI description and the libraries.

A TypedDict is an object, a NamedTuple is an array, and `bytes` is a string or {"base64": "..."}.
Each class's name and docstring appear in the libraries for Java, Go and Node.
"""

from typing import Annotated, Any, Literal, NamedTuple, NotRequired, TypedDict

Long = Annotated[int, "int64"]  # a plain `int` has 32 bits
Seconds = Annotated[float, "seconds"]


class Warnings(TypedDict):
    """Doubts about an operation that has succeeded."""

    warnings: NotRequired[list[str]]


class Header(NamedTuple):
    """A header of a record."""

    name: str
    value: bytes | None


class NewRecord(TypedDict):
    """A record to write. The timestamp is in milliseconds since the Unix epoch.

    With a subject, a version or a Protobuf message, the key or value is JSON for that schema. So it
    is if the topic has a subject, unless it has a schema id already or the record is `raw`.
    If `decimals` is "bytes", its Avro decimals are as in Avro's JSON encoding. With `skip_rules`,
    it is written unchanged although a rule of its schema encrypts or changes it.
    """

    value: bytes | None
    key: NotRequired[bytes | None]
    headers: NotRequired[list[Header] | dict[str, bytes | None] | None]
    partition: NotRequired[int | None]
    timestamp: NotRequired[Long | None]
    key_subject: NotRequired[str | None]
    key_version: NotRequired[int | None]
    key_message: NotRequired[str | None]
    value_subject: NotRequired[str | None]
    value_version: NotRequired[int | None]
    value_message: NotRequired[str | None]
    decimals: NotRequired[str | None]
    skip_rules: NotRequired[bool | None]
    raw: NotRequired[bool | None]


class NewGap(TypedDict):
    """Offsets to leave without records, as compaction does."""

    gap: int
    partition: NotRequired[int | None]


class NewTransaction(TypedDict):
    """Records to write in one transaction, and its outcome.

    With an id, "open" begins or continues a transaction, and a later "commit" or "abort" ends it.
    """

    transaction: Literal["commit", "abort", "open"]
    records: NotRequired[list[NewRecord | bytes | None]]
    partition: NotRequired[int | None]
    id: NotRequired[str | None]


class NewBatch(TypedDict):
    """Records to store as one batch in each of their partitions, and the form of that batch.

    The removed offsets are the batch's own, and the skipped ones lie before it. Times are in
    milliseconds since the Unix epoch. A marker is an empty control batch.
    """

    batch: list[NewRecord | bytes | None]
    partition: NotRequired[int | None]
    compression: NotRequired[str | None]
    skipped: NotRequired[Long | None]
    removed_first: NotRequired[int | None]
    removed_between: NotRequired[int | None]
    removed_last: NotRequired[int | None]
    append_time: NotRequired[Long | None]
    delete_horizon: NotRequired[Long | None]
    timestamps: NotRequired[bool | None]
    padded_bytes: NotRequired[int | None]
    marker: NotRequired[bool | None]
    format: NotRequired[int | None]


class StoredRecord(TypedDict):
    """A record in a topic. The timestamp is in milliseconds since the Unix epoch.

    On request, a key or value with a schema id is also decoded, or there is a decode error.
    """

    topic: str
    partition: int
    offset: Long
    timestamp: Long
    timestamp_type: str
    key: bytes | None
    value: bytes | None
    headers: list[Header]
    decoded_key: NotRequired[Any]
    decoded_value: NotRequired[Any]
    decode_error: NotRequired[str]


class Records(TypedDict):
    """The records of a topic, ordered by partition and offset."""

    records: list[StoredRecord]


class Finding(TypedDict):
    """A mistake of a client. The evidence is that of the first of its `count` occurrences."""

    rule: str
    level: Literal["error", "warning", "note"]
    message: str
    cause: str
    fix: str
    client_id: str
    software: str
    topic: str | None
    partition: int | None
    group: str | None
    offsets: list[Long]
    provoked_by: list[str]
    count: int


class Seen(TypedDict):
    """What the checker has seen of the application since the start, retries included."""

    clients: int
    records_produced: Long
    records_fetched: Long
    commits: Long
    transactions: Long


class Incident(TypedDict):
    """Something that a client or a group was put through. The offsets are of the first time."""

    kind: Literal[
        "redelivered",
        "unacknowledged",
        "refused",
        "commit-failed",
        "evicted",
        "request-failed",
        "short-fetch",
    ]
    client_id: str | None
    group: str | None
    api: str | None
    topic: str | None
    partition: int | None
    first_offset: Long | None
    last_offset: Long | None
    cause: str | None
    count: int


class Findings(TypedDict):
    """The mistakes of clients, errors first, and the same as a report for people."""

    findings: list[Finding]
    unchecked: list[str]
    allowed: int
    report: str
    seen: Seen
    summary: str
    incidents: list[Incident]
    account: str


class Request(TypedDict):
    """A request of a client. The time of its arrival is in seconds since the Unix epoch."""

    time: float
    node: int
    api: str
    version: int
    client_id: str | None
    principal: str
    listener: str
    groups: list[str]
    topics: list[str]
    outcome: Literal["pending", "done", "disconnected", "no_response"]
    errors: list[str]
    faults: list[int]
    body: dict[str, Any]


class Requests(TypedDict):
    """Recent requests, oldest first. A warning says if the journal has dropped older ones."""

    requests: list[Request]
    warnings: NotRequired[list[str]]


class AssignedPartition(NamedTuple):
    """A partition that a member reads."""

    topic: str
    partition: int


class Member(TypedDict):
    """A member of a group. The process id and the tasks are those of a streams group."""

    member_id: str
    instance_id: str | None
    client_id: str
    host: str
    partitions: list[AssignedPartition]
    process_id: NotRequired[str]
    active_tasks: NotRequired[list[str]]
    standby_tasks: NotRequired[list[str]]


class PartitionLag(TypedDict):
    """A group's committed offset in a partition, the end offset, and their difference."""

    topic: str
    partition: int
    committed: Long | None
    end: Long | None
    lag: Long | None


class Group(TypedDict):
    """A group, its members, and its partitions that have a commit or an owner."""

    group_id: str
    state: str
    type: str
    coordinator: int
    assignor: str
    members: list[Member]
    partitions: list[PartitionLag]
    topics: list[str]
    patterns: list[str]
    is_reconciled: bool


class Groups(TypedDict):
    """All groups."""

    groups: list[Group]


class Evicted(TypedDict):
    """The ids of the members that were removed."""

    members: list[str]


class Occupant(TypedDict):
    """The id of the member that has joined."""

    member: str


class ConfigValues(TypedDict):
    """The configuration of a topic or a group."""

    configs: dict[str, str | None]


class FeatureLevels(TypedDict):
    """The levels of the cluster's features, by their names."""

    levels: dict[str, int]


class Acl(TypedDict):
    """An ACL, with names in lower case, such as topic, literal, read and allow."""

    resource_type: str
    resource_name: str
    pattern_type: str
    principal: str
    host: str
    operation: str
    permission: str


class AclList(TypedDict):
    """Sorted ACLs."""

    acls: list[Acl]


class UserList(TypedDict):
    """The names of the SCRAM users."""

    users: list[str]


class Quota(TypedDict):
    """The limits of a user, a client id, a pair of them, or an IP address."""

    user: str | None
    client_id: str | None
    ip: str | None
    limits: dict[str, float]


class QuotaList(TypedDict):
    """All quotas."""

    quotas: list[Quota]


class RuleState(TypedDict):
    """A fault rule, with the number of requests that it has hit so far."""

    id: int
    hits: int
    active: bool
    kind: str
    internal: bool
    api: str | None
    node: int | None
    topic: str | None
    partition: int | None
    group: str | None
    client_id: str | None
    transactional_id: str | None
    error: str | None
    delay: Seconds | None
    no_response: bool
    disconnect: str | None
    after: bool
    hold: bool
    max_bytes: Long | None
    evict: bool
    move: bool
    redirect: bool
    damage: bool
    until: str | None
    skip: Long
    count: Long | None
    probability: float


class RuleList(TypedDict):
    """The active fault rules."""

    rules: list[RuleState]


class ChaosReport(TypedDict):
    """The seed of chaos, if it is on, and the words for `kbroker control` that repeat its hits."""

    seed: Long | None
    hits: Long
    commands: list[str]
    strict_refusals: dict[str, Long]


class NodeStatus(TypedDict):
    """A node's state. It has no address while it is stopped."""

    id: int
    state: Literal["running", "starting", "stopped", "paused", "isolated"]
    address: str | None


class Status(TypedDict):
    """The nodes, the names of the snapshots, and how far the clock was advanced."""

    nodes: list[NodeStatus]
    snapshots: list[str]
    advanced: Seconds


class Leader(TypedDict):
    """The node that leads or coordinates."""

    node: int


class NewAddress(TypedDict):
    """The address at which a node serves clients now."""

    address: str


class Reassigned(TypedDict):
    """The replicas that a partition had before."""

    previous: list[int]


class Count(TypedDict):
    """How many things an operation has changed."""

    count: int


class Advanced(TypedDict):
    """How far the clock is advanced in all."""

    advanced: Seconds


class Snapshot(TypedDict):
    """The name of a new snapshot."""

    snapshot: str

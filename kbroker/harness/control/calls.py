"""The remote calls between the test hub (`Hub`) and the `Agent` that runs beside each broker.

    status = await node.ask(Calls.status)
    hit, is_active = await ask_hub(call_hub, HubCalls.take, rule=3)

`Agent` implements `Calls`, and `NodeServer` implements `HubCalls`. They are declared here so that
neither side imports the other. The agent imports the broker, which commands such as
`kbroker control` do not need.

A call may be sent to another process, as a name and keyword arguments. So parameters are
keyword-only, and arguments and results must be of built-in types, not subclasses (`messages.py`).
"""

from typing import (
    TYPE_CHECKING,
    Any,
    Concatenate,
    NotRequired,
    Protocol,
    TypedDict,
)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.harness.check.events import Packed

    from .journal import Dropped, PackedEntry
    from .link import Call
    from .messages import Fields

    type HubMethod[**P, T] = Callable[Concatenate[HubCalls, P], Awaitable[T]]

    # By the partition that a seed's entries name, or "": their number and their digest.
    type Written = dict[str, tuple[int, str]]
    # The digest of entries that may be written in part, and each partition's end offset before.
    type Writing = tuple[str, list[int]]

    class SeedNote(TypedDict):
        """What a seed has written to a topic."""

        written: Written
        writing: Writing | None

    # By the topic's id in hex. 0.25.0 noted the digest of its lines, or "" until all were written.
    type SeedNotes = dict[str, SeedNote | str]

    class SeedState(TypedDict):
        """What a node knows that matters to a seed."""

        notes: SeedNotes | None  # None if its data is temporary
        meets_others: bool
        reseeded: list[str]

    class AgentStatus(TypedDict):
        """The state of a node. Its addresses and metadata offset are present only while it runs."""

        state: str
        ports: NotRequired[list[int]]  # missing if the agent cannot be reached
        client_ports: NotRequired[list[int]]  # in the order of `listeners`, if it runs
        listening: NotRequired[tuple[str, int]]
        address: NotRequired[tuple[str, int] | None]  # as advertised to other brokers
        metadata_offset: NotRequired[int]

    class Observed(TypedDict):
        """The client activity that one node has recorded for the checker, and what it missed."""

        events: list[Packed]
        has_overflowed: bool
        unobserved: dict[str, list[str]]  # the kinds of event that are missing, by API
        has_failed_look_up: bool
        brokers: list[int]  # the ids in the node's metadata


# The content of each file by its path, and None for a directory, which comes before its files.
type Files = dict[str, bytes | None]
# By group and member.
type Assigned = dict[tuple[str, str], tuple[float, int | None] | None]


class Calls(Protocol):
    """The methods that a test hub (`Hub`) can call on each node.

    Most calls that need a running broker raise ControlError without one.
    """

    async def set_state(self, *, state: Fields) -> None:
        """Apply the fault rules and the test clock, unless a newer `state` has arrived first."""

    async def begin(self) -> None:
        """Start the broker, unless it runs, without waiting for it."""

    async def start(self) -> None:
        """Start the broker, unless it runs, and wait until it serves clients."""

    async def stop(self) -> None:
        """Shut down in a controlled way, as on SIGTERM."""

    async def halt(self) -> None:
        """Close the logs cleanly, without handing partitions to other nodes first."""

    async def kill(self) -> None:
        """End the broker without closing its logs, so that the next start has to recover them."""

    async def status(self) -> AgentStatus:
        """Report whether the broker is stopped, starting or running, and its addresses."""

    async def other_nodes(self) -> list[int]:
        """Return the ids of the other voters and of the other live brokers."""

    async def exchange(self, *, frame: bytes, address: tuple[str, int]) -> bytes:
        """Serve a Kafka request and return the response. Fails if the broker stops meanwhile."""

    async def metrics(self) -> list[bytes]:
        """Return the node's metric samples in packed chunks, or [] if it is down or has none."""

    async def why_not_ready(self) -> str | None:
        """Return the reason why /ready must fail for this node, or None if it is ready."""

    async def formatted(self) -> Files | None:
        """Return the node's data files as they were before the broker first wrote to them.

        Returns None if the data directory was already used by an earlier process.
        """

    async def check_stored_topics(self, *, wanted: dict[str, dict[str, str]]) -> None:
        """Raise ControlError if a stored topic deletes more than it would with these configs."""

    async def read_seed_state(self) -> SeedState:
        """Return what `write_seed_notes` has stored, and the settings that concern a seed."""

    async def is_only_broker(self) -> bool:
        """Return True if the cluster has one controller, and no other broker has registered."""

    async def write_seed_notes(self, *, notes: SeedNotes) -> None:
        """Store which records of a seed the topics have got, durably."""

    async def keep_schema_ids(self, *, last_ids: dict[str, int]) -> dict[str, int]:
        """Store the highest id of each context if the data outlives the node. Return all stored."""

    async def read_files(self, *, bytes_max: int) -> Files:
        """Return the files of a stopped broker, for a snapshot."""

    async def checkpoint(self) -> list[str]:
        """Write the log start offsets to disk. Return the partitions led here, as TOPIC-INDEX."""

    async def write_files(self, *, files: Files) -> None:
        """Replace the files of a stopped broker, and empty its log of recent requests."""

    async def requests(
        self, *, wanted: tuple[Any, ...], failed: bool | None, last: int | None
    ) -> tuple[list[PackedEntry], Dropped]:
        """Return the recent client requests that match `wanted`, a `Filter` as a plain tuple."""

    async def hand_over_requests(self) -> tuple[list[PackedEntry], Dropped]:
        """Return all entries of the node's log of recent client requests, and empty it."""

    async def observed(self, *, until_s: float) -> Observed:
        """Remove and return the client activity recorded up to the monotonic time `until_s`."""

    async def look_up(self, *, spans: list[tuple[tuple[Any, ...], int, int]]) -> list[Any]:
        """Describe the batches in each offset range of a partition log, for the checker.

        A span is ((topic, partition, topic id), start offset, end offset).
        """

    async def coordinator_partition(self, *, key: str, is_group: bool) -> int:
        """Return the partition of the internal topic that holds a group or a transactional id."""

    async def leadership(self, *, away: list[int], running: list[int]) -> tuple[str | None, int]:
        """Return why leaders are still changing (or None), and the sum of the coordinator epochs.

        The sum grows when a coordinator moves. `away` and `running` list the ids of the unavailable
        and the available nodes.
        """

    async def readers(self, *, topics: list[str]) -> list[tuple[Any, ...]]:
        """Return each connected client's latest fetch of each partition, as `Reading` tuples."""

    async def assigned(self) -> Assigned:
        """Return when each group member took over its assignment."""

    async def pending_members(self, *, group: str) -> list[str]:
        """Return the member ids that a classic group has issued but no client has joined with."""

    async def matched_topics(self, *, group: str) -> list[str] | None:
        """Return the topics that match a group's regex subscriptions, or None if unknown."""

    async def share_partitions(self, *, group: str) -> list[tuple[str, int]]:
        """Return the partitions led by this node for which a share group has a start offset."""

    async def expire_sessions(self, *, by_ms: int) -> None:
        """Shorten the record locks of share groups, and the sessions of members that are gone."""

    async def expire_state(self) -> None:
        """Abort overdue transactions, and expire transactional ids, offsets and groups."""

    async def expire_producers(self, *, topic: str) -> int:
        """Drop a topic's producer state. Return how many producers the leader replicas dropped."""

    async def expire_rebalance(self, *, group: str) -> int:
        """Expire the pending timeouts of a group's rebalance now, and return their number."""

    async def expire_locks(self, *, group: str) -> int:
        """Expire a share group's record locks now, and return the number of offsets affected."""

    async def extend_sessions(self, *, by_ms: int) -> int:
        """Extend the session of every group member, and return the number of sessions."""

    async def close_idle_connections(self) -> int:
        """Close connections with no pending request and no group member. Return their number."""

    async def evict_fetch_sessions(self) -> int:
        """Evict the fetch sessions of consumers, and count them."""

    async def overdraw_mutations(self, *, client_id: str, partitions: int) -> None:
        """Exceed a client id's partition mutation quota by `partitions`. Assumes a rate of 1."""

    async def change_ports(self, *, ports: list[int] | None) -> list[int]:
        """Move the client listeners of a stopped broker to these ports, or to free ones.

        Returns their former ports.
        """

    async def check_release(self, *, release: str) -> None:
        """Raise InvalidArgument unless this Kafka release accepts the node's settings and data."""

    async def end_offsets(self) -> dict[tuple[bytes, int], int]:
        """Return the end offset of each log that was ever written to, by topic id and partition."""

    async def age_logs(self) -> None:
        """Roll, delete and compact the segments that are due, and expire producers."""

    async def append_batches(
        self, *, topic: str, partition: int, batches: list[tuple[int, bytes, int]]
    ) -> int:
        """Append batches to a partition, and return its end offset.

        Each item is (offsets to skip before the batch, encoded batch, message format version).
        """

    async def compact(self, *, topic: str) -> None:
        """Compact this node's replicas of a topic up to their ends."""


class HubCalls(Protocol):
    """The methods that a node can call on its test hub."""

    async def join(
        self, *, node: int, modes: tuple[Any, ...], storage: tuple[list[str], str, dict[str, str]]
    ) -> Fields:
        """Register a node, and return the state for `Calls.set_state`."""

    async def take(self, *, rule: int, is_lookup: bool = False) -> tuple[int, bool]:
        """Count a match of a fault rule. Return its hits if it fires, and whether it is active."""

    async def hold(self, *, rule: int, hit: int) -> None:
        """Wait until a held request is released."""

    async def carry_out(self, *, operation: str, arguments: Fields) -> None:
        """Run a test operation as the effect of a fault rule."""

    async def provoke(self, *, facts: tuple[Any, ...]) -> Fields | None:
        """Return the fault rule that a drill, or else chaos mode, picks for a request, or None."""

    async def refused(self, *, kind: str) -> None:
        """Count a refusal by strict mode."""

    async def failed(self, *, origin: str, text: str) -> None:
        """Report a contained exception."""

    async def event(self, *, event: tuple[Any, ...]) -> None:
        """Add an `Event`, as a plain tuple, to the report of a failed test."""

    async def auto_created(self, *, topic_id: bytes) -> None:
        """Mark a topic as created automatically, for the report of a failed test."""


async def ask_hub[**P, T](
    call_hub: Call, method: HubMethod[P, T], /, *unused: P.args, **arguments: P.kwargs
) -> T:
    """Call a method of `HubCalls`, locally or remotely. Raises ControlError."""
    assert not unused, "the parameters of HubCalls are keyword-only"
    result: T = await call_hub(method.__name__, arguments)
    return result

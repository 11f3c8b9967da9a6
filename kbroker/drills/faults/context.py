"""Defines the interfaces through which a fault acts on a service, its brokers and its input.

`kbroker/drills/run/` implements these protocols, and records each effect in the event log. Any
method may raise Unreached, and the methods of `Brokers` also ClientError or ControlError.
"""

from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
    from contextlib import AbstractAsyncContextManager, AbstractContextManager
    from signal import Signals

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.messages import Fields

    from .events import Partition
    from .moments import CallMoment, Site
    from .profile import Profile
    from .sizes import Size


class Unreached(Exception):
    """A scenario's fault could not be injected. The message is a clause that says why."""


class Run(NamedTuple):
    """One or more consecutive input records of a topic that the drill has not yet produced."""

    topic: str
    records: list[GivenRecord]
    ends: Mapping[int, int]  # by each of their partitions, the offset after its last record so far
    is_next: bool  # no other input of the topic comes before them
    # These return the topic's records of a new copy: one that must have no results, or may.
    aborted: Callable[[], list[GivenRecord]]
    unjudged: Callable[[], list[GivenRecord]]

    @property
    def partitions(self) -> list[int]:
        return sorted(self.ends)


class Extra(NamedTuple):
    """A record, batch or transaction that a fault adds to the user's input records."""

    entry: Entry
    is_late: bool = False  # it comes only when the fault is over


class TextView(Protocol):
    """The properties of a string in an input record by which a fault selects strings to alter."""

    @property
    def part(self) -> str: ...

    @property
    def has_id(self) -> bool: ...

    @property
    def is_words(self) -> bool: ...


class Hold(Protocol):
    async def wait(self, limit_s: float) -> None:
        """Wait until a request has been intercepted and held back, for at most `limit_s`."""


class Processes(Protocol):
    """Controls the service's instances. Once a fault is over, only the first is left running."""

    async def stop(self, which: Signals) -> None:
        """Send the first instance a signal to end it. After SIGKILL, wait until it has ended."""

    async def send(self, which: Signals) -> None:
        """Send the first instance a signal that is not meant to end it."""

    async def shut_down(self) -> None:
        """Send the first instance SIGTERM, wait for it to exit, and clean up after it."""

    async def start(self) -> None:
        """Start the first instance again after `shut_down`, and wait until it consumes input."""

    async def restart_to_find(self, where: Partition) -> None:
        """Restart each service that has not discovered the new partition `where`.

        This includes services that the scenario does not target.
        """

    async def add_second(self) -> None:
        """Start a second instance beside the first, and wait until it has joined."""

    async def wait_heartbeat(self) -> None:
        """Wait for the heartbeat from which the first instance would learn of a rebalance."""

    async def keep_both_busy(self) -> None:
        """Produce the remaining input, so that the second instance is busy when it is stopped."""

    async def replace_first(self) -> None:
        """Start a second instance to process the input while the first is paused by SIGSTOP."""

    async def wait_first_back(self) -> None:
        """Wait until the first instance has rejoined its group or exited, after `replace_first`."""


class Brokers(Protocol):
    @property
    def nodes(self) -> Sequence[int]:
        """The ids of the nodes, with the coordinators of the service's groups last."""

    @property
    def groups(self) -> Sequence[str]:
        """The groups that have members."""

    @property
    def share_groups(self) -> Sequence[str]: ...

    @property
    def outputs(self) -> Sequence[str]:
        """The topics that have the service's results, and that it does not read."""

    @property
    def release(self) -> str:
        """The Kafka release that the nodes emulated when they were started."""

    async def perform(self, operation: str, **arguments: object) -> Fields:
        """Run a harness operation by name, such as "kill" or "faults.add". Return its result."""

    def note_change(self) -> None:
        """Note that the cluster has changed, so that `wait_met` looks only at later requests."""

    async def start_all(self) -> None:
        """Start all nodes at once, since none is ready before a majority runs."""

    async def evict(self, groups: Sequence[str], remark: Callable[[str], None]) -> bool:
        """Evict all members of `groups`. Return False if no group had any.

        Calls `remark` with a line for the report about each group whose members were evicted.
        """

    async def fence(self, transactional_id: str) -> None:
        """Fence a producer, as a new one with the same id would. Log the operation "fence"."""

    async def advance_commits(
        self, groups: Sequence[str], partitions: Sequence[Partition], offsets: int
    ) -> None:
        """Move a stopped service's committed offsets forward, and log the operation "advance"."""

    async def wait_for_leaders(self) -> bool:
        """Wait until each partition has a leader. Return False at once if none can be elected."""

    async def check_dispensable(self, node: int) -> None:
        """Raise Unreached unless other nodes can replace `node` and the service can find them."""

    async def wait_consumed(self) -> None:
        """Wait until the service is done with its input so far and the drill has its output."""

    async def wait_met(
        self,
        *apis: str,
        errors: Collection[str] = (),
        has_failed: bool = False,
        node: int | None = None,
        where: Partition | None = None,
        limit_s: float | None = None,
    ) -> bool:
        """Wait for a request to one of `apis` as a sign that the service has noticed a fault.

        Logs `ChangeMet`, or returns False if none comes. Requests count from the last change to the
        cluster, or from the test round's start if `errors`, `has_failed` or `where` is given. A
        consumer group API also matches its share group counterpart. `where` is a new partition,
        which every group and service that reads its topic must also have discovered.
        """

    async def wait_hit(self, rule_id: int) -> bool:
        """Wait until a fault rule fires, and log `ChangeMet`. Return False if it does not fire."""

    def holding_fetches(self) -> AbstractAsyncContextManager[None]:
        """Withhold all records from consumers during the block, even from pending fetches."""

    async def note_truncation(self, topic: str) -> None:
        """Tell the drill that an operation has moved the end offsets of a topic back."""


class Feed(Protocol):
    """Lets a fault control the input records that the drill produces for the service.

    One portion gets the service working before the fault. Another is reserved until the fault calls
    `write`.
    """

    @property
    def partitions(self) -> Sequence[Partition]:
        """The partitions of the input topics."""

    async def write(self, share: float = 1.0) -> None:
        """Produce the fraction `share` of the input that is reserved for during the fault."""

    async def write_one(self) -> None:
        """Produce the next of the input records that are reserved for during the fault."""

    def next_key(self) -> tuple[Partition, bytes] | None:
        """Return the partition and key of the record that `write_one` would write, or None."""

    def use_new_partition(self, topic: str, *, of_topic: str | None = None) -> Partition:
        """Redirect the remaining input of one partition to a new partition, and return it.

        If the new partition is the only one of a new topic, it gets the remaining input of all
        partitions.
        """

    def keep_back_half(self) -> None:
        """Postpone half of the input that normally precedes the fault until the fault is active."""

    def keep_back_all(self) -> None:
        """Postpone all remaining input and any backlog until the service reads after the fault."""

    async def write_at_once(self) -> None:
        """Produce all input that is reserved for during the fault, without pauses."""

    def reshape(self, shape: Callable[[Run], Iterable[Entry | Extra]]) -> Run:
        """Replace the longest run of unsent records of one topic with what `shape` makes of it.

        `shape` returns records, batches or transactions, which must contain the run's records in
        order.
        """

    async def insert_record(self, value: bytes | None) -> None:
        """Insert a record with `value` and its own key before the next input, in its partition."""

    async def insert_characters(
        self, is_wanted: Callable[[TextView], object], characters: Sequence[str]
    ) -> None:
        """Insert records before the next input, each with one of `characters` added to a string.

        A string is changed only if `is_wanted` accepts it and the service copies it to its output.
        """

    async def insert_longest_text(
        self, is_wanted: Callable[[TextView], object], limit_of: Callable[[str], Awaitable[int]]
    ) -> None:
        """Insert a record before the next input, with a string padded to the topic's byte limit.

        The string is one that `is_wanted` accepts and that the service copies to its output.
        """

    def insert_gaps(self, offsets: int) -> None:
        """Skip this many offsets before each batch of the input."""

    def end_with_transaction(self) -> None:
        """Put all remaining input into committed transactions."""

    def insert_aborted_copy(self) -> None:
        """Produce the input in transactions, between aborted ones that hold similar records."""


class Context(Protocol):
    @property
    def processes(self) -> Processes: ...

    @property
    def brokers(self) -> Brokers: ...

    @property
    def feed(self) -> Feed: ...

    @property
    def moment(self) -> CallMoment: ...

    @property
    def profile(self) -> Profile: ...

    @property
    def request(self) -> Facts | None:
        """The Kafka request that is held back for the fault, or None, as for a database call."""

    def size(self, which: Size) -> float:
        """Return the scenario's value for a fault parameter, such as an outage's duration."""

    async def reach(self, *, needs_fetch: bool = True) -> None:
        """Wait until the fault is due: the targeted call is held back, or its outage has begun."""

    async def release(self) -> None:
        """Let the held-back call proceed with its fault, if any, and wait until that is over."""

    def holding(self, site: Site | None) -> AbstractContextManager[Hold]:
        """Hold back the next request of kind `site` until the block ends. None holds nothing."""

    def close_idle_links(self) -> None:
        """Close the service's idle database and HTTP connections, as their servers would."""

    def remark(self, text: str) -> None:
        """Add a line to the report about what the fault did, such as "node 1 crashed"."""

    async def sleep(self, seconds: float, *, since_moment: bool = False) -> None: ...

    async def wait_paused(self, limit_s: float) -> None:
        """Give the service some time to handle its input so far."""

    async def wait_settled(self) -> None:
        """Wait until the service's group is stable, and it has handled its input so far."""

"""Defines what a fault's action can do to a running service, its brokers and its input.

`kbroker/drills/run/` implements these protocols, and records each effect in the event log. Any
method may raise Unreached, and the methods of `Brokers` also ClientError or ControlError.
"""

from __future__ import annotations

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
    """The fault of a scenario could not be made. The message is a clause that says why."""


class Run(NamedTuple):
    """Consecutive records of one topic that the round has yet to write. There is at least one."""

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
    """An entry that a fault adds to the input, besides the records of the seed."""

    entry: Entry
    is_late: bool = False  # it comes only when the fault is over


class TextView(Protocol):
    """The parts of `Text`, a string in a record of the seed, that a fault may use."""

    @property
    def part(self) -> str: ...

    @property
    def has_id(self) -> bool: ...

    @property
    def is_words(self) -> bool: ...


class Hold(Protocol):
    async def wait(self, limit_s: float) -> None:
        """Wait until a call is held, or the time is up."""


class Processes(Protocol):
    """Controls the service's instances. After an action, only the first is left running."""

    async def stop(self, which: Signals) -> None:
        """Send the first instance a signal to end it. After SIGKILL, wait until it has ended."""

    async def send(self, which: Signals) -> None:
        """Send the first instance a signal that is not meant to end it."""

    async def shut_down(self) -> None:
        """Send the first instance SIGTERM, wait for its end, and clear away what it has left."""

    async def start(self) -> None:
        """Start the first instance after `shut_down`, and wait until it reads."""

    async def restart_to_find(self, where: Partition) -> None:
        """Restart each service that has not found a new partition, even if it is not the target."""

    async def add_second(self) -> None:
        """Start a second instance beside the first, and wait until it has joined."""

    async def wait_heartbeat(self) -> None:
        """Wait for the heartbeat from which the first instance would learn of a rebalance."""

    async def keep_both_busy(self) -> None:
        """Write the rest of the input, so that the second instance is stopped within its work."""

    async def replace_first(self) -> None:
        """Let a second instance take over from the frozen first, and do all the work."""

    async def wait_first_back(self) -> None:
        """Wait until a first instance that was replaced has joined again, or has ended."""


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
        """The release of Kafka as which the nodes were started."""

    async def perform(self, operation: str, **arguments: object) -> Fields:
        """Carry out a test operation, and return its result."""

    def note_change(self) -> None:
        """Make `wait_met` count only later requests, as `perform` does after an operation."""

    async def start_all(self) -> None:
        """Start all nodes at once, since none is ready before a majority runs."""

    async def evict(self, groups: Sequence[str], remark: Callable[[str], None]) -> bool:
        """Evict the members of groups, with a remark for each. Return False if none had any."""

    async def fence(self, transactional_id: str) -> None:
        """Fence a producer, as another one with its id does. It counts as the operation "fence"."""

    async def advance_commits(
        self, groups: Sequence[str], partitions: Sequence[Partition], offsets: int
    ) -> None:
        """Move a stopped service's committed offsets forward, and log the operation "advance"."""

    async def wait_for_leaders(self) -> bool:
        """Wait until each partition has a leader. Return False at once if none can be elected."""

    async def check_dispensable(self, node: int) -> None:
        """Raise Unreached unless other nodes can take over, and the service knows of them."""

    async def wait_consumed(self) -> None:
        """Wait until the service no longer needs any input so far, and its results are read."""

    async def wait_met(
        self,
        *apis: str,
        errors: Collection[str] = (),
        has_failed: bool = False,
        node: int | None = None,
        where: Partition | None = None,
        limit_s: float | None = None,
    ) -> bool:
        """Wait for a request of the service that a change has affected, and log ChangeMet.

        If `errors`, `has_failed` or `where` is given, any matching request of the round counts.
        Otherwise only requests since the last operation count. Returns False if none has come. An
        API of consumer groups also matches its counterpart for share groups. `where` is a new
        partition, which each group and each service that reads its topic must have found too.
        """

    async def wait_hit(self, rule_id: int) -> bool:
        """Wait for a hit of a fault rule, and log it as ChangeMet. Return False without one."""

    def holding_fetches(self) -> AbstractAsyncContextManager[None]:
        """Let no consumer get any record during the block, not even by a fetch that was waiting."""

    async def note_truncation(self, topic: str) -> None:
        """Tell the drill that an operation has moved the end offsets of a topic back."""


class Feed(Protocol):
    """Controls the round's input: one portion begins the work, and one waits for `write`."""

    @property
    def partitions(self) -> Sequence[Partition]:
        """The partitions of the input topics."""

    async def write(self, share: float = 1.0) -> None:
        """Write a share of the input that is left for the time of the fault."""

    async def write_one(self) -> None:
        """Write the next record of the input that is left for the time of the fault."""

    def next_key(self) -> tuple[Partition, bytes] | None:
        """Return the partition and key of the record that `write_one` would write, or None."""

    def use_new_partition(self, topic: str, *, of_topic: str | None = None) -> Partition:
        """Redirect the remaining input of one partition to a new partition, and return it.

        If the new partition is the only one of a new topic, it gets the remaining input of all
        partitions.
        """

    def keep_back_half(self) -> None:
        """Leave half of the input that would begin the work for the time of the fault."""

    def keep_back_all(self) -> None:
        """Leave all remaining input and any backlog until the service reads after the fault."""

    async def write_at_once(self) -> None:
        """Write all input that is left for the time of the fault, without a pause."""

    def reshape(self, shape: Callable[[Run], Iterable[Entry | Extra]]) -> Run:
        """Replace the longest `Run` of remaining input with the entries that `shape` returns.

        They must contain the run's records in their order.
        """

    async def insert_record(self, value: bytes | None) -> None:
        """Put a record with a key of its own before the next one, in the same partition."""

    async def insert_characters(
        self, is_wanted: Callable[[TextView], object], characters: Sequence[str]
    ) -> None:
        """Put records before the next one, each with some of the `characters` in one of its texts.

        Only wanted texts are changed, and only if the service passes them on to its results.
        """

    async def insert_longest_text(
        self, is_wanted: Callable[[TextView], object], limit_of: Callable[[str], Awaitable[int]]
    ) -> None:
        """Put a record before the next one, with such a text that fills its topic's byte limit."""

    def insert_gaps(self, offsets: int) -> None:
        """Skip this many offsets before each batch of the input."""

    def end_with_transaction(self) -> None:
        """Put all remaining input into committed transactions."""

    def insert_aborted_copy(self) -> None:
        """Write the input in transactions, between aborted ones that hold another copy of it."""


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
        """The Kafka request that `reach` has held, or None, as for a call on a link."""

    def size(self, which: Size) -> float:
        """Return the value that the scenario has for a size of one of its faults."""

    async def reach(self, *, needs_fetch: bool = True) -> None:
        """Wait until the scenario's moment has come: its call is held, or its outage has begun."""

    async def release(self) -> None:
        """Release the held call with the scenario's fault, and wait until the fault is over."""

    def holding(self, site: Site | None) -> AbstractContextManager[Hold]:
        """Hold the next request of this kind until the block ends. With None, hold nothing."""

    def close_idle_links(self) -> None:
        """Close the connections to links that wait for no response, as their servers would."""

    def remark(self, text: str) -> None:
        """Say in the story and the timeline what was done, as in "node 1 crashed"."""

    async def sleep(self, seconds: float, *, since_moment: bool = False) -> None: ...

    async def wait_paused(self, limit_s: float) -> None:
        """Give the service some time to handle its input so far."""

    async def wait_settled(self) -> None:
        """Wait until the service's group is stable, and it has handled its input so far."""

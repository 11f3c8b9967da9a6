"""Defines `Profile`: how a service behaved in the baseline run, which has no faults.

The drill uses it to choose scenarios, to decide how long to wait, and to judge the output.
"""

from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Final

from .moments import Link, Phase, Site

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .events import Partition
    from .moments import Callee

TIMER_S: Final = 1.0  # a commit that comes so long after the last result is made by a timer
HEARTBEAT_S: Final = 3.0  # of stock clients, which learn of a rebalance from a heartbeat


class Trait(Enum):
    """A protocol feature that only some clients use. Its value names a field of `Facts`."""

    FETCH_SESSIONS = "has_session"
    LEADER_EPOCHS = "has_leader_epoch"
    READ_REPLICAS = "may_read_follower"
    QUOTA_ERRORS = "knows_quota_error"
    STATIC_MEMBERS = "instance_id"
    STABLE_OFFSETS = "requires_stable"


@dataclass(frozen=True, slots=True, kw_only=True)
class Pace:
    """How long the service took to start, work and commit in the baseline run, in seconds."""

    start_s: float = 0.0  # from its start until it took input
    work_s: float = 0.0  # from the input to the last result
    busy_s: float = 0.0  # from the first result to the last
    gap_s: float = 0.0  # the longest pause between two results
    commit_s: float | None = None  # from the input to the commit of all; None if that never came

    @property
    def commits_by_timer(self) -> bool:
        return self.commit_s is not None and self.commit_s > self.work_s + TIMER_S

    @property
    def commits_promptly(self) -> bool:
        return self.commit_s is not None and not self.commits_by_timer

    @property
    def commit_lag_s(self) -> float:
        """The time from the service's last output to its offset commit."""
        return max((self.commit_s or 0.0) - self.work_s, 0.0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Profile:
    """How one service, or a system of several, behaved in the baseline run (without faults).

    A system's profile is used for the faults that affect all its services. It has the timings of
    the whole system, and otherwise describes the service that takes the input.
    """

    services: Mapping[str, Profile] = field(default_factory=dict)  # of a system, by their names
    pace: Pace = field(default_factory=Pace)
    # Those of the phase WORKING were made for `record_count` records.
    calls: Mapping[tuple[Phase, Callee], int] = field(default_factory=dict)
    # The patterns that tell its calls apart, at each site where there are several.
    aims: Mapping[Site, tuple[str, ...]] = field(default_factory=dict)
    groups: tuple[str, ...] = ()  # such patterns for all its groups
    producers: tuple[str, ...] = ()  # and for all its transactional ids
    memberless_groups: frozenset[str] = frozenset()  # those of `groups` that only store offsets
    group_ids: frozenset[str] = frozenset()  # of the baseline run; a random one never comes again
    reads: frozenset[str] = frozenset()  # topics, without those inside a framework
    writes: frozenset[str] = frozenset()
    # In a system, the partition counts of the input topics that it can read from its start on.
    inputs: Mapping[str, int] = field(default_factory=dict)
    listens: bool = False  # on its {port}; only known in a system
    record_count: int = 1
    seed_records: int = 1  # in one copy of the input
    input_topics: int = 1  # how many the seed has
    separates_copies: bool = False  # each result shows which copy it belongs to
    http_links: frozenset[Link] = frozenset()
    links_with_writes: frozenset[Link] = frozenset()  # by POST, PUT or PATCH
    links_with_conditions: frozenset[Link] = frozenset()  # in such writes, as by If-Match
    links_with_ids: frozenset[Link] = frozenset()  # on which calls show the ids of their records
    has_json_input: bool = False
    has_headers: bool = False  # in its input
    is_fed: bool = False  # its input comes from --feed, and not from a topic
    is_downstream: bool = False  # only other services of its system give it input
    is_fed_early: bool = False  # --feed succeeds before the service works, as into a database
    # The partitions besides the input that it must have fetched before it gets input.
    awaited: frozenset[Partition] = frozenset()
    traits: frozenset[Trait] = frozenset()
    has_group: bool = False
    has_consumer_protocol: bool = False  # of KIP-848
    patterns: tuple[str, ...] = ()  # of subscriptions, which only KIP-848 shows to the brokers
    has_streams_group: bool = False  # of KIP-1071
    has_share_group: bool = False  # of KIP-932, in which it reads its input
    logs_in: bool = False
    uses_tls: bool = False
    has_state: bool = False  # it keeps a changelog, as Kafka Streams does
    reads_one_topic: bool = False  # and keeps no changelog
    has_transactions: bool = False
    has_transactional_offsets: bool = False
    reads_committed: bool = False
    acks: frozenset[int] = frozenset()  # of its writes
    has_refusable_writes: bool = False
    written_partitions: int = 0
    may_skip: bool = True  # it has asked for the end of its input, and so may start there
    unread_topics: frozenset[str] = frozenset()  # as `Reading.unread`
    # The rows of the table of libraries by which a fix is spelled, or empty strings.
    framework: str = ""
    reader: str = ""
    writer: str = ""
    software: frozenset[str] = frozenset()  # as in `RoundSummary`
    ignores_sigterm: bool = False
    has_slow_timer: bool = False  # only one baseline round lasted until a commit
    is_parallel: bool = False  # two baseline rounds had the results of a key in different orders
    promises_exactly_once: bool = False  # by the options, for any of its results
    has_lasting_results: bool = False  # --results reads data that no setup removes
    has_lasting_invariant: bool = False  # and so does --invariant

    def of(self, service: str) -> Profile:
        """Return the profile of the named service, or this profile if the name is empty."""
        return self.services[service] if service else self

    @property
    def commits_all(self) -> bool:
        """True if the service committed its input to the end, so that commits show its progress."""
        return self.pace.commit_s is not None

    @property
    def never_commits(self) -> bool:
        """True if the baseline run shows that the service never commits offsets.

        The baseline run is too short to wait for a slow commit timer. But a group member with such
        a timer commits when it is stopped, so a member that left its group without a commit has no
        timer.
        """
        if self.commits_all or self.has_slow_timer:
            return False
        if any(callee is Site.COMMIT for _, callee in self.calls):
            return False
        return not self.has_group or (Phase.STOP, Site.LEAVE) in self.calls

    @property
    def lacks_read_committed(self) -> bool:
        """True if the service relies on transactions for exactly-once, but reads aborted records.

        Any other service may take for granted that no producer of its input has transactions.
        """
        relies = self.promises_exactly_once and self.has_transactional_offsets
        return relies and not (self.reads_committed or self.is_downstream or self.is_fed)

    @property
    def fetch_api(self) -> str:
        """The API with which the service reads its input."""
        return "ShareFetch" if self.has_share_group else "Fetch"

    @property
    def is_assigned_by_heartbeats(self) -> bool:
        """True if the service's consumers get their partition assignment in heartbeat responses."""
        return self.has_consumer_protocol or self.has_share_group

    @property
    def needs_timed_moments(self) -> bool:
        """True if faults during the service's work must be triggered by a timer, not by a call.

        That is so if it makes too few calls that the drill can hold back: fewer than one for every
        two input records.
        """
        held = (
            count
            for (phase, callee), count in self.calls.items()
            if phase is Phase.WORKING
            if isinstance(callee, Link) or (callee is Site.WRITE and self.acks != {0})
        )
        return 2 * max(held, default=0) < self.record_count

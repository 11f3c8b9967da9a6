"""Tracks how far the services have got in a round, and how long they have been silent."""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.errors import ClientError
from kbroker.drills.faults.events import (
    AllInstancesEnded,
    CallArrived,
    Performed,
    ProcessChanged,
    StartMoved,
)
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.profile import Pace
from kbroker.drills.plan.waiting import State, given_up
from kbroker.drills.run.services import leftovers, share_groups
from kbroker.drills.timeline import Noted
from kbroker.harness.check import events as checker
from kbroker.harness.control.errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.drills.events.observations import End
    from kbroker.drills.events.readings import Readings
    from kbroker.drills.faults.events import Event
    from kbroker.drills.judge.compare.ledger import Ledger
    from kbroker.drills.run.results.topic_watch import Watch
    from kbroker.drills.sandbox import Sandbox

    from .feeding import Feeder

STARTING_FACTOR: Final = 5  # the patience is so many times longer until a start has fetched
LOOK_S_MIN: Final = 0.015  # between two looks
LOOK_S_MAX: Final = 0.2  # without an event, since neither silence nor --results causes one
LOOK_SHARE: Final = 0.1  # of the wait for a round's end so far: looks cost more than most requests
# The checker takes events from the brokers only every 50 ms, which is too late for a timed moment.
HURRY_S: Final = 0.002
# At most so much between two looks counts as silence, since the whole machine may have stood still.
STEP_S_MAX: Final = 0.5
COMPLETE_LINES_S: Final = 1.0  # between two runs of --results, while a round waits for a commit
DISCONNECTED_S: Final = 3.0  # of silence, after which members without a connection are removed
ABANDONED_S: Final = 1.0  # of silence, after which the locks of an idle share group are cut short


class ResultCount(NamedTuple):
    """A measure of how many of a round's results have arrived, and whether all have."""

    score: int = 0  # rises with each result that is progress
    is_complete: bool = False


@dataclass(slots=True, kw_only=True)
class _Wait:
    """The limits, timers and outcome of one wait, such as for a start or for a round's results."""

    count_results: Callable[[], ResultCount] = ResultCount
    stuck_s: float = 0.0
    deadline_s: float = float("inf")
    cut_s: float = float("inf")
    results: ResultCount = field(default_factory=ResultCount)
    counted_version: object = None
    quiet_s: float = 0.0
    stalled_s: float = 0.0
    exits_before: int = 0  # as of the last progress
    end: End | None = None
    is_cut: bool = False


@dataclass(slots=True)
class _Input:
    """When the latest input was written, and when its results and commits came."""

    fed_s: float
    result_times: list[float] = field(default_factory=list)
    # Only of the services that have committed all input.
    committed_s: dict[str, float] = field(default_factory=dict)


class Progress:
    """Does all waiting for the service, and gives up when the service is stuck.

    Each poll (`look`) advances two timers: `quiet_s` since the service last did anything, and
    `stalled_s` since its last new result or commit. `plan/waiting.py` decides from them.
    """

    def __init__(
        self,
        *,
        sandbox: Sandbox,
        watch: Watch,
        readings: Readings,
        ledger: Ledger,
        feeder: Feeder,
        count_exits: Callable[[], int],
        is_baseline_run: bool,
    ) -> None:
        self.state = State()  # as of the last look
        self.longest_wait_s = 0.0  # for progress that did come
        self._sandbox, self._watch, self._readings = sandbox, watch, readings
        self._ledger, self._feeder, self._count_exits = ledger, feeder, count_exits
        self._is_baseline_run = is_baseline_run
        self._wait, self._input = _Wait(), _Input(trio.current_time())
        self._looked_s = trio.current_time()
        self._removed_s = float("-inf")  # the last attempt on disconnected members
        self._share_polls: Counter[str] = Counter()  # by member, during the present silence
        self._lines_s = float("-inf")  # the last look that asked for --results
        self._look_s = self._compared_s = 0.0  # how long the last look took, and its comparing
        self._signs: object = None  # any change in them ends a silence
        self._highest: dict[object, int] = {}  # of the commits
        self._news = trio.Event()  # is set and replaced at each event that can end a wait
        self._news_at_look = self._news

    @property
    def end(self) -> End | None:
        """The outcome of the present wait. Once it is set, nothing waits any longer."""
        return self._wait.end

    @end.setter
    def end(self, end: End | None) -> None:
        self._wait.end = end

    @property
    def is_cut(self) -> bool:
        """True if the end is due to the `cut_s` of `begin`."""
        return self._wait.is_cut

    @property
    def stuck_s(self) -> float:
        return self._wait.stuck_s

    def feed(self, event: Event) -> None:
        """Wake the waiting tasks, unless the event is routine, such as an idle service's fetch."""
        is_rebalancing = self._readings.is_rebalancing
        if isinstance(event, checker.SharePolled):
            self._share_polls[event.member] += 1
        if _is_routine(event) and not is_rebalancing:
            return
        if is_rebalancing or _changes_brokers(event):
            self._watch.note_change()
        self._news.set()
        self._news = trio.Event()

    async def wait_for_news(self, limit_s: float) -> None:
        with trio.move_on_after(limit_s):
            await self._news.wait()

    async def expect(self, is_met: Callable[[], bool], limit_s: float) -> bool:
        """Wait until `is_met` returns True. Return False after `limit_s`.

        Only broker events are read, and no topics or groups, so this suits what is due at once.
        """
        began_s = trio.current_time()
        while True:
            await self._sandbox.catch_up()
            waited_s = trio.current_time() - began_s
            if is_met() or waited_s >= limit_s:
                return is_met()
            await self.wait_for_news(max(HURRY_S, waited_s / 20))

    def begin(
        self,
        count_results: Callable[[], ResultCount],
        stuck_s: float,
        timeout_s: float | None,
        cut_s: float = float("inf"),
    ) -> None:
        """Begin to track the progress of a round.

        After the time `cut_s`, the round ends as soon as the service shows progress. A service that
        shows none is watched further, since it may be stuck.
        """
        deadline_s = trio.current_time() + (timeout_s or float("inf"))
        self._wait = _Wait(
            count_results=count_results, stuck_s=stuck_s, deadline_s=deadline_s, cut_s=cut_s
        )
        self.renew()

    def resume(self) -> None:
        """Clear a test round's outcome, so that waiting can go on for more input."""
        self.end = None

    def renew(self) -> None:
        """Reset the silence and stall timers, since the service's situation has changed."""
        self._watch.note_change()
        if self.end is None:
            self._wait.quiet_s = self._wait.stalled_s = 0.0
            self._wait.exits_before = self._count_exits()

    def note_input(self) -> None:
        self._input = _Input(trio.current_time())
        self.renew()

    async def wait(
        self, is_met: Callable[[State], bool], limit_s: float = float("inf"), *, lines: bool = True
    ) -> bool:
        """Poll until `is_met`. Return False after `limit_s`, or if the round has ended.

        The time counts against the service: if it stalls, the round ends as stuck.

        Without `lines`, --results is not run: it is slow, and may block on a database lock of a
        call that the drill is holding.
        """
        deadline = trio.current_time() + limit_s
        while self.end is None:
            if is_met(state := await self.look(lines=lines)):
                return True
            self.end = self.end or given_up(state, self.stuck_s)
            if trio.current_time() >= deadline:
                break
            await self._pause()
        return False

    async def allow(
        self, is_met: Callable[[State], bool], limit_s: float, *, lines: bool = False
    ) -> bool:
        """Poll until `is_met`, without counting the time as a stall of the service.

        Returns False after `limit_s`, or if the test round has ended. With `lines`, the user's
        --results commands are polled too.
        """
        deadline = trio.current_time() + limit_s
        while self.end is None and not is_met(await self.look(lines=lines)):
            if trio.current_time() >= deadline:
                self.renew()
                return False
            await self._pause()
        self.renew()
        return self.end is None

    async def decide(self, decide: Callable[[State], End | None]) -> End:
        """Poll until the test round ends or `decide` returns an outcome, and return the outcome."""
        began_s = trio.current_time()
        while self.end is None:
            state = await self.look()
            self.end = decide(state) or self.end
            if self.end is None:
                # The baseline run measures the service's pace with these looks.
                waited_s = 0.0 if self._is_baseline_run else trio.current_time() - began_s
                await self._pause(LOOK_SHARE * waited_s)
        return self.end

    async def look(self, *, lines: bool = True) -> State:
        """Poll the brokers, advance the silence and stall timers, and return the new state."""
        readings, feeder = self._readings, self._feeder
        await self._remove_disconnected()
        await self._expire_abandoned_locks()
        began_s, self._news_at_look = trio.current_time(), self._news
        # With all results there, --results can only show duplicates, which the stop reads too.
        is_complete = self._wait.results.is_complete
        pause_s = min(self._wait.quiet_s, COMPLETE_LINES_S) if is_complete else 0.0
        if lines := lines and began_s >= self._lines_s + pause_s:
            self._lines_s = began_s
        is_seen = await self._watch.look(lines=lines)
        now_s, wait = trio.current_time(), self._wait
        step_s = min(began_s - self._looked_s, STEP_S_MAX) + min(now_s - began_s, STEP_S_MAX)
        wait.quiet_s += step_s
        # The baseline run has shown that it can start, and a start suffers most on a busy machine.
        is_starting = not self._is_baseline_run and any(
            e.inputs and not e.offsets.positions for e in readings
        )
        wait.stalled_s += step_s / STARTING_FACTOR if is_starting else step_s
        version = (self._ledger.version, feeder.acknowledged, feeder.is_idle)
        if version != wait.counted_version:
            wait.counted_version = version
            self._note_results(now_s)
        self._note_commits()
        activity, exit_count = sum(each.activity for each in readings), self._count_exits()
        signs = (version, activity, readings.committed, exit_count)
        if signs != self._signs or not is_seen:
            self._signs, wait.quiet_s = signs, 0.0
            self._share_polls.clear()
        is_fed = is_seen and feeder.is_idle
        self._input.committed_s = {
            name: self._input.committed_s.get(name, now_s)
            for name, each in readings.by_service.items()
            if is_fed and each.has_committed(each.input_ends)
        }
        self.state = State(
            quiet_s=wait.quiet_s,
            stalled_s=wait.stalled_s,
            has_results=wait.results.score > 0,
            is_complete=wait.results.is_complete and feeder.is_idle,
            is_fetched=is_fed and readings.is_fetched,
            is_committed=is_fed and readings.has_caught_up,
            is_drained=is_fed and readings.is_drained,
            is_rebalancing=readings.is_rebalancing,
            exits=exit_count - wait.exits_before,
        )
        if now_s >= wait.cut_s and not (wait.end or wait.stalled_s or self.state.is_complete):
            wait.end, wait.is_cut = "timeout", True
        if now_s >= wait.deadline_s:
            wait.end = wait.end or "timeout"
        self._looked_s = trio.current_time()
        self._look_s, self._compared_s = self._looked_s - began_s, self._looked_s - now_s
        return self.state

    def measure(self, *services: str) -> Pace:
        """Return how long results and commits took after the latest input was written.

        Only the commits of `services` count, or by default those of all services.
        """
        times = self._input.result_times or [self._input.fed_s]
        readings = self._readings.by_service
        names = [each for each in services or readings if readings[each].inputs]
        commits = [self._input.committed_s.get(each, float("inf")) for each in names]
        has_commit = max(commits, default=float("inf")) < float("inf")
        return Pace(
            work_s=times[-1] - self._input.fed_s,
            busy_s=times[-1] - times[0],
            gap_s=max((later - earlier for earlier, later in pairwise(times)), default=0.0),
            commit_s=max(commits) - self._input.fed_s if has_commit else None,
        )

    async def _remove_disconnected(self) -> None:
        """Evict group members whose client has disconnected, if a silent group waits for them.

        A service may replace its consumer without leaving the group, as Kafka Streams does with a
        thread that has failed. It goes on only when the old member's session has expired.
        """
        sandbox, readings = self._sandbox, self._readings
        silence_s = min(self._wait.quiet_s, trio.current_time() - self._removed_s)
        groups_seen = (group for each in readings for group in each.groups.all)
        has_successor = readings.is_rebalancing or any(e.members[1:] for e in groups_seen)
        if silence_s < DISCONNECTED_S or not has_successor:
            return
        self._removed_s = trio.current_time()
        with suppress(ClientError, ControlError):  # then the next attempt or the timeout does it
            async with sandbox.clearing_away():
                groups = await leftovers.evict_once(sandbox.hub)
            for group in groups:
                text = "a member is gone without leaving, and its session is cut short"
                sandbox.monitor.timeline.add(Noted(trio.current_time(), "group", group, text))

    async def _expire_abandoned_locks(self) -> None:
        """Expire a share group's record locks if the service keeps polling but ignores them.

        A client forgets records whose acknowledgement has failed. They are redelivered only when
        their locks have expired.
        """
        sandbox, polls = self._sandbox, self._share_polls
        if self._is_baseline_run or not self._share_polls or self._wait.quiet_s < ABANDONED_S:
            return
        if not (groups := [name for e in self._readings for name in e.idle_share_groups(polls)]):
            return
        self._share_polls.clear()
        with suppress(ClientError, ControlError):  # then the next attempt or the timeout does it
            for group in await share_groups.expire_locks(sandbox.hub, groups):
                text = "records stay locked that nobody acknowledges, and their locks are cut short"
                sandbox.monitor.timeline.add(Noted(trio.current_time(), "group", group, text))

    async def _pause(self, least_s: float = 0.0) -> None:
        """Sleep between two polls: at least briefly, then until the next event or a timeout."""
        began_s = trio.current_time()
        # Comparing blocks the broker's event loop, so leave that at least as much time again.
        least_s = min(max(least_s, LOOK_S_MIN, self._look_s), LOOK_S_MAX)
        await trio.sleep(max(least_s, self._compared_s))
        with trio.move_on_at(began_s + min(self._wait.quiet_s / 4, LOOK_S_MAX)):
            await self._news_at_look.wait()

    def _note_results(self, now_s: float) -> None:
        before, found = self._wait.results, self._wait.count_results()
        self._wait.results = found._replace(score=max(found.score, before.score))
        if found.score > before.score:
            self._input.result_times.append(now_s)
            self._note_progress()

    def _note_commits(self) -> None:
        feeder = self._feeder
        marks: dict[object, int] = {feeder: feeder.acknowledged}
        # Only the seed counts: retries could go on for ever, also through the input's own topic.
        for reading in self._readings:
            ends = reading.offsets.seeded_ends
            marks |= {
                key: min(n, ends.get(key[1], 0)) for key, n in reading.groups.committed.items()
            }
        for key, number in marks.items():
            if number > self._highest.get(key, 0):
                self._highest[key] = number
                self._note_progress()

    def _note_progress(self) -> None:
        self.longest_wait_s = max(self.longest_wait_s, self._wait.stalled_s)
        self._wait.stalled_s, self._wait.exits_before = 0.0, self._count_exits()


def _is_routine(event: Event) -> bool:
    if isinstance(event, CallArrived):
        return event.callee in (Site.FETCH, Site.HEARTBEAT)
    if isinstance(event, checker.SharePolled | checker.ShareStarts | checker.ShareAcquired):
        return True
    # A response with records is also a step of its own.
    return isinstance(event, checker.Polled | checker.Fetching | checker.Served | checker.Heard)


def _changes_brokers(event: Event) -> bool:
    """Return False for an event after which groups and topics are as they were."""
    match event:
        case CallArrived():
            return event.callee is Site.JOIN  # the checker reports it only after the rebalance
        case checker.Written():
            return event.is_stored
        case checker.Greeted() | checker.Described() | checker.Listed():
            return False
    return isinstance(
        event, checker.Event | Performed | ProcessChanged | AllInstancesEnded | StartMoved
    )

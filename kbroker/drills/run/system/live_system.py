"""Holds the running brokers and services, on which one or more scenarios are run in turn."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.events.log import EventLog
from kbroker.drills.events.readings import Readings
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.aims import OF_GROUPS
from kbroker.drills.faults.events import CallArrived, Called, Fetched, ProcessChanged, Wrote
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.judge.compare.ledger import Ledger, Page
from kbroker.drills.judge.compare.outputs import lines_of
from kbroker.drills.plan.waiting import EXITS_MAX, has_paused
from kbroker.drills.run.results.results_command import Lines, Script
from kbroker.drills.run.results.topic_watch import Watch
from kbroker.drills.run.services import leftovers
from kbroker.drills.run.services.environment import placeholders_in
from kbroker.drills.run.services.instances import FIRST

from .feeding import CommandFeeder, TopicFeeder
from .live_round import LiveRound, Tally
from .progress import Progress

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.events.reading import Reading
    from kbroker.drills.faults.events import Event
    from kbroker.drills.faults.profile import Pace, Profile
    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.expected_results import ExpectedResults
    from kbroker.drills.plan.waiting import Limits
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.services.environment import ServiceEnvironment
    from kbroker.drills.run.services.instances import Instances
    from kbroker.drills.run.services.interceptor import Interceptor
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.sandbox import Sandbox
    from kbroker.drills.seed.inputs import Input
    from kbroker.harness.check import events as checker
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.rules import FaultRule

    from .feeding import Feeder

GRACE_S: Final = 30.0  # between SIGTERM and SIGKILL, as in Kubernetes
HURRY_S: Final = 2.0  # replaces GRACE_S if no result can come from a longer wait
START_MARGIN: Final = 1.5  # times the baseline run's startup time, if nothing shows readiness
_NO_FAULT: Final = Scenario()


class LiveSystem:
    """The running brokers and services of a drill. State that lasts one round is in `round`.

    The faults of a round act on one service, its `target`. The properties `profile`, `reading`,
    `instances`, `interceptor` and `log` belong to that service, whereas the `wait_` methods wait
    for all services.
    """

    def __init__(
        self,
        system: System,
        sandbox: Sandbox,
        services: Sequence[LiveService],
        shared: ServiceEnvironment,
        partition_counts: dict[str, int],
        limits: Limits,
        nursery: trio.Nursery,
    ) -> None:
        """Create a system whose services have yet to be started.

        `shared` has the placeholders and the environment for --feed and --invariant.
        """
        options = system.options
        self.system, self.sandbox, self.services = system, sandbox, services
        self.partition_counts = partition_counts  # of the seed's topics
        self.limits = limits  # a round may raise its own
        self.has_read = False  # the services have begun to read their input after the start
        self.start_s = 0.0  # how long that took
        self.readings = Readings({each.name: each.reading for each in services})
        # In a system, the requests of the user's scripts. They may write the input.
        self.outside = EventLog(system.template.ids.issued_in)
        self._by_name = {each.name: each for each in services}
        self._by_listener = {each.listener: each for each in services}
        self.round = LiveRound(
            number=0,
            began_s=sandbox.began_s,
            limits=limits,
            tallies={each.name: Tally(RoundSummary(each.reading.topics)) for each in services},
            target=self.entry.name,
        )
        self.ledger = Ledger(system.template.ids if system.can_share_start else None)
        scripts = {
            lines_of(each.name): _script(each.surroundings, each.options.results)
            for each in services
            if each.options.results is not None
        }
        self.lines = Lines(self.ledger, scripts)
        self.invariant = None if options.invariant is None else _script(shared, options.invariant)
        self.watch = Watch(sandbox.hub, self.readings, self.ledger, self.lines, options.ignore)
        self.writer = TopicFeeder(sandbox.hub, self.watch)  # tables go through it even with --feed
        self.feeder: Feeder = self.writer
        if options.feed is not None:
            feeder = self.feeder = CommandFeeder(*_script(shared, options.feed), self.entry.log)
            nursery.start_soon(feeder.run)
        self.progress = Progress(
            sandbox=sandbox,
            watch=self.watch,
            readings=self.readings,
            ledger=self.ledger,
            feeder=self.feeder,
            count_exits=lambda: self.exit_count,
            is_baseline_run=system.expected_results is None,
        )
        for each in services:
            each.log.listeners.append(partial(self._on_event, each))
        self.outside.listeners.append(partial(self._on_event, None))
        sandbox.monitor.services = {each.listener: each.name for each in services if each.listener}
        sandbox.monitor.listen(self._on_observed)
        sandbox.monitor.intercept(self._on_request)

    @property
    def entry(self) -> LiveService:
        """The first service that receives the drill's input records directly."""
        options, profiles = self.system.options, self.system.profile.services
        if options.feed is not None:
            names = placeholders_in(options.feed)
            return next((each for each in self.services if each.name in names), self.services[0])
        taking = (self._by_name[name] for name, each in profiles.items() if not each.is_downstream)
        return next(taking, self.services[0])

    @property
    def target(self) -> LiveService:
        return self._by_name[self.round.target]

    @property
    def profile(self) -> Profile:
        whole = self.system.profile
        return whole if self.round.hits_all else whole.of(self.round.target)

    @property
    def reading(self) -> Reading:
        return self.target.reading

    @property
    def instances(self) -> Instances:
        return self.target.instances

    @property
    def interceptor(self) -> Interceptor:
        return self.target.interceptor

    @property
    def log(self) -> EventLog:
        return self.target.log

    @property
    def pace(self) -> Pace:
        """How fast the whole system started, worked and committed in the baseline run."""
        return self.system.profile.pace

    @property
    def expected_results(self) -> ExpectedResults:
        return self.system.reference.expected_results

    @property
    def exit_count(self) -> int:
        return sum(each.instances.exit_count for each in self.services)

    @property
    def is_seed_read(self) -> bool:
        """True if each topic of the sample input is read by some service, or --feed is used."""
        system = self.system
        return (
            system.options.feed is not None
            or {*system.template.topics} <= self.readings.read_topics
        )

    def pids(self) -> list[int]:
        return [pid for each in self.services for pid in each.instances.supervisor.pids()]

    def profile_of(self, service: LiveService) -> Profile:
        return self.system.profile_of(service.name)

    def unaware_of(self, where: TopicPartition) -> list[LiveService]:
        """Return the services with a consumer that has not discovered the new partition `where`."""
        return [
            each
            for each in self.services
            if not each.reading.has_found(where, self.profile_of(each).group_ids)
        ]

    def grace_s(self, service: LiveService) -> float:
        """Return how many seconds a service gets between SIGTERM and SIGKILL."""
        patience_s = self.system.options.patience_s or GRACE_S
        return HURRY_S if self.profile_of(service).ignores_sigterm else min(GRACE_S, patience_s)

    def begin_round(
        self, limits: Limits, cut_s: float = float("inf"), scenario: Scenario = _NO_FAULT
    ) -> None:
        """Reset the counters and other state in `self.round` for a run of `scenario`."""
        last, tallies = self.round, {}
        for each in self.services:
            summary, known_groups = last.of(each.name).summary, last.of(each.name).known_groups
            # In its first round, the baseline run is still learning which groups the service has.
            if last.number or self.system.expected_results is not None:
                known_groups |= summary.groups
            if known_groups:  # one of several groups may join only during the first round
                known_groups |= self.profile_of(each).group_ids
            # The first round keeps the events of the start, since its fault may be a cold start.
            if last.number:
                summary = RoundSummary(summary.topics)
                each.reading.skips.has_hit_input = False
                each.instances.forget_exit()
            tallies[each.name] = Tally(summary, known_groups)
        if last.number:
            self.sandbox.monitor.begin_timeline()
        is_at_group = scenario.moment.callee in (*OF_GROUPS, Site.DUE_COMMIT)
        self.round = LiveRound(
            number=last.number + 1,
            began_s=trio.current_time() if last.number else last.began_s,
            limits=limits,
            tallies=tallies,
            target=scenario.service or self.entry.name,
            hits_all=not scenario.service,
            aim=scenario.moment.aim if is_at_group else "",
            cut_s=cut_s,
        )

    def learn(self, profile: Profile) -> None:
        """Store `profile`, the latest measurements of how the services behave without faults."""
        self.system = replace(self.system, profile=profile)

    def differences_in(self, page: Page) -> Differences:
        """Return how the results for one copy of the input differ from the run without faults."""
        return self.expected_results.differences_in(page, page.outputs, self.readings.read_topics)

    def differences_by_round(self) -> dict[int, Differences]:
        """Return how each test round's results differ from the run without faults, by number."""
        return self.expected_results.differences_by_round(
            self.ledger.pages.values(), self.readings.read_topics
        )

    def open_page(
        self, *, is_judged: bool = True, is_aborted: bool = False, is_extra: bool = False
    ) -> Page:
        """Copy the sample input with fresh ids, and return a `Page` that collects its results."""
        copy = self.system.template.copy(self.partition_counts)
        return self.ledger.open_page(Page(copy, is_judged, is_aborted, is_extra))

    async def feed(self, page: Page, inputs: Sequence[Input], *, insists: bool = False) -> bool:
        """Give input records to the services, through their topics or the command of --feed.

        Returns False, and writes nothing, if `inputs` is empty or the round has already ended.
        """
        if not inputs:
            return False
        if self.progress.end is not None:
            self.round.has_withheld = True
            return False
        self.progress.note_input()
        await self.feeder.send(page, inputs, insists=insists)
        self.progress.renew()
        return True

    async def wait_ready(self) -> None:
        """Wait until each service shows the signs of readiness found in the baseline run.

        That can mean that it listens on its port, has a position in certain partitions, or has
        called a database or an HTTP server. A success of --feed proves little: it may come from a
        database, or from an API whose consumer has yet to join its group.
        """
        for each in self.services:
            await self._wait_ready(each)

    async def _wait_ready(self, service: LiveService) -> None:
        profile, positions = self.profile_of(service), service.reading.offsets.positions
        if profile.listens and (service is self.target or not service.has_listened):
            await self.wait_listening(service)
        if profile.awaited:
            await self.progress.allow(
                lambda state: profile.awaited <= positions.keys() or state.exits >= EXITS_MAX,
                self.round.limits.stuck_s,
            )
        elif profile.is_fed_early and isinstance(
            start := service.log.last_start_or(Called), ProcessChanged
        ):
            # Its first call on a link is the only sign that such a service gives.
            count = service.call_count
            await self.progress.allow(
                lambda _: service.call_count > count,
                start.time_s + START_MARGIN * profile.pace.start_s - trio.current_time(),
            )

    async def wait_listening(self, service: LiveService) -> None:
        """Wait until a service listens on its port, unless it never did so in the baseline run."""
        profile, exits = self.profile_of(service), service.instances.exit_count + EXITS_MAX
        if profile.listens or not profile.pace.start_s:
            await self.progress.allow(
                lambda _: service.is_listening() or service.instances.exit_count >= exits,
                self.round.limits.stuck_s,
            )

    async def wait_reading(self) -> bool:
        """Wait until all services read their input. Return False if the test round ends first."""
        await self.wait_ready()
        return await self.progress.wait(lambda _: self.readings.is_reading, lines=False)

    async def wait_paused(self) -> bool:
        """Wait until the input so far is handled. Return False if the test round ends first."""
        pace = self.pace
        # A prompt commit shows the pause sooner than --results.
        needs_lines = not pace.commits_promptly
        return await self.progress.wait(
            lambda state: self.round.is_streaming or has_paused(state, pace), lines=needs_lines
        )

    async def stop(self, *, may_hurry: bool) -> set[str]:
        """Stop the services, and read their results one last time.

        Returns the names of those that ignored SIGTERM and were killed. With `may_hurry`, they get
        only a short time to stop.
        """
        self.round.forget_calls()  # so that the baseline run can count those of the stop
        self.interceptor.forget_fault()
        running = [(each, number) for each in self.services for number in each.instances.running]
        for each, number in running:
            await each.instances.terminate(number)
        killed = set()
        for each, number in running:
            grace_s = HURRY_S if may_hurry else self.grace_s(each)
            if await each.instances.wait_terminated(number, grace_s) == "ignored":
                killed.add(each.name)
        await leftovers.abort_all(self.sandbox.hub)
        await self.watch.look_finally()
        self.ledger.end_round(self.round.number)
        return killed

    def _sender(self, listener: str) -> LiveService | None:
        """Return the service that uses a broker's listener, or None for the user's scripts."""
        return self._by_listener.get(None) or self._by_listener.get(listener)

    async def _on_request(self, request: Facts) -> FaultRule | None:
        sender = self._sender(request.listener)
        return None if sender is None else await sender.interceptor.on_request(request)

    def _on_observed(self, event: checker.Event) -> None:
        # An event without a listener comes from no client, but from kbroker's action on the target.
        sender = self._sender(event.by.listener) if event.by.listener else self.target
        (self.outside if sender is None else sender.log).feed(event)

    def _on_event(self, service: LiveService | None, event: Event) -> None:
        if service is not None:
            service.reading.feed(event)
            self.round.of(service.name).feed(event)
            service.has_used_kafka |= isinstance(event, CallArrived) and event.request is not None
        # A target that reads no topic works when the others call it, so their input counts for it.
        if isinstance(event, Fetched) and self.target.is_in_system and not self.reading.topics:
            self.round.summary.note_input(event.time_s)
        if isinstance(event, Wrote):
            for each in self.services:
                if each is not service and each.is_in_system:
                    each.reading.offer(event.where[0])
        self.progress.feed(event)
        if self.system.expected_results is not None:
            self.watch.note_giving_up(event, self.round.summary.faults)


def _script(surroundings: ServiceEnvironment, text: str) -> Script:
    return Script(surroundings.fill(text, FIRST), surroundings.for_scripts(FIRST))

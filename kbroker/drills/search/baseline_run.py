"""Makes the baseline run, which shows how a service behaves without any fault.

It sends test input twice: first all at once, and then in portions. This gives the expected output
and the service's behavior and speed (`Profile`). If the input has `{{id}}` or `{{round}}`
placeholders, the service is not restarted in between, which shows whether fault scenarios can do
without restarts too.
"""

from collections import Counter
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.moments import Link, Phase
from kbroker.drills.faults.profile import TIMER_S, Profile
from kbroker.drills.judge.baseline.failures import JOINS_LATE, MAY_BE_LATE, OTHER_OUTCOMES
from kbroker.drills.judge.baseline.harms import in_discarded
from kbroker.drills.judge.baseline.run import failed_round, judge_baseline
from kbroker.drills.judge.inputs import BaselineRound, BaselineRun
from kbroker.drills.plan.waiting import AUTO_COMMIT_S, baseline_end
from kbroker.drills.run.rounds.invariant import violation_of
from kbroker.drills.run.rounds.observation import end_round, new_round, with_end, with_rate
from kbroker.drills.run.rounds.readiness import wait_first_result
from kbroker.drills.run.services.description import System
from kbroker.drills.run.services.resource_usage import Usage
from kbroker.drills.run.system.live_system import START_MARGIN
from kbroker.drills.run.system.progress import ResultCount
from kbroker.drills.run.system.system_start import start_system
from kbroker.drills.seed.inputs import portions_of
from kbroker.drills.turns import Turns
from kbroker.system.usage import this_machine

from .jobs.choosing import choose, is_open
from .jobs.sharing import remedies
from .placeholders import with_placeholders_left
from .profiling import after_first_round, after_second_round, in_phase, learn, topology_of
from .reaching import check_reached, has_started, is_silent
from .worklog import Worklog

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.events.observations import End
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.options import Options
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.round_verdicts import Verdict
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seed.inputs import Template

# Only this many results count as progress. Otherwise a service that writes in an endless loop would
# never be found stuck.
RESULTS_A_RECORD: Final = 10
RESULTS_MORE: Final = 100
MAY_BE_PARTIAL: Final = (
    "Results that come late, as from an outbox. The baseline run ended with fewer results than "
    "records. If more were due, put {{id}} into the seed where it reaches each result."
)


@dataclass(frozen=True, slots=True)
class _Attempt:
    verdict: Verdict
    system: System  # after a pass, it has the profile and the expected results
    rounds: Sequence[BaselineRound]
    remarks: Sequence[str] = ()  # for the report, on what the drills cannot check


async def baseline_run(
    options: Options, template: Template, runner: BaselineRunner | None = None
) -> tuple[Verdict, System]:
    """Run the service without faults, and return the verdict and what was learned about it.

    This also chooses the number of parallel jobs, unless the user has set it. Raises UserError.
    """
    began_s, runner = trio.current_time(), runner or BaselineRunner()
    system = System(options=options, template=template, turns=Turns(options.on_long_work))
    usage = Usage() if is_open(options) or options.jobs > 1 else None
    worklog = Worklog()
    worklog.begin(None, "making the baseline run")
    async with worklog.telling(options.on_long_work):
        baseline = await _attempt(runner, system, usage)
        if any(each.id == JOINS_LATE for each in baseline.verdict.errors):
            # A consumer joined too late for the input. Try again, and wait for its partitions.
            seen = baseline.system.profile
            services = {name: Profile(awaited=e.awaited) for name, e in seen.services.items()}
            profile = Profile(awaited=seen.awaited, services=services)
            system = replace(system, profile=profile)
            baseline = await _attempt(runner, system, usage)
        may_be_late = any(e.rule == "lost" or e.id in MAY_BE_LATE for e in baseline.verdict.errors)
        if may_be_late and await runner.are_results_late(baseline.system, baseline.rounds):
            baseline = await _attempt(runner, replace(system, has_late_results=True), usage)
    verdict, system = baseline.verdict, baseline.system
    if usage is not None and not verdict.errors:
        system = replace(system, seems_separate=not remedies(options, usage))
        if is_open(options):
            count, sentence = choose(options, usage, this_machine())
            options.on_long_work(sentence)
            system = replace(system, options=replace(options, jobs=count))
    seconds = trio.current_time() - began_s
    sees_late_results = system.can_share_start or system.has_late_results
    has_few = len(baseline.rounds[0].outputs) < template.record_count
    doubts = [MAY_BE_PARTIAL] if has_few and not (sees_late_results or verdict.errors) else []
    unchecked = [*doubts, *verdict.observed.transcript.unchecked, *baseline.remarks]  # worst first
    transcript = replace(verdict.observed.transcript, unchecked=unchecked, seconds=seconds)
    observed = replace(verdict.observed, transcript=transcript)
    findings = [with_placeholders_left(options, each) for each in verdict.findings]
    return replace(verdict, observed=observed, findings=findings), system


async def _attempt(
    runner: BaselineRunner, system: System, usage: Usage | None, lossy: _Attempt | None = None
) -> _Attempt:
    """Run the test input twice without faults, restarting the service in between only if needed.

    `lossy` is an attempt whose second round has lost records. A service may rightly skip what it
    has seen before, but then it does so again. So that loss stands if this attempt lacks nothing.
    """
    if not system.template.has_ids:
        return await _on_two_starts(runner, system, usage, ())
    async with runner.start(replace(system, can_share_start=True), usage=usage) as live:
        first = await runner.at_once(live)
        rounds = [first]
        is_whole = first.observed.end == "finished" and not first.skipped_topics
        results = list(first.outputs)  # the second round and the stop may change them
        # If the service commits without any result, a second round shows whether it has lost
        # the records, or whether an option is wrong and kbroker sees none of its results.
        if is_whole and (results or first.is_committed) and live.ledger.stray is None:
            rounds.append(await runner.in_portions(live, first))
        is_short = lossy is None and await _has_lost_in_second(runner, live, rounds)
        rounds = await runner.stop(live, rounds)
    discarded: Sequence[BaselineRound] = ()
    if (stray := live.ledger.stray) is not None:
        reason = f"the result {stray} has no id"
    elif failed := failed_round(system.options, _observed(live, rounds)):
        return _Attempt(failed, live.system, rounds)
    elif len(rounds) == 1 or not results:
        reason = "its results could be read only when the service had stopped"
    elif (baseline := _judged(live, rounds)).system.expected_results is None:
        if is_short and any(each.rule == "lost" for each in baseline.verdict.errors):
            return await _attempt(runner, system, usage, baseline)
        reason = "two rounds on one start had different results"
        discarded = rounds
    elif lossy is not None and len(first.outputs) >= len(lossy.rounds[0].outputs):
        return lossy
    else:
        return baseline
    remark = (
        f"Several scenarios without a restart between them, because {reason}. No action is needed, "
        "but the run is slower."
    )
    comparable = discarded if first.outputs == results else ()
    final = replace(await _on_two_starts(runner, system, usage, comparable), remarks=[remark])
    if final.verdict.errors:
        return final
    harms = in_discarded(system.options, final.system.reference, discarded)
    verdict = replace(final.verdict, findings=[*harms, *final.verdict.findings])
    return replace(final, verdict=verdict)


async def _has_lost_in_second(
    runner: BaselineRunner, live: LiveSystem, rounds: Sequence[BaselineRound]
) -> bool:
    """Return True if the second round lacks results of the first, and they do not come late."""
    if len(rounds[-1].outputs) >= len(rounds[0].outputs) or live.ledger.stray is not None:
        return False
    verdict, _ = judge_baseline(live.system.options, _observed(live, rounds))
    has_loss = any(each.rule == "lost" for each in verdict.errors)
    return has_loss and not await runner.has_more_results(live)


async def _on_two_starts(
    runner: BaselineRunner, system: System, usage: Usage | None, earlier: Sequence[BaselineRound]
) -> _Attempt:
    """Run the test input twice without faults, each time on a fresh service; return the verdict.

    `earlier` is empty, or has two previous runs whose output differed, perhaps because the service
    was not restarted between them. If the first fresh service's outcomes differ from both, the
    verdict is a failure and the second run is skipped.
    """
    async with runner.start(system, usage=usage) as live:
        (first,) = await runner.stop(live, [await runner.at_once(live)])
    if failed := failed_round(system.options, _observed(live, [first])):
        return _Attempt(failed, live.system, [first])
    compared = [judge_baseline(system.options, _observed(live, [e, first]))[0] for e in earlier]
    if compared and all(any(e.id == OTHER_OUTCOMES for e in each.errors) for each in compared):
        return _Attempt(compared[0], live.system, [earlier[0], first])
    async with runner.start(live.system) as live:
        (second,) = await runner.stop(live, [await runner.in_portions(live, first)])
    rounds = [first, replace(second, unstarted=())]  # it has shown that it can start
    return _judged(live, rounds)


def _observed(live: LiveSystem, rounds: Sequence[BaselineRound]) -> BaselineRun:
    system = live.system
    return BaselineRun(
        rounds=rounds,
        is_on_one_start=system.can_share_start,
        profile=system.profile,
        topology=system.topology,
        ids=system.template.ids,
        input_topics=system.template.topics,
        compacted_topics=system.template.compacted,
    )


def _judged(live: LiveSystem, rounds: Sequence[BaselineRound]) -> _Attempt:
    """Compare the two runs without faults, and return the verdict and the updated `System`.

    If they pass, that `System` has the output that is expected under faults.
    """
    verdict, reference = judge_baseline(live.system.options, _observed(live, rounds))
    if reference is None:
        return _Attempt(verdict, live.system, rounds)
    for each in [] if verdict.errors else reference.blind_spots:  # before minutes are spent
        live.system.options.on_long_work(f"Not checked: {each}")
    profile, expected_results = reference.profile, reference.expected_results
    system = replace(live.system, profile=profile, expected_results=expected_results)
    return _Attempt(verdict, system, rounds)


class BaselineRunner:
    """Runs the rounds on live services. Tests of the decisions above pass scripted rounds."""

    start = staticmethod(start_system)

    async def at_once(self, live: LiveSystem, wanted: int = 0) -> BaselineRound:
        """Write all test input at once, without faults, and record how each service behaves.

        `wanted` is the number of output records to wait for, if it is known.
        """
        page, entry = _begin(live, lambda: wanted), live.entry
        early = {
            each: {topic for topic, _ in each.reading.offsets.positions} for each in live.services
        }
        inputs, is_fed = page.copy.inputs, live.system.options.feed is not None
        if is_fed:  # only the first acknowledgement shows that the service has started
            began_s = trio.current_time()
            await live.feed(page, inputs[:1], insists=True)
            await live.progress.wait(lambda state: state.is_fetched, lines=False)
            inputs, calls = inputs[1:], live.round.of(entry.name).calls
            entry.start_s += trio.current_time() - began_s
            entry.start_calls = Counter({c: n for c, n in calls.items() if isinstance(c, Link)})
        await live.feed(page, inputs, insists=True)
        if is_fed:  # the service may acknowledge input before its consumer has started
            await wait_first_result(live, live.limits.stuck_s)
        start_s = max(each.start_s for each in live.services)
        # Without commits, nothing but silence shows that a fed service has finished.
        found = await _finish(live, page, start_s, AUTO_COMMIT_S if is_fed else TIMER_S)
        learn(live, lambda each, profile: after_first_round(live, page, early[each], each, profile))
        live.system = replace(live.system, topology=topology_of(live, page))
        return found

    async def in_portions(self, live: LiveSystem, first: BaselineRound) -> BaselineRound:
        """Write the test input in portions, as fault scenarios do, but without any fault.

        The requests that each service makes for the middle portion are recorded in its `Profile`,
        since faults are later injected at those requests.
        """
        # Late results of the first round, as from an outbox, raise the number to wait for.
        page, profile = _begin(live, lambda: len(first.outputs)), live.system.profile
        portions, tallies = portions_of(page.copy.inputs), live.round.tallies
        await live.feed(page, portions.before, insists=True)
        if profile.is_fed and live.round.number == 1:
            await wait_first_result(live, START_MARGIN * profile.pace.work_s)
        await live.wait_paused()
        before = {name: each.calls.copy() for name, each in tallies.items()}
        await live.feed(page, portions.during, insists=True)
        await live.progress.wait(_has_finished_portion)
        of_work = {name: each.calls - before[name] for name, each in tallies.items()}
        await live.feed(page, portions.meanwhile + portions.after, insists=True)
        found = await _finish(live, page, profile.pace.start_s, AUTO_COMMIT_S)
        record_count = sum(len(each.positions) for each in portions.during)

        def add(service: LiveService, known: Profile) -> Profile:
            summary = first.observed.of(service.name).summary
            known = after_second_round(live, summary, of_work[service.name], service, known)
            return replace(known, record_count=record_count)

        learn(live, add)
        return found

    async def stop(self, live: LiveSystem, rounds: Sequence[BaselineRound]) -> list[BaselineRound]:
        """Stop the services, and record in each `Profile` the requests made during shutdown.

        Returns `rounds`, with any failure of the user's --results command noted in each. Raises
        UserError if a --link proxy or the --feed command has not worked.
        """
        last = rounds[-1]
        killed = await live.stop(may_hurry=last.observed.end != "finished")

        def add(service: LiveService, profile: Profile) -> Profile:
            calls = {**profile.calls, **in_phase(Phase.STOP, live.round.of(service.name).calls)}
            return replace(profile, calls=calls, ignores_sigterm=service.name in killed)

        learn(live, add)
        check_reached(live, last)
        failures = dict(live.lines.failures)
        return [
            replace(each, observed=replace(each.observed, results_failures=failures))
            for each in rounds
        ]

    async def are_results_late(self, system: System, failed: Sequence[BaselineRound]) -> bool:
        """Rerun the round that lacks results, and return True if any come after it has ended.

        Only a run that has failed pays for this wait. A rerun that merely has more luck proves
        nothing.
        """
        first, last = failed[0], failed[-1]
        is_second_short = len(last.outputs) < len(first.outputs)
        async with self.start(system) as live:
            if system.can_share_start or not is_second_short:
                first = await self.at_once(live)
            if is_second_short:
                await self.in_portions(live, first)
            are_late = await self.has_more_results(live)
            await live.stop(may_hurry=True)
        return are_late

    async def has_more_results(self, live: LiveSystem) -> bool:
        """Return True if a further result comes within the time that a late one may take."""
        seen, late_s = live.ledger.version, live.limits.late_s
        live.system.options.on_long_work(
            f"Results are missing. Waiting {late_s:.0f} s for late ones."
        )
        live.progress.resume()
        return await live.progress.allow(lambda _: live.ledger.version != seen, late_s, lines=True)


def _has_finished_portion(state: State) -> bool:
    """Return True if the input is committed, or is fetched and the service has gone silent.

    This waits longer than fault scenarios do, so that all requests for the input are counted.
    """
    return state.is_committed or (state.is_fetched and state.quiet_s >= TIMER_S)


def _begin(live: LiveSystem, wanted: Callable[[], int]) -> Page:
    """Begin a test round without faults, and return the `Page` that tracks its input and output.

    `wanted` returns the number of output records to wait for, or 0 if it is unknown.
    """
    live.begin_round(live.limits)
    for each in live.readings:
        each.skips.topics.clear()  # it may skip records that were there before this round
    page, template = live.open_page(), live.system.template
    usual = RESULTS_A_RECORD * template.record_count + RESULTS_MORE

    def count_results() -> ResultCount:
        count = len(page.outputs)
        return ResultCount(min(count, usual), 0 < wanted() <= count)

    if live.has_read:
        live.progress.begin(count_results, live.limits.stuck_s, live.system.options.timeout_s)
    return page


async def _finish(live: LiveSystem, page: Page, start_s: float, silence_s: float) -> BaselineRound:
    """Wait until the service has processed its input or is stuck, and return what was observed."""
    progress, readings = live.progress, live.readings

    def decide(state: State) -> End | None:
        has_input = live.feeder.is_idle and readings.has_committed(readings.input_ends)
        if has_input and state.quiet_s >= AUTO_COMMIT_S:
            for each in readings:
                each.give_up_on_unread()
        pace = replace(progress.measure(), start_s=start_s)
        end = baseline_end(state, pace, progress.stuck_s, silence_s)
        may_come = live.system.has_late_results and not state.is_complete
        if end == "finished" and may_come and state.stalled_s < live.limits.late_s:
            return None
        # A further group may commit by a timer, and faults are aimed only at those that commit.
        may_commit = any(each.groups.all[1:] and each.behind() for each in readings)
        is_early = state.stalled_s < AUTO_COMMIT_S  # such a group may never be quiet for so long
        return None if end == "finished" and may_commit and is_early else end

    observed = with_end(live, new_round(live), await progress.decide(decide))
    if observed.end == "finished":
        observed = replace(observed, violation=await violation_of(live))
    if readings.committed and not progress.state.is_committed:
        observed = replace(observed, is_consumed=observed.end == "finished")
    seconds = progress.measure().work_s
    rate = len(page.copy.records) / seconds if seconds else None
    return BaselineRound(
        observed=await end_round(live, with_rate(observed, rate)),
        page=page,
        has_read=live.has_read,
        fetched_topics=sorted({topic for each in readings for topic, _ in each.offsets.positions}),
        skipped_topics=sorted(readings.skipped_topics),
        lines_before=len(live.lines.before),
        is_committed=progress.state.is_committed,
        is_writing=bool(page.outputs) and progress.state.quiet_s < observed.limit_s / 2,
        have_left=[
            n for n, e in readings.by_service.items() if e.is_rebalancing and not e.groups.members
        ],
        silent=[e.name for e in live.services if e.is_in_system and is_silent(live, e)],
        unstarted=[each.name for each in live.services if not has_started(live, each)],
        steps={each.name: each.log.kept() for each in live.services},
    )

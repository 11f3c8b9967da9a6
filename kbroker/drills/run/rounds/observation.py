"""Collects the facts about a round into `Observations`, from which its verdict is computed."""

from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.events.observations import Observations, ServiceRound
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.plan.waiting import is_consumed, timeout_of
from kbroker.drills.report_types import DrillFinding, Moment
from kbroker.drills.run.results.kafka_errors import errors_since, missing_topics
from kbroker.harness.check.incidents import EVICTION, NEW_START
from kbroker.harness.control.reports import incident_text

if TYPE_CHECKING:
    from kbroker.drills.events.observations import End
    from kbroker.drills.run.context.processes import RoundProcesses
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.harness.check.incidents import Incident

_NO_FAULT: Final = Scenario()
POLLING_S: Final = 12.0  # longer than a stock client lets a fetch wait; kafka-go has 10 s


def new_round(live: LiveSystem, scenario: Scenario = _NO_FAULT) -> Observations:
    """Return empty `Observations` for the current round."""
    services = {each.name: ServiceRound(name=each.name) for each in live.services}
    return Observations(
        number=live.round.number, scenario=scenario, services=services, target=live.round.target
    )


def with_end(live: LiveSystem, observed: Observations, end: End) -> Observations:
    """Add how the round has ended, and how far each service has got with its input.

    Call this before the services are stopped, since they may then still commit offsets and leave
    their groups.
    """
    progress, options = live.progress, live.system.options
    timeout_s = timeout_of(options.timeout_s, observed.scenario) or 0.0
    # With these ends, a service fetches records again and again without finishing them.
    is_looping = end in ("exits", "evictions", "unrecovered")
    has_all = not (is_looping or live.round.has_withheld) and is_consumed(progress.state, live.pace)
    return replace(
        observed,
        services={e.name: _with_position(live, e, observed.of(e.name), end) for e in live.services},
        end=end,
        limit_s=timeout_s if end == "timeout" else progress.stuck_s,
        is_consumed=end == "finished" or has_all,
        feed_failure=None if live.feeder.is_idle else live.feeder.failure,
    )


def _with_position(
    live: LiveSystem, service: LiveService, seen: ServiceRound, end: End
) -> ServiceRound:
    """Add whether a service has caught up with its input, is in its group, and still fetches."""
    reading = service.reading
    is_done = reading.has_committed(reading.input_ends) if reading.commits else True
    is_done = is_done and reading.is_drained and not reading.is_rebalancing
    keeps_exiting = end == "exits" and service.instances.last_exit is not None
    return replace(
        seen,
        has_caught_up=end == "finished" or (is_done and not keeps_exiting),
        behind=reading.behind(),
        has_group=live.profile_of(service).has_group,
        has_members=bool(reading.groups.members),
        is_polling=trio.current_time() - service.log.polled_s < POLLING_S,
    )


def with_processes(live: LiveSystem, observed: Observations) -> Observations:
    """Add each service's last exit, its printed output, and whether it has skipped input."""
    for each in live.services:
        last_exit = each.instances.last_exit
        seen = replace(
            observed.of(each.name),
            exit=None if last_exit is None else last_exit.text,
            exit_status=None if last_exit is None else last_exit.status,
            has_skipped=each.reading.skips.has_hit_input,
            output=each.instances.supervisor.output,
        )
        observed = observed.with_service(seen)
    return observed


def with_stop(observed: Observations, processes: RoundProcesses) -> Observations:
    """Add how the targeted service has reacted to SIGTERM and to a second instance."""
    stopping, shares_no_group = processes.stopping, processes.shares_no_group
    return observed.with_service(
        replace(observed.hit, stopping=stopping, shares_no_group=shares_no_group)
    )


def with_rate(observed: Observations, records_per_second: float | None) -> Observations:
    transcript = replace(observed.transcript, records_per_second=records_per_second)
    return replace(observed, transcript=transcript)


async def end_round(live: LiveSystem, observed: Observations) -> Observations:
    """End a round, and add the checker's findings, Kafka's error responses and the timeline."""
    monitor, checking, hub = live.sandbox.monitor, live.sandbox.checking, live.sandbox.hub
    began_s, ready_s = live.round.began_s, live.sandbox.began_s + live.start_s
    live.interceptor.forget_fault()
    live.ledger.end_round(live.round.number)
    outcome = await checking.outcome(is_final=True, clear=True)
    await checking.start_afresh()
    noted = monitor.timeline.moments()
    signals = [each for each in noted if each.kind == "process" and each.text.startswith("SIG")]
    incidents = [_as_caused(each, observed.scenario) for each in outcome.incidents]
    since_s = max(began_s, ready_s)
    for each in live.services:
        tally, listener = live.round.of(each.name), each.listener
        errors = await errors_since(hub, since_s, listener)
        found = outcome.findings if listener is None else outcome.findings_of(listener)
        seen = replace(
            observed.of(each.name),
            summary=tally.summary,
            errors=errors,
            missing_topics=await missing_topics(hub, errors, since_s, ready_s, listener),
            findings=[DrillFinding(**asdict(finding), service=each.name) for finding in found],
            has_new_group=tally.has_new_group,
        )
        observed = observed.with_service(seen)
    transcript = replace(
        observed.transcript,
        faults=[
            *dict.fromkeys(f"{each.actor} got {each.text}" for each in signals),
            *(each.text for each in noted if each.kind == "fault"),
            *(incident_text(asdict(each)) for each in incidents if each is not None),
        ],
        unchecked=outcome.unchecked,
        timeline=[
            Moment(time=max(at - began_s, 0.0), kind=kind, actor=actor, text=text, failure=failure)
            for at, kind, actor, text, failure in noted
        ],
        moments_left_out=monitor.timeline.count - len(noted),
        seconds=trio.current_time() - began_s,
    )
    return replace(
        with_processes(live, observed),
        started_s=live.sandbox.began_s,
        began_s=began_s,
        ended_s=trio.current_time(),
        transcript=transcript,
    )


def _as_caused(seen: Incident, scenario: Scenario) -> Incident | None:
    """Return a logged incident with its true cause, if the scenario stops a service instance.

    kbroker removes the dead instance's member from its group, which looks like an eviction. Returns
    None for that eviction, and blames the restart for the incidents that follow.
    """
    if not scenario.ends_instance:
        return seen
    if seen.kind == "evicted":
        return None
    return replace(seen, cause=NEW_START) if seen.cause == EVICTION else seen

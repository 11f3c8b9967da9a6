"""Judges whether each service of a system has taken part in the calm run. It does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.common.text import suggestion
from kbroker.drills.judging import own_finding
from kbroker.drills.results import ServiceResult
from kbroker.drills.wording import COMMAND_FAILED, names_text

from .outputs import lines_of

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.options import Options
    from kbroker.drills.results import DrillFinding

    from .chain import Chain
    from .system import System

_NO_END: Final = "another service reads each topic with results"


def exit_finding(message: str, played: Played, *, has_started: bool) -> DrillFinding:
    """Return the error on a service that has exited by itself."""
    if (played.exit or "").startswith("exited with status 0"):
        cause = "It ends without an error, or goes into the background."
        fix = "give a command that keeps running, and stays in the foreground"
    elif has_started:
        cause, fix = "It fails at its work, or when it is started again.", "see its output"
    else:
        cause = "It cannot start: a program, a module or a setting may be missing."
        fix = "see its output, and try its command with `kbroker run -- COMMAND`"
    return own_finding(
        COMMAND_FAILED,
        f"{message} It {played.exit}",
        cause=cause,
        fix=fix,
        service=played.service,
        is_of_setup=not has_started,
    )


def failed_start(played: Played, unstarted: Collection[str], symptom: str) -> DrillFinding | None:
    """Return the error on a service that has exited, and has never done any work.

    `symptom` says how that shows in a service that is not part of a system.
    """
    for own in (e for e in played.views if e.exit is not None and e.service in unstarted):
        what = f"{own.service} does not start." if own.service else f"The service {symptom}."
        return exit_finding(what, own, has_started=False)
    return None


def absent_service(played: Played, silent: Sequence[str]) -> DrillFinding | None:
    """Return the error on a service that keeps exiting, or is `silent` in Kafka and on links."""
    if not played.services:
        return None
    for own in played.views:
        if own.exit is not None and (played.end != "finished" or own.service in silent):
            return exit_finding(f"{own.service} does not keep running.", own, has_started=True)
    for name in silent:
        return own_finding(
            COMMAND_FAILED,
            f"{name} never used Kafka, and no other service called it through a link.",
            cause="It uses another broker, or takes longer to start.",
            fix="make it connect to its own KAFKA_BOOTSTRAP_SERVERS, or raise --patience. If it "
            "only responds to other services, give them a link to it",
            service=name,
        )
    return None


def slowest(played: Played) -> Played:
    """Return the round of the service that has not finished, or else the round itself."""
    return next((each for each in played.views if not each.is_consumed), played)


def exits_in(played: Played) -> list[DrillFinding]:
    """Return a warning for each service of a system that has worked only after a restart."""
    return [
        own_finding(
            COMMAND_FAILED,
            f"{each.service} was started again without any trouble. It {each.exit}",
            level="warning",
            fix="see its output",
            service=each.service,
        )
        for each in played.views
        if each.service and each.exit is not None
    ]


def unverifiable_promise(
    options: Options, chain: Chain, sources: Collection[str]
) -> DrillFinding | None:
    """Return an error if no result of the calm run falls under a promise of exactly-once."""
    for topic in (each for each in options.exactly_once if each not in sources):
        message = f"--exactly-once {topic}: the calm run wrote no result there."
        return own_finding(
            COMMAND_FAILED,
            message + suggestion(topic, sources),
            fix="name a topic that a service writes",
        )
    if not chain.is_system:
        return None
    fix = "give the last service a command for its results"
    for each in options.services:
        if (each.expect or each.is_ordered) and not chain.sources_of(each.name, sources):
            message = f"The promise of {each.name} cannot be checked, since it has no results."
            return own_finding(COMMAND_FAILED, message, fix=fix, service=each.name)
    if _is_once_nowhere(options, chain, sources) and not options.invariant:
        message = f"exactly-once cannot be checked: {_NO_END}."
        return own_finding(
            COMMAND_FAILED, message, fix=f"{fix}, or name a topic with --exactly-once"
        )
    return None


def _is_once_nowhere(options: Options, chain: Chain, sources: Collection[str]) -> bool:
    """Return True if a system promises exactly-once, but none of its results falls under that."""
    places = ((each, writer) for each in sources for writer in chain.writers_of(each))
    is_promised = chain.is_system and options.expect == "exactly-once"
    return is_promised and not any(chain.is_once(options, *each) for each in places)


def unchecked_services(system: System, sources: Collection[str]) -> list[str]:
    """Return what the drills cannot show of the services of a system."""
    chain, found = system.chain, []
    if _is_once_nowhere(system.options, chain, sources):
        found.append(
            f"exactly-once, since {_NO_END}. Repeats that keep the invariant go unnoticed."
        )
    for name, profile in system.profile.services.items():
        is_idle = profile.reads and not profile.inputs and profile.is_downstream
        if lines_of(name) not in sources and not profile.writes and not chain.nodes[name].callees:
            found.append(f"The work of {name}, since it has no results.")
        elif is_idle and not profile.writes:
            topics = names_text(sorted(profile.reads))
            found.append(f"The work of {name}, since the calm run wrote nothing to {topics}.")
    return found


def service_results(system: System) -> list[ServiceResult]:
    """Describe the services of a system for its report."""
    found = []
    for each in system.options.services if system.options.named_services else ():
        profile = system.profile_of(each.name)
        result = ServiceResult(
            name=each.name,
            reads=sorted(profile.reads),
            writes=sorted(profile.writes),
            calls=sorted({*each.callees.values()}),
            links=[name for name in each.links if name not in each.callees],
            has_results=each.results is not None,
            takes_input=bool(profile.calls) and not profile.is_downstream,
        )
        found.append(result)
    return found

"""Checks that each service has started and has kept running during the baseline run."""

from typing import TYPE_CHECKING

from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import regraded
from kbroker.drills.own_findings import command_error

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from kbroker.drills.events.observations import Observations, ServiceRound
    from kbroker.drills.report_types import DrillFinding


def exit_finding(message: str, service: ServiceRound, *, has_started: bool) -> DrillFinding:
    """Return the error for a service that has exited although the drill did not stop it."""
    if service.exit_status == 0:
        cause = "It ends without an error, or goes into the background."
        fix = "give a command that keeps running, and stays in the foreground"
    elif has_started:
        cause, fix = "", "see its output"
    else:
        cause = "It ends with an error before it has done any work."
        fix = "see its output, and try its command with `kbroker run -- COMMAND`"
    message += f" It {service.exit}"
    return command_error(message, cause, fix, service=service.name, is_of_setup=not has_started)


def failed_start(
    observed: Observations, unstarted: Collection[str], symptom: str
) -> DrillFinding | None:
    """Return an error if a service has exited before it ever did any work, or else None.

    `symptom` completes the message "The service ..." if the drill has only one service.
    """
    for name, own in observed.services.items():
        if own.exit is not None and name in unstarted:
            what = f"{name} does not start." if observed.is_system else f"The service {symptom}."
            return exit_finding(what, own, has_started=False)
    return None


def absent_service(observed: Observations, silent: Sequence[str]) -> DrillFinding | None:
    """Return an error if one of several services keeps exiting or does nothing, or else None.

    `silent` names the services that have neither used Kafka nor been called through one of the
    drill's proxies.
    """
    if not observed.is_system:
        return None
    for own in observed.services.values():
        if own.exit is not None and (observed.end != "finished" or own.name in silent):
            return exit_finding(f"{own.name} does not keep running.", own, has_started=True)
    for name in silent:
        return command_error(
            f"{name} never used Kafka, and no other service called it through a link.",
            cause="",
            fix="make it connect to its own KAFKA_BOOTSTRAP_SERVERS, or raise --patience. If it "
            "only responds to other services, give them a link to it",
            service=name,
        )
    return None


def exits_in(observed: Observations) -> Iterator[DrillFinding]:
    """Yield a finding for each service that worked only after a restart, if there are several."""
    for name, each in observed.services.items():
        if observed.is_system and each.exit is not None:
            message = f"{name} was started again without any fault. It {each.exit}"
            found = command_error(message, cause="", fix="see its output", service=name)
            yield regraded(found, Fact.WORKED_AFTER_RESTART)

"""Decides whether a scenario that found no problem has tested enough to count as `ok`.

The event log must show that each of its faults happened, and that the service worked afterwards.
An attempt to inject a fault is not enough.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from .observations import Observations

INHERITED: Final = "the service had not recovered from the round before"


def why_not_happened(observed: Observations) -> str | None:
    """Return why the events do not show that all of a scenario's faults happened, or None."""
    if observed.hit.summary.survivors.is_seen:
        return (
            "a process of the service escaped the signal and kept fetching. If it runs in a "
            "container or as a daemon, pass a --signal-command"
        )
    needed = ((fault, proof) for fault in observed.scenario.faults for proof in fault.evidence)
    return next(
        (each[1].missing for each in needed if each not in observed.hit.summary.proved), None
    )


def why_not_recovered(observed: Observations) -> str | None:
    """Return why the events do not show that the service worked after the faults, or None."""
    if not observed.hit.summary.has_input_since_faults:
        return "the service took no input after the fault"
    return None if observed.end == "finished" else "the service did not finish after the fault"

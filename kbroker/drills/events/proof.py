"""Decides whether a round without any harm counts as `ok`.

A round is `ok` only if the log shows that each of its faults happened, and that the service
worked afterwards. Only events count as evidence, and not what the code that ran the round
intended.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from .observations import Observations

INHERITED: Final = "the service had not recovered from the round before"


def why_not_happened(observed: Observations) -> str | None:
    """Return why a fault of the round is not proven to have happened, or None if all are."""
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
    """Return why the service is not proven to work after the faults, or None if it is."""
    if not observed.hit.summary.has_input_since_faults:
        return "the service took no input after the fault"
    return None if observed.end == "finished" else "the service did not finish after the fault"

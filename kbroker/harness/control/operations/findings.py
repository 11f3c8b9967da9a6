"""Lists the mistakes of clients that the checker has found."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.reports import account_text, findings_text, has_seen_nothing, seen_text
from kbroker.harness.control.signatures import About

if TYPE_CHECKING:
    from kbroker.harness.check.checker import CheckOutcome


async def find(
    hub: Hub,
    running: Annotated[
        bool, About("the clients still run, so leave out what they may yet put right")
    ] = False,
    clear: Annotated[
        bool, About("forget the findings afterwards, so that they fail nothing")
    ] = False,
) -> Fields:
    """List the mistakes of clients that --check has found, errors first.

    Returns them as `findings`, and as text for people in `report`. `seen` counts what was checked.
    `incidents` lists what the application was put through, and `account` is the text of that for a
    test that has failed although there is no error.
    """
    if hub.checking is None:
        raise ControlError("The checker is off. Start the broker with --check, or check=True.")
    outcome = await hub.checking.outcome(is_final=not running, clear=clear)
    seen, incidents = asdict(outcome.seen), [asdict(each) for each in outcome.incidents]
    has_errors = any(each.level == "error" for each in outcome.findings)
    needs_account = bool(incidents) or (hub.chaos is not None and not has_seen_nothing(seen))
    return {
        "findings": [asdict(each) for each in outcome.findings],
        "unchecked": outcome.unchecked,
        "allowed": outcome.allowed,
        "report": report_text(outcome),
        "seen": seen,
        "summary": seen_text(seen),
        "incidents": incidents,
        "account": account_text(incidents) if needs_account and not has_errors else "",
    }


def report_text(outcome: CheckOutcome) -> str:
    findings = [asdict(each) for each in outcome.findings]
    found = {"findings": findings, "allowed": outcome.allowed, "unchecked": outcome.unchecked}
    return findings_text(found | {"seen": asdict(outcome.seen)})

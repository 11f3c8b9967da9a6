"""Lists the mistakes of clients that the checker has found."""

from dataclasses import asdict
from typing import Annotated

from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.schema import About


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

    Returns them as `findings`, and as text for people in `report`.
    """
    if hub.checking is None:
        raise ControlError("The checker is off. Start the broker with --check, or check=True.")
    from kbroker.harness.check.findings import report_text

    outcome = await hub.checking.outcome(is_final=not running, clear=clear)
    return {
        "findings": [asdict(each) for each in outcome.findings],
        "unchecked": outcome.unchecked,
        "allowed": outcome.allowed,
        "report": report_text(*outcome),
    }

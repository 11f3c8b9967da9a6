"""Creates and sorts the findings that drills of test suites and of services both use."""

from typing import Any, get_args

from kbroker.harness.check.findings import LEVELS

from .bug_grouping import harm_of
from .report_types import DrillFinding, Harm
from .wording import COMMAND_FAILED, OWN_RULES


def own_finding(rule: str, message: str, **fields: Any) -> DrillFinding:
    """Create an error-level finding of the drill itself, not of the checker of Kafka requests."""
    texts = dict.fromkeys(("cause", "fix", "client_id", "software"), "")
    place = dict.fromkeys(("topic", "partition", "group"))
    rest = {"level": "error", "offsets": [], "provoked_by": [], "count": 1}
    return DrillFinding(rule=rule, message=message, **{**texts, **place, **rest, **fields})


def command_error(message: str, cause: str, fix: str, **fields: Any) -> DrillFinding:
    return own_finding(COMMAND_FAILED, message, cause=cause, fix=fix, **fields)


def setup_error(message: str, fix: str, service: str = "") -> DrillFinding:
    """Create the error for a command or an option that keeps the drills from testing anything."""
    return own_finding(COMMAND_FAILED, message, fix=fix, service=service, is_of_setup=True)


def worst_first(finding: DrillFinding) -> tuple[int, int, int]:
    """Return a sort key: errors first, then actual failures before risks, then by category."""
    is_risk = finding.rule not in OWN_RULES
    return LEVELS.index(finding.level), is_risk, get_args(Harm).index(harm_of(finding))


def clause_of(finding: DrillFinding) -> str:
    """Format a finding as the reason that is printed after a drill's name and result."""
    message = finding.message.removesuffix(".")
    if finding.rule == COMMAND_FAILED:
        return message[:1].lower() + message[1:]
    return f"{finding.rule}: {message}"

"""Names the failures that are only warnings, since correct services have them too. No I/O."""

from typing import TYPE_CHECKING

from kbroker.drills.faults.fault import Does, Exemption

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from kbroker.drills.report_types import DrillResult
    from kbroker.drills.round_verdicts import Verdict


def tolerated_harms(drills: Sequence[DrillResult], verdicts: Mapping[str, Verdict]) -> list[str]:
    """Name the tolerated failures, such as "duplicates at a clean restart", in drills that warned.

    `verdicts` has the verdict on each scenario, by the scenario's name.
    """
    scenarios = (scenario for each in drills if each.has_warning for scenario in each.scenarios)
    warned = (verdicts[each.name] for each in scenarios if each.result == "warning")
    return list(dict.fromkeys(name for each in warned for name in _harms_in(each)))


def _harms_in(verdict: Verdict) -> Iterator[str]:
    scenario = verdict.observed.scenario
    rules = {each.rule for each in verdict.findings if each.level == "warning"}
    rules -= {each.rule for each in verdict.suspected}  # these are warnings for another reason
    if (
        "duplicated" in rules
        and scenario.does(Does.STOP_GRACEFULLY)
        and not scenario.exempts(Exemption.DUPLICATES)
    ):
        yield "duplicates at a clean restart"
    if "stuck" in rules and scenario.bad_record is not None:
        is_valid = not scenario.has_unreadable_record
        record = "an unusual but valid record" if is_valid else "an unreadable record"
        yield f"getting stuck at {record}"

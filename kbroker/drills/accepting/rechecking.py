"""Decides whether a failure listed in `[[accept]]` has been fixed. It does no I/O.

One passing round proves little, because a race passes now and then. So the first scenario of an
entry must pass several times, and the rarer the failure was when it was accepted, the more often.
If the scenario's name matches several services or targets, each one that was run must pass that
often.
"""

from dataclasses import asdict
from typing import TYPE_CHECKING, Final

from kbroker.drills.plan.fixed import kept_scenarios
from kbroker.drills.plan.ranking import is_long_wait
from kbroker.drills.report_types import AcceptedResult
from kbroker.drills.wording import COMMAND_FAILED

from .matching import is_round_of, stands_for
from .tables import counts_in

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import Accepted
    from kbroker.drills.round_verdicts import FinalVerdicts, Verdict

LUCK_MAX: Final = 0.05  # the highest allowed chance of reporting an unfixed bug as fixed
PASSES_MAX: Final = 5  # a failure that would need more passes is never reported as fixed
_ASSUMED: Final = (2, 3)  # the failures and reruns, if an entry has no `frequency`
# A round with one of these findings has incomplete results, so it cannot prove another harm fixed.
_MASKING: Final = (COMMAND_FAILED, "stuck", "uncommitted", "wrong")


def state_of(number: int, entry: Accepted, verdicts: FinalVerdicts) -> AcceptedResult:
    """Return whether an accepted failure still fails, no longer fails, or was not checked.

    `number` is the position of the entry in the options file, from 1.
    """
    rounds = [(scenario, each) for scenario in verdicts for each in verdicts.on_rounds(scenario)]
    seen = dict.fromkeys(c for c, e in rounds if any(number in f.accepted_by for f in e.findings))
    listed = [name for each in entry.scenarios for name in each.split(",")]
    passes = {
        e: min(passes_by_scenario(entry, e, verdicts).values(), default=0) for e in entry.scenarios
    }
    # The same harm in one of the entry's scenarios may be this bug, even with another cause or
    # topic.
    doubted = {name for name in passes if any(_has_harm(entry, name, v) for _, v in rounds)}
    passed = [name for name, count in passes.items() if count and name not in doubted]
    first = passes[entry.scenarios[0]]
    is_gone = len(passed) == len(passes) and is_evidence(entry, first)
    return AcceptedResult(
        **asdict(entry),
        state="still fails" if seen else "no longer fails" if is_gone else "not checked",
        seen_in=[*map(str, seen)],
        unlisted=[str(each) for each in seen if not any(stands_for(e, each) for e in listed)],
        passed_in=passed,
        passes=first,
    )


def scenarios_to_recheck(
    options: Options, number: int, verdicts: FinalVerdicts
) -> Iterator[tuple[Scenario, ...]]:
    """Yield scenarios to rerun until it is clear whether an accepted failure has been fixed.

    `number` is the position of its `[[accept]]` entry, from 1. Each item has scenarios to run in
    order. The caller adds their verdicts to `verdicts` before it takes the next item.
    """
    entry = options.accepted[number - 1]
    # The search has run one round already, so this leaves one spare for a fault that misses.
    for _ in range(PASSES_MAX * len(passes_by_scenario(entry, entry.scenarios[0], verdicts))):
        if not needs_more_rounds(state_of(number, entry, verdicts)):
            return
        if any(map(is_long_wait, scenarios := _least_passed(entry, options, verdicts))):
            return
        yield scenarios


def _least_passed(
    entry: Accepted, options: Options, verdicts: FinalVerdicts
) -> tuple[Scenario, ...]:
    """Return the scenarios to rerun for an `[[accept]]` entry, on the service with fewest passes.

    They are the first item of the entry's `scenarios`, which may be a sequence.
    """
    services = [each.name for each in options.named_services]
    *earlier, _ = kept_scenarios(entry.scenarios[0], options.link_names, services)
    passes = passes_by_scenario(entry, entry.scenarios[0], verdicts)
    last = min(passes, key=passes.__getitem__)
    observed = sorted(verdicts, key=lambda each: each.service != last.service)
    return (*(next(filter(each.stands_for, observed), each) for each in earlier), last)


def passes_by_scenario(entry: Accepted, name: str, verdicts: FinalVerdicts) -> dict[Scenario, int]:
    """Count how often each scenario that matches `name` ran without the failure in `entry`.

    If `name` is a comma-separated sequence of scenarios, only the last one is counted.
    """
    last = name.rpartition(",")[2]
    passes: dict[Scenario, int] = {}
    for each in (each for scenario in verdicts for each in verdicts.on_rounds(scenario)):
        if stands_for(last, scenario := each.observed.scenario):
            passes[scenario] = passes.get(scenario, 0) + _has_passed(entry, name, each)
    return passes


def is_evidence(entry: Accepted, passes: int) -> bool:
    """Return True if this many passing rounds make it unlikely that an accepted bug remains."""
    failures, repeats = counts_in(entry.frequency) or _ASSUMED
    luck = 1.0
    for count in range(passes):  # by Laplace's rule of succession
        luck *= (repeats - failures + count + 1) / (repeats + count + 2)
    return luck <= LUCK_MAX


def needs_more_rounds(result: AcceptedResult) -> bool:
    """Return True if an accepted failure seems fixed, and a few more passes would prove that."""
    has_passed = set(result.passed_in) == set(result.scenarios)
    return result.state == "not checked" and has_passed and is_evidence(result, PASSES_MAX)


def _has_passed(entry: Accepted, name: str, verdict: Verdict) -> bool:
    """Return True if a round ran the named scenario properly, without the accepted failure."""
    observed = verdict.observed
    is_proved = observed.unreached is None and not observed.is_void and not verdict.errors
    is_clean = _harms(verdict).isdisjoint((entry.harm, *_MASKING))
    return is_round_of(name, observed) and is_proved and is_clean


def _has_harm(entry: Accepted, name: str, verdict: Verdict) -> bool:
    return is_round_of(name, verdict.observed) and entry.harm in _harms(verdict)


def _harms(verdict: Verdict) -> set[str]:
    return {each.rule for each in verdict.findings if each.level != "note" or each.accepted_by}

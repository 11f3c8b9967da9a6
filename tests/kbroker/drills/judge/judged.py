"""Judges a round of a single service whose seed has no ids, given its results."""

from dataclasses import replace

from tests.kbroker.drills.samples import (
    PROMPT,
    expected_results_of,
    observed,
    options,
    page_with,
    profile,
    records,
    verdict_on,
)

BASELINE = records("1", "2", "3")


ONCE = {"expect": "exactly-once"}


def outcome(outputs, name="work.45+sigkill", **facts):
    return page_with(outputs), observed(name, **facts)


def excusing(exemptions, outputs, **facts):
    page, round_ = outcome(outputs, "write+down", **facts)
    fault = replace(round_.scenario.faults[0], exemptions=exemptions)
    return page, replace(round_, scenario=replace(round_.scenario, faults=(fault,)))


def judged(left, baseline=BASELINE, pace=PROMPT, seen=(), **asked):
    page, round_ = left
    differences = expected_results_of(baseline).differences_in(page, page.outputs)
    seen = profile(pace=pace, **dict(seen))
    return list(verdict_on(options(**asked), round_, differences, seen).findings)


def summary(findings):
    return [(each.rule, each.level) for each in findings]

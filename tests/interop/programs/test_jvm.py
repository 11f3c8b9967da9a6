"""Each finding on a JVM framework recurs in its scenario, and the fix in its report avoids it."""

from typing import NamedTuple

import pytest

from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS

from .catalogue import drill_program
from .jvm import PROGRAMS

pytestmark = pytest.mark.full


class Case(NamedTuple):
    program: str
    scenario: str  # as `--only` takes it
    rule: str
    fix: str  # a part of the fix that the report names


CASES = (
    Case("kafka-connect", "unreadable-record", "stuck", "errors.tolerance=all"),
    Case("quarkus", "unreadable-record", "stuck", "failure-strategy=dead-letter-queue"),
    Case("quarkus-mailer", "mailer.1+reset", "lost", "@Retry"),
    Case("spring-send", "crash-during-write", "lost", "KafkaTemplate.send()"),
    Case("spring-json", "unreadable-record", "stuck", "ErrorHandlingDeserializer"),
    Case("streams-totals", "crash-before-commit", "wrong", "processing.guarantee=exactly_once_v2"),
)


def test_each_known_bug_of_a_framework_that_claims_a_test_has_a_case():
    tested = (each for each in KNOWN_BUGS if each.test and each.program in PROGRAMS)
    assert {(e.program, e.scenarios[0], e.harms[0]) for e in tested} <= {each[:3] for each in CASES}


each_case = pytest.mark.parametrize("case", CASES, ids=lambda case: case.program)


@each_case
def test_the_report_of_a_finding_names_the_fix_of_the_framework(case):
    result = drill_scenario(case.program, case.scenario)

    (finding,) = [each for each in result.findings if each.rule == case.rule]
    assert case.fix in finding.fix


@each_case
def test_a_program_with_the_suggested_fix_passes_its_drill_without_a_warning(case):
    result = drill_scenario(f"{case.program}-fixed", case.scenario)

    assert result.result == "ok"
    assert not result.has_warning


def drill_scenario(program, scenario):
    """Drill a program in one scenario, and return the result of that scenario."""
    report = drill_program(program, only=[scenario])
    baseline, result = report.drills[0], report.drills[-1]
    assert baseline.result == "ok"
    return result

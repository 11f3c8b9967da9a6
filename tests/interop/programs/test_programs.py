"""Each finding that was confirmed on Apache Kafka 4.4 comes again, and its setting avoids it."""

import faulthandler

import pytest

from kbroker.drills.reports import text

from .catalogue import FINDINGS, PATIENCE_S, drill_program

pytestmark = pytest.mark.full


def drill_cell(name, cell):
    """Return the result of the cell's drill."""
    faulthandler.cancel_dump_traceback_later()  # pytest's watchdog; a first run compiles librdkafka
    report = drill_program(name, only=[cell], patience=PATIENCE_S)
    print(*map(text.line, report.drills), text.details(report), sep="\n")
    _, result = report.drills
    return result


def rules_of(result):
    return {each.rule for each in result.findings if each.level != "note"}


@pytest.mark.parametrize(("name", "cell", "rule"), FINDINGS)
def test_a_program_written_from_its_librarys_docs_fails_with_the_known_finding(name, cell, rule):
    result = drill_cell(name, cell)

    assert result.result == "failed"
    assert rule in rules_of(result)


@pytest.mark.parametrize(("name", "cell"), [each[:2] for each in FINDINGS])
def test_the_fixed_program_passes(name, cell):
    result = drill_cell(f"{name}-fixed", cell)

    assert result.result == "ok"
    assert not result.has_warning

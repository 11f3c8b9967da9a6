"""Each finding that was confirmed on Apache Kafka 4.4 comes again, and its setting avoids it."""

import pytest

from kbroker.testing.drills.reports import text

from .catalogue import drill_program

pytestmark = pytest.mark.full

PATIENCE_S = 15  # a hang is awaited in full, and the default is a minute
TRIES_MAX = 4

FINDINGS = [
    ("sarama", "write+down", "stuck"),
    ("sarama", "end+fencing", "lost"),
    ("confluent-javascript", "write+sigterm", "repeated"),
    ("aiokafka", "write+second-instance", "repeated"),
]
# These depend on what the client is doing when a broker stops, so a round may miss them.
RACES = [
    ("kafka-go", "idle+rolling-restart", "lost"),
    ("confluent-javascript", "idle+rolling-restart", "stuck"),
    ("quix-streams", "idle+rolling-restart", "stuck"),
]


def drill_cell(name, cell):
    """Return the result of the cell's drill."""
    report = drill_program(name, only=[cell], patience=PATIENCE_S)
    print(*map(text.line, report.drills), text.details(report), sep="\n")
    _, result = report.drills
    return result


def rules_of(result):
    return {each.rule for each in result.findings if each.level != "note"}


@pytest.mark.parametrize(("name", "cell", "rule"), FINDINGS)
def test_a_program_that_follows_its_docs_fails(name, cell, rule):
    result = drill_cell(name, cell)

    assert result.result == "failed"
    assert rule in rules_of(result)


@pytest.mark.parametrize(("name", "cell", "rule"), RACES)
def test_a_race_is_found_within_a_few_tries(name, cell, rule):
    assert any(rule in rules_of(drill_cell(name, cell)) for _ in range(TRIES_MAX))


@pytest.mark.parametrize(("name", "cell"), [each[:2] for each in FINDINGS + RACES])
def test_the_fixed_program_passes(name, cell):
    result = drill_cell(f"{name}-fixed", cell)

    assert result.result == "ok"
    assert not result.has_warning

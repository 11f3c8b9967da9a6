"""Each known bug that its table marks as tested comes again, and a tested fix avoids it."""

import faulthandler

import pytest

from .catalogue import FINDINGS, PATIENCE_S, TESTED, drill_program

pytestmark = pytest.mark.full


def drill_scenario(name, scenario):
    """Return the result of the scenario's drill."""
    faulthandler.cancel_dump_traceback_later()  # pytest's watchdog; a first run compiles librdkafka
    _, result = drill_program(name, only=[scenario], patience=PATIENCE_S).drills
    return result


@pytest.mark.parametrize("bug", TESTED, ids=lambda bug: f"{bug.program}-{bug.scenarios[0]}")
def test_a_known_bug_comes_again_and_is_blamed_on_its_library_only_if_it_has_a_sign(bug):
    result = drill_scenario(bug.program, bug.scenarios[0])

    found = next(e for e in result.findings if e.rule == bug.harms[0] and e.level != "note")
    assert result.result == "failed" or bug.test == "bug"  # some of their faults only warn
    if bug.sign is None:
        assert not found.library_bug
    else:
        assert bug.symptom.replace("`", "") in found.library_bug
        assert found.fix == bug.fix.replace("`", "")


@pytest.mark.parametrize(("name", "scenario"), [each[:2] for each in FINDINGS])
def test_the_fixed_program_passes(name, scenario):
    result = drill_scenario(f"{name}-fixed", scenario)

    assert result.result == "ok"
    assert not result.has_warning

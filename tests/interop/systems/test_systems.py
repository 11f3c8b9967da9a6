"""No drill blames a correct system, and a planted bug is blamed on its own service."""

import pytest

from tests.interop.runner import drill

from .catalogue import BUGS, SYSTEMS, program

pytestmark = pytest.mark.full


def test_each_service_has_one_planted_bug():
    services = [(name, each) for name, system in SYSTEMS.items() for each in system.services]
    assert [(each.system, each.service) for each in BUGS] == services


@pytest.mark.parametrize("name", SYSTEMS)
def test_a_correct_system_passes_the_essential_faults(name):
    report = drill(program(name), budget=0).report

    assert not report.has_failed
    assert report.missing_essentials == []
    assert report.never_hit == []
    assert [each.name for each in report.services] == list(SYSTEMS[name].services)


@pytest.mark.parametrize("bug", BUGS, ids=lambda each: f"{each.system}-{each.service}")
def test_the_first_bug_names_the_faulty_service_and_its_harm(bug):
    report = drill(program(bug.system, bug.service), only=[bug.scenario], patience=20).report

    assert report.drills[0].result == "ok", "the baseline run must not show it"
    assert report.bugs, f"{bug.service} {bug.mistake}"
    first = report.bugs[0]
    found = first.example.findings[0]
    assert first.harm == bug.harm
    if found.sources == ["--invariant"]:
        # Any service after that one could have asked for the refund, so none is blamed.
        assert (found.service, found.headline.endswith(f"in {bug.service}.")) == ("", True)
    else:
        assert found.service == bug.service

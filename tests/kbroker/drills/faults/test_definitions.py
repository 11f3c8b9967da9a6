"""Each fault is complete in its definition, and no other code knows its name."""

import ast
import re
from pathlib import Path

import pytest

import kbroker
from kbroker.drills.faults import definitions
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.essentials import ESSENTIALS
from kbroker.drills.faults.fault import Concerns, Does, Exemption, Fault, Load, Target, Timing
from kbroker.drills.faults.moments import ANY_LINK
from tests.kbroker.drills.samples import legal_scenarios, scenario

ROOT = Path(kbroker.__file__).parent
DEFINITIONS = Path(definitions.__file__).parent
# The named drills and the essential faults are lists of scenarios, by the names that users give.
LISTS = ("catalogue.py", "plans.py", "essentials.py")
OTHER_CODE = [
    each
    for folder in ("harness/control/triggers", "drills")
    for each in sorted((ROOT / folder).rglob("*.py"))
    if each.parent != DEFINITIONS and each.name not in LISTS
]
# Words that also have another meaning: a question or a lane of the report, or a need of a suite.
HOMONYMS = {
    ("report_types.py", "backlog"),
    ("questions.py", "backlog"),
    ("outcome.py", "transactions"),
    ("timeline.py", "transactions"),
}
# Everybody knows what causes these.
SELF_EXPLAINING = {
    *("reset", "lost-response", "timed-out", "refused", "delayed", "down", "long-down", "split"),
    *("partition-down", "record-down", "short", "abortable", "flaky", "rejection", "blackout"),
    *("rolling-restart", "move", "node-crash", "sigterm", "sigkill", "freeze", "eviction"),
    *("second-instance", "fencing", "backlog", "cold"),
}


def test_no_other_code_has_the_name_of_a_fault():
    found = {
        (path.name, node.value)
        for path in OTHER_CODE
        for node in ast.walk(ast.parse(path.read_text("utf-8")))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
        if re.fullmatch(r"[\w.+-]+", node.value) and FAULTS.keys() & node.value.split("+")
    }
    assert found == HOMONYMS


def test_no_two_definitions_have_one_name():
    modules = [getattr(definitions, e.stem) for e in DEFINITIONS.glob("[a-z]*.py")]
    defined = {e for module in modules for e in vars(module).values() if isinstance(e, Fault)}
    assert defined == set(FAULTS.values())


@pytest.mark.parametrize("fault", FAULTS.values(), ids=str)
def test_a_definition_has_all_that_its_kind_needs(fault):
    assert re.fullmatch(r"[a-z][a-z0-9-]*", fault.name)
    assert fault.evidence
    assert fault.manual.endswith(".")
    ways = (fault.broker_settings, fault.load != Load(), fault.prepare, fault.call_fault)
    assert any((*ways, fault.request_filter, fault.action))
    # A round has one fault for each target, and so at most one call fault and one action.
    assert fault.call_fault is None or fault.target is Target.CALL
    assert fault.action is None or fault.target is Target.SYSTEM
    if fault.call_fault is not None:
        assert (fault.call_fault.link_effect(is_http=True) is not None) == (ANY_LINK in fault.at)


def test_a_fault_that_can_fail_a_service_names_its_cause_in_production():
    silent = (e for e in FAULTS.values() if not e.in_production and e.concerns is not Concerns.ALL)
    assert {each.name for each in silent} <= SELF_EXPLAINING
    assert not [each for each in FAULTS.values() if each.in_production.endswith(".")]


def test_each_fault_has_a_legal_scenario():
    assert {e for each in legal_scenarios() for e in each.faults} == set(FAULTS.values())


def test_a_default_run_plans_each_fault_unless_the_reference_says_otherwise():
    alone = (each for each in legal_scenarios() if len(each.faults) == 1)
    planned = {e.faults[0].name for e in alone if e.faults[0].planned(e.moment)}
    # The first needs --only, the second has a named drill, and the third a moment of its own.
    assert set(FAULTS) - planned == {"dead-connection", "transactions", "late-start"}


def test_a_fault_that_takes_time_has_a_size_for_it_unless_it_never_ends():
    timed = (each for each in FAULTS.values() if each.lasts_s)
    endless = {e.name for e in timed if "lasts" not in (s.name for s in e.sizes)}
    assert endless == {"silent-node", "first-node-silent"}


def test_each_fault_excuses_the_harm_that_a_correct_service_cannot_avoid():
    for each in FAULTS.values():
        if Does.KILL in each.does:
            assert Exemption.DUPLICATES | Exemption.ABANDONED_WRITES in each.exemptions, each
        if Does.FAIL_WRITES_FOR_GOOD in each.does:
            assert Exemption.DUPLICATES | Exemption.RESTARTS in each.exemptions, each
        if each.bad_record:
            is_valid = each.name in ("awkward-text", "largest-record")
            assert (Exemption.STOPS not in each.exemptions) == is_valid, each
            assert Exemption.LOSS not in each.exemptions, each


def test_a_service_may_exit_and_duplicate_records_after_any_outage_of_its_calls():
    outages = [e for e in FAULTS.values() if e.call_fault and e.call_fault.timing is Timing.OUTAGE]
    assert [
        e.name for e in outages if Exemption.DUPLICATES | Exemption.RESTARTS not in e.exemptions
    ] == []


def test_an_essential_fault_can_fail_a_drill():
    scenarios = [e for each in ESSENTIALS for choice in each.choices for e in choice]
    assert [each for each in scenarios if each.exempts(Exemption.LOSS)] == []


def test_a_graceful_stop_and_the_loads_excuse_no_harm():
    loads = [each for each in FAULTS.values() if each.target is Target.LOAD]
    excusing = {e.name: e.exemptions for e in (FAULTS["sigterm"], *loads) if e.exemptions}
    assert excusing == {"quiet-topic": Exemption.RESTARTS}  # which harm no result


@pytest.mark.parametrize("name", ["delayed", "down", "standstill", "node-crash"])
def test_an_outage_beyond_the_timeouts_of_clients_excuses_their_retries(name):
    short, long = (scenario(f"write+{name}:lasts={each}s").faults[0] for each in (1, 7))
    assert short.exemptions == FAULTS[name].exemptions
    assert (
        long.exemptions == Exemption.DUPLICATES | Exemption.RESTARTS | Exemption.COMMITS_GOING_BACK
    )

"""Each trouble is complete in its definition, and no other code knows its name."""

import ast
import re
from pathlib import Path

import pytest

import kbroker
from kbroker.drills.troubles import definitions
from kbroker.drills.troubles.definitions import TROUBLES
from kbroker.drills.troubles.moments import ANY_LINK
from kbroker.drills.troubles.trouble import Excuse, Load, Target, Trouble
from tests.kbroker.drills.samples import legal_cells

ROOT = Path(kbroker.__file__).parent
DEFINITIONS = Path(definitions.__file__).parent
# The named drills and the essential troubles are lists of cells, by the names that users give.
OTHER_CODE = [
    each
    for folder in ("harness/control/triggers", "drills")
    for each in sorted((ROOT / folder).rglob("*.py"))
    if each.parent != DEFINITIONS and each.name not in ("catalogue.py", "essentials.py")
]
# Words that also have another meaning: a question or a lane of the report, or a need of a suite.
HOMONYMS = {
    ("steps.py", "backlog"),
    ("questions.py", "backlog"),
    ("steps.py", "transactions"),
    ("judging.py", "transactions"),
    ("timeline.py", "transactions"),
}
# Everybody knows what causes these.
SELF_EXPLAINING = {
    *("reset", "lost-response", "timed-out", "refused", "delayed", "down", "long-down", "split"),
    *("partition-down", "record-down", "short", "abortable", "flaky", "rejection", "blackout"),
    *("rolling-restart", "move", "node-crash", "sigterm", "sigkill", "freeze", "eviction"),
    *("second-instance", "fencing", "backlog", "cold"),
}


def test_no_other_code_has_the_name_of_a_trouble():
    found = {
        (path.name, node.value)
        for path in OTHER_CODE
        for node in ast.walk(ast.parse(path.read_text("utf-8")))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
        if re.fullmatch(r"[\w.+-]+", node.value) and TROUBLES.keys() & node.value.split("+")
    }
    assert found == HOMONYMS


def test_no_two_definitions_have_one_name():
    modules = [getattr(definitions, e.stem) for e in DEFINITIONS.glob("[a-z]*.py")]
    defined = {e for module in modules for e in vars(module).values() if isinstance(e, Trouble)}
    assert defined == set(TROUBLES.values())


@pytest.mark.parametrize("trouble", TROUBLES.values(), ids=str)
def test_a_definition_has_all_that_its_kind_needs(trouble):
    assert re.fullmatch(r"[a-z][a-z0-9-]*", trouble.name)
    assert trouble.evidence
    assert trouble.manual.endswith(".")
    assert any(trouble in each.troubles for each in legal_cells())
    ways = (trouble.broker_settings, trouble.load != Load(), trouble.prepare, trouble.fault)
    assert any((*ways, trouble.request_filter, trouble.action))
    # A round has one trouble for each target, and so at most one fault and one action.
    assert trouble.fault is None or trouble.target is Target.CALL
    assert trouble.action is None or trouble.target is Target.SYSTEM
    if trouble.fault is not None:
        assert (trouble.fault.link_effect(is_http=True) is not None) == (ANY_LINK in trouble.at)


def test_a_trouble_that_can_fail_a_service_names_its_cause_in_production():
    silent = (e for e in TROUBLES.values() if not e.in_production and Excuse.ALL not in e.excuses)
    assert {each.name for each in silent} <= SELF_EXPLAINING
    assert not [each for each in TROUBLES.values() if each.in_production.endswith(".")]

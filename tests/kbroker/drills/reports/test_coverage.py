"""The sentence on what a green result covers, and the colour of the page's headline."""

import json
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from kbroker.drills.report_types import EssentialResult
from kbroker.drills.reports.coverage import coverage
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.text import details
from kbroker.drills.wording import conclusion

from .outcomes import drill, finding, page_of, report, scenarios, styled, unwrapped, words

CRASH = EssentialResult(name="a crash", scenarios=["commit+sigkill"], state="happened")
DEPLOYMENT = EssentialResult(name="a deployment", scenarios=["busy+sigterm"], state="happened")
PASSED = drill(
    "some", scenarios=scenarios(ok="commit+sigkill write+reset", not_reached="db.1+reset")
)


def run(*essential, drills=(PASSED,)):
    return replace(report(drill("baseline"), *drills, is_service=True), essential=list(essential))


def headline(outcome):
    return styled(page_of(outcome), "conclusion")[0].get("class").split()[1]


def test_every_file_says_what_a_green_result_covers():
    kept = EssentialResult(
        name="db.2+down", scenarios=["db.2+down"], state="happened", is_kept=True
    )
    outcome = run(CRASH, DEPLOYMENT, replace(CRASH, state="not applicable"), kept)
    sentence = (
        "This result covers the 2 essential faults that this service can meet, 1 kept failure "
        "and 1 other scenario."
    )
    assert words(styled(page_of(outcome), "coverage")[0]) == sentence
    assert json.loads(json_text(outcome))["coverage"] == sentence
    assert sentence in junit_text(outcome)
    assert headline(outcome) == "ok"


@pytest.mark.parametrize("state", ["skipped", "not reached", "untried"])
def test_the_headline_is_not_green_while_an_essential_fault_is_missing(state):
    outcome = run(CRASH, replace(DEPLOYMENT, state=state, reason="its reason"))
    assert headline(outcome) == ("failed" if state == "not reached" else "warning")
    assert "covers 1 of the 2 essential faults" in coverage(outcome)
    assert "it says nothing about a deployment." in coverage(outcome)
    assert "all the essential ones" not in details(outcome)
    assert f"a deployment {state} its reason" in words(page_of(outcome))


def test_a_chosen_scenario_is_covered_although_the_rest_of_its_essential_fault_is_skipped():
    crash = replace(CRASH, scenarios=["commit+sigkill", "due-commit+sigkill"], state="skipped")
    chosen = drill("commit+sigkill", scenarios=scenarios(ok="commit+sigkill"))
    outcome = run(crash, replace(DEPLOYMENT, state="skipped"), drills=[chosen])
    assert "  - a crash and a deployment. Run without --only and --skip." in details(outcome)
    assert coverage(outcome) == (
        "This result covers 1 scenario, but none of the 2 essential faults that this service can "
        "meet."
    )


def test_a_failed_run_claims_to_cover_nothing():
    assert not coverage(run(CRASH, drills=[drill("a", finding("lost"))]))


def test_the_summary_has_the_interruption_the_shard_and_the_order():
    outcome = replace(run(CRASH), interrupted_by="SIGINT", shard="2/8", order=0, untried=["a+b"])
    assert conclusion(outcome) == (
        "Interrupted by SIGINT. Shard 2/8. 1 drill: 1 ok, 0 failed, 0 not reached. 3 of their 4 "
        "scenarios were tried. --order 0 reruns the search."
    )
    assert "The scenarios outside shard 2/8. Run the other shards too." in details(outcome)
    assert "--budget" not in details(outcome)
    assert headline(outcome) == "warning"


def test_a_kept_failure_that_can_no_longer_happen_is_listed_and_the_headline_is_not_green():
    kept = replace(CRASH, name="db.9+reset", state="not applicable", reason="no call", is_kept=True)
    assert "  - db.9+reset: no call. Update its [[keep]] entry." in details(run(CRASH, kept))
    assert "it says nothing about db.9+reset." in coverage(run(CRASH, kept))
    assert headline(run(CRASH, kept)) == "warning"


MISSED = replace(DEPLOYMENT, state="not reached", reason="no call came", to_skip="busy+sigterm")


def test_an_essential_fault_that_did_not_happen_fails_the_run_and_says_how_to_skip_it():
    outcome, text = run(CRASH, MISSED), "no call came. To pass without it, add --skip busy+sigterm"
    (failure,) = ElementTree.fromstring(junit_text(outcome)).findall(".//failure")
    assert outcome.has_failed
    assert text in failure.get("message")
    assert text in unwrapped(details(outcome))
    assert "The run fails, because a deployment did not happen." in conclusion(outcome)


def test_no_other_missing_fault_fails_the_run():
    others = [replace(MISSED, state=e) for e in ("skipped", "not applicable", "other shard")]
    assert not run(*others, replace(MISSED, is_kept=True)).has_failed
    assert not replace(run(MISSED), interrupted_by="SIGINT").has_failed

"""People read only today's words, and the JSON and JUnit XML keep their older ones."""

import json
import re
import tomllib
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from kbroker.drills.accepting.tables import REASON, read_accepted
from kbroker.drills.report_types import AcceptedResult
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.text import PrintableReport, brief, details, line
from tests.kbroker.drills.reports.outcomes import page_of, words

from .replay import names, report_of

# Ids such as handles-repeated-record and harm-after:calm never change.
OLD_WORDS = re.compile(r"(?<![:-])\b(?:cell|trouble|calm|basic|repeated)s?\b(?!-)", re.IGNORECASE)
NEW_WORDS = re.compile(r"scenario|faults|is_fault|duplicated")


def keys_in(value):
    if isinstance(value, dict):
        return {*value, *keys_in([*value.values()])}
    return {key for each in value for key in keys_in(each)} if isinstance(value, list) else set()


@pytest.mark.parametrize("name", names())
def test_no_report_for_people_has_an_old_word(name):
    report = report_of(name)
    cases = ElementTree.fromstring(junit_text(report)).iter()
    texts = [brief(report), details(report), *map(line, report.drills), words(page_of(report))]
    texts += [f"{each.text} {each.get('message')}" for each in cases]
    assert [found for each in texts for found in OLD_WORDS.findall(each)] == []


def test_the_json_keeps_its_fields_and_values():
    report = report_of("example-system")
    document = json.loads(json_text(report))
    keys = keys_in(document)
    assert keys >= {"cells", "trouble", "troubles", "is_trouble", "repeated_in", "fault"}
    assert not [each for each in keys if NEW_WORDS.search(each)]
    (bug,) = document["bugs"]
    assert (document["drills"][0]["name"], bug["harm"]) == ("calm", "repeated")
    assert bug["example"]["findings"][0]["rule"] == "repeated"
    assert "trouble" in {each["kind"] for each in bug["example"]["timeline"]}
    cases = ElementTree.fromstring(junit_text(report))
    assert "calm" in {each.get("name") for each in cases.iter("testcase")}
    assert {each.get("type") for each in cases.iter("failure")} == {"repeated"}


def test_the_json_renames_the_baseline_run_in_a_bug_but_no_word_of_the_user():
    report = replace(report_of("baseline-skips-polls"), command=["baseline", "fault"])
    document = json.loads(json_text(report))
    assert (document["bugs"][0]["drills"], document["command"]) == (["calm"], report.command)


def test_the_result_in_python_has_the_values_of_the_json_and_prints_the_new_words():
    report = report_of("example-system")
    result = PrintableReport.of(report)
    (bug,) = result.bugs
    assert (result.drills[0].name, bug.harm) == ("calm", "repeated")
    assert bug.example.findings[0].rule == "repeated"
    assert "trouble" in {each.kind for each in bug.example.timeline}
    assert str(result) == brief(report)


def test_an_entry_may_spell_its_harm_as_the_json_does():
    (bug,) = report_of("example-system").bugs
    new = bug.to_accept.replace(REASON, "known")
    assert 'harm = "duplicated"' in new
    accepted, as_in_json = (
        read_accepted(tomllib.loads(each)["accept"], [], ["orders", "payments", "shipping"])
        for each in (new, new.replace('"duplicated"', '"repeated"'))
    )
    assert accepted == as_in_json
    assert report_of("example-system").has_failed
    assert not report_of("example-system", accepted=accepted).has_failed


def test_an_accepted_duplicate_keeps_its_name_in_junit_and_is_printed_with_the_new_word():
    fields = {"reason": "known", "harm": "duplicated", "id": "redelivery:output"}
    entry = AcceptedResult(
        **fields, scenarios=["a+b"], state="still fails", seen_in=["a+b"], passed_in=[]
    )
    report = replace(report_of("example-system"), accepted=[entry])
    cases = ElementTree.fromstring(junit_text(report)).iter("testcase")
    assert "repeated: redelivery:output" in {each.get("name") for each in cases}
    assert "Accepted: duplicated: redelivery:output." in brief(report)

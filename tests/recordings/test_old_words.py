"""People read only today's words, and programs still get and may give those of 0.19.0."""

import json
import re
import tomllib
from dataclasses import asdict, replace
from xml.etree import ElementTree

import pytest

from kbroker.drills.accepting.tables import REASON, read_accepted, read_kept
from kbroker.drills.report_types import AcceptedResult
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.text import brief, details, line
from kbroker.harness.control.errors import InvalidArgument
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


def test_the_json_and_the_python_report_keep_their_fields_and_values():
    report = report_of("example-system")
    for document in (json.loads(json_text(report)), asdict(report)):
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


def test_a_printed_entry_and_its_older_form_accept_and_keep_the_same_failure():
    (bug,) = report_of("example-system").bugs
    new = (bug.to_accept + bug.to_keep).replace(REASON, "known")
    old = new.replace("scenarios = ", "cells = ").replace('"duplicated"', '"repeated"')
    assert new.count("scenarios = ") == 2
    assert 'harm = "duplicated"' in new
    services = ["orders", "payments", "shipping"]
    (accepted, kept), as_before = (
        (read_accepted(each["accept"], [], services), read_kept(each["keep"], [], services))
        for each in map(tomllib.loads, (new, old))
    )
    assert (accepted, kept) == as_before
    assert report_of("example-system").has_failed
    assert not report_of("example-system", accepted=accepted).has_failed


def test_an_accepted_duplicate_keeps_its_name_in_junit_and_is_printed_with_the_new_word():
    fields = {"reason": "known", "harm": "repeated", "id": "redelivery:output", "cells": ["a+b"]}
    entry = AcceptedResult(**fields, state="still fails", seen_in=["a+b"], passed_in=[])
    report = replace(report_of("example-system"), accepted=[entry])
    cases = ElementTree.fromstring(junit_text(report)).iter("testcase")
    assert "repeated: redelivery:output" in {each.get("name") for each in cases}
    assert "Accepted: duplicated: redelivery:output." in brief(report)


def test_an_entry_with_both_names_of_a_key_is_refused():
    with pytest.raises(InvalidArgument, match=r"number 1: The key cells is an older name"):
        read_kept([{"cells": ["commit+sigkill"], "scenarios": ["write+reset"]}], [])

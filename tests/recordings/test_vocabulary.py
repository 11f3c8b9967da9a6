"""The screen, the files and the result in Python all use the same words."""

import json
import re
from dataclasses import asdict, replace
from xml.etree import ElementTree

import pytest

from kbroker.drills.report_types import AcceptedResult
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.text import PrintableReport, brief, details, line
from tests.kbroker.drills.reports.outcomes import page_of, words

from .replay import names, report_of

# Ids such as handles-repeated-record and harm-after:calm never change.
OLD_WORDS = re.compile(
    r"(?<![a-z:-])(?:cell|trouble|calm|basic|repeated)s?(?![a-z-])", re.IGNORECASE
)


@pytest.mark.parametrize("name", names())
def test_no_report_has_a_word_of_format_1(name):
    report = report_of(name)
    texts = [brief(report), details(report), *map(line, report.drills), words(page_of(report))]
    texts += [junit_text(report), json_text(report), repr(PrintableReport.of(report))]
    assert [found for each in texts for found in OLD_WORDS.findall(each)] == []


def test_the_json_has_a_format_and_the_fields_and_values_of_the_result_in_python():
    report = report_of("example-system")
    result, document = PrintableReport.of(report), json.loads(json_text(report))
    assert str(result) == brief(report)
    assert next(iter(document.items())) == ("format", 2)
    (bug,), (saved,) = result.bugs, document["bugs"]
    assert (result.drills[0].name, bug.harm) == ("baseline", "duplicated")
    assert "fault" in {each.kind for each in bug.example.timeline}
    assert saved.items() >= asdict(bug).items()
    assert document["drills"][0].items() >= asdict(result.drills[0]).items()
    assert document["parts"] == asdict(result)["parts"]


def test_junit_names_the_baseline_run_and_a_duplicate_as_the_screen_does():
    fields = {"reason": "known", "harm": "duplicated", "id": "redelivery:output"}
    entry = AcceptedResult(
        **fields, scenarios=["a+b"], state="still fails", seen_in=["a+b"], passed_in=[]
    )
    report = replace(report_of("example-system"), accepted=[entry])
    suite = ElementTree.fromstring(junit_text(report))
    cases = {each.get("name") for each in suite.iter("testcase")}
    assert cases >= {"baseline", "duplicated: redelivery:output"}
    assert {each.get("type") for each in suite.iter("failure")} == {"duplicated"}
    assert "Accepted: duplicated: redelivery:output." in brief(report)

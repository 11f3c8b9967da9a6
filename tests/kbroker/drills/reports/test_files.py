import json
from xml.etree import ElementTree

from kbroker.drills.reports.files import json_text, junit_text

from .outcomes import AWKWARD, cases, drill, finding, missed, moment, report, report_with

LOST = finding("lost", results=["7"])
REPORT = report(
    drill("baseline", output="noise"),
    drill("crash", LOST, faults=["killed"], output="last words", timeline=[moment(2, "fetch")]),
    drill("again", LOST, finding("stuck"), reason="it lost one"),
    missed("aborted"),
    drill("zombie", finding("duplicated", "note"), reason="2 repeats", unchecked=["a gap"]),
)


def test_the_json_has_every_drill_with_its_findings_and_timeline():
    document = json.loads(json_text(REPORT))
    assert document["summary"] == "4 drills: 1 ok, 2 failed, 1 not reached."
    assert (document["command"], document["is_service"]) == (["npm", "test"], False)
    assert [
        (each["name"], each["result"], len(each["findings"])) for each in document["drills"]
    ] == [
        ("baseline", "ok", 0),
        ("crash", "failed", 1),
        ("again", "failed", 2),
        ("aborted", "not reached", 0),
        ("zombie", "ok", 1),
    ]
    crash = document["drills"][1]
    assert (crash["findings"][0]["results"], crash["timeline"][0]["kind"]) == (["7"], "fetch")


def test_the_json_keeps_any_text_exactly():
    text = AWKWARD * 100
    assert json.loads(json_text(report_with(text)).encode())["drills"][0]["reason"] == text


def test_junit_counts_failed_drills_and_skips_those_not_reached():
    root = ElementTree.fromstring(junit_text(REPORT).encode())
    assert [root.tag, *(each.tag for each in root)] == ["testsuites", "testsuite"]
    counts = {"tests": "5", "failures": "2", "errors": "0", "skipped": "1"}
    assert root.attrib == root[0].attrib == {"name": "kbroker drill", "time": "7.500", **counts}
    assert {name: [each.tag for each in case] for name, case in cases(REPORT).items()} == {
        "baseline": [],
        "crash": ["failure", "system-out"],
        "again": ["failure"],
        "aborted": ["skipped"],
        "zombie": ["system-out"],
    }
    aborted = cases(REPORT)["aborted"]
    assert aborted.attrib == {"classname": "kbroker drill", "name": "aborted", "time": "1.500"}
    assert aborted[0].get("message") == "not reached: no transaction was made"


def test_json_and_junit_lead_with_the_bugs():
    document = json.loads(json_text(REPORT))
    assert list(document)[:2] == ["format", "bugs"]
    assert [(e["title"], e["harm"], e["drills"], e["repeat"]) for e in document["bugs"]] == [
        ("Bug 1 of 2: records are lost", "lost", ["crash", "again"], "again crash"),
        ("Bug 2 of 2: the work gets stuck", "stuck", ["again"], "again again"),
    ]
    assert list(cases(REPORT)) == ["crash", "again", "baseline", "aborted", "zombie"]
    listed = ElementTree.fromstring(junit_text(REPORT)).find("testsuite/system-out").text
    assert listed.startswith("Bug 1 of 2: records are lost\ncrash FAILED")


def test_each_junit_failure_is_complete_by_itself():
    (crash, output), (again,) = cases(REPORT)["crash"], cases(REPORT)["again"]
    assert crash.attrib == {"message": "lost: harm of lost", "type": "lost"}
    assert again.attrib == {"message": "it lost one", "type": "lost"}
    assert "killed\n  Rerun it: again crash" in crash.text
    assert "Fix: fix of lost" in again.text
    assert output.text == "last words"


def test_a_junit_failure_without_a_finding_is_still_a_failure():
    (failure,) = cases(report(drill("a", result="failed", reason="setup failed")))["a"]
    assert (failure.tag, failure.attrib) == (
        "failure",
        {"message": "setup failed", "type": "failed"},
    )


def test_a_junit_case_that_passed_mentions_its_duplicates_and_gaps():
    text = cases(REPORT)["zombie"][0].text
    assert text.startswith("2 repeats\nNote in zombie:\n  duplicated: harm of duplicated")
    assert text.endswith("Not checked: a gap")


def test_junit_is_valid_for_any_text():
    found = cases(report_with(AWKWARD + "".join(map(chr, range(256)))))
    assert len(found) == 5
    assert "<script>x</script>\"'&amp;]]>\\x00" in next(iter(found.values()))[0].text

"""The values and limits of each report, and the text of a baseline."""

import json
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from kbroker.compat.compare import ABSENT
from kbroker.compat.reports import conclude
from kbroker.compat.reports.baseline import Baseline, keys_of, read_baseline
from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.page import as_html
from kbroker.compat.reports.results import ORDER, Check, Difference, Field, Outcome
from kbroker.compat.reports.text import as_junit, as_summary

from .runs import EQUAL, KNOWN, UNSUPPORTED, accepted, differing, error, failed, findings, run_of


def test_the_json_has_the_run_its_checks_and_an_example():
    check = replace(KNOWN, steps=3, not_compared=["two"])
    document = document_of(run_of(check, UNSUPPORTED, seconds=1.26, notes=["a note"]), None)
    (finding,) = document["findings"]
    keys = "format", "target", "reference", "seconds", "status", "ended", "notes"
    assert [document[key] for key in keys] == [1, "b:1", "Kafka", 1.3, 1, None, ["a note"]]
    assert [list(one.values()) for one in document["checks"]] == [
        ["a.b/Produce/v9", "produce", "different", "", False, 3, 1],
        ["a.b/Fetch/v18", "fetch", "not supported", "Fetch v18 is not advertised", False, 1, 0],
    ]
    assert (finding["area"], finding["reasons"]) == ("produce", [])
    assert finding["steps"] == {"a.b/Produce/v9": ["one"]}
    assert finding["example"] == {
        **{"check": "a.b/Produce/v9", "step": "one", "api": "Produce", "version": 9},
        **{"failure": None, "request": {"acks": -1}, "more_fields": 0, "preparation": []},
        "topic_errors": [],
        "output": [],
        "expected": {"base_offset": 1, "index": 0},
        "actual": {"base_offset": 2, "index": 0},
        "fields": [{"path": "base_offset", "expected": 1, "actual": 2}],
    }


def test_an_example_has_20_fields_and_only_500_findings_have_one():
    (wide,) = findings(differing(*({f"f{n}": value for n in range(23)} for value in (1, 2))))
    assert (len(wide["example"]["fields"]), wide["example"]["more_fields"]) == (20, 3)
    found = findings(*(error("NONE", f"{code}", step=f"{code}") for code in range(501)))
    assert [bool(one["example"]) for one in found[499:]] == [True, False]


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        ("x" * 300, "x" * 300),
        ("x" * 301, "x" * 300 + "... (1 more character)"),
        ("x" * 302, "x" * 300 + "... (2 more characters)"),
        ([0] * 12, [0] * 12),
        ([0] * 13, {"[0]": 0, "[1]": 0, "[2]": 0, "...": "10 more"}),
    ],
    ids=["text", "one character too long", "long text", "list", "long list"],
)
def test_a_long_value_is_shortened_and_says_by_how_much(value, shown):
    (finding,) = findings(failed(request=value))
    assert finding["example"]["request"] == shown


@pytest.mark.parametrize(("count", "rest"), [(10, []), (11, ["... and 1 more"])])
def test_the_terminal_shows_ten_causes(count, rest):
    checks = [error("NONE", f"{code}", step=f"{code}") for code in range(count)]
    lines = as_summary(document_of(run_of(*checks), None)).splitlines()
    assert sum(line.startswith("[breaks clients]") for line in lines) == 10
    assert [line.partition(";")[0] for line in lines if line.startswith("...")] == rest


def test_the_terminal_shows_notes_and_a_tests_failure_but_no_accepted_difference():
    test = failed(fields=(Field("", "3", "4"),))
    run = run_of(KNOWN, test, notes=["a note"])
    text = as_summary(document_of(run, accepted("", KNOWN)))
    assert "  failed: assert 4 == 3\n  result: expected 3, got 4\n" in text
    assert "behaviour.duplicates: the test “x” fails\n" in text
    assert "base_offset" not in text
    assert text.endswith(
        "a note\n2 of 2 judged checks differ from Kafka. The differences have 1 new cause "
        "(breaks clients: 1), and 1 that the baseline accepts.\n"
    )


def test_junit_has_a_suite_for_each_area_and_fails_a_check_with_one_new_field():
    both = differing({"base_offset": 1, "index": 0}, {"base_offset": 2, "index": 5})
    run = run_of(EQUAL, UNSUPPORTED, both, Check("x", "fetch", reason="why"))
    root = ElementTree.fromstring(as_junit(document_of(run, accepted("", KNOWN))))
    assert [(one.get("name"), one.get("tests")) for one in root] == [
        ("produce", "1"),
        ("fetch", "3"),
    ]
    assert [[(one.tag, one.get("message")) for one in case] for case in root.iter("testcase")] == [
        [("failure", "Produce: index differs")],
        [],
        [("skipped", "not supported: Fetch v18 is not advertised")],
        [("skipped", "not judged: why")],
    ]
    assert "--check a.b/Produce/v9" in root.find(".//failure").text


def test_the_page_says_which_side_is_which_and_what_the_baseline_accepts():
    page = as_html(document_of(run_of(KNOWN), None))
    parts = "headline bad", "without --disposable", "Response of Kafka", "<mark>base_offset: 1"
    places = [page.index(one) for one in (*parts, "Response of b:1", "<mark>base_offset: 2")]
    assert places == sorted(places)
    reasons = dict.fromkeys(keys_of([KNOWN]), "our reason")
    baseline = Baseline.exactly(reasons | {(f"{EQUAL.id}: fixed", "a"): ""})
    page = as_html(document_of(run_of(KNOWN, EQUAL, disposable=True), baseline))
    parts = "headline good", "with --disposable", "Accepted differences", "our reason", "v4: fixed"
    assert [one for one in (*parts, "--check a.b/Produce/v9") if one not in page] == []


@pytest.mark.parametrize(
    ("api", "field", "text"),
    [
        ("Fetch", Field("error_code", "NONE", "A"), "error_code: NONE -> A"),
        ("Fetch", Field("", {}, "garbled: at 7"), "outcome: answered -> garbled"),
        ("Fetch", Field(f"responses{ORDER}", [1, 2], [2, 1]), "responses (order)"),
        ("Fetch", Field("responses", [1], []), "responses: 1 entries -> 0 entries"),
        ("Fetch", Field("size_bytes", 1, 2), "size_bytes"),
        ("Fetch", Field("session_id", 1, 2), "session_id"),
        ("Fetch", Field("max_timestamp", 1, 2), "max_timestamp"),
        ("Fetch", Field("responses.0123456789ab.offset", 1, 2), "responses.*.offset: 1 -> 2"),
        ("Fetch", Field("responses.1234567890.offset", 1, 2), "responses.*.offset: 1 -> 2"),
        ("Fetch", Field("responses.a", {}, ABSENT), f"responses.a: * -> {ABSENT}"),
        ("Metadata", Field("is_internal", True, False), "is_internal: true -> false"),
        ("Metadata", Field("brokers[0].port", 1, 2), "brokers[0].port"),
        ("Produce", Field("responses[3].error_message", None, "a"), "error_message"),
        ("ApiVersions", Field("finalized_features_epoch", 1, 2), "finalized_features_epoch"),
        ("note", Field("a", 1, 2), "a"),
    ],
)
def test_a_baseline_names_a_field_by_what_is_the_same_in_every_run(api, field, text):
    check = Check("a.b/A", "", differences=[Difference(step="one", api=api, fields=(field,))])
    assert list(keys_of([check])) == [("a.b/A: one", text)]


def test_a_baseline_names_a_test_by_its_statement_and_a_preparation_by_its_scenario():
    test = failed("at a", "a.b/test_c[d: e]", mismatches=("A -> B", "other values"))
    preparation = failed("in a", "f.g/Fetch/v1", api="CreateTopics", is_preparation=True)
    baseline = accepted("", test, preparation)
    assert list(keys_of([test, preparation])) == [
        ("a.b/test_c[d: e]", "at a (A -> B, other values)"),
        ("f.g: (preparation)", "CreateTopics in a"),
    ]
    assert len(baseline.gone([Check(test.id, "", Outcome.EQUAL)])) == 1
    assert baseline.gone([Check(test.id, "", Outcome.NOT_SUPPORTED)]) == []


def test_steps_share_an_entry_only_with_the_same_fields_and_reason(tmp_path):
    odd = json.dumps("é") + "\x7f"
    reasons = {(step, name): odd for step in "ab" for name in "xy"}
    baseline = Baseline.exactly(reasons | {("c", "x"): odd, ("d", "x"): "", ("d", "y"): ""})
    (path := tmp_path / "known.toml").write_text(baseline.text())
    assert [(one.steps, one.reason) for one in read_baseline(path).entries] == [
        (("d",), ""),
        (("a", "b"), odd),
        (("c",), odd),
    ]
    path.write_text('format = 1\n[[accepted]]\nsteps = [" a "]\nfields = [" x "]')
    assert read_baseline(path) == Baseline.exactly({("a", "x"): ""})


def test_a_baseline_replaces_an_empty_file_but_not_after_a_run_that_judged_nothing(tmp_path):
    (path := tmp_path / "known.toml").touch()
    assert (conclude(run_of(UNSUPPORTED), write_baseline=path), path.read_text()) == (2, "")
    assert conclude(run_of(KNOWN), write_baseline=path) == 1
    assert len(read_baseline(path).entries) == 1


def test_a_deep_request_is_cut_after_400_values():
    (finding,) = findings(failed(request=[[[7] * 10] * 10] * 10))
    assert 300 < json.dumps(finding["example"]["request"]).count("7,") < 400

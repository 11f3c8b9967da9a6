"""The reports of `kbroker compat`, its baseline file and its exit status."""

import json
import re
import shlex
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from kbroker.compat.compare import ABSENT, NOTE
from kbroker.compat.marks import Harmless, Unsent
from kbroker.compat.reports import SUFFIXES, conclude
from kbroker.compat.reports.baseline import BaselineError, read_baseline
from kbroker.compat.reports.document import EXAMPLES_MAX, document_of
from kbroker.compat.reports.results import (
    NULL_OR_EMPTY,
    ORDER,
    OTHER_VALUES,
    Check,
    Difference,
    Field,
    Outcome,
)

from .runs import EQUAL, KNOWN, UNSUPPORTED, differing, error, failed, findings, run_of

HOSTILE = "<script>alert(1)</script>\x1b[2J\x00\ud800\uffff\u202e]]>\nNo differences"


@pytest.fixture
def written(tmp_path, capsys):
    """Provide a function that concludes a run, and returns the text of every report."""

    def write(run, **options):
        paths = [tmp_path / f"report{suffix}" for suffix in SUFFIXES]
        conclude(run, reports=paths, **options)
        return {path.suffix: path.read_text() for path in paths} | {"": capsys.readouterr().out}

    return write


@pytest.fixture
def accepting(tmp_path):
    """Provide a function that writes the baseline of some checks, and reads it again."""

    def accept(*checks):
        conclude(run_of(*checks), write_baseline=tmp_path / "baseline.toml")
        return read_baseline(tmp_path / "baseline.toml")

    return accept


@pytest.mark.parametrize(
    ("run", "status"),
    [
        (run_of(EQUAL), 0),
        (run_of(EQUAL, UNSUPPORTED, Check("x", "fetch", reason="needs --long")), 0),
        (run_of(EQUAL, differing({"error_message": "a"}, {"error_message": "b"})), 1),
        (run_of(EQUAL, failed(is_preparation=True)), 1),
        (run_of(EQUAL, Check("x", "fetch").excused("a quota throttles the run")), 0),
        (run_of(Check("x", "fetch").excused("a quota throttles the run")), 2),
        (run_of(UNSUPPORTED), 2),
        (run_of(EQUAL, ended="the broker died"), 2),
        (run_of(failed(), ended="the broker died"), 2),
    ],
)
def test_the_exit_status_tells_equal_from_different_and_from_incomplete(run, status):
    assert conclude(run) == status


def test_every_report_has_the_counts_by_area(written):
    texts = written(run_of(EQUAL, UNSUPPORTED, failed(), left_behind=["a-topic"]))
    assert [line.split() for line in texts[""].splitlines()[1:4]] == [
        ["produce", "0", "1", "0", "0"],
        ["fetch", "1", "0", "1", "0"],
        ["total", "1", "1", "1", "0"],
    ]
    document = json.loads(texts[".json"])
    assert document["totals"] == {"equal": 1, "different": 1, "not_supported": 1, "not_judged": 0}
    junit = ElementTree.fromstring(texts[".xml"])
    assert [junit.get(key) for key in ("tests", "failures", "skipped", "errors")] == [*"3110"]
    assert texts[".html"].index("Checks by area") < texts[".html"].index("assert 4 == 3")
    assert all("a-topic" in texts[form] for form in ("", ".html", ".json"))


def test_the_summary_and_the_page_give_the_commonest_reasons_for_checks_without_a_verdict(written):
    rare = [Check("x", "fetch", reason=f"rare {n}") for n in range(9)]
    texts = written(run_of(EQUAL, *rare, UNSUPPORTED, UNSUPPORTED))
    said = "11 of 12 checks have no verdict. The commonest reasons: Fetch v18 is not advertised (2)"
    assert said in texts[""]
    assert said in texts[".html"]
    assert "no verdict" not in written(run_of(EQUAL))[""]


def test_every_report_says_why_a_run_ended_early(written):
    texts = written(run_of(EQUAL, ended="the broker died"))
    assert all("the broker died" in text for text in texts.values())
    assert ElementTree.fromstring(texts[".xml"]).get("errors") == "1"


def test_the_manual_names_every_key_of_the_json():
    document = document_of(run_of(error("NONE", "INVALID_RECORD")), None)
    finding = document["findings"][0]
    manual = (Path(__file__).parents[3] / "compat" / "README.md").read_text()
    parts = document, document["totals"], document["checks"][0], finding, finding["example"]
    assert [key for part in parts for key in part if f"`{key}`" not in manual] == []


@pytest.mark.parametrize(
    ("check", "severity", "why"),
    [
        (error("OUT_OF_ORDER_SEQUENCE_NUMBER", "NONE"), "risks data", "reordered batches"),
        (error("OUT_OF_ORDER_SEQUENCE_NUMBER", "DUPLICATE_SEQUENCE_NUMBER"), "risks data", "Lost"),
        (error("ILLEGAL_GENERATION", "NONE", api="OffsetCommit"), "risks data", "former owner"),
        (error("ILLEGAL_GENERATION", "NONE", api="Heartbeat"), "breaks clients", "joins again"),
        (error("NONE", "INVALID_RECORD"), "breaks clients", "Kafka accepts is refused"),
        (error("INVALID_RECORD", "CORRUPT_MESSAGE"), "breaks clients", "a client retries"),
        (error("INVALID_RECORD", "INVALID_REQUEST"), "detail", "fails the call"),
        (error("UNKNOWN_SERVER_ERROR", "NONE"), "detail", "fails internally"),
        (error("NONE", "INVALID_RECORD", marks={Unsent.EXTREME}), "detail", "do not send"),
        (differing({"base_offset": 1}, {"base_offset": 2}), "risks data", "wrong offset"),
        (differing({"base_offset": 1}, {"base_offset": 2}, after="x"), "detail", "only follow"),
        (differing({"record_errors": None}, {"record_errors": []}), "detail", "null from empty"),
        (differing({"error_message": "a"}, {"error_message": "b"}), "wording", "logs"),
        (differing({}, "silent"), "breaks clients", "times out"),
        (differing({}, "garbled: 1 bytes follow ProduceResponse"), "detail", "Most clients"),
        (differing("closed", {}), "detail", "Kafka closes"),
        (failed(mismatches=(OTHER_VALUES,)), "risks data", "retries can duplicate"),
        (failed(mismatches=(NULL_OR_EMPTY, OTHER_VALUES)), "risks data", "retries can"),
        (failed(mismatches=(NULL_OR_EMPTY,)), "detail", "null from empty"),
        (failed(mismatches=("NONE -> INVALID_RECORD",)), "breaks clients", "is refused"),
        (failed(mismatches=("PRODUCER_FENCED -> NONE",), api="EndTxn"), "risks data", "replaced"),
        (failed(mismatches=("INVALID_RECORD -> INVALID_REQUEST",)), "detail", "fails the call"),
        (failed(), "breaks clients", "compared no values"),
        (
            failed(mismatches=(OTHER_VALUES,), actual={"error_code": "UNSTABLE_OFFSET_COMMIT"}),
            "breaks clients",
            "gets an error",
        ),
        (failed(is_preparation=True, after="Produce"), "detail", "may only follow"),
        (error("PRODUCER_FENCED", "NONE", after="x"), "risks data", "only follow"),
        (error("OUT_OF_ORDER_SEQUENCE_NUMBER", "NONE", after="x"), "detail", "only follow"),
        (differing({}, "silent", name="frames.pipelined"), "breaks clients", "times out"),
        (
            error("NONE", "CORRUPT_MESSAGE", api="Fetch", marks={Harmless.AMOUNT}),
            "breaks clients",
            "",
        ),
        (
            differing({"records": [1]}, {"records": []}, api="Fetch", marks={Harmless.AMOUNT}),
            "risks data",
            "other records",
        ),
        (
            differing({"records": [1, 2]}, {"records": [1]}, api="Fetch", marks={Harmless.AMOUNT}),
            "detail",
            "leaves open",
        ),
        (
            differing(*({"error_code": "INVALID_RECORD", "base_offset": n} for n in (-1, 0))),
            "detail",
            "the same error",
        ),
        (differing("silent", {}), "detail", "Kafka does not respond"),
        (differing({}, "garbled: too short"), "breaks clients", "cannot decode"),
        (differing("00", "01"), "detail", "encoded differently"),
        (differing({"a": 1}, {"a": 2}, api=NOTE), "detail", "another state"),
        (error("INVALID_REQUEST", "NONE"), "detail", "told of a success"),
        (
            error("NONE", "INVALID_RECORD", marks={Unsent.TWICE, Unsent.NOTHING}),
            "breaks clients",
            "",
        ),
        (
            differing({"topics": [["NONE"]]}, {"topics": [["INVALID_REQUEST"]]}, api="Metadata"),
            "breaks clients",
            "Kafka accepts is refused",
        ),
        (failed(is_preparation=True), "breaks clients", "An ordinary request"),
        (failed(mismatches=(OTHER_VALUES,), marks={Harmless.OTHER_VERSIONS}), "detail", "another"),
        (failed(marks={Harmless.OTHER_VERSIONS}), "breaks clients", "compared no values"),
        (failed(name="a.b/test_x", mismatches=(OTHER_VALUES,)), "breaks clients", "misbehave"),
        (
            failed(
                fields=(Field("", "-1", "0"),),
                mismatches=(OTHER_VALUES,),
                actual={"error_code": "INVALID_RECORD"},
            ),
            "detail",
            "Kafka returns -1",
        ),
        (
            failed(fields=(Field("", "-1", "0"),), mismatches=(OTHER_VALUES,), actual={}),
            "risks data",
            "retries can duplicate",
        ),
    ],
)
def test_a_difference_is_ranked_and_explained_by_its_api_field_and_codes(check, severity, why):
    (finding,) = findings(check)
    assert finding["severity"] == severity
    assert why in finding["why"]


@pytest.mark.parametrize(
    ("field", "title"),
    [
        (Field("responses", [1, 2], [1]), "responses lacks entries"),
        (Field("responses", [1], [1, 2]), "responses has more entries"),
        (Field("responses.t", {}, ABSENT), "responses lacks entries"),
        (Field("responses.t", ABSENT, {}), "responses has more entries"),
        (Field("responses[0].index", 1, 2), "index differs"),
        (Field(f"responses{ORDER}", ["a", "b"], ["b", "a"]), "responses in another order"),
        (Field("record_errors", [], None), "record_errors is null"),
        (Field("record_errors", None, []), "record_errors is empty"),
        (Field("", {}, "closed"), "a closed connection instead of a response"),
    ],
)
def test_the_title_says_how_a_field_differs(field, title):
    check = differing({}, {})
    check.differences = [replace(check.differences[0], fields=(field,))]
    assert [one["title"] for one in findings(check)] == [f"Produce: {title}"]


def test_beside_another_error_no_other_field_is_reported():
    check = differing(
        {"error_code": "NONE", "base_offset": 0},
        {"error_code": "INVALID_RECORD", "base_offset": -1},
    )
    assert [one["title"] for one in findings(check)] == ["Produce: INVALID_RECORD instead of NONE"]


def test_each_finding_of_a_step_shows_its_own_field_first():
    found = findings(differing(*({"error_message": f"{n}", "base_offset": n} for n in (1, 2))))
    assert [one["example"]["fields"][0]["path"] for one in found] == [
        "base_offset",
        "error_message",
    ]


def test_the_summary_shows_a_finding_with_its_values_and_ends_with_the_counts(written):
    refused = error("NONE", "INVALID_RECORD", step="two")
    lines = written(run_of(refused, refused, KNOWN))[""].splitlines()
    start = lines.index("[breaks clients] Produce: INVALID_RECORD instead of NONE (2 times)")
    assert lines[start + 2 : start + 6] == [
        "  This version is sent by: older releases of Java.",
        "  step:   two",
        '  error_code: expected "NONE", got "INVALID_RECORD"',
        "  repeat: kbroker compat --command-config 'my file' --check a.b/Produce/v9",
    ]
    assert lines[-1] == (
        "3 of 3 judged checks differ from Kafka. "
        "The differences have 2 causes (risks data: 1, breaks clients: 1)."
    )


def test_differences_with_one_cause_are_one_finding_and_the_gravest_come_first():
    wording = [differing({"error_message": "a"}, {"error_message": f"{n}"}) for n in range(300)]
    odd = error("PRODUCER_FENCED", "NONE", name="twice.there", marks={Unsent.TWICE})
    found = findings(
        *wording, error("NONE", "INVALID_RECORD", step="two"), odd, error("PRODUCER_FENCED", "NONE")
    )
    assert [(one["severity"], one["count"]) for one in found] == [
        ("risks data", 2),
        ("breaks clients", 1),
        ("wording", 300),
    ]
    assert found[0]["example"]["check"] == "a.b/Produce/v9"


def test_findings_of_one_severity_are_ordered_by_frequency_and_then_by_title():
    codes = "INVALID_REQUEST", "INVALID_RECORD", "POLICY_VIOLATION", "POLICY_VIOLATION"
    found = findings(*(error("NONE", code, step=code) for code in codes))
    assert [one["title"].split()[1] for one in found] == [codes[2], codes[1], codes[0]]


def test_the_example_is_the_newest_version_that_follows_no_earlier_difference():
    checks = [error("NONE", "INVALID_RECORD", after=after) for after in ("", "", "", "a write")]
    for check, version in zip(checks, (7, 9, 8, 10), strict=True):
        check.differences = [replace(check.differences[0], version=version)]
    (finding,) = findings(*checks)
    assert finding["example"]["version"] == 9


def test_a_failed_preparation_is_one_finding_in_the_area_of_its_api():
    checks = [failed(name=f"t/test_{n}", api="CreateTopics", is_preparation=True) for n in (1, 2)]
    assert [(one["area"], one["count"]) for one in findings(*checks)] == [("topics", 2)]


def test_the_repeating_command_survives_a_shell():
    (finding,) = findings(failed())
    assert shlex.split(finding["repeat"])[-3:] == ["my file", "--check", failed().id]


def test_the_page_marks_the_differing_field_even_deep_in_a_long_list(written):
    def response(last):
        return {"responses": [{"base_offset": n, "index": n} for n in [*range(99), last]]}

    page = written(run_of(differing(response(700), response(800))))[".html"]
    marked = [text.strip() for text in re.findall("<mark>(.*?)</mark>", page)]
    assert marked == ["base_offset: 700", "index: 700", "base_offset: 800", "index: 800"]
    assert "acks: -1" in page
    assert "base_offset: 50" not in page
    assert not re.search(r"(?:src|href)=|url\(", page)


def test_a_hostile_brokers_text_is_escaped_in_every_report(written, accepting):
    check = differing({"a": "x", "b": 1.0}, {"a": HOSTILE, HOSTILE: 1, "b": float("nan")})
    skipped = Check("x", "fetch", reason=HOSTILE)
    test = replace(failed(), differences=[Difference(step="", failure=HOSTILE, place=HOSTILE)])
    checks = check, skipped, test, error("NONE", HOSTILE)
    texts = written(run_of(*checks, ended=HOSTILE, left_behind=[HOSTILE], notes=[HOSTILE]))
    for text in texts.values():
        assert text.replace("\n", "").isprintable()
    assert "<script" not in texts[".html"]
    assert "&lt;script&gt;alert(1)" in texts[".html"]
    assert "\nNo differences" not in texts[""]
    assert ElementTree.fromstring(texts[".xml"]).get("failures") == "3"
    json.loads(texts[".json"], parse_constant=pytest.fail)
    assert conclude(run_of(*checks), baseline=accepting(*checks)) == 0


def test_reports_stay_small_whatever_the_broker_sends(written):
    huge = differing({"a": []}, {"a": [["x" * 9999] * 30] * 30})
    many = [error("NONE", f"{code}", step=f"{code}") for code in range(200, 210 + EXAMPLES_MAX)]
    assert len(written(run_of(huge))[".html"]) < 30_000
    texts = written(run_of(*many))
    assert len(texts[""].splitlines()) < 80
    assert "10 more causes are only in the JSON" in texts[".html"]
    assert len(json.loads(texts[".json"])["findings"]) == len(many)


def test_a_report_that_cannot_be_written_is_status_2_and_the_others_are_written(tmp_path, capsys):
    paths = [tmp_path / "missing" / "a.json", tmp_path / "b.json"]
    assert conclude(run_of(EQUAL), reports=paths) == 2
    assert f"cannot write {paths[0]}" in capsys.readouterr().err
    assert paths[1].exists()


@pytest.mark.parametrize(
    "new",
    [
        differing({"base_offset": 1, "index": 0}, {"base_offset": 2, "index": 5}),
        differing({"base_offset": 1}, {"base_offset": 3}),
        differing({"base_offset": 1}, {"base_offset": 2}, step="two"),
        differing({"base_offset": 1}, {"base_offset": 2}, name="a.c"),
        error("NONE", "CORRUPT_MESSAGE"),
        failed("AssertionError at assert c", mismatches=(NULL_OR_EMPTY,)),
        failed(mismatches=(NULL_OR_EMPTY, OTHER_VALUES)),
        failed(mismatches=("NONE -> INVALID_RECORD",)),
        differing({"group_state": "Stable"}, {"group_state": "Dead"}, api="ListGroups"),
    ],
)
def test_a_baseline_accepts_its_differences_but_no_new_one_in_the_same_check(accepting, new):
    state = differing({"group_state": "Stable"}, {"group_state": "Empty"}, api="ListGroups")
    known = KNOWN, error("NONE", "INVALID_RECORD"), failed(mismatches=(NULL_OR_EMPTY,)), state
    baseline = accepting(*known)
    assert conclude(run_of(*known), baseline=baseline) == 0
    assert conclude(run_of(*known, new), baseline=baseline) == 1
    assert [one["accepted"] for one in findings(*known, new, baseline=baseline)].count(False) == 1


@pytest.mark.parametrize(
    ("expected", "known", "new"),
    [
        ({"responses": [1, 2]}, {"responses": [1]}, {"responses": []}),
        ({}, "closed", "silent"),
        ({"name": "a"}, {"name": "b"}, {"name": None}),
    ],
)
def test_a_baseline_accepts_no_other_length_outcome_or_null(accepting, expected, known, new):
    baseline = accepting(differing(expected, known))
    assert conclude(run_of(differing(expected, new)), baseline=baseline) == 1


def test_new_differences_come_before_graver_accepted_ones(accepting):
    new = differing({"error_message": "a"}, {"error_message": "b"})
    found = findings(KNOWN, new, baseline=accepting(KNOWN))
    assert [one["severity"] for one in found] == ["wording", "risks data"]


def test_a_preparation_stays_in_the_baseline_while_it_fails_in_another_way(accepting):
    baseline = accepting(failed(name="a.equal/Fetch/v5", is_preparation=True))
    other = failed("OSError in x", name="a.equal/Fetch/v5", is_preparation=True)
    assert (len(baseline.gone([EQUAL])), baseline.gone([EQUAL, other])) == (1, [])


def test_accepted_differences_still_count_as_different_and_are_skipped_in_junit(accepting, written):
    texts = written(run_of(KNOWN), baseline=accepting(KNOWN))
    assert json.loads(texts[".json"])["totals"]["different"] == 1
    junit = ElementTree.fromstring(texts[".xml"])
    assert (junit.get("failures"), junit.get("skipped")) == ("0", "1")
    assert texts[""].splitlines()[-1].startswith("No new differences from Kafka: 1 of 1 judged")


def test_a_baseline_has_no_times_ports_or_texts_of_one_run(accepting):
    def check(n):
        names = "throttle_time_ms", "port", "log_append_time_ms", "error_message", "host"
        return differing(dict.fromkeys(names, 0), dict.fromkeys(names, n) | {"host": f"h{n}"})

    assert conclude(run_of(check(41234)), baseline=accepting(check(9092))) == 0


def test_a_baseline_has_no_member_id_of_one_run(accepting):
    def check(member_id):
        return differing({"members": {}}, {"members": {member_id: 1}}, api="DescribeGroups")

    assert conclude(run_of(check("client-b")), baseline=accepting(check("client-a"))) == 0


def test_only_entries_that_were_compared_are_reported_as_no_longer_different(accepting, written):
    test = failed(name="a.b/test_c")
    baseline = accepting(KNOWN, test)

    def gone(*checks):
        return document_of(run_of(EQUAL, *checks), baseline)["no_longer_different"]

    fixed = Check(KNOWN.id, "produce", Outcome.EQUAL)
    assert gone(fixed) == [{"step": "a.b/Produce/v9: one", "field": "base_offset: 1 -> 2"}]
    assert len(gone(Check(test.id, "produce", Outcome.EQUAL))) == 1
    assert gone() == gone(KNOWN) == gone(Check(KNOWN.id, "produce")) == []
    assert gone(replace(fixed, not_compared=["one"])) == []
    assert "a.b/Produce/v9: one" in written(run_of(fixed), baseline=baseline)[""]


def test_writing_a_baseline_keeps_reasons_and_what_did_not_run_and_drops_what_is_fixed(
    accepting, tmp_path
):
    path, other = tmp_path / "baseline.toml", error("NONE", "INVALID_RECORD", name="a.c")
    accepting(KNOWN, failed(), other)
    path.write_text(path.read_text().replace('reason = ""', 'reason = "as planned"'))
    renewed = accepting(KNOWN, Check(other.id, "produce", Outcome.EQUAL))
    steps = {step: one.reason for one in renewed.entries for step in one.steps}
    assert steps == {"a.b/Produce/v9: one": "as planned", failed().id: "as planned"}
    assert findings(KNOWN, baseline=renewed)[0]["reasons"] == ["as planned"]


def test_a_baseline_written_to_another_file_keeps_the_reasons_of_both(accepting, tmp_path):
    given = accepting(KNOWN, failed())
    given.entries = [replace(one, reason="given") for one in given.entries]
    path = tmp_path / "other.toml"
    conclude(run_of(KNOWN), write_baseline=path)
    path.write_text(path.read_text().replace('reason = ""', 'reason = "edited"'))
    conclude(run_of(KNOWN), baseline=given, write_baseline=path)
    steps = {step: one.reason for one in read_baseline(path).entries for step in one.steps}
    assert steps == {"a.b/Produce/v9: one": "edited", failed().id: "given"}


def test_a_baseline_is_not_overwritten_after_an_incomplete_run_or_if_it_is_invalid(tmp_path):
    path = tmp_path / "baseline.toml"
    assert conclude(run_of(KNOWN, ended="died"), write_baseline=path) == 2
    assert not path.exists()
    path.write_text("my notes")
    assert conclude(run_of(KNOWN), write_baseline=path) == 2
    assert path.read_text() == "my notes"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_baseline_pasted_and_saved_on_windows_reads_the_same(accepting, tmp_path, encoding):
    baseline, path = accepting(KNOWN), tmp_path / "baseline.toml"
    path.write_text(path.read_text().replace(" ", "\xa0"), encoding=encoding, newline="\r\n")
    assert read_baseline(path) == baseline


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"", "must start with `format = 2`"),
        (b"format = 3", "must start with `format = 2`"),
        (b"format = 2\n[[accepted]]\nunsteady = 'yes'", "must be true or false"),
        (b"format = 1\n[[accepted]]\nunsteady = true\nsteps = []\nfields = []", "`format = 2`"),
        (b"format = 1\n[[accepted]\n", "line 2"),
        (b"format = 1\n[[acepted]]", "the file has the key 'acepted'"),
        (b"format = 1\n[accepted]\nsteps = []", "each entry must start with"),
        (b"format = 1\n[[accepted]]\nstep = []", "entry 1 has the key 'step'"),
        (b"format = 1\n[[accepted]]\nfields = []\nsteps = 'a'", "entry 1 needs `steps`"),
        (b"format = 1\n[[accepted]]\nreason = 1", "reason of entry 1"),
        (b"format = 1 # \xe9", "line 1 is not UTF-8"),
    ],
)
def test_an_invalid_baseline_is_refused_with_the_cause(tmp_path, data, message):
    (tmp_path / "baseline.toml").write_bytes(data)
    with pytest.raises(BaselineError, match=message):
        read_baseline(tmp_path / "baseline.toml")

"""Which differences are one cause, and what a cause says about its preparation and clients."""

from dataclasses import replace

import pytest

from kbroker.compat.differential.peer import Entry
from kbroker.compat.marks import Harmless, Rule, Unsent
from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.page import as_html
from kbroker.compat.reports.results import BROKER_FAILS, Exchange
from kbroker.compat.reports.text import as_summary

from .runs import differing, error, failed, findings, run_of
from .transcripts import READ, WRITE, answered, judged


def counts(*checks):
    return [one["count"] for one in findings(*checks)]


def on(topic, entry):
    return replace(entry, request={"name": topic})


def test_marks_tell_the_rules_behind_a_vague_error_code_apart_and_messages_do_not():
    def accepted(step, api, marks):
        refusal = {"error_code": "INVALID_REQUEST", "error_message": step}
        success = {"error_code": "NONE", "error_message": None}
        return differing(refusal, success, api=api, step=step, marks=marks)

    found = findings(
        *(accepted(step, "AlterConfigs", set()) for step in "abc"),
        accepted("d", "AlterConfigs", {Rule.BROKER_CONFIG}),
        accepted("e", "IncrementalAlterConfigs", {Rule.BROKER_CONFIG}),
    )
    assert [(one["count"], one["title"].partition("(")[2]) for one in found] == [
        (3, "a.b)"),
        (2, "a broker's configs)"),
    ]


@pytest.mark.parametrize(("topic", "expected"), [("a", [2]), ("b", [1, 1])])
def test_a_refused_write_explains_later_differences_only_in_its_topic(topic, expected):
    write, read = on("a", WRITE), on(topic, READ)
    ours = [answered(write, error_code="INVALID_RECORD"), answered(read, high_watermark=0)]
    assert counts(*judged([write, read], ours)) == expected


def test_a_field_that_also_differs_without_an_earlier_write_is_its_own_cause():
    refused = error("NONE", "INVALID_RECORD")
    epochs = {"leader_epoch": 1}, {"leader_epoch": 2}
    later = differing(*epochs, step="two", after=refused.differences[0].label)
    assert counts(refused, later) == [2]
    assert counts(refused, later, differing(*epochs, name="c.d")) == [1, 2]


@pytest.mark.parametrize(("code", "expected"), [("INVALID_RECORD", [2]), ("NONE", [1, 1])])
def test_a_test_joins_the_steps_that_get_the_same_wrong_error(code, expected):
    test = failed(name="a.b/test_c", api="Produce", actual={"error_code": code})
    assert counts(error("NONE", "INVALID_RECORD"), test) == expected


def test_tests_that_fail_for_one_field_are_one_cause_with_that_fields_rank():
    wrong = {"api": "OffsetFetch", "mismatches": ("other values",), "sources": ("metadata",)}
    tests = [failed(name=f"behaviour.{one}/test_a", **wrong) for one in ("expiry", "markers")]
    (finding,) = findings(
        *tests, failed(name="clients.commits/test_a[aiokafka]", shows={"OffsetFetch"})
    )
    assert (finding["severity"], finding["failing_clients"]) == ("breaks clients", ["aiokafka"])


@pytest.mark.parametrize(
    "last",
    [{"actual": "no response"}, {"actual": {"error_code": "A"}, "is_preparation": True}],
    ids=["no response", "a refused preparation"],
)
def test_tests_of_any_module_that_stop_at_the_same_request_are_one_cause(last):
    apis = "ListGroups", "ListGroups", "Fetch"
    tests = (failed(f"in {n}", f"a.b{n}/test_c", api=api, **last) for n, api in enumerate(apis))
    assert counts(*tests) == [2, 1]


NULL = differing({"aborted_transactions": []}, {"aborted_transactions": None}, api="Fetch")


def test_a_null_and_a_test_that_misses_the_fields_entries_are_one_cause_that_risks_data():
    wrong = {"mismatches": ("other values",), "sources": ("aborted_transactions",)}
    (finding,) = findings(NULL, failed(api="Fetch", actual={}, **wrong))
    assert finding["severity"] == "risks data"
    assert "which records are visible" in finding["why"]


@pytest.mark.parametrize(
    ("api", "expected"),
    [("Fetch", [("breaks clients", 2)]), ("Produce", [("breaks clients", 1), ("detail", 1)])],
)
def test_a_null_breaks_clients_if_one_that_relies_on_its_api_fails(api, expected):
    found = findings(NULL, failed(name="clients.a/test_b[librdkafka]", shows={api}))
    assert [(one["severity"], one["count"]) for one in found] == expected


def test_a_test_is_not_folded_into_a_lesser_cause_that_has_only_its_api():
    test = failed(name="clients.commits/test_a", shows={"Fetch"}, mismatches=("other values",))
    lesser = differing({"high_watermark": 1}, {"high_watermark": 2}, api="Fetch")
    assert [one["severity"] for one in findings(test, lesser)] == ["risks data", "breaks clients"]


@pytest.mark.parametrize(
    "slight",
    [
        differing({"base_offset": 1}, {"base_offset": 2}, marks={Harmless.CREATED_AT_ONCE}),
        differing(*({"error_code": "INVALID_RECORD", "base_offset": n} for n in (-1, 0))),
    ],
    ids=["a harmless step", "beside an error"],
)
def test_a_slight_difference_in_its_field_does_not_lower_a_tests_rank(slight):
    wrong = {"mismatches": ("other values",), "sources": ("base_offset",)}
    assert (
        findings(slight, failed(api="Produce", actual={}, **wrong))[0]["severity"] == "risks data"
    )


@pytest.mark.parametrize(("mismatches", "expected"), [((), [2]), (("other values",), [1, 1])])
def test_missing_entries_explain_only_a_test_that_could_not_compare(mismatches, expected):
    step = differing({"records": [1]}, {"records": []}, api="Fetch")
    assert counts(step, failed(api="Fetch", actual={}, mismatches=mismatches)) == expected


def test_a_request_that_no_client_sends_does_not_explain_an_ordinary_test():
    odd = differing({"base_offset": 1}, {"base_offset": 2}, marks={Unsent.TWICE})
    assert counts(odd, failed(name="clients.a/test_b", shows={"Produce.base_offset"})) == [1, 1]


def test_a_test_joins_the_field_that_it_declares_whatever_its_name_and_failure_say():
    step = differing({"base_offset": 1}, {"base_offset": 2})
    named = {"name": "clients.idempotence/test_base_offset", "place": "at a.base_offset"}
    assert counts(step, failed(**named)) == [1, 1]
    assert counts(step, failed(name="clients.a/test_b", shows={"Produce.base_offset"})) == [2]


def test_a_response_to_acks_0_is_blamed_on_produce_also_where_the_next_request_shows_it():
    write = Exchange("Produce", 9, {"acks": 0}, None)
    following = differing({}, "garbled: an answer to 1", api="ListOffsets", before=(write,))
    answered = with_difference(differing("silent", {}, step="two"), request=write.request)
    for checks in ([following], [following, answered]):
        (finding,) = findings(*checks)
        assert finding["title"] == "Produce: a request with acks=0 gets a response"
        assert finding["severity"] == "breaks clients"
    assert finding["example"]["api"] == "Produce"


def test_a_cause_shows_the_earlier_writes_to_its_topic_and_no_others():
    def made(topic, policy):
        request = {"name": topic, "configs": [{"name": "cleanup.policy", "value": policy}]}
        return Entry("preparation", "CreateTopics", 7, request, {"error_code": "NONE"})

    first, read = [made("b", "delete"), made("a", "compact")], on("a", READ)
    checks = judged([*first, read], [*first, answered(read, high_watermark=0)])
    document = document_of(run_of(*checks), None)
    for text in (as_summary(document), as_html(document)):
        assert "CreateTopics (cleanup.policy=compact)" in text
        assert "=delete" not in text


@pytest.mark.parametrize(
    ("newest", "clients"), [(9, ["Java", "librdkafka"]), (13, ["older releases of Java"])]
)
def test_a_cause_names_the_clients_that_send_its_version_to_this_broker(newest, clients):
    run = run_of(error("NONE", "INVALID_RECORD"), served={0: range(newest + 1)})
    assert document_of(run, None)["findings"][0]["sent_by"] == clients


def test_a_cause_names_the_clients_whose_tests_fail():
    tests = (failed(name=f"clients.a/test_b[{one}]") for one in ("aiokafka", "librdkafka"))
    assert [one["failing_clients"] for one in findings(*tests)] == [["aiokafka", "librdkafka"]]


def with_difference(check, **changes):
    return replace(check, differences=[replace(check.differences[0], **changes)])


def test_a_write_that_risks_data_is_not_hidden_behind_an_earlier_difference():
    refused = error("NONE", "INVALID_RECORD")
    later = error("INVALID_PRODUCER_EPOCH", "NONE", step="two", after=refused.differences[0].label)
    assert [one["severity"] for one in findings(refused, later)] == ["risks data", "breaks clients"]


def test_declining_fetch_sessions_is_one_detail():
    declined = differing({"session_id": "session-1"}, {"session_id": 0}, api="Fetch")
    later = error("INVALID_FETCH_SESSION_EPOCH", "NONE", api="Fetch", step="two")
    found = findings(declined, with_difference(later, request={"session_epoch": 5}))
    assert [(one["severity"], one["count"]) for one in found] == [("detail", 2)]


def test_the_codes_of_one_missing_check_are_one_cause_for_each_api():
    codes, apis = ("UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION"), ("OffsetCommit", "TxnOffsetCommit")
    assert counts(*(error(c, "NONE", api=api, step=c) for c in codes for api in apis)) == [2, 2]


def test_a_test_joins_the_steps_that_miss_the_error_which_it_expects():
    test = failed(api="Produce", mismatches=("MESSAGE_TOO_LARGE -> CORRUPT_MESSAGE",))
    assert counts(error("MESSAGE_TOO_LARGE", "NONE"), test) == [2]


@pytest.mark.parametrize(("acks", "rank"), [(1, "breaks clients"), (2, "detail")])
def test_a_crash_comes_first_and_breaks_clients_only_if_one_sends_its_request(acks, rank):
    crash = failed(BROKER_FAILS, "a.b/Produce/v9", api="Produce", request={"acks": acks})
    first, _ = findings(error("CORRUPT_MESSAGE", "NONE"), with_difference(crash, step="one"))
    assert ("crashes" in first["title"], first["severity"]) == (True, rank)


def test_one_kind_of_odd_request_is_a_cause_for_each_api():
    wrong = [error("NONE", code, api=api) for api in ("Fetch", "Produce") for code in "AB"]
    assert counts(*(with_difference(one, request={"partition": -1}) for one in wrong)) == [2, 2]


def test_serving_forbidden_requests_is_one_cause_that_risks_data():
    codes = "TOPIC_AUTHORIZATION_FAILED", "NONE"
    found = findings(*(error(*codes, name="rights.a", api=api) for api in ("Fetch", "Metadata")))
    assert [(one["severity"], one["count"]) for one in found] == [("risks data", 2)]


def test_a_cause_is_named_after_the_field_that_differs_most_often_if_two_are_equally_grave():
    kafka = {"last_stable_offset": 1, "records": [{}]}
    both = differing(kafka, {"last_stable_offset": 0, "records": []}, api="Fetch")
    (found,) = findings(both, differing(kafka, kafka | {"records": []}, api="Fetch", step="two"))
    assert found["title"] == "Fetch: records lacks entries"


def test_an_unreadable_response_is_not_explained_by_a_field_of_another_version():
    lost = differing({"records": [{}]}, {"records": []}, api="Fetch", step="v4 one")
    garbled = differing({}, "garbled: 1 bytes follow FetchResponse", api="Fetch", step="v12 one")
    assert counts(lost, garbled) == [1, 1]

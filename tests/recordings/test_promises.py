"""What the account and the self-test say about the promises in recorded drills."""

import re
import tomllib
from dataclasses import replace
from functools import partial

import pytest

from kbroker.drills.judge.account import (
    EXCUSED,
    EXPLANATIONS,
    HIDDEN,
    NOT_COMPARED,
    NOT_JUDGED,
    OTHER_VALUES,
    promised_places,
)
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.differences import Differences, Exemption
from kbroker.drills.judge.topology import Connections, Topology
from kbroker.drills.report_types import Accepted
from kbroker.drills.reports import text
from kbroker.drills.reports.files import junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.round_verdicts import HELD
from tests.kbroker.drills.reports.outcomes import unwrapped
from tests.kbroker.drills.samples import Books, invoice

from .replay import load, replay


def promises_of(recording):
    promises = replay(recording).report().promises
    return {each.name: (each.held, each.broken, each.not_checked) for each in promises}


def without_further_baseline_rounds(recording):
    return recording._replace(starts=[([], start) for _, start in recording.starts])


def baseline_of(name, **options):
    return replay(load(name).with_options(**options)).baseline


# A copy of the seed has 12 records, and a start that passes ends with one more copy.
@pytest.mark.parametrize(
    ("name", "promises"),
    [
        ("transactions", {"at-least-once": (48, 0, {}), "exactly-once": (48, 0, {})}),
        ("commit-before-work", {"at-least-once": (23, 1, {})}),
        ("two-groups", {"at-least-once": (36, 0, {}), "exactly-once": (35, 1, {})}),
        ("retry-topic-reorders", {"at-least-once": (24, 0, {}), "ordered": (23, 1, {})}),
        ("wallet", {"at-least-once": (0, 0, {HIDDEN: 1}), "exactly-once": (0, 1, {})}),
        ("exits-at-bad-record", {"at-least-once": (20, 0, {EXCUSED: 4})}),
        ("dead-letter", {"at-least-once": (28, 0, {Exemption.SET_ASIDE: 8})}),
        ("feed-fixed", {"at-least-once": (22, 0, {Exemption.FEED: 2})}),
        ("latest-after-retention", {"at-least-once": (2, 10, {NOT_COMPARED: 12})}),
        # Ten records are lost in the first service, so nothing is known of them in three places.
        (
            "chain-skips-aborted",
            {"at-least-once": (8, 10, {HIDDEN: 30}), "exactly-once": (36, 0, {})},
        ),
    ],
)
def test_each_record_counts_as_held_broken_or_not_checked_in_each_place(name, promises):
    assert promises_of(load(name)) == promises


def test_a_record_whose_result_comes_in_a_later_round_counts_in_the_round_of_its_input():
    verdicts = replay(load("leased-outbox")).verdicts
    assert [each.account["at-least-once", HELD, "invoices"] for each in verdicts] == [12, 12, 24]


def test_no_promise_holds_in_a_round_that_was_void():
    recording = load("commit-first-without-ids")
    ((pages, start),) = recording.starts
    void = replace(start, rounds=[replace(each, is_void=True) for each in start.rounds])
    found = promises_of(recording._replace(starts=[(pages, void)]))
    assert found == {"at-least-once": (0, 0, {NOT_JUDGED: 12})}


def test_a_duplicate_that_looks_like_another_outcome_is_listed_as_not_checked():
    report = replay(without_further_baseline_rounds(load("pod-name-with-invariant"))).report()

    assert (report.bugs, report.unverified_promises) == ([], ["exactly-once"])
    sentence = (
        f"exactly-once was not checked for some records, since {EXPLANATIONS[Exemption.INVARIANT]}"
    )
    assert sentence in report.drills[1].unchecked
    assert "exactly-once   UNPROVEN" in text.details(report)
    assert f"times, since {Exemption.INVARIANT}." in html_text(report)


def test_a_duplicate_with_other_values_does_not_count_as_held_under_at_least_once():
    recording = load("transactions").with_options(expect="at-least-once")
    ((_, start),) = recording.starts
    page = next(iter(start.ledger.pages.values()))
    page.records.append(page.records[5]._replace(value=page.records[5].value + b" free"))
    page.history.update(dict.fromkeys(page.history, page.outputs))

    assert promises_of(recording) == {"at-least-once": (47, 0, {OTHER_VALUES: 1})}
    assert f"for some records, since {EXPLANATIONS[OTHER_VALUES]}" in unwrapped(
        text.details(replay(recording).report())
    )


def test_records_that_reached_the_delivery_limit_of_a_share_group_break_at_least_once():
    report = replay(load("share-group-releases")).report()
    (bug,), (promise,) = report.bugs, report.promises
    assert promise.broken == bug.example.findings[0].count
    assert Exemption.SET_ASIDE not in promise.not_checked


def with_another_outcome_for_each_record(recording, place="invoices"):
    def declined(each):
        return each._replace(value=each.value + b" declined") if each.source == place else each

    ((pages, start),) = recording.starts
    for page in start.ledger.pages.values():
        page.records[:] = map(declined, page.records)
        page.history.update(dict.fromkeys(page.history, page.outputs))
    return recording._replace(starts=[(pages, start)])


@pytest.mark.parametrize(
    ("options", "unverified"),
    [
        ({"expect": "exactly-once"}, ["exactly-once"]),
        ({"expect": "at-least-once", "is_ordered": True}, ["ordered"]),
        ({"expect": "at-least-once"}, []),
    ],
)
def test_a_stated_promise_that_an_invariant_hides_in_every_round_fails_the_run(options, unverified):
    recording = load("transactions").with_options(invariant="true", **options)
    report = replay(with_another_outcome_for_each_record(recording)).report()

    assert (report.unverified_promises, report.has_failed) == (unverified, bool(unverified))
    for form in (text.brief, html_text, junit_text):
        assert ("could not be checked for any record" in unwrapped(form(report))) == bool(
            unverified
        )
    assert not replace(report, interrupted_by="SIGINT").has_failed


def test_a_promise_that_an_invariant_hides_in_one_place_fails_although_it_held_in_others():
    recording = load("example-system-fixed").with_options(invariant="true", exactly_once=["placed"])
    report = replay(with_another_outcome_for_each_record(recording, "placed")).report()
    (once,) = (each for each in report.promises if each.name == "exactly-once")
    assert once.held
    assert report.unverified_promises == ["exactly-once"]


def test_the_page_gives_the_counts_in_one_sentence():
    report = replay(load("chain-skips-aborted")).report()
    counts = "at-least-once 8 held, 10 broken, 30 not checked; exactly-once 36 held."
    assert f"For each record and place: {counts}" in html_text(report)


def test_a_correct_service_without_an_invariant_has_no_blind_spot():
    found = replay(load("billing-crashes").with_options(expect="exactly-once"))
    assert (found.baseline.errors, found.reference.blind_spots) == ([], [])


def test_with_an_invariant_the_baseline_run_says_that_a_changed_value_would_pass():
    baseline = baseline_of("transactions", invariant="true")
    assert not baseline.errors
    (said,) = (each for each in baseline.observed.transcript.unchecked if each.startswith("A "))
    assert said.startswith("A changed value in invoices. With --invariant")


def test_a_duplicate_in_a_compacted_topic_fails_the_baseline_run_only_if_no_value_would_show_it():
    recording = load("counts-in-memory").with_options(expect="exactly-once")
    recording = recording._replace(
        baseline=replace(recording.baseline, compacted_topics={"invoices"})
    )

    found = replay(recording)
    assert not found.baseline.errors
    assert "only the last record of each key counts" in found.reference.blind_spots[0]
    (error,) = replay(recording.with_options(invariant="true")).baseline.errors
    assert error.message == (
        "exactly-once cannot be checked: a duplicate in invoices would not be noticed."
    )


@pytest.mark.parametrize(("tables", "errors"), [({"retries"}, 0), ({"retries", "invoices"}, 1)])
def test_exactly_once_fails_the_baseline_run_only_if_none_of_its_places_would_show_a_duplicate(
    tables, errors
):
    def with_key(output, order):
        return output._replace(key=order.encode())

    recording = with_baseline_values("one-group-finds-partition", with_key)
    recording = recording._replace(baseline=replace(recording.baseline, compacted_topics=tables))

    found = replay(recording.with_options(expect="exactly-once", invariant="true"))

    assert len(found.baseline.errors) == errors
    assert any(re.match("A duplicate in .*retries", each) for each in found.reference.blind_spots)


@pytest.mark.parametrize("invariant", [None, "true"])
def test_exactly_once_fails_the_baseline_run_if_it_applies_only_to_topics_between_services(
    invariant,
):
    recording = load("example-system-fixed")
    rounds = [
        replace(each, page=replace(each.page, lines=[])) for each in recording.baseline.rounds
    ]
    services = [replace(each, results=None) for each in recording.options.named_services]
    recording = recording._replace(baseline=replace(recording.baseline, rounds=rounds))

    changed = recording.with_options(named_services=services, invariant=invariant)

    (error,) = replay(changed).baseline.errors
    assert error.message.endswith("checked: another service reads each topic with results.")


@pytest.mark.parametrize(
    ("identify", "omitted"),
    [
        ([], []),
        (["key", "id", "number"], []),
        (["key", "id"], ["the field number of invoices. Add any that matter."]),
    ],
)
def test_the_baseline_run_lists_the_fields_that_identify_leaves_out(identify, omitted):
    unchecked = baseline_of("counts-in-memory", identify=identify).observed.transcript.unchecked
    said = (each.partition("What --identify leaves out: ")[2] for each in unchecked)
    assert [*filter(None, said)] == omitted


def test_an_order_that_no_two_results_show_fails_the_baseline_run():
    (error,) = baseline_of("failed-insert-fixed", is_ordered=True).errors
    assert error.message.startswith("--ordered cannot be checked")


@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("wallet", {"is_ordered": True}),  # a total is the same in any order
        ("upserts", {"identify": ["1"]}),
        ("upserts", {"identify": ["cents"]}),
        ("upserts", {"exactly_once": ["refunds"]}),
    ],
)
def test_an_option_that_cannot_be_checked_fails_the_run_without_blaming_the_service(name, options):
    report = replay(load(name).with_options(**options)).report()
    assert (report.has_failed, report.bugs) == (True, [])
    assert "does not work" not in text.details(report)


def with_changed_cents(name, change, **options):
    """Return a recording whose round has right results, except for the cents of the first key."""
    recording = load(name).with_options(**options)
    ((_, start),) = recording.starts
    page, baseline = next(iter(start.ledger.pages.values())), recording.baseline.rounds[0].page
    translate = partial(recording.baseline.ids.translate, source=baseline.copy.number)
    first, *others = (
        e.changed(partial(translate, target=page.copy.number)) for e in baseline.lines
    )
    key, cents = first.value.split(b",")
    page.lines = [first._replace(value=b"%s,%d" % (key, int(cents) + change)), *others]
    page.history.update(dict.fromkeys(page.history, page.outputs))
    return recording


@pytest.mark.parametrize(
    ("name", "change", "options", "broken"),
    [
        ("wallet", 100, {}, {"exactly-once"}),
        ("wallet", 100, {"expect": "at-least-once"}, {"at-least-once"}),
        ("wallet", -100, {}, {"at-least-once", "exactly-once"}),
        ("upserts", 0, {}, set()),
        ("upserts", -4, {}, {"at-least-once", "ordered"}),  # the key's record before the last
        ("upserts", 1000, {}, {"at-least-once"}),
    ],
)
def test_a_wrong_value_breaks_the_promises_that_explain_it(name, change, options, broken):
    promises = promises_of(with_changed_cents(name, change, **options))
    assert {promise for promise, (_, count, _) in promises.items() if count} == broken


@pytest.mark.parametrize(("change", "fix"), [(-4, "replace only an older"), (-1, "look for an")])
def test_a_wrong_upsert_gets_no_advice_that_would_hide_it(change, fix):
    ((finding,),) = (
        each.example.findings
        for each in replay(with_changed_cents("upserts", change)).report().bugs
    )
    assert (fix in finding.fix, "--identify" in finding.fix) == (True, False)
    assert finding.id.startswith("harm-after:")  # as in the entries of [[accept]] that users have


def test_the_last_values_of_a_compacted_topic_show_the_order():
    recording = load("billing-crashes")._replace(starts=[])
    recording = recording._replace(
        baseline=replace(recording.baseline, compacted_topics={"invoices"})
    )
    found = replay(recording)
    assert (found.baseline.errors, found.reference.blind_spots) == ([], [])


def test_a_system_is_told_that_no_bad_input_reaches_the_topics_between_its_services():
    unchecked = baseline_of("example-system-fixed").observed.transcript.unchecked
    assert any(each.startswith("Bad input in paid and placed.") for each in unchecked)


def test_a_service_whose_outcomes_are_random_is_pointed_to_an_invariant_which_lets_it_pass():
    (error,) = baseline_of("baseline-declines-at-random").errors
    assert "--invariant" in error.fix
    assert not baseline_of("baseline-declines-at-random", invariant="true").errors


@pytest.mark.parametrize("harmed", [0, 1])
def test_a_buffer_that_is_reused_in_either_baseline_round_is_reported_as_a_loss_and_a_duplicate(
    harmed,
):
    recording = load("transactions")
    records = recording.baseline.rounds[harmed].page.records
    records[0] = records[1]

    errors = replay(recording).baseline.errors

    assert [(each.rule, each.count) for each in errors] == [("lost", 1), ("duplicated", 1)]


def test_another_outcome_in_an_earlier_service_does_not_count_as_a_duplicate_there():
    recording = load("example-system-fixed")
    ((_, start),) = recording.starts
    blame = Blame(recording.options, replay(recording).reference, start)
    placed = [next(e for e in recording.baseline.rounds[0].outputs if e.source == "placed")]

    def duplicated_in(whole):
        return blame.part_with(start.rounds[0], whole, "payments", Differences()).duplicated_in

    assert duplicated_in(Differences(duplicated=placed)) == ["placed"]
    assert duplicated_in(Differences(other_extra=placed)) == []


def test_the_same_unusual_result_twice_is_a_duplicate_although_an_invariant_allows_it_once():
    recording = load("transactions").with_options(invariant="true")
    expected_results, page = (
        replay(recording).reference.expected_results,
        recording.baseline.rounds[0].page,
    )
    usual, *others = page.outputs
    unusual = usual._replace(value=usual.value + b" declined")

    once, twice = (expected_results.differences_in(page, [*[unusual] * n, *others]) for n in (1, 2))

    assert (once.duplicated, once.missing, once.other_extra) == ([], [], [unusual])
    assert (twice.duplicated, twice.missing, twice.other_extra) == ([unusual], [], [unusual])


def with_baseline_values(name, change, **options):
    """Return a recording in which `change` makes each baseline result from it and its id."""
    recording = load(name).with_options(**options)

    def changed(output):
        return change(output, re.search(rb"\d{9}", output.value)[0].decode())

    rounds = [
        replace(each, page=replace(each.page, records=[*map(changed, each.page.records)]))
        for each in recording.baseline.rounds
    ]
    return recording._replace(baseline=replace(recording.baseline, rounds=rounds), starts=[])


@pytest.mark.parametrize("invariant", [None, "true"])
@pytest.mark.parametrize(
    ("value", "decoded"),
    [
        (None, None),
        ("", None),
        ("|ID|paid|", None),
        (r'{"name": "\ud83d", "id": ID}', None),
        ("\0\0\0\0\1", '{"sep": ", ", "id": "ID"}'),
        ("\0\0\0\0\1", '{"paid": true, "balance": -5, "note": null, "parts": [], "of": {}}'),
        ("\0\0\0\0\1", "0.5"),
    ],
)
def test_a_changed_value_can_be_planted_in_any_kind_of_value(value, decoded, invariant):
    def change(output, order):
        content = None if value is None else value.replace("ID", order).encode()
        text = decoded and decoded.replace("ID", order)
        return output._replace(key=order.encode(), value=content, value_json=text)

    found = replay(with_baseline_values("transactions", change, invariant=invariant))

    assert (found.baseline.errors, len(found.reference.blind_spots)) == ([], bool(invariant))


@pytest.mark.parametrize("promising", ["orders", "payments"])
def test_exactly_once_can_be_checked_for_either_of_two_services_that_write_one_topic(promising):
    recording = load("example-system-fixed")

    def shared(output):
        return output._replace(source="audit") if output.source in ("placed", "paid") else output

    baseline, topology = recording.baseline, recording.baseline.topology
    rounds = [
        replace(each, page=replace(each.page, records=[*map(shared, each.page.records)], lines=[]))
        for each in baseline.rounds
    ]
    writing = {name: Connections(writes={"audit"}) for name in ("orders", "payments")}
    writes = {shared(output): write for output, write in topology.writes.items()}
    topology = Topology({**writing, "shipping": Connections()}, writes)
    services = [
        replace(each, results=None, expect="exactly-once" if each.name == promising else None)
        for each in recording.options.named_services
    ]
    recording = recording._replace(
        baseline=replace(baseline, rounds=rounds, topology=topology), starts=[]
    )

    found = replay(recording.with_options(named_services=services, expect="at-least-once"))

    assert (found.baseline.errors, found.reference.blind_spots) == ([], [])


def test_an_accepted_failure_does_not_blind_the_self_test():
    entry = Accepted(
        reason="known", harm="duplicated", id="harm-after:calm", scenarios=["idle+sigkill"]
    )
    assert not baseline_of("transactions", accepted=[entry]).errors


def test_another_outcome_with_two_equal_results_does_not_fail_the_baseline_run():
    recording = load("failed-insert-fixed").with_options(invariant="true")
    first, second = recording.baseline.rounds
    line, *others = second.page.lines
    lines = [*[line._replace(value=line.value + b" failed")] * 2, *others]
    second = replace(second, page=replace(second.page, lines=lines))
    baseline = replace(recording.baseline, rounds=[first, second])
    assert not replay(recording._replace(baseline=baseline, starts=[])).baseline.errors


def test_another_outcome_may_have_as_many_equal_results_as_the_usual_one():
    books = Books(lambda orders: [invoice(each, item="reserved") for each in orders * 2])
    books.expected_results.may_differ = True
    page, (first, *others) = books.open()
    usual = [invoice(each, item="reserved") for each in others * 2]
    refused = invoice(first, item="refused")

    twice, thrice = (
        books.expected_results.differences_in(page, [refused] * n + usual) for n in (2, 3)
    )

    assert (twice.duplicated, thrice.duplicated) == ([], [refused])


def test_a_topic_that_no_service_writes_is_in_the_account_if_it_is_named_as_exactly_once():
    recording = load("example-system-fixed").with_options(exactly_once=["paid"])
    topology = recording.baseline.topology
    services = {**topology.services, "payments": topology.services["payments"]._replace(writes=())}
    reference = replace(replay(recording).reference, topology=replace(topology, services=services))
    assert "paid" in promised_places(recording.options, reference)["exactly-once"]


def test_the_entry_for_a_librarys_bug_does_not_accept_a_hang_that_one_repeat_has_shown():
    found = replay(load("library-bug-and-own-hang"))
    stall, hang = (each for each in found.verdicts if each.errors)
    (bug,) = found._replace(verdicts=[replace(stall, other_rounds=[hang])]).report().bugs
    first, second = tomllib.loads(bug.to_accept)["accept"]
    assert (first.get("also"), second["id"]) == (None, hang.errors[0].id)


def test_the_entry_for_a_services_own_hang_does_not_accept_a_librarys_bug_that_a_repeat_has_shown():
    found = replay(load("library-bug-and-own-hang"))
    stall, hang = (each for each in found.verdicts if each.errors)
    (bug,) = found._replace(verdicts=[replace(hang, other_rounds=[stall])]).report().bugs
    first, second = tomllib.loads(bug.to_accept)["accept"]
    assert (first.get("also"), second["id"]) == (None, stall.errors[0].id)

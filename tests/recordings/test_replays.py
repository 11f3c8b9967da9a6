"""Judges the recordings of real drills again, and compares with the verdicts that they deserve."""

import gzip
import json
import re
import tomllib
from dataclasses import replace

import pytest

from kbroker.drills.accepting.tables import REASON, read_accepted
from kbroker.drills.faults.events import Fetched
from kbroker.drills.options.services import UNNAMED

from .recorded_drills import CRASH, RECIPES
from .replay import FOLDER, SUFFIX, load, names, replay, report_of

DUPLICATES = "note duplicated: allowed-repeat"  # which at-least-once delivery allows
SET_ASIDE = "note set-aside: gives-up"
NOT_IDEMPOTENT = "note risky-setting"  # of the producer that writes to the topic `retries`

# All findings of each scenario of each recording, as "LEVEL HARM[ in SERVICE][: ID]". The baseline
# run has none unless it is listed. An error is one that the search would go on to confirm. An id
# that begins with "harm-after" means that the judge cannot name the mistake.
VERDICTS = {
    # The examples
    "example": {
        "baseline": ["warning commit-before-output"],  # the checker sees the risk without a crash
        "write+lost-response": [],
        "commit+sigkill": ["error lost: commit-before-work:output"],
    },
    # The crash hits orders, which may repeat its events. payments must not charge them twice.
    "example-system": {
        f"orders:{CRASH}": [
            "error duplicated in payments: handles-repeated-record:placed",
            "note duplicated in orders: allowed-repeat",
            "note duplicated in payments: allowed-repeat",
        ]
    },
    "example-system-fixed": {
        f"orders:{CRASH}": [
            "note duplicated in orders: allowed-repeat",
            "note duplicated in payments: allowed-repeat",
        ]
    },
    # Correct services on librdkafka
    "billing-crashes": {
        "commit+sigkill": [],
        CRASH: [DUPLICATES],
        "write+delayed+sigkill": [],  # the write was never stored
        "write+sigkill": [DUPLICATES],
        "write+sigterm": [],
    },
    "billing-bad-input": {
        "fetch+denied": [],
        "idle+sigkill+transactions": [],
        "idle+tombstone": [],
        "idle+unreadable": [],
    },
    "billing-two-instances": {"write+second-instance": [], "write+freeze": [DUPLICATES]},
    "transactions": {"commit+eviction": [], "end+reset+sigkill": [], "end+fencing": []},
    "failed-insert-fixed": {
        "db.2+reset": [],
        "db.2+lost-response": [],
        "db.2+eviction": [],
        "commit+refused": [],
        "fetch+short": [],
    },
    "dead-letter": {
        "db.2+status-404": [SET_ASIDE, NOT_IDEMPOTENT],
        "db.2+poison-record": [SET_ASIDE, NOT_IDEMPOTENT],
    },
    "feed-fixed": {"write+delayed+sigkill": []},
    "share-group": {"commit+sigkill": [], "write+expired-locks": [DUPLICATES]},
    # The lost write is made up for in the last round, where the stored one is also repeated.
    "leased-outbox": {
        "write+sigkill": [DUPLICATES],
        "write+delayed+sigkill": [],
        "idle+trickle:gap=2s": [DUPLICATES],
    },
    "one-group-finds-partition": {"idle+more-partitions": []},
    "one-service-finds-partition": {
        "billing:idle+more-partitions": [],
        "audit:idle+more-partitions": [],
    },
    "upserts": {CRASH: []},
    # Faulty services on librdkafka
    "wallet": {CRASH: ["error wrong: counted-again"]},
    "reads-uncommitted": {
        "idle+aborted-input": [
            "error duplicated: aborted-records-read",
            "warning aborted-records-read",
        ]
    },
    "commit-first-without-ids": {"commit+sigkill": ["error lost: commit-before-work:result"]},
    "no-commit": {"fetch+short": [], "idle+sigterm": ["error duplicated: rereads-without-commits"]},
    # A team may prefer a service that stops at a bad record to one that skips it.
    "exits-at-bad-record": {
        "idle+tombstone": ["warning stuck: bad-record-exits:tombstone"],
        "idle+unreadable": ["warning stuck: bad-record-exits:unreadable"],
    },
    "two-groups": {
        "commit@audit+eviction": [],
        # Disputable: the mistake could be named, since the record came again after a failed commit.
        "commit@billing+eviction": ["error duplicated: harm-after:eviction"],
    },
    "latest-after-retention": {
        "idle+retention": ["error lost: latest-after-out-of-range", "error reset-skips-records"]
    },
    "failed-insert": {
        "db.2+reset": ["error lost: failed-call-committed:db"],
        "db.1+reset": ["error lost: failed-call-committed:db"],
        "db.2+reset+sigterm": ["error lost: failed-call-committed:db"],
    },
    "unchecked-dead-letter": {
        "db.2+reset": [SET_ASIDE, NOT_IDEMPOTENT],
        "db.2+down+rejection": [
            "error lost: failed-write-done",
            "warning write-abandoned",
            NOT_IDEMPOTENT,
        ],
    },
    "lost-coordinator": {"commit+move": ["error uncommitted: stands-still:cluster"]},
    # Its --fail-on warning applies later, in the report.
    "two-epochs": {"write+split": ["warning stored-twice", DUPLICATES]},
    "feed-early-response": {"write+delayed+sigkill": ["error lost: response-before-work:output"]},
    "share-group-accepts-first": {"commit+sigkill": ["error lost: accept-before-work:output"]},
    "share-group-releases": {"write+rejection": ["error lost: deliveries-used-up"]},
    "quiet-topic-after-restart": {
        "idle+sigterm": [],
        "idle+sigterm+quiet-topic": ["error stuck: waits-for-quiet-topic-at-start"],
    },
    # A service that always waits for its other topic may be meant to.
    "quiet-topic-late-commit": {"idle+quiet-topic": ["warning uncommitted: waits-for-quiet-topic"]},
    "counts-in-memory": {"commit.3+sigkill": ["error wrong: harm-after:sigkill"]},
    # The invariant allows another outcome, but not the same charge under another pod's name.
    "pod-name-with-invariant": {CRASH: ["error duplicated: redelivery:output"]},
    "retry-topic-reorders": {
        "db.1+reset": ["error reordered: retry-topic:retries", NOT_IDEMPOTENT]
    },
    "library-bug": {
        "start.offsets+old-coordinator": ["error stuck: librdkafka-stalls-after-offset-fetch"]
    },
    "library-bug-and-own-hang": {
        "offsets+old-coordinator": ["error stuck: librdkafka-stalls-after-offset-fetch"],
        "commit+eviction": ["error stuck: left-group"],
    },
    "unchecked-outbox": {
        "write+rejection": ["error lost: failed-write-done", "warning write-abandoned"]
    },
    # The unreadable bytes are neither the cause nor an exemption.
    "evicted-in-backlog": {
        "idle+unreadable+backlog": [
            "error stuck: eviction-loop",
            "error duplicated: redelivery:output",
            "warning eviction-loop",
        ]
    },
    "skips-seen-offsets": {"idle+recreated-input": ["error lost: harm-after:recreated-input"]},
    # Services on aiokafka
    "aiokafka-unfenced-owner": {
        "write+second-instance": ["error duplicated: aiokafka-does-not-fence-owner"]
    },
    "aiokafka-seeks-back": {
        "write+second-instance": ["error duplicated: harm-after:second-instance"]
    },
    # The catalogue of mistakes
    "handler-not-idempotent": {
        "commit+refused": [],
        CRASH: ["error duplicated: redelivery:result"],
    },
    "dual-write": {
        "write+lost-response": [],
        "write+delayed+sigkill": ["error lost: skipped-as-done"],
    },
    "dual-write-fixed": {"write+lost-response": [], "write+delayed+sigkill": []},
    "consumer-task-dies": {
        "fetch+short": [],
        "commit+eviction": ["error stuck: stands-still:consumer", "warning stalled-member"],
    },
    # At-least-once delivery allows duplicates, but these are avoidable.
    "random-group-id": {"commit+sigterm": ["warning duplicated: new-group-id:handles"]},
    "handler-error-swallowed": {
        "write+down": ["error lost: failed-write-skipped:commit", "warning write-abandoned"]
    },
    "commit-before-work": {
        "commit+refused": [],
        "commit+sigkill": ["error lost: commit-before-work:result"],
    },
    "reads-aborted-records": {
        # Disputable: the checker's warning names the mistake, but the error does not.
        "commit@billing+eviction": [
            "error duplicated: harm-after:eviction",
            "warning aborted-records-read",
        ],
        "commit@ledger+eviction": [],
    },
    "no-rewind-after-abort": {
        "write+down": ["error lost: continues-after-abort", "warning no-rewind-after-abort"]
    },
    # Systems
    "chain-fixed": {
        "orders:commit+eviction": [],
        "payments:bank.1+lost-response": [],
        f"payments:{CRASH}": ["note duplicated in payments: allowed-repeat"],
    },
    "chain-skips-aborted": {
        "orders:write+rejection": ["error lost in orders: continues-after-abort"]
    },
    "chain-swallows-failed-call": {
        "payments:bank.1+reset": ["error lost in payments: failed-call-committed:bank"]
    },
    # payments is right to retry a call whose response was lost.
    "chain-charges-twice": {
        "payments:bank.1+lost-response": [
            "error duplicated in bank: handles-repeated-call:payments"
        ]
    },
    "fan-out-hangs": {"billing:commit+eviction": ["error stuck in billing: left-group"]},
    "join-in-memory": {"shipping:commit+sigkill": ["error lost in shipping: harm-after:sigkill"]},
    # Only --invariant shows this harm, and that belongs to no service.
    "saga-without-refund": {"shipping:orders.1+reset": ["error wrong: harm-after:fault-at-orders"]},
    # orders ignores its failed calls to stock, which kbroker does not see.
    "call-without-link": {
        "stock:write+sigkill": ["error lost: lost-on-the-way:stock"],
        "stock:write+sigterm": ["error lost: lost-on-the-way:stock"],
    },
    # Disputable: orders broke its promise first, and payments and shipping relied on it. But in a
    # circle each service is upstream of the others, so none is excused.
    "saga-promises-in-circle": {
        f"orders:{CRASH}": [
            "error duplicated in orders: handles-repeated-record:replies",
            "error duplicated in payments: handles-repeated-record:payment-requests",
            "error duplicated in shipping: handles-repeated-record:shipping-requests",
        ]
    },
    # Baseline runs that fail
    "baseline-exits-at-start": {"baseline": ["error command-failed"]},
    "baseline-no-results": {"baseline": ["error command-failed: commits-without-results"]},
    "baseline-results-differ": {"baseline": ["error lost: drops-records"]},
    "baseline-buffer-reused": {"baseline": ["error lost", "error duplicated"]},
    "baseline-three-threads": {"baseline": ["error duplicated"]},
    "baseline-skips-polls": {"baseline": ["error lost: drops-records"]},
    "baseline-declines-at-random": {"baseline": ["error command-failed: outcomes-vary"]},
    "baseline-key-missing": {"baseline": ["error reordered: no-key"]},
    "baseline-audit-exits-at-start": {"baseline": ["error command-failed in audit"]},
    # The checker only warns, since a group that never commits may start over on purpose.
    "baseline-audit-exits-at-record": {
        "baseline": ["error command-failed in audit", "warning restart-loop in audit"]
    },
    "baseline-audit-without-kafka": {"baseline": ["error command-failed in audit"]},
}


def described(verdict):
    """Return the findings of a verdict in the words of the table."""
    found = [
        f"{each.level} {each.rule}"
        + (f" in {each.service}" if each.service else "")
        + (f": {each.id}" if each.id else "")
        for each in verdict.findings
    ]
    return found if verdict.is_reached else [*found, "not reached"]


def verdicts_of(name, **options):
    replayed = replay(load(name).with_options(**options))
    rounds = [(str(each.observed.scenario), described(each)) for each in replayed.verdicts]
    assert len(dict(rounds)) == len(rounds), "a scenario was played twice, so record it again"
    return {"baseline": described(replayed.baseline), **dict(rounds)}


def drill_in(report, name):
    return next(each for each in report.drills if each.name == name)


def test_each_recording_has_a_recipe_and_its_verdicts():
    assert names() == sorted(RECIPES) == sorted(VERDICTS)


@pytest.mark.parametrize("name", VERDICTS)
def test_each_scenario_of_a_recording_gets_the_expected_verdict(name):
    assert verdicts_of(name) == {"baseline": []} | VERDICTS[name]


def texts_in(value):
    if isinstance(value, str):
        yield value
    elif isinstance(value, list | dict):
        for each in value.values() if isinstance(value, dict) else value:
            yield from texts_in(each)


def test_no_recording_contains_an_absolute_path():
    path = re.compile(r"(?<![\w/.])/[\w.@+-]+/\S*")
    assert path.findall('File "/srv/a.py", in docs/a.md') == ['/srv/a.py",']
    for name in names():
        stored = json.loads(gzip.decompress((FOLDER / f"{name}{SUFFIX}").read_bytes()))
        assert path.findall("\n".join(set(texts_in(stored)))) == [], name


def test_a_duplicate_after_a_crash_is_an_error_only_if_exactly_once_is_expected():
    allowed = drill_in(report_of("billing-crashes"), CRASH)
    assert (allowed.outcome, allowed.reason) == ("ok", "1 duplicate, as at-least-once allows")
    strict = verdicts_of("billing-crashes", expect="exactly-once")
    assert {scenario: found for scenario, found in strict.items() if found} == {
        CRASH: ["error duplicated: redelivery:output"],
        "write+sigkill": ["error duplicated: redelivery:output"],
    }


@pytest.mark.parametrize(
    ("name", "scenario", "verdict"),
    [
        ("handler-not-idempotent", CRASH, DUPLICATES),
        ("no-commit", "idle+sigterm", "warning duplicated: rereads-without-commits"),
    ],
)
def test_under_at_least_once_a_duplicate_is_a_note_or_if_avoidable_a_warning(
    name, scenario, verdict
):
    assert verdicts_of(name, expect="at-least-once")[scenario] == [verdict]


@pytest.mark.parametrize(
    ("name", "scenario", "rule"),
    [
        ("two-epochs", "write+split", "stored-twice"),
        ("exits-at-bad-record", "idle+tombstone", "stuck"),
    ],
)
def test_a_warning_fails_its_drill_only_with_fail_on_warning(name, scenario, rule):
    assert drill_in(report_of(name, fail_on="error"), scenario).outcome == "warning"
    strict = drill_in(report_of(name, fail_on="warning"), scenario)
    errors = [each.rule for each in strict.findings if each.level == "error"]
    assert (strict.outcome, errors) == ("failed", [rule])


def test_the_printed_lines_of_a_failure_accept_it_in_another_scenario_too():
    lines = drill_in(report_of("failed-insert"), "db.2+reset").to_accept
    tables = tomllib.loads(lines.replace(REASON, "known"))["accept"]
    assert [each["scenarios"] for each in tables] == [["db.2+reset"]]

    report = report_of("failed-insert", accepted=read_accepted(tables, ["db"]))

    assert drill_in(report, "db.2+reset").outcome == "accepted"
    assert drill_in(report, "db.1+reset").outcome == "accepted"
    (entry,) = report.accepted
    assert entry.state == "still fails"
    assert sorted(entry.seen_in) == ["db.1+reset", "db.2+reset", "db.2+reset+sigterm"]


def entries_in(lines):
    tables = tomllib.loads(lines.replace(REASON, "known"))["accept"]
    return read_accepted(tables, ["db"], ["stock"])


def test_the_entry_for_a_librarys_stall_does_not_accept_the_services_own_hang():
    name, stall = "library-bug-and-own-hang", "offsets+old-coordinator"
    entries = entries_in(drill_in(report_of(name), stall).to_accept)
    report = report_of(name, accepted=entries)
    assert drill_in(report, stall).outcome == "accepted"
    assert [each.scenarios for each in report.bugs] == [["commit+eviction"]]
    # This service stays in its group, so its symptom is that of the library's stall.
    other = report_of("consumer-task-dies", accepted=entries)
    assert drill_in(other, "commit+eviction").outcome == "failed"


def test_an_outbox_that_drops_a_rejected_row_is_told_to_keep_it_and_not_to_skip_a_commit():
    (bug,) = report_of("unchecked-outbox").bugs
    fix = bug.example.findings[0].fix
    assert ("outbox" in fix, "commit" in fix) == (True, False)
    entries = entries_in(bug.to_accept)
    assert not report_of("unchecked-outbox", accepted=entries).has_failed


def test_records_that_were_not_seen_to_reach_a_service_are_one_bug_of_no_service():
    (bug,) = report_of("call-without-link").bugs
    (entry,) = entries_in(bug.to_accept)
    assert (bug.scenarios, entry.service) == (["stock:write+sigkill", "stock:write+sigterm"], "")
    assert not report_of("call-without-link", accepted=[entry]).has_failed


def test_a_failed_call_is_one_bug_with_or_without_a_stop():
    assert len(report_of("failed-insert").bugs) == 1


def test_evictions_in_a_backlog_come_first_and_blame_no_bad_record_even_without_the_checker():
    recording = load("evicted-in-backlog")
    ((pages, start),) = recording.starts
    rounds = [each.with_service(replace(each.hit, findings=())) for each in start.rounds]
    report = replay(recording._replace(starts=[(pages, replace(start, rounds=rounds))])).report()
    assert [each.harm for each in report.bugs] == ["stuck", "duplicated"]
    stuck = report.bugs[0].example.findings[0]
    assert (stuck.id, "evicted again and again" in stuck.message) == ("slow-batch", True)
    assert report.tolerated == []


def test_an_earlier_crash_does_not_excuse_the_duplicate_of_a_record_that_is_fetched_again_later():
    recording = load("leased-outbox")
    ((_, start),) = recording.starts
    steps, began_s = start.steps[UNNAMED].steps, start.rounds[-1].began_s
    earlier = [each for each in steps if isinstance(each, Fetched) and each.time_s < began_s]
    again = [replace(each, time_s=began_s + 0.001) for each in earlier]
    steps[:] = sorted([*steps, *again], key=lambda each: each.time_s)

    (found,) = replay(recording).verdicts[-1].findings

    assert (found.rule, found.level) == ("duplicated", "warning")


def test_a_loss_says_how_long_the_drill_has_waited_and_which_option_waits_longer():
    (lost,) = drill_in(report_of("example"), "commit+sigkill").findings
    assert re.fullmatch(r"no result came in the next \d+ s \(--patience .*", lost.story[-1].text)


def test_a_failed_insert_is_reported_with_its_record_its_fault_and_a_command():
    result = drill_in(report_of("failed-insert"), "db.2+reset")
    (lost,) = result.findings
    assert (lost.count, lost.headline) == (1, f"Record {lost.results[0]} was lost.")
    assert [each.text for each in lost.story if each.is_fault] == ["its call to db was reset"]
    assert "--only db.2+reset --" in result.repeat


def test_the_story_of_a_loss_without_ids_goes_from_the_fetch_to_the_missing_result():
    (lost,) = drill_in(report_of("commit-first-without-ids"), "commit+sigkill").findings
    steps = [each.text.split()[0] for each in lost.story]
    assert (lost.count, steps) == (1, ["fetched", "the", "instance", "offset", "instance", "no"])


def test_a_service_that_waits_for_a_quiet_topic_is_told_which_one():
    (bug,) = report_of("quiet-topic-after-restart").bugs
    assert "While payments had no new records" in bug.example.findings[0].message


def test_the_story_and_the_timeline_of_a_system_follow_a_record_through_its_services():
    (bug,) = report_of("example-system").bugs
    found = bug.example.findings[0]
    assert (bug.harm, bug.scenarios) == ("duplicated", [f"orders:{CRASH}"])
    assert (found.service, found.sources) == ("payments", ["payments:results"])
    assert {each.text.partition(": ")[0] for each in found.story if each.is_fault} == {"orders"}
    assert {"orders", "payments"} <= {each.text.partition(": ")[0] for each in found.story}
    fetchers = {e.actor.partition(": ")[0] for e in bug.example.timeline if e.kind == "fetch"}
    assert fetchers == {"orders", "payments", "shipping"}


@pytest.mark.parametrize(
    ("name", "reason", "output"),
    [
        ("baseline-exits-at-start", "never read orders. It exited with status 3", "no database"),
        ("baseline-no-results", "read and committed 12 records of orders but had no result", ""),
        ("baseline-results-differ", "12 results are missing", ""),
        ("baseline-declines-at-random", "baseline runs had different results", ""),
        ("baseline-audit-exits-at-start", "audit does not start", "no database"),
        ("baseline-audit-exits-at-record", "audit does not keep running", "last words"),
        ("baseline-audit-without-kafka", "audit never used Kafka", "last words"),
    ],
)
def test_a_failed_baseline_run_gives_its_reason_and_the_failed_services_output(
    name, reason, output
):
    (baseline,) = report_of(name).drills
    assert baseline.result == "failed"
    assert reason in baseline.reason
    assert "billing" not in baseline.reason  # the correct service beside audit
    assert output in baseline.output

"""What the checker does with the findings of all rules: allowances, counts, limits and gaps."""

from pathlib import Path

import pytest

from kbroker.compat.kit.batches import batch
from kbroker.config.parsers.allowances import RULE_NAMES, parse_allowance
from kbroker.harness.check import checker
from kbroker.harness.check.batches import Batch
from kbroker.harness.check.events import LOST, Served
from kbroker.harness.check.rules import RULES
from kbroker.harness.check.rules.commit_past_end import CommitPastEnd
from kbroker.harness.control.operations.findings import report_text

from .story import ORDERS, Story


def test_each_rule_can_be_allowed_and_has_a_section_in_the_manual():
    assert tuple(each.NAME for each in RULES) == RULE_NAMES
    docs = Path(__file__).parents[4] / "docs"
    for pages in ("mistakes/*.md", "internals/checker.md"):
        manual = "".join(each.read_text("utf-8") for each in docs.glob(pages))
        assert [name for name in RULE_NAMES if f"## {name}\n" not in manual] == []


@pytest.mark.parametrize(
    ("text", "is_allowed"),
    [
        ("foreign-commit", True),
        ("stored-twice", False),
        ("topic=orders", True),
        ("topic=ord*", True),
        ("topic=ord", False),
        ("group=a:b", True),
        ("group=a", False),
        ("foreign-commit:topic=orders:group=a:b", True),
        ("foreign-commit:topic=audit", False),
        ("stored-twice:group=a:b", False),
    ],
)
def test_an_allowance_needs_all_its_parts_to_match(text, is_allowed):
    story = Story("foreign-commit", [parse_allowance(text)])
    story.commit(5, owner="other", group="a:b")
    assert (story.levels(), story.outcome().allowed) == (([], 1) if is_allowed else (["error"], 0))


def test_an_allowance_of_groups_does_not_cover_a_finding_without_one():
    assert not parse_allowance("group=*").covers("stored-twice", "orders", None)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "Use RULE"),
        ("client=a", "Use RULE"),
        ("topic=", "Use RULE"),
        ("stored-twic", "Did you mean"),
        ("x", "The rules are"),
    ],
)
def test_a_wrong_allowance_is_refused(text, reason):
    with pytest.raises(ValueError, match=reason):
        parse_allowance(text)


def test_the_report_counts_repeats_and_lists_errors_first():
    story = Story("")
    story.write("a", failure=LOST)
    story.commit(5, owner="other")
    story.commit(6, owner="other")
    story.checker.note_unchecked("Something.")
    story.outcome()  # asking twice must not count twice
    lines = report_text(story.outcome()).splitlines()
    assert [each for each in lines if not each.startswith(" ")] == [
        "kbroker found 1 error:",
        "kbroker found 1 warning:",
        "kbroker found 1 note:",
        "The checker saw 1 client, 1 record produced and 0 fetched, 2 commits and 0 transactions.",
        "Not checked: Something.",
    ]
    assert "offset 5" in lines[1]
    assert lines[1].endswith("(2 times in all)")
    allowed = report_text(story.outcome()._replace(findings=[], allowed=2))
    assert allowed.startswith("kbroker found no mistakes.\nNot shown: 2 allowed findings.\n")


def test_too_many_notes_leave_room_for_errors_and_are_reported(monkeypatch):
    monkeypatch.setattr(checker, "FINDINGS_MAX", 2)
    story = Story("")
    for client in "abc":
        story.write("a", 0, client=client)
    story.commit(5, owner="other")
    outcome = story.outcome()
    assert [each.level for each in outcome.findings] == ["error", "note", "note"]
    assert outcome.unchecked == ["Only the first 2 findings of each level are listed."]


def test_log_lookups_beyond_the_limit_are_reported_as_unchecked(monkeypatch):
    monkeypatch.setattr(checker, "QUESTIONS_MAX", 1)
    story = Story("commit-past-end")
    story.commit(11)
    story.commit(12)
    assert [each.count for each in story.findings()] == [1]
    assert "looked up" in story.outcome().unchecked[0]


@pytest.mark.parametrize(
    ("action", "rules"),
    [
        ("final_claims", ["foreign-commit", "stored-twice", "write-abandoned"]),
        ("note_gap", ["foreign-commit", "stored-twice"]),
        ("limit_to_one_broker", ["foreign-commit", "stored-twice"]),
        ("forget", ["foreign-commit"]),
        ("clear", []),
    ],
)
def test_after_missed_events_only_certain_findings_are_reported(action, rules):
    story = Story("")
    story.commit(5, owner="other")
    story.write("a", 0, LOST)
    story.write("b", failure=LOST)
    getattr(story.checker, action)()
    story.write("a", 1)
    assert [each.rule for each in story.outcome().findings if each.level != "note"] == rules


def test_a_damaged_batch_has_only_the_records_before_the_damage():
    damaged = Batch(bytes(batch(b"one", b"two"))[:-2])
    assert (len(damaged.digests), damaged.keys()) == (1, [])


def test_line_breaks_and_terminal_codes_in_names_are_escaped():
    story = Story("foreign-commit")
    story.commit(5, owner="other", client="a\nFix: b", group="é\x1b[2J")
    (finding,) = story.findings()
    assert r"Group é\x1b[2J has" in finding.message
    assert r'Client "a\nFix: b"' in finding.cause
    assert finding.group == "é\x1b[2J"


@pytest.mark.parametrize("method", ["on_served", "pass_time", "verdicts", "_judge"])
def test_a_rule_that_raises_is_logged_once_and_stays_off(monkeypatch, caplog, method):
    monkeypatch.setattr(CommitPastEnd, method, lambda *_: 1 / 0)
    story = Story("")
    for _ in range(2):
        story.checker.clear()
        story.tell(Served, ORDERS, 0, 1)
        story.commit(11, owner="other")
        outcome = story.outcome()
        assert "foreign-commit" in [each.rule for each in outcome.findings]
        assert outcome.unchecked == [
            "kbroker has a bug in a rule (ZeroDivisionError), so this rule is off: commit-past-end."
        ]
    assert [each.rule for each in outcome.findings] == ["foreign-commit"]
    assert [each.exc_info[0] for each in caplog.records] == [ZeroDivisionError]


def test_rules_that_are_off_on_a_lone_broker_are_still_named_after_clear():
    story = Story("")
    story.checker.limit_to_one_broker()
    story.checker.clear()
    (sentence,) = story.outcome().unchecked
    assert "these rules are off: retry-overtaken, write-abandoned" in sentence

"""What follows if a service holds back results or commits while an input topic is quiet."""

import pytest

from kbroker.drills.events.played import Waited
from kbroker.drills.plan.planning import why_impossible
from kbroker.drills.troubles.cells import why_illegal
from tests.kbroker.drills.samples import cell, options, played, profile, verdict_on


@pytest.mark.parametrize(("results", "rule"), [(["out: 1"], "stuck"), ([], "uncommitted")])
@pytest.mark.parametrize(
    ("is_separate", "is_avoidable", "has_state", "fail_on", "level"),
    [
        (False, True, False, "error", "error"),
        (False, True, True, "error", "warning"),
        (True, False, False, "error", "warning"),
        (True, False, False, "warning", "error"),
        (False, False, False, "warning", "note"),
    ],
)
def test_a_wait_fails_only_if_the_service_has_done_without_it(
    results, rule, is_separate, is_avoidable, has_state, fail_on, level
):
    waited = Waited("payments", results, 60, is_separate, has_state, is_avoidable)
    ended = played("idle+sigterm+quiet-topic", waits=[waited])
    (found,) = verdict_on(options(fail_on=fail_on), ended).findings
    assert (found.rule, found.level) == (rule, level)


@pytest.mark.parametrize(
    ("size", "seen", "reason"),
    [
        ("", {"input_topics": 1}, "only one input topic"),
        ("", {"is_fed": True}, "--feed"),
        ("", {"separates_copies": False}, "no ids"),
        (":skip=2", {}, "skips all"),
    ],
)
def test_a_quiet_topic_that_cannot_be_made_has_a_reason(size, seen, reason):
    tried = cell(f"idle+quiet-topic{size}")
    assert reason in why_impossible(tried, profile(**{"input_topics": 2} | seen), True)
    assert why_impossible(tried, profile(input_topics=3), True) is None


@pytest.mark.parametrize("name", ["write+sigkill", "idle+tombstone", "first.idle+sigkill"])
def test_a_quiet_topic_does_not_go_with_a_trouble_that_needs_input_first(name):
    assert why_illegal(cell(f"{name}+quiet-topic"))

"""The drill that is meant for a bug finds it. `README.md` says why four are missed."""

import pytest

from . import commands
from .catalogue import MISTAKES
from .runs import drilled

pytestmark = pytest.mark.full

BY_ID = {each.id: each for each in MISTAKES}
FOUND_BY = {
    "baseline": ("partitioners-differ", "key-missing", "commit-one-short"),
    "lost-response": ("producer-not-idempotent", "retries-reorder"),
    "short-outage": (
        *("delivery-errors-ignored", "handler-error-swallowed", "failed-record-not-retried"),
        *("no-rewind-after-abort", "paused-and-never-resumed"),
    ),
    "eviction": ("consumer-task-dies", "consume-not-in-loop"),
    "early-eviction": ("starts-at-latest",),
    "aborted": ("reads-aborted-records",),
    "fenced": ("fenced-producer-kept",),
    "crash-after-commit": (
        *("auto-commit-before-work", "handler-not-awaited", "workers-commit-out-of-order"),
        *("commit-before-work", "buffer-committed-before-flush"),
    ),
    "crash-before-commit": ("handler-not-idempotent",),
    "crash-during-write": ("dual-write", "writer-without-acks", "commit-before-output"),
    "deployment": ("random-group-id", "shutdown-commits-batch", "consumer-not-closed"),
    "second-instance": (
        *("shared-transactional-id", "revoked-records-still-handled"),
        "assign-instead-of-subscribe",
    ),
    "denied-fetch": ("crash-event-ignored",),
    "transactional-input": ("end-offset-never-reached",),
    "tombstone": ("tombstone-crashes",),
    "unreadable-record": ("poison-record",),
    "backlog": ("batch-without-heartbeat", "poll-interval-exceeded"),
}
# These are found, but which finding shows them depends on timing.
NOT_ALWAYS_NAMED = {"revoked-records-still-handled", "no-rewind-after-abort"}


@pytest.mark.parametrize(
    ("name", "drill"), [(name, drill) for drill, names in FOUND_BY.items() for name in names]
)
def test_the_drill_for_a_bug_finds_and_names_it(name, drill):
    mistake = BY_ID[name]
    use = commands.as_test if mistake.kind == "job" else commands.as_service
    outcome = drilled(mistake, use, is_twin=False, drills=drill)
    is_named = outcome.verdict(mistake).startswith("named")
    assert is_named or (name in NOT_ALWAYS_NAMED and outcome.blame() != ""), outcome.output


def test_a_service_that_hangs_outside_its_group_is_not_freed_by_further_input():
    mistake = BY_ID["end-offset-never-reached"]
    outcome = drilled(mistake, commands.in_rounds, is_twin=False, drills="transactional-input")
    assert outcome.verdict(mistake).startswith("named"), outcome.output

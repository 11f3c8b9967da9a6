"""Which findings count as naming a bug: those that would lead its team to the true cause.

Do not read this file before you have written a new application. An application without an entry is
never named.
"""

import re
from typing import NamedTuple


class Naming(NamedTuple):
    """The rules of the checker that name a bug, and the likely mistake by which a drill does.

    A drill's own finding is only a symptom, unless its cause matches the pattern.
    """

    rules: tuple[str, ...] = ()
    cause: str | None = None


SYMPTOMS = ("lost", "wrong", "duplicated", "reordered", "stuck", "uncommitted")
EARLY = Naming(cause="committed before its result is stored")
UNCONFIRMED = Naming(("write-abandoned", "commit-before-output"), "failed write is skipped")
BAD_RECORD = Naming(("restart-loop",), "cannot handle")
STALLED = Naming(("stalled-member",), "has stopped.*the process lives on")
TOO_SLOW = Naming(("eviction-loop",), "a batch takes longer than the group waits")

NAMINGS = {
    "auto-commit-before-work": EARLY,
    "handler-not-idempotent": Naming(cause="handler is not idempotent"),
    "producer-not-idempotent": Naming(("stored-twice",)),
    "delivery-errors-ignored": UNCONFIRMED,
    "partitioners-differ": Naming(("key-in-two-partitions",)),
    "exit-without-flush": Naming(("write-abandoned",)),
    "poison-record": BAD_RECORD,
    "dual-write": Naming(cause="comes again is skipped as done"),
    "consumer-task-dies": STALLED,
    "key-missing": Naming(cause="without a key"),
    "random-group-id": Naming(cause="new group"),
    "commit-one-short": Naming(("commit-one-short",)),
    "handler-error-swallowed": UNCONFIRMED,
    "handler-not-awaited": EARLY,
    "batch-without-heartbeat": TOO_SLOW,
    "shutdown-commits-batch": Naming(cause="When it stops.*polled but not finished"),
    "tombstone-crashes": BAD_RECORD,
    "consume-not-in-loop": STALLED,
    "workers-commit-out-of-order": Naming(("commit-goes-back",), "handled in parallel"),
    # Both findings say that the producer retries without idempotence, and have the same fix.
    "retries-reorder": Naming(("retry-overtaken", "stored-twice")),
    "starts-at-latest": Naming(("reset-skips-records",), "auto.offset.reset=latest"),
    "commit-before-work": EARLY,
    "buffer-committed-before-flush": EARLY,
    "writer-without-acks": Naming(("write-abandoned",), "acks=0"),
    "failed-record-not-retried": UNCONFIRMED,
    "commit-before-output": Naming(("commit-before-output",), "before its output is acknowledged"),
    "reads-aborted-records": Naming(("aborted-records-read",)),
    "poll-interval-exceeded": TOO_SLOW,
    "no-rewind-after-abort": Naming(("no-rewind-after-abort",), "After an aborted transaction"),
    "shared-transactional-id": Naming(("producers-fence-each-other",)),
    # The patterns for unseen.py come from the true causes there, and not from kbroker's texts.
    "producer-never-polled": Naming(cause="never polled|queue (is|was) full|full queue"),
    # commit-goes-back would send this team looking for parallel workers, which it does not have.
    "revoked-records-still-handled": Naming(("foreign-commit",), "revoked|no longer own"),
    "assign-instead-of-subscribe": Naming(cause=r"assign\(\)|without joining|not join"),
    "end-offset-never-reached": Naming(cause="marker|gaps? (in|between) (the )?offsets"),
    "handlers-run-concurrently": Naming(cause="concurrently|in parallel"),
    "crash-event-ignored": STALLED,
    "consumer-not-closed": Naming(cause="(not|without) (clos|leav)"),
    "permanent-error-retried": Naming(cause="too large|TOO_LARGE|not retriable|permanent error"),
    # stalled-member blames a failed commit, but here a write has failed.
    "paused-and-never-resumed": Naming(cause="paused|not resumed"),
    "fenced-producer-kept": Naming(cause="keeps using a producer.*fenced"),
}

# True findings that a team accepts with --allow, in both variants.
ALLOWED = {
    # kafka-go passes on aborted records, but nobody writes these teams' input in transactions.
    "commit-before-work": ["aborted-records-read"],
    "buffer-committed-before-flush": ["aborted-records-read"],
    # It has no idempotent producer either, and these teams promise only at-least-once.
    "writer-without-acks": ["aborted-records-read", "stored-twice"],
    "permanent-error-retried": ["aborted-records-read", "stored-twice"],
}


def names(mistake, rule, cause):
    naming = NAMINGS.get(mistake.id, Naming())
    if rule in SYMPTOMS:
        return naming.cause is not None and re.search(naming.cause, cause) is not None
    return rule in naming.rules

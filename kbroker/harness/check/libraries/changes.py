"""The changes to an application that findings recommend, each with library-neutral wording."""

from __future__ import annotations

from typing import Final, Literal, TypeAlias

Change: TypeAlias = Literal[
    "idempotence",
    "acks",
    "one_in_flight",
    "murmur2",
    "by_key",
    "delivery",
    "earliest",
    "read_committed",
    "no_auto_commit",
    "poll_time",
    "revocation",
    "rewind",
    "flush",
    "send_offsets",
    "fence_owner",
    "transactional_id",
    "commit_error",
    "commit_after_work",
    "retry_work",
    "keep_failed",
    "bad_record",
    "exactly_once",
    "exit_with_consumer",
    "orderly_stop",
    "group",
]

GENERAL: Final[dict[Change, str]] = {
    "idempotence": "make the producer idempotent",
    "acks": "make the producer wait for all in-sync replicas",
    "one_in_flight": "allow the producer only one request in flight",
    "murmur2": "choose the partitioner that hashes keys with murmur2, as Java's client does",
    "by_key": "name no partition for a record with a key, and let the client hash the key",
    "delivery": "check the result of each send",
    "earliest": "make the consumer start at the earliest offset if it has no valid one",
    "read_committed": "make the consumer read only committed records",
    "no_auto_commit": "switch off the consumer's automatic commits",
    "poll_time": "allow the consumer more time between two polls",
    "revocation": "drop the offsets of a partition when it is revoked",
    "rewind": "seek the consumer back to its committed offsets",
    "flush": "wait until the output is acknowledged",
    "send_offsets": "send the offsets of the input to the transaction",
    "fence_owner": "send the offsets to the transaction with the consumer's current group metadata",
    "transactional_id": "transactional id",
    "commit_error": "handle the error of a commit",
    "commit_after_work": "commit a record's offset only once its work is done",
    "retry_work": "retry a failed call, or stop without a commit",
    "keep_failed": "when you give up on a call, stop without a commit, or set its record aside",
    "bad_record": "set an unreadable record aside and go on",
    "exactly_once": "write the output and the offsets in one Kafka transaction",
    "exit_with_consumer": "exit the process when the consumer stops, or start it again",
    "orderly_stop": (
        "on SIGTERM, stop polling, finish the records in hand, flush, commit, and then close"
    ),
    "group": "give all instances the same group id",
}

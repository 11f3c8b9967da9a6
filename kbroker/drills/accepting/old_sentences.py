"""Keeps the sentences by which `[[accept]]` named a mistake or a symptom before there were ids.

Users' files have them as `cause` or `symptom`, and the JSON report as `causes`. So never change or
add one. The sentences that reports print are in `judge/explain`, and may be reworded freely.
"""

from __future__ import annotations

from typing import Final

# By id. A star stands for the variable part, such as the name of a link or a topic.
SENTENCES: Final = {
    "accept-before-work:output": "The service accepts a record before its output is acknowledged.",
    "accept-before-work:result": "The service accepts a record before its result is stored.",
    "aborted-records-delivered": "The client delivers records of aborted transactions, although "
    "it is told not to.",
    "acks-0": "The service writes with acks=0, so it never learns that its output has not arrived.",
    "allowed-repeat": "At-least-once delivery repeats records after such troubles.",
    "bad-record-blocks:*": "The service cannot handle {record}, and does not get past it.",
    "bad-record-exits:*": "The service cannot handle {record}, and exits at every start.",
    "bad-record-skips-others:*": "After {record}, the service skips other records too, and "
    "commits their offsets.",
    "call-made-again:*": "A call to {name} is made again, although the first has taken effect. "
    "The handler is not idempotent.",
    "commit-before-work:output": "The offset of a record is committed before its output is "
    "acknowledged.",
    "commit-before-work:result": "The offset of a record is committed before its result is stored.",
    "commit-outside-transaction": "The offset is committed outside the transaction that has the "
    "record's output.",
    "commit-past-parallel-work": "Records are handled in parallel, and the offset of one is "
    "committed before its result is stored.",
    "commit-unfinished-at-rebalance": "In a rebalance, the service gives up records that it has "
    "polled, but their offsets are committed.",
    "commit-unfinished-at-stop": "When it stops, the service commits offsets of records that it "
    "has polled but not finished.",
    "continues-after-abort": "After an aborted transaction, the service goes on without handling "
    "its records again.",
    "counted-again": "A record that comes again is counted again.",
    "counts-repeated-call:*": "A call of {name} may come twice, and the service counts both.",
    "counts-repeated-record:*": "A record in {name} may come twice, and the service counts both.",
    "deliveries-used-up": "Each release of a record, and each restart with it in hand, uses up "
    "one of its deliveries.",
    "done-before-write": "A record counts as done before its output is acknowledged, so a write "
    "that has failed is not made again.",
    "failed-call-acknowledged:*": "The service acknowledges an input although a call to {name} "
    "has failed.",
    "failed-call-committed:*": "After a failed call to {name}, the service commits the offset of "
    "a record whose work is not done.",
    "failed-work-accepted": "The service accepts a record although its work has failed.",
    "failed-work-rejected": "The service rejects a record whose work has failed, so Kafka never "
    "delivers it again.",
    "failed-write-done": "A write has failed for good, but the record counts as done.",
    "failed-write-done-at-exit": "A write has failed for good, but the record counts as done "
    "before the service exits.",
    "failed-write-skipped:commit": "A failed write is skipped, and its offset is committed.",
    "failed-write-skipped:response": "A failed write is skipped, and its input is acknowledged.",
    "fenced-producer-kept": "The service keeps using a producer that was fenced.",
    "former-owner-not-fenced": "A partition's former owner and its new one both handle a record, "
    "and nothing fences the first.",
    "gives-up": "The service gives up on a record during such troubles.",
    "handles-repeated-call:*": "A call of {name} may come twice, and the service handles both.",
    "handles-repeated-record:*": "A record in {name} may come twice, and the service handles both.",
    "key-in-parallel": "Records of one key are handled in parallel, even without any trouble.",
    "latest-after-out-of-range": "After OFFSET_OUT_OF_RANGE, the service resumes at the end "
    "(auto.offset.reset=latest), and skips records that are still there.",
    "latest-without-commits": "Kafka gets no commits from the service, which starts at the end of "
    "its partitions. So it skips the records that it had in hand, and those that came while it "
    "was down.",
    "latest-without-offset": "In a partition without a committed offset, the service resumes at "
    "the end (auto.offset.reset=latest), and skips the unfinished records.",
    "new-group-id:counts": "Each start of the service uses a new group id, which has no committed "
    "offsets, so every restart and every instance counts the whole topic.",
    "new-group-id:handles": "Each start of the service uses a new group id, which has no "
    "committed offsets, so every restart and every instance handles the whole topic.",
    "new-group-id:skips": "Each start of the service uses a new group id, which has no committed "
    "offsets, so it skips the records that were waiting.",
    "no-commit-at-stop": "At SIGTERM, the service ends without a last commit and without closing "
    "its consumer. So each deployment repeats records.",
    "no-fetch-after-offset-fetch": "After OffsetFetch has failed, the consumer keeps its "
    "partitions but never fetches them. The process lives on, so nothing restarts it.",
    "no-key": "The service writes its records without a key, so the producer spreads them over "
    "partitions.",
    "no-shared-group": "The service takes all partitions with assign(), or has no group id, so "
    "every instance handles every record.",
    "offsets-ignored:beginning": "After OffsetFetch has failed, the service goes on as if its "
    "group had no offset. It resumes at the beginning.",
    "offsets-ignored:end": "After OffsetFetch has failed, the service goes on as if its group had "
    "no offset. It resumes at the end, and skips the unfinished records.",
    "partition-left-out": "After a record has failed, the service fetches only the other "
    "partitions. That of the record was paused and not resumed, or its worker hangs.",
    "partition-not-by-key": "The partition of a result does not follow from the key of its input.",
    "redelivery:output": "A record comes again because its offset was not committed. It is "
    "written again.",
    "redelivery:result": "A record comes again because its offset was not committed. The handler "
    "is not idempotent.",
    "rereads-without-commits": "Kafka gets no commits from the service, which reads its "
    "partitions from the beginning at each start.",
    "response-before-work:output": "The service acknowledges an input before its output is "
    "acknowledged.",
    "response-before-work:result": "The service acknowledges an input before its result is stored.",
    "retry-topic:*": "A record is put into {name} for a retry, and later ones of its key pass it.",
    "share-group-redelivery": "A share group delivers a record again until it is accepted. The "
    "handler is not idempotent.",
    "share-group-unordered": "A share group delivers records in no order.",
    "skipped-as-done": "A record that comes again is skipped as done, although its first attempt "
    "had no result.",
    "slow-batch": "With many records at once, a batch takes longer than the group waits for a "
    "poll or a heartbeat.",
    "slow-call-made-again": "The service stops waiting for a slow call and does the work again, "
    "but the first call takes effect too.",
    "unusual-outcome:*": "The service has no result for an unusual outcome in {name}.",
    "waits-for-marker": "The service does not go on after input that ends with a transaction's "
    "marker, which takes an offset but is never delivered.",
    "waits-for-quiet-topic": "One input topic waits for another that has nothing new.",
    "waits-for-quiet-topic-at-start": "After a start or a rebalance, one input topic waits for "
    "another that has nothing new.",
    "waits-for-silent-bootstrap": "At its start, the service waits for a silent bootstrap server, "
    "and tries no other.",
    "waits-for-silent-node": "The service keeps waiting for a silent node, although another node "
    "has taken over.",
    "write-retried-late": "A failed write is sent again after later ones.",
    "write-sent-again": "The service sends a record again whose first write was stored after all.",
    # The symptoms.
    "exits-after:*": "The service keeps exiting after {trouble}.",
    "exits-before:*": "The service keeps exiting on the way to {trouble}.",
    "harm-after:*": "The harm comes after {trouble}.",
    "harm-before:*": "The harm comes on the way to {trouble}.",
    "keeps-exiting:*": "The service keeps exiting with {error}.",
    "keeps-setting-aside": "The service keeps setting records aside.",
    "left-group": "The service has left its group, but its process lives on.",
    "stands-still:*": "The service stands still after {trouble}.",
    "stands-still-before:*": "The service stands still on the way to {trouble}.",
}
_BAD_RECORDS: Final = {
    "empty-key": "an empty key",
    "empty-object": "an empty JSON object",
    "empty-value": "an empty value",
    "no-headers": "no headers",
    "null-headers": "null in its headers",
    "null-key": "a null key",
    "tombstone": "a tombstone",
    "unreadable": "unreadable bytes",
}
_FAULTS: Final = {
    "calm": "calm work",
    "cluster": "a trouble of the cluster",
    "consumer": "a trouble of its consumer",
    "producer": "a trouble of its producer",
}


def former_text(bug_id: str) -> str:
    """Return the sentence that older `[[accept]]` entries use for an id, or else the id itself."""
    stem, _, part = bug_id.partition(":")
    if (sentence := SENTENCES.get(bug_id) or SENTENCES.get(f"{stem}:*")) is None:
        return bug_id
    error, _, checksum = part.partition("-")
    faults = part.replace("fault-at-", "a fault at ").replace("+", " and ")
    return sentence.format(
        name=part,
        record=_BAD_RECORDS.get(part, part),
        trouble=_FAULTS.get(part, faults),
        error=f"{error} (message {checksum})" if checksum else error,
    )

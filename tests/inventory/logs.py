"""The shapes of stored records and of a fetch of them, by the fields of Kafka's formats.

A key is a field, or a field and one kind of its values.
"""

from kbroker.storage import batch
from kbroker.storage.compression import Codec
from kbroker.storage.record import Record
from kbroker.wire.messages import fetch

from . import covered, ruled_out

# These say nothing about the log, so the list of responses has them.
OF_RESPONSES = {
    *("error_code", "throttle_time_ms", "session_id", "topic_id", "diverging_epoch"),
    *("current_leader", "node_endpoints", "preferred_read_replica"),
}


def table():
    structs = (fetch.FetchResponse, fetch.FetchableTopicResponse, fetch.PartitionData)
    return [
        *(f"batch.{each}" for each in batch.BatchHeader.__slots__ if each != "attributes"),
        *(f"attributes.{each}" for each in vars(batch) if each.endswith("_MASK")),
        *(f"codec.{each.name}" for each in Codec),
        *(f"control.{each.name}" for each in batch.ControlType),
        *(f"record.{each}" for each in Record.__slots__),
        *(
            f"fetch.{each}"
            for struct in structs
            for each in struct.__slots__
            if each not in OF_RESPONSES
        ),
        *(f"aborted.{each}" for each in fetch.AbortedTransaction.__slots__),
    ]


BATCHES = [
    covered("batch.base_offset", "compacted-batches", "compacted-first", "mid-batch"),
    covered("batch.base_offset above 2^31 and 2^32", "high-offsets"),
    covered("batch.length", "large-batch", "short"),
    covered("batch.leader_epoch", "move", "rolling-restart"),
    covered(["batch.magic", "batch.leader_epoch of -1"], "format-0", "format-1"),
    covered("batch.crc", "damaged-batch"),
    covered("batch.last_offset_delta", "compacted-last"),
    covered("batch.base_timestamp", "unordered-timestamps", "delete-horizon"),
    covered("batch.max_timestamp", "broker-timestamps", "no-timestamps"),
    covered("batch.producer_id", "interleaved-transactions", "empty-markers"),
    covered("batch.producer_epoch", "interleaved-aborts"),
    covered("batch.base_sequence", "upstream-duplicates"),
    covered("batch.record_count", "empty-batches", "gaps"),
    covered("attributes.CODEC_MASK", "gzip", "compacted-between"),
    covered("attributes.TIMESTAMP_TYPE_MASK", "broker-timestamps"),
    covered("attributes.TRANSACTIONAL_MASK", "transactions", "interleaved-transactions"),
    covered("attributes.CONTROL_MASK", "lone-markers", "empty-markers"),
    covered("attributes.DELETE_HORIZON_MASK", "delete-horizon"),
    covered("codec.NONE", "compacted-first"),
    covered("codec.GZIP", "gzip"),
    covered("codec.SNAPPY", "snappy", "snappy-raw"),
    covered("codec.LZ4", "lz4"),
    covered("codec.ZSTD", "zstd"),
    covered("a compressed batch of several blocks", "snappy", "lz4", "zstd", "large"),  # together
]
CONTROL_RECORDS = [
    covered("control.COMMIT", "transactions", "lone-markers"),
    covered("control.ABORT", "lone-markers", "only-aborted"),
    ruled_out(
        [
            *("control.LEADER_CHANGE", "control.SNAPSHOT_HEADER", "control.SNAPSHOT_FOOTER"),
            *("control.KRAFT_VERSION", "control.KRAFT_VOTERS"),
        ],
        "Only the metadata log has it, which no consumer reads.",
    ),
    ruled_out("control.UNKNOWN", "No release of Kafka writes another type to a topic."),
    ruled_out(
        ["control version", "control coordinator_epoch"],
        "The version is always 0, and only brokers act on the epoch.",
    ),
]
RECORDS = [
    covered("record.offset", "compacted-between", "compacted-first", "gaps", "restart-after-gaps"),
    covered("record.timestamp", "unordered-timestamps", "old-timestamps", "future-timestamps"),
    covered("record.timestamp of -1", "no-timestamps"),
    covered("record.key", "null-key", "empty-key"),
    covered("record.value", "tombstone", "empty-value", "unreadable", "empty-object"),
    covered("record.headers", "odd-headers"),
    covered("record.headers that the service expects", "no-headers", "null-headers"),
    covered("a record is stored twice", "upstream-duplicates"),
    ruled_out("record attributes", "The byte is unused, and always 0."),
]
FETCHES = [
    covered(["fetch.responses", "fetch.partitions", "fetch.partition_index"], "short"),
    ruled_out("fetch.topic", "A broker repeats the name that the client has asked for."),
    covered("fetch.high_watermark", "open-transaction", "lone-markers"),
    covered("fetch.last_stable_offset", "open-transaction"),
    covered("fetch.log_start_offset", "late-start"),
    covered("fetch.aborted_transactions", "only-aborted", "aborted-input"),
    covered(["aborted.producer_id", "aborted.first_offset"], "interleaved-aborts"),
    covered("fetch.records", "short"),
    covered("fetch.records begin before the offset", "mid-batch"),
    covered("fetch.records end within a batch", "partial-batch", "large-batch"),
    covered("fetch.records exceed the limit", "large-batch", "short"),
    covered("fetch.records are only control batches", "lone-markers"),
    covered("fetch.records are only aborted ones", "only-aborted"),
    covered("fetch.records are only empty batches", "empty-batches"),
    ruled_out("fetch.snapshot_id", "Only a fetch of the metadata log gets it."),
]
ENTRIES = [*BATCHES, *CONTROL_RECORDS, *RECORDS, *FETCHES]

"""The rows of `pytest compat --matrix`: behaviours that brokers often get wrong, and stock clients.

A test names the items that it checks with `@pytest.mark.item(5)`.
"""

CLIENTS = ("kafka-python", "aiokafka", "librdkafka", "java")
ITEMS = {
    1: "ApiVersions of an unknown version gets a response in version 0, on an open connection",
    2: "request headers with and without tags are accepted; the ApiVersions response has none",
    3: "every advertised version gets a response with that version's fields and meaning",
    4: "unsupported requests end as on Kafka; pipelined requests get their responses in order",
    5: "a duplicate of one of a producer's last five batches gets the original's offset",
    6: "an unknown producer may start at any sequence; producer epochs increase",
    7: "limits of records: max.message.bytes, keys on compacted topics, CRC, magic, codecs",
    8: "LogAppendTime is returned by Produce and stored",
    9: "a fetch from inside a batch returns the whole batch",
    10: "fetch sessions: removed partitions, repeated errors, wrong epochs",
    11: "a deleted and recreated topic gives the right error without delay",
    12: "a fetch returns the first batch even above max_bytes; min_bytes and max_wait",
    13: "ListOffsets by timestamp and special value, by version",
    14: "OffsetForLeaderEpoch: past, current and future epochs",
    15: "offsets increase without gaps, and the log ends after the last record",
    16: "commits keep their metadata and epoch; their errors are right",
    17: "read_committed returns no aborted records",
    18: "offsets of transaction markers count as in Kafka",
    19: "offsets that are pending in a transaction become stable when it ends",
    20: "a transaction that times out is aborted, and its producer fenced",
    21: "looking up a coordinator disturbs no group, at every version",
    22: "many groups form at once, and their members lose no records",
    23: "the first FindCoordinator succeeds or can be retried; groups survive a restart",
    24: "joins: member ids, static members, timeouts; the consumer protocol of KIP-848",
    25: "share groups: assignments, locks, delivery counts, acknowledgements, isolation",
    26: "DescribeConfigs: every key with value, source and synonyms",
    27: "configs change one by one or together; an unknown key is an error",
    28: "topics: valid and invalid in one request, defaults, validation, auto-creation, deletion",
    29: "the cluster, authorized operations, reassignments",
    30: "retention, compaction, offsets that expire",
    31: "leaders and addresses: hints, IPv6 and IPv4 where a name has both",
}

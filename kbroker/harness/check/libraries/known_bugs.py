"""The known bugs in published client libraries, used by reports, docs/client-bugs.md and tests.

If two entries match a finding, the first wins.
"""

from typing import Final

from .rows import KnownBug, Product, Sign

_NUMBER: Final = r"v?(\d+(?:\.\d+)+)"
# Some bindings name it after their own version, and others not at all.
_LIBRDKAFKA: Final = Product("librdkafka", "librdkafka", rf"rdkafka[ -]{_NUMBER}")
_JAVA: Final = Product("The Java consumer", "java", rf"^apache-kafka-java {_NUMBER}")
_AIOKAFKA: Final = Product("aiokafka", "aiokafka", rf"^aiokafka[ -]{_NUMBER}")
_KAFKA_PYTHON: Final = Product("kafka-python", "kafka-python", rf"^kafka-python[ -]{_NUMBER}")
_FRANZ_GO: Final = Product("franz-go", "franz-go", rf"^kgo {_NUMBER}")
_PLATFORMATIC: Final = Product("@platformatic/kafka", "", rf"^platformatic-kafka {_NUMBER}")
_KAFKAJS: Final = Product("KafkaJS", "kafkajs")
_KAFKA_GO: Final = Product("kafka-go", "kafka-go")
_SARAMA: Final = Product("sarama", "sarama")
_CONFLUENT_JS: Final = Product("@confluentinc/kafka-javascript", "librdkafka")
_FASTSTREAM: Final = Product("FastStream", "faststream", rf"^faststream-{_NUMBER}")
_QUIX: Final = Product("Quix Streams", "quix-streams")
_STREAMS: Final = Product("Kafka Streams", "kafka-streams", _JAVA.version)
_CONNECT: Final = Product("Kafka Connect", "kafka-connect")
_QUARKUS: Final = Product("Quarkus", "quarkus")
_SPRING: Final = Product("Spring Kafka", "spring-kafka")

_HANGS_IN_TRANSACTION: Final = Sign(side="writer", fact="open_transaction", is_conclusive=False)
_NEVER_JOINS: Final = Sign(fact="never_joins", is_conclusive=False)
_NEVER_DELIVERED: Final = Sign(fact="never_delivered", is_conclusive=False)
_COMMITTED_TWICE: Final = Sign(fact="committed_twice", is_conclusive=False)
_STUCK: Final = ("stuck",)
_CLOSE_IDLE: Final = "set `connections.max.idle.ms=5000` on the producer"
_RESTART: Final = "restart the service"
_UNREADABLE: Final = "stops at a record that it cannot deserialize"
_EMPTY_MARKER: Final = "cannot pass a control batch whose marker compaction has removed"
_SILENT_BOOTSTRAP: Final = "cannot start while its first bootstrap server is silent"

_BUGS: Final = (
    KnownBug(
        id="librdkafka-hangs-after-coordinator-restart",
        product=_LIBRDKAFKA,
        versions=("2.12", "2.16"),
        symptom="can hang in a transaction after its group coordinator restarts",
        detail="It depends on timing, and matches issues "
        "[5511](https://github.com/confluentinc/librdkafka/issues/5511) and "
        "[5456](https://github.com/confluentinc/librdkafka/issues/5456).",
        fix=_CLOSE_IDLE,
        scenarios=("idle+rolling-restart",),
        harms=_STUCK,
        sign=_HANGS_IN_TRANSACTION,
        program="quix-streams",
    ),
    KnownBug(
        id="librdkafka-hangs-after-idle-connection",
        product=_LIBRDKAFKA,
        versions=("2.16",),
        symptom="holds up a transaction after the broker has closed its idle connection",
        detail="With only one broker, it waits up to ten minutes by default.",
        fix="set `metadata.recovery.strategy=none` on the producer",
        scenarios=("idle+idle-connections",),
        harms=_STUCK,
        sign=_HANGS_IN_TRANSACTION,
    ),
    KnownBug(
        id="librdkafka-hangs-without-coordinator",
        product=_LIBRDKAFKA,
        versions=("2.16",),
        symptom="hangs in `send_offsets_to_transaction` if the group briefly has no coordinator",
        detail="It ignores the call's timeout.",
        fix=_CLOSE_IDLE,
        scenarios=("commit+no-coordinator",),
        harms=_STUCK,
        sign=_HANGS_IN_TRANSACTION,
    ),
    KnownBug(
        id="librdkafka-stalls-after-offset-fetch",
        product=_LIBRDKAFKA,
        versions=("2.16", "2.17"),
        symptom="stops fetching if OffsetFetch gets `NOT_COORDINATOR` or an unknown error",
        detail="It stays in its group.",
        fix='exit when `poll` returns "Failed to fetch committed offsets"; give '
        '@confluentinc/kafka-javascript a `logger` that exits at "error while consuming"',
        scenarios=("offsets+old-coordinator", "offsets+server-error"),
        harms=_STUCK,
        sign=Sign(fact="stops_at_offset_fetch"),
    ),
    KnownBug(
        id="librdkafka-skips-old-formats",
        product=_LIBRDKAFKA,
        versions=("2.12.1",),
        symptom="skips records in the formats from before Kafka 0.11",
        detail="They are lost without an error.",
        fix="use 2.16",
        scenarios=("idle+format-1", "idle+format-0"),
        harms=("lost",),
        sign=Sign(fact="untouched"),
        program="confluent-kafka",
    ),
    KnownBug(
        id="kafkajs-writes-to-silent-node",
        product=_KAFKAJS,
        versions=("2.2.4",),
        symptom="keeps writing to a node that has fallen silent",
        detail="A timeout does not make it ask for metadata, so `send` fails after three minutes.",
        fix="set `metadataMaxAge: 10000` on the producer",
        scenarios=("write+silent-node",),
        harms=_STUCK,
        sign=Sign(side="writer", fact="never_written", is_conclusive=False),
    ),
    KnownBug(
        id="kafkajs-waits-for-silent-bootstrap",
        product=_KAFKAJS,
        versions=("2.2.4",),
        symptom=_SILENT_BOOTSTRAP,
        fix="put another address first",
        scenarios=("idle+first-node-silent",),
        harms=_STUCK,
        sign=_NEVER_JOINS,
        program="kafkajs",
    ),
    KnownBug(
        id="franz-go-reuses-sequence",
        product=_FRANZ_GO,
        versions=("1.20.7",),
        symptom="loses a record after a write that was cancelled",
        detail="If a replaced leader has stored that write, the next record gets the same sequence "
        "number, and Kafka takes it for a retry.",
        fix="use 1.22.3",
        scenarios=("write+split",),
        harms=("lost",),
        sign=Sign(side="writer", fact="taken_for_retry"),
    ),
    KnownBug(
        id="kafka-go-panics-at-empty-batches",
        product=_KAFKA_GO,
        versions=("0.4.51",),
        symptom="panics at two batches in a row that compaction has emptied",
        detail='The message is "markRead: negative count".',
        scenarios=("idle+empty-markers",),
        harms=_STUCK,
        sign=Sign(prints="markRead: negative count"),
        program="kafka-go",
        test="bug",
    ),
    KnownBug(
        id="kafka-go-rewinds-at-empty-batch",
        product=_KAFKA_GO,
        versions=("0.4.51",),
        symptom="goes back to offset 1 if a fetch has only one batch, and that is empty",
        detail="It can duplicate records without end.",
        scenarios=("idle+gaps",),
        harms=("duplicated", "stuck"),
        sign=Sign(fact="back_at_offset_1"),
        program="kafka-go",
        test="bug",
    ),
    KnownBug(
        id="faststream-loses-odd-headers",
        product=_FASTSTREAM,
        versions=("0.7.8",),
        symptom="loses a record with a header that is null or not UTF-8",
        detail="Its parser fails, and the next commit passes the record, even with "
        "`NACK_ON_ERROR`.",
        fix="give the broker a `parser` that makes text of each header first",
        scenarios=("idle+odd-headers",),
        harms=("lost",),
        sign=Sign(prints=r'faststream\W\w+\Wparser\.py", line \d+, in parse_'),
        program="faststream",
        test="fix",
    ),
    KnownBug(
        id="aiokafka-commits-failed-write",
        product=_AIOKAFKA,
        versions=("0.15.0",),
        symptom="commits a transaction in which a write has failed",
        detail="Its records are lost if nobody awaits the future of `send`, as in aiokafka's own "
        "example.",
        fix="write with `send_and_wait`, and abort if that fails",
        scenarios=("write+rejection",),
        harms=("lost",),
        sign=Sign(side="writer", fact="committed_despite_failure"),
        program="aiokafka",
        test="fix",
    ),
    KnownBug(
        id="aiokafka-ignores-offsets",
        product=_AIOKAFKA,
        versions=("0.13", "0.14", "0.15.0"),
        symptom="can ignore committed offsets if OffsetFetch is refused",
        detail="It then follows `auto_offset_reset`.",
        fix="use 0.12.0",
        scenarios=("start.offsets+old-coordinator",),
        harms=("duplicated", "lost"),
        sign=Sign(fact="ignores_offsets"),
        program="aiokafka",
    ),
    KnownBug(
        id="aiokafka-fails-at-mixed-formats",
        product=_AIOKAFKA,
        versions=("0.15.0",),
        symptom="raises `SystemError` if one fetch has records in both an old format and today's",
        fix="set the environment variable `AIOKAFKA_NO_EXTENSIONS=1`",
        scenarios=("idle+format-1",),
        harms=_STUCK,
        sign=Sign(prints=r"\bSystemError\b"),
    ),
    KnownBug(
        id="aiokafka-stalls-at-empty-marker",
        product=_AIOKAFKA,
        versions=("0.15.0",),
        symptom=f"{_EMPTY_MARKER}, with `read_committed`",
        scenarios=("idle+empty-markers",),
        harms=_STUCK,
        sign=Sign(prints="Control batch did not contain any records"),
    ),
    KnownBug(
        id="aiokafka-does-not-fence-owner",
        product=_AIOKAFKA,
        versions=("0.15.0",),
        symptom="duplicates records when an instance with another transactional id joins",
        detail="It sends no generation with offsets, so a partition's old owner can still commit.",
        fix="wait for the transaction in `on_partitions_revoked`, which does not help if an "
        "instance is frozen",
        scenarios=("write+second-instance",),
        harms=("duplicated",),
        sign=Sign(side="writer", fact="committed_twice"),
        program="aiokafka",
        test="fix",
    ),
    KnownBug(
        id="platformatic-waits-for-silent-bootstrap",
        product=_PLATFORMATIC,
        versions=("2.2.3", "2.15.0"),
        symptom="can fail to start while its first bootstrap server is silent",
        fix="put another address first",
        scenarios=("idle+first-node-silent",),
        harms=_STUCK,
        sign=_NEVER_JOINS,
    ),
    KnownBug(
        id="platformatic-fenced-at-restart",
        product=_PLATFORMATIC,
        versions=("2.15.0", "2.20.0"),
        symptom="cannot restart a transactional producer",
        detail="It sends the id and epoch 0 in place of -1, and gets `PRODUCER_FENCED`.",
        fix="pass `producerId: -1n, producerEpoch: -1` to the constructor",
        scenarios=("write+sigterm",),
        harms=_STUCK,
        sign=Sign(side="writer", error=("InitProducerId", "PRODUCER_FENCED")),
        program="platformatic-transactions",
        test="fix",
    ),
    KnownBug(
        id="platformatic-hangs-without-coordinator",
        product=_PLATFORMATIC,
        versions=("2.15.0",),
        symptom="hangs in a transaction if the group's coordinator moves or restarts",
        fix="before `addOffset`, make the record's `metadata.consumer.coordinatorId` a getter for "
        "that of the consumer",
        scenarios=("commit+no-coordinator",),
        harms=_STUCK,
        sign=_HANGS_IN_TRANSACTION,
        program="platformatic-transactions-fixed",
    ),
    KnownBug(
        product=_PLATFORMATIC,
        versions=("2.15.0",),
        symptom="ignores `acks` in the producer's constructor",
        detail="Without idempotence, it writes with `acks=1`.",
        fix="pass `acks` to each `send()`",
        scenarios=("write+sigterm",),
        program="platformatic",
    ),
    KnownBug(
        id="quix-repeats-after-eviction",
        product=_QUIX,
        versions=("3.28.1",),
        symptom="can duplicate records after an eviction, despite `exactly-once`",
        detail="It commits its old checkpoint, and also reads those records again.",
        scenarios=("end+delayed+eviction",),
        harms=("duplicated",),
        sign=_COMMITTED_TWICE,
        program="quix-streams",
    ),
    KnownBug(
        id="kafka-python-commits-aborted-transaction",
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom="loses records after a write gets `INVALID_PRODUCER_EPOCH`",
        detail="`commit_transaction` succeeds although the transaction was aborted.",
        fix="wait for each write before the commit, and exit if one has failed",
        scenarios=("write+transaction-timeout",),
        harms=("lost",),
        sign=Sign(
            side="writer",
            error=("Produce", "INVALID_PRODUCER_EPOCH"),
            fact="committed_despite_failure",
        ),
    ),
    KnownBug(
        id="kafka-python-hangs-after-failed-write",
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom="hangs in `commit_transaction` if a write has failed for good",
        fix="wait for each write before the commit, and exit if one has failed",
        scenarios=("write+size-limit",),
        harms=_STUCK,
        sign=Sign(side="writer", fact="failed_in_transaction", is_conclusive=False),
    ),
    KnownBug(
        id="kafka-python-hangs-without-coordinator",
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom="hangs if its transaction coordinator is unreachable or throttles it",
        fix="exit if a transaction takes too long",
        scenarios=("idle+request-quota", "idle+new-address"),
        harms=_STUCK,
        sign=_HANGS_IN_TRANSACTION,
    ),
    KnownBug(
        id="kafka-python-repeats-after-rejoin",
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom="duplicates records if it is removed from its group while it rejoins",
        fix="seek to the committed offsets when the member id has changed",
        scenarios=("idle+rebalance-timeout",),
        harms=("duplicated",),
        sign=_COMMITTED_TWICE,
    ),
    # It has no sign, since a consumer that the service lets die at its start looks the same.
    KnownBug(
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom="can stay without partitions if `poll` times out while it rejoins for new metadata",
        detail="It depends on timing, and mostly hits a start on a busy machine.",
        fix="give `poll` a timeout of a second or more, which makes it rare",
        scenarios=("commit+sigkill",),
        harms=_STUCK,
    ),
    KnownBug(
        id="kafka-python-stalls-at-empty-marker",
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom=f"{_EMPTY_MARKER}, with `read_committed`",
        detail="`poll` raises `RuntimeError`.",
        scenarios=("idle+empty-markers",),
        harms=_STUCK,
        sign=Sign(prints=r'kafka\W(consumer|record)\W\w+\.py", line .*\n( .*\n)*RuntimeError'),
        program="kafka-python",
    ),
)

# A service that copies an example has the mistake in its own code, so these have no sign.
_OF_EXAMPLES: Final = (
    KnownBug(
        product=_SARAMA,
        versions=("1.62.0",),
        symptom="has an `exactly_once` example that deadlocks when writes fail for 3 s",
        fix="set `Producer.Return.Errors = false`",
        scenarios=("write+down",),
        harms=_STUCK,
        program="sarama",
        test="fix",
    ),
    KnownBug(
        product=_SARAMA,
        versions=("1.62.0",),
        symptom="loses records in that example if its producer is fenced, or `AbortTxn` fails",
        fix="return from `ConsumeClaim` after a failed transaction, and exit if an abort fails",
        scenarios=("end+fencing",),
        harms=("lost",),
        program="sarama",
        test="fix",
    ),
    KnownBug(
        product=_CONFLUENT_JS,
        versions=("1.11.1",),
        symptom="has an `eos.js` example that duplicates records at each restart",
        fix="commit the offset plus one",
        scenarios=("write+sigterm",),
        harms=("duplicated",),
        program="confluent-javascript",
        test="fix",
    ),
)

# The service chooses these settings, so they have no sign either.
_DOCUMENTED: Final = (
    KnownBug(
        product=_KAFKA_GO,
        versions=("0.4.51",),
        symptom="loses records when a broker restarts or a connection breaks",
        detail="By default, its `Writer` waits for no acknowledgement.",
        fix="set `RequiredAcks: kafka.RequireAll`",
        scenarios=("idle+rolling-restart",),
        harms=("lost",),
        program="kafka-go",
        test="fix",
    ),
    KnownBug(
        product=_CONNECT,
        versions=("4.4.0",),
        symptom=_UNREADABLE,
        fix="set `errors.tolerance=all`, with a dead-letter topic",
        scenarios=("unreadable-record",),
        harms=_STUCK,
        program="kafka-connect",
        test="fix",
    ),
    KnownBug(
        product=_QUARKUS,
        versions=("3.38.1",),
        symptom=_UNREADABLE,
        fix="set `fail-on-deserialization-failure=false` and `failure-strategy=dead-letter-queue`",
        scenarios=("unreadable-record",),
        harms=_STUCK,
        program="quarkus",
        test="fix",
    ),
    KnownBug(
        product=_SPRING,
        versions=("4.2.0",),
        symptom=_UNREADABLE,
        fix="use an `ErrorHandlingDeserializer`, and a `ByteArraySerializer` for dead letters",
        scenarios=("unreadable-record",),
        harms=_STUCK,
        program="spring-json",
        test="fix",
    ),
    KnownBug(
        product=_QUARKUS,
        versions=("3.38.1",),
        symptom="stops consuming if a record takes more than a minute",
        fix="set the channel's `throttled.unprocessed-record-max-age.ms=0`",
        scenarios=("write+blackout:lasts=62s",),
        program="quarkus",
    ),
    KnownBug(
        product=_CONNECT,
        versions=("4.4.0",),
        symptom="leaves a sink task failed after a denied fetch, or if it cannot create its "
        "dead-letter topic within a minute",
        fix="restart the task through the REST API",
        scenarios=("fetch+denied", "first.create-topics+no-controller"),
        program="kafka-connect-fixed",
    ),
)

_RECREATED: Final = ("idle+recreated-input",)
_CREATES_TOPIC: Final = (
    "creates a missing topic, and overlooks added partitions until its next metadata"
)
_OF_RECREATED_INPUT: Final = (
    KnownBug(
        id="librdkafka-no-commits-in-recreated-topic",
        product=_LIBRDKAFKA,
        versions=("2.12",),
        symptom="makes no automatic commits in a recreated topic up to its last one in the old",
        fix=_RESTART,
        scenarios=_RECREATED,
        harms=("uncommitted",),
        sign=Sign(is_conclusive=False),
        program="confluent-kafka",
    ),
    KnownBug(
        id="kafka-streams-no-commits-in-recreated-topic",
        product=_STREAMS,
        versions=("4.4.0",),
        symptom="commits nothing in a recreated topic, with exactly-once",
        fix=_RESTART,
        scenarios=_RECREATED,
        harms=("uncommitted",),
        sign=Sign(is_conclusive=False),
        program="kafka-streams",
    ),
    KnownBug(
        product=_FRANZ_GO,
        versions=("1.22.3",),
        symptom="gets `UNKNOWN_TOPIC_ID` at each fetch, as its README documents",
        fix="exit at that error, or call `PurgeTopicsFromClient` and `AddConsumeTopics`",
        scenarios=_RECREATED,
    ),
    KnownBug(
        id="kafkajs-overlooks-partitions",
        product=_KAFKAJS,
        versions=("2.2.4",),
        symptom="creates a missing topic with one partition, and overlooks those that are added",
        fix="create the consumer with `allowAutoTopicCreation: false`",
        scenarios=_RECREATED,
        harms=_STUCK,
        sign=_NEVER_DELIVERED,
    ),
    KnownBug(
        id="kafka-python-overlooks-partitions",
        product=_KAFKA_PYTHON,
        versions=("3.0.13",),
        symptom=_CREATES_TOPIC,
        detail="`allow_auto_create_topics` makes no difference.",
        fix=_RESTART,
        scenarios=_RECREATED,
        harms=_STUCK,
        sign=_NEVER_DELIVERED,
    ),
    KnownBug(
        id="aiokafka-overlooks-partitions",
        product=_AIOKAFKA,
        versions=("0.15.0",),
        symptom=_CREATES_TOPIC,
        detail="It depends on timing.",
        fix=_RESTART,
        scenarios=_RECREATED,
        harms=_STUCK,
        sign=_NEVER_DELIVERED,
    ),
)

_FROM_SOURCE: Final = (
    KnownBug(
        id="java-stalls-after-metadata-error",
        product=_JAVA,
        versions=("4.4.0",),
        symptom="gets no partitions for five minutes after an error in its first metadata",
        fix="lower `metadata.max.age.ms`",
        scenarios=("start.get-metadata+server-error",),
        harms=_STUCK,
        sign=Sign(
            error=("Metadata", "UNKNOWN_SERVER_ERROR"), fact="never_delivered", is_conclusive=False
        ),
    ),
    KnownBug(
        id="java-stalls-at-damaged-batch",
        product=_JAVA,
        versions=("4.4.0",),
        symptom="fails at each `poll` after a batch with a wrong checksum, until it seeks",
        detail="Spring Kafka only logs the error.",
        fix="exit at that error",
        scenarios=("fetch+damaged-batch",),
        harms=_STUCK,
        sign=Sign(prints="Record is corrupt|please seek past the record"),
    ),
    KnownBug(
        id="spring-keeps-failed-producer",
        product=_SPRING,
        versions=("4.2.0",),
        symptom="keeps a producer that has failed for good at InitProducerId",
        fix="call `reset()` on the producer factory after a failed `send`",
        scenarios=("start.producer-id+server-error",),
        harms=("stuck", "lost"),
        sign=Sign(error=("InitProducerId", "UNKNOWN_SERVER_ERROR"), fact="never_written"),
    ),
    KnownBug(
        id="kafkajs-skips-after-unclean-election",
        product=_KAFKAJS,
        versions=("2.2.4",),
        symptom="skips records after an unclean leader election",
        detail="It sends no leader epochs.",
        fix="keep `unclean.leader.election.enable=false`",
        scenarios=("idle+unclean-election",),
        harms=("lost",),
        sign=Sign(fact="untouched"),
        program="kafkajs",
    ),
)

# By the names of their markers in docs/client-bugs.md.
SECTIONS: Final = {
    "bugs": (*_BUGS, *_OF_EXAMPLES),
    "documented": _DOCUMENTED,
    "recreated": _OF_RECREATED_INPUT,
    "from source": _FROM_SOURCE,
}
KNOWN_BUGS: Final = tuple(bug for section in SECTIONS.values() for bug in section)

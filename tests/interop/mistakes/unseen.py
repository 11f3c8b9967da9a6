"""Ten more common bugs, chosen and written without knowledge of what kbroker detects.

They can be counted apart from the others, to see how the checks fare on bugs for which they were
not designed. The comment above each entry gives its true cause and its harm, by which a report can
be judged. catalogue.py explains "N of M".
"""

from .mistake import Mistake

UNSEEN = [
    # Cause: poll() is never called, so even delivered records keep their place in the producer's
    # queue. Once it is full, produce() raises BufferError, which is only logged.
    # Harm: lost. Of an input of more than 100 orders, the rest is never sent; the status is 0.
    Mistake(
        id="producer-never-polled",
        family="librdkafka",
        bug="The producer is never polled, so its queue fills up and further records are dropped.",
        sources="getsentry/sentry#18624 confluentinc/librdkafka#848 confluentinc/librdkafka#1331",
        evidence="8 of 11",
        kind="job",
        output="topic",
    ),
    # Cause: the application's own read-ahead buffer is not emptied when partitions are revoked.
    # Harm: duplicated. After a rebalance with a filled buffer, up to 500 orders are handled both
    # from the buffer and by the partition's new owner, and late commits move the group's offsets
    # back.
    Mistake(
        id="revoked-records-still-handled",
        family="librdkafka",
        bug="Buffered records of revoked partitions are still handled and committed.",
        sources="akka/alpakka-kafka#1038 akka/alpakka-kafka#872 zio/zio-kafka#591",
        evidence="5 of 10",
    ),
    # Cause: assign() takes all partitions without joining the group that the consumer commits for.
    # Harm: duplicated. Each further instance handles every order too, and overwrites the commits.
    Mistake(
        id="assign-instead-of-subscribe",
        family="kafka-python",
        bug="It calls assign() with a group id, so every replica handles every partition.",
        sources="dpkp/kafka-python#1381 confluentinc/confluent-kafka-python#143",
        evidence="4 of 12, in three clients",
    ),
    # Cause: the scan at the start waits for a record at the end offset minus one. If a transaction
    # wrote last, that offset is a marker, which no consumer receives.
    # Harm: stuck. The service keeps fetching at the end, and never joins its group.
    Mistake(
        id="end-offset-never-reached",
        family="aiokafka",
        bug="A scan waits for a record at the last offset, which is a transaction's marker.",
        sources="risingwavelabs/risingwave#24717 apache/druid#16689 apache/hudi#8258",
        evidence="7 of 12",
    ),
    # Cause: each record of a poll gets its own task, also those with one key.
    # Harm: reordered. An order that takes longer, here one of 100,000 cents or more, is overtaken
    # by its customer's later orders of the same poll. The commits are correct.
    Mistake(
        id="handlers-run-concurrently",
        family="aiokafka",
        bug="The records of a poll are handled concurrently, so a slow order is overtaken.",
        sources="JasperFx/wolverine#3030 MassTransit/MassTransit#4777 nodefluent/node-sinek#67",
        evidence="4 of 11",
        ordered=True,
    ),
    # Cause: nothing listens for CRASH. KafkaJS stops the consumer for good after an error that it
    # does not retry, such as UNKNOWN_SERVER_ERROR or a coordinator that stays unknown.
    # Harm: stuck. The consumer is gone from its group, but the process lives and is not restarted.
    Mistake(
        id="crash-event-ignored",
        family="kafkajs",
        bug="The consumer stops after an error that is not retriable, while the process lives on.",
        sources="tulios/kafkajs#1443 nestjs/nest#11910 icanbwell/fhir-server#2445",
        evidence="5 of 11",
    ),
    # Cause: at SIGTERM the process exits without closing its consumer, so there is neither a last
    # commit nor a LeaveGroup.
    # Harm: duplicated, and stuck for a while. Each orderly restart handles the orders since the
    # last periodic commit again, and the partitions wait until the old member's session has
    # expired.
    Mistake(
        id="consumer-not-closed",
        family="sarama",
        bug="SIGTERM ends the process without closing the consumer, so each deploy repeats orders.",
        sources="scality/backbeat#211 micronaut-projects/micronaut-kafka#557",
        evidence="4 of 11",
    ),
    # Cause: every failed write is retried without end, also one refused for the record's size.
    # Harm: stuck. An order whose invoice exceeds the limit of the Writer or of the topic blocks all
    # orders behind it, also after a restart.
    Mistake(
        id="permanent-error-retried",
        family="kafka-go",
        bug="A record that is too large is sent again for ever, and blocks those behind it.",
        sources="logstash-plugins/logstash-output-kafka#190 cybercongress/cyber-search#32",
        evidence="6 of 11, four of them in one project",
        output="topic",
    ),
    # Cause: a failed write pauses the input's partition, and nothing resumes it. In franz-go, not
    # even a rebalance does.
    # Harm: stuck. After writes have failed for two seconds, the member keeps its partition and
    # sends heartbeats, but never fetches that partition again.
    Mistake(
        id="paused-and-never-resumed",
        family="franz-go",
        bug="A partition is paused after a failure and never resumed.",
        sources="open-telemetry/opentelemetry-collector-contrib#47246 twmb/franz-go#507",
        evidence="6 of 11",
        output="topic",
    ),
    # Cause: a fatal error of the transactional producer is logged like any other, and the same
    # producer is used again instead of a new one.
    # Harm: stuck. Once the producer is fenced, or its commit has timed out, the consumer reads the
    # same records again and again, and nothing more is written or committed.
    Mistake(
        id="fenced-producer-kept",
        family="java",
        bug="A fenced producer is used again instead of replaced, so every transaction fails.",
        sources="UltimateSoftware/surge#9 corda/corda-runtime-os#6303 confluentinc/librdkafka#3003",
        evidence="4 of 9",
        output="topic",
        expect="exactly-once",
    ),
]

"""The known frameworks, with the patterns that recognize them and their fix advice.

If the patterns of two frameworks match, the first wins. Advice never recommends a setting that is
the framework's default: where the library's advice would, the framework overrides it.
"""

from typing import Final

from .changes import GENERAL
from .rows import Framework

_ROWS: Final = (
    Framework(
        name="kafka-streams",
        libraries=("java",),
        client_id=r"-StreamThread-\d+-",
        inner_topics=(
            r"GROUP-(.*-)?(changelog|repartition|subscription-(registration|response)(-\d+)?-topic)"
        ),
        task_topic_suffixes=("-changelog", "-repartition"),
        # For `suppress`, outer joins and foreign-key joins.
        wrapping_topics=(
            r"-(changelog|repartition|subscription-(registration|response)(-\d+)?-topic)$"
        ),
        spellings={
            "earliest": "leave auto.offset.reset unset, and give Consumed no other reset policy",
            "no_auto_commit": "leave the commits to Kafka Streams",
            "flush": "let the topology write the output with to()",
            "delivery": (
                "write the output with to(), and let no ProductionExceptionHandler continue"
            ),
            "send_offsets": "set processing.guarantee=exactly_once_v2",
            "commit_after_work": (
                "finish a record's work within its processor, and not in another thread"
            ),
            "retry_work": (
                "retry a failed call within the processor, or let its exception leave the processor"
            ),
            "keep_failed": "let the last exception of a call leave the processor",
            "bad_record": (
                "handle such a record; if its deserializer fails, set "
                "deserialization.exception.handler (before 4.0, "
                "default.deserialization.exception.handler) to LogAndContinueExceptionHandler"
            ),
            "exactly_once": "set processing.guarantee=exactly_once_v2",
            "exit_with_consumer": (
                "return REPLACE_THREAD from the handler of setUncaughtExceptionHandler(), or exit "
                "the process in the state ERROR"
            ),
            "orderly_stop": "call KafkaStreams.close() in a shutdown hook",
            "group": "give all instances the same application.id",
        },
    ),
    Framework(
        name="kafka-connect",
        libraries=("java",),
        client_id=r"^connector-(consumer|producer|dlq-producer)-.+-\d+$",
        spellings={
            "idempotence": "set producer.enable.idempotence=true for the worker",
            "earliest": (
                "leave consumer.auto.offset.reset and consumer.override.auto.offset.reset unset"
            ),
            "read_committed": (
                "set consumer.override.isolation.level=read_committed for the connector"
            ),
            "poll_time": "raise consumer.override.max.poll.interval.ms for the connector",
            "no_auto_commit": "leave the commits to the worker",
            "commit_after_work": (
                "finish the task's writes in flush(), or return only finished offsets from "
                "preCommit()"
            ),
            "retry_work": (
                "throw RetriableException from the task's put(), and do not skip failures with "
                "errors.tolerance=all"
            ),
            "keep_failed": (
                "let the last exception leave the task's put(), and do not skip failures with "
                "errors.tolerance=all"
            ),
            "bad_record": (
                "set errors.tolerance=all and errors.deadletterqueue.topic.name for the connector, "
                "and with fewer than three brokers errors.deadletterqueue.topic.replication.factor"
            ),
            "exactly_once": (
                "for a source connector, set exactly.once.source.support=enabled on all workers"
            ),
            "exit_with_consumer": (
                "watch the connector's status, and restart a FAILED task through the REST API"
            ),
            "flush": GENERAL["flush"],
            "delivery": GENERAL["delivery"],
            "orderly_stop": GENERAL["orderly_stop"],
            "group": "run the workers in distributed mode with the same group.id",
        },
    ),
    Framework(
        name="quarkus",
        libraries=("java",),
        # Its client ids, kafka-consumer-CHANNEL, are also a common choice of other applications.
        output=r"\bSRMSG18\d{3}\b|\bsmallrye-kafka-|Installed features: .*messaging-kafka\b",
        spellings={
            "no_auto_commit": "leave the channel's enable.auto.commit and commit-strategy unset",
            "flush": "wait for the CompletionStage of Emitter.send()",
            "delivery": "check the CompletionStage of each Emitter.send()",
            "send_offsets": "write with KafkaTransactions.withTransactionAndAck()",
            "commit_after_work": (
                "acknowledge a message only after its work, and leave the channel's "
                "enable.auto.commit and commit-strategy unset"
            ),
            "retry_work": (
                "let the exception leave the @Incoming method, add @Retry, and remove any "
                "failure-strategy=ignore"
            ),
            "keep_failed": (
                "let the last exception leave the @Incoming method, and remove any "
                "failure-strategy=ignore"
            ),
            "bad_record": (
                "set fail-on-deserialization-failure=false and failure-strategy=dead-letter-queue "
                "for the channel, and build the application again, since Quarkus generates the "
                "serializer of dead letters at build time"
            ),
            "exactly_once": (
                "write with KafkaTransactions.withTransactionAndAck(), and set "
                "commit-strategy=ignore for the input"
            ),
            "exit_with_consumer": (
                "restart the process when its liveness check reports a failed channel"
            ),
            "orderly_stop": GENERAL["orderly_stop"],
            "group": "give the channel the same group.id in all instances",
        },
    ),
    Framework(
        name="spring-kafka",
        libraries=("java",),
        # Its client ids are those of plain Java.
        output=r":: Spring Boot ::|\borg\.springframework\.kafka\b|\bo\.s\.k(afka)?\.",
        spellings={
            "no_auto_commit": "leave the commits to the listener container",
            "flush": "wait for the future of KafkaTemplate.send()",
            "delivery": (
                "wait for the future of KafkaTemplate.send(), and let its exception leave the "
                "listener"
            ),
            "send_offsets": "give the listener container a KafkaTransactionManager",
            "transactional_id": "spring.kafka.producer.transaction-id-prefix",
            "commit_after_work": (
                "finish the work before the listener returns or calls acknowledge()"
            ),
            "retry_work": (
                "let the exception leave the listener, and give DefaultErrorHandler a FixedBackOff "
                "with UNLIMITED_ATTEMPTS, because it otherwise commits after ten attempts"
            ),
            "keep_failed": (
                "let the exception leave the listener, and give DefaultErrorHandler a "
                "DeadLetterPublishingRecoverer or UNLIMITED_ATTEMPTS, because it otherwise commits "
                "after its last attempt"
            ),
            "bad_record": (
                "handle such a record; if its deserializer fails, wrap that in an "
                "ErrorHandlingDeserializer, and give "
                "DefaultErrorHandler a DeadLetterPublishingRecoverer whose KafkaTemplate writes "
                "values with a ByteArraySerializer"
            ),
            "exactly_once": (
                "set spring.kafka.producer.transaction-id-prefix, and send with KafkaTemplate in "
                "the listener's thread"
            ),
            "exit_with_consumer": (
                "set the container's authExceptionRetryInterval, or exit the process at a "
                "ConsumerStoppedEvent"
            ),
            "orderly_stop": (
                "finish the work before the listener returns, and within the container's "
                "shutdownTimeout"
            ),
            "group": (
                "give all instances the same spring.kafka.consumer.group-id, or groupId in "
                "@KafkaListener"
            ),
        },
    ),
    Framework(
        name="nestjs",
        libraries=("kafkajs",),
        client_id=r"^nestjs-consumer\b",
        output=r"\[(ServerKafka|ClientKafka)\]",
        reveals_library=True,
        stock_id=r"^nestjs\b",
        spellings={
            "idempotence": "set producer: { idempotent: true } in the transport's options",
            "earliest": "set subscribe: { fromBeginning: true } in the transport's options",
            "no_auto_commit": "set run: { autoCommit: false } in the transport's options",
            "flush": "await lastValueFrom() of each emit()",
            "delivery": "await lastValueFrom() of each emit()",
            "commit_after_work": "await the work before the handler returns",
            "retry_work": "throw a KafkaRetriableException from the handler when a call fails",
            "keep_failed": "throw a KafkaRetriableException from the handler when you give up",
            "exit_with_consumer": (
                "subscribe to the microservice's status, and exit the process at "
                "KafkaStatus.CRASHED"
            ),
            "orderly_stop": "call enableShutdownHooks() on the application",
            "group": (
                "set the same consumer: { groupId } in the transport's options of all instances"
            ),
        },
    ),
    Framework(
        name="faststream",
        libraries=("aiokafka", "librdkafka"),
        client_id=r"^faststream-\d",
        output=r"\bFastStream app start",
        spellings={
            "idempotence": "pass enable_idempotence=True to KafkaBroker",
            "acks": 'pass acks="all" to KafkaBroker',
            "earliest": 'subscribe with auto_offset_reset="earliest"',
            "read_committed": 'subscribe with isolation_level="read_committed"',
            "poll_time": "raise the subscriber's max_poll_interval_ms",
            "no_auto_commit": "subscribe with ack_policy=AckPolicy.NACK_ON_ERROR",
            "flush": "await publish() without no_confirm=True",
            "delivery": "await each publish() without no_confirm=True",
            "commit_after_work": (
                "subscribe with ack_policy=AckPolicy.NACK_ON_ERROR, and finish the work in the "
                "handler"
            ),
            "retry_work": (
                "subscribe with ack_policy=AckPolicy.NACK_ON_ERROR, and let the exception leave "
                "the handler"
            ),
            "keep_failed": (
                "subscribe with ack_policy=AckPolicy.NACK_ON_ERROR, and let the last exception "
                "leave the handler"
            ),
            "exactly_once": GENERAL["exactly_once"],
            "exit_with_consumer": GENERAL["exit_with_consumer"],
            "orderly_stop": (
                "subscribe with ack_policy=AckPolicy.NACK_ON_ERROR, and finish the work within the "
                "broker's graceful_timeout"
            ),
            "group": "subscribe with the same group_id=... in all instances",
        },
    ),
    Framework(
        name="quix-streams",
        libraries=("librdkafka",),
        # Its client ids are those of plain librdkafka.
        output=r"\[quixstreams\]|\bStarting the Application with the config\b",
        inner_topics=r"(changelog|repartition)__GROUP--.+",
        spellings={
            "idempotence": "leave enable.idempotence out of producer_extra_config",
            "earliest": 'pass auto_offset_reset="earliest" to Application',
            "no_auto_commit": "leave the commits to the Application's checkpoints",
            "flush": "let the StreamingDataFrame write the output with to_topic()",
            "delivery": (
                "write the output with to_topic(), and do not return True from on_producer_error"
            ),
            "send_offsets": 'pass processing_guarantee="exactly-once" to Application',
            "commit_after_work": (
                "finish a record's work within the StreamingDataFrame or a sink, and not in "
                "another thread"
            ),
            "retry_work": (
                "retry a failed call or let it raise, and do not return True from "
                "on_processing_error"
            ),
            "keep_failed": "let the last error raise, and return False from on_processing_error",
            "bad_record": "pass an on_consumer_error that sets the record aside and returns True",
            "exactly_once": 'pass processing_guarantee="exactly-once" to Application',
            "group": "pass the same consumer_group to Application in all instances",
        },
    ),
    Framework(
        name="faust",
        libraries=("aiokafka",),
        client_id=r"^faust-\d",
        output="ƒaµS†",
        reveals_library=True,
        stock_id=r"^faust\b",
        spellings={
            "idempotence": GENERAL["idempotence"],
            "acks": "leave producer_acks unset",
            "earliest": "leave consumer_auto_offset_reset unset",
            "poll_time": "raise broker_max_poll_interval",
            "no_auto_commit": "iterate over stream.noack(), and ack() each event yourself",
            "flush": "await the future that await send() returns",
            "delivery": "await the future that each await send() returns",
            "send_offsets": 'pass processing_guarantee="exactly_once" to App',
            "commit_after_work": "await an event's work before the agent takes the next event",
            "retry_work": (
                "retry a failed call within the agent, because an event is acknowledged even if "
                "its agent raises"
            ),
            "keep_failed": (
                "set the event aside when you give up on a call, because an event is acknowledged "
                "even if its agent raises"
            ),
            "exactly_once": 'pass processing_guarantee="exactly_once" to App',
            "exit_with_consumer": GENERAL["exit_with_consumer"],
            "orderly_stop": GENERAL["orderly_stop"],
            "group": "give App the same id in all instances",
        },
    ),
    Framework(
        name="watermill",
        libraries=("sarama",),
        client_id=r"^watermill$",
        output=r"(?m)^\[watermill\] ",
        spellings={
            "earliest": (
                "set Consumer.Offsets.Initial = sarama.OffsetOldest in OverwriteSaramaConfig"
            ),
            "flush": "wait for Publish()",
            "delivery": "check the error of each Publish()",
            "commit_after_work": "finish the work before the handler returns or calls Ack()",
            "retry_work": "return the error from the handler, or call Nack()",
            "keep_failed": "return the last error from the handler, or call Nack()",
            "bad_record": "add middleware.PoisonQueue() to the router",
            "exactly_once": (
                "give each result an id from its record and let readers drop duplicates, because "
                "Watermill's publisher has no transactions"
            ),
            "exit_with_consumer": (
                "exit the process when the router's Run() returns or the channel of Subscribe() "
                "closes"
            ),
            "orderly_stop": "add plugin.SignalsHandler to the router, and wait until Run() returns",
            "group": "set the same ConsumerGroup in the SubscriberConfig of all instances",
        },
    ),
)
FRAMEWORKS: Final = {row.name: row for row in _ROWS}

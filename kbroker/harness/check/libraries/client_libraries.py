"""The known client libraries, with the patterns that recognize them, quirks and fix advice.

If the patterns of two libraries match, the first wins. The Java client before 2.4 counts as
unknown: it sends no software name, and its API versions match no entry.
"""

from typing import Final

from .rows import Library

RETRY_S: Final = 300.0  # librdkafka's delivery timeout, the longest of the stock clients
RESTAMPED_RETRY_S: Final = 60.0  # twice the longest backoff of KafkaJS

_ROWS: Final = (
    # Its bindings share the names of settings, but not those of functions.
    Library(
        name="librdkafka",
        software=r"\b(lib)?rdkafka\b|^confluent-kafka",
        stock_id=r"^rdkafka\b",
        key_hash="CRC32",
        retries_commits_late=True,
        commits_during_waits=True,
        spellings={
            "idempotence": "set enable.idempotence=true",
            "acks": "set acks=all",
            "one_in_flight": "set max.in.flight.requests.per.connection=1",
            "murmur2": "set partitioner=murmur2_random",
            "by_key": "produce without a partition, and use a partitioner that hashes the key",
            "delivery": "check the delivery report of each record",
            "earliest": "set auto.offset.reset=earliest",
            "read_committed": "set isolation.level=read_committed",
            "no_auto_commit": "set enable.auto.commit=false",
            "poll_time": "raise max.poll.interval.ms",
            "revocation": "drop a partition's offsets in the rebalance callback that revokes it",
            "flush": "flush the producer and check its delivery reports",
            "transactional_id": "transactional.id",
            "commit_after_work": (
                "commit or store a record's offset only after its work (automatic commits need "
                "enable.auto.offset.store=false for that)"
            ),
            "group": "give all instances the same group.id",
        },
    ),
    Library(
        name="java",
        software=r"^apache-kafka-java\b",
        spellings={
            "idempotence": "set enable.idempotence=true",
            "acks": "set acks=all",
            "one_in_flight": "set max.in.flight.requests.per.connection=1",
            "murmur2": "leave partitioner.class unset",
            "by_key": (
                "create the ProducerRecord without a partition, and leave partitioner.class unset"
            ),
            "delivery": "check the Future or the Callback of each send()",
            "earliest": "set auto.offset.reset=earliest",
            "read_committed": "set isolation.level=read_committed",
            "no_auto_commit": "set enable.auto.commit=false",
            "poll_time": "raise max.poll.interval.ms",
            "revocation": (
                "drop a partition's offsets in onPartitionsRevoked() and onPartitionsLost()"
            ),
            "rewind": "seek() each partition back to its committed() offset",
            "flush": "call flush() and check the results of send()",
            "send_offsets": "call sendOffsetsToTransaction() before commitTransaction()",
            "transactional_id": "transactional.id",
            "commit_error": "catch the exceptions of commitSync()",
            "commit_after_work": (
                "call commitSync() only after the work, with enable.auto.commit=false"
            ),
            "bad_record": (
                "set that record aside and go on; if poll() throws RecordDeserializationException, "
                "seek() past it"
            ),
            "exactly_once": (
                "set transactional.id, and commit the offsets with sendOffsetsToTransaction()"
            ),
            "orderly_stop": (
                "in a shutdown hook, call wakeup() and wait until the polling thread has finished "
                "its records and called flush(), commitSync() and close()"
            ),
            "group": "give all instances the same group.id",
        },
    ),
    Library(
        name="aiokafka",
        software=r"^aiokafka\b",
        dialect=({0}, {5}, {7}, {11}, {5}),  # 0.15
        stock_id=r"^aiokafka\b",
        commits_during_waits=True,
        spellings={
            "idempotence": "pass enable_idempotence=True",
            "acks": 'pass acks="all"',
            "one_in_flight": "await each send_and_wait() before the next",
            "murmur2": "pass no partitioner",
            "by_key": "call send() without partition=, and pass no partitioner",
            "delivery": "use send_and_wait()",
            "earliest": 'pass auto_offset_reset="earliest"',
            "read_committed": 'pass isolation_level="read_committed"',
            "no_auto_commit": "pass enable_auto_commit=False",
            "poll_time": "raise max_poll_interval_ms",
            "revocation": "drop a partition's offsets in on_partitions_revoked()",
            "rewind": "call seek_to_committed() on the consumer",
            # Its send_offsets_to_transaction() takes only a group id.
            "fence_owner": (
                "subscribe with a ConsumerRebalanceListener whose on_partitions_revoked() waits "
                "until the open transaction has ended"
            ),
            "flush": "await send_and_wait(), or the future that send() returns",
            "send_offsets": (
                "call send_offsets_to_transaction() before the transaction is committed"
            ),
            "transactional_id": "transactional_id",
            "commit_error": "catch the KafkaError of commit(), such as CommitFailedError",
            "commit_after_work": (
                "await commit() only after the work, with enable_auto_commit=False"
            ),
            "exactly_once": (
                "pass transactional_id, and call send_offsets_to_transaction() within transaction()"
            ),
            "exit_with_consumer": (
                "await the task that consumes, so that its exception ends the process"
            ),
            "orderly_stop": (
                "on SIGTERM, finish the records in hand, and await flush(), commit() and then "
                "stop()"
            ),
            "group": "pass the same group_id in all instances",
        },
    ),
    Library(
        name="kafka-python",
        software=r"^kafka-python\b",
        stock_id=r"^kafka-python\b",
        assigns_before_metadata=True,
        spellings={
            "idempotence": "pass enable_idempotence=True",
            "acks": 'pass acks="all"',
            "one_in_flight": "pass max_in_flight_requests_per_connection=1",
            "murmur2": "pass no partitioner",
            "by_key": "call send() without partition=, and pass no partitioner",
            "delivery": "check the future that each send() returns",
            "earliest": 'pass auto_offset_reset="earliest"',
            "read_committed": 'pass isolation_level="read_committed"',
            "no_auto_commit": "pass enable_auto_commit=False",
            "poll_time": "raise max_poll_interval_ms",
            "revocation": "drop a partition's offsets in on_partitions_revoked()",
            "rewind": "seek() each partition back to its committed() offset",
            "flush": "call flush() and check the futures of send()",
            "send_offsets": (
                "call send_offsets_to_transaction() before the transaction is committed"
            ),
            "transactional_id": "transactional_id",
            "commit_error": "catch the KafkaError of commit(), such as CommitFailedError",
            "commit_after_work": (
                "call commit() only after the work, with enable_auto_commit=False"
            ),
            "exactly_once": (
                "pass transactional_id, and commit the offsets with send_offsets_to_transaction()"
            ),
            "orderly_stop": (
                "on SIGTERM, finish the records in hand, and call flush(), commit() and then "
                "close()"
            ),
            "group": "pass the same group_id in all instances",
        },
    ),
    Library(
        name="sarama",
        software=r"^sarama\b",
        stock_id=r"^sarama\b",
        key_hash="FNV-1a",
        restamps_retries=True,
        holds_back_during_retries=True,
        seeks_by_commit=True,
        commits_during_waits=True,
        checks_offset_range=True,
        lists_both_ends=True,
        spellings={
            "idempotence": "set Producer.Idempotent = true, with Net.MaxOpenRequests = 1",
            "acks": "set Producer.RequiredAcks = sarama.WaitForAll",
            "one_in_flight": "set Net.MaxOpenRequests = 1",
            "murmur2": "set Producer.Partitioner = sarama.NewMurmur2Partitioner",
            "by_key": "set Producer.Partitioner = sarama.NewHashPartitioner",
            "delivery": "check the error of each SendMessage(), or read Errors()",
            "earliest": "set Consumer.Offsets.Initial = sarama.OffsetOldest",
            "read_committed": "set Consumer.IsolationLevel = sarama.ReadCommitted",
            "no_auto_commit": "set Consumer.Offsets.AutoCommit.Enable = false",
            "poll_time": "raise Consumer.Group.Rebalance.Timeout",
            "revocation": "mark no offsets once the session's Context() is done",
            "rewind": "call ResetOffset() and return from ConsumeClaim()",
            "flush": "wait for SendMessage() or Successes()",
            "send_offsets": "call AddMessageToTxn() or AddOffsetsToTxn() before CommitTxn()",
            "transactional_id": "Producer.Transaction.ID",
            "commit_error": "call Consume() in a loop, and drain Errors()",
            "commit_after_work": "call MarkMessage() only after the work",
            "retry_work": (
                "retry a failed call, or return from ConsumeClaim() without MarkMessage()"
            ),
            "exactly_once": (
                "set Producer.Transaction.ID, and commit the offsets with AddMessageToTxn()"
            ),
            "exit_with_consumer": (
                "call Consume() in a loop, and exit the process when that loop ends"
            ),
            "orderly_stop": (
                "on SIGTERM, cancel the context of Consume(), wait until it returns, and then call "
                "Close()"
            ),
            "group": "pass the same group id to NewConsumerGroup() in all instances",
        },
    ),
    Library(
        name="franz-go",
        software=r"^kgo\b",
        stock_id=r"^kgo\b",
        spellings={
            "idempotence": "remove kgo.DisableIdempotentWrite()",
            "acks": "use kgo.RequiredAcks(kgo.AllISRAcks())",
            "one_in_flight": "wait for each ProduceSync() before the next",
            "murmur2": "remove kgo.RecordPartitioner()",
            "by_key": "remove kgo.RecordPartitioner()",
            "delivery": "check the error of each ProduceSync(), or in the promise of Produce()",
            "earliest": (
                "use kgo.NewOffset().AtStart() in ConsumeStartOffset and ConsumeResetOffset"
            ),
            "read_committed": "use kgo.FetchIsolationLevel(kgo.ReadCommitted())",
            "no_auto_commit": "use kgo.DisableAutoCommit()",
            "poll_time": "raise kgo.RebalanceTimeout",
            "revocation": (
                "drop a partition's offsets in kgo.OnPartitionsRevoked and OnPartitionsLost"
            ),
            "rewind": "go back with SetOffsets(), or let a kgo.GroupTransactSession do that",
            "flush": "use ProduceSync(), or call Flush() and check the promises",
            "send_offsets": "use a kgo.GroupTransactSession, whose End() commits the offsets",
            "transactional_id": "kgo.TransactionalID()",
            "commit_error": "handle the error of CommitRecords() or CommitUncommittedOffsets()",
            "commit_after_work": (
                "call CommitRecords() only after the work, with kgo.DisableAutoCommit()"
            ),
            "exactly_once": "use a kgo.GroupTransactSession with kgo.TransactionalID()",
            "orderly_stop": (
                "on SIGTERM, stop polling, finish the records in hand, and call Flush(), "
                "CommitUncommittedOffsets() and then Close()"
            ),
            "group": "use the same kgo.ConsumerGroup() in all instances",
        },
    ),
    Library(
        name="kafkajs",
        software=r"^kafkajs\b",
        dialect=({2}, {6}, {7}, {11}, {5}),  # 2.2
        stock_id=r"^kafkajs\b",
        restamps_retries=True,
        retries_whole_requests=True,
        repartitions_retries=True,
        # It gives the sequence numbers of a failed batch to the next one.
        overtaking_fix="await each send() before the next",
        resets_by_deleting_offset=True,
        commits_during_waits=True,
        spellings={
            "idempotence": "create the producer with idempotent: true",
            "acks": "send with acks: -1",
            "one_in_flight": "create the producer with maxInFlightRequests: 1",
            "murmur2": "use Partitioners.DefaultPartitioner",
            "by_key": "send messages without partition, and use Partitioners.DefaultPartitioner",
            "delivery": "await each send()",
            "earliest": "subscribe with fromBeginning: true",
            "read_committed": "create the consumer with readUncommitted: false",
            "no_auto_commit": "run the consumer with autoCommit: false",
            "poll_time": "call heartbeat() in the handler, or raise sessionTimeout",
            "revocation": "drop the offsets that you keep at each GROUP_JOIN event",
            "rewind": "seek() the consumer back to its committed offsets",
            "flush": "await each send()",
            "send_offsets": "call transaction.sendOffsets() before transaction.commit()",
            # Its sendOffsets() takes only a group id.
            "fence_owner": "use one producer with a fixed transactionalId for each input partition",
            "transactional_id": "transactionalId",
            "commit_error": "catch the error of commitOffsets(), resume() what you have paused",
            "commit_after_work": (
                "finish the work before eachMessage or eachBatch returns, and before any "
                "commitOffsets()"
            ),
            "retry_work": "let the error of a failed call leave eachMessage or eachBatch",
            "keep_failed": "let the last error of a call leave eachMessage or eachBatch",
            "exactly_once": (
                "send within producer.transaction(), and commit the offsets with its sendOffsets()"
            ),
            "exit_with_consumer": (
                "listen for consumer.events.CRASH, and exit the process if payload.restart is false"
            ),
            "orderly_stop": (
                "on SIGTERM, await consumer.disconnect() and then producer.disconnect()"
            ),
            "group": "create the consumer with the same groupId in all instances",
        },
    ),
    Library(
        name="kafka-go",
        software=r"\bsegmentio/kafka-go\b",
        dialect=({0}, {6, 8}, {7, 8}, {10, 11}, {1, 2}),  # 0.4, whose Reader and Writer differ
        stock_id=r".*segmentio/kafka-go.*",
        restamps_retries=True,
        holds_back_during_retries=True,
        passes_on_aborted_records=True,
        hides_rebalances=True,
        commits_during_waits=True,
        lists_both_ends=True,
        spellings={
            "idempotence": (
                "use a client with an idempotent producer, which kafka-go's Writer is not"
            ),
            "acks": "set RequiredAcks: kafka.RequireAll",
            "murmur2": "set Balancer: kafka.Murmur2Balancer{}",
            "by_key": "write with a Writer that has Balancer: kafka.Murmur2Balancer{}",
            "delivery": (
                "check the error of each WriteMessages(), or in Completion with Async: true"
            ),
            "earliest": "set StartOffset: kafka.FirstOffset",
            "read_committed": "use a client that drops aborted records, which kafka-go does not",
            "no_auto_commit": "read with FetchMessage() instead of ReadMessage()",
            "poll_time": "raise RebalanceTimeout",
            "revocation": "use a kafka.ConsumerGroup, and commit only within each Generation",
            "rewind": "close the Reader and create a new one",
            "flush": "wait for WriteMessages() without Async: true",
            "send_offsets": "call AddOffsetsToTxn() and TxnOffsetCommit() before EndTxn()",
            "transactional_id": "TransactionalID",
            "commit_error": "handle the error of CommitMessages() or ReadMessage()",
            "commit_after_work": (
                "read with FetchMessage(), and call CommitMessages() only after the work"
            ),
            "retry_work": (
                "retry a failed call before the next FetchMessage(), or stop without "
                "CommitMessages()"
            ),
            "exactly_once": (
                "use a client with a transactional producer, which kafka-go's Writer is not"
            ),
            "exit_with_consumer": (
                "exit the process when the loop around FetchMessage() or ReadMessage() ends"
            ),
            "orderly_stop": (
                "on SIGTERM, stop fetching, finish the records in hand, close the Writer, call "
                "CommitMessages(), and then close the Reader"
            ),
            "group": "set the same GroupID in all instances",
        },
    ),
    Library(name="", spellings={}),  # any that is not recognized
)
LIBRARIES: Final = {row.name: row for row in _ROWS}  # by `Origin.library`

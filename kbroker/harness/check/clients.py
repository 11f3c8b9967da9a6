"""Names a client, and spells a fix for its library."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Literal, TypeAlias

if TYPE_CHECKING:
    from .events import Origin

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
    "transactional_id",
    "commit_error",
]

# For a library that is not known.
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
    "transactional_id": "transactional id",
    "commit_error": "handle the error of a commit",
}
_JAVA: Final[dict[Change, str]] = {
    "idempotence": "set enable.idempotence=true",
    "acks": "set acks=all",
    "one_in_flight": "set max.in.flight.requests.per.connection=1",
    "murmur2": "leave partitioner.class unset",
    "by_key": "create the ProducerRecord without a partition, and leave partitioner.class unset",
    "delivery": "check the Future or the Callback of each send()",
    "earliest": "set auto.offset.reset=earliest",
    "read_committed": "set isolation.level=read_committed",
    "no_auto_commit": "set enable.auto.commit=false",
    "poll_time": "raise max.poll.interval.ms",
    "revocation": "drop a partition's offsets in onPartitionsRevoked() and onPartitionsLost()",
    "rewind": "seek() each partition back to its committed() offset",
    "flush": "call flush() and check the results of send()",
    "send_offsets": "call sendOffsetsToTransaction() before commitTransaction()",
    "transactional_id": "transactional.id",
    "commit_error": "catch the exceptions of commitSync()",
}
_PYTHON: Final[dict[Change, str]] = {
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
    "send_offsets": "call send_offsets_to_transaction() before the transaction is committed",
    "transactional_id": "transactional_id",
    "commit_error": "catch the KafkaError of commit(), such as CommitFailedError",
}
SPELLINGS: Final[dict[str, dict[Change, str]]] = {
    "java": _JAVA,
    # Its bindings share the names of settings, but not those of functions.
    "librdkafka": _JAVA
    | {
        "murmur2": "set partitioner=murmur2_random",
        "by_key": "produce without a partition, and use a partitioner that hashes the key",
        "delivery": "check the delivery report of each record",
        "revocation": "drop a partition's offsets in the rebalance callback that revokes it",
        "rewind": GENERAL["rewind"],
        "flush": "flush the producer and check its delivery reports",
        "send_offsets": GENERAL["send_offsets"],
        "commit_error": GENERAL["commit_error"],
    },
    "kafka-python": _PYTHON,
    "aiokafka": _PYTHON
    | {
        "one_in_flight": "await each send_and_wait() before the next",
        "delivery": "use send_and_wait()",
        "rewind": "call seek_to_committed() on the consumer",
        "flush": "await send_and_wait(), or the future that send() returns",
    },
    "sarama": {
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
    },
    "franz-go": {
        "idempotence": "remove kgo.DisableIdempotentWrite()",
        "acks": "use kgo.RequiredAcks(kgo.AllISRAcks())",
        "one_in_flight": "wait for each ProduceSync() before the next",
        "murmur2": "remove kgo.RecordPartitioner()",
        "by_key": "remove kgo.RecordPartitioner()",
        "delivery": "check the error of each ProduceSync(), or in the promise of Produce()",
        "earliest": "use kgo.NewOffset().AtStart() in ConsumeStartOffset and ConsumeResetOffset",
        "read_committed": "use kgo.FetchIsolationLevel(kgo.ReadCommitted())",
        "no_auto_commit": "use kgo.DisableAutoCommit()",
        "poll_time": "raise kgo.RebalanceTimeout",
        "revocation": "drop a partition's offsets in kgo.OnPartitionsRevoked and OnPartitionsLost",
        "rewind": "go back with SetOffsets(), or let a kgo.GroupTransactSession do that",
        "flush": "use ProduceSync(), or call Flush() and check the promises",
        "send_offsets": "use a kgo.GroupTransactSession, whose End() commits the offsets",
        "transactional_id": "kgo.TransactionalID()",
        "commit_error": "handle the error of CommitRecords() or CommitUncommittedOffsets()",
    },
    "kafkajs": {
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
        "transactional_id": "transactionalId",
        "commit_error": "catch the error of commitOffsets(), resume() what you have paused",
    },
    "kafka-go": {
        "idempotence": "use a client with an idempotent producer, which kafka-go's Writer is not",
        "acks": "set RequiredAcks: kafka.RequireAll",
        "one_in_flight": GENERAL["one_in_flight"],
        "murmur2": "set Balancer: kafka.Murmur2Balancer{}",
        "by_key": "write with a Writer that has Balancer: kafka.Murmur2Balancer{}",
        "delivery": "check the error of each WriteMessages(), or in Completion with Async: true",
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
    },
}


def advice(by: Origin, change: Change) -> str:
    """Return a clause that tells this client's user how to make a change."""
    return SPELLINGS.get(by.library, GENERAL)[change]


def idempotence_advice(by: Origin, acks: int) -> str:
    """Say how to make a producer idempotent, which libraries allow only with acks=all."""
    clause = advice(by, "idempotence")
    return clause if acks == -1 else f"{advice(by, 'acks')}, and {clause}"


def client_text(by: Origin) -> str:
    """Return the client id in quotes, with its software or library if that is known."""
    software = by.software or by.library
    return f'"{by.client_id}" ({software})' if software else f'"{by.client_id}"'

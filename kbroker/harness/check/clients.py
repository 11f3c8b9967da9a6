"""Names a client, and says how to change a setting in its library."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Literal, TypeAlias

if TYPE_CHECKING:
    from .events import Origin

Setting: TypeAlias = Literal[
    "idempotence", "acks", "murmur2", "earliest", "read_committed", "no_auto_commit", "poll_time"
]

# Words in a client's software name, or else in its client id. The first that is found counts.
_LIBRARIES: Final = {
    "rdkafka": "librdkafka",
    "confluent-kafka": "librdkafka",
    "apache-kafka-java": "java",
    "aiokafka": "aiokafka",
    "kafka-python": "kafka-python",
    "sarama": "sarama",
    "kgo": "franz-go",
    "kafkajs": "kafkajs",
    "kafka-go": "kafka-go",
}
_PYTHON: Final[dict[Setting, str]] = {
    "idempotence": "pass enable_idempotence=True",
    "acks": 'pass acks="all"',
    "earliest": 'pass auto_offset_reset="earliest"',
    "read_committed": 'pass isolation_level="read_committed"',
    "no_auto_commit": "pass enable_auto_commit=False",
    "poll_time": "raise max_poll_interval_ms",
}
_ADVICE: Final[dict[str, dict[Setting, str]]] = {
    "java": {
        "idempotence": "set enable.idempotence=true",
        "acks": "set acks=all",
        "murmur2": "use the partitioner of the Java client (murmur2)",
        "earliest": "set auto.offset.reset=earliest",
        "read_committed": "set isolation.level=read_committed",
        "no_auto_commit": "set enable.auto.commit=false",
        "poll_time": "raise max.poll.interval.ms",
    },
    "librdkafka": {"murmur2": "set partitioner=murmur2_random"},
    "kafka-python": _PYTHON,
    "aiokafka": _PYTHON,
    "sarama": {
        "idempotence": "set Producer.Idempotent = true, with Net.MaxOpenRequests = 1",
        "acks": "set Producer.RequiredAcks = sarama.WaitForAll",
        "murmur2": "set Producer.Partitioner to one that hashes with murmur2",
        "earliest": "set Consumer.Offsets.Initial = sarama.OffsetOldest",
        "read_committed": "set Consumer.IsolationLevel = sarama.ReadCommitted",
        "no_auto_commit": "set Consumer.Offsets.AutoCommit.Enable = false",
        "poll_time": "raise Consumer.Group.Rebalance.Timeout",
    },
    "franz-go": {
        "idempotence": "remove kgo.DisableIdempotentWrite()",
        "acks": "use kgo.RequiredAcks(kgo.AllISRAcks())",
        "earliest": "use kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())",
        "read_committed": "use kgo.FetchIsolationLevel(kgo.ReadCommitted())",
        "no_auto_commit": "use kgo.DisableAutoCommit()",
        "poll_time": "raise kgo.RebalanceTimeout",
    },
    "kafkajs": {
        "idempotence": "create the producer with idempotent: true",
        "acks": "send with acks: -1",
        "murmur2": "use Partitioners.DefaultPartitioner",
        "earliest": "subscribe with fromBeginning: true",
        "read_committed": "create the consumer with readUncommitted: false",
        "no_auto_commit": "run the consumer with autoCommit: false",
        "poll_time": "call heartbeat() in the handler, or raise sessionTimeout",
    },
    "kafka-go": {
        "idempotence": "use a client with an idempotent producer, which kafka-go's Writer is not",
        "acks": "set RequiredAcks: kafka.RequireAll",
        "murmur2": "set Balancer: kafka.Murmur2Balancer{}",
        "earliest": "set StartOffset: kafka.FirstOffset",
        "read_committed": "set IsolationLevel: kafka.ReadCommitted",
        "poll_time": "raise RebalanceTimeout",
    },
}


def library_of(by: Origin) -> str | None:
    for text in (by.software.lower(), by.client_id.lower()):
        for word, library in _LIBRARIES.items():
            if word in text:
                return library
    return None


def advice(by: Origin, setting: Setting) -> str:
    """Return a clause that tells this client's user what to set. The default is Java's."""
    return _ADVICE.get(library_of(by) or "", {}).get(setting, _ADVICE["java"][setting])


def client_text(by: Origin) -> str:
    """Return the client id in quotes, with the software if the client has named it."""
    return f'"{by.client_id}" ({by.software})' if by.software else f'"{by.client_id}"'

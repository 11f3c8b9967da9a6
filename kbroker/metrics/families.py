"""The name, type and help of every metric.

The JMX exporter's example rules for Kafka turn the MBean `kafka.server:type=T,name=N` into
`kafka_server_t_n`, and `NPerSec` into `n_total`. Groups have the names of kafka_exporter.
"""

from __future__ import annotations

from typing import Final, NamedTuple, TypeAlias

# The name of the family, a suffix, the labels and the value. Plain, so that nodes can send it.
Sample: TypeAlias = tuple[str, str, dict[str, str], float]


class Family(NamedTuple):
    """A metric. The name of a counter lacks the `_total` that its samples have."""

    name: str
    type: str
    help: str

    def sample(self, value: float, suffix: str = "", **labels: str) -> Sample:
        return self.name, "_total" if self.type == "counter" else suffix, labels, value


FAMILIES: Final[list[Family]] = []


def _family(kind: str, name: str, help_text: str) -> Family:
    FAMILIES.append(Family(name, kind, help_text))
    return FAMILIES[-1]


_TOPICS: Final = "kafka_server_brokertopicmetrics"
BYTES_IN = _family("counter", f"{_TOPICS}_bytesin", "Bytes appended as the leader.")
RECORDS_IN = _family("counter", f"{_TOPICS}_messagesin", "Records appended as the leader.")
BYTES_OUT = _family("counter", f"{_TOPICS}_bytesout", "Bytes fetched by consumers.")
REPLICATED = _family("counter", f"{_TOPICS}_replicationbytesout", "Bytes fetched by followers.")

_REQUESTS: Final = "kafka_network_requestmetrics"
REQUESTS = _family("counter", f"{_REQUESTS}_requests", "Finished requests.")
ERRORS = _family("counter", f"{_REQUESTS}_errors", "Error codes in responses.")
TIMES = _family("summary", f"{_REQUESTS}_totaltimems", "Milliseconds until the response was ready.")

_REPLICAS: Final = "kafka_server_replicamanager"
REPLICAS = _family("gauge", f"{_REPLICAS}_partitioncount", "Replicas on the node.")
LEADERS = _family("gauge", f"{_REPLICAS}_leadercount", "Partitions that the node leads.")
UNDER_REPLICATED = _family(
    "gauge", f"{_REPLICAS}_underreplicatedpartitions", "Led partitions with a replica out of sync."
)
UNDER_MIN_ISR = _family(
    "gauge", f"{_REPLICAS}_underminisrpartitioncount", "Led partitions below min.insync.replicas."
)
ISR_SHRINKS = _family("counter", f"{_REPLICAS}_isrshrinks", "Times that an ISR lost a replica.")
ISR_EXPANDS = _family("counter", f"{_REPLICAS}_isrexpands", "Times that an ISR gained a replica.")

_CONTROLLER: Final = "kafka_controller_kafkacontroller"
ACTIVE = _family("gauge", f"{_CONTROLLER}_activecontrollercount", "1 on the active controller.")
OFFLINE = _family("gauge", f"{_CONTROLLER}_offlinepartitionscount", "Partitions without a leader.")
TOPICS = _family("gauge", f"{_CONTROLLER}_globaltopiccount", "Topics in the cluster.")
PARTITIONS = _family("gauge", f"{_CONTROLLER}_globalpartitioncount", "Partitions in the cluster.")
UNFENCED = _family("gauge", f"{_CONTROLLER}_activebrokercount", "Brokers that are not fenced.")
FENCED = _family("gauge", f"{_CONTROLLER}_fencedbrokercount", "Brokers that are fenced.")

LOG_SIZE = _family("gauge", "kafka_log_log_size", "Bytes in the log of a replica.")
LOG_START = _family("gauge", "kafka_log_log_logstartoffset", "The log start offset of a replica.")
LOG_END = _family("gauge", "kafka_log_log_logendoffset", "The log end offset of a replica.")
UNCLEANABLE = _family(
    "gauge",
    "kafka_log_logcleanermanager_uncleanable_partitions_count",
    "Logs that compaction has given up on.",
)

LAG = _family("gauge", "kafka_consumergroup_lag", "Offsets after the committed offset.")
COMMITTED = _family("gauge", "kafka_consumergroup_current_offset", "The committed offset.")
MEMBERS = _family("gauge", "kafka_consumergroup_members", "Members of a group.")

NODE_UP = _family("gauge", "kbroker_node_up", "1 if the node reported its metrics.")
GROUPS_UP = _family("gauge", "kbroker_groups_up", "1 if all groups were described in time.")

"""The name, type and help of every metric.

The JMX exporter's example rules for Kafka turn the MBean `kafka.server:type=T,name=N` into
`kafka_server_t_n`, and `NPerSec` into `n_total`. Strimzi's rules mostly agree. Where Confluent's
differ, a metric has their name as an alias. Topics and groups have the names of kafka_exporter.
"""

from typing import Final, NamedTuple

# The name of the family, a suffix, the labels and the value. Plain, so that nodes can send it.
type Sample = tuple[str, str, dict[str, str], float]


class Family(NamedTuple):
    """A metric. The name of a counter lacks the `_total` that its samples have."""

    name: str
    type: str
    help: str
    alias: str | None = None  # a second name of the same samples
    is_of_node: bool = True  # if not, it describes the cluster and lacks the label `node`

    def sample(self, value: float, suffix: str = "", **labels: str) -> Sample:
        return self.name, "_total" if self.type == "counter" else suffix, labels, value


FAMILIES: Final[list[Family]] = []


def _family(kind: str, name: str, help_text: str, alias: str | None = None) -> Family:
    FAMILIES.append(Family(name, kind, help_text, alias))
    return FAMILIES[-1]


def _meter(name: str, help_text: str) -> Family:
    """Add the counter of an MBean whose name ends in PerSec."""
    return _family("counter", name, help_text, f"{name}persec")


def _raft(name: str, help_text: str) -> Family:
    alias = f"kafka_server_raft_metrics_{name}"
    return _family("gauge", f"kafka_server_raftmetrics_{name}", help_text, alias)


def _of_cluster(name: str, help_text: str) -> Family:
    FAMILIES.append(Family(name, "gauge", help_text, is_of_node=False))
    return FAMILIES[-1]


_TOPICS: Final = "kafka_server_brokertopicmetrics"
BYTES_IN = _meter(f"{_TOPICS}_bytesin", "Bytes appended as the leader.")
RECORDS_IN = _meter(f"{_TOPICS}_messagesin", "Records appended as the leader.")
BYTES_OUT = _meter(f"{_TOPICS}_bytesout", "Bytes fetched by consumers.")
REPLICATED = _meter(f"{_TOPICS}_replicationbytesout", "Bytes fetched by followers.")

_REQUESTS: Final = "kafka_network_requestmetrics"
REQUESTS = _meter(f"{_REQUESTS}_requests", "Finished requests.")
ERRORS = _meter(f"{_REQUESTS}_errors", "Error codes in responses.")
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
ISR_SHRINKS = _meter(f"{_REPLICAS}_isrshrinks", "Times that an ISR lost a replica.")
ISR_EXPANDS = _meter(f"{_REPLICAS}_isrexpands", "Times that an ISR gained a replica.")

_CONTROLLER: Final = "kafka_controller_kafkacontroller"
ACTIVE = _family("gauge", f"{_CONTROLLER}_activecontrollercount", "1 on the active controller.")
OFFLINE = _family("gauge", f"{_CONTROLLER}_offlinepartitionscount", "Partitions without a leader.")
TOPICS = _family("gauge", f"{_CONTROLLER}_globaltopiccount", "Topics in the cluster.")
PARTITIONS = _family("gauge", f"{_CONTROLLER}_globalpartitioncount", "Partitions in the cluster.")
UNFENCED = _family("gauge", f"{_CONTROLLER}_activebrokercount", "Brokers that are not fenced.")
FENCED = _family("gauge", f"{_CONTROLLER}_fencedbrokercount", "Brokers that are fenced.")
IMBALANCED = _family(
    "gauge",
    f"{_CONTROLLER}_preferredreplicaimbalancecount",
    "Partitions that their first replica does not lead.",
)
UNCLEAN_ELECTIONS = _meter(
    "kafka_controller_controllerstats_uncleanleaderelections", "Elections that may lose records."
)

RAFT_STATE = _raft("current_state", "1, with the node's role in the quorum as a label.")
RAFT_LEADER = _raft("current_leader", "The id of the active controller, or -1.")
RAFT_VOTE = _raft("current_vote", "The id that the node voted for in this epoch, or -1.")
RAFT_EPOCH = _raft("current_epoch", "The quorum's leader epoch.")
RAFT_COMMITTED = _raft("high_watermark", "The high watermark of the metadata log, or -1.")
RAFT_END = _raft("log_end_offset", "The log end offset of the metadata log.")

_SERVER: Final = "kafka_server_kafkaserver"
BROKER_STATE = _family("gauge", f"{_SERVER}_brokerstate", "Kafka's BrokerState; 3 is running.")
DISK_READ = _family("gauge", f"{_SERVER}_linux_disk_read_bytes", "Bytes read from disks.")
DISK_WRITTEN = _family("gauge", f"{_SERVER}_linux_disk_write_bytes", "Bytes written to disks.")
CONNECTIONS = _family(
    "gauge",
    "kafka_server_socket_server_metrics_connection_count",
    "Open connections of a listener.",
    "kafka_server_socketservermetrics_connection_count",
)
CPU = _family("counter", "process_cpu_seconds", "User and system CPU time.")
DESCRIPTORS = _family("gauge", "process_open_fds", "Open file descriptors.")
RESIDENT = _family("gauge", "process_resident_memory_bytes", "Resident memory.")

_LED: Final = "kafka_cluster_partition"
LED_REPLICAS = _family("gauge", f"{_LED}_replicascount", "Replicas, on the leader; else 0.")
LED_UNDER_MIN_ISR = _family("gauge", f"{_LED}_underminisr", "1 on a leader below the minimum ISR.")
LED_AT_MIN_ISR = _family("gauge", f"{_LED}_atminisr", "1 on a leader at the minimum ISR.")

OFFLINE_DIRECTORIES = _family(
    "gauge", "kafka_log_logmanager_offlinelogdirectorycount", "Log directories that have failed."
)
LOG_SIZE = _family("gauge", "kafka_log_log_size", "Bytes in the log of a replica.")
LOG_START = _family("gauge", "kafka_log_log_logstartoffset", "The log start offset of a replica.")
LOG_END = _family("gauge", "kafka_log_log_logendoffset", "The log end offset of a replica.")
UNCLEANABLE = _family(
    "gauge",
    "kafka_log_logcleanermanager_uncleanable_partitions_count",
    "Logs that compaction has given up on.",
)

BROKERS = _of_cluster("kafka_brokers", "Brokers that are not fenced.")
BROKER_INFO = _of_cluster("kafka_broker_info", "1, with a broker's id and address as labels.")
TOPIC_PARTITIONS = _of_cluster("kafka_topic_partitions", "Partitions of a topic.")
_PARTITION: Final = "kafka_topic_partition"
CURRENT_OFFSET = _of_cluster(f"{_PARTITION}_current_offset", "The high watermark.")
OLDEST_OFFSET = _of_cluster(f"{_PARTITION}_oldest_offset", "The leader's log start offset.")
LEADER = _of_cluster(f"{_PARTITION}_leader", "The leader's id, or -1.")
ASSIGNED = _of_cluster(f"{_PARTITION}_replicas", "Replicas of a partition.")
IN_SYNC = _of_cluster(f"{_PARTITION}_in_sync_replica", "Replicas in the ISR.")
IS_PREFERRED = _of_cluster(f"{_PARTITION}_leader_is_preferred", "1 if the first replica leads.")
IS_UNDER_REPLICATED = _of_cluster(
    f"{_PARTITION}_under_replicated_partition", "1 if a replica is outside the ISR."
)

LAG = _family("gauge", "kafka_consumergroup_lag", "Offsets after the committed offset.")
COMMITTED = _family("gauge", "kafka_consumergroup_current_offset", "The committed offset.")
LAG_SUM = _family("gauge", "kafka_consumergroup_lag_sum", "The lag in all partitions of a topic.")
COMMITTED_SUM = _family(
    "gauge", "kafka_consumergroup_current_offset_sum", "The sum of a topic's committed offsets."
)
MEMBERS = _family("gauge", "kafka_consumergroup_members", "Members of a group.")

NODE_UP = _family("gauge", "kbroker_node_up", "1 if the node reported its metrics.")
GROUPS_UP = _family("gauge", "kbroker_groups_up", "1 if all groups were described in time.")

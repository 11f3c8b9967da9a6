"""Public bugs of Kafka-compatible brokers, as plants for the proxy.

Each imitates what its source describes, and has the rank and title that its one cause must have.
Tansu's are in the findings of its compat/ folder. kfake's are those of the version in tests/bench.
"""

from dataclasses import dataclass

from kbroker.compat.differential.scenarios.produce import with_field
from kbroker.storage.record.batch import HEADER, PRODUCER_ID_AT, BatchHeader
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode

DATA, CLIENTS, DETAIL = "risks data", "breaks clients", "detail"
BUGS = {}


@dataclass
class Bug:
    apis: list
    source: str
    rank: str
    title: str  # a pattern for the title and the explanation
    plant: object


def bug(apis, source, rank, title):
    def register(plant):
        BUGS[plant.__name__] = Bug(apis.split(), source, rank, title, plant)
        return plant

    return register


def each(message, path):
    """Return the entries at a path of lists, such as "topics.partitions"."""
    found = [message]
    for name in path.split("."):
        found = [one for parent in found for one in getattr(parent, name) or ()]
    return found


def only(call, asked, answered):
    """Return the pair of partitions of a request for one partition that succeeded, or no pair."""
    ours, theirs = each(call.request, asked), each(call.response, answered)
    return [(*ours, *theirs)] if len(ours) == len(theirs) == 1 and not theirs[0].error_code else []


def replace_error(entries, old, new):
    for one in entries:
        if one.error_code == ErrorCode[old]:
            one.error_code = ErrorCode[new]


def committed(call):
    return each(call.response, "groups.topics.partitions" if call.version >= 8 else PARTITIONS)


PARTITIONS, FETCHED = "topics.partitions", "responses.partitions"
SENT, PRODUCED = "topic_data.partition_data", "responses.partition_responses"


@bug("ApiVersions", "kfake", CLIENTS, "only new versions of OffsetForLeaderEpoch")
def only_new_versions_are_offered(call):
    yield
    for one in call.response.api_keys:
        if one.api_key == ApiKey.OFFSET_FOR_LEADER_EPOCH:
            one.min_version = 3


@bug("DescribeCluster Metadata", "redpanda#18671", DETAIL, "cluster_authorized_operations")
def the_clusters_operations_are_missing(call):
    yield
    call.response.cluster_authorized_operations = -(2**31)


@bug("ElectLeaders", "kfake", DETAIL, "NONE instead of ELECTION_NOT_NEEDED")
def a_needless_election_succeeds(call):
    yield
    results = each(call.response, "replica_election_results.partition_result")
    replace_error(results, "ELECTION_NOT_NEEDED", "NONE")


@bug("CreateTopics", "Tansu", CLIENTS, "CreateTopics: .* validate_only takes effect")
def validate_only_is_ignored(call):
    call.request.validate_only = False
    yield


@bug("CreatePartitions", "Tansu", CLIENTS, "CreatePartitions: results lacks")
def grown_topics_are_not_named(call):
    yield
    call.response.results = []


@bug("DescribeConfigs", "redpanda#591", CLIENTS, "lack cleanup.policy")
def the_cleanup_policy_is_not_described(call):
    yield
    for one in call.response.results:
        one.configs = [config for config in one.configs if config.name != "cleanup.policy"]


@bug("DescribeConfigs", "kop#1836", CLIENTS, "error message beside a success")
def a_success_has_an_error_message(call):
    yield
    for one in call.response.results:
        one.error_message = one.error_message if one.error_code else "NONE"


@bug("IncrementalAlterConfigs", "hyades#1411", DETAIL, "NONE instead of INVALID_CONFIG")
def an_unknown_config_is_accepted(call):
    for one in call.request.resources:
        one.configs = [config for config in one.configs if "no.such" not in config.name]
    yield


@bug("Produce", "redpanda#3038", CLIENTS, "OUT_OF_ORDER_SEQUENCE_NUMBER instead of NONE")
def a_retried_batch_is_refused(call):
    yield
    for sent, result in only(call, SENT, PRODUCED):
        topic, producer_id = call.request.topic_data[0], BatchHeader(sent.records).producer_id
        key = topic.name, bytes(topic.topic_id), sent.index, producer_id, result.base_offset
        if producer_id >= 0 and call.memory.setdefault(key, call) is not call:
            result.error_code, result.base_offset = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, -1


@bug("Produce", "Tansu", CLIENTS, "NONE instead of MESSAGE_TOO_LARGE")
def a_batch_over_the_limit_is_acknowledged(call):
    yield
    replace_error(each(call.response, PRODUCED), "MESSAGE_TOO_LARGE", "NONE")


@bug("Produce", "redpanda#31246", DETAIL, "record_errors")
def refused_records_are_not_named(call):
    yield
    for one in each(call.response, PRODUCED):
        one.record_errors = []


@bug("Produce", "redpanda#29189", CLIENTS, "log_append_time_ms")
def the_append_time_is_not_returned(call):
    yield
    for one in each(call.response, PRODUCED):
        one.log_append_time_ms = -1


@bug("Fetch", "Tansu", DATA, "Fetch: records")
def a_fetch_inside_a_batch_skips_it(call):
    yield
    for asked, result in only(call, PARTITIONS, FETCHED):
        if len(result.records or b"") >= HEADER:
            first = BatchHeader(result.records)
            if first.base_offset < asked.fetch_offset:
                result.records = result.records[first.size_bytes :]


@bug("ListOffsets", "redpanda#25769", DATA, "ListOffsets: offset")
def a_search_by_time_ends_too_early(call):
    yield
    for asked, result in only(call, PARTITIONS, PARTITIONS):
        result.offset -= asked.timestamp > 0 and result.offset > 0


@bug("ListOffsets", "kop#135", CLIENTS, "ListOffsets: a found record has no timestamp")
def a_search_by_time_returns_no_timestamp(call):
    yield
    for one in each(call.response, PARTITIONS):
        one.timestamp = -1


@bug("Fetch", "franz-go#1154", CLIENTS, "only the first partition of a fetch may exceed")
def the_byte_limit_of_a_whole_fetch_is_ignored(call):
    call.request.max_bytes = 2**31 - 1
    yield


@bug("OffsetForLeaderEpoch", "redpanda#11864", DATA, "OffsetForLeaderEpoch: end_offset")
def a_future_epoch_has_an_end(call):
    for one in each(call.request, PARTITIONS):
        one.leader_epoch = min(one.leader_epoch, 0)
    yield


@bug("Heartbeat SyncGroup", "kfake", CLIENTS, "GROUP_ID_NOT_FOUND instead of UNKNOWN_MEMBER_ID")
def an_unknown_member_is_not_told_to_rejoin(call):
    yield
    if "missing" in call.request.group_id or "dead" in call.request.group_id:
        replace_error([call.response], "UNKNOWN_MEMBER_ID", "GROUP_ID_NOT_FOUND")


@bug("DescribeGroups", "kfake", DETAIL, "client_host")
def a_members_host_has_a_port(call):
    yield
    for one in each(call.response, "groups.members"):
        one.client_host = "127.0.0.1:1234"


@bug("ConsumerGroupDescribe", "kfake", DETAIL, "ConsumerGroupDescribe: topic_name")
def an_assignment_lacks_its_topics_names(call):
    yield
    for member in each(call.response, "groups.members"):
        for one in member.assignment.topic_partitions:
            one.topic_name = ""


@bug("OffsetFetch", "Tansu", CLIENTS, "OffsetFetch: metadata|metadata in OffsetFetch")
def a_commit_loses_its_metadata(call):
    yield
    for one in committed(call):
        one.metadata = one.metadata and ""


@bug("OffsetFetch", "redpanda#9850", DETAIL, "committed_leader_epoch")
def a_fetch_of_all_commits_lacks_their_epochs(call):
    yield
    if any(one.topics is None for one in call.request.groups or [call.request]):
        for one in committed(call):
            one.committed_leader_epoch = -1


@bug("OffsetDelete", "kfake", CLIENTS, "OffsetDelete: NONE instead of UNKNOWN_TOPIC")
def the_offset_of_a_missing_partition_is_deleted(call):
    yield
    replace_error(each(call.response, PARTITIONS), "UNKNOWN_TOPIC_OR_PARTITION", "NONE")


@bug("Fetch", "Tansu", DATA, "aborted_transactions")
def aborted_transactions_are_not_listed(call):
    yield
    for one in each(call.response, FETCHED):
        one.aborted_transactions = one.aborted_transactions and []


@bug("Fetch", "made up", DATA, "aborted_transactions")
def aborted_transactions_are_always_null(call):
    yield
    for one in each(call.response, FETCHED):
        one.aborted_transactions = None


@bug("Fetch", "made up", CLIENTS, "Fetch: records is null")
def a_fetch_without_records_has_null(call):
    yield
    for one in each(call.response, FETCHED):
        one.records = one.records or None


@bug("Produce", "made up", CLIENTS, "Produce: a request with acks=0 gets a response")
def a_write_with_acks_0_gets_a_response(call):
    call.request.acks = call.request.acks or 1
    yield


@bug("InitProducerId", "Tansu", DETAIL, "NONE instead of INVALID_TRANSACTION_TIMEOUT")
def any_long_transaction_timeout_is_accepted(call):
    call.request.transaction_timeout_ms = min(call.request.transaction_timeout_ms, 900_000)
    yield


@bug("EndTxn AddOffsetsToTxn", "kfake", CLIENTS, "PRODUCER_FENCED instead of INVALID_PRODUCER")
def old_versions_get_a_newer_error(call):
    yield
    replace_error([call.response], "INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED")


@bug("ShareGroupDescribe", "kfake", DETAIL, "group_state in ShareGroupDescribe")
def an_empty_share_group_has_no_state(call):
    yield
    for one in call.response.groups:
        one.group_state = one.group_state.replace("Empty", "")


@bug("StreamsGroupDescribe", "KAFKA-19730", CLIENTS, "StreamsGroupDescribe: .*topology")
def a_streams_group_that_is_not_ready_has_no_topology(call):
    yield
    for one in call.response.groups:
        one.topology = None if one.group_state == "NotReady" else one.topology


@bug("DescribeUserScramCredentials", "Redpanda", CLIENTS, "DescribeUserScramCredentials")
def a_user_has_only_one_mechanism(call):
    yield
    for one in call.response.results:
        del one.credential_infos[1:]


@bug("Fetch", "made up", CLIENTS, "max wait ms 0")
def a_fetch_that_may_not_wait_returns_nothing(call):
    yield
    if call.request.max_wait_ms == 0:
        call.response.responses = []


@bug("Fetch", "made up", CLIENTS, "min bytes 0")
def a_fetch_that_needs_no_bytes_returns_nothing(call):
    yield
    if call.request.min_bytes == 0:
        call.response.responses = []


@bug("Fetch", "made up", CLIENTS, "an idle incremental fetch waits")
def an_incremental_fetch_never_waits(call):
    if call.request.session_epoch > 0:
        call.request.max_wait_ms = 0
    yield


@bug("Fetch", "made up", CLIENTS, "completes a waiting incremental fetch")
def an_incremental_fetch_is_never_woken(call):
    if call.request.session_epoch > 0 and not call.request.topics:
        call.request.min_bytes = 2**31 - 1
    yield


@bug("ListOffsets", "made up", DATA, "no offset below the log start")
def a_search_by_time_finds_deleted_records(call):
    yield
    for asked, result in only(call, PARTITIONS, PARTITIONS):
        if asked.timestamp >= 0 and result.offset >= 0:
            key = call.request.topics[0].name, asked.partition_index, asked.timestamp
            found = result.offset, result.timestamp
            result.offset, result.timestamp = call.memory.setdefault(key, found)


@bug("Produce", "made up", DATA, "batches have no max timestamp")
def a_producer_without_max_timestamps_is_forgotten(call):
    for one in each(call.request, SENT):
        if len(one.records or b"") >= HEADER and BatchHeader(one.records).max_timestamp == -1:
            one.records = with_field(one.records, PRODUCER_ID_AT, ">q", -1)
    yield


@bug("SyncGroup", "made up", CLIENTS, "an assignment that the broker cannot read")
def assignments_must_be_those_of_consumers(call):
    yield
    is_of_consumers = call.request.protocol_type != "connect"
    if is_of_consumers and bytes(call.response.assignment)[:1] not in (b"", b"\0"):
        call.response.error_code, call.response.assignment = ErrorCode.INVALID_REQUEST, b""


@bug("Produce", "made up", CLIENTS, "a produce to a non leader")
def a_producers_leader_hint_bypasses_the_proxy(call):
    yield
    for one in call.response.node_endpoints:
        one.port = call.memory["own ports"][one.node_id]


@bug("Fetch", "made up", CLIENTS, "a fetch from a non leader")
def a_consumers_leader_hint_bypasses_the_proxy(call):
    yield from a_producers_leader_hint_bypasses_the_proxy(call)


@bug("DescribeCluster", "made up", CLIENTS, "describe cluster returns|describes the cluster")
def a_cluster_is_described_with_one_broker(call):
    yield
    call.response.brokers = [one for one in call.response.brokers if one.broker_id == 3]


@bug("Metadata", "made up", CLIENTS, "every metadata version")
def old_metadata_lists_one_broker(call):
    yield
    if call.version < 4:
        call.response.brokers = [one for one in call.response.brokers if one.node_id == 3]


@bug("FindCoordinator", "made up", CLIENTS, "find a transaction coordinator")
def a_transaction_coordinator_bypasses_the_proxy(call):
    yield
    if call.request.key_type == 1 and call.version < 4 and not call.response.error_code:
        call.response.port = call.memory["own ports"][call.response.node_id]


@bug("CreateTopics", "made up", CLIENTS, "invalid admin requests")
def a_topic_gets_fewer_replicas_than_were_asked_for(call):
    for topic in call.request.topics:
        topic.replication_factor = min(topic.replication_factor, 3)
    yield


@bug("Heartbeat", "made up", CLIENTS, "not a groups coordinator")
def any_broker_takes_heartbeats(call):
    yield
    replace_error([call.response], "NOT_COORDINATOR", "UNKNOWN_MEMBER_ID")

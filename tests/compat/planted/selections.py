"""Which of the bugs can be planted together, and the checks that see each of the others."""

from .bugs import BUGS

NEEDS_DISPOSABLE = "a_user_has_only_one_mechanism"
HINTS = [f"a_{who}_leader_hint_bypasses_the_proxy" for who in ("producers", "consumers")]
# These hide other bugs, or stall the tests of clients. Each is planted alone, for these checks.
ALONE = {
    "aborted_transactions_are_always_null": (
        *("transactions.records", "behaviour.read_committed", "clients.transactions"),
    ),
    "a_fetch_without_records_has_null": ("fetch.offsets", "clients.transactions"),
    "a_write_with_acks_0_gets_a_response": ("produce.no_acks", "behaviour.produce_limits"),
    "a_search_by_time_returns_no_timestamp": ("offsets.listed/ListOffsets/v7",),
    "the_byte_limit_of_a_whole_fetch_is_ignored": (
        "behaviour.fetch/test_only_the_first_partition_of_a_fetch_may_exceed_max_bytes",
    ),
}
# These show only on an unusual request, or in one state. Each is planted alone too.
RARE = {
    "a_fetch_that_may_not_wait_returns_nothing": ("behaviour.fetch", "fetch.offsets"),
    "a_fetch_that_needs_no_bytes_returns_nothing": ("behaviour.fetch", "fetch.offsets"),
    "an_incremental_fetch_never_waits": ("behaviour.fetch_sessions",),
    "an_incremental_fetch_is_never_woken": ("behaviour.fetch_sessions",),
    "a_search_by_time_finds_deleted_records": ("behaviour.list_offsets",),
    "a_producer_without_max_timestamps_is_forgotten": ("behaviour.duplicates",),
    "assignments_must_be_those_of_consumers": ("behaviour.groups", "groups.lone_members"),
}
# These are planted in a cluster, where the test of each sees the other brokers.
OF_CLUSTERS = {
    "any_broker_takes_heartbeats": "behaviour.leaders",
    "a_cluster_is_described_with_one_broker": (
        "behaviour.cluster/test_describe_cluster_returns_the_same_cluster_id_and_broker_as_metadata"
    ),
    "old_metadata_lists_one_broker": (
        "behaviour.topics/test_every_metadata_version_describes_the_requested_topics"
    ),
    "a_transaction_coordinator_bypasses_the_proxy": "behaviour.coordinators",
    "a_topic_gets_fewer_replicas_than_were_asked_for": (
        "clients.admin_kafka_python/test_invalid_admin_requests_raise_kafkas_errors"
    ),
}
APART = (NEEDS_DISPOSABLE, *HINTS, *ALONE, *RARE, *OF_CLUSTERS)
TOGETHER = [name for name in BUGS if name not in APART]

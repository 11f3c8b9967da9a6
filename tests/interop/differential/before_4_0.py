"""The steps that show how Apache Kafka 3.9 differs from the releases since 4.0, by cause."""

from kbroker.wire.api_keys import ApiKey

# These scenarios write with several versions of Produce, so that a later Fetch gets more records
# from the release that has more of those versions.
MORE_RECORDS_BEFORE_4_0 = ("boundaries.there", "twice.there")
FEWER_RECORDS_BEFORE_4_0 = ("deleted_topics.used",)
ELR = "eligible.leader.replicas.version"
# (kind, name) of a cause: patterns of "API scenario: step | path | older value | newer value".
# The first match counts. < > stand for square brackets.
SHOWN_BEFORE_4_0: dict[tuple[str, str], tuple[str, ...]] = {
    # Steps at the removed versions leave records and topics behind, which later steps see.
    ("api", str(ApiKey.PRODUCE.value)): (
        "Produce * | *.base_offset | *",
        "Fetch * | *.high_watermark | *",
        "Fetch * | *.last_stable_offset | *",
        "ListOffsets boundaries.there: *timestamp=-1 | *.offset | *",
        "OffsetForLeaderEpoch *.there: * | *.end_offset | *",
        "DeleteRecords boundaries.there: * | *.low_watermark | *",
        "DescribeLogDirs *.there: * | *.partition_size | *",
    ),
    # Only an API's newest version is asked for all times, two of which have this name.
    ("api", str(ApiKey.LIST_OFFSETS.value)): ("ListOffsets offsets.listed: v9 time 1 | *",),
    ("api", str(ApiKey.CREATE_TOPICS.value)): ("CreateTopics twice_admin.* | *.topic_id | *",),
    ("api", str(ApiKey.DELETE_TOPICS.value)): (
        "DeleteTopics *.there: DeleteTopics v1 *",
        "DeleteTopics twice_admin.deleted: v6 *",
    ),
    ("api", str(ApiKey.WRITE_TXN_MARKERS.value)): ("WriteTxnMarkers *.there: * v1 *",),
    ("api", str(ApiKey.OFFSET_COMMIT.value)): ("OffsetFetch twice_groups.commits: v2 *",),
    ("api", str(ApiKey.OFFSET_FETCH.value)): ("OffsetFetch frames.of_groups: * ff at 1 | *",),
    ("api", str(ApiKey.READ_SHARE_GROUP_STATE.value)): ("FindCoordinator *: v6 type 2 *",),
    ("api", str(ApiKey.LIST_CONFIG_RESOURCES.value)): ("ListConfigResources frames.too_much: *",),
    ("feature", "transaction.version"): ("* features.down_and_up: *",),
    ("feature", ELR): (
        "* features.eligible_leader_replicas: *",
        "* | *min.insync.replicas* | *",
        "AlterConfigs *: v? 4 '' *",
    ),
    ("key", "segment.bytes"): (
        "* segment.bytes=1048575 | *",
        "* (('segment.bytes', *",
        # Each topic that only the older release accepts gets an id.
        "CreateTopics topics.configs: v7 * | *.topic_id | *",
    ),
    ("key", "message.format.version"): ("CreateTopics * | topics<*>.configs | *",),
    ("key", "cordoned.log.dirs"): ("Create* | *error_message | * | *log directories cordoned.",),
    ("key", "group.coordinator.rebalance.protocols"): ("ConsumerGroup*",),
    # Groups have no configs, and so no rights to describe or alter them.
    ("key", "consumer.session.timeout.ms"): (
        "*Configs *: v? 32 *",
        "*Configs *: v? resource 32 *",
        "*Configs *: v? 32 with documentation | *",
        "*Configs admin.config_resources: a group's config | *",
        "DescribeConfigs twice_admin.described_configs: *",
        "DescribeGroups * | *.authorized_operations | *",
    ),
    ("behaviour", "tidies_lists"): ("* 4 '1' log.cleanup.policy=, | *",),
    ("behaviour", "describes_default_subscriptions"): (
        "DescribeConfigs *: v? resource 16 *",
        "DescribeConfigs *: v? 16 with documentation | *",
        "note all_keys.of_a_broker: metrics | *",
    ),
    ("behaviour", "names_refused_keys_as_lists"): ("* | *: Set(*) | *: <*>",),
    ("behaviour", "forgives_telemetry_errors"): ("* features.telemetry: *forgiven*",),
    ("behaviour", "upgrades_kraft_version"): ("UpdateFeatures *: v1 kraft.version to 1, *",),
    ("behaviour", "updates_features_together"): ("UpdateFeatures *",),
    ("behaviour", "explains_refused_unregistration"): ("UnregisterBroker * | error_message | *",),
    ("behaviour", "checks_isolation_of_replicas"): ("ListOffsets *: * isolation_level=*",),
    ("behaviour", "merges_listed_offsets"): (
        "ListOffsets * | * | (absent) | *",
        "ListOffsets * | (absent)",
    ),
    ("behaviour", "sends_leader_endpoints_to_followers"): ("Fetch * | node_endpoints | *",),
    ("behaviour", "has_old_group_coordinator"): (
        "OffsetCommit *",
        "OffsetFetch *",
        "OffsetDelete *",
        "TxnOffsetCommit *",
        "DescribeGroups group_*",
        "Heartbeat group_lifetimes.leaving_together: *",
        "JoinGroup group_lifetimes.*",
        "note group_offsets.listed: *",
    ),
}

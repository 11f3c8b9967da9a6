"""Behaviour that differs between releases, and that no class of Kafka states as data.

Each difference has a name. Code asks for it by this name and never compares releases.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping


class Behaviour(NamedTuple):
    """The behaviour of one release. The defaults are those of the newest."""

    shows_bounds_of_group_keys: bool = True
    """A group's key out of bounds is refused with the numbers, not with the broker's keys."""

    refuses_repeated_entries: bool = True
    """A broker's list cannot be altered to one with an entry twice; otherwise it counts once."""

    tidies_lists: bool = True
    """A list's repeated entries count once, and an empty entry has its own error (KIP-1161)."""

    describes_default_subscriptions: bool = True
    """DescribeConfigs shows a client metrics subscription's defaults and types, and only the
    requested keys. Otherwise it shows all stored values, and nothing else."""

    names_refused_keys_as_lists: bool = True
    """An error about dynamic broker keys names them as `[a, b]`, not as `Set(a, b)`."""

    forgets_disconnected_telemetry: bool = True
    """A telemetry client's state ends with its connection, not only when it expires."""

    forgives_telemetry_errors: bool = True
    """After a push with a stale subscription or an unknown codec, a client may ask at once."""

    updates_features_together: bool = True
    """UpdateFeatures changes all of its features or none. Otherwise each has its own result."""

    upgrades_kraft_version: bool = True
    """UpdateFeatures can turn a static quorum into a dynamic one."""

    formats_with_snapshot: bool = True
    """A formatted directory has its bootstrap records in a snapshot of the metadata log; otherwise
    they are in `bootstrap.checkpoint`, the only place where the release looks for them."""

    refuses_cordoned_brokers: bool = True
    """Nobody can assign a replica to a broker whose log directories are all cordoned."""

    says_that_broker_id_is_deprecated: bool = True
    """The error for a broker.id that differs from node.id says that broker.id is deprecated."""

    explains_refused_unregistration: bool = True
    """A refused UnregisterBroker gets a message along with its error code."""

    names_missing_cluster_right: bool = True
    """The message that refuses a request for lack of a right on the cluster names that right."""

    denies_to_ranges: bool = True
    """A DENY whose host is a CIDR range applies, even if the release has no ranges.

    Apache Kafka 4.3 ignores it, but kbroker 0.5.0 applied it, and an upgrade must not open access.
    """

    explains_denied_broker_configs: bool = False
    """A denied change of a broker's configs, other than its loggers, gets an error message."""

    requires_token_issuer_and_audience: bool = True
    """A listener with signed tokens starts only with an expected issuer and audience, or a waiver.
    Otherwise it starts without them, and then refuses every token that names an audience."""

    requires_allowed_oauth_urls: bool = True
    """An empty list of allowed JWKS and token URLs allows none. Otherwise it allows all."""

    has_secured_oauth_package: bool = False
    """The OAUTHBEARER callback handlers also have their old names, in the package `secured`."""

    accepts_repeated_scram_nonce: bool = False
    """A SCRAM client may put its nonce in front of the server's, as old librdkafka does."""

    hashes_metadata_partitions: bool = False
    """Metadata lists a topic's partitions in the order of a hash set, not by index."""

    checks_isolation_of_replicas: bool = True
    """ListOffsets refuses an unknown isolation level even from a replica, which ignores it."""

    merges_listed_offsets: bool = True
    """A ListOffsets response has each topic and partition once, and no topic without partitions.
    Otherwise it has one result for each entry of the request."""

    adapts_old_fetches: bool = False
    """A Fetch before v10 cannot read a topic with compression.type=zstd, and one before v4 gets its
    records in an old format."""

    sends_leader_endpoints_to_followers: bool = False
    """A follower, like a consumer, gets the current leader's address with a Fetch error."""

    assigns_to_empty_groups: bool = True
    """When the last member leaves a modern group, the assignment epoch follows the group epoch."""

    reassigns_for_another_assignor: bool = True
    """A consumer group gets a new epoch when its members come to prefer another assignor."""

    replaces_members_of_full_groups: bool = True
    """A static member can replace its predecessor in a modern group of the maximum size."""

    checks_classic_joins_of_consumer_groups: bool = True
    """A JoinGroup for a consumer group gets INCONSISTENT_GROUP_PROTOCOL if migration is disabled or
    its subscription is malformed."""

    has_old_group_coordinator: bool = False
    """Unless the consumer protocol or group.coordinator.new.enable is set, groups behave as in the
    coordinator that Kafka 4.0 removed (`coordinators/group/old_shard.py`)."""

    stores_topic_ids_of_offsets: bool = True
    """The record of a committed offset has version 4 and the topic's id, instead of version 3."""

    defers_errors_while_marking: bool = True
    """While a transaction's markers are written, even a fenced producer, or one that asks for the
    opposite outcome, gets CONCURRENT_TRANSACTIONS."""

    keeps_transaction_start_time: bool = False
    """After InitProducerId, the coordinator still has the start time of the previous transaction,
    until it loads its partition again."""

    has_consumer_protocol_preview: bool = False
    """Consumer groups follow the preview of KIP-848 (`coordinators/group/consumer/preview.py`)."""

    shares_added_partitions_from_start: bool = True
    """A share group reads a partition that is added to one of its topics from offset 0."""

    keeps_highest_share_start_offset: bool = True
    """A write of share state cannot lower the start offset."""

    has_one_text_for_state_epochs: bool = True
    """The share coordinator sends FENCED_STATE_EPOCH with the error's general message."""

    refuses_negative_share_epochs: bool = True
    """The share coordinator refuses negative leader and state epochs. Otherwise -1 matches any."""

    has_static_streams_members: bool = True
    """A member of a streams group can have an instance id."""

    tracks_task_offsets: bool = True
    """Members of a streams group are asked for their task offsets, and may report warm-up tasks."""

    changes_task_roles_in_place: bool = True
    """A streams task changes between active and standby on one member without being closed."""

    limits_decompressed_telemetry: bool = True
    """telemetry.max.bytes also limits the size of pushed metrics after decompression."""


# Each release is the next one with its differences.
_V4_4: Final = Behaviour()
_V4_3: Final = _V4_4._replace(
    shows_bounds_of_group_keys=False,
    refuses_repeated_entries=False,
    formats_with_snapshot=False,
    refuses_cordoned_brokers=False,
    says_that_broker_id_is_deprecated=False,
    assigns_to_empty_groups=False,
    reassigns_for_another_assignor=False,
    replaces_members_of_full_groups=False,
    checks_classic_joins_of_consumer_groups=False,
    shares_added_partitions_from_start=False,
    refuses_negative_share_epochs=False,
    keeps_highest_share_start_offset=False,
    has_one_text_for_state_epochs=False,
    has_static_streams_members=False,
    tracks_task_offsets=False,
    changes_task_roles_in_place=False,
    limits_decompressed_telemetry=False,
    requires_token_issuer_and_audience=False,
)
_V3_9: Final = _V4_3._replace(
    # Keys and features
    tidies_lists=False,
    describes_default_subscriptions=False,
    names_refused_keys_as_lists=False,
    forgets_disconnected_telemetry=False,
    forgives_telemetry_errors=False,
    updates_features_together=False,
    upgrades_kraft_version=False,
    # APIs and the server
    explains_refused_unregistration=False,
    names_missing_cluster_right=False,
    denies_to_ranges=False,
    explains_denied_broker_configs=True,
    hashes_metadata_partitions=True,
    checks_isolation_of_replicas=False,
    merges_listed_offsets=False,
    # Authentication
    requires_allowed_oauth_urls=False,
    has_secured_oauth_package=True,
    accepts_repeated_scram_nonce=True,
    # Records
    adapts_old_fetches=True,
    sends_leader_endpoints_to_followers=True,
    # Groups and transactions
    has_old_group_coordinator=True,
    stores_topic_ids_of_offsets=False,
    defers_errors_while_marking=False,
    keeps_transaction_start_time=True,
    has_consumer_protocol_preview=True,
    # Directories and clusters
)

BEHAVIOUR: Final[Mapping[str, Behaviour]] = {"3.9": _V3_9, "4.3": _V4_3, "4.4": _V4_4}

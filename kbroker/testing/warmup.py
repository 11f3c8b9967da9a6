"""Builds codecs and imports modules before the template forks, so that no broker has to."""

from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING

from kbroker.broker.apis import apis_of
from kbroker.common.releases.release import DEFAULT
from kbroker.controller.features import levels_of
from kbroker.local.late_imports import import_ahead
from kbroker.system.processes import descriptor_limit
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codec import chunk_encoder, decoder
from kbroker.wire.records.begin_transaction_record import BeginTransactionRecord
from kbroker.wire.records.broker_registration_change_record import BrokerRegistrationChangeRecord
from kbroker.wire.records.config_record import ConfigRecord
from kbroker.wire.records.end_transaction_record import EndTransactionRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.leader_change_message import LeaderChangeMessage
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.producer_ids_record import ProducerIdsRecord
from kbroker.wire.records.register_broker_record import RegisterBrokerRecord
from kbroker.wire.records.register_controller_record import RegisterControllerRecord
from kbroker.wire.records.snapshot_footer_record import SnapshotFooterRecord
from kbroker.wire.records.snapshot_header_record import SnapshotHeaderRecord
from kbroker.wire.records.topic_record import TopicRecord

from .settings import settings_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.wire.message import Message

# The records written at startup and for the first topic.
RECORDS: tuple[type[Message], ...] = (
    BeginTransactionRecord,
    BrokerRegistrationChangeRecord,
    ConfigRecord,
    EndTransactionRecord,
    FeatureLevelRecord,
    LeaderChangeMessage,
    PartitionRecord,
    ProducerIdsRecord,
    RegisterBrokerRecord,
    RegisterControllerRecord,
    SnapshotFooterRecord,
    SnapshotHeaderRecord,
    TopicRecord,
)

# The APIs that every producer and consumer uses.
ASKED = frozenset(
    {
        ApiKey.PRODUCE,
        ApiKey.FETCH,
        ApiKey.LIST_OFFSETS,
        ApiKey.METADATA,
        ApiKey.OFFSET_COMMIT,
        ApiKey.OFFSET_FETCH,
        ApiKey.FIND_COORDINATOR,
        ApiKey.JOIN_GROUP,
        ApiKey.HEARTBEAT,
        ApiKey.LEAVE_GROUP,
        ApiKey.SYNC_GROUP,
        ApiKey.API_VERSIONS,
        ApiKey.INIT_PRODUCER_ID,
        ApiKey.CONSUMER_GROUP_HEARTBEAT,
        ApiKey.ADD_PARTITIONS_TO_TXN,
        ApiKey.END_TXN,
    }
)

# The modules in kbroker.wire.records of the records that groups and transactions write.
COORDINATOR_RECORDS = (
    *("offset_commit", "group_metadata", "transaction_log", "consumer_group_metadata"),
    *("consumer_group_member_metadata", "consumer_group_current_member_assignment"),
    *("consumer_group_target_assignment_member", "consumer_group_target_assignment_metadata"),
)


def for_a_start() -> None:
    """Warm up what startup needs. Takes at most 0.1 s, since the first broker waits for it."""
    import_ahead()
    import_module("kbroker.controller.snapshot")
    import_module("kbroker.controller.state.cluster_stop")
    import_module("kbroker.controller.state.create_topics")
    import_module("kbroker.controller.state.producer_ids")
    # Opens the metadata log that was just formatted.
    import_module("kbroker.storage.loader.recovery")
    descriptor_limit()  # imports what it needs
    apis_of(DEFAULT)
    levels_of(DEFAULT)
    settings_of((), {}, None)
    "localhost".encode("idna")  # loads the codec that the resolver needs
    for record in RECORDS:
        for version in range(record.MIN_VERSION, record.MAX_VERSION + 1):
            chunk_encoder(record, version)
    decoder(FeatureLevelRecord, FeatureLevelRecord.MAX_VERSION)


def for_security() -> None:
    """Import what a secure broker needs, so that only the first one waits for it."""
    with suppress(ImportError):  # the broker reports a missing extra
        for name in (
            *("local.secure.keys", "broker.server.securing"),
            *("broker.node.security.authentication", "broker.node.security.users"),
            *("security.authorization.authorizer", "broker.access_rules.call"),
            *("security.authentication.tls.authority", "security.authentication.tls.server"),
            "controller.state.scram",
        ):
            import_module(f"kbroker.{name}")


def for_a_registry() -> None:
    """Import what serves a schema registry, so that only the first one waits for it."""
    with suppress(ImportError):  # the broker reports a missing extra
        import_module("kbroker.services.registry.service")
        import_module("kbroker.services.web.server")


def for_clients() -> Iterator[None]:
    """Warm up what the first requests need, in small steps that can run when idle.

    The coordinators' topics are not created ahead, because a test could see them.
    """
    yield from _for_requests()
    yield from _for_coordinators()


def _for_coordinators() -> Iterator[None]:
    for name in COORDINATOR_RECORDS:
        for part in (f"{name}_key", f"{name}_value"):
            module = import_module(f"kbroker.wire.records.{part}")
            record = getattr(module, part.title().replace("_", ""))
            for version in range(record.MIN_VERSION, record.MAX_VERSION + 1):
                chunk_encoder(record, version)
            yield
    import_module("kbroker.broker.coordinators.group.consumer.rules")
    import_module("kbroker.broker.coordinators.group.consumer.classic_members")
    yield


def _for_requests() -> Iterator[None]:
    """Build client codecs, newest versions first."""
    rows = [api for api in apis_of(DEFAULT) if api.key in ASKED]
    for age in range(max(api.max_version for api in rows) + 1):
        for api in rows:
            version = api.max_version - age
            if version >= api.min_version:
                decoder(api.request, version, exact=False, limits=DEFAULT.limits)
                chunk_encoder(api.response, version)
                yield

"""Decides how brokers come and go: BrokerRegistration, BrokerHeartbeat, UnregisterBroker, and the
fencing of silent brokers.

Source: ClusterControlManager.registerBroker, BrokerHeartbeatManager.calculateNextBrokerState,
ReplicationControlManager.handleBroker*.
"""

from typing import TYPE_CHECKING

from kbroker.controller.features import (
    CONTROLLED_SHUTDOWN_SINCE,
    CORDONED_DIRECTORIES_SINCE,
    DIRECTORY_ASSIGNMENT_SINCE,
    KRAFT_VERSION,
    METADATA_VERSION,
)
from kbroker.controller.image.parts import RESERVED_DIRECTORIES_MAX
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import BrokerRegistrationResponse
from kbroker.wire.records.broker_registration_change_record import BrokerRegistrationChangeRecord
from kbroker.wire.records.register_broker_record import (
    BrokerEndpoint,
    BrokerFeature,
    RegisterBrokerRecord,
)
from kbroker.wire.uuids import uuid_text

from .leadership_changes import (
    leads_any,
    when_all_directories_are_new,
    when_broker_arrives,
    when_broker_is_unregistered,
    when_broker_leaves,
    when_broker_returns,
    when_broker_was_killed,
    when_directory_fails,
)
from .result import Result

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import BrokerImage, MetadataImage
    from kbroker.wire.message import Message
    from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest
    from kbroker.wire.messages.broker_registration import BrokerRegistrationRequest
    from kbroker.wire.messages.unregister_broker import (
        UnregisterBrokerRequest,
        UnregisterBrokerResponse,
    )

    from .config_schema import ConfigSchema
    from .sessions import BrokerSessions

FENCE, UNFENCE = 1, -1


def decide_broker_registration(
    context: DecisionContext, request: BrokerRegistrationRequest
) -> Result[BrokerRegistrationResponse]:
    """Register a broker. Raises RequestError where Kafka's controller throws.

    The broker epoch is the offset of the decision's first record, so later incarnations have larger
    epochs.
    """
    image, schema = context.image, context.schema
    existing = image.brokers.get(request.broker_id)
    same_life = existing is not None and existing.incarnation_id == request.incarnation_id
    _check_identity(request, context.settings.cluster_id)
    _check_directories(image, request)
    if existing is not None and not same_life:
        _check_predecessor(existing, request, context)
    _check_features({**image.features, KRAFT_VERSION: context.kraft_version}, request)
    records: list[Message] = []
    epoch, fenced, in_controlled_shutdown = context.next_offset, True, False
    if existing is not None and same_life:
        epoch, fenced = existing.epoch, existing.fenced
        in_controlled_shutdown = existing.in_controlled_shutdown
    elif existing is not None and request.previous_broker_epoch == existing.epoch:
        records += when_broker_returns(image, schema, request.broker_id)
    else:
        # A broker that was unregistered may still be in an ELR.
        records += when_broker_was_killed(image, schema, request.broker_id)
    former = set(() if existing is None else existing.log_dirs)
    if former and former.isdisjoint(request.log_dirs):
        records += when_all_directories_are_new(image, request.broker_id)
    records.append(
        RegisterBrokerRecord(
            broker_id=request.broker_id,
            incarnation_id=request.incarnation_id,
            broker_epoch=epoch,
            end_points=[
                BrokerEndpoint(
                    name=each.name,
                    host=each.host,
                    port=each.port,
                    security_protocol=each.security_protocol,
                )
                for each in request.listeners
            ],
            features=[
                BrokerFeature(
                    name=each.name,
                    min_supported_version=each.min_supported_version,
                    max_supported_version=each.max_supported_version,
                )
                for each in request.features
            ],
            rack=request.rack,
            fenced=fenced,
            in_controlled_shutdown=in_controlled_shutdown,
            log_dirs=(
                request.log_dirs if image.metadata_version >= DIRECTORY_ASSIGNMENT_SINCE else []
            ),
        )
    )
    return Result(
        tuple(records),
        BrokerRegistrationResponse(error_code=ErrorCode.NONE, broker_epoch=epoch),
    )


def note_registration(
    context: DecisionContext,
    request: BrokerRegistrationRequest,
    result: Result[BrokerRegistrationResponse],
) -> None:
    """Start or extend the session of a broker that has registered."""
    epoch = result.response.broker_epoch
    context.sessions.touch(request.broker_id, epoch, -1, context.now_ms)


def _check_identity(request: BrokerRegistrationRequest, cluster_id: str) -> None:
    if request.cluster_id != cluster_id:
        raise RequestError(
            ErrorCode.INCONSISTENT_CLUSTER_ID,
            f"Expected cluster ID {cluster_id}, but got cluster ID {request.cluster_id}",
        )
    if request.is_migrating_zk_broker:
        raise RequestError(
            ErrorCode.BROKER_ID_NOT_REGISTERED,
            "Controller does not support registering ZK brokers.",
        )


def _check_predecessor(
    existing: BrokerImage, request: BrokerRegistrationRequest, context: DecisionContext
) -> None:
    """Raise RequestError if the broker's previous incarnation may still be running.

    Kafka admits a new incarnation once the old one's session has expired or it is shutting down.
    kbroker also does if the old one is gone and the new one replaces it: it has one of the same log
    directories, or runs in this controller's process. A closed connection alone proves nothing,
    since the request may be delayed, or come from a copy of the directory.
    """
    sessions, broker_id = context.sessions, request.broker_id
    if existing.in_controlled_shutdown:
        return
    is_gone = existing.fenced or sessions.is_vacated(broker_id)
    is_successor = broker_id == context.settings.node_id or any(
        each in existing.log_dirs for each in request.log_dirs
    )
    if is_gone and is_successor and not sessions.is_connected(broker_id):
        return
    if sessions.is_valid(broker_id, existing.epoch, context.now_ms):
        raise RequestError(
            ErrorCode.DUPLICATE_BROKER_REGISTRATION,
            "Another broker is registered with that broker id. If the broker was recently "
            "restarted this should self-resolve once the heartbeat manager expires the broker's "
            "session.",
        )


def _check_directories(image: MetadataImage, request: BrokerRegistrationRequest) -> None:
    if image.metadata_version < DIRECTORY_ASSIGNMENT_SINCE:
        return
    code = ErrorCode.INVALID_REGISTRATION
    directories = request.log_dirs
    if not directories:
        raise RequestError(code, "No directories specified in request")
    if any(int.from_bytes(each) <= RESERVED_DIRECTORIES_MAX for each in directories):
        raise RequestError(code, "Reserved directory ID in request")
    if len(set(directories)) < len(directories):
        raise RequestError(code, "Duplicate directory ID in request")
    for broker in image.brokers.values():
        for each in directories:
            if broker.broker_id != request.broker_id and each in broker.log_dirs:
                raise RequestError(
                    code,
                    f"Broker {broker.broker_id} is already registered with directory "
                    f"{uuid_text(each)}",
                )


def _check_features(levels: Mapping[str, int], request: BrokerRegistrationRequest) -> None:
    """Raise RequestError unless the broker supports all of the cluster's feature levels."""
    ranges = {
        each.name: (each.min_supported_version, each.max_supported_version)
        for each in request.features
    }
    if METADATA_VERSION not in ranges:
        raise RequestError(
            ErrorCode.INVALID_REGISTRATION, "Request features do not contain 'metadata.version'"
        )
    for name, level in levels.items():
        low, high = ranges.get(name, (0, 0))
        if not low <= level <= high:
            raise RequestError(
                ErrorCode.UNSUPPORTED_VERSION,
                f"Unable to register because the broker does not support finalized version {level} "
                f"of {name}. The broker wants a version between {low} and {high}, inclusive.",
            )


def broker_with_epoch(image: MetadataImage, broker_id: int, epoch: int) -> BrokerImage:
    """Return a broker. Raises RequestError unless it is registered with this epoch."""
    broker = image.brokers.get(broker_id)
    if broker is None:
        raise RequestError(
            ErrorCode.STALE_BROKER_EPOCH, f"No broker registration found for broker id {broker_id}"
        )
    if broker.epoch != epoch:
        raise RequestError(
            ErrorCode.STALE_BROKER_EPOCH,
            f"Expected broker epoch {broker.epoch}, but got broker epoch {epoch}",
        )
    return broker


def decide_broker_heartbeat(
    context: DecisionContext, request: BrokerHeartbeatRequest
) -> Result[BrokerHeartbeatResponse]:
    """Fence, unfence or shut down a broker, as it requests and the cluster allows.

    The response reports the state after the records. Raises RequestError if the broker epoch is
    stale.
    """
    image, schema = context.image, context.schema
    broker = broker_with_epoch(image, request.broker_id, request.broker_epoch)
    caught_up = request.current_metadata_offset >= broker.epoch
    failed = _failed_directories(image, request, broker)
    records: list[Message] = []
    fenced, shut_down = broker.fenced, False
    if broker.fenced:
        if request.want_shut_down:
            shut_down = True
        elif not request.want_fence and caught_up and not failed:
            # After a directory failure, unfencing waits for the next heartbeat, when no replica in
            # that directory can become leader.
            fenced = False
            records += unfence_records(image, schema, broker)
    elif broker.in_controlled_shutdown:
        shut_down = _may_shut_down(image, request.broker_id, context.sessions)
    elif request.want_shut_down and not request.want_fence and leads_any(image, broker.broker_id):
        records += _controlled_shutdown_records(image, schema, broker)
    elif request.want_shut_down:
        shut_down = True
    elif request.want_fence:
        fenced = True
    if (shut_down or fenced) and not broker.fenced:
        fenced = True
        records += fence_records(image, schema, broker)
    records += _directory_records(image, request, broker, failed, schema)
    response = BrokerHeartbeatResponse(
        error_code=ErrorCode.NONE,
        is_caught_up=caught_up,
        is_fenced=fenced,
        should_shut_down=shut_down,
    )
    return Result(tuple(records), response)


def note_heartbeat(
    context: DecisionContext,
    request: BrokerHeartbeatRequest,
    result: Result[BrokerHeartbeatResponse],
) -> None:
    """Extend a broker's session, and note the offset of a controlled shutdown it begins."""
    context.sessions.touch(
        request.broker_id, request.broker_epoch, request.current_metadata_offset, context.now_ms
    )
    if request.want_shut_down and not result.response.should_shut_down:
        context.sessions.note_stopping(request.broker_id, context.now_ms)
        if result.records or not context.image.is_active(request.broker_id):
            end = context.next_offset + len(result.records) - 1
            context.sessions.note_shutdown(request.broker_id, end)


def _may_shut_down(image: MetadataImage, broker_id: int, sessions: BrokerSessions) -> bool:
    """Return True once the broker leads nothing and all other brokers know that."""
    if leads_any(image, broker_id):
        return False
    session = sessions.get(broker_id)
    lowest = sessions.lowest_metadata_offset(image)
    return session is None or lowest is None or session.shutdown_offset <= lowest


def unfence_records(
    image: MetadataImage, schema: ConfigSchema, broker: BrokerImage
) -> list[Message]:
    change = BrokerRegistrationChangeRecord(
        broker_id=broker.broker_id, broker_epoch=broker.epoch, fenced=UNFENCE
    )
    return [change, *when_broker_arrives(image, schema, broker.broker_id)]


def fence_records(image: MetadataImage, schema: ConfigSchema, broker: BrokerImage) -> list[Message]:
    """Return the records that move leadership away from a broker and then fence it."""
    change = BrokerRegistrationChangeRecord(
        broker_id=broker.broker_id, broker_epoch=broker.epoch, fenced=FENCE
    )
    return [*when_broker_leaves(image, schema, broker.broker_id), change]


def _controlled_shutdown_records(
    image: MetadataImage, schema: ConfigSchema, broker: BrokerImage
) -> list[Message]:
    records: list[Message] = []
    if image.metadata_version >= CONTROLLED_SHUTDOWN_SINCE:
        records.append(
            BrokerRegistrationChangeRecord(
                broker_id=broker.broker_id, broker_epoch=broker.epoch, in_controlled_shutdown=1
            )
        )
    return [*records, *when_broker_leaves(image, schema, broker.broker_id)]


def _failed_directories(
    image: MetadataImage, request: BrokerHeartbeatRequest, broker: BrokerImage
) -> list[bytes]:
    """Return the reported offline directories that the metadata still lists as online."""
    if image.metadata_version < DIRECTORY_ASSIGNMENT_SINCE:
        return []
    return [each for each in broker.log_dirs if each in request.offline_log_dirs]


def _directory_records(
    image: MetadataImage,
    request: BrokerHeartbeatRequest,
    broker: BrokerImage,
    failed: list[bytes],
    schema: ConfigSchema,
) -> list[Message]:
    """Return the records for a heartbeat's failed and cordoned directories."""
    records: list[Message] = []
    if failed:
        records += when_directory_fails(image, schema, broker.broker_id, failed)
        records.append(
            BrokerRegistrationChangeRecord(
                broker_id=broker.broker_id,
                broker_epoch=broker.epoch,
                log_dirs=[each for each in broker.log_dirs if each not in failed],
            )
        )
    cordoned = request.cordoned_log_dirs
    if (
        cordoned is not None
        and (broker.cordoned_log_dirs is None or set(cordoned) != set(broker.cordoned_log_dirs))
        and image.metadata_version >= CORDONED_DIRECTORIES_SINCE
    ):
        records.append(
            BrokerRegistrationChangeRecord(
                broker_id=broker.broker_id,
                broker_epoch=broker.epoch,
                cordoned_log_dirs=cordoned,
            )
        )
    return records


def decide_unregister_broker(
    context: DecisionContext, request: UnregisterBrokerRequest
) -> Result[UnregisterBrokerResponse]:
    """Unregister a broker, even a live one, which must then register again.

    Raises RequestError if the broker is unknown.
    """
    from kbroker.wire.messages.unregister_broker import UnregisterBrokerResponse
    from kbroker.wire.records.unregister_broker_record import UnregisterBrokerRecord

    image = context.image
    broker = image.brokers.get(request.broker_id)
    if broker is None:
        is_explained = context.settings.release.behaviour.explains_refused_unregistration
        raise RequestError(
            ErrorCode.BROKER_ID_NOT_REGISTERED,
            f"Broker ID {request.broker_id} is not currently registered" if is_explained else "",
        )
    record = UnregisterBrokerRecord(broker_id=broker.broker_id, broker_epoch=broker.epoch)
    moves = when_broker_is_unregistered(image, context.schema, broker.broker_id)
    return Result((*moves, record), UnregisterBrokerResponse())


def decide_fence_silent_brokers(context: DecisionContext) -> Result[int | None]:
    """Fence one broker whose session has expired. The response is its id, or None.

    Brokers are fenced one at a time, because the partition changes for one affect those for the
    next.
    """
    image = context.image
    expired = context.sessions.expired(image, context.now_ms)
    if not expired:
        return Result((), None)
    broker = image.brokers[expired[0]]
    return Result(tuple(fence_records(image, context.schema, broker)), broker.broker_id)

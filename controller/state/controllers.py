"""Decides how controllers are registered, and how a registration is removed.

Source: ClusterControlManager.registerController and .unregisterController.
"""

from typing import TYPE_CHECKING

from kbroker.controller.features import (
    CONTROLLER_REGISTRATION_SINCE,
    CONTROLLER_UNREGISTRATION_SINCE,
)
from kbroker.controller.image.parts import ControllerImage, EndpointImage
from kbroker.controller.image.to_records import controller_record
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.controller_registration import ControllerRegistrationResponse
from kbroker.wire.messages.unregister_controller import UnregisterControllerResponse
from kbroker.wire.records.unregister_controller_record import UnregisterControllerRecord

from .result import Result

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.wire.messages.controller_registration import ControllerRegistrationRequest
    from kbroker.wire.messages.unregister_controller import UnregisterControllerRequest


def decide_controller_registration(
    context: DecisionContext, request: ControllerRegistrationRequest
) -> Result[ControllerRegistrationResponse]:
    """Register a standby controller and its supported features.

    Raises RequestError if metadata.version is too old, or the controller does not support a
    finalized level.
    """
    image = context.image
    if image.metadata_version < CONTROLLER_REGISTRATION_SINCE:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION,
            "The current MetadataVersion is too old to support controller registrations.",
        )
    features = {
        each.name: (each.min_supported_version, each.max_supported_version)
        for each in request.features
    }
    for name, level in image.features.items():
        low, high = features.get(name, (0, 0))
        if not low <= level <= high:
            raise RequestError(
                ErrorCode.UNSUPPORTED_VERSION,
                "Unable to register because the controller does not support finalized version "
                f"{level} of {name}. The controller wants a version between {low} and {high}, "
                "inclusive.",
            )
    registered = ControllerImage(
        controller_id=request.controller_id,
        incarnation_id=request.incarnation_id,
        zk_migration_ready=request.zk_migration_ready,
        endpoints={
            each.name: EndpointImage(each.host, each.port, each.security_protocol)
            for each in request.listeners
        },
        features=features,
    )
    response = ControllerRegistrationResponse(error_message=None)
    return Result((controller_record(registered),), response)


def decide_unregister_controller(
    context: DecisionContext, request: UnregisterControllerRequest
) -> Result[UnregisterControllerResponse]:
    """Unregister a controller.

    Raises RequestError if it is active or unknown, or if metadata.version is too old.
    """
    controller_id = request.controller_id
    if controller_id == context.settings.node_id:
        raise RequestError(
            ErrorCode.INVALID_REQUEST, "Controller cannot unregister itself while it is active."
        )
    if context.image.metadata_version < CONTROLLER_UNREGISTRATION_SINCE:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION,
            "The current MetadataVersion is too old to support controller unregistration.",
        )
    if controller_id not in context.image.controllers:
        raise RequestError(
            ErrorCode.CONTROLLER_ID_NOT_REGISTERED,
            f"Controller ID {controller_id} is not currently registered.",
        )
    record = UnregisterControllerRecord(controller_id=controller_id)
    return Result((record,), UnregisterControllerResponse())

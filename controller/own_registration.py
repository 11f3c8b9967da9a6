"""A controller's own registration.

The active controller writes its own record. The others send it ControllerRegistration (key 70).
"""

from typing import TYPE_CHECKING

from kbroker.wire.messages.controller_registration import (
    ControllerRegistrationRequest,
    Feature,
    Listener,
)

from .image.parts import ControllerImage

if TYPE_CHECKING:
    from .settings import ControllerSettings


def own_image(settings: ControllerSettings, incarnation_id: bytes) -> ControllerImage:
    """Return this controller's registration, as the metadata should have it."""
    return ControllerImage(
        controller_id=settings.node_id,
        incarnation_id=incarnation_id,
        endpoints=dict(settings.endpoints),
        features=dict(settings.levels.supported),
    )


def registration_request(me: ControllerImage) -> ControllerRegistrationRequest:
    return ControllerRegistrationRequest(
        controller_id=me.controller_id,
        incarnation_id=me.incarnation_id,
        zk_migration_ready=me.zk_migration_ready,
        listeners=[
            Listener(
                name=name,
                host=endpoint.host,
                port=endpoint.port,
                security_protocol=endpoint.security_protocol,
            )
            for name, endpoint in me.endpoints.items()
        ],
        features=[
            Feature(name=name, min_supported_version=low, max_supported_version=high)
            for name, (low, high) in me.features.items()
        ],
    )

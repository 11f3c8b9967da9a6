"""The listeners of a broker: read from its configuration, checked and bound."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.broker.server.binding import ListenerSettings
from kbroker.common.network.binding import LOOPBACK_IPV4, failure_text, is_wildcard
from kbroker.config import ConfigError
from kbroker.config.parsers.listeners import (
    advertised_listeners,
    all_listeners,
    client_listeners,
    controller_listeners,
)

from .errors import StartupError

if TYPE_CHECKING:
    from kbroker.broker.server.binding import BoundListeners
    from kbroker.config import BrokerConfig
    from kbroker.config.parsers.listeners import Endpoint
    from kbroker.controller.image.metadata_image import MetadataImage

    from .security.authentication import NodeAuthentication


def listeners(config: BrokerConfig) -> list[ListenerSettings]:
    """Return the client listeners. Raises StartupError if one cannot be served."""
    try:
        advertised = advertised_listeners(config)
        return [
            ListenerSettings(
                each.name,
                each.host,
                each.port,
                (advertised[each.name].host, advertised[each.name].port)
                if each.name in advertised
                else _by_name(each),
                both_families=_has_both_families(config, each),
            )
            for each in client_listeners(config)
        ]
    except ConfigError as error:
        raise StartupError(str(error)) from error


def _by_name(listener: Endpoint) -> tuple[str, int] | None:
    """Return the address of a listener with a host name, which Kafka advertises as it is."""
    is_name = ":" not in listener.host and listener.host.strip("0123456789.")
    return (listener.host, listener.port) if is_name else None


def _has_both_families(config: BrokerConfig, listener: Endpoint) -> bool:
    """Return whether a listener also takes its port in the other address family.

    A wildcard does, as in Java, unless the configuration gives that port to another listener.
    """
    if listener.port and sum(each.port == listener.port for each in all_listeners(config)) > 1:
        return False
    if listener.host == LOOPBACK_IPV4:
        return listener.name in map(str.upper, config.kbroker_ipv6_loopback_listeners)
    return is_wildcard(listener.host)


def controller_listener_settings(config: BrokerConfig) -> list[ListenerSettings]:
    """Return the controller listeners. Raises StartupError if they are misconfigured."""
    try:
        return [
            ListenerSettings(
                each.name,
                each.host,
                each.port,
                None,
                both_families=_has_both_families(config, each),
            )
            for each in controller_listeners(config)
        ]
    except ConfigError as error:
        raise StartupError(str(error)) from error


def bind(
    bound: BoundListeners, listener: ListenerSettings, authentication: NodeAuthentication | None
) -> tuple[str, int]:
    """Bind a listener and return its host and port. Raises StartupError if that fails."""
    if authentication is not None:
        listener = replace(listener, security=authentication.listeners.get(listener.name))
    try:
        return bound.bind(listener)
    except OSError as error:
        failure = failure_text(error, listener.host, listener.port)
        raise StartupError(f"cannot listen on {failure}.") from error


def broker_address(image: MetadataImage, listener: str, broker_id: int) -> tuple[str, int] | None:
    """Return a broker's registered address for `listener`, or None."""
    broker = image.brokers.get(broker_id)
    endpoint = None if broker is None else broker.endpoints.get(listener)
    return None if endpoint is None else (endpoint.host, endpoint.port)

"""Parses `listeners`, `advertised.listeners` and `listener.security.protocol.map`.

Rules and messages follow SocketServerConfigs.listenerListToEndPoints and KafkaConfig.
"""

import socket
from typing import TYPE_CHECKING, NamedTuple

from kbroker.config.definition.values import java_integer
from kbroker.config.errors import ConfigError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.config.broker_values import BrokerValues

# In the order of their codes in the protocol.
PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_EVERY_INTERFACE = ("0.0.0.0", "::")
_MAP = "listener.security.protocol.map"


class Endpoint(NamedTuple):
    """One listener; an empty host means every interface, port 0 any free port."""

    name: str
    protocol: str
    host: str
    port: int


def all_listeners(config: BrokerValues) -> list[Endpoint]:
    """Return the listeners of clients and controllers. Raises ConfigError if one is malformed."""
    return _endpoints(config, "listeners", config.listeners)


def client_listeners(config: BrokerValues) -> tuple[Endpoint, ...]:
    """Return the client listeners in order. Raises ConfigError if they are invalid."""
    endpoints = all_listeners(config)
    known = {*(endpoint.name for endpoint in endpoints), *config.controller_listener_names}
    for name in config.early_start_listeners or ():
        if name not in known:
            raise ConfigError(
                f"early.start.listeners contains listener {name}, but this is not contained in "
                "listeners or controller.listener.names"
            )
    # One port may serve an IPv4 and an IPv6 address, each once.
    taken = [(":" in e.host, e.port) for e in endpoints if e.port > 0]
    if len(set(taken)) != len(taken):
        raise ConfigError(
            f"Each listener must have a different port, listeners: {','.join(config.listeners)}"
        )
    return _of_clients(config, endpoints)


def controller_listeners(config: BrokerValues) -> tuple[Endpoint, ...]:
    """Return the controller listeners. Raises ConfigError if they are invalid."""
    endpoints = all_listeners(config)
    return tuple(each for each in endpoints if each.name in config.controller_listener_names)


def controller_addresses(config: BrokerValues) -> tuple[Endpoint, ...]:
    """Return the advertised address of each controller listener.

    The default is the listener itself, whose host may be a wildcard. Raises ConfigError if the
    listeners are invalid.
    """
    entries = config.advertised_listeners or ()
    advertised = {e.name: e for e in _endpoints(config, "advertised.listeners", entries)}
    return tuple(advertised.get(each.name, each) for each in controller_listeners(config))


def reachable(host: str) -> str:
    """Return `host`, or for a wildcard this machine's name, as Apache Kafka does."""
    return socket.getfqdn() if host in ("", *_EVERY_INTERFACE) else host


def has_client_listener(config: BrokerValues) -> bool:
    """Return True if any listener is not a controller's. Raises ConfigError if one is invalid."""
    return len(controller_listeners(config)) < len(config.listeners)


def listener_names(config: BrokerValues) -> list[str]:
    """Return the names of the node's own listeners, for clients and for controllers."""
    return [entry.partition("://")[0].upper() for entry in config.listeners]


def secure_listeners(config: BrokerValues) -> dict[str, str]:
    """Return the protocol of each listener with TLS or SASL that the node has or connects to.

    Raises ConfigError if the listeners are malformed or lack a protocol.
    """
    protocols = listener_protocols(config)
    names = listener_names(config)
    if "controller" not in config.process_roles:
        names.append(config.controller_listener_names[0])
        if names[-1].upper() in protocols:  # the map's names are in upper case
            protocols[names[-1]] = protocols[names[-1].upper()]
    secure = {name: protocols[name] for name in names if protocols.get(name) in PROTOCOLS[1:]}
    for name in names:
        if secure and name not in protocols:
            raise ConfigError(f"No security protocol defined for listener {name} in {_MAP}")
    return secure


def protocol_code(config: BrokerValues, listener: str) -> int:
    """Return the code of a listener's security protocol, as a registration carries it."""
    return PROTOCOLS.index(listener_protocols(config)[listener])


def advertised_listeners(config: BrokerValues) -> dict[str, Endpoint]:
    """Return the endpoints advertised to clients, by listener name.

    A listener without an entry advertises the address that the client dialled. Raises ConfigError
    if the listeners are invalid.
    """
    listeners = client_listeners(config)
    entries = config.advertised_listeners
    if entries is None:
        _check_inter_broker(config, listeners)
        return {}
    endpoints = _endpoints(config, "advertised.listeners", entries)
    for endpoint in endpoints:
        if endpoint.host in _EVERY_INTERFACE:
            raise ConfigError(
                "advertised.listeners cannot use the nonroutable meta-address "
                f"{endpoint.host}. Use a routable IP address."
            )
    clients = _of_clients(config, endpoints)
    _check_inter_broker(config, clients)
    names = {endpoint.name for endpoint in listeners}
    for endpoint in clients:
        if endpoint.name not in names:
            raise ConfigError(
                "advertised.listeners listener names must be equal to or a subset of the ones "
                f"defined in listeners. Found {endpoint.name}. The valid options based on the "
                f"current configuration are {','.join(sorted(names))}"
            )
    return {each.name: each._replace(host=reachable(each.host)) for each in clients}


def _of_clients(config: BrokerValues, endpoints: list[Endpoint]) -> tuple[Endpoint, ...]:
    clients = tuple(e for e in endpoints if e.name not in config.controller_listener_names)
    if not clients:
        raise ConfigError(
            "There must be at least one broker advertised listener."
            " Perhaps all listeners appear in controller.listener.names?"
        )
    return clients


def inter_broker_listener(config: BrokerValues) -> str:
    """Return the name of the listener that brokers use to reach each other."""
    name = config.inter_broker_listener_name
    return config.security_inter_broker_protocol if name is None else name.upper()


def _check_inter_broker(config: BrokerValues, advertised: tuple[Endpoint, ...]) -> None:
    """Raise ConfigError unless the inter-broker listener is valid and advertised."""
    name = inter_broker_listener(config)
    if config.inter_broker_listener_name is not None:
        if "security.inter.broker.protocol" in config.static:
            raise ConfigError(
                "Only one of inter.broker.listener.name and security.inter.broker.protocol should "
                "be set."
            )
        if name not in listener_protocols(config):
            raise ConfigError(
                f"Listener with name {name} defined in inter.broker.listener.name not found in "
                f"{_MAP}."
            )
    names = [endpoint.name for endpoint in advertised]
    if name not in names:
        raise ConfigError(
            "inter.broker.listener.name must be a listener name defined in advertised.listeners. "
            "The valid options based on currently configured listeners are " + ",".join(names)
        )


def _endpoints(config: BrokerValues, key: str, entries: tuple[str, ...]) -> list[Endpoint]:
    protocols = listener_protocols(config)
    endpoints = [_endpoint(entry, key, protocols) for entry in entries]
    names = [endpoint.name for endpoint in endpoints]
    if len(set(names)) != len(names):
        raise ConfigError(f"Each listener must have a different name, {key}: {','.join(entries)}")
    return endpoints


def _endpoint(entry: str, key: str, protocols: Mapping[str, str]) -> Endpoint:
    name, separator, address = entry.partition("://")
    host, colon, port = address.rpartition(":")
    digits = port.removeprefix("-")
    number = java_integer(port) if digits.isascii() and digits.isdigit() else None
    if not (separator and colon and number is not None and number < 65536):
        raise ConfigError(f"Unable to parse {entry} to a broker endpoint in {key}")
    name = name.upper()
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if name not in protocols:
        raise ConfigError(f"No security protocol defined for listener {name}")
    return Endpoint(name, protocols[name], host, int(port))


def listener_protocols(config: BrokerValues) -> dict[str, str]:
    """Return the security protocol of each listener name."""
    mapped: dict[str, str] = {}
    text = config.listener_security_protocol_map
    for pair in filter(None, (part.strip() for part in text.split(","))):
        listener, colon, protocol = (part.strip() for part in pair.rpartition(":"))
        if not (listener and colon and protocol.upper() in PROTOCOLS):
            raise ConfigError(
                f"Invalid value {text} for configuration {_MAP}: {pair} is not a pair of the form "
                "listener:protocol"
            )
        mapped[listener.upper()] = protocol.upper()
    # As in Kafka, a node with a secure listener must say if its controllers' is to be open.
    if _MAP not in config.static and not any(
        name in PROTOCOLS[1:] for name in listener_names(config)
    ):
        for name in config.controller_listener_names:
            mapped.setdefault(name, "PLAINTEXT")
    return mapped

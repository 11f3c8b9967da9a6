"""The authentication of one node: of its listeners, and of its connections to other nodes.

Everything is loaded before the node opens its data, so that a wrong setting ends the start. Later,
only key stores and trust stores can change (KIP-226). Open connections keep their certificates.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.node.errors import StartupError
from kbroker.client.security import secured
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.checks.roles import BROKER, meets_others
from kbroker.config.definition.fixed import STORE_KEYS
from kbroker.config.parsers.listeners import inter_broker_listener, listener_names, secure_listeners
from kbroker.security.authentication.sasl.clients import sasl_client
from kbroker.security.authentication.sasl.modules import check_mechanism, server_sections
from kbroker.security.authentication.sasl.servers import SaslServer
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.sides import (
    ClientSecurity,
    ListenerSecurity,
    client_tls,
    server_tls,
    uses_sasl,
)
from kbroker.wire.codes import CLUSTER_DEFAULT, ResourceType

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.client.connection import Connect
    from kbroker.client.errors import AuthenticationFailed
    from kbroker.common.clock import Clock
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.security.authentication.tls.server import TlsServer
    from kbroker.security.authentication.tls.session import Context

log = logging.getLogger("kbroker.authentication")


class NodeAuthentication:
    """The TLS and SASL state of a node. A node that uses only PLAINTEXT has none."""

    def __init__(
        self,
        config: BrokerConfig,
        image: Callable[[], MetadataImage],
        clock: Clock,
    ) -> None:
        """Read the configuration.

        Raises ConfigError for invalid settings.
        """
        self._config = config
        self._protocols = secure_listeners(config)
        self._log_once = LogOnce(trio.current_time)
        self.listeners: dict[str, ListenerSecurity] = {}
        self._clients: dict[str, ClientSecurity] = {}  # by the listener that they connect to
        own, mechanism_keys = listener_names(config), {}
        if meets_others(config):
            to_controllers = config.controller_listener_names[0]
            mechanism_keys[to_controllers] = BrokerConfig.sasl_mechanism_controller_protocol
            if BROKER in config.process_roles:
                to_brokers = inter_broker_listener(config)
                mechanism_keys[to_brokers] = BrokerConfig.sasl_mechanism_inter_broker_protocol
        for name, protocol in self._protocols.items():
            settings = SecuritySettings.of_listener(config, name)
            settings.class_name(BrokerConfig.principal_builder_class)
            server = client = None
            if name in own:
                server = SaslServer(name, settings, image, clock) if uses_sasl(protocol) else None
                self.listeners[name] = ListenerSecurity(None, server)
            if key := mechanism_keys.get(name):
                if uses_sasl(protocol):
                    mechanism = settings[key]
                    check_mechanism(settings, key, mechanism)
                    if server is not None and mechanism not in server.mechanisms:
                        raise settings.error(key, "it must be included in sasl.enabled.mechanisms")
                    client = sasl_client(
                        mechanism, settings.of_mechanism(mechanism), server_sections(name), clock
                    )
                self._clients[name] = ClientSecurity(None, client)
            self._use_stores(name)

    def secure(self, connect: Connect, listener: str) -> Connect:
        """Return a `Connect` that authenticates with this listener of other nodes."""
        security = self._clients.get(listener)
        return connect if security is None else secured(connect, security, self._complain)

    async def start(self, nursery: trio.Nursery) -> None:
        """Load the keys of identity providers. Raises StartupError if that fails."""
        for each in self.listeners.values():
            if each.sasl is not None and each.sasl.signed_validator is not None:
                try:
                    await nursery.start(each.sasl.signed_validator.run)
                except ConfigError as error:
                    raise StartupError(str(error)) from error

    def check_update(self, resource_name: str, values: Mapping[str, str]) -> None:
        """Raise ConfigError unless the node can apply these dynamic values of a broker resource."""
        config, trial = self._config, BrokerConfig(self._config.static)
        if resource_name == CLUSTER_DEFAULT:
            previous = config.dynamic_defaults
            trial.update_dynamic(values, config.dynamic)
        else:
            previous = config.dynamic
            trial.update_dynamic(config.dynamic_defaults, values)
        for name in self._with_store_keys([*values, *previous]):
            server, _ = self._load_stores(trial, name)
            self._check_replacement(name, server)

    def on_metadata(self, delta: ImageDelta) -> None:
        """Reload the stores whose keys were set, even to the same value: the file may be new.

        Call it after the node's configuration has taken over the delta.
        """
        for resource_name in (CLUSTER_DEFAULT, str(self._config.node_id)):
            changed = delta.configs_changed.get((ResourceType.BROKER, resource_name))
            if not changed:
                continue
            for name in self._with_store_keys(list(changed)):
                try:
                    self._use_stores(name)
                except ConfigError as error:
                    log.error("listener %s keeps its previous certificates: %s", name, error)
                else:
                    log.info("reloaded the certificates of listener %s", name)

    def _with_store_keys(self, names: list[str]) -> list[str]:
        """Return the listeners for which `names` has a config key of a key store or trust store."""
        return [
            listener
            for listener in self._protocols
            if any(f"listener.name.{listener.lower()}.{key}" in names for key in STORE_KEYS)
        ]

    def _load_stores(
        self, config: BrokerConfig, name: str
    ) -> tuple[TlsServer | None, Context | None]:
        settings, protocol = SecuritySettings.of_listener(config, name), self._protocols[name]
        server = server_tls(settings, protocol) if name in self.listeners else None
        client = client_tls(settings, protocol) if name in self._clients else None
        if server is not None and client is not None and name == inter_broker_listener(config):
            server.check_client(client)
        return server, client

    def _check_replacement(self, name: str, server: TlsServer | None) -> None:
        if server is not None and (current := self.listeners[name].tls) is not None:
            current.check_replacement(server)

    def _use_stores(self, name: str) -> None:
        config = self._config
        server, client = self._load_stores(config, name)
        # A controller stores values without asking this node. The node's own file needs no check.
        if name in self._with_store_keys([*config.dynamic_defaults, *config.dynamic]):
            self._check_replacement(name, server)
        if server is not None:
            self.listeners[name].tls = server
        if client is not None:
            self._clients[name].tls = client

    def _complain(self, error: AuthenticationFailed) -> None:
        if self._log_once.is_news(str(error)):
            log.error("%s", error)

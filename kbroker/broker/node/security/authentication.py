"""The authentication of one node: of its listeners, and of its connections to other nodes.

Everything is loaded before the node opens its data, so that a wrong setting ends the start. Later,
only key stores and trust stores can change (KIP-226). Open connections keep their certificates.

The dynamic stores are known only with the metadata. If they cannot be used then, the start ends,
because those of the properties file may trust a CA that has since been removed.
"""

import logging
from typing import TYPE_CHECKING

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.node.errors import StartupError
from kbroker.client.security import secured
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.checks.roles import BROKER, meets_others
from kbroker.config.definition.fixed import STORE_KEYS
from kbroker.config.parsers.listeners import all_listeners, inter_broker_listener, secure_listeners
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
    from collections.abc import Callable, Collection, Mapping

    from kbroker.client.connection import Connect
    from kbroker.client.errors import AuthenticationFailed
    from kbroker.common.clock import Clock
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.security.authentication.tls.changes import Stores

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
        self._stores: dict[str, Stores] = {}  # of the listeners with TLS
        self._unusable: dict[str, ConfigError] = {}  # why a listener lacks its dynamic stores
        self._is_starting = True
        own, mechanism_keys = {each.name: each for each in all_listeners(config)}, {}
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
                if uses_sasl(protocol):
                    server = SaslServer(own[name], settings, image, clock)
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
            if protocol.endswith("SSL"):
                self._use(name, self._load_stores(config, name))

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

    def check_update(
        self, resource_name: str, values: Mapping[str, str], named: Collection[str]
    ) -> None:
        """Raise ConfigError unless the node can apply these dynamic values of a broker resource.

        Only the stores whose keys the request has `named` or removes are read.
        """
        config = self._config
        if resource_name == CLUSTER_DEFAULT:
            return  # stores are set for each broker
        trial = BrokerConfig(config.static)
        trial.update_dynamic(config.dynamic_defaults, values)
        for name in self._with_store_keys({*named, *(config.dynamic.keys() - values.keys())}):
            self._check_change(name, self._load_stores(trial, name))

    def on_metadata(self, delta: ImageDelta, *, is_current: bool) -> None:
        """Reload the stores whose keys were set, even to the same value: the file may be new.

        Call it after the node's configuration has taken over the delta. `is_current` says that the
        image has all records from before this start. Raises StartupError if a listener then lacks
        its dynamic stores.
        """
        config = self._config
        changed = delta.configs_changed.get((ResourceType.BROKER, str(config.node_id)))
        for name in self._with_store_keys(changed) if changed else ():
            try:
                stores = self._load_stores(config, name)
                # A controller stores values without asking this node. Its own file needs no check.
                if name in self._with_store_keys(config.dynamic):
                    self._check_change(name, stores)
            except ConfigError as error:
                log.error("listener %s keeps its previous certificates: %s", name, error)
                self._unusable[name] = error
            else:
                self._use(name, stores)
                self._unusable.pop(name, None)
                log.info("reloaded the certificates of listener %s", name)
        if self._is_starting and is_current:
            self._is_starting = False
            if self._unusable and not config.kbroker_ssl_fallback_enable:
                raise StartupError(_refusal(*self._unusable.popitem()))

    def _with_store_keys(self, names: Collection[str]) -> list[str]:
        """Return the listeners for which `names` has a config key of a key store or trust store."""
        return [
            listener
            for listener in self._stores
            if any(f"listener.name.{listener.lower()}.{key}" in names for key in STORE_KEYS)
        ]

    def _load_stores(self, config: BrokerConfig, name: str) -> Stores:
        settings, protocol = SecuritySettings.of_listener(config, name), self._protocols[name]
        server = server_tls(settings, protocol) if name in self.listeners else None
        client = client_tls(settings, protocol) if name in self._clients else None
        if server is not None and client is not None and name == inter_broker_listener(config):
            server.check_client(client)
        from kbroker.security.authentication.tls.changes import Stores  # which needs the extra

        return Stores(settings, server, client)

    def _check_change(self, name: str, stores: Stores) -> None:
        stores.check_replaces(self._stores[name])
        if not self._is_starting:  # else many steps may lie between the file and the metadata
            stores.check_step(self._stores[name])

    def _use(self, name: str, stores: Stores) -> None:
        self._stores[name] = stores
        if stores.server is not None:
            self.listeners[name].tls = stores.server
        if stores.client is not None:
            self._clients[name].tls = stores.client

    def _complain(self, error: AuthenticationFailed) -> None:
        if self._log_once.is_news(str(error)):
            log.error("%s", error)


def _refusal(listener: str, error: ConfigError) -> str:
    return (
        f"the dynamic stores of listener {listener} cannot be used. {error} Restore the store's "
        f"file. Or start once with {BrokerConfig.kbroker_ssl_fallback_enable.name}=true, which "
        "trusts the CAs of the properties file again, and correct the dynamic keys with `kbroker "
        "configs set` or `unset`."
    )

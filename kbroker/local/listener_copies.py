"""Adds copies of a broker's first client listener, each on a free port.

A drill gives one to each service of a system, so that a request shows which service sent it.
"""

from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.config import BrokerConfig
from kbroker.config.files.listener_texts import PROTOCOL_MAP, entries, keys_for_copy, name_of
from kbroker.config.parsers.listeners import (
    advertised_listeners,
    client_listeners,
    listener_protocols,
)

from .cluster.layout import IPV6_LOOPBACK, LISTENER_COPIES, listener

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.config.parsers.listeners import Endpoint


def with_listener_copies(given: Mapping[str, str]) -> dict[str, str]:
    """Replace LISTENER_COPIES with Kafka's keys. Raises UserError or ConfigError."""
    keys = dict(given)
    names = entries(keys.pop(LISTENER_COPIES))
    config = BrokerConfig(keys)
    first = client_listeners(config)[0]
    protocols = listener_protocols(config) | dict.fromkeys(names, first.protocol)
    keys[PROTOCOL_MAP] = ",".join(map(":".join, protocols.items()))
    copies = (listener(first.host, 0, name) for name in names)
    keys["listeners"] = ",".join((*config.listeners, *copies))
    if (advertised := advertised_listeners(config).get(first.name)) is not None:
        if advertised.port not in (0, first.port):
            raise UserError(
                f"Each service gets a listener like {first.name} on a free port, which nothing "
                f"forwards to. So advertised.listeners cannot give {first.name} another port "
                f"({advertised.port}) than listeners does ({first.port})."
            )
        copies = (listener(advertised.host, 0, name) for name in names)
        keys["advertised.listeners"] = ",".join((*(config.advertised_listeners or ()), *copies))
    if first.name in map(name_of, config.kbroker_ipv6_loopback_listeners):
        keys[IPV6_LOOPBACK] = ",".join((*config.kbroker_ipv6_loopback_listeners, *names))
    own = {**given, **_logins_from_file(config, first)}
    for name in names:
        keys |= keys_for_copy(own, first.name, name)
    return keys


def _logins_from_file(config: BrokerConfig, model: Endpoint) -> dict[str, str]:
    """Return a listener's logins as keys, since a JAAS file may have them under its name."""
    if not model.protocol.startswith("SASL_"):
        return {}
    from kbroker.security.authentication.sasl.jaas import LoginModule
    from kbroker.security.authentication.sasl.modules import (
        LOGIN_MODULES,
        check_mechanism,
        find_jaas,
        server_sections,
    )
    from kbroker.security.authentication.settings import SecuritySettings

    settings, logins = SecuritySettings.of_listener(config, model.name), {}
    for mechanism in settings[BrokerConfig.sasl_enabled_mechanisms]:
        check_mechanism(settings, BrokerConfig.sasl_enabled_mechanisms, mechanism)
        jaas = find_jaas(settings.of_mechanism(mechanism), server_sections(model.name))
        if any(each.name == LOGIN_MODULES[mechanism] for each in jaas.modules):
            module = LoginModule(LOGIN_MODULES[mechanism], jaas.options(mechanism))
            key = f"listener.name.{model.name}.{mechanism}.sasl.jaas.config"
            logins[key.lower()] = module.text()
    return logins

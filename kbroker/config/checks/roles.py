"""Rules about what a node is: broker, controller or both. Source: KafkaConfig.validateValues."""

from typing import TYPE_CHECKING

from kbroker.config.definition.values import java_integer
from kbroker.config.errors import ConfigError
from kbroker.config.parsers.listeners import controller_listeners, has_client_listener

if TYPE_CHECKING:
    from kbroker.config.broker_values import BrokerValues

BROKER, CONTROLLER = "broker", "controller"


def meets_others(config: BrokerValues) -> bool:
    """Return True if this node can join other nodes. Raises ConfigError on invalid listeners."""
    return CONTROLLER not in config.process_roles or bool(controller_listeners(config))


def has_one_controller(config: BrokerValues) -> bool:
    """Return True if the keys name no second controller."""
    return len(config.controller_quorum_voters or config.controller_quorum_bootstrap_servers) <= 1


def check_roles(config: BrokerValues) -> None:
    """Raise ConfigError if the quorum or the listeners do not suit the node's roles."""
    voters = [java_integer(each.partition("@")[0]) or 0 for each in config.controller_quorum_voters]
    listed = f"controller.quorum.voters=Set({', '.join(map(str, sorted(voters)))})"
    if CONTROLLER in config.process_roles:
        if voters and config.node_id not in voters:
            raise ConfigError(
                "If process.roles contains the 'controller' role, the node id "
                f"{config.node_id} must be included in the set of voters {listed}"
            )
        if BROKER not in config.process_roles:
            _check_controller(config)
        return
    if not voters and not config.controller_quorum_bootstrap_servers:
        raise ConfigError(
            "If using process.roles, either controller.quorum.bootstrap.servers must contain the "
            "set of bootstrap controllers or controller.quorum.voters must contain a parseable set "
            "of controllers."
        )
    if config.node_id in voters:
        raise ConfigError(
            "If process.roles contains just the 'broker' role, the node id "
            f"{config.node_id} must not be included in the set of voters {listed}"
        )
    if controller_listeners(config):
        raise ConfigError(
            "controller.listener.names must not contain a value appearing in the 'listeners' "
            "configuration when running KRaft with just the broker role"
        )


def _check_controller(config: BrokerValues) -> None:
    if has_client_listener(config):
        raise ConfigError(
            "The listeners config must only contain KRaft controller listeners from "
            "controller.listener.names when process.roles=controller"
        )

"""A broker's configuration: the values of `broker_values.py`, once they have passed all checks."""

from typing import TYPE_CHECKING

from .broker_values import BROKER_KEYS, BrokerValues
from .checks.broker_rules import check_broker
from .errors import ConfigError
from .parsers.authorizer import authorizer_settings

if TYPE_CHECKING:
    from collections.abc import Mapping

RACK_AWARE_SELECTOR = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


class BrokerConfig(BrokerValues):
    """Live values that a broker can run with. The constructor raises ConfigError."""

    def __init__(self, settings: Mapping[str, str] | None = None) -> None:
        super().__init__(settings)
        self.check()

    def check(self) -> None:
        """Raise ConfigError if the values conflict or need an unsupported feature."""
        if "zookeeper.connect" in self.keys:
            from .checks.release_3_9 import check_old_keys

            check_old_keys(self, BROKER_KEYS)
        check_broker(self)
        _check_built(self)


def _check_built(config: BrokerValues) -> None:
    """Raise ConfigError for unsupported settings that it would be misleading to ignore."""
    authorizer_settings(config)
    selector = config.replica_selector_class
    if selector not in (None, RACK_AWARE_SELECTOR):
        raise ConfigError(
            f"replica.selector.class={selector} is a class that kbroker cannot run. It knows "
            f"{RACK_AWARE_SELECTOR}."
        )

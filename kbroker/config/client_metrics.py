"""The configuration of a client metrics subscription and its rules.

Source: KIP-714, ClientMetricsConfigs.
"""

from functools import cache
from typing import TYPE_CHECKING

from kbroker.common.patterns import Pattern, PatternError
from kbroker.config.keys.client_metrics import ClientMetricsKeys

from .definition.key import Key, keys_of
from .definition.values import Value
from .errors import ConfigError
from .keys import known_keys

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import Release

    from .definition.values import Value

INTERVAL_MS_MIN = 100
INTERVAL_MS_MAX = 3_600_000
_MATCH_PARAMETERS = (
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
)


class ClientMetricsConfig(ClientMetricsKeys):
    """The typed values of one subscription."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self.overrides = values

    def resolve[T: Value](self, key: Key[T]) -> T:
        text = self.overrides.get(key.name)
        return key.default if text is None else key.parse_stored(text)


CLIENT_METRICS_KEYS = keys_of(ClientMetricsConfig)


@cache
def client_metrics_keys(release: Release) -> Mapping[str, Key[Value]]:
    """Return the keys of subscriptions as a release has them."""
    return known_keys(CLIENT_METRICS_KEYS, release, "CLIENT_METRICS")


def match_patterns(config: ClientMetricsConfig) -> dict[str, Pattern]:
    """Return the patterns that a client must match, by parameter.

    Raises ConfigError unless every entry is PARAMETER=EXPRESSION and RE2 supports the expression.
    """
    # Imported here, since most brokers have no subscription.
    from .parsers.java_patterns import InvalidPattern, compile_java, parse

    found: dict[str, Pattern] = {}
    last = {each.partition("=")[0].strip(): each for each in config.match}
    for pattern in dict.fromkeys(config.match):
        parameter, _, expression = pattern.partition("=")
        is_known = parameter.strip() in _MATCH_PARAMETERS
        if not is_known or not expression or "=" in expression or "(?P<" in expression:
            raise ConfigError(f"Illegal client matching pattern: {pattern}")
        try:
            if pattern == last[parameter.strip()]:
                found[parameter.strip()] = compile_java(expression.strip())
            else:
                parse(expression.strip())  # a later entry replaces it, and compiling is slow
        except PatternError as error:
            why = "" if isinstance(error, InvalidPattern) else f" ({error})"  # Kafka gives none
            raise ConfigError(f"Illegal client matching pattern: {pattern}{why}") from error
    return found

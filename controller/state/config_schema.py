"""The controller's interface to config keys, implemented by the broker's config package."""

from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.wire.errors import ErrorCode


class EffectiveConfig(NamedTuple):
    """One key of a topic with the value in effect. `source` is Kafka's ConfigSource code."""

    name: str
    value: str | None
    source: int
    is_sensitive: bool
    is_read_only: bool


class ConfigSchema(Protocol):
    """Keys and values by resource type code (ResourceType). Reads the broker's configuration
    live.
    """

    def has_resource(self, resource_type: int) -> bool:
        """Return True if resources of this type have stored configs in the release."""
        ...

    def is_list(self, resource_type: int, key: str) -> bool:
        """Return True if APPEND and SUBTRACT work on the key."""
        ...

    def is_ignored(self, resource_type: int, key: str) -> bool:
        """Return True if a stored value is ignored: it cannot be dynamic, or is unknown."""
        ...

    def is_valid_broker_value(self, key: str, text: str) -> bool:
        """Return True if a broker key's value is valid by itself. Brokers ignore any other."""
        ...

    def default_text(self, resource_type: int, key: str) -> str | None:
        """Return the key's default value, from which APPEND starts if the key is unset."""
        ...

    def check_at_controller(
        self, resource_type: int, resource_name: str, values: Mapping[str, str]
    ) -> tuple[ErrorCode, str] | None:
        """Validate a resource's full config, but of a broker only the keys.

        Returns an error code and message, or None.
        """
        ...

    def effective_topic(self, values: Mapping[str, str]) -> list[EffectiveConfig]:
        """Return the effective configs of a topic with these overrides, sorted by name."""
        ...

    def topic_value(self, values: Mapping[str, str], key: str) -> str:
        """Return the effective value of `key` for a topic with these overrides."""
        ...

"""The settings of StandardAuthorizer. In Kafka they are keys of that plugin, not of the broker."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.security.model.principal import Principal

from .errors import ConfigError, invalid_value

if TYPE_CHECKING:
    from .broker import BrokerConfig

STANDARD_AUTHORIZER: Final = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
SUPER_USERS: Final = "super.users"
ALLOW_WITHOUT_ACL: Final = "allow.everyone.if.no.acl.found"


class AuthorizerSettings(NamedTuple):
    super_users: frozenset[str]
    allows_without_acl: bool


def authorizer_settings(config: BrokerConfig) -> AuthorizerSettings | None:
    """Return the settings, or None without an authorizer. Raises ConfigError if one is invalid."""
    name = config.authorizer_class_name
    if not name:
        return None
    if name != STANDARD_AUTHORIZER:
        raise ConfigError(
            f"authorizer.class.name={name} is a class that kbroker cannot run. It knows "
            f"{STANDARD_AUTHORIZER}."
        )
    text = config.static.get(SUPER_USERS, "")
    try:
        users = [str(Principal.parse(each.strip())) for each in text.split(";") if each.strip()]
    except ValueError as error:
        raise invalid_value(SUPER_USERS, text, str(error)) from error
    allows = config.static.get(ALLOW_WITHOUT_ACL, "").strip().lower()
    if allows not in ("true", "false", ""):
        raise invalid_value(ALLOW_WITHOUT_ACL, allows, "Expected value to be either true or false")
    return AuthorizerSettings(frozenset(users), allows == "true")

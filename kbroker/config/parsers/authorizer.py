"""The settings of StandardAuthorizer. In Kafka they are keys of that plugin, not of the broker."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.security.principal import ANONYMOUS, Principal
from kbroker.config.definition.fixed import ALLOW_WITHOUT_ACL, SUPER_USERS
from kbroker.config.errors import ConfigError, invalid_value

from .listeners import controller_listeners

if TYPE_CHECKING:
    from kbroker.config.broker_values import BrokerValues

STANDARD_AUTHORIZER: Final = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"


class AuthorizerSettings(NamedTuple):
    super_users: frozenset[str]
    allows_without_acl: bool
    waits_for_acls: bool = True
    has_ranges: bool = True  # otherwise an ALLOW whose host is a CIDR range matches nobody
    denies_to_ranges: bool = True  # otherwise such a DENY matches nobody


def authorizer_settings(config: BrokerValues) -> AuthorizerSettings | None:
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
    if any("\n" in each.strip() for each in text.split(";")):
        raise invalid_value(SUPER_USERS, text, "Put a semicolon between the users")
    try:
        users = [str(Principal.parse(each.strip())) for each in text.split(";") if each.strip()]
    except ValueError as error:
        raise invalid_value(SUPER_USERS, text, str(error)) from error
    allows = config.static.get(ALLOW_WITHOUT_ACL, "").strip().lower()
    if allows not in ("true", "false", ""):
        raise invalid_value(ALLOW_WITHOUT_ACL, allows, "Expected value to be either true or false")
    is_open = allows == "true"
    waits = config.kbroker_authorizer_wait_for_acls or not is_open
    return AuthorizerSettings(frozenset(users), is_open, waits)


def why_nodes_are_denied(config: BrokerValues) -> str | None:
    """Return a sentence if this controller would deny the requests that elect a leader."""
    settings = authorizer_settings(config)
    if settings is None or not settings.waits_for_acls or str(ANONYMOUS) in settings.super_users:
        return None
    for each in controller_listeners(config) if len(config.controller_quorum_voters) > 1 else ():
        if each.name != config.controller_listener_names[0]:
            continue
        client_auth = config.for_listener(each.name, type(config).ssl_client_auth)
        if each.protocol == "PLAINTEXT" or (each.protocol == "SSL" and client_auth == "none"):
            return (
                f"the authorizer denies the other nodes, so no controller can be elected: listener "
                f"{each.name} does not authenticate them, and {ANONYMOUS} is not in {SUPER_USERS}. "
                "Add it there, or give the listener a login"
            )
    return None

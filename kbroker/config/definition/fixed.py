"""Tells which broker keys are read only at the start, and so cannot have a dynamic value.

The right to alter configurations must not become the right to change who can log in. A key that no
Kafka has, or that has no effect here, can be set as in Kafka: nothing reads it.
"""

from typing import TYPE_CHECKING, Final

from .key import READ_ONLY

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .key import Key
    from .values import Value

LISTENER_PREFIX: Final = "listener.name."
# The keys of StandardAuthorizer, which no table of the broker has.
SUPER_USERS: Final = "super.users"
ALLOW_WITHOUT_ACL: Final = "allow.everyone.if.no.acl.found"
_WORDS_MAX: Final = 16  # more than any key has; it bounds the work for a name from a request
# The reconfigurable keys of SslConfigs. They can be updated only per listener.
STORE_KEYS: Final = (
    *("ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key"),
    *("ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.type"),
    *("ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password"),
    *("ssl.truststore.type",),
)
# Kafka reads these again when it adds a listener. Here listeners are fixed at the start.
_OF_LISTENERS: Final = (
    *("listeners", "advertised.listeners", "listener.security.protocol.map"),
    *("principal.builder.class", "ssl.engine.factory.class"),
)


def is_fixed_key(key: Key[Value]) -> bool:
    """Return True if no dynamic value can change the key, with or without a listener's prefix."""
    is_security = key.name.startswith(("ssl.", "sasl.")) and key.name not in STORE_KEYS
    return key.scope is READ_ONLY or key.name in _OF_LISTENERS or (is_security and key.has_effect)


def is_fixed_name(name: str, keys: Mapping[str, Key[Value]]) -> bool:
    """Return True if `name` sets a fixed key among `keys`, of the authorizer, or of kbroker."""
    if name in STORE_KEYS:
        return True
    candidates = [name]
    if name.startswith(LISTENER_PREFIX):
        # A mechanism may follow the listener's name, and that name may contain dots.
        words = name.removeprefix(LISTENER_PREFIX).rsplit(".", _WORDS_MAX)
        candidates = [".".join(words[first:]) for first in range(1, len(words))]
    for each in candidates:
        if each.startswith("kbroker.") or each in (SUPER_USERS, ALLOW_WITHOUT_ACL):
            return True
        if each in keys:
            return is_fixed_key(keys[each])
    return False

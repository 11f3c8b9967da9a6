"""When a broker's schema registry gets a login, and the clients' settings for it."""

import os
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

LOGIN_VARIABLE: Final = "KBROKER_REGISTRY_LOGIN"
NO_LOGIN: Final = "none"  # the value of that variable which asks for an open registry
LOGIN_FILE: Final = "registry.login"
USER_INFO_KEY: Final = "basic.auth.user.info"  # of Confluent's clients


def restricts_clients(keys: Mapping[str, str]) -> bool:
    """Return True if the keys ask for ACLs, a SASL login or a client's certificate."""
    # The fixtures import this module, and must not load the broker's keys.
    from kbroker.config.files.listener_texts import protocols_in_use

    wants_certificate = any(
        key.endswith("ssl.client.auth") and text.strip().lower() == "required"
        for key, text in keys.items()
    )
    return bool(keys.get("authorizer.class.name", "").strip()) or any(
        protocol.startswith("SASL_") or (protocol == "SSL" and wants_certificate)
        for protocol in protocols_in_use(keys).values()
    )


def chosen_login() -> str:
    """Return the user's login, NO_LOGIN, or "" if the user has chosen neither."""
    return os.environ.get(LOGIN_VARIABLE, "").rstrip("\r\n")  # a YAML block ends in a newline


def generated_login(broker_key: str) -> str | None:
    """Return the login of a secure broker's registry, or None if the user has set one instead.

    It is a hash of the broker's private key, so that every secure directory has one. The registry
    has no TLS, so no password of the broker may be used.
    """
    if chosen_login():
        return None
    from hashlib import sha256

    return f"registry:{sha256(f'registry {broker_key}'.encode()).hexdigest()[:32]}"


def java_settings(login: str | None) -> dict[str, str]:
    """Return the settings with which Confluent's Java clients send a login, if there is one."""
    return {"basic.auth.credentials.source": "USER_INFO", USER_INFO_KEY: login} if login else {}

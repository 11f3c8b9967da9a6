"""The login that a secure broker's schema registry gets, and the clients' settings for it."""

from __future__ import annotations

import os
from typing import Final

LOGIN_VARIABLE: Final = "KBROKER_REGISTRY_LOGIN"
LOGIN_FILE: Final = "registry.login"
USER_INFO_KEY: Final = "basic.auth.user.info"  # of Confluent's clients


def generated_login(broker_key: str) -> str | None:
    """Return the login of a secure broker's registry, or None if the user has set one instead.

    It is a hash of the broker's private key, so that every secure directory has one. The registry
    has no TLS, so no password of the broker may be used.
    """
    if os.environ.get(LOGIN_VARIABLE, "").rstrip("\r\n"):
        return None
    from hashlib import sha256

    return f"registry:{sha256(f'registry {broker_key}'.encode()).hexdigest()[:32]}"


def java_settings(login: str | None) -> dict[str, str]:
    """Return the settings with which Confluent's Java clients send a login, if there is one."""
    return {"basic.auth.credentials.source": "USER_INFO", USER_INFO_KEY: login} if login else {}

"""The settings with which a test's clients reach its broker, and log in if it is secure."""

from __future__ import annotations

import json
from io import FileIO  # a fake file system replaces `open`, but not this

from kbroker.control.errors import unknown
from kbroker.local.secure import SECRETS_FILE, USERS
from kbroker.local.secure.clients import login_settings

_BOOTSTRAP_KEYS = {
    "librdkafka": "bootstrap.servers",
    "kafka-python": "bootstrap_servers",
    "java": "bootstrap.servers",
}


def client_settings(
    bootstrap: str, secure_dir: str | None, client: str, user: str
) -> dict[str, str]:
    """Return a client's settings. Raises InvalidArgument for an unknown client or user."""
    if client not in _BOOTSTRAP_KEYS:
        raise unknown("client", client, _BOOTSTRAP_KEYS)
    if user not in USERS:
        raise unknown("user", user, USERS)
    settings = {_BOOTSTRAP_KEYS[client]: bootstrap}
    if secure_dir is not None:
        with FileIO(f"{secure_dir}/{SECRETS_FILE}") as file:
            password = json.load(file)["passwords"][user]
        settings |= login_settings(secure_dir, user, password)[client]
    return settings

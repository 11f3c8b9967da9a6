"""The settings with which a test's clients reach its broker, and log in if it is secure."""

import json
from io import FileIO  # a fake file system replaces `open`, but not this

from kbroker.harness.control.errors import unknown
from kbroker.local.secure import SECRETS_FILE, USERS
from kbroker.local.secure.clients import login_settings
from kbroker.local.secure.registry import java_settings

# The key of the address, by kind of client.
CLIENTS = {
    "librdkafka": "bootstrap.servers",
    "kafka-python": "bootstrap_servers",
    "java": "bootstrap.servers",
}


def client_settings(
    bootstrap: str, secure_dir: str | None, client: str, user: str, registry_url: str | None = None
) -> dict[str, str]:
    """Return a client's settings. Raises InvalidArgument for an unknown client or user."""
    if client not in CLIENTS:
        raise unknown("client", client, CLIENTS)
    if user not in USERS:
        raise unknown("user", user, USERS)
    settings = {CLIENTS[client]: bootstrap}
    if secure_dir is not None:
        settings |= login_settings(secure_dir, user, passwords(secure_dir)[user])[client]
    if client == "java" and registry_url is not None:  # which by default ignores a URL's login
        settings |= java_settings(registry_url.partition("//")[2].rpartition("@")[0])
    return settings


def passwords(secure_dir: str) -> dict[str, str]:
    """Read the passwords of a secure broker, by user."""
    with FileIO(f"{secure_dir}/{SECRETS_FILE}") as file:
        found: dict[str, str] = json.load(file)["passwords"]
    return found

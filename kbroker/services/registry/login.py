"""The registry's login, USER:PASSWORD, which clients send with HTTP Basic (RFC 7617)."""

import os
from base64 import b64encode

from kbroker.common.inputs import UserError
from kbroker.local.secure.registry import LOGIN_VARIABLE, NO_LOGIN, USER_INFO_KEY, chosen_login


def configured_login() -> bytes | None:
    """Return the login in the environment, if there is one. Raises UserError if it is invalid."""
    if (text := chosen_login()) in ("", NO_LOGIN):
        return None
    user, _, password = text.partition(":")
    if not (user and password):
        raise UserError(f"{LOGIN_VARIABLE} must be USER:PASSWORD, or {NO_LOGIN} for no login.")
    return os.fsencode(text)


def client_login(command_config: str | None) -> bytes | None:
    """Return the login in the environment, or else that in a client's file. Raises UserError."""
    return configured_login() or login_in(command_config)


def login_in(command_config: str | None) -> bytes | None:
    """Return the login in a client's file. Raises UserError."""
    # A pipe can be read only once, for the brokers.
    if command_config is None or not os.path.isfile(command_config):
        return None
    from kbroker.client.command_config import read_client_properties

    return read_client_properties(command_config).get(USER_INFO_KEY, "").encode() or None


def basic_credentials(login: bytes) -> str:
    """Return what follows `Basic` in the Authorization header."""
    return b64encode(login).decode()

"""The registry's login, USER:PASSWORD, which clients send with HTTP Basic (RFC 7617)."""

from __future__ import annotations

import os
from base64 import b64encode
from typing import Final

from kbroker.common.inputs import UserError

LOGIN_VARIABLE: Final = "KBROKER_REGISTRY_LOGIN"


def configured_login() -> bytes | None:
    """Return the login in the environment, if there is one. Raises UserError if it is invalid."""
    text = os.environ.get(LOGIN_VARIABLE, "").rstrip("\r\n")  # a YAML block ends in a newline
    if not text:
        return None
    user, _, password = text.partition(":")
    if not (user and password):
        raise UserError(f"{LOGIN_VARIABLE} must be USER:PASSWORD.")
    return os.fsencode(text)


def basic_credentials(login: bytes) -> str:
    """Return what follows `Basic` in the Authorization header."""
    return b64encode(login).decode()

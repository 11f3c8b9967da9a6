"""Lets our own client log in with a properties file of Java's client."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from kbroker.network.transport import open_stream

from .inputs import UserError

if TYPE_CHECKING:
    from kbroker.client.connection import Connect


def connect_with(path: str | None) -> Connect:
    """Return a `Connect` with the file's TLS and SASL settings, or plain TCP without a file.

    Raises UserError if the file cannot be read or has invalid settings.
    """
    if path is None:
        return open_stream
    from kbroker.client.security import secured
    from kbroker.clock import SystemClock
    from kbroker.config import ConfigError
    from kbroker.config.image_secrets import java_option_settings
    from kbroker.config.properties import load_properties
    from kbroker.config.providers import resolve
    from kbroker.security.authentication.sides import client_security

    try:
        properties = java_option_settings(os.environ) | resolve(load_properties(path), os.environ)
        return secured(open_stream, client_security(properties, SystemClock()))
    except ConfigError as error:
        raise UserError(str(error) if path in str(error) else f"{path}: {error}") from error

"""Lets our own client log in with a properties file of Java's client."""

import os
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.common.network.transport import open_stream

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.security.authentication.sides import ClientSecurity

    from .connection import Connect


def connect_with(path: str | None) -> Connect:
    """Return a `Connect` with the file's TLS and SASL settings, or plain TCP without a file.

    Raises UserError if the file cannot be read or has invalid settings.
    """
    return open_stream if path is None else connect_as(read_client_properties(path), path)


def read_client_properties(path: str) -> dict[str, str]:
    """Read a client's file and resolve its config providers. Raises UserError if that fails."""
    from kbroker.config import ConfigError
    from kbroker.config.files.properties import load_properties
    from kbroker.config.files.providers import resolve

    try:
        return resolve(load_properties(path), os.environ)
    except ConfigError as error:
        raise _naming(path, error) from error


def connect_as(properties: Mapping[str, str], source: str) -> Connect:
    """Return a `Connect` with these TLS and SASL settings.

    Raises UserError, which names their `source`, if they are invalid.
    """
    from .security import secured

    return secured(open_stream, read_security(properties, source)[0])


def read_security(
    properties: Mapping[str, str], source: str
) -> tuple[ClientSecurity, dict[str, str]]:
    """Return a client's security, and all settings that it comes from. Raises UserError."""
    from kbroker.common.clock import SystemClock
    from kbroker.config import ConfigError
    from kbroker.config.files.image_conventions import java_option_settings
    from kbroker.security.authentication.sides import client_security

    try:
        settings = {**java_option_settings(os.environ), **properties}
        return client_security(settings, SystemClock()), settings
    except ConfigError as error:
        raise _naming(source, error) from error


def _naming(source: str, error: Exception) -> UserError:
    return UserError(str(error) if source in str(error) else f"{source}: {error}")

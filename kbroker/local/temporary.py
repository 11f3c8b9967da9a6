"""Temporary directories for commands that were given no --data."""

from __future__ import annotations

import tempfile

from kbroker.temporary import TemporaryDirectory

from .inputs import UserError


def make_temporary_directory() -> TemporaryDirectory:
    """Create a private directory, which the caller removes. Raises UserError."""
    try:
        return TemporaryDirectory(tempfile.gettempdir())
    except OSError as error:
        raise UserError(f"Cannot make a temporary directory: {error.strerror}.") from error

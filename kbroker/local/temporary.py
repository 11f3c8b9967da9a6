"""Temporary directories for commands that were given no --data."""

import tempfile

from kbroker.common.inputs import UserError
from kbroker.common.temporary import TemporaryDirectory


def make_temporary_directory() -> TemporaryDirectory:
    """Create a private directory, which the caller removes. Raises UserError."""
    try:
        return TemporaryDirectory(tempfile.gettempdir())
    except OSError as error:
        raise UserError(f"Cannot make a temporary directory: {error.strerror}.") from error

"""The directory in which failed tests keep their data."""

import os
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

KEEP_DIR_VARIABLE: Final = "KBROKER_TEST_KEEP_DIR"


def keep_dir(
    environment: Mapping[str, str], option: str | None = None, base: str | None = None
) -> str | None:
    """Return the absolute path that the option, or else the variable, names from `base`."""
    path = option or environment.get(KEEP_DIR_VARIABLE)
    return os.path.abspath(os.path.join(base or "", os.path.expanduser(path))) if path else None

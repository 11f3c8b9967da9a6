"""Words a recommended fix in the terms of a particular framework or client library."""

from typing import TYPE_CHECKING

from .changes import GENERAL
from .client_libraries import LIBRARIES
from .frameworks import FRAMEWORKS

if TYPE_CHECKING:
    from .changes import Change


def spelled(change: Change, *names: str) -> str:
    """Word a recommended fix for the first framework or library in `names` that has a wording.

    Empty and unknown names are skipped. The fallback is a library-neutral wording.
    """
    for name in names:
        row = FRAMEWORKS.get(name) or LIBRARIES.get(name)
        if row is not None and change in row.spellings:
            return row.spellings[change]
    return GENERAL[change]

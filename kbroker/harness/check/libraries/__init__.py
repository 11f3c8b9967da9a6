"""The table of client libraries and frameworks: recognition, quirks and the spelling of fixes.

No other module of the checker names a library. A rule reads a quirk from `LIBRARIES[by.library]`.
"""

from .changes import Change
from .client_libraries import LIBRARIES, RESTAMPED_RETRY_S, RETRY_S
from .frameworks import FRAMEWORKS
from .recognition import Libraries, framework_behind, framework_of
from .spelling import spelled

__all__ = [
    "FRAMEWORKS",
    "LIBRARIES",
    "RESTAMPED_RETRY_S",
    "RETRY_S",
    "Change",
    "Libraries",
    "framework_behind",
    "framework_of",
    "spelled",
]

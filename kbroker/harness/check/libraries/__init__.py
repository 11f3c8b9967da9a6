"""Known client libraries and frameworks: how to recognize them, their quirks, and fix advice.

No other module of the checker names a library. A rule reads a quirk from `LIBRARIES[by.library]`.
"""

from .changes import Change
from .client_libraries import LIBRARIES, RESTAMPED_RETRY_S, RETRY_S
from .frameworks import FRAMEWORKS
from .recognition import Libraries, framework_behind, framework_of, is_inner_topic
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
    "is_inner_topic",
    "spelled",
]

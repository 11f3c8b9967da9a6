"""Names the mistake behind a harm, if the trail of an input shows it. It does no I/O.

Each function returns UNKNOWN rather than guess: a wrong cause costs a team more than none.
"""

from .evidence import Evidence, Mistake
from .losses import why_lost
from .order import KEYLESS, why_reordered
from .repeats import why_repeated, why_wrong
from .shares import DELIVERIES_USED_UP, REJECTS
from .stalls import why_stuck, why_uncommitted

__all__ = [
    "DELIVERIES_USED_UP",
    "KEYLESS",
    "REJECTS",
    "Evidence",
    "Mistake",
    "why_lost",
    "why_reordered",
    "why_repeated",
    "why_stuck",
    "why_uncommitted",
    "why_wrong",
]

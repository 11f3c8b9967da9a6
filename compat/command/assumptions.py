"""What checks assume about the broker, so that none is blamed for its ordinary settings."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from compat.differential.peer import Entry
    from compat.differential.playing import Played

    from .plan import Plan
    from .results import Check

DISPOSABLE = "needs --disposable"
# The guard would stop these anyway, and what remained of them would mean nothing.
CHANGING = re.compile(r"frames\.(?!pipelined)|features\.|quotas\.|log_dirs\.")


class Doubts:
    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self.notes: list[str] = []

    def about(self, name: str) -> str:
        return DISPOSABLE if CHANGING.match(name) and not self._plan.is_disposable else ""

    def about_step(self, scenario: str, entry: Entry) -> str:
        return ""

    def reconsidered(self, check: Check) -> Check:
        return check

    def without_settings(self, recorded: Played, played: Played) -> tuple[Played, Played]:
        return recorded, played

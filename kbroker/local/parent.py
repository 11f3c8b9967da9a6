"""Notices that the process which started this one has ended, in whatever way."""

from __future__ import annotations

import os
from typing import Final


class Parent:
    """The parent of this process. Create it before any change of session."""

    CHECK_S: Final = 0.25  # how often to ask

    def __init__(self) -> None:
        self._pid: int | None = os.getppid()
        # If the parent ended while Python started, this process was reparented. The real parent
        # is in our session, unless it gave us a new one.
        session = os.getsid(0)
        try:
            if session not in (os.getpid(), os.getsid(self._pid)):
                self._pid = None
        except (PermissionError, ProcessLookupError):  # `has_ended` can still compare the ids
            pass

    def has_ended(self) -> bool:
        return os.getppid() != self._pid

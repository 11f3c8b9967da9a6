"""The trace of a simulation: a running hash of its events, and optionally their text."""

from hashlib import blake2b
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import TextIO


class Trace:
    """Every step, message, timer and disk call of a run."""

    def __init__(self, text: TextIO | None = None) -> None:
        self._hash = blake2b(digest_size=8)
        self._text = text
        self.count = 0

    def note(self, time_s: float, what: str) -> None:
        line = f"{time_s:.7f} {what}\n"
        self.count += 1
        self._hash.update(line.encode())
        if self._text is not None:
            self._text.write(line)

    def remark(self, what: str) -> None:
        """Add a note to the trace's text, but not to its hash."""
        if self._text is not None:
            self._text.write(f"    # {what}\n")

    @property
    def digest(self) -> str:
        return self._hash.hexdigest()

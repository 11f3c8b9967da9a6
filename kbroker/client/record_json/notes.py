"""Warnings about records that were accepted, but may not be what their author meant."""

import json
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

NOTES_MAX: Final = 20  # of the kinds that an input can have any number of


def _log(sentence: str) -> None:
    import logging

    logging.getLogger("kbroker.client.notes").warning("%s", sentence)


def _advise_field(topic: str, name: str, value: object) -> str:
    return f'give the record "{name}": {json.dumps(value)}'


class Notes:
    """Shows the first note of each kind, since an input has many records that are alike."""

    def __init__(
        self,
        show: Callable[[str], object] = _log,
        advise: Callable[[str, str, object], str] = _advise_field,
    ) -> None:
        """`advise` words how the user gives a topic's records a field with a value."""
        self.advise = advise
        self._show = show
        self._kinds: set[Hashable] = set()
        self._varied_count = 0

    def __contains__(self, kind: Hashable) -> bool:
        return kind in self._kinds

    def add(self, kind: Hashable, sentence: str) -> None:
        """Show a note. Kinds that vary with the input are tuples, and only those are limited."""
        if kind in self._kinds:
            return
        if isinstance(kind, tuple):
            if self._varied_count == NOTES_MAX:
                self.add("limit", "Further warnings about fields and schemas are not shown.")
                return
            self._varied_count += 1
        self._kinds.add(kind)
        self._show(sentence)

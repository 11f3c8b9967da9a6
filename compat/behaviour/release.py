"""The API versions of the chosen release, for tests that cover each of them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.compat import apache

if TYPE_CHECKING:
    from kbroker.wire.message import Message


def versions(request: type[Message], first: int = 0, last: int = 999) -> range:
    """Return the versions of an API, from `first` to `last`, that the chosen release serves."""
    oldest, latest = apache.chosen().api_versions(request.API_KEY or 0) or (0, -1)
    return range(max(oldest, first), min(latest, last) + 1)

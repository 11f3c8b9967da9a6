"""The API versions of the chosen release and of the broker, for tests that cover each of them."""

from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.served import NotServed

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient
    from kbroker.wire.message import Message


def versions(request: type[Message], first: int = 0, last: int = 999) -> range:
    """Return the versions of an API, from `first` to `last`, that the chosen release serves."""
    oldest, latest = apache.chosen().api_versions(request.API_KEY or 0) or (0, -1)
    return range(max(oldest, first), min(latest, last) + 1)


def served_versions(
    raw: RawClient, request: type[Message], first: int = 0, last: int = 999
) -> list[int]:
    """Return those of `versions` that the broker serves too."""
    served = raw.served.get(request.API_KEY or 0, ())
    return [version for version in versions(request, first, last) if version in served]


def serves(raw: RawClient, request: type[Message], version: int) -> bool:
    """Return whether the broker has this version or a later one."""
    return raw.served.get(request.API_KEY or 0, range(0)).stop > version


def require(raw: RawClient, request: type[Message], version: int, last: int = 999) -> None:
    """Raise NotServed unless the broker has this version, or a later one up to `last`."""
    if not any(version <= one <= last for one in raw.served.get(request.API_KEY or 0, ())):
        raise NotServed(f"{request.__name__.removesuffix('Request')} v{version} is not advertised")

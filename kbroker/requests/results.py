"""Changes a handler's response, whether the handler returns it at once or later."""

from __future__ import annotations

from types import CoroutineType
from typing import TYPE_CHECKING, Any

from kbroker.requests.later import Later

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from kbroker.requests.api import Result


def amended(result: Result, amend: Callable[[Any], None]) -> Result:
    """Return a result whose response, if it has one, is changed in place by `amend`."""
    if isinstance(result, CoroutineType):
        return _awaited(result, amend)
    if isinstance(result, Later):
        return _Amended(result, amend)
    if result is not None:
        amend(result)
    return result


async def _awaited(result: Coroutine[Any, Any, Result], amend: Callable[[Any], None]) -> Any:
    return amended(await result, amend)


class _Amended(Later[Any]):
    __slots__ = ("_amend", "_later")

    def __init__(self, later: Later[Any], amend: Callable[[Any], None]) -> None:
        super().__init__(later.timeout_s)
        self._later = later
        self._amend = amend

    def begin(self, tell: Callable[[], None]) -> None:
        self._later.begin(tell)

    def response(self) -> Any:
        return amended(self._later.response(), self._amend)

    def leave(self) -> None:
        self._later.leave()

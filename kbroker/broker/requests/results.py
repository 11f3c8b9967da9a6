"""Gets or changes a handler's response, whether the handler returns it at once or later."""

from __future__ import annotations

from types import CoroutineType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from kbroker.broker.partitions.turns import ResponseTurns
    from kbroker.storage.record.incremental_compression import Steps
    from kbroker.wire.message import Message

    # A response, a coroutine if it must wait, or None if the request has no response.
    Result = Message | Coroutine[Any, Any, Message | None] | None


async def completed(result: Result) -> Any:
    """Return the response that a handler's result stands for, waiting if necessary."""
    return await result if isinstance(result, CoroutineType) else result


def amended(result: Result, amend: Callable[[Any], None]) -> Result:
    """Return a result whose response, if it has one, is changed in place by `amend`."""
    if isinstance(result, CoroutineType):
        return _awaited(result, amend)
    if result is not None:
        amend(result)
    return result


def amended_in_turns(
    result: Result, amend: Callable[[Any], Steps[object]], turns: ResponseTurns
) -> Result:
    """Do as `amended` does, for a change whose cost grows with the response."""
    if isinstance(result, CoroutineType):
        return _awaited_in_turns(result, amend, turns)
    return None if result is None else turns.run(_amending(result, amend))


def _amending(response: Any, amend: Callable[[Any], Steps[object]]) -> Steps[Any]:
    yield from amend(response)
    return response


async def _awaited_in_turns(
    result: Coroutine[Any, Any, Result], amend: Callable[[Any], Steps[object]], turns: ResponseTurns
) -> Any:
    response = await result
    return None if response is None else await turns.finish(_amending(response, amend))


async def _awaited(result: Coroutine[Any, Any, Result], amend: Callable[[Any], None]) -> Any:
    return amended(await result, amend)

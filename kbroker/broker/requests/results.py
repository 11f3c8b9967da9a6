"""Gets or changes a handler's response, whether the handler returns it at once or later.

Only the handlers of `HOT_APIS` (`apis.py`) choose between the two. `then`, `catch` and `amended`
are for their rules, and for wrappers of all APIs. Other code awaits `completed`.
"""

import types
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import trio

from .delayed import DelayedOperation

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine, Generator

    from kbroker.wire.message import Message

    # A response, something to await for it, or None if the request has no response.
    Result = Message | DelayedOperation[Any] | Coroutine[Any, Any, Message | None] | None


# For `isinstance`, which is several times slower with `collections.abc.Awaitable`.
AWAITABLE: Final = (DelayedOperation, types.CoroutineType)


async def completed(result: object) -> Any:
    """Return the response that a handler's result stands for, waiting if necessary."""
    return await result if isinstance(result, AWAITABLE) else result


def abandon(result: object) -> None:
    """Give up a handler's result that may never be awaited."""
    if isinstance(result, DelayedOperation):
        result.stop_watching()
    elif isinstance(result, types.CoroutineType):
        result.close()


def then(result: Result, convert: Callable[[Any], Message | None]) -> Result:
    """Return a result whose response is `convert(response)`. That may be given None."""
    if isinstance(result, DelayedOperation):
        return result.then(convert)
    if isinstance(result, types.CoroutineType):
        return convert_later(result, convert)
    return convert(result)


async def convert_later[T](result: Awaitable[Any], convert: Callable[[Any], T]) -> T:
    """Wait for a result, and return it converted."""
    return convert(await result)


def catch(result: Result, recover: Callable[[Exception], Any]) -> Result:
    """Return a result whose response is `recover(error)` if waiting for it raises an error."""
    if isinstance(result, DelayedOperation):
        return result.catch(recover)
    if isinstance(result, types.CoroutineType):
        return _recover_later(result, recover)
    return result


async def _recover_later(result: Awaitable[Any], recover: Callable[[Exception], Any]) -> Any:
    try:
        return await result
    except Exception as error:
        return recover(error)


def amended(result: Result, amend: Callable[[Any], None]) -> Result:
    """Return a result whose response, if it has one, is changed in place by `amend`."""
    return then(result, partial(_amend, amend))


def _amend(amend: Callable[[Any], None], response: Any) -> Any:
    if response is not None:
        amend(response)
    return response


async def timed[T](work: Awaitable[T], note: Callable[[float], None]) -> T:
    """Await `work`, and pass to `note` the seconds of each stretch between its waits."""
    return await _timed(work.__await__(), note)


@types.coroutine
def _timed[T](
    work: Generator[Any, Any, T], note: Callable[[float], None]
) -> Generator[Any, Any, T]:
    resumed_with = None
    while True:
        since_s = trio.current_time()
        try:
            # Trio resumes a task only with `send`, even to cancel it.
            trap = work.send(resumed_with)
        except StopIteration as end:
            result: T = end.value
            return result
        finally:
            note(trio.current_time() - since_s)
        resumed_with = yield trap

"""Looks at a state between the turns of a coroutine."""

import trio


async def at_each_turn(coroutine, look):
    """Await a coroutine. Return what `look` gives before it, and after each of its turns."""
    seen, own = [look()], trio.lowlevel.current_task()

    class Probe(trio.abc.Instrument):
        def after_task_step(self, task):
            if task is own:
                seen.append(look())

    trio.lowlevel.add_instrument(probe := Probe())
    try:
        await coroutine
    finally:
        trio.lowlevel.remove_instrument(probe)
    return [*seen, look()]


def without_waiting(coroutine):
    """Return the result of a coroutine that must neither pause nor wait."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the coroutine waits")

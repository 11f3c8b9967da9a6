"""Reports the faults that chaos mode has injected at random."""

from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields


async def report(hub: Hub) -> Fields:
    """Show the seed of chaos, and what it has done since the start or the last reset or restore.

    Returns the `seed`, which is null if chaos is off, and the number of `hits`. The first 1,000 are
    listed as `commands` for `kbroker control` that repeat them. `strict_refusals` counts the
    requests that `kbroker.strict` has refused, by API and error, also without chaos.
    """
    strict = {"strict_refusals": dict(hub.strict_refusals)}
    if hub.chaos is None:
        return {"seed": None, "hits": 0, "commands": [], **strict}
    commands = [each.command() for each in hub.chaos.done]
    return {"seed": hub.chaos.seed, "hits": hub.chaos.hits, "commands": commands, **strict}

"""Fault effects that make a request wait: holding it, evicting its sender, or moving a leader.

The test hub, which coordinates all nodes, carries them out.
"""

import logging
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.requests.services import CloseConnection
from kbroker.harness.control.calls import HubCalls, ask_hub
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.rules import MOVED_BY

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.requests.services import RequestContext
    from kbroker.harness.control.link import Call
    from kbroker.harness.control.messages import Fields
    from kbroker.harness.control.targets import Target
    from kbroker.wire.message import Message

# The longest that a request waits for the effect. Clients give up after 30 s.
OPERATION_S_MAX: Final = 20.0

log = logging.getLogger("kbroker.control")


async def hold(call_hub: Call, rule_id: int, hit: int, ctx: RequestContext) -> None:
    """Wait until the test releases the request."""
    await _until_stopping(
        ctx, "hold", lambda: ask_hub(call_hub, HubCalls.hold, rule=rule_id, hit=hit)
    )


async def evict_sender(call_hub: Call, request: Message, ctx: RequestContext) -> None:
    """Remove the member that has sent the request from its group, if it names one."""
    group, member = getattr(request, "group_id", ""), getattr(request, "member_id", "")
    if group and member:
        await _perform(call_hub, "evict", {"group": group, "member": member}, ctx)


async def move_away(call_hub: Call, api: str, target: Target, ctx: RequestContext) -> None:
    """Move the partition leader or the coordinator that a request addresses to another node."""
    arguments: Fields = {kind: getattr(target, kind) for kind in MOVED_BY[api]}
    name = "move_leader" if "topic" in arguments else "move_coordinator"
    await _perform(call_hub, name, arguments, ctx)


async def _perform(call_hub: Call, name: str, arguments: Fields, ctx: RequestContext) -> None:
    """Run a test operation, by its name in `OPERATIONS`, for a limited time."""
    with trio.move_on_after(OPERATION_S_MAX):
        await _until_stopping(
            ctx,
            name,
            lambda: ask_hub(call_hub, HubCalls.carry_out, operation=name, arguments=arguments),
        )


async def _until_stopping(
    ctx: RequestContext, verb: str, ask: Callable[[], Awaitable[object]]
) -> None:
    """Wait for a call to the test hub. Raises CloseConnection if the broker stops."""

    async def call() -> None:
        try:
            await ask()
        except ControlError as error:  # for example, the member has left, or no other node runs
            log.info("a fault rule could not %s: %s", verb, error)
        nursery.cancel_scope.cancel()

    async with plain_nursery() as nursery:
        nursery.start_soon(call)
        await ctx.services.stopping.wait()
        raise CloseConnection("the broker stops while a fault rule holds the request")

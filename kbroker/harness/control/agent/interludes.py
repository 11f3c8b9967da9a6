"""Fault effects that make a request wait: holding it, evicting its sender, or moving a leader.

The test hub, which coordinates all nodes, carries them out.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.requests.services import CloseConnection
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.rules import MOVED_BY

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.harness.control.link import Call
    from kbroker.harness.control.messages import Fields
    from kbroker.harness.control.targets import Target
    from kbroker.wire.message import Message

# The longest that a request waits for the effect. Clients give up after 30 s.
OPERATION_S_MAX: Final = 20.0

log = logging.getLogger("kbroker.control")


async def until_stopping(ctx: RequestContext, call_hub: Call, name: str, arguments: Fields) -> None:
    """Call the test hub's method `name` and wait. Raises CloseConnection if the broker stops."""

    async def call() -> None:
        try:
            await call_hub(name, arguments)
        except ControlError as error:  # for example, the member has left, or no other node runs
            log.info("a fault rule could not %s: %s", name, error)
        nursery.cancel_scope.cancel()

    async with plain_nursery() as nursery:
        nursery.start_soon(call)
        await ctx.services.stopping.wait()
        raise CloseConnection("the broker stops while a fault rule holds the request")


async def evict_sender(call_hub: Call, request: Message, ctx: RequestContext) -> None:
    """Remove the member that has sent the request from its group, if it names one."""
    group, member = getattr(request, "group_id", ""), getattr(request, "member_id", "")
    if group and member:
        with trio.move_on_after(OPERATION_S_MAX):
            await until_stopping(ctx, call_hub, "evict", {"group": group, "member": member})


async def move_away(call_hub: Call, api: str, target: Target, ctx: RequestContext) -> None:
    """Move the partition leader or the coordinator that a request addresses to another node."""
    arguments: Fields = {kind: getattr(target, kind) for kind in MOVED_BY[api]}
    name = "move_leader" if "topic" in arguments else "move_coordinator"
    with trio.move_on_after(OPERATION_S_MAX):
        await until_stopping(ctx, call_hub, name, arguments)

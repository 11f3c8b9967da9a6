"""Finds the errors that Kafka has returned to the service, so that a story can name them."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.connection import CLIENT_ID
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations import perform

if TYPE_CHECKING:
    from kbroker.harness.control.hub import Hub

REQUESTS_MAX: Final = 1000  # of the newest that have failed
ASKING_S: Final = 2.0  # a node that a trouble has frozen never responds
# Each rebalance has these.
_ROUTINE: Final = (("JoinGroup", "MEMBER_ID_REQUIRED"), ("Heartbeat", "REBALANCE_IN_PROGRESS"))


async def errors_since(hub: Hub, since_s: float) -> list[tuple[str, str]]:
    """Return each API and error once, oldest first. `since_s` is a time of time.monotonic()."""
    since = time.time() - (time.monotonic() - since_s)
    failed = []
    with trio.move_on_after(ASKING_S), suppress(ControlError):  # the verdict does not need them
        found = await perform(hub, "requests", {"failed": True, "last": REQUESTS_MAX})
        failed = [
            e for e in found["requests"] if e["time"] >= since and e["client_id"] != CLIENT_ID
        ]
    pairs = ((each["api"], error) for each in failed for error in each["errors"])
    return [each for each in dict.fromkeys(pairs) if each not in _ROUTINE]

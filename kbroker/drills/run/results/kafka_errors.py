"""Finds the errors that Kafka has returned to the service, so that a report can name them."""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.connection import CLIENT_ID
from kbroker.client.errors import ClientError
from kbroker.drills.clock import unix_time_s
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations import perform

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.messages import Fields

REQUESTS_MAX: Final = 1000  # of the newest that have failed
ASKING_S: Final = 2.0  # a node that a fault has frozen never responds
_UNKNOWN_TOPIC: Final = "UNKNOWN_TOPIC_OR_PARTITION"
# Each rebalance has these.
_ROUTINE: Final = (("JoinGroup", "MEMBER_ID_REQUIRED"), ("Heartbeat", "REBALANCE_IN_PROGRESS"))


async def errors_since(
    hub: Hub, since_s: float, listener: str | None = None
) -> list[tuple[str, str]]:
    """Return the distinct (API, error) pairs in responses since `since_s`, oldest first."""
    since = _unix_time(since_s)
    failed = (each for each in await _failed_requests(hub, listener) if each["time"] >= since)
    pairs = ((each["api"], error) for each in failed for error in each["errors"])
    return [each for each in dict.fromkeys(pairs) if each not in _ROUTINE]


async def missing_topics(
    hub: Hub,
    errors: Sequence[tuple[str, str]],
    since_s: float,
    ready_s: float,
    listener: str | None = None,
) -> list[str]:
    """Return the topics that the service has asked for since a time, and that do not exist.

    Those that it asked for before it was ready are left out: it has worked without them.
    """
    if all(error != _UNKNOWN_TOPIC for _, error in errors):
        return []
    failed = [
        each for each in await _failed_requests(hub, listener) if _UNKNOWN_TOPIC in each["errors"]
    ]
    since, ready = _unix_time(since_s), _unix_time(ready_s)
    asked = {topic for each in failed if each["time"] >= since for topic in each["topics"]}
    asked -= {topic for each in failed if each["time"] < ready for topic in each["topics"]}
    with trio.move_on_after(ASKING_S), suppress(ControlError, ClientError):
        async with hub.client() as cluster:
            return [each for each in sorted(asked) if not await cluster.has_topic(each)]
    return []


def is_of(request: Fields, listener: str | None) -> bool:
    """Return True if a logged request came from the service that uses the broker's `listener`.

    Without `listener`, any client but kbroker's own counts.
    """
    return request["client_id"] != CLIENT_ID and (not listener or request["listener"] == listener)


async def _failed_requests(hub: Hub, listener: str | None) -> list[Fields]:
    with trio.move_on_after(ASKING_S), suppress(ControlError):  # the verdict does not need them
        found = await perform(hub, "requests", {"failed": True, "last": REQUESTS_MAX})
        return [each for each in found["requests"] if is_of(each, listener)]
    return []


def _unix_time(time_s: float) -> float:
    return unix_time_s() - (trio.current_time() - time_s)

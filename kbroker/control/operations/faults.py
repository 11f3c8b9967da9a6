"""Adds, shows and removes fault rules."""

from typing import Annotated, Literal

from kbroker.control.errors import InvalidArgument, unknown
from kbroker.control.hub import Hub
from kbroker.control.messages import Fields
from kbroker.control.rules import FILL_DISK, ISOLATE, REFUSE_CONNECTIONS, REQUEST, Effect, Rule
from kbroker.control.schema import About
from kbroker.control.targets import Filter
from kbroker.wire.errors import ErrorCode

from .parameters import (
    WAIT_MAX_S,
    OnlyApi,
    OnlyClient,
    OnlyGroup,
    OnlyNode,
    OnlyPartition,
    OnlyTopic,
    OnlyTransaction,
    RuleId,
    check_filter,
)


async def add(
    hub: Hub,
    api: OnlyApi = None,
    node: OnlyNode = None,
    topic: OnlyTopic = None,
    partition: OnlyPartition = None,
    group: OnlyGroup = None,
    client_id: OnlyClient = None,
    transactional_id: OnlyTransaction = None,
    error: Annotated[str | None, About("respond with this error, such as NOT_COORDINATOR")] = None,
    delay: Annotated[float | None, About("wait so many seconds first", 0, WAIT_MAX_S)] = None,
    no_response: Annotated[bool, About("neither carry out the request nor respond")] = False,
    disconnect: Annotated[
        Literal["before", "after"] | None, About("close the connection before or after the work")
    ] = None,
    count: Annotated[int | None, About("stop after so many hits", minimum=1)] = None,
    probability: Annotated[float, About("the share of matching requests to hit", 0, 1)] = 1.0,
    seed: Annotated[int, About("the seed of the random numbers for probability")] = 0,
    internal: Annotated[bool, About("also hit requests from other brokers")] = False,
) -> Fields:
    """Add a rule that makes matching requests fail.

    Returns the rule, with its `id` and `hits`.
    """
    wanted = Filter(api, node, topic, partition, group, client_id, transactional_id)
    check_filter(hub, wanted)
    errors = [code.name for code in ErrorCode if code is not ErrorCode.NONE]
    if error is not None and error not in errors:
        raise unknown("error", error, errors)
    endings = (error is not None) + no_response + (disconnect is not None)
    if endings > 1:
        raise InvalidArgument("A rule can have only one of error, no_response and disconnect.")
    if not endings and delay is None:
        raise InvalidArgument("A rule needs an effect: error, delay, no_response or disconnect.")
    rule = Rule(REQUEST, wanted, Effect(error, delay, no_response, disconnect), internal)
    added = hub.rules.add(rule, count, probability, seed)
    await hub.publish()
    return added.fields()


async def refuse_connections(hub: Hub, node: OnlyNode = None) -> Fields:
    """Refuse new connections, and close those of clients at their next request.

    Returns a rule, which lasts until it is removed.
    """
    return await _add_condition(hub, REFUSE_CONNECTIONS, node)


async def fill_disk(hub: Hub, node: OnlyNode = None) -> Fields:
    """Make writes to all partitions fail as on a full disk.

    Returns a rule, which lasts until it is removed.
    """
    return await _add_condition(hub, FILL_DISK, node)


async def isolate(hub: Hub, node: Annotated[int, About("the id of the node")]) -> Fields:
    """Cut a node off from the other nodes, while clients still reach it.

    Returns a rule, which lasts until it is removed.
    """
    if len(hub.nodes) == 1:
        raise InvalidArgument("There is no other node to cut it off from. Use pause, or a cluster.")
    await hub.statuses()  # which tell the hub all ports
    return await _add_condition(hub, ISOLATE, node)


async def get(hub: Hub, rule: RuleId) -> Fields:
    """Show a rule with its `hits`, even if it is used up or removed."""
    return hub.rules.get(rule).fields()


async def list_active(hub: Hub) -> Fields:
    """List the active rules as `rules`."""
    return {"rules": [each.fields() for each in hub.rules.active()]}


async def remove(hub: Hub, rule: RuleId) -> None:
    """Remove a rule."""
    hub.rules.get(rule).is_active = False
    await hub.publish()


async def clear(hub: Hub) -> None:
    """Remove all rules."""
    hub.rules.clear()
    await hub.publish()


async def _add_condition(hub: Hub, kind: str, node: int | None) -> Fields:
    hub.select(node)
    added = hub.rules.add(Rule(kind, Filter(node=node)))
    await hub.publish()
    return added.fields()

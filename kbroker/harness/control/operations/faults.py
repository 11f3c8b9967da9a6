"""Adds, shows and removes fault rules."""

from typing import Annotated, Final, Literal

from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.rules import (
    FILL_DISK,
    ISOLATE,
    MOVED_BY,
    OF_MEMBERS,
    REFUSE_CONNECTIONS,
    REFUSE_LOGINS,
    REQUEST,
    UNTRUSTED_CERTIFICATE,
    Effect,
    FaultRule,
)
from kbroker.harness.control.signatures import About
from kbroker.harness.control.targets import Filter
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

# These requests belong to a session, or change nothing, so they cannot be served and then refused.
_WITHOUT_AFTER: Final = (None, "Fetch", "ShareFetch", "ShareAcknowledge", "Metadata")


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
    delay: Annotated[
        float | None, About("wait so many seconds first", 0, WAIT_MAX_S, is_duration=True)
    ] = None,
    no_response: Annotated[bool, About("neither carry out the request nor respond")] = False,
    disconnect: Annotated[
        Literal["before", "after"] | None, About("close the connection before or after the work")
    ] = None,
    after: Annotated[bool, About("with error: carry out the request all the same")] = False,
    hold: Annotated[bool, About("wait first, until the rule is released or removed")] = False,
    max_bytes: Annotated[
        int | None, About("limit a Fetch to so many bytes, but at least one batch", minimum=1)
    ] = None,
    evict: Annotated[bool, About("first remove the sender from its group")] = False,
    move: Annotated[bool, About("first move the leader or coordinator to another node")] = False,
    skip: Annotated[int, About("let so many matching requests pass first")] = 0,
    count: Annotated[int | None, About("stop after so many hits", minimum=1)] = None,
    probability: Annotated[float, About("the share of matching requests to hit", 0, 1)] = 1.0,
    seed: Annotated[int, About("the seed of the random numbers for probability")] = 0,
    internal: Annotated[bool, About("also hit requests from other brokers")] = False,
    redirect: Annotated[
        bool, About("send a Fetch to a follower, by preferred_read_replica")
    ] = False,
    until: Annotated[
        Literal["Metadata", "FindCoordinator"] | None,
        About("stop at the first request of this API after a hit"),
    ] = None,
    damage: Annotated[bool, About("give the batches of a Fetch wrong checksums")] = False,
) -> Fields:
    """Add a rule that makes matching requests fail.

    Returns the rule, with its `id` and `hits`.
    """
    wanted = Filter(api, node, topic, partition, group, client_id, transactional_id)
    check_filter(hub, wanted)
    effect = Effect(
        error, delay, no_response, disconnect, after, hold, max_bytes, evict, move, redirect, damage
    )
    _check_effect(hub, effect, api)
    added = hub.rules.add(
        FaultRule(REQUEST, wanted, effect, internal, until), count, probability, seed, skip
    )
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


async def refuse_logins(hub: Hub, node: OnlyNode = None, client_id: OnlyClient = None) -> Fields:
    """Make the SASL logins of clients fail, as with a wrong password or an expired token.

    Connections that have logged in stay open. Returns a rule, which lasts until it is removed.
    """
    if not any(each.startswith("SASL_") for each in hub.modes.protocols):
        raise InvalidArgument("No listener has SASL. Start a secure broker.")
    return await _add_condition(hub, REFUSE_LOGINS, node, client_id)


async def untrusted_certificate(hub: Hub, node: OnlyNode = None) -> Fields:
    """Show new connections a certificate from an authority that nobody trusts.

    Returns a rule, which lasts until it is removed.
    """
    if not any(each.endswith("SSL") for each in hub.modes.protocols):
        raise InvalidArgument("No listener has TLS. Start a secure broker.")
    return await _add_condition(hub, UNTRUSTED_CERTIFICATE, node)


async def get(hub: Hub, rule: RuleId) -> Fields:
    """Show a rule with its `hits`, even if it is used up or removed."""
    return hub.rules.get(rule).fields()


async def list_active(hub: Hub) -> Fields:
    """List the active rules as `rules`."""
    return {"rules": [each.fields() for each in hub.rules.active()]}


async def release(hub: Hub, rule: RuleId) -> None:
    """Let the requests go on that a rule holds. Unless it is used up, it holds later ones."""
    found = hub.rules.get(rule)
    if not found.rule.effect.hold:
        raise InvalidArgument(f"Rule {rule} holds no requests: it was added without hold.")
    found.release()


async def remove(hub: Hub, rule: RuleId) -> None:
    """Remove a rule, and release the requests that it holds."""
    hub.rules.get(rule).remove()
    await hub.publish()


async def clear(hub: Hub) -> None:
    """Remove all rules."""
    hub.rules.clear()
    await hub.publish()


async def _add_condition(
    hub: Hub, kind: str, node: int | None, client_id: str | None = None
) -> Fields:
    hub.select(node)
    added = hub.rules.add(FaultRule(kind, Filter(node=node, client_id=client_id)))
    await hub.publish()
    return added.fields()


def _check_effect(hub: Hub, effect: Effect, api: str | None) -> None:
    errors = [code.name for code in ErrorCode if code is not ErrorCode.NONE]
    if effect.error is not None and effect.error not in errors:
        raise unknown("error", effect.error, errors)
    if effect.error is not None and not hub.release.has_error(ErrorCode[effect.error]):
        raise InvalidArgument(f"Apache Kafka {hub.release.name} has no error {effect.error}.")
    if (effect.error is not None) + effect.no_response + (effect.disconnect is not None) > 1:
        raise InvalidArgument("A rule can have only one of error, no_response and disconnect.")
    if effect.after and effect.error is None:
        raise InvalidArgument('after needs an error. To lose a response, use disconnect="after".')
    if effect == Effect():
        raise InvalidArgument(
            "A rule needs an effect: error, delay, no_response, disconnect, hold, max_bytes, "
            "evict, move, redirect or damage."
        )
    if effect.after and api in _WITHOUT_AFTER:
        raise InvalidArgument("after needs an api that stores something, such as Produce.")
    if effect.max_bytes is not None and api != "Fetch":
        raise InvalidArgument("max_bytes needs the api Fetch.")
    if effect.damage and api != "Fetch":
        raise InvalidArgument("damage needs the api Fetch.")
    if effect.redirect and api != "Fetch":
        raise InvalidArgument("redirect needs the api Fetch.")
    if effect.redirect and len(hub.nodes) == 1:
        raise InvalidArgument("There is no follower to redirect a Fetch to. Use a cluster.")
    if effect.evict and api not in OF_MEMBERS:
        raise InvalidArgument(f"evict needs one of these as the api: {', '.join(OF_MEMBERS)}.")
    if effect.move and api not in MOVED_BY:
        raise InvalidArgument(f"move needs one of these as the api: {', '.join(MOVED_BY)}.")
    if effect.move and len(hub.nodes) == 1:
        raise InvalidArgument("There is no other node to move anything to. Use a cluster.")

"""Lists, sets and removes the quotas of users and client ids."""

from math import ceil
from typing import Annotated, Final

from kbroker.client.admin.quotas import Entity, alter_quotas, list_quotas
from kbroker.controller.quota_entities import (
    CLIENT_ID,
    CLIENT_KEYS,
    CONTROLLER_MUTATION_RATE,
    IP,
    USER,
)
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.signatures import About

from .parameters import WAIT_MAX_S

DEFAULT: Final = "<default>"  # as Kafka's tools print it
_FIELDS: Final = {"user": USER, "client_id": CLIENT_ID, "ip": IP}

OfUser = Annotated[str | None, About(f"a user, or {DEFAULT} for each one")]
OfClient = Annotated[str | None, About(f"a client.id, or {DEFAULT} for each one")]


async def change(
    hub: Hub,
    quotas: Annotated[dict[str, float], About("limits by key, such as producer_byte_rate")],
    user: OfUser = None,
    client_id: OfClient = None,
) -> None:
    """Set quotas of a user, a client id or both, and wait until all nodes enforce them."""
    entity = _entity(user, client_id)
    for key in quotas:
        if key not in CLIENT_KEYS:
            raise unknown("quota", key, CLIENT_KEYS)
    async with hub.changing_metadata() as cluster:
        await cluster.retry(lambda: alter_quotas(cluster, entity, quotas))


async def remove(hub: Hub, user: OfUser = None, client_id: OfClient = None) -> None:
    """Remove all quotas of a user, a client id or both."""
    entity = _entity(user, client_id)
    async with hub.changing_metadata() as cluster:
        await cluster.retry(lambda: alter_quotas(cluster, entity, dict.fromkeys(CLIENT_KEYS)))


async def exhaust(
    hub: Hub,
    client_id: Annotated[str, About("the client.id whose quota is used up")],
    seconds: Annotated[
        float, About("for how many seconds, rounded up", 1, WAIT_MAX_S, is_duration=True)
    ],
) -> None:
    """Give a client id a controller_mutation_rate of 1, and use up that quota for a time."""
    if client_id == DEFAULT:
        raise InvalidArgument("Each client id has its own account, so name one.")
    await change(hub, {CONTROLLER_MUTATION_RATE: 1.0}, client_id=client_id)
    one = list(await hub.running())[:1]
    await ask_all(one, Calls.overdraw_mutations, client_id=client_id, partitions=ceil(seconds))


async def list_all(hub: Hub) -> Fields:
    """List all `quotas`, each with its `user`, `client_id`, `ip` and `limits`."""
    async with hub.client() as cluster:
        found = await list_quotas(cluster, {})
    return {"quotas": [{**_names(entity), "limits": limits} for entity, limits in found]}


def _entity(user: str | None, client_id: str | None) -> Entity:
    if user is None and client_id is None:
        raise InvalidArgument("Give user, client_id or both.")
    names = {USER: user, CLIENT_ID: client_id}
    return {
        kind: None if name == DEFAULT else name for kind, name in names.items() if name is not None
    }


def _names(entity: Entity) -> Fields:
    names = {kind: DEFAULT if name is None else name for kind, name in entity.items()}
    return {field: names.get(kind) for field, kind in _FIELDS.items()}

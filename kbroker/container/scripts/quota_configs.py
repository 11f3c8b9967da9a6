"""The part of `kafka-configs` for users, clients and IP addresses: quotas and SCRAM credentials.

An entity maps each of its types to a name, which is empty for the default and None for any.
"""

import re
from typing import TYPE_CHECKING

from kbroker.client.admin.quotas import alter_quotas, list_quotas
from kbroker.client.admin.users import delete_credential, list_credentials, set_credential
from kbroker.common.inputs import UserError
from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.common.security.credentials import (
    ITERATIONS_MAX,
    ITERATIONS_MIN,
    SCRAM_BY_CODE,
    SCRAM_BY_NAME,
)
from kbroker.config.definition.values import double_text
from kbroker.security.authentication.scram_users import upsertion

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.client.admin.quotas import Entity
    from kbroker.client.cluster import Cluster
    from kbroker.wire.messages.alter_user_scram_credentials import ScramCredentialUpsertion

# The names in the protocol, in the order in which they are printed.
ENTITY_TYPES = {"users": "user", "clients": "client-id", "ips": "ip"}


async def describe(cluster: Cluster, entity: Entity) -> None:
    for found, quotas in await _quotas(cluster, entity):
        keys = hash_map_order(list(quotas), string_hash, len(quotas))
        values = ", ".join(f"{key}={double_text(quotas[key])}" for key in keys)
        print(f"Quota configs for {_entity_text(found)} are {values}")
    if list(entity) != ["users"] or entity["users"] == "":
        return
    by_user: dict[str, list[str]] = {}
    for each in await list_credentials(cluster):
        if entity["users"] in (None, each.user):
            text = f"{SCRAM_BY_CODE[each.mechanism].name}=iterations={each.iterations}"
            by_user.setdefault(each.user, []).append(text)
    for user, texts in by_user.items():
        print(f"SCRAM credential configs for user-principal '{user}' are {', '.join(texts)}")


async def alter(
    cluster: Cluster, entity: Entity, added: Mapping[str, str], deleted: Sequence[str]
) -> None:
    """Change either quotas or credentials. Raises UserError if the keys do not fit the entity."""
    is_scram = [key in SCRAM_BY_NAME for key in (*added, *deleted)]
    if not any(is_scram):
        await _alter_quotas(cluster, entity, added, deleted)
        return
    user = entity.get("users")
    if not user or len(entity) > 1:
        raise UserError("SCRAM credentials can be set only for one user, who must have a name.")
    if not all(is_scram):
        raise UserError("Cannot alter both quota and SCRAM credential configs simultaneously.")
    # One request for each, because a broker refuses a request that names a user twice.
    upsertions = [_upsertion(user, mechanism, text) for mechanism, text in added.items()]
    for mechanism in deleted:
        await delete_credential(cluster, user, SCRAM_BY_NAME[mechanism].code)
    for each in upsertions:
        await set_credential(cluster, each)


def _upsertion(user: str, mechanism: str, text: str) -> ScramCredentialUpsertion:
    found = re.fullmatch(r"(?:iterations=(-?[0-9]{1,9}),)?password=(.+)", text)
    if found is None:
        raise UserError(f"Invalid credential: expected {mechanism}=[iterations=N,password=TEXT]")
    iterations = ITERATIONS_MIN if found[1] in (None, "-1") else int(found[1])
    if not ITERATIONS_MIN <= iterations <= ITERATIONS_MAX:
        raise UserError(f"Iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}")
    return upsertion(SCRAM_BY_NAME[mechanism], user, found[2], iterations)


async def _alter_quotas(
    cluster: Cluster, entity: Entity, added: Mapping[str, str], deleted: Sequence[str]
) -> None:
    values: dict[str, float | None] = dict.fromkeys(deleted)
    if deleted:
        existing = {key for _, quotas in await _quotas(cluster, entity) for key in quotas}
        if unknown := [key for key in deleted if key not in existing]:
            raise UserError(f"Invalid config(s): {','.join(unknown)}")
    for key, text in added.items():
        try:
            values[key] = float(text)
        except ValueError:
            # The value is not quoted: it may be the password of a misspelled mechanism.
            raise UserError(f"Cannot parse quota configuration value for {key}") from None
    await alter_quotas(cluster, _in_protocol(entity), values)


async def _quotas(cluster: Cluster, entity: Entity) -> list[tuple[Entity, dict[str, float]]]:
    """Return the quotas of the entities that have exactly these types, and the given names."""
    types = {ENTITY_TYPES[kind] for kind in entity}
    found = await list_quotas(cluster, _in_protocol(entity))
    exact = [each for each in found if set(each[0]) == types]
    return hash_map_order(exact, lambda each: _entity_hash(each[0]), len(exact))


def _in_protocol(entity: Entity) -> Entity:
    return {ENTITY_TYPES[kind]: name or None for kind, name in entity.items() if name is not None}


def _entity_hash(entity: Entity) -> int:
    """Compute ClientQuotaEntity.hashCode."""
    return 31 + sum(string_hash(kind) ^ string_hash(name or "") for kind, name in entity.items())


def _entity_text(entity: Entity) -> str:
    nouns = {"user": "user-principal", "client-id": "client-id", "ip": "ip"}
    return ", ".join(
        f"{noun} '{entity[kind]}'" if entity[kind] else f"the default {noun}"
        for kind, noun in nouns.items()
        if kind in entity
    )

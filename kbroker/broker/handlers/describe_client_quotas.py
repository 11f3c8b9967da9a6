"""DescribeClientQuotas (key 48), v0-1 (KIP-546): the quotas of the entities that a filter selects.

Source: ClientQuotasImage.describe.
"""

from typing import TYPE_CHECKING

from kbroker.common.java_order import hash_map_key, hash_map_order, string_hash
from kbroker.controller.image.plain_records import quota_key
from kbroker.controller.quota_entities import (
    ENTITY_TYPES,
    IP,
    MATCH_ANY,
    MATCH_DEFAULT,
    MATCH_EXACT,
)
from kbroker.turns.steps import converted, in_order
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
    EntityData,
    EntryData,
    ValueData,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.records.client_quota_record import ClientQuotaRecord

    Entity = tuple[tuple[str, str | None], ...]


async def handle(
    request: DescribeClientQuotasRequest, ctx: RequestContext
) -> DescribeClientQuotasResponse:
    _check_filter(request.components)
    values: dict[Entity, list[ValueData]] = {}
    hashes: dict[Entity, int] = {}

    def add(record: ClientQuotaRecord) -> None:
        entity, key = quota_key(record)
        if _is_selected(dict(entity), request):
            values.setdefault(entity, []).append(ValueData(key=key, value=record.value))
            hashes[entity] = _entity_hash(entity)

    def entry(entity: Entity) -> EntryData:
        return EntryData(
            entity=[EntityData(entity_type=kind, entity_name=name) for kind, name in entity],
            values=hash_map_order(values[entity], lambda each: string_hash(each.key), 1),
        )

    await ctx.turns.run(converted(ctx.services.image.kept.quotas.values(), add))
    # Clients' tests rely on the order of Kafka's maps, which are as small as their content allows.
    entities = await ctx.turns.run(
        in_order(values, hash_map_key(len(values), hashes.__getitem__, 1))
    )
    entries = await ctx.turns.run(converted(entities, entry))
    return DescribeClientQuotasResponse(entries=entries)


def refuse(
    request: DescribeClientQuotasRequest, version: int, code: ErrorCode, message: str | None
) -> DescribeClientQuotasResponse:
    return DescribeClientQuotasResponse(error_code=code, error_message=message, entries=None)


def _entity_hash(entity: Entity) -> int:
    """Compute ClientQuotaEntity.hashCode."""
    return 31 + sum(string_hash(kind) ^ string_hash(name or "") for kind, name in entity)


def _is_selected(entity: Mapping[str, str | None], request: DescribeClientQuotasRequest) -> bool:
    if request.strict and len(entity) != len(request.components):
        return False
    return all(
        each.entity_type in entity
        and (each.match_type == MATCH_ANY or entity[each.entity_type] == each.match)
        for each in request.components
    )


def _check_filter(components: list[ComponentData]) -> None:
    """Raise RequestError if the filter is invalid."""
    seen: list[str] = []
    for each in components:
        kind = each.entity_type
        if not kind:
            raise _invalid("Invalid empty entity type.")
        if kind in seen:
            raise _invalid(f"Entity type {kind} cannot appear more than once in the filter.")
        if kind not in ENTITY_TYPES:
            raise RequestError(ErrorCode.UNSUPPORTED_VERSION, f"Unsupported entity type {kind}")
        seen.append(kind)
        if each.match_type not in (MATCH_EXACT, MATCH_DEFAULT, MATCH_ANY):
            raise _invalid(f"Unknown match type {each.match_type}")
        if each.match_type == MATCH_EXACT and each.match is None:
            raise _invalid("Request specified MATCH_TYPE_EXACT, but set match string to null.")
        if each.match_type != MATCH_EXACT and each.match is not None:
            name = "DEFAULT" if each.match_type == MATCH_DEFAULT else "SPECIFIED"
            raise _invalid(
                f"Request specified MATCH_TYPE_{name}, but also specified a match string."
            )
    if IP in seen and len(seen) > 1:
        raise _invalid(
            "Invalid entity filter component combination. IP filter component should not be used "
            "with user or clientId filter component."
        )


def _invalid(message: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_REQUEST, message)

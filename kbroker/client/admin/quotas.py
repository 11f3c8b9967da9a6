"""Lists and changes client quotas. Each function raises ClientError if the broker refuses."""

from typing import TYPE_CHECKING

from kbroker.client.errors import check
from kbroker.controller.quota_entities import MATCH_DEFAULT, MATCH_EXACT
from kbroker.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasRequestEntityData,
    AlterClientQuotasRequestEntryData,
    AlterClientQuotasResponse,
    OpData,
)
from kbroker.wire.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.client.cluster import Cluster

# Entity type to name. The name None is the default of its type.
type Entity = Mapping[str, str | None]


async def list_quotas(cluster: Cluster, entity: Entity) -> list[tuple[Entity, dict[str, float]]]:
    """Return the quotas of every entity that includes the given one."""
    components = [
        ComponentData(
            entity_type=kind, match_type=MATCH_DEFAULT if name is None else MATCH_EXACT, match=name
        )
        for kind, name in entity.items()
    ]
    request = DescribeClientQuotasRequest(components=components)
    response = await cluster.ask_any(request, DescribeClientQuotasResponse)
    check(response.error_code, "Cannot list quotas", response.error_message)
    return [
        (
            {each.entity_type: each.entity_name for each in entry.entity},
            {each.key: each.value for each in entry.values},
        )
        for entry in response.entries or ()
    ]


async def alter_quotas(
    cluster: Cluster, entity: Entity, values: Mapping[str, float | None]
) -> None:
    """Set quotas of an entity. The value None removes one."""
    response = await cluster.ask_any(alteration_request(entity, values), AlterClientQuotasResponse)
    for entry in response.entries:
        check(entry.error_code, "Cannot change quotas", entry.error_message)


def alteration_request(
    entity: Entity, values: Mapping[str, float | None]
) -> AlterClientQuotasRequest:
    entry = AlterClientQuotasRequestEntryData(
        entity=[
            AlterClientQuotasRequestEntityData(entity_type=kind, entity_name=name)
            for kind, name in entity.items()
        ],
        ops=[
            OpData(key=key, value=value or 0.0, remove=value is None)
            for key, value in values.items()
        ],
    )
    return AlterClientQuotasRequest(entries=[entry])

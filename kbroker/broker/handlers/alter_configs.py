"""AlterConfigs (key 33), v0-2: replaces all values of resources.

Afterwards a resource has the values of the request, and no others. Deprecated since
IncrementalAlterConfigs (KIP-339). It cannot set the levels of loggers.
v2 flexible

Source: ConfigAdminManager.preprocess of the legacy request.
"""

from typing import TYPE_CHECKING

from kbroker.broker.errors import refusal
from kbroker.broker.handlers.incremental_alter_configs import await_effect, check_broker
from kbroker.broker.requests.forward import forward_or_refuse
from kbroker.broker.requests.parts import filled
from kbroker.controller.state.configs import check_mentions, check_values, count_mentions
from kbroker.wire.messages.alter_configs import (
    AlterConfigsRequest,
    AlterConfigsResourceResponse,
    AlterConfigsResponse,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.broker.requests.services import NodeContext, NodeServices
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.messages.alter_configs import AlterConfigsResource


async def handle(request: AlterConfigsRequest, ctx: NodeContext) -> AlterConfigsResponse:
    """Return one result per resource, in request order.

    If a resource is named twice, Apache Kafka 4.3.0 never responds. Here both entries are refused,
    as Kafka intends.
    """
    mentions = count_mentions(request.resources)
    answers = []
    for each in request.resources:
        await ctx.turns.step()
        answers.append(_settle(each, mentions, ctx.services))
    rest = [each for each, answer in zip(request.resources, answers, strict=True) if answer is None]
    decided: list[AlterConfigsResourceResponse] = []
    if rest:
        asked = AlterConfigsRequest(resources=rest, validate_only=request.validate_only)
        what = "AlterConfigs by the controller"
        version = ctx.api_version
        decided = (await forward_or_refuse(asked, ctx, refuse, what, version=version)).responses
        await await_effect((each.resource_type for each in rest), ctx.services)
    return AlterConfigsResponse(responses=filled(answers, decided))


def refuse(
    request: AlterConfigsRequest, version: int, code: ErrorCode, message: str | None
) -> AlterConfigsResponse:
    return AlterConfigsResponse(
        responses=[_answer(resource, code, message) for resource in request.resources]
    )


def _settle(
    resource: AlterConfigsResource, mentions: Mapping[tuple[int, str], int], services: NodeServices
) -> AlterConfigsResourceResponse | None:
    """Validate a resource locally. Return its error, or None to let the controller decide."""
    try:
        check_mentions(resource, mentions)
        check_values(resource.configs)
        check_broker(
            resource.resource_type,
            resource.resource_name,
            [each.name for each in resource.configs],
            services,
            lambda _: {each.name: each.value or "" for each in resource.configs},
        )
    except Exception as error:
        refused = refusal(error, f"AlterConfigs of {resource.resource_name!r}")
        return _answer(resource, refused.code, refused.message)
    return None


def _answer(
    resource: AlterConfigsResource, code: ErrorCode, message: str | None
) -> AlterConfigsResourceResponse:
    return AlterConfigsResourceResponse(
        error_code=code,
        error_message=message,
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
    )

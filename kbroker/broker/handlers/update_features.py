"""UpdateFeatures (key 57), v0-2 (KIP-584): changes the levels at which the cluster runs.

Decided in `controller/state/features.py`.
v1 upgrade types instead of allow_downgrade, validate_only (KIP-778) - v2 no results by feature,
since either all of a request is changed or nothing (KIP-1022)
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.update_features import UpdatableFeatureResult, UpdateFeaturesResponse

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.messages.update_features import UpdateFeaturesRequest

WITH_RESULTS_LAST = 1


async def handle(request: UpdateFeaturesRequest, ctx: NodeContext) -> UpdateFeaturesResponse:
    response = await forward(request, ctx)
    is_whole = response.error_code == ErrorCode.NONE and not response.results
    if ctx.api_version <= WITH_RESULTS_LAST and is_whole:
        response.results = [
            # On success, Kafka sets the error message to "NONE".
            UpdatableFeatureResult(feature=each.feature, error_message=ErrorCode.NONE.name)
            for each in request.feature_updates
        ]
    return response

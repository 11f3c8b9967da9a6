"""Uses up a client id's partition mutation quota (`controller_mutation_rate`).

This runs inside the broker, because quotas do not apply to the client of the test operations.
"""

from typing import TYPE_CHECKING
from uuid import uuid4

from kbroker.client.admin.topics import TIMEOUT_MS
from kbroker.common.security.principal import ANONYMOUS
from kbroker.controller.channel import Caller
from kbroker.harness.control.errors import ControlError
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_topics import CreatableTopic, CreateTopicsRequest

if TYPE_CHECKING:
    from kbroker.broker.requests.services import Services


async def overdraw(services: Services, client_id: str, partitions: int) -> None:
    """Exceed a client id's mutation quota by `partitions`, with a validate-only CreateTopics.

    Assumes a `controller_mutation_rate` of 1, and uses up the burst allowance too. Raises
    ControlError if the quota is already exceeded or the request fails.
    """
    config = services.config
    burst = config.controller_quota_window_num * config.controller_quota_window_size_seconds
    topic = CreatableTopic(
        name=str(uuid4()), num_partitions=burst + partitions, replication_factor=1
    )
    # The controller also charges a topic that it only validates.
    request = CreateTopicsRequest(topics=[topic], timeout_ms=TIMEOUT_MS, validate_only=True)
    caller = Caller(ANONYMOUS, "127.0.0.1", client_id, version=None)
    try:
        code = ErrorCode((await services.controller.forward(request, caller)).topics[0].error_code)
    except RequestError as error:
        code = error.code
    if code is ErrorCode.THROTTLING_QUOTA_EXCEEDED:
        raise ControlError(f"The quota of {client_id!r} is used up already.")
    if code is not ErrorCode.NONE:
        raise ControlError(f"The controller did not charge the quota: {code.name}.")

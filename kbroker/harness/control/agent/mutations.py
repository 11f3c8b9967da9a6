"""Uses up a client id's quota of partition mutations, from which the hub's own client is exempt."""

from __future__ import annotations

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
    """Charge a rate of 1 with its whole burst and so many more partitions. Raises ControlError."""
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

"""A registering broker tells the controller which of its replicas are damaged."""

import pytest

from kbroker.controller.model import DAMAGED_DIRECTORY
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse,
)
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import (
    BrokerRegistrationRequest,
    BrokerRegistrationResponse,
)

from .test_registration import registration

TOPIC_ID, DIRECTORY_ID = b"t" * 16, b"d" * 16
OLD_EPOCH, NEW_EPOCH = 5, 9


class RecordingController:
    """A fake controller that responds to each assignment with `code`."""

    def __init__(self, code):
        self._code = code
        self.told = []

    async def send(self, request):
        if isinstance(request, AssignReplicasToDirsRequest):
            self.told.append((request.broker_epoch, request.directories[0].id))
            return AssignReplicasToDirsResponse(error_code=self._code)
        if isinstance(request, BrokerRegistrationRequest):
            self.told.append(request.previous_broker_epoch)
            return BrokerRegistrationResponse(broker_epoch=NEW_EPOCH)
        return BrokerHeartbeatResponse(is_fenced=False)

    async def send_within(self, request, timeout_s):
        return await self.send(request)


@pytest.mark.parametrize(
    ("code", "clean_epoch"), [(ErrorCode.NONE, OLD_EPOCH), (ErrorCode.UNSUPPORTED_VERSION, -1)]
)
async def test_a_damaged_broker_claims_a_clean_stop_only_if_the_controller_knows_the_damage(
    code, clean_epoch
):
    controller = RecordingController(code)
    request = BrokerRegistrationRequest(broker_id=1, previous_broker_epoch=OLD_EPOCH)
    await registration(controller).register(request, 60_000, {(TOPIC_ID, 0): DIRECTORY_ID})
    assert controller.told == [
        (OLD_EPOCH, DAMAGED_DIRECTORY),
        clean_epoch,
        (NEW_EPOCH, DIRECTORY_ID),
    ]

"""A controller is removed through any broker, if the release has the API."""

import pytest

from kbroker.broker.apis import apis_of
from kbroker.broker.handlers import unregister_controller
from kbroker.common.releases.release import RELEASES
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.unregister_controller import UnregisterControllerRequest

from .admin import admin


async def test_the_active_controller_cannot_be_unregistered() -> None:
    async with admin() as broker:
        with pytest.raises(RequestError) as refusal:
            await unregister_controller.handle(
                UnregisterControllerRequest(controller_id=1),
                broker.ctx(ApiKey.UNREGISTER_CONTROLLER, 0),
            )
        assert refusal.value.code == ErrorCode.INVALID_REQUEST
        assert list(broker.image.controllers) == [1]


@pytest.mark.parametrize(("release", "is_served"), [("4.3", False), ("4.4", True)])
def test_unregister_controller_is_served_from_release_4_4_on(release: str, is_served: bool) -> None:
    served = {api.key for api in apis_of(RELEASES[release])}
    assert (ApiKey.UNREGISTER_CONTROLLER in served) == is_served

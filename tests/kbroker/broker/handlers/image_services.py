"""Services for the handlers that read the metadata image."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.requests.services import RequestContext
from kbroker.config import BrokerConfig
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.broker.cluster_image import NODE_ID, ClusterImage

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.image.delta import ImageDelta
    from kbroker.wire.message import Message, Request


class ClusterRig(ClusterImage):
    """`services` see `image`, which `add_*` fill. Requests to the controller go to `controller`."""

    def __init__(self, settings: dict[str, str] | None = None) -> None:
        super().__init__()
        self.config = BrokerConfig({"node.id": str(NODE_ID), **(settings or {})})
        self.sent: list[Message] = []
        self.controller: Callable[[Message], Message] | None = None
        self.services = new_services(config=self.config, image=self.image, controller=self)
        self.configs = self.services.configs
        self.add_broker(NODE_ID)

    async def send(self, request: Request[Any]) -> Any:
        """Record the request and pass it to `controller`."""
        self.sent.append(request)
        assert self.controller is not None
        return self.controller(request)

    async def forward(self, request: Request[Any], caller: object) -> Any:
        return await self.send(request)

    def context(self, version: int) -> RequestContext:
        return RequestContext(self.services, connection(), 0, version, 1, "test")

    def replay(self, *records: Message) -> ImageDelta:
        delta = super().replay(*records)
        self.configs.apply(delta.configs_changed)
        return delta

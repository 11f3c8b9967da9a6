"""A controller that other nodes can reach: the server of its listeners, and its registration."""

import logging
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.controller_apis import controller_apis_of
from kbroker.broker.errors import refusal
from kbroker.broker.handlers import api_versions
from kbroker.broker.log_once import LogOnce
from kbroker.broker.node.security.authorization import with_authorizer
from kbroker.broker.requests.services import ControllerServices
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.broker.server.envelopes import answer_enveloped
from kbroker.broker.server.limits import ConnectionLimits
from kbroker.broker.server.server import Server
from kbroker.controller.features import CONTROLLER_REGISTRATION_SINCE, levels_of
from kbroker.controller.own_registration import registration_request

if TYPE_CHECKING:
    from kbroker.broker.node.directories.opening import Node
    from kbroker.broker.server.binding import BoundListeners
    from kbroker.common.network.transport import Network
    from kbroker.config import DynamicConfigs
    from kbroker.controller.channel import Caller, ControllerChannel
    from kbroker.controller.controller import Controller
    from kbroker.wire.message import Message, Request


GRACE_S: Final = 0.1  # for requests in flight when the node stops
RETRY_S: Final = 1.0

log = logging.getLogger("kbroker.quorum")


class _Here:
    """A channel to the local controller, which handles or rejects requests without forwarding."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller

    async def send[ResponseT: Message](self, request: Request[ResponseT]) -> ResponseT:
        return await self._controller.handle(request)

    async def forward[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller
    ) -> ResponseT:
        return await self._controller.handle(request, caller)


def controller_server(
    node: Node, listeners: BoundListeners, configs: DynamicConfigs, network: Network
) -> Server:
    """Create the server for other nodes and for tools that use --bootstrap-controller."""
    controller, peers = node.controller, node.peers
    assert peers is not None
    config = configs.broker
    apis, authorizer = with_authorizer(controller_apis_of(config.release), config, controller)
    services = ControllerServices(
        node_id=config.node_id,
        cluster_id=node.cluster_id,
        config=config,
        configs=configs,
        authorizer=authorizer,
        image=controller.image,
        controller=_Here(controller),
        api_versions=api_versions.rows(
            [(api.key, api.advertised_min_version, api.max_version) for api in apis]
        ),
        kraft_version=lambda: controller.kraft_version,
        supported_features=levels_of(config.release).supported,
        leader_id=lambda: controller.leader_id,
        connected=controller.connected,
        disconnected=controller.disconnected,
        answer_peer=peers.answer_peer,
        answer_enveloped=lambda view, client: answer_enveloped(dispatcher, view, client),
    )
    dispatcher = Dispatcher(apis, config.socket_request_max_bytes, services, config.release.limits)
    return Server(listeners, dispatcher, ConnectionLimits(config, network.look_up), grace_s=GRACE_S)


class ControllerRegistrar:
    """Registers this controller with the active one whenever its registration is outdated.

    Source: ControllerRegistrationManager.
    """

    def __init__(self, controller: Controller, channel: ControllerChannel) -> None:
        self._controller = controller
        self._channel = channel
        self._moved = trio.Event()
        self._log_once = LogOnce(trio.current_time)
        controller.add_listener(self._on_metadata)

    def _on_metadata(self, *_: object) -> None:
        self._moved.set()

    async def run(self) -> None:
        while True:
            await self._moved.wait()
            self._moved = trio.Event()
            controller = self._controller
            image, me = controller.image, controller.own_image
            if (
                controller.is_active  # the active controller registers itself directly
                or image.metadata_version < CONTROLLER_REGISTRATION_SINCE
                or image.controllers.get(me.controller_id) == me
            ):
                continue
            try:
                response = await self._channel.send(registration_request(me))
                problem = response.error_message if response.error_code else None
            except Exception as error:
                problem = str(refusal(error, "the registration of this controller"))
            if problem is not None:
                if self._log_once.is_news(problem):
                    log.warning("this controller is not registered yet: %s", problem)
                await trio.sleep(RETRY_S)
                self._moved.set()

"""Sends coordinators' requests to other brokers over persistent connections."""

from contextlib import contextmanager
from typing import TYPE_CHECKING

import trio

from kbroker.broker.coordinators.runtime.peers import until_replaced
from kbroker.common.containment import contain
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.client.connection import Connect, Connection
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.message import Message, Request


class BrokerChannel:
    """Keeps one connection per broker and API, each with at most one request in flight."""

    def __init__(
        self,
        config: BrokerConfig,
        image: MetadataImage,
        connect: Connect,
        address_of: Callable[[int], tuple[str, int] | None],
    ) -> None:
        self._config = config
        self._image = image
        self._watchers: dict[Callable[[], object], None] = {}
        self.connect = connect
        self._address_of = address_of
        self._connections: dict[tuple[tuple[str, int], int], Connection] = {}
        self._opening: dict[tuple[tuple[str, int], int], trio.Lock] = {}

    def on_metadata(self, delta: ImageDelta) -> None:
        if delta.brokers_changed or delta.partitions_changed or delta.topics_deleted:
            for on_change in list(self._watchers):
                on_change()

    @contextmanager
    def watching(self, on_change: Callable[[], object]) -> Iterator[None]:
        """Call `on_change` during the block whenever brokers or partition leaders may change."""
        self._watchers[on_change] = None
        try:
            yield
        finally:
            del self._watchers[on_change]

    async def ask[ResponseT: Message](
        self, broker_id: int, request: Request[ResponseT]
    ) -> ResponseT:
        """Send a request to a broker and return its response.

        Raises RequestError (NETWORK_EXCEPTION) if the broker is unknown, does not respond, or is
        fenced meanwhile.
        """
        epoch = self._live_epoch(broker_id)
        # A request to a dead process would hold up those to its successor at the same address.
        with until_replaced(self, lambda: epoch not in (None, self._live_epoch(broker_id))):
            return await self._ask(broker_id, request)
        raise RequestError(ErrorCode.NETWORK_EXCEPTION, f"broker {broker_id} is fenced")

    def _live_epoch(self, broker_id: int) -> int | None:
        broker = self._image.brokers.get(broker_id)
        return None if broker is None or broker.fenced else broker.epoch

    async def _ask[ResponseT: Message](
        self, broker_id: int, request: Request[ResponseT]
    ) -> ResponseT:
        # Imported late: a lone broker never needs these.
        from kbroker.client.connection import NODE_CLIENT_ID, Connection, node_versions
        from kbroker.client.errors import ClientError

        address = self._address_of(broker_id)
        if address is None:
            raise RequestError(ErrorCode.NETWORK_EXCEPTION, f"broker {broker_id} is not registered")
        assert request.API_KEY is not None
        key = (address, request.API_KEY)
        response: type[ResponseT] = API_TABLE[request.API_KEY].response  # type: ignore[assignment]
        try:
            connection = self._connections.get(key)
            if connection is None or not await connection.is_reusable():
                async with self._opening.setdefault(key, trio.Lock()):
                    connection = self._connections.get(key)
                    if connection is None or not connection.is_open:
                        connection = self._connections[key] = await Connection.open(
                            *address,
                            self.connect,
                            spoken=node_versions(self._config.release),
                            client_id=NODE_CLIENT_ID,
                            timeout_s=self._config.request_timeout_ms / 1000,
                        )
            return await connection.ask(request, response)
        except ClientError as error:
            raise RequestError(ErrorCode.NETWORK_EXCEPTION, str(error)) from error
        except Exception as error:
            contain(error, f"a request to broker {broker_id}")
            raise RequestError(ErrorCode.NETWORK_EXCEPTION) from error

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Keep the connections until cancelled."""
        task_status.started()
        try:
            await trio.sleep_forever()
        finally:
            for connection in self._connections.values():
                await connection.close()

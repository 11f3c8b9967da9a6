"""Sends coordinators' requests to other brokers over persistent connections."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeVar

import trio

from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.client.connection import Connect, Connection
    from kbroker.config import BrokerConfig
    from kbroker.wire.message import Message, Request

ResponseT = TypeVar("ResponseT", bound="Message")


class BrokerChannel:
    """Keeps one connection per broker and API, each with at most one request in flight."""

    def __init__(
        self,
        config: BrokerConfig,
        connect: Connect,
        address_of: Callable[[int], tuple[str, int] | None],
    ) -> None:
        self._config = config
        self.connect = connect
        self._address_of = address_of
        self._connections: dict[tuple[tuple[str, int], int], Connection] = {}
        self._opening: dict[tuple[tuple[str, int], int], trio.Lock] = {}

    async def ask(self, broker_id: int, request: Request[ResponseT]) -> ResponseT:
        """Send a request to a broker and return its response.

        Raises RequestError (NETWORK_EXCEPTION) if the broker is unknown or does not respond.
        """
        # Imported late: a lone broker never needs these.
        from kbroker.client.connection import NODE_CLIENT_ID, Connection
        from kbroker.client.errors import ClientError

        address = self._address_of(broker_id)
        if address is None:
            raise RequestError(ErrorCode.NETWORK_EXCEPTION, f"broker {broker_id} is not registered")
        assert request.API_KEY is not None
        key = (address, request.API_KEY)
        response: type[ResponseT] = API_TABLE[request.API_KEY].response  # type: ignore[assignment]
        try:
            connection = self._connections.get(key)
            if connection is None or not connection.is_open:
                async with self._opening.setdefault(key, trio.Lock()):
                    connection = self._connections.get(key)
                    if connection is None or not connection.is_open:
                        connection = self._connections[key] = await Connection.open(
                            *address,
                            self.connect,
                            spoken={},
                            client_id=NODE_CLIENT_ID,
                            timeout_s=self._config.request_timeout_ms / 1000,
                        )
            return await connection.ask(request, response)
        except ClientError as error:
            raise RequestError(ErrorCode.NETWORK_EXCEPTION, str(error)) from error

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Keep the connections until cancelled."""
        task_status.started()
        try:
            await trio.sleep_forever()
        finally:
            for connection in self._connections.values():
                await connection.close()

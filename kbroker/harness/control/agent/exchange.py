"""Passes the Kafka requests of test operations straight to a broker's dispatcher.

They bypass the listeners, so they need no TLS or SASL, and no fault affects them.
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.services import CloseConnection
from kbroker.broker.server.encoding import SIZE_BYTES
from kbroker.common.network.connection_info import ConnectionInfo
from kbroker.common.security.principal import CONTROL
from kbroker.config.parsers.listeners import inter_broker_listener
from kbroker.harness.control.errors import ControlError
from kbroker.local.cluster.layout import HOST
from kbroker.storage.disk.interface import FileRange

if TYPE_CHECKING:
    from kbroker.broker.node.assembly import Parts


async def exchange(parts: Parts, frame: bytes, address: tuple[str, int]) -> bytes:
    """Serve an encoded request and return the encoded response.

    Raises ControlError if the broker closes the connection instead.
    """
    connection = ConnectionInfo(
        connection_id="control",
        listener=inter_broker_listener(parts.services.config),
        local_host=address[0],
        local_port=address[1],
        peer_host=HOST,
        advertised=address,
        principal=CONTROL,
    )
    try:
        answer = parts.dispatcher.dispatch(memoryview(bytearray(frame))[SIZE_BYTES:], connection)
        if isinstance(answer, DelayedOperation):
            answer = await answer
    except CloseConnection as error:
        raise ControlError(f"The broker refused a request: {error}.") from error
    assert answer, "the hub does not produce with acks=0"
    if isinstance(answer, bytes):
        return answer
    return b"".join(map(content_of, answer.chunks))


def content_of(chunk: object) -> bytes | bytearray | memoryview:
    if isinstance(chunk, FileRange):
        return chunk.read()
    assert isinstance(chunk, bytes | bytearray | memoryview)
    return chunk

"""Read frames from a Trio stream."""

from typing import TYPE_CHECKING

from kbroker.compat.kit.frames import SIZE

if TYPE_CHECKING:
    from trio.abc import ReceiveStream


async def receive_up_to(stream: ReceiveStream, size: int) -> bytes:
    """Read `size` bytes, or fewer if the stream ends."""
    content = b""
    while len(content) < size and (chunk := await stream.receive_some(size - len(content))):
        content += chunk
    return content


async def next_frame(stream: ReceiveStream) -> bytes | None:
    """Read the next frame, without its size. Return None at the end of the stream."""
    head = await receive_up_to(stream, SIZE.size)
    if not head:
        return None
    (size,) = SIZE.unpack(head)
    frame = await receive_up_to(stream, size)
    assert len(frame) == size, f"the frame ends after {len(frame)} of {size} bytes"
    return frame

"""Parses a consumer's protocol metadata (Kafka's ConsumerProtocolSubscription)."""

from struct import Struct
from typing import Final

CONSUMER_PROTOCOL: Final = "consumer"

_INT16 = Struct(">h")
_INT32 = Struct(">i")


def subscription_topics(metadata: bytes) -> list[str]:
    """Return the topics of a ConsumerProtocolSubscription. Every version starts with them.

    Raises struct.error or ValueError if the metadata is malformed.
    """
    view = memoryview(metadata)
    if _INT16.unpack_from(view)[0] < 0:
        raise ValueError("the version of the subscription is negative")
    (count,) = _INT32.unpack_from(view, 2)
    if not 0 <= count <= len(view):
        raise ValueError(f"the subscription claims {count} topics in {len(view)} bytes")
    position = 6
    topics = []
    for _ in range(count):
        (size,) = _INT16.unpack_from(view, position)
        position += 2
        if size < 0 or position + size > len(view):
            raise ValueError(
                f"the subscription has a topic name of {size} bytes at position {position} of "
                f"{len(view)}"
            )
        topics.append(str(view[position : position + size], "utf-8"))
        position += size
    return topics

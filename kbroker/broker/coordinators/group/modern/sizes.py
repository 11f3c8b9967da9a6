"""Refuses a heartbeat that is too large to be stored, before any work that grows with its size."""

from itertools import accumulate
from typing import TYPE_CHECKING, Final

from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.config import DynamicConfigs

COMPRESSION_RATIO_MAX: Final = 8  # what names are expected to reach


def check_subscription(names: list[str] | None, configs: DynamicConfigs) -> None:
    """Raise RequestError if the topic names of a consumer or share heartbeat cannot be stored."""
    if names:
        check_storable("subscription", text_sizes(names), configs)


def text_sizes(texts: Iterable[str]) -> Iterable[int]:
    """Yield the least number of bytes that each text takes in a record."""
    return (len(text) + 1 for text in texts)


def check_storable(noun: str, sizes: Iterable[int], configs: DynamicConfigs) -> None:
    """Raise RequestError as soon as the sizes add up to more than a batch of group records."""
    limit = configs.topic(CONSUMER_OFFSETS).max_message_bytes
    ratio = COMPRESSION_RATIO_MAX if configs.broker.offsets_topic_compression_codec else 1
    if any(total > limit * ratio for total in accumulate(sizes)):
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            f"The {noun} cannot be stored: max.message.bytes of {CONSUMER_OFFSETS} is {limit}.",
        )
